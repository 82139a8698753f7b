//! Recordings of a state machine that panics, and of one that was changed afterwards.

use super::node::{Heard, open};
use super::{FRONT, ROOM, records};
use quorate::hlc::Stamp;
use quorate::id::ClientId;
use quorate::{Position, StateMachine, codec, replica};
use quorate_host::observer::recording::{Error, Replay};
use quorate_host::service::Service;
use quorate_host::service::lease::table;
use quorate_host::wire::protocol::Ask;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Adds numbers, and panics when the sum would be thirteen.
#[derive(Debug, Default)]
struct Superstitious {
    sum: u64,
    /// A number that is added to its answers.
    boast: u64,
}

impl StateMachine for Superstitious {
    type Command = u64;
    type Response = u64;
    fn apply(&mut self, _: Position, command: &u64) -> u64 {
        self.sum += command;
        assert_ne!(self.sum, 13, "the bug of this state machine");
        self.sum + self.boast
    }
    fn due(&self) -> Option<(Stamp, u64)> {
        None
    }
    fn snapshot<S: codec::Sink + ?Sized>(&self, sink: &mut S) -> Result<(), codec::NoRoom> {
        codec::Codec::encode(&self.sum, sink)
    }
    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), codec::Malformed> {
        self.sum = codec::Codec::decode(&mut bytes)?;
        Ok(())
    }
}

impl Service for Superstitious {
    type Query = ();
    type Answer = u64;
    const KIND: &'static str = "superstitious";
    fn answer(&self, (): &()) -> u64 {
        self.sum
    }
}

#[test]
fn a_step_that_panics_is_the_last_of_its_recording() {
    let folder = tempfile::tempdir().unwrap();
    let tape = Heard::default();
    let mut node = open(folder.path(), 0, Superstitious::default(), tape.clone(), ROOM);
    let client = ClientId::new(1);
    node.ask(1, Ask::Submit(replica::Request::Open { client }));
    node.ask(1, Ask::Submit(replica::Request::Command { client, sequence: 1, command: 6 }));
    let last = replica::Request::Command { client, sequence: 2, command: 7 };
    catch_unwind(AssertUnwindSafe(|| _ = node.ask(1, Ask::Submit(last)))).expect_err("thirteen");
    drop(node);
    let bytes = tape.bytes();
    assert!(matches!(Replay::open(&bytes[..], table()), Err(Error::OtherKind { .. })));
    let mut replay = Replay::open(&bytes[..], Superstitious::default()).unwrap();
    let mut steps = records(&bytes).len() - FRONT;
    while steps > 1 {
        assert!(replay.next().unwrap().is_some_and(|step| step.recorded.is_some()));
        steps -= 1;
    }
    let again = catch_unwind(AssertUnwindSafe(|| replay.next().map(|_| ())));
    again.expect_err("the same step panics again");
}

#[test]
fn a_replay_detects_a_state_machine_with_other_responses() {
    let folder = tempfile::tempdir().unwrap();
    let tape = Heard::default();
    let mut node = open(folder.path(), 0, Superstitious::default(), tape.clone(), ROOM);
    let client = ClientId::new(1);
    node.ask(1, Ask::Submit(replica::Request::Open { client }));
    let before = node.driver.replica().applied().entry.index;
    node.ask(1, Ask::Submit(replica::Request::Command { client, sequence: 1, command: 6 }));
    drop(node);
    let bytes = tape.bytes();
    let changed = Superstitious { sum: 0, boast: 1 };
    let mut replay = Replay::open(&bytes[..], changed).unwrap();
    while let Some(step) = replay.next().unwrap() {
        let has_answered = replay.replica().applied().entry.index > before;
        assert_eq!(step.is_same(), !has_answered, "the first response already differs");
        if has_answered {
            return;
        }
    }
    panic!("there was no response");
}
