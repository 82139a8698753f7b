//! What the releases have offered, sent and stored. They share one program, so that each kind of node is compiled once.

#![allow(
    deprecated,
    reason = "this program is never edited; names that were deprecated since must still work"
)]

mod a20b3d8f;
mod a5e9f02;
mod unlisted;

mod shared {
    pub mod asking;
    pub mod forms;
    #[cfg(feature = "record")]
    pub mod record_frames;
    pub mod stored;
    pub mod world;
}
