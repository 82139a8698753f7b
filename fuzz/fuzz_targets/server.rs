//! A server of each kind takes any bytes, closes, jumps of time and orders of jobs: it never panics or spins, leaves no connection
//! behind, and stops when it is asked to.
#![no_main]

#[path = "../../adapters/host/tests/server/any_input.rs"]
mod any_input;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| any_input::run(bytes));
