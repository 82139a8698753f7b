//! What the release `a20b3d8f` has offered, sent and stored, beyond what `a5e9f02` had.

mod forms;
mod frames;
mod library;
mod program;
#[cfg(feature = "record")]
mod record;
mod shop;
mod spoken;

/// The state of `quorate council serve`, which only the program has.
#[path = "../../../adapters/cli/src/council/leases.rs"]
mod leases;

/// These modules have no tests: they hold if they compile.
#[rustfmt::skip]
#[allow(warnings, reason = "generated, and nothing in it is used")]
mod names {
    mod quorate;
    mod quorate_host;
    mod quorate_http;
    mod quorate_sim;
    mod quorate_std;
    mod quorate_tokio;
}

use crate::shared::stored::Stored;
use crate::shared::world::{Open, World};

/// The highest rules number of the release, which all its folders have.
const RULES: u8 = 6;

/// A copy of stored folders, and a world for them a second later in which no node runs yet.
fn unpack(name: &str, open: Open) -> (Stored, World) {
    let stored = Stored::unpack("a20b3d8f", name);
    let world = World::new(stored.path(""), stored.after(1_000_000), open);
    (stored, world)
}

/// Leaves only the file of node 9, which has no data yet.
fn lose_all_nodes(world: &World, is_cluster: bool) -> std::path::PathBuf {
    (0..9).for_each(|node| drop(std::fs::remove_file(world.file(node))));
    let text = "[node]\nid = 9\nlisten = '127.0.0.1:9'\ndata = 'data9'\n".to_owned();
    std::fs::write(world.file(9), text + if is_cluster { "[groups]" } else { "" }).unwrap();
    world.file(9)
}
