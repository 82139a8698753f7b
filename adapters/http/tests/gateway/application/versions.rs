//! The second release of the application.

use super::*;

/// The only upgraded node leads. It may refuse the new command until all members know it.
#[test]
fn a_new_command_does_not_stop_a_group_that_is_being_upgraded() {
    let mut site = Releases::new(Raft, &["first"; 3]);
    site.send(Deliver(10)).unwrap();
    site.start(1, "new command").unwrap();
    assert!(site.lead(1));
    let _ = site.send_within(5 * SECOND, Refund(1));
    site.send(Deliver(1)).expect("the group takes no write");
}

/// Two upgraded nodes could commit the new command. The third must keep up, or end, or show that it is behind.
#[test]
fn an_old_follower_does_not_stay_behind_in_silence() {
    let mut site = Releases::new(Raft, &["first"; 3]);
    site.send(Deliver(10)).unwrap();
    (1..=2).for_each(|id| site.start(id, "new command").unwrap());
    assert!(site.lead(1));
    let _ = site.send_within(5 * SECOND, Refund(1));
    site.send(Deliver(1)).unwrap();
    let committed = await_some("a status", || site.status(1)).commit;
    let is_honest = || {
        site.end(3).is_some()
            || site
                .status(3)
                .is_some_and(|it| it.applied + it.lag >= committed || it.role == "stopped")
    };
    assert!(
        soon(PATIENCE, is_honest),
        "{committed} entries are committed, and node 3 says {:?}",
        site.status(3)
    );
}

/// The folder has a snapshot of the first release.
#[test]
fn a_state_can_get_a_field() {
    let mut site = Releases::new(Cluster, &["first"]);
    site.send(Deliver(10)).unwrap();
    site.fill_log(1_200).unwrap();
    site.await_snapshot();
    assert_eq!(site.start(1, "new field"), Ok(()));
    assert_eq!(site.stock(), Ok(10));
}

#[test]
fn a_new_rule_does_not_rewrite_the_past() {
    let mut site = Releases::new(Raft, &["first"]);
    site.send(Deliver(10)).unwrap();
    assert_eq!(site.send(Sell(6)), Ok(Response::Stock(4)));
    site.start(1, "at most five").unwrap();
    assert_eq!(site.stock().unwrap(), 4);
}

fn is_read_right_or_refused(kind: Kind, commands: u32, release: &str) {
    let mut site = Releases::new(kind, &["first"]);
    site.send(Deliver(10))
        .and_then(|_| site.send(Sell(3)))
        .and_then(|_| site.fill_log(commands))
        .unwrap();
    if site.start(1, release).is_err() {
        site.start(1, "first").unwrap();
    }
    assert_eq!(site.stock().unwrap(), 7, "the node misreads its data");
}

/// `Refund` is inserted before `Sell`, so each sale would be replayed as a refund.
#[test]
fn an_inserted_variant_is_noticed() {
    is_read_right_or_refused(Raft, 0, "command inserted");
}
