//! Leases, their holders and their time.

mod asked_marks;
mod basics;
mod custody;
mod missed_steps;
mod time;
