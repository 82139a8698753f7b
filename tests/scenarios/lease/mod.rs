//! Leases, their holders and their time.

mod basics;
mod custody;
mod followers;
mod missed_steps;
mod time;
