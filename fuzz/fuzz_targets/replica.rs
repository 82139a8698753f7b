//! Replicas with leases, sessions and snapshots keep their guarantees. The fuzzer is the network, the disks and the clocks.
#![no_main]

mod whole_group;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| whole_group::check(quorate_sim::fuzz::replica, bytes));
