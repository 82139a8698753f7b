//! Tests that the model checker visits all states, detects violations, and is right to leave time
//! out.

mod counts;
mod group;
mod laws;
mod pbft;
mod second;
mod time;
