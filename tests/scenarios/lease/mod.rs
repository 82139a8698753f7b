//! Leases, their holders and their time.

mod basics;
mod custody;
mod time;
