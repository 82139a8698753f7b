//! What the release `a5e9f02` has offered, sent and stored: its names, its frames and its data folders.

#![allow(
    deprecated,
    reason = "this program is never edited; names that were deprecated since must still work"
)]

mod folders;
mod forms;
mod frames;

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
