//! The data folders that the release's program has written open whole.
//!
//! `make.py` says what happened in each of them, and `content.json` what the program answered at the end.
//! No node is started and no socket opened, and the time is that at which the folder was made.

use super::forms::{Hybrid, Plain};
use crate::shared::stored::{Stored, data_by, event_of};
use quorate::StateMachine;
use quorate::data::{Place, Text};
use quorate::group::Mergeable;
use quorate::id::{GroupId, Index, Slot};
use quorate::lease::Table;
use quorate::replica::Replica;
use quorate_host::backup::{self, Backup, Survivor};
use quorate_host::book::Page;
use quorate_host::config::Config;
use quorate_host::council::{self, Effect, Member, check};
use quorate_host::data::Beside;
use quorate_host::degraded::Aside;
use quorate_host::folder::{Folder, Identity};
use quorate_host::groups::{self, state::State};
use quorate_host::protocol::Service;
use quorate_host::{hybrid, lease, store};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::fs;

impl Stored {
    fn replay(&self, node: u8) -> Replica<Plain> {
        let config = Config::load(&self.file(node)).unwrap();
        let (mut replica, _) = store::open(&config, empty(), self.after(0)).unwrap();
        replica.apply_whole_log();
        replica
    }

    /// A backup has the whole state, also the last response of each session.
    fn assert_backup<S: Service>(&self, replica: &Replica<S>) {
        let backup = Backup::from_bytes(&fs::read(self.path("backup")).unwrap()).unwrap();
        let mut state = Vec::new();
        replica.write_backup(&mut state).unwrap();
        assert_eq!(replica.applied().entry, backup.last);
        assert!(state == backup.state, "the log replays to another state than it did");
    }
}

fn empty() -> Plain {
    Beside::new(lease::table())
}

fn assert_leases(table: &Table, content: &Value) {
    let leases = table.list("", None).map(
        |(scope, lease)| json!({ "scope": scope, "holder": lease.holder, "token": lease.token }),
    );
    assert_eq!(leases.collect::<Value>(), content["leases"]);
}

/// The changes of leases show what each command did. A state from a snapshot has only those after it.
fn assert_events(table: &Table, content: &Value) {
    let floor = table.watch(Index::ZERO).err().map_or(Index::ZERO, |it| it.floor);
    let events = table.watch(floor).unwrap().map(|it| event_of(&it));
    let is_later = |it: &&Value| it["index"].as_u64().unwrap() > floor.number();
    let expected: Value =
        content["events"].as_array().unwrap().iter().filter(is_later).cloned().collect();
    assert_eq!(events.collect::<Value>(), expected);
    assert_eq!(table.changed().number(), last_of(&content["events"])["index"]);
}

fn last_of(list: &Value) -> &Value {
    list.as_array().unwrap().last().unwrap()
}

fn data_of<L: Service + Clone>(state: &Beside<L>) -> Value {
    data_by(|query| state.answer(&query))
}

fn assert_whole(state: &Plain, content: &Value) {
    assert_leases(state.first(), content);
    assert_events(state.first(), content);
    assert_eq!(data_of(state), content["data"]);
}

fn has_snapshot<S: StateMachine>(replica: &Replica<S>) -> bool {
    replica.raft().log().start().index > Index::ZERO
}

#[test]
fn nodes_of_a_raft_group_replay_to_the_same_state() {
    let stored = Stored::unpack("a5e9f02", "raft");
    for node in [1, 3] {
        let replica = stored.replay(node);
        assert!(has_snapshot(&replica));
        assert_whole(replica.state(), &stored.content);
        assert_eq!(replica.state().first().limit(), 5_000);
        stored.assert_backup(&replica);
    }
}

#[test]
fn nodes_remember_their_group_and_the_other_members() {
    let stored = Stored::unpack("a5e9f02", "raft");
    for node in [1, 3] {
        let config = Config::load(&stored.file(node)).unwrap();
        let identity = Survivor::open(&config, empty(), stored.after(0)).unwrap().identity();
        assert_eq!(format!("{:016x}", identity.unwrap()), stored.content["identity"]);
        // A node that cannot read the file of the members takes them from its log and its configuration, and says nothing.
        let folder = Folder::open(&config.node.data, Identity { group: 1, node: node.into() });
        let page: Page = postcard::from_bytes(&folder.unwrap().members().unwrap()).unwrap();
        let members = page.members.values().map(|it| (it.node.number(), it.incarnation.is_some()));
        assert_eq!(members.collect::<Vec<_>>(), [(1, true), (2, true), (3, true)]);
    }
}

#[test]
fn a_backup_begins_a_group_with_the_same_leases_and_data() {
    let stored = Stored::unpack("a5e9f02", "raft");
    let bytes = fs::read(stored.path("backup")).unwrap();
    let backup = Backup::from_bytes(&bytes).unwrap();
    assert!(backup.to_bytes() == bytes, "the backup is written differently");
    let text = "[node]\nid = 9\nlisten = \"127.0.0.1:1\"\ndata = \"restored\"\n";
    fs::write(stored.file(9), text).unwrap();
    let config = Config::load(&stored.file(9)).unwrap();
    backup::restore(&config, &backup, empty(), stored.after(0)).unwrap();
    let replica = stored.replay(9);
    assert_leases(replica.state().first(), &stored.content);
    assert_eq!(data_of(replica.state()), stored.content["data"]);
}

#[test]
fn changes_that_a_node_took_without_a_quorum_are_still_there() {
    let stored = Stored::unpack("a5e9f02", "unmerged");
    let mut state = stored.replay(1).state().clone();
    assert_whole(&state, &stored.content);
    let (_, changes) = Aside::open::<Place, Text>(&stored.path("data1"), || ()).unwrap();
    state.document_mut().catch_up(&changes.expect("changes")).unwrap();
    assert_eq!(data_of(&state), stored.content["data_with_changes"]);
    assert_ne!(stored.content["data"], stored.content["data_with_changes"]);
}

#[test]
fn a_node_with_many_groups_has_each_of_them() {
    let stored = Stored::unpack("a5e9f02", "many");
    let config = groups::config::Config::load(&stored.file(1)).unwrap().unwrap();
    let opened = groups::opening::open(&config, stored.after(0), empty).unwrap();
    let node = opened.driver.node();
    assert!(opened.known.takes_part);
    assert_eq!(opened.known.nodes.keys().map(|it| it.number()).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(node.groups().map(GroupId::number).collect::<Vec<_>>(), [0, 1, 2, 4]);
    for group in node.groups() {
        let mut replica = node.group(group).unwrap().clone();
        assert_eq!(has_snapshot(&replica), group.number() == 1);
        replica.apply_whole_log();
        match replica.state() {
            State::Directory(directory) => {
                assert_eq!(directory.groups().map(GroupId::number).collect::<Vec<_>>(), [1, 2, 4]);
                assert!(directory.was_removed(GroupId::new(3)));
            }
            State::Service(state) => {
                assert_whole(state, &stored.content["groups"][group.number().to_string()]);
            }
        }
    }
}

/// Lets the members of a council talk until each has executed what it had. A member stores its votes and
/// certificates, but not which positions are decided.
fn execute<S: Service>(stored: &Stored, members: &mut [(Member<S>, council::Store)]) {
    let applied = stored.content["applied"].as_u64().unwrap();
    let mut waiting = VecDeque::new();
    for round in 0..200 {
        let now = stored.after(round * 50_000);
        for (at, (member, _)) in members.iter_mut().enumerate() {
            let mut effects = Vec::new();
            if round == 0 {
                assert!(!member.is_joining(), "member {at} has an empty log");
                member.wake(now, &mut effects);
            } else {
                member.tick(now, &mut effects);
            }
            waiting.extend(effects.into_iter().map(|effect| (at, effect)));
        }
        while let Some((at, effect)) = waiting.pop_front() {
            let (from, mut effects) = (Slot::new(at as u8), Vec::new());
            match effect {
                Effect::Send(to, packet) => {
                    for to in to.iter().map(Slot::position) {
                        let member = &mut members[to].0;
                        let wanted = member.sift(from, (*packet).clone());
                        for heard in check(&member.verifier(), Vec::from_iter(wanted)) {
                            member.hear(now, from, heard.unwrap(), &mut effects);
                        }
                        waiting.extend(effects.drain(..).map(|effect| (to, effect)));
                    }
                }
                Effect::Disk(task) => {
                    let (member, store) = &mut members[at];
                    for done in store.perform([task]).unwrap() {
                        member.done(now, done, &mut effects);
                    }
                    waiting.extend(effects.into_iter().map(|effect| (at, effect)));
                }
                Effect::Accuse(accusation) => panic!("member {at} accuses: {accusation:?}"),
                _ => {}
            }
        }
        if members.iter().all(|(it, _)| it.council().executed().number() >= applied) {
            return;
        }
    }
    let executed: Vec<_> = members.iter().map(|(it, _)| it.council().executed()).collect();
    panic!("the members have executed {executed:?}, and had {applied}");
}

#[test]
fn members_of_a_council_execute_to_the_same_state() {
    let stored = Stored::unpack("a5e9f02", "council");
    let open = |slot| {
        let config = council::config::Config::load(&stored.file(slot)).unwrap();
        council::open(&config, lease::table()).unwrap()
    };
    let mut members = [0, 1, 2, 3].map(open);
    // Each begins with a state from its own folder, and not with one that it fetches.
    assert!(members.iter().all(|(it, _)| !it.council().state().is_empty()));
    execute(&stored, &mut members);
    for (member, _) in &members {
        assert_leases(member.council().state(), &stored.content);
        assert_events(member.council().state(), &stored.content);
    }
}

#[test]
fn nodes_of_a_hybrid_group_have_their_logs_and_their_charter() {
    let stored = Stored::unpack("a5e9f02", "hybrid");
    let open = |node| {
        let config = hybrid::Config::load(&stored.file(node)).unwrap().unwrap();
        let state: Hybrid = Beside::new(lease::custody(config.holders.clone()).unwrap());
        // Of these nodes only the council's part is stored. A node does not start without its own part, so they get an empty one.
        let lacks_log = node == 2 || node == 3;
        if lacks_log {
            store::open(&config.node, lease::table(), stored.after(0)).unwrap();
        }
        let opened = hybrid::open(&config, state, stored.after(0)).unwrap();
        if lacks_log {
            return opened.council;
        }
        let mut replica = opened.core.group().replica().clone();
        assert!(has_snapshot(&replica));
        replica.apply_whole_log();
        assert_leases(replica.state().first().table(), &stored.content);
        assert_events(replica.state().first().table(), &stored.content);
        assert_eq!(data_of(replica.state()), stored.content["data"]);
        let waiting = replica.state().first().waiting().map(|it| json!([it.scope, it.to]));
        assert_eq!(waiting.collect::<Value>(), json!([["db-2", "bob"]]));
        opened.council
    };
    let mut members = [1, 2, 3, 4].map(open);
    execute(&stored, &mut members);
    for (member, _) in &members {
        assert_eq!(member.council().state().answer(&()).number, stored.content["epoch"]);
    }
}
