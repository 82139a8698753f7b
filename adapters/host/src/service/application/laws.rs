//! Checks that the [`merge`](Application::merge) of a state fits its commands.
//!
//! [`check`] plays short runs in which a log and two nodes without a quorum apply commands and merge each other's states. Two states
//! count as equal if serde encodes them alike.

use super::{Application, Class, mergeable_part};
use crate::service::canonical::canonical;
use crate::service::round_trip;
use quorate::Position;
use quorate::crdt::Actor;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Slot, Term};
use quorate::rng::Rng;
use std::fmt;

/// How many runs there are of each length, and the most steps of one. The short ones come first, so a failing run is short.
const RUNS: u64 = 64;
const STEPS: u64 = 16;

/// What a state must keep.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Law {
    /// A state or a command that is encoded and decoded is the same.
    Encoding,
    /// Merging a state twice has the same effect as merging it once.
    Idempotent,
    /// Merging one state into another gives the same as the other way round.
    Commutative,
    /// Of three states, it does not matter which two are merged first.
    Associative,
    /// A mergeable command changes only what `merge` takes over.
    Mergeable,
    /// Merging an earlier state does not undo a command.
    Monotonic,
}

/// A law that a state has broken, with the steps that led to it.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Broken {
    /// The law.
    pub law: Law,
    /// One line for each step.
    pub steps: Vec<String>,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.law {
            Law::Encoding => {
                "the state or the command changes when it is encoded and decoded; use `BTreeMap` and `BTreeSet` in the place of collections without an order"
            }
            Law::Idempotent => "`merge` is not idempotent: a second merge of the same state changes something",
            Law::Commutative => "`merge` is not commutative: the result depends on which state takes over the other",
            Law::Associative => "`merge` is not associative: the result depends on which two of three states merge first",
            Law::Mergeable => {
                "the last command is called mergeable, but `merge` does not take over all that it changes; call it normal, or merge that field"
            }
            Law::Monotonic => {
                "the last command is undone when an earlier state is merged; change fields that merge only through their functions"
            }
        })?;
        self.steps.iter().try_for_each(|step| write!(f, "\n  {step}"))
    }
}

/// The same text, so that `unwrap` in a test shows it.
impl fmt::Debug for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Broken {}

/// The position at which a node without a quorum applies a command, for tests of a state. Its clock shows so many milliseconds.
#[must_use]
pub fn without_quorum(node: u8, millis: u64) -> Position {
    Actor::new(Slot::new(node), Index::ZERO).position(Stamp::at_millis(millis))
}

/// Checks each [`Law`] in about a thousand runs with these commands. The runs are the same each time.
///
/// # Errors
/// The first law that is broken, with a short run.
pub fn check<A: Application>(commands: &[A::Command]) -> Result<(), Broken> {
    for (length, seed) in (1..=STEPS).flat_map(|length| (0..RUNS).map(move |it| (length, it))) {
        let (states, rng) = (Default::default(), Rng::new(length * RUNS + seed));
        let mut run = Run::<A> { states, rng, steps: Vec::new() };
        let played = (1..=length).try_for_each(|step| run.step(step, commands));
        played.and_then(|()| run.compare()).map_err(|law| Broken { law, steps: run.steps })?;
    }
    Ok(())
}

struct Run<A> {
    /// The state of the log, and those of two nodes without a quorum.
    states: [A; 3],
    rng: Rng,
    steps: Vec<String>,
}

const NAMES: [&str; 3] = ["the log", "node 1", "node 2"];

fn merged<A: Application>(mut state: A, other: &A) -> A {
    state.merge(&mergeable_part(other));
    state
}

fn same<A: Application>(one: &A, other: &A, law: Law) -> Result<(), Law> {
    if postcard::to_stdvec(&canonical(one)) == postcard::to_stdvec(&canonical(other)) {
        Ok(())
    } else {
        Err(law)
    }
}

impl<A: Application> Run<A> {
    /// One state applies a command, or merges another state.
    fn step(&mut self, number: u64, commands: &[A::Command]) -> Result<(), Law> {
        let [who, other] = [(); 2].map(|()| self.rng.below(3) as usize);
        let command = commands.get(self.rng.below(commands.len() as u64 * 3 / 2 + 1) as usize);
        let before = self.states[who].clone();
        let Some(command) = command.filter(|it| who == 0 || A::class(it) == Class::Mergeable)
        else {
            if who != other && other == 0 {
                // Only so does a node get the fields that do not merge, on which its commands may depend.
                self.steps.push(format!("{} catches up with the log", NAMES[who]));
                self.states[who] = merged(self.states[0].clone(), &before);
            } else if who != other {
                self.steps.push(format!("{} merges the state of {}", NAMES[who], NAMES[other]));
                self.states[who] = merged(before, &self.states[other]);
            }
            return Ok(());
        };
        let entry = EntryId::new(Term::new(1), Index::new(number));
        // The clocks of nodes may show the same time, or go back.
        let at = match who {
            0 => Position { entry, stamp: Stamp::at_millis(number) },
            node => without_quorum(node as u8, self.rng.below(2 * number)),
        };
        self.steps.push(format!("{} applies {command:?} at {} ms", NAMES[who], at.stamp.millis()));
        let after = &mut self.states[who];
        after.apply(at, command);
        let bytes = round_trip::encode(command).and_then(|_| round_trip::encode_sorted(after));
        let bytes = bytes.map_err(|why| {
            self.steps.push(why);
            Law::Encoding
        })?;
        let decoded = postcard::from_bytes(&bytes);
        same(&decoded.map_err(|_| Law::Encoding)?, after, Law::Encoding)?;
        same(&merged(after.clone(), after), after, Law::Idempotent)?;
        if who > 0 {
            same(&merged(before.clone(), after), after, Law::Mergeable)?;
        }
        same(&merged(after.clone(), &before), after, Law::Monotonic)
    }

    fn compare(&self) -> Result<(), Law> {
        let parts = self.states.each_ref().map(mergeable_part);
        for first in 0..parts.len() {
            let [a, b, c] = [0, 1, 2].map(|it| &parts[(first + it) % parts.len()]);
            let both = merged(a.clone(), b);
            same(&merged(both.clone(), b), &both, Law::Idempotent)?;
            same(&merged(b.clone(), a), &both, Law::Commutative)?;
            same(&merged(a.clone(), &merged(b.clone(), c)), &merged(both, c), Law::Associative)?;
        }
        Ok(())
    }
}
