//! What the release `a5e9f02` has sent and stored: its frames and its data folders.

mod folders;
pub mod forms;
pub mod frames;
