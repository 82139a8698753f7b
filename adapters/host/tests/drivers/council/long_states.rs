//! A member of a Byzantine group fetches a state that is longer than a frame.

use quorate::codec::{Malformed, NoRoom, Sink};
use quorate::time::Span;
use quorate::{Position, StateMachine};
use quorate_host::client::signed::Caller;
use quorate_host::group::council::{Answered, Asked, Packet};
use quorate_host::service::Service;
use quorate_host::wire::frame;
use quorate_kit::drivers::Council;

/// The length of the state: more than a frame can have.
const LENGTH: usize = frame::MOST + 1_000_000;

/// A state machine with a long state. Each command changes all of it.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Long(u64);

impl StateMachine for Long {
    type Command = u64;
    type Response = u64;

    fn apply(&mut self, _: Position, command: &u64) -> u64 {
        self.0 += command;
        self.0
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(&self.0.to_le_bytes().repeat(LENGTH / 8))
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        assert_eq!(bytes.len(), LENGTH / 8 * 8);
        self.0 = u64::from_le_bytes(*bytes.first_chunk().ok_or(Malformed)?);
        Ok(())
    }
}

impl Service for Long {
    type Query = ();
    type Answer = u64;

    fn answer(&self, (): &()) -> u64 {
        self.0
    }
}

/// Adds one, and returns the sum.
fn add(council: &mut Council<Long>, caller: &mut Caller) -> u64 {
    match council.call(std::slice::from_mut(caller), &[Asked::Command(1)]).remove(0) {
        Some(Answered::Done(sum)) => sum,
        other => panic!("{other:?}"),
    }
}

/// Five seconds pass, in which each packet takes ten milliseconds. The liar changes the parts of states that it sends. Returns the
/// lengths of all parts.
fn fetch(council: &mut Council<Long>, liar: Option<u8>) -> Vec<usize> {
    let mut lengths = Vec::new();
    for _ in 0..500 {
        council.micros += 10_000;
        for flight in std::mem::take(&mut council.flights) {
            let mut packet = Packet::clone(&flight.packet);
            if let Packet::Payload(_, bytes) = &mut packet
                && bytes.len() > 100_000
            {
                bytes[1_000] ^= u8::from(liar == Some(flight.from));
                lengths.push(bytes.len());
            }
            council.deliver(flight.from, flight.to, &packet);
        }
        council.tick();
    }
    lengths
}

// A member that returns would otherwise never catch up, and the others would send it the state again and again.
// The first member to be asked sends a wrong state.
#[test]
fn a_state_longer_than_a_frame_is_fetched_in_parts_although_a_member_lies() {
    for liar in [None, Some(0)] {
        let mut council = Council::new(super::plan(), Long::default);
        let mut caller = council.caller(1, Span::secs(60), 1);
        council.start_all();
        council.pass(Span::millis(100));
        council.kill(3);
        (1..=9).for_each(|it| assert_eq!(add(&mut council, &mut caller), it));
        council.start(3);
        let parts = fetch(&mut council, liar);
        assert_eq!(council.member(3).council().state().0, 9, "{liar:?}");
        let sent: usize = parts.iter().sum();
        let longest = parts.into_iter().max().unwrap();
        assert!(
            longest < 1_000_000 && sent < 3 * LENGTH,
            "{sent} bytes, up to {longest} at a time"
        );
        council.kill(1);
        assert_eq!(add(&mut council, &mut caller), 10, "it takes part");
    }
}
