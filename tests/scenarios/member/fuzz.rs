//! What a user's fuzz target finds.

use super::*;
use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::member::fuzz::group;
use quorate::{Position, StateMachine};
use std::sync::atomic::{AtomicU64, Ordering};

/// The command 1 is not deterministic, and the state after the command 2 is not restored.
#[derive(Clone)]
struct Flawed(u64);

impl StateMachine for Flawed {
    type Command = u64;
    type Response = ();

    fn apply(&mut self, _: Position, command: &u64) {
        static CALLS: AtomicU64 = AtomicU64::new(10);
        self.0 = if *command == 1 { CALLS.fetch_add(1, Ordering::Relaxed) } else { *command };
    }
    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)
    }
    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        decode_all(bytes).map(|it| self.0 = if it == 2 { 0 } else { it })
    }
}

#[test]
fn each_flaw_of_a_state_machine_is_named() {
    for (command, words) in [(1, "deterministic"), (2, "not restore"), (3, "condition")] {
        let found = group::<Raft<_>>(Flawed(0), &[command], &[], |it| it.0 != 3).unwrap_err();
        assert!(found.contains(words), "{found}");
    }
}

#[test]
fn a_sound_state_machine_passes_every_action() {
    let bytes: Vec<_> = (0..=255_u8).flat_map(|it| [it, it.wrapping_mul(37)]).collect();
    let commands =
        [Command::Like("x".repeat(9_000)), Command::Like("ann".into()), Command::Stock(1)];
    for commands in [&commands[..], &[]] {
        assert_eq!(group::<Full>(Shop::default(), commands, &bytes, |_| true), Ok(()));
    }
}
