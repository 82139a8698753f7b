//! What a node adds to the `apply` of an application: the hashes by which replicas are compared, and the guard against a panic.

use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Term};
use quorate::{Position, StateMachine as _};
use quorate_host::service::application::{Application, Command, Hosted};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::hint::black_box;

/// The largest map that is hashed whole once in 4,096 entries.
const KEYS: u64 = 1_024;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Registers(BTreeMap<u64, u64>);

impl Application for Registers {
    type Command = u64;
    type Response = Option<u64>;
    type Query = ();
    type Answer = ();

    #[inline(never)]
    fn apply(&mut self, _: Position, value: &u64) -> Option<u64> {
        self.0.insert(value % KEYS, *value)
    }

    fn answer(&self, (): &()) {}
}

/// Applies commands as a node does, or directly.
pub(super) fn apply(is_hosted: bool, commands: u64) {
    let (mut hosted, mut bare) = (Hosted::<Registers>::default(), Registers::default());
    for nth in 1..=commands {
        let at =
            Position { entry: EntryId::new(Term::new(1), Index::new(nth)), stamp: Stamp::ZERO };
        if is_hosted {
            black_box(black_box(&mut hosted).apply(at, &Command::Own(nth)));
        } else {
            black_box(black_box(&mut bare).apply(at, &nth));
        }
    }
}
