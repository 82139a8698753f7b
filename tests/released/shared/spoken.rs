//! Nodes that go on with a stored folder say what the nodes of the release say.
//!
//! No test can name the private types of some messages, so two files have their bytes. `asked.txt` has requests that a test sends
//! to every node, and `spoken.txt` has what some node must send. Each line has the name of a run, that of the message, and the bytes.

use super::forms::unhex;
use super::release::Release;
use super::world::World;
use quorate::time::Span;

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
    assert_said(&release.read("spoken.txt"), run, world);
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
