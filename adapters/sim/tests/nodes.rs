//! Whole nodes whose clients read by the leader's lease.
#![cfg(feature = "swarm")]

use quorate_sim::nodes::run_with_read_lease;

#[test]
fn reads_by_lease_are_linearizable() {
    let seeds = std::env::var("SEEDS").map_or(8, |it| it.parse().unwrap());
    for seed in 0..seeds {
        let violation = run_with_read_lease(seed, false).violation;
        assert!(violation.is_none(), "seed {seed}: {violation:?}");
    }
}
