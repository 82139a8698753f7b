//! A merge costs as much as its changes, however large the document is.

use super::world::{ALONE, World, name, text, write};
use quorate::data::Command;
use std::time::{Duration, Instant};

/// The bytes of all messages and commands until the log has the changes, and the time of all three machines. Each change replaces a text.
/// The log and the member were both restored before.
fn merge(values: usize, changes: usize) -> (usize, Duration) {
    let mut world = World::new();
    for nth in 0..values {
        world.commit(&write(&format!("n{nth:05}"), "old"));
    }
    world.restore_log();
    world.split();
    for nth in 0..changes {
        world.write_alone(&write(&format!("n{nth:05}"), "new")).unwrap();
    }
    world.restart_alone();
    world.commit(&Command::Insert { name: name("meanwhile"), element: text("x") });
    world.heal();
    // The member drops its copy afterwards, which takes as long as making it did.
    let (last, start) = (name(&format!("n{:05}", changes - 1)), Instant::now());
    while world.log.text(last) != Some(&text("new")) {
        world.run(1);
    }
    assert!(world.degraded[ALONE].state().is_some());
    (world.bytes, start.elapsed())
}

#[test]
fn the_bytes_of_a_merge_do_not_depend_on_the_size_of_the_document() {
    for changes in [10, 1_000] {
        let (small, large) = (merge(5_000, changes).0, merge(50_000, changes).0);
        assert!(large <= small + 16 && large < 1_000 + 60 * changes, "{small} and {large} bytes");
    }
}

#[test]
#[ignore = "prints times"]
fn how_long_a_merge_takes() {
    for (values, changes) in [(5_000, 10), (50_000, 10), (5_000, 1_000), (50_000, 1_000)] {
        let (bytes, time) = (0..5).map(|_| merge(values, changes)).min().unwrap();
        println!("{values} values, {changes} changes: {bytes} bytes, {time:?}");
    }
}
