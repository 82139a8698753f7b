//! Panics.

use super::*;

fn a_query_that_panics_leaves_a_quorum(kind: Kind) {
    let site = Releases::new(kind, &["first"; 3]);
    site.send(Deliver(10)).unwrap();
    site.ask(10 * SECOND, Query::PerHead(0)).unwrap_err();
    assert!(site.ended() < 2, "one read has ended {} of 3 nodes", site.ended());
    assert_eq!(site.stock(), Ok(10));
}

/// If the node ended, the handle would take the query to the next one.
#[test]
fn a_query_that_panics_does_not_end_the_group() {
    a_query_that_panics_leaves_a_quorum(Raft);
}

#[test]
fn a_command_that_panics_is_named() {
    // On a slow machine the commands may time out before the node has applied them.
    until("a node that goes on or names the command", || {
        let site = Releases::new(Raft, &[OTHER_APPLICATION]);
        let other = site.client::<quorate_kit::shop::Shop>();
        let deliver = quorate_kit::shop::Command::Deliver;
        wait(other.propose(deliver(1))).unwrap();
        let _ = wait(other.within(5 * SECOND).propose(deliver(i64::MAX)));
        let goes_on = wait(other.within(5 * SECOND).propose(deliver(1))) == Ok(2);
        goes_on || site.says(&["entry ", "position ", "index ", &i64::MAX.to_string()])
    });
}

#[test]
fn a_command_that_panics_stops_no_other_group() {
    let site = Releases::new(Cluster, &["first"]);
    let other = site.client::<Shop>().beside(GroupId::new(2)).unwrap();
    wait(other.propose(Deliver(1))).and_then(|_| site.send(Deliver(10))).unwrap();
    let _ = site.send_within(5 * SECOND, Share(0));
    assert_eq!(wait(other.propose(Deliver(1))), Ok(Response::Stock(2)));
}
