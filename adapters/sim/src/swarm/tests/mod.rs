//! Tests of the simulator itself: whole runs with a faulty member, each of which the right oracle
//! must detect.

mod group;
mod liar;
mod lies;
mod network;
mod rosters;
mod settling;

use super::host::raft_only::RaftOnly;
use super::hosted::Hosted;
use super::options::{Options, calm};
use super::oracle::Violation;
use super::run::{Machine, Plan, Report, run_with};
use super::workload::Vault;
use liar::{Liar, Lie, use_lie};
use quorate::replica::Replica;
use quorate_sim as _;

/// A run whose faults end after this number of events.
fn plan(events: u64) -> Plan {
    Plan { machine: Machine::Raft, events, ..Plan::default() }
}

fn report<H: Hosted>(options: Options) -> Report {
    run_with::<H>(1, options, &plan(1_500))
}

/// Checks that a run with this lie violates the guarantee `oracle`, and that the report contains
/// `words`.
#[track_caller]
fn assert_caught<H: Hosted + 'static, L: Lie<H> + Default + 'static>(
    options: Options,
    oracle: &str,
    words: &str,
) {
    use_lie::<H, L>();
    let violation = report::<Liar<H>>(options).violation;
    let is_meant =
        |violation: &Violation| violation.oracle == oracle && violation.what.contains(words);
    assert!(
        violation.as_ref().is_some_and(is_meant),
        "not {oracle} with “{words}”, but {violation:?}"
    );
}

/// The control: a member without a lie.
#[derive(Debug, Default)]
struct Honest;

impl<H: Hosted> Lie<H> for Honest {}

#[test]
fn honest_members_violate_nothing() {
    let crashing = Options { crash: 600_000, ..calm() };
    for options in [calm(), Options { lag: 1, ..calm() }, crashing] {
        use_lie::<RaftOnly, Honest>();
        assert_eq!(report::<Liar<RaftOnly>>(options.clone()).violation, None, "{options}");
        use_lie::<Replica<Vault>, Honest>();
        assert_eq!(report::<Liar<Replica<Vault>>>(options.clone()).violation, None, "{options}");
    }
}
