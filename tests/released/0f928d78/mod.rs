//! What the release `0f928d78` has sent and stored, beyond what `a20b3d8f` had.

mod additions;
mod evidence;
mod frames;
#[path = "../each/library.rs"]
mod library;
#[path = "../each/program.rs"]
mod program;
#[cfg(feature = "record")]
mod record;
mod spoiled;
mod versions;

use crate::shared::release::Release;

const RELEASE: Release = Release { name: "0f928d78", rules: 7 };
