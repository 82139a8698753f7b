//! The flash that boards without an allocator have written with the release 0f928d78 opens whole. The files of a hybrid
//! member name the capacities of its build, so a build with `alloc` cannot open them.
//! `tests/released/0f928d78/member/README.md` has the commands.

#![cfg(all(feature = "heapless", not(feature = "alloc")))]
#![allow(dead_code, unreachable_pub, reason = "the modules are those of a larger program")]
#![allow(deprecated, reason = "this program is never edited")]

#[path = "../../../tests/released/0f928d78/member/boards.rs"]
mod boards;
#[path = "../../../tests/released/0f928d78/member/data.rs"]
mod data;
#[path = "../../../tests/released/0f928d78/member/disk.rs"]
mod disk;
#[path = "../../../tests/released/0f928d78/member/keys.rs"]
mod keys;
#[path = "../../../tests/released/0f928d78/member/modes.rs"]
mod modes;
#[path = "../../../tests/released/0f928d78/member/nor.rs"]
mod nor;
#[path = "../../../tests/released/0f928d78/member/shop.rs"]
mod shop;
#[path = "../../../tests/released/0f928d78/member/world.rs"]
mod world;

use boards::Boards;
use disk::Chip;
use modes::Mode;

/// The folder of the recorded data, from that of the package.
const DATA: &str = "../../tests/released/0f928d78/member/data";

/// Whether the build has the capacities of the release's example firmware (`released.env`), and not the default ones.
const IS_FIRMWARE: bool = option_env!("QUORATE_MEMBERS").is_some();

/// The nodes, words and pages are those of that firmware.
const fn group(name: &'static str, mode: Mode) -> Boards {
    Boards { name, mode, nodes: &[0, 1, 2, 3], chip: Chip::<4, 4_096>::with }
}

const RAFT: Boards = group(if IS_FIRMWARE { "firmware-raft" } else { "boards-raft" }, Mode::Raft);
const ALL_MODES: Boards =
    group(if IS_FIRMWARE { "firmware-all-modes" } else { "boards-all-modes" }, Mode::MergingHybrid);

/// Without the optimiser, a member passes through the stack many times.
fn on_a_large_stack(run: fn()) {
    std::thread::Builder::new().stack_size(256 << 20).spawn(run).unwrap().join().unwrap();
}

#[test]
fn the_flash_of_raft_alone_opens() {
    on_a_large_stack(|| RAFT.assert_opens());
}

#[test]
fn the_flash_of_all_modes_opens() {
    on_a_large_stack(|| ALL_MODES.assert_opens());
}

#[test]
#[ignore = "it made the data, with the code of the release"]
fn record() {
    on_a_large_stack(|| [RAFT, ALL_MODES].iter().for_each(Boards::write_down));
}
