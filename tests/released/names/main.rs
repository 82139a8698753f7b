//! The public names of all releases. They are held if this program passes the type check, so it has nothing to run.

#![allow(
    warnings,
    reason = "nothing here is used, and names that were deprecated since must still work"
)]

#[rustfmt::skip]
mod list;
mod unlisted;

fn main() {}
