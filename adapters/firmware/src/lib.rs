//! What the programs for emulated boards share: those in `member`, and these two.
//!
//! - `board`: one member of a group, with a serial line as its only connection, and a motor that it may run only while
//!   it holds a lease. `relay` starts several of these.
//! - `measure`: a member alone, for the size of its state and of each kind of step.
#![no_std]

pub mod chip;
pub mod console;
pub mod flash;
pub mod line;
mod register;
pub mod stack;

/// A replica with leases.
pub type Member = quorate::replica::Replica<quorate::lease::Table>;
