//! Nodes that go on with a stored folder say what the nodes of the release say.
//!
//! No test can name the private types of some messages, so two files have their bytes. `asked.txt` has requests that a test sends
//! to every node, and `spoken.txt` has what some node must send. Each line has the name of a run, that of the message, and the bytes.

use super::forms::unhex;
use super::release::Release;
use super::world::World;
use quorate::time::{Span, Wall};

pub fn assert_all(release: &Release, run: &str, world: &mut World) {
    for (_, request) in messages(&release.read("asked.txt"), run) {
        for node in world.nodes() {
            world.call(node, &request);
        }
    }
    world.pass(Span::secs(3));
    #[cfg(feature = "record")]
    if super::record::traffic(run, world) {
        return;
    }
    assert_said(&lines_about_probes(release, false), run, world);
}

/// A hybrid cluster probes only if the council of a group has work at the moment at which the node looks. So its nodes get that work,
/// and take a long time for each step of it.
pub fn assert_probes(release: &Release, run: &str, world: &mut World) {
    for _ in 0..200 {
        world.now.mono = world.now.mono.after(Span::millis(100));
        world.now.wall = world.now.wall.map(|it| Wall::from_micros(it.as_micros() + 100_000));
        world.pass(Span::millis(10));
    }
    assert_said(&lines_about_probes(release, true), run, world);
}

fn lines_about_probes(release: &Release, is_about: bool) -> String {
    let text = release.read("spoken.txt");
    Vec::from_iter(text.lines().filter(|it| it.contains("probe ") == is_about)).join("\n")
}

pub fn assert_said(text: &str, run: &str, world: &World) {
    for (name, bytes) in messages(text, run) {
        let is_in = |sent: &[u8]| sent.windows(bytes.len()).any(|it| it == bytes);
        let is_said = world.traffic.iter().any(|it| is_in(&it.borrow().bytes));
        assert!(is_said, "spoken.txt: no node in {run} has sent {name}");
    }
}

/// The names and the bytes of the messages of one run.
fn messages<'a>(text: &'a str, run: &'a str) -> impl Iterator<Item = (&'a str, Vec<u8>)> {
    let lines = text.lines().filter_map(move |it| it.strip_prefix(run)?.strip_prefix(' '));
    lines.map(|it| it.split_once(' ').unwrap()).map(|(name, bytes)| (name, unhex(bytes)))
}
