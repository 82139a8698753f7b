//! What the release `a20b3d8f` has sent and stored, beyond what `a5e9f02` had.

pub mod forms;
pub mod frames;
#[path = "../each/library.rs"]
mod library;
#[path = "../each/program.rs"]
mod program;

use crate::shared::release::Release;

const RELEASE: Release = Release { name: "a20b3d8f", rules: 6 };
