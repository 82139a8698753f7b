//! Tests of the requests of operators.

use super::*;
use crate::wire::introduction::Run;
use quorate::id::{EntryId, Incarnation, Slot};
use quorate::membership::roster::MemberId;

const LONG: Duration = Duration::from_secs(10);

fn nodes(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// The node that is asked next, without a pause.
fn asked(request: &mut AdminRequest) -> String {
    match request.next(Duration::ZERO) {
        Next::Ask { address, .. } => address,
        other => panic!("{other:?}"),
    }
}

fn pauses(request: &mut AdminRequest) -> bool {
    matches!(request.next(Duration::ZERO), Next::Wait(PAUSE))
}

fn outcome(request: &mut AdminRequest, elapsed: Duration) -> Result<ReplyBody<(), ()>, Failure> {
    match request.next(elapsed) {
        Next::Done(outcome) => outcome,
        other => panic!("{other:?}"),
    }
}

fn led_by(address: &str) -> Result<ReplyBody<(), ()>, Failure> {
    Ok(ReplyBody::NotLeader { leader: Some((NodeId::new(7), address.to_owned())) })
}

fn described(identity: u64, is_founded: bool) -> Description {
    Description {
        node: MemberId { node: NodeId::new(1), incarnation: Incarnation::new(1) },
        slot: Slot::new(0),
        identity: Some(identity),
        is_founded,
        founders: Vec::new(),
        run: Run::default(),
        last: EntryId::ZERO,
    }
}

fn silent() -> Result<ReplyBody<(), ()>, Failure> {
    let nodes = vec![("x".to_owned(), "did not answer".to_owned())];
    Err(Failure::NoAnswer { within: ATTEMPT, nodes })
}

#[test]
fn nodes_are_asked_in_turn_with_a_pause_between_rounds_and_a_named_leader_next() {
    let mut request = members(&nodes(&["a", "b", "c"]), LONG);
    assert_eq!(asked(&mut request), "a");
    request.hear(silent());
    assert_eq!(asked(&mut request), "b");
    request.hear(led_by("a"));
    assert!(pauses(&mut request));
    assert_eq!(asked(&mut request), "a");
    request.hear(led_by("new"));
    assert!(pauses(&mut request));
    assert_eq!(asked(&mut request), "new");
    request.hear(silent());
    assert!(pauses(&mut request));
    assert_eq!(asked(&mut request), "c", "nodes that were not asked yet come before the first");
    request.hear(silent());
    assert!(pauses(&mut request));
    assert_eq!(asked(&mut request), "new");
    request.hear(silent());
    assert!(pauses(&mut request));
    assert_eq!(asked(&mut request), "a");
    request.hear(Ok(ReplyBody::Members(Vec::new())));
    assert_eq!(outcome(&mut request, LONG).and_then(members_in), Ok(Vec::new()));
}

#[test]
fn nodes_of_another_group_are_not_asked_to_change_it() {
    let mut request = leave(&nodes(&["a", "b"]), NodeId::new(1), LONG);
    assert!(request.is_change() && !members(&[], LONG).is_change());
    assert_eq!(request.check(&described(1, false)), Ok(()), "this one has only a proposal");
    assert_eq!(request.check(&described(2, true)), Ok(()));
    assert!(request.check(&described(3, true)).is_err());
    assert_eq!(request.check(&described(2, true)), Ok(()));
}

#[test]
fn no_more_nodes_are_remembered_than_a_group_can_have() {
    let mut request = members(&nodes(&["a"]), LONG);
    for number in 0..2 * Members::MOST {
        request.hear(led_by(&number.to_string()));
    }
    assert_eq!(request.nodes.len(), Members::MOST);
}

#[test]
fn a_refusal_ends_the_request_and_so_do_nodes_that_all_serve_other_groups() {
    let mut request = members(&nodes(&["a", "b"]), LONG);
    request.hear(Ok(ReplyBody::Rejected("no".to_owned())));
    assert_eq!(outcome(&mut request, LONG), Err(Failure::Refused("no".to_owned())));

    let mut request = members(&nodes(&["a", "b"]), LONG);
    request.hear(Err(Failure::Refused("a serves group 2".to_owned())));
    assert_eq!(asked(&mut request), "b");
    request.hear(Err(Failure::Refused("b serves group 3".to_owned())));
    let both = "a serves group 2; b serves group 3".to_owned();
    assert_eq!(outcome(&mut request, LONG), Err(Failure::Refused(both)));
}

#[test]
fn leaving_is_done_when_the_node_has_left_or_is_no_longer_known() {
    let gone = || Ok(ReplyBody::Rejected(Unfit::NotHere.to_string()));
    for last in [Ok(ReplyBody::Left), gone()] {
        let mut request = leave(&nodes(&["a", "b"]), NodeId::new(1), LONG);
        request.hear(Ok(ReplyBody::Leaving));
        assert!(pauses(&mut request));
        assert_eq!(asked(&mut request), "a", "the same node is asked again");
        request.hear(last);
        assert_eq!(outcome(&mut request, LONG).and_then(|said| left_in(&said)), Ok(()));
    }
    let mut request = leave(&nodes(&["a"]), NodeId::new(1), LONG);
    request.hear(gone());
    assert!(outcome(&mut request, LONG).is_err(), "it never was a member");
}

#[test]
fn a_removal_whose_answer_is_lost_succeeds_once_the_node_is_gone() {
    let node = NodeId::new(3);
    let succeeds = |is_reached: bool, first, refusal: &str| {
        let mut request = leave(&nodes(&["a", "b"]), node, LONG);
        if is_reached {
            request.check(&described(1, true)).unwrap();
        }
        request.hear(first);
        request.hear(Ok(ReplyBody::Rejected(refusal.to_owned())));
        outcome(&mut request, Duration::ZERO).is_ok()
    };
    for gone in [quorate::Refused::Unfit(Unfit::NotHere).to_string(), no_node(node)] {
        assert!(succeeds(true, silent(), &gone));
        assert!(succeeds(true, Ok(ReplyBody::Unknown), &gone));
        assert!(!succeeds(false, silent(), &gone), "a dead node does not hide a mistyped ID");
        assert!(!succeeds(true, led_by("b"), &gone));
    }
    assert!(!succeeds(true, silent(), &Unfit::LastMember.to_string()), "the node is still there");
}

#[test]
fn a_transfer_is_begun_once_and_finds_a_leader_with_an_older_program() {
    let member = |node: u8| Member {
        node: node.into(),
        life: None,
        slot: node,
        address: node.to_string(),
        role: "voter".to_owned(),
        leaves: false,
    };
    let to = |node| transfer(&nodes(&["1"]), &[1, 2, 3].map(member), NodeId::new(node), LONG);
    assert!(to(4).is_err_and(|it| it.to_string().contains("node 4 is no member")));
    let mut request = to(3).unwrap();
    request.hear(Ok(ReplyBody::Leaving));
    assert!(request.transfer.is_some_and(|(_, it)| it.has_begun));
    request.hear(Ok(ReplyBody::Rejected("failed".to_owned())));
    assert_eq!(outcome(&mut request, LONG), Err(Failure::Refused("failed".to_owned())));

    let old = |node, role: &str| {
        let [group, term, first, last, durable, commit, applied, lag] = [1; 8];
        let (role, leader) = (role.to_owned(), Some(2));
        Ok(ReplyBody::Status(crate::wire::protocol::Status {
            node,
            group,
            role,
            term,
            leader,
            first,
            last,
            durable,
            commit,
            applied,
            lag,
        }))
    };
    for (successor, is_done) in [(2, true), (3, false)] {
        let mut request = to(successor).unwrap();
        request.hear(old(1, "follower"));
        assert!(pauses(&mut request));
        assert_eq!(asked(&mut request), "2");
        request.hear(old(2, "leader"));
        assert_eq!(outcome(&mut request, LONG).is_ok(), is_done);
    }
}

#[test]
fn a_removal_that_the_next_leader_refuses_is_not_reported_as_done() {
    let refusal = "without node 1 there are too few nodes".to_owned();
    let mut request = leave(&nodes(&["a", "b"]), NodeId::new(1), LONG);
    request.hear(Ok(ReplyBody::Leaving));
    request.hear(Ok(ReplyBody::Rejected(refusal.clone())));
    assert_eq!(outcome(&mut request, LONG), Err(Failure::Refused(refusal)));
}

#[test]
fn a_timeout_is_reported_as_unknown_only_if_the_node_is_leaving() {
    let mut request = leave(&nodes(&["a", "b"]), NodeId::new(1), LONG);
    request.hear(silent());
    let each = [("a", "did not answer"), ("b", "was not asked")];
    let nodes_did = each.map(|(node, why)| (node.to_owned(), why.to_owned())).to_vec();
    let none = Failure::NoAnswer { within: LONG, nodes: nodes_did };
    assert_eq!(outcome(&mut request, LONG), Err(none));
    request.hear(Ok(ReplyBody::Leaving));
    assert_eq!(outcome(&mut request, LONG), Err(Failure::Unknown { within: LONG }));
    assert!(outcome(&mut members(&[], LONG), Duration::ZERO).is_err(), "there is no node to ask");
}
