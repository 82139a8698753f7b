//! Reads that the members sign.

use super::{await_clients, hybrid};
use quorate_kit::await_some;

#[test]
fn a_signed_read_says_how_old_it_is_and_an_ordered_one_shows_normal_commands() {
    let mut group = hybrid(4).on_both().start();
    await_clients(&group);
    group.decide("lease acquire critical --holder ann --for 10m").done();
    group.ask("lease acquire normal --holder ann --for 10m").done();
    let old = await_some("a read of the last opening", || {
        Some(group.decide("lease list --certified")).filter(|it| it.out.contains("critical"))
    });
    assert!(
        !old.out.contains("normal") && old.err.contains("at the beginning of epoch"),
        "{}{}",
        old.out,
        old.err
    );
    assert_eq!(group.decide("lease list --certified").err, old.err, "the read has ended no epoch");

    group.kill(14);
    let new = group.decide("lease list").done();
    assert!(new.contains("normal"), "{new}");
    // Without a quorum, two members can still sign.
    group.kill(13);
    await_some("a read of the new opening", || {
        group.decide("lease list --certified").out.contains("normal").then_some(())
    });
}
