//! Groups with no faults except those of the network.

use crate::swarm::options::{Network, Options};
use crate::swarm::run::{Plan, run, run_with};
use crate::swarm::workload::Vault;
use quorate::replica::Replica;

#[test]
fn without_faults_a_wide_area_group_keeps_its_leader_for_an_hour() {
    let plan = Plan { calm: true, network: Some(Network::Wan), ..Plan::default() };
    for seed in [1, 2] {
        let report = run(seed, &plan);
        assert_eq!(report.violation, None, "{seed}");
        assert!(report.counts.answered > 1_000, "{seed}");
    }
    let options = Options { step_down: 20_000_000, ..plan.options(1) };
    let report = run_with::<Replica<Vault>>(1, options, &plan);
    assert_eq!(report.violation.map(|it| it.oracle), Some("V4"), "a second leader is detected");
}
