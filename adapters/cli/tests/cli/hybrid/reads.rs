//! Reads that the members sign.

use super::nodes::{BYZANTINE, Nodes};
use crate::program::await_some;

#[test]
fn a_signed_read_says_how_old_it_is_and_an_ordered_one_shows_normal_commands() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    nodes.start_all("");
    nodes.await_clients();
    nodes.decide("lease acquire critical --holder ann --for 10m").done();
    nodes.ask("lease acquire normal --holder ann --for 10m").done();
    let old = await_some("a read of the last opening", || {
        Some(nodes.decide("lease list --certified")).filter(|it| it.out.contains("critical"))
    });
    assert!(
        !old.out.contains("normal") && old.err.contains("at the beginning of epoch"),
        "{}{}",
        old.out,
        old.err
    );
    assert_eq!(nodes.decide("lease list --certified").err, old.err, "the read has ended no epoch");

    nodes.kill(14);
    let new = nodes.decide("lease list").done();
    assert!(new.contains("normal"), "{new}");
    // Without a quorum, two members can still sign.
    nodes.kill(13);
    await_some("a read of the new opening", || {
        nodes.decide("lease list --certified").out.contains("normal").then_some(())
    });
}
