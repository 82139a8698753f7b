//! Four members of a council keep their guarantees. The fuzzer is the network and one liar.
#![no_main]

mod whole_group;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| whole_group::check(quorate_sim::fuzz::council, bytes));
