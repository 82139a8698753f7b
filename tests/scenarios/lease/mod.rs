//! Leases, their holders and their time.

mod basics;
mod custody;
mod missed_steps;
mod time;
