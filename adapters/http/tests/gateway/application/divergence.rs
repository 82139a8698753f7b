//! Replicas that differ.

use super::*;

const DIFFER: &[&str] = &["differ", "diverge", "determinis", "mismatch", "digest"];

#[test]
fn replicas_that_differ_are_noticed() {
    let site = Releases::new(Cluster, &["first"; 3]);
    site.send(Draw(())).unwrap();
    let _ = site.fill_log(1_200);
    let is_noticed = soon(PATIENCE, || site.says(DIFFER));
    assert!(
        is_noticed,
        "no log says so, and the nodes answer {:?}",
        [1, 2, 3].map(|id| site.stock_at(id))
    );
}

#[test]
fn members_of_a_hybrid_group_that_differ_are_noticed() {
    // On a slow machine the audits may time out before the members have compared their states.
    until("a group that notices the difference", || {
        let site = Releases::new(Hybrid, &["first"; 4]);
        site.send(Audit(())).and_then(|_| site.send(Draw(()))).unwrap();
        let outcomes = format!("{:?}", [(); 2].map(|()| site.send_within(10 * SECOND, Audit(()))));
        println!("{outcomes}");
        site.says(DIFFER) || DIFFER.iter().any(|it| outcomes.contains(it))
    });
}
