//! Panics.

use super::*;

fn a_query_that_panics_leaves_a_quorum(kind: Kind) {
    let site = Site::new(kind, &["first"; 3]);
    site.send(Deliver(10)).unwrap();
    site.ask(Query::PerHead(0)).unwrap_err();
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
    let site = Site::new(Raft, &["counter"]);
    let counter = site.client::<Counter>();
    wait(counter.propose(1)).unwrap();
    let _ = wait(counter.within(5 * SECOND).propose(i64::MAX));
    let goes_on = wait(counter.within(5 * SECOND).propose(1)) == Ok(2);
    assert!(
        goes_on || site.says(&["entry ", "position ", "index ", &i64::MAX.to_string()]),
        "{:?}",
        site.end(1)
    );
}

#[test]
fn a_command_that_panics_stops_no_other_group() {
    let site = Site::new(Cluster, &["first"]);
    let other = site.client::<Shop>().beside(GroupId::new(2)).unwrap();
    wait(other.propose(Deliver(1))).and_then(|_| site.send(Deliver(10))).unwrap();
    let _ = site.send_within(5 * SECOND, Share(0));
    assert_eq!(wait(other.within(8 * SECOND).propose(Deliver(1))), Ok(Response::Stock(2)));
}
