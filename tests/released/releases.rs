//! What the releases have sent and stored. They share one program, so that each kind of node is compiled once.

#![allow(
    deprecated,
    reason = "this program is never edited; names that were deprecated since must still work"
)]

// The compiler takes the nodes that the kit has built, for the same types of state.
use quorate_kit as _;

#[path = "0f928d78/mod.rs"]
mod _0f928d78;
mod a20b3d8f;
mod a5e9f02;
mod errors;
/// The state of `quorate council serve`, which only the program has.
#[path = "../../adapters/cli/src/council/leases.rs"]
mod leases;
#[path = "simulated/main.rs"]
mod simulated;

mod shared {
    pub mod asking;
    pub mod forms;
    pub mod nodes;
    #[cfg(feature = "record")]
    pub mod record;
    #[cfg(feature = "record")]
    pub mod record_frames;
    pub mod release;
    pub mod shop;
    pub mod spoken;
    pub mod stored;
    pub mod world;
}
