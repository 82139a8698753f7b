//! `cargo +nightly fuzz run --fuzz-dir examples/fuzz group`
#![no_main]

use quorate::member::{Raft, fuzz};
use stock::Stock;

// With PBFT, the mode is `Hybrid<_, fuzz::TestKeys>`.
libfuzzer_sys::fuzz_target!(|input: ([i64; 4], &[u8])| {
    let (commands, schedule) = input;
    fuzz::group::<Raft<_>>(Stock(0), &commands, schedule, |stock| stock.0 >= 0).unwrap();
});
