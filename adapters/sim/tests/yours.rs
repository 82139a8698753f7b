//! State machines of a user's own in the simulator: correct ones pass, and of a wrong one the report says what
//! is wrong.

use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::{Position, StateMachine};
use quorate_sim::__private::few_or_all;
use quorate_sim::swarm::yours::{Cause, Failure, Mismatch, Workload, check, run};
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::collections::BTreeMap;

/// What is wrong with the [`Store`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Bug {
    /// Nothing.
    None,
    /// Nothing, but it becomes large.
    Large,
    /// `restore` loses a key.
    LosesKey,
    /// `restore` keeps the keys that were there before.
    KeepsKeys,
    /// `restore` refuses a state that is not empty.
    Refuses,
    /// The snapshot does not contain the number of changes, which responses tell.
    Forgets,
    /// A response depends on how often this thread has applied a command.
    Counts,
    /// `apply` panics with the fifth key.
    Panics,
    /// Commands have a field that is not written.
    Skips,
}

thread_local! {
    static BUG: Cell<Bug> = const { Cell::new(Bug::None) };
    static APPLIED: Cell<u64> = const { Cell::new(0) };
}

/// A key-value store.
#[derive(Clone, Debug)]
struct Store {
    keys: BTreeMap<String, String>,
    changes: u64,
    bug: Bug,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
enum Command {
    Put {
        key: String,
        value: String,
        #[serde(skip)]
        skipped: bool,
    },
    Delete(String),
}

impl StateMachine for Store {
    type Command = Command;
    type Response = u64;

    fn apply(&mut self, _: Position, command: &Command) -> u64 {
        match command {
            Command::Put { key, value, .. } => self.keys.insert(key.clone(), value.clone()),
            Command::Delete(key) => self.keys.remove(key),
        };
        self.changes += 1;
        APPLIED.set(APPLIED.get() + 1);
        assert!(self.bug != Bug::Panics || self.keys.len() < 5, "five keys are too many");
        match self.bug {
            Bug::Counts => APPLIED.get(),
            Bug::Forgets => self.changes,
            _ => self.keys.len() as u64,
        }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.keys.encode(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let mut keys = BTreeMap::<String, String>::decode(&mut bytes)?;
        match self.bug {
            Bug::LosesKey => drop(keys.remove("key 3")),
            Bug::KeepsKeys => keys.extend(std::mem::take(&mut self.keys)),
            Bug::Refuses if !keys.is_empty() => return Err(Malformed),
            _ => {}
        }
        (self.keys, self.changes) = (keys, 0);
        Ok(())
    }
}

impl Workload for Store {
    fn begin() -> Self {
        Self { keys: BTreeMap::new(), changes: 0, bug: BUG.get() }
    }

    fn command(number: u64) -> Command {
        let (key, skipped) = (format!("key {}", number * 7 % 13), BUG.get() == Bug::Skips);
        match number % 5 {
            _ if BUG.get() == Bug::Large => {
                let (key, value) = (format!("key {number}"), "value".repeat(400));
                Command::Put { key, value, skipped }
            }
            0 => Command::Delete(key),
            _ => Command::Put { key, value: format!("value {number}"), skipped },
        }
    }
}

/// The first failure of a store with this bug.
fn failure(bug: Bug) -> Box<Failure> {
    BUG.set(bug);
    (0..40).find_map(|seed| check::<Store>(seed, 2_000).err()).expect("a seed that fails")
}

fn mismatch(bug: Bug) -> (Mismatch, String) {
    let failure = failure(bug);
    let text = failure.to_string();
    assert_eq!(failure.violation.oracle, "R12", "{text}");
    assert!(failure.shrunk.events <= 60, "it is long: {text}");
    (failure.mismatch.expect("something is wrong with a state"), text)
}

#[test]
fn a_correct_store_passes() {
    for seed in 0..few_or_all(4, 40) {
        let report = run::<Store>(seed, 2_000);
        assert_eq!(report.violation, None, "seed {seed}: {}", report.options);
    }
}

#[test]
fn a_state_may_be_larger_than_the_snapshots_of_the_simulators_own_machines() {
    BUG.set(Bug::Large);
    for seed in 0..few_or_all(2, 20) {
        let report = run::<Store>(seed, 1_000);
        assert_eq!(report.violation, None, "seed {seed}: {}", report.options);
    }
}

#[test]
fn a_restore_that_loses_a_key_is_reported_with_the_place_of_the_key() {
    let (mismatch, text) = mismatch(Bug::LosesKey);
    assert_eq!(mismatch.cause, Cause::Restore);
    assert!(mismatch.snapshot.is_some() && mismatch.command.is_some(), "{text}");
    let difference = mismatch.difference.expect("the bytes differ");
    assert!(difference.lengths[0] > difference.lengths[1], "{text}");
    assert!(text.contains("`restore` does not bring back what `snapshot` wrote"), "{text}");
    assert!(text.contains("key 3"), "{text}");
}

#[test]
fn a_restore_that_keeps_what_was_there_before_is_reported() {
    assert_eq!(mismatch(Bug::KeepsKeys).0.cause, Cause::Restore);
}

#[test]
fn a_restore_that_refuses_a_snapshot_is_reported() {
    assert_eq!(mismatch(Bug::Refuses).0.cause, Cause::RestoreRefuses);
}

#[test]
fn a_snapshot_that_lacks_something_is_reported_after_the_command_that_shows_it() {
    let (mismatch, text) = mismatch(Bug::Forgets);
    assert_eq!(mismatch.cause, Cause::Restore, "{text}");
    assert!(mismatch.responses.is_some() && mismatch.command.is_some(), "{text}");
}

#[test]
fn an_apply_that_depends_on_a_global_variable_is_reported_with_the_command() {
    let (mismatch, text) = mismatch(Bug::Counts);
    assert_eq!(mismatch.cause, Cause::Apply, "{text}");
    let (at, command) = mismatch.command.expect("the command");
    assert!(command.starts_with("Put") || command.starts_with("Delete"), "{text}");
    assert!(text.contains(&format!("{command} at {at}")), "{text}");
}

#[test]
fn a_command_that_the_log_does_not_keep_is_reported() {
    assert_eq!(mismatch(Bug::Skips).0.cause, Cause::Command);
}

#[test]
fn a_panic_is_reported_with_the_command() {
    let failure = failure(Bug::Panics);
    assert_eq!(failure.violation.oracle, "Q4");
    let what = &failure.violation.what;
    assert!(what.contains("apply Put") && what.contains("five keys are too many"), "{what}");
    assert!(failure.shrunk.events <= 60, "it is long: {failure}");
}
