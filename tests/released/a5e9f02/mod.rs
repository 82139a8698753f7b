//! What the release `a5e9f02` has offered, sent and stored: its names, its frames and its data folders.

mod folders;
pub mod forms;
pub mod frames;

/// These modules have no tests: they hold if they compile.
#[rustfmt::skip]
#[allow(warnings, reason = "generated, and nothing in it is used")]
mod names {
    mod quorate;
    mod quorate_flash;
    mod quorate_host;
    mod quorate_http;
    mod quorate_sim;
    mod quorate_std;
    mod quorate_tokio;
}
