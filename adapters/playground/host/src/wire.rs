//! The frames.

#[path = "../../../host/src/wire/frame.rs"]
pub mod frame;
