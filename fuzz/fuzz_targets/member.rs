//! Whole members take any bytes as frames, requests and files, and their clients as answers.
#![no_main]

#[allow(dead_code)]
#[path = "../../tests/scenarios/member/shop.rs"]
mod shop;

use quorate::__private::sandbox::{Finding, Observer, Purpose, SandboxKeys, Schedule, Setup, TestKeys};
use quorate::member::{Hybrid, Merging, Mode, Raft};
use quorate::{Position, id::NodeId};
use shop::{Command, Shop};

struct Customers;

impl Observer<Shop> for Customers {
    fn command(&mut self, purpose: Purpose, choice: u8) -> Option<Command> {
        Some(match purpose {
            Purpose::Mergeable => Command::Like(choice.to_string()),
            Purpose::Query => Command::Stock(0),
            _ => Command::Stock(1),
        })
    }

    fn applied(&mut self, _: NodeId, _: Position, _: &Shop) -> Result<(), Finding> {
        Ok(())
    }
}

fn run<M: Mode<State = Shop, Keys: SandboxKeys>>(seed: u8, founders: usize, bytes: &[u8]) {
    // Most runs have no fragments, so that whole messages are changed.
    let frame = if seed < 224 { 16 << 10 } else { 384 };
    let setup = Setup::new(seed.into(), founders, frame);
    Schedule::<M>::new(setup, Shop::default(), &mut Customers).unwrap().feed_garbage(bytes);
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| match *bytes {
    [seed, ref rest @ ..] if seed % 3 == 0 => run::<Merging<Raft<_>>>(seed, 3, rest),
    [seed, ref rest @ ..] => run::<Merging<Hybrid<_, TestKeys>>>(seed, 4, rest),
    [] => {}
});
