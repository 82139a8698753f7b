#![doc = include_str!("../README.md")]
#![no_std]
#![warn(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![warn(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

mod error;
mod files;
mod flash;
mod record;
mod recovery;
mod region;

pub use error::Error;
pub use files::Files;
pub use flash::Flash;
