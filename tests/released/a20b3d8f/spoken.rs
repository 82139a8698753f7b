//! Nodes that go on with a stored folder say what the nodes of the release say.
//!
//! No test can name the private types of some messages, so `spoken.txt` has their bytes. Each line has a folder, a name and the bytes.

use crate::shared::forms::unhex;
use crate::shared::world::World;
use quorate::time::Span;

pub fn assert_all(folder: &str, world: &mut World) {
    world.pass(Span::secs(3));
    #[cfg(feature = "record")]
    super::record::traffic(folder, world);
    let text = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/a20b3d8f/spoken.txt"))
        .unwrap();
    for line in text.lines().filter_map(|it| it.strip_prefix(folder)?.strip_prefix(' ')) {
        let bytes = unhex(line.rsplit_once(' ').unwrap().1);
        let is_said = world
            .traffic
            .iter()
            .any(|it| it.borrow().bytes.windows(bytes.len()).any(|it| it == bytes));
        assert!(is_said, "spoken.txt: nobody in {folder} has sent {line}");
    }
}
