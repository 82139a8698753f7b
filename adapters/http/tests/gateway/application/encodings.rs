//! Types that serde encodes, and that the group cannot live with.

use super::*;

fn a_hash_map_in_a_command_loses_nothing(kind: Kind) {
    let site = Releases::new(kind, &["first"; 4]);
    site.send(Deliver(10)).unwrap();
    let wanted = match site.send(DeliverAll((0..20).map(|it| (it, 1)).collect())) {
        Err(Failure::Refused(_)) => 110,
        other => other.map(|_| 130).unwrap(),
    };
    assert_eq!(site.send(Deliver(100)), Ok(Response::Stock(wanted)));
    site.send(Audit(())).unwrap();
    assert_eq!(site.stock().unwrap(), wanted, "acknowledged commands are gone");
}

/// If each member encoded the command anew, in another order, the next critical command would take back all normal ones of the epoch.
#[test]
fn a_hash_map_in_a_command_loses_nothing_in_a_hybrid_group() {
    a_hash_map_in_a_command_loses_nothing(Hybrid);
}

/// A session keeps a response with a field that `skip_serializing_if` leaves out.
#[test]
fn an_unreadable_response_does_not_spoil_the_snapshot() {
    let mut site = Releases::new(Cluster, &["first"]);
    site.send(Deliver(10)).unwrap();
    let _ = site.send_within(5 * SECOND, PrintLabel(()));
    let _ = site.fill_log(1_200);
    site.await_snapshot();
    assert_eq!(site.start(1, "first"), Ok(()));
    assert_eq!(site.stock(), Ok(10));
}

#[test]
fn an_unreadable_state_is_not_called_too_large() {
    let site = Releases::new(Cluster, &["first"]);
    let outcome = site.send(AddLabel(())).and_then(|_| site.fill_log(2_200));
    assert!(
        matches!(&outcome, Err(Failure::Refused(why)) if !why.contains("MiB")) || outcome.is_ok(),
        "{outcome:?}"
    );
}

#[test]
fn a_command_with_json_works_or_is_refused() {
    let site = Releases::new(Raft, &["first"]);
    site.send(Deliver(10)).unwrap();
    let outcome = site.send(Import(serde_json::json!({ "tea": 1 })));
    assert!(matches!(outcome, Ok(_) | Err(Failure::Refused(_))), "{outcome:?}");
}
