//! Members that take changes without a quorum lose none of them. The fuzzer is the network, the disks and the clocks.
#![no_main]

mod whole_group;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| whole_group::check(quorate_sim::fuzz::degraded, bytes));
