//! A state machine that is checked while a replica uses it.
//!
//! Beside the state of the replica there are two copies, which apply the same commands. They begin as the
//! state does. Whenever the replica takes or restores a snapshot, both are made anew from its bytes. After
//! each command all three must be the same, as bytes:
//!
//! - If the copies differ from each other, `apply` depends on something outside of the state and the command.
//! - If only the replica's state differs, the snapshot does not contain everything, or `restore` loses it.
//!
//! The state itself is never cloned: a clone may share memory with the original.

use super::Workload;
use crate::swarm::difference::Difference;
use crate::swarm::hosted::Bytes;
use crate::swarm::run::words_of;
use crate::swarm::states::{Cause, Mismatch, Outcome, StateLog};
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Members};
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The state of a replica, and what checks it.
#[derive(Debug)]
pub(super) struct Watched<S: Workload> {
    state: S,
    /// `snapshot` borrows the state machine, and makes new copies.
    checks: Mutex<Checks<S>>,
}

impl<S: Workload> Clone for Watched<S> {
    fn clone(&self) -> Self {
        Self { state: self.state.clone(), checks: Mutex::new(self.checks().clone()) }
    }
}

/// Where the copies come from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Origin {
    /// [`Workload::begin`].
    Begin,
    /// A snapshot that the replica has taken, and the last entry that it covers, once that is known.
    Taken(Option<EntryId>),
    /// The same for a snapshot that the replica has restored.
    Restored(Option<EntryId>),
}

#[derive(Clone, Debug)]
struct Checks<S: Workload> {
    copies: [S; 2],
    origin: Origin,
    /// The last command that was applied.
    last: Option<(EntryId, S::Command)>,
    /// What was applied since the last call of [`Watched::check`]. A new leader's first entry is no command.
    applied: Vec<(EntryId, Option<S::Command>, Outcome)>,
    mismatch: Option<Box<Mismatch>>,
}

/// What the two copies are called.
const COPIES: [&str; 2] = ["one copy", "another copy"];

impl<S: Workload> Watched<S> {
    pub(super) fn new() -> Self {
        let [state, one, other] = [S::begin(), S::begin(), S::begin()];
        let checks = Checks {
            copies: [one, other],
            origin: Origin::Begin,
            last: None,
            applied: Vec::new(),
            mismatch: None,
        };
        Self { state, checks: Mutex::new(checks) }
    }

    fn checks(&self) -> MutexGuard<'_, Checks<S>> {
        self.checks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks a command that the replica has appended to its log as this entry.
    pub(super) fn check_command(&self, at: EntryId, command: &S::Command) {
        if !is_kept(command) {
            let mut checks = self.checks();
            checks.last = Some((at, command.clone()));
            checks.report(Cause::Command, None, None);
        }
    }

    /// The state as bytes.
    pub(super) fn bytes(&self) -> Vec<u8> {
        written(&self.state).unwrap_or_default()
    }

    /// Returns what was found wrong since the last call, here or in comparison with other members.
    /// `applied` is the last entry that the replica has applied, and `start` where its log starts.
    pub(super) fn check(
        &self,
        slot: usize,
        (applied, start): (EntryId, EntryId),
        log: &mut StateLog,
    ) -> Result<(), Box<Mismatch>> {
        let mut checks = self.checks();
        match &mut checks.origin {
            Origin::Taken(at @ None) => *at = Some(applied),
            Origin::Restored(at @ None) => *at = Some(start),
            _ => {}
        }
        for (entry, command, outcome) in std::mem::take(&mut checks.applied) {
            if let Some(command) = &command {
                log.tell(|| format!("applies {command:?} at {entry}"));
            }
            let Err((other, first)) = log.check(slot, entry, &outcome) else { continue };
            checks.last = command.map(|command| (entry, command));
            let earlier = if other == slot { " in an earlier run" } else { "" };
            let names = [&*format!("n{other}{earlier}"), &*format!("n{slot}")];
            checks.compare(Cause::Members, names, [&first, &outcome]);
            break;
        }
        match checks.mismatch.take() {
            Some(mut mismatch) => {
                mismatch.member = slot;
                if let (
                    Cause::Restore | Cause::RestoreRefuses,
                    Origin::Taken(at) | Origin::Restored(at),
                ) = (mismatch.cause, checks.origin)
                {
                    mismatch.snapshot = at;
                }
                Err(mismatch)
            }
            None => Ok(()),
        }
    }
}

impl<S: Workload> Checks<S> {
    /// Keeps what was found wrong, unless something was found before.
    fn report(
        &mut self,
        cause: Cause,
        difference: Option<Difference>,
        responses: Option<[String; 2]>,
    ) {
        let command = self.last.as_ref().map(|(at, command)| (*at, format!("{command:?}")));
        let (member, snapshot) = (0, None);
        self.mismatch.get_or_insert_with(|| {
            Box::new(Mismatch { cause, member, snapshot, command, difference, responses })
        });
    }

    /// Compares two outcomes that should be equal.
    fn compare(&mut self, cause: Cause, names: [&str; 2], outcomes: [&Outcome; 2]) {
        let states = outcomes.map(|outcome| &*outcome.state);
        if let Some(difference) = Difference::of(names, states) {
            return self.report(cause, Some(difference), None);
        }
        let responses = outcomes.map(|outcome| &*outcome.response);
        if responses[0] != responses[1] {
            let shown = |place: usize| match S::Response::decode(&mut &*responses[place]) {
                Ok(response) => format!("{response:?} from {}", names[place]),
                Err(Malformed) => format!("{:02x?} from {}", responses[place], names[place]),
            };
            self.report(cause, None, Some([0, 1].map(shown)));
        }
    }

    /// Makes the copies anew from the bytes of a snapshot, and checks them and the state.
    fn copy_from(&mut self, bytes: &[u8], state: &S, origin: Origin) {
        self.origin = origin;
        for copy in &mut self.copies {
            *copy = S::begin();
            if copy.restore(bytes).is_err() {
                return self.report(Cause::RestoreRefuses, None, None);
            }
        }
        let all = [&self.copies[0], &self.copies[1], state].map(written);
        let [Ok(one), Ok(other), Ok(own)] = all else {
            return self.report(Cause::SnapshotRefuses, None, None);
        };
        let difference = Difference::of(["the snapshot", "the restored state"], [bytes, &one])
            .or_else(|| Difference::of(["the snapshot", "the restored state"], [bytes, &other]))
            .or_else(|| Difference::of(["the snapshot", "the member's state"], [bytes, &own]));
        if difference.is_some() {
            self.report(Cause::Restore, difference, None);
        }
    }

    /// Lets both copies apply what the state has applied, and compares all three.
    fn follow(
        &mut self,
        at: EntryId,
        command: Option<S::Command>,
        own: Result<Outcome, NoRoom>,
        apply: impl Fn(&mut S) -> Result<Outcome, NoRoom>,
    ) {
        if let Some(command) = &command {
            self.last = Some((at, command.clone()));
        }
        let [one, other] = self.copies.each_mut().map(apply);
        let (Ok(own), Ok(one), Ok(other)) = (own, one, other) else {
            return self.report(Cause::SnapshotRefuses, None, None);
        };
        self.compare(Cause::Apply, COPIES, [&one, &other]);
        let cause = if self.origin == Origin::Begin { Cause::Apply } else { Cause::Restore };
        self.compare(cause, ["the member's state", "the restored state"], [&own, &one]);
        self.applied.push((at, command, own));
    }
}

/// Whether a command is the same after it was written to a log and read again.
fn is_kept<C: Serialize + DeserializeOwned + Eq>(command: &C) -> bool {
    let bytes = postcard::to_stdvec(command).ok();
    bytes.and_then(|bytes| postcard::from_bytes(&bytes).ok()).as_ref() == Some(command)
}

/// What `snapshot` writes.
fn written<S: StateMachine>(state: &S) -> Result<Vec<u8>, NoRoom> {
    let mut bytes = Bytes::default();
    state.snapshot(&mut bytes).map(|()| bytes.0)
}

fn outcome_of<S: StateMachine>(state: &S, response: &S::Response) -> Result<Outcome, NoRoom> {
    let mut bytes = Bytes::default();
    response.encode(&mut bytes)?;
    Ok(Outcome { state: written(state)?, response: bytes.0 })
}

/// Calls a function of the user's; if it panics, the panic says during what.
fn during<T>(what: impl FnOnce() -> String, call: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
        resume_unwind(Box::new(format!("{}: {}", what(), words_of(&*panic))));
    })
}

impl<S: Workload> Watched<S> {
    fn apply_and_check(
        &mut self,
        at: Position,
        command: &S::Command,
        apply: impl Fn(&mut S) -> S::Response,
    ) -> S::Response {
        let apply = |state: &mut S| {
            during(|| format!("apply {command:?} at {}", at.entry), || apply(state))
        };
        let response = apply(&mut self.state);
        let own = outcome_of(&self.state, &response);
        self.checks().follow(at.entry, Some(command.clone()), own, |copy| {
            let response = apply(copy);
            outcome_of(copy, &response)
        });
        response
    }
}

impl<S: Workload> StateMachine for Watched<S> {
    type Command = S::Command;
    type Response = S::Response;

    const MEASURES_TIME: bool = S::MEASURES_TIME;
    const IGNORES_TIME: bool = S::IGNORES_TIME;

    fn apply(&mut self, at: Position, command: &S::Command) -> S::Response {
        self.apply_and_check(at, command, |state| state.apply(at, command))
    }

    fn apply_for(&mut self, client: ClientId, at: Position, command: &S::Command) -> S::Response {
        self.apply_and_check(at, command, |state| state.apply_for(client, at, command))
    }

    fn apply_request(
        &mut self,
        request: (ClientId, u64),
        at: Position,
        command: &S::Command,
    ) -> S::Response {
        self.apply_and_check(at, command, |state| state.apply_request(request, at, command))
    }

    fn weight(command: &S::Command) -> u64 {
        S::weight(command)
    }

    fn leader_changed(&mut self, at: Position) {
        let apply = |state: &mut S| {
            state.leader_changed(at);
            Ok(Outcome { state: written(state)?, response: Vec::new() })
        };
        let own = apply(&mut self.state);
        self.checks().follow(at.entry, None, own, apply);
    }

    fn due(&self) -> Option<(Stamp, S::Command)> {
        self.state.due()
    }

    fn group_begins(&mut self, after: Index) {
        self.state.group_begins(after);
    }

    fn resize(&mut self, room: usize) -> bool {
        self.state.resize(room)
    }

    fn shrinks_state(command: &S::Command) -> Option<bool> {
        S::shrinks_state(command)
    }

    fn council(&self) -> Option<Members> {
        self.state.council()
    }

    fn has_new_owner(&self, client: ClientId) -> bool {
        self.state.has_new_owner(client)
    }

    fn entries_taken_by(command: &S::Command) -> u64 {
        S::entries_taken_by(command)
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        self.state.rules_number()
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.state.set_rules_number(rules);
    }

    fn raise_rules(to: RulesNumber) -> Option<S::Command> {
        S::raise_rules(to)
    }

    fn rules_raised_by(command: &S::Command) -> Option<RulesNumber> {
        S::rules_raised_by(command)
    }

    fn rules_needed_by(command: &S::Command) -> RulesNumber {
        S::rules_needed_by(command)
    }

    fn newest_version() -> u32 {
        S::newest_version()
    }

    fn group_version(&self) -> u32 {
        self.state.group_version()
    }

    fn set_group_version(&mut self, version: u32) {
        self.state.set_group_version(version);
    }

    fn command_version(command: &S::Command) -> u32 {
        S::command_version(command)
    }

    fn has_failed(&self) -> bool {
        self.state.has_failed()
    }

    fn snapshot<T: Sink + ?Sized>(&self, sink: &mut T) -> Result<(), NoRoom> {
        self.state.snapshot(sink)?;
        let mut checks = self.checks();
        match written(&self.state) {
            Ok(bytes) => checks.copy_from(&bytes, &self.state, Origin::Taken(None)),
            Err(NoRoom) => checks.report(Cause::SnapshotRefuses, None, None),
        }
        Ok(())
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.state.restore(bytes)?;
        self.checks().copy_from(bytes, &self.state, Origin::Restored(None));
        Ok(())
    }
}
