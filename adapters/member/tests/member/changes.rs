//! Changes of the members and of the leader.

use crate::world::*;
use quorate::id::NodeId;
use quorate::member::Status;
use quorate_member::{Error, Serde, Tcp};

#[test]
fn a_removed_member_leaves_whoever_has_asked() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 4);
        group.at(1).remove(NodeId::new(4)).wait().unwrap();
        assert_eq!(group.voters(1), [1, 2, 3]);
        group.at(3).remove(NodeId::new(3)).wait().unwrap();
        for id in [3, 4] {
            assert!(matches!(group.end_of(id), Error::Left));
            assert!(matches!(group.at(id).propose(Serde(7)).wait(), Err(Error::Left)));
            assert_eq!(group.at(id).status().wait().unwrap().status, Status::Left);
        }
        assert_eq!(add(group.at(2), 7), 1);
        assert_eq!(group.voters(2), [1, 2]);
    });
}

#[test]
fn a_change_that_makes_no_sense_is_refused() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 1);
        let member = group.at(1);
        let me = NodeId::new(1);
        let stranger = NodeId::new(9);
        fails_with(member.remove(stranger).wait(), "no member");
        fails_with(member.replace(stranger, NodeId::new(2)).wait(), "no member");
        fails_with(member.replace(me, me).wait(), "cannot be");
        fails_with(member.transfer(stranger).wait(), "does not exist");
        fails_with(member.remove(me).wait(), "last");
        assert_eq!(add(member, 7), 1);
    });
}

#[test]
fn a_node_joins_although_no_member_has_its_address() {
    on_each_runtime(|runtime| {
        let mut group = Group::planned(runtime, 2);
        for id in 1..=2 {
            let tcp = Tcp::new(group.addresses[..2].to_vec());
            group.members.insert(id, group.builder(id).found(group.files(id), tcp).unwrap());
        }
        group.settle();
        add(group.at(1), 7);
        group.join(3);
        until("a third voter", || group.voters(1) == [1, 2, 3]);
        group.stop(2);
        assert_eq!(add(group.at(3), 8), 2);
        group.stop(3);
        group.open(3);
        assert_eq!(list(group.at(3)), [7, 8]);
    });
}

#[test]
fn a_member_replaces_itself() {
    on_each_runtime(|runtime| {
        let mut group = Group::running(runtime, 3);
        add(group.at(1), 7);
        let replaced = group.at(1).replace(NodeId::new(1), NodeId::new(4));
        group.join(4);
        replaced.wait().unwrap();
        assert_eq!(list(group.at(4)), [7]);
        assert_eq!(group.voters(4), [2, 3, 4]);
    });
}

#[test]
fn only_the_leader_hands_over() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 3);
        let leader = || group.at(1).status().wait().unwrap().leader;
        // A busy machine may elect another leader at any time.
        until("a transfer", || {
            let Some(old) = leader() else { return false };
            let new = NodeId::new(old.number() % 3 + 1);
            let former = group.at(old.number());
            former.transfer(new).wait().is_ok()
                && former.status().wait().unwrap().leader == Some(new)
                && former.transfer(old).wait().is_err_and(|it| it.to_string().contains("not lead"))
        });
    });
}
