//! Property tests: invariants that hold for every machine and any sequence of inputs.
//!
//! [`driver`] checks a machine. To add one, implement [`driver::Lawful`] for it and add a test of one line.
//! [`group`] and [`replicas`] check whole groups.

mod additions;
mod client;
mod council;
mod crdt;
mod crdt_cases;
mod crdt_laws;
#[cfg(not(feature = "alloc"))]
mod crdt_on_boards;
mod crdt_states;
mod detector;
mod driver;
mod fast_path;
mod gossip;
mod group;
mod in_memory;
mod node;
mod pbft;
mod placement;
mod raft;
mod replica;
mod replicas;
#[path = "../scenarios/replica/support.rs"]
#[allow(dead_code, reason = "the scenarios use more of it")]
mod sum;

use quickcheck::{Gen, QuickCheck};
use quorate_sim::__private::few_or_all;

/// Generates random byte sequences, and reduces one that breaks an invariant to a short one.
fn check(law: fn(Vec<u8>)) {
    // Without the feature `alloc` the code is the same, except for where collections are.
    let tests = few_or_all(100, if cfg!(feature = "alloc") { 600 } else { 300 });
    QuickCheck::new().rng(Gen::from_size_and_seed(6_000, 1)).tests(tests).quickcheck(law);
}

#[test]
fn documents_agree_once_they_have_exchanged_their_changes() {
    fn law(choices: Vec<u8>) {
        crdt::replicas_agree(&choices);
    }
    QuickCheck::new()
        .rng(Gen::from_size_and_seed(6_000, 1))
        .tests(few_or_all(30, 300))
        .quickcheck(law as fn(_));
}

#[test]
fn a_document_has_the_values_of_the_changes_that_it_has_seen() {
    use crdt_states::{Act::*, explore};
    // Without the feature `alloc` each document has the size of a full one, which takes ten times as long.
    let (most, histories) =
        if cfg!(feature = "alloc") { few_or_all((2, 14), (3, 146)) } else { (2, 14) };
    for (acts, most, histories) in [
        (&[Insert(0), Remove(0, 0)][..], most, histories),
        (&[Write(0), Add(1), Insert(1), Remove(0, 1)], 2, 52),
    ] {
        assert_eq!(explore(acts, most), histories);
    }
}

#[test]
fn raft_keeps_its_invariants() {
    check(|choices| driver::drive::<quorate::raft::Raft>(&choices));
}

#[test]
fn the_fast_path_gives_what_the_slow_path_gives() {
    check(|choices| fast_path::compare(&choices));
}

#[test]
fn a_group_whose_writes_are_durable_at_once_agrees() {
    check(|choices| in_memory::agrees(&choices));
}

#[test]
fn a_replica_keeps_its_invariants() {
    check(|choices| driver::drive::<quorate::replica::Replica<sum::Sum>>(&choices));
}

#[test]
fn a_client_keeps_its_invariants() {
    check(|choices| driver::drive::<quorate::client::Client<u8, u8>>(&choices));
}

#[test]
fn a_detector_keeps_its_invariants() {
    check(|choices| driver::drive::<quorate::membership::Detector>(&choices));
}

#[test]
fn a_lease_holder_keeps_its_invariants() {
    check(|choices| driver::drive::<quorate::lease::Holder>(&choices));
}

#[test]
fn a_node_keeps_its_invariants() {
    check(|choices| driver::drive::<quorate::node::Node<sum::Sum>>(&choices));
}

#[test]
fn gossip_keeps_its_invariants() {
    check(|choices| driver::drive::<quorate::membership::gossip::Gossip>(&choices));
}

#[test]
fn a_pbft_member_keeps_its_invariants() {
    check(|choices| driver::drive::<quorate::pbft::Pbft>(&choices));
}

#[test]
fn a_council_keeps_its_invariants() {
    check(|choices| driver::drive::<quorate::council::Council<sum::Sum>>(&choices));
}

#[test]
fn a_pbft_member_never_contradicts_itself_after_any_crash() {
    check(|choices| pbft::run_with_crashes(&choices));
}
