//! The loop of `examples/group.rs` works for as long as clients send commands.

#[path = "../examples/group.rs"]
#[allow(dead_code, reason = "the test does not call the example's `main`")]
pub mod group;

/// A log holds 65,536 entries, so every replica has to compact its log many times.
#[test]
fn a_million_entries_are_committed() {
    const MILLION: u64 = 1_000_000;
    assert!(MILLION > 10 * quorate::limits::SERVER.entries as u64);
    group::replicate(MILLION).unwrap();
}
