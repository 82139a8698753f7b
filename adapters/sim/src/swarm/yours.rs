//! Runs your own state machine in the simulator.
//!
//! Implement [`Workload`]: the first state, and a command for each number. [`check`] then replicates the state
//! machine in a group whose members crash, lose messages and writes, have wrong clocks, and join and leave. It
//! checks the guarantees of the group, and these of the state machine:
//!
//! - `apply` gives equal results for equal states and the same command, whenever and wherever it is called.
//! - `restore` brings back the state whose `snapshot` wrote the bytes.
//! - A command is the same after it was written to the log and read again.
//!
//! For that, each member keeps two more copies of the state. So `apply` is called several times for each command.
//!
//! If a run fails, the [`Failure`] prints a report. It says what is wrong, after which command, and which bytes
//! differ. It ends with the event log of a short run that fails in the same way. [`run`] returns the totals of a
//! run, and does not search for a short one.
//!
//! ```
//! use quorate::codec::{Codec, Malformed, NoRoom, Sink};
//! use quorate::{Position, StateMachine};
//! use quorate_sim::swarm::yours::{Workload, check};
//!
//! #[derive(Clone, Debug)]
//! struct Sum(u64);
//!
//! impl StateMachine for Sum {
//!     type Command = u64;
//!     type Response = u64;
//!     fn apply(&mut self, _: Position, add: &u64) -> u64 {
//!         self.0 = self.0.wrapping_add(*add);
//!         self.0
//!     }
//!     fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
//!         self.0.encode(sink)
//!     }
//!     fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
//!         self.0 = u64::decode(&mut bytes)?;
//!         Ok(())
//!     }
//! }
//!
//! impl Workload for Sum {
//!     fn begin() -> Self {
//!         Sum(0)
//!     }
//!     fn command(number: u64) -> u64 {
//!         number % 10
//!     }
//! }
//!
//! for seed in 0..3 {
//!     check::<Sum>(seed, 2_000).unwrap();
//! }
//! ```

mod failure;
mod watched;

pub use super::difference::{Difference, Part};
pub use super::states::{Cause, Mismatch};
pub use failure::Failure;

use super::hosted::{Answer, Hosted, Input, Said, Setup, Work};
use super::run::{Plan, Report, reduce, run_checked, run_hosted};
use super::states::StateLog;
use super::workload::{Command, Found, Query};
use quorate::client::{Reply, What};
use quorate::hlc::{self, Stamp};
use quorate::id::{ClientId, EntryId, Index, Slot};
use quorate::limits::{Limits, MOST};
use quorate::membership::Roster;
use quorate::raft::{Raft, Snapshot, Write};
use quorate::replica::{self, Entry, Header, Output, Replica, Request};
use quorate::time::{Instant, Now, Span};
use quorate::{Machine, Refused, StateMachine};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use watched::Watched;

/// A state machine, and the commands that the simulator gives it.
pub trait Workload:
    StateMachine<Command: Serialize + DeserializeOwned> + Clone + Debug + 'static
{
    /// The first state of every member.
    fn begin() -> Self;

    /// The command with this number. It must be the same each time.
    fn command(number: u64) -> Self::Command;
}

/// Runs a seed. The faults end after this number of events, and then the group must recover.
#[must_use]
pub fn run<S: Workload>(seed: u64, events: u64) -> Report {
    run_hosted::<Yours<S>>(seed, &plan(events))
}

/// Runs a seed like [`run`]. If the run fails, searches for a short run that fails in the same way, which can
/// take a minute or more.
///
/// # Errors
/// The [`Failure`], which prints as a report. So `check::<Store>(seed, 2_000).unwrap()` is all that a test
/// needs.
pub fn check<S: Workload>(seed: u64, events: u64) -> Result<Report, Box<Failure>> {
    let plan = plan(events);
    let (report, mismatch) = run_checked::<Yours<S>>(seed, plan.options(seed), &plan);
    let Some(violation) = report.violation.clone() else { return Ok(report) };
    let reduced = reduce::<Yours<S>>(seed, &plan, &violation);
    let machine = std::any::type_name::<S>();
    let mismatch = reduced.mismatch.or(mismatch);
    Err(Box::new(Failure { machine, seed, events, violation, mismatch, shrunk: reduced.run }))
}

fn plan(events: u64) -> Plan {
    Plan { machine: super::run::Machine::Replica, events, ..Plan::default() }
}

/// A replica of your state machine.
#[derive(Clone, Debug)]
pub struct Yours<S: Workload>(Replica<Watched<S>>);

/// The number of client sessions that the commands belong to.
const SESSIONS: u64 = 2;

impl<S: Workload> Hosted for Yours<S> {
    type Entry = Entry<S::Command>;
    type Request = Request<S::Command>;

    fn boot(
        setup: &Setup,
        me: Slot,
        life: u64,
        snapshot: Option<(Snapshot, &[u8])>,
        writes: &[(Write, Vec<Self::Entry>)],
    ) -> Result<Self, String> {
        let clock = hlc::Config { max_offset: setup.max_offset, reserve: None };
        let mut raft = setup.raft(me, life);
        raft.limits = Limits {
            snapshot: MOST.snapshot,
            chunk: MOST.chunk,
            batch_bytes: MOST.batch_bytes,
            window_bytes: MOST.window_bytes,
            uncommitted_bytes: MOST.uncommitted_bytes,
            ..raft.limits
        };
        let config = replica::Config { raft, clock, roster: setup.roster.unwrap_or_default() };
        let mut replica = Replica::recover(config, Watched::new(), snapshot)
            .map_err(|error| error.to_string())?;
        for (write, entries) in writes {
            replica.replay(write, entries).map_err(|error| error.to_string())?;
        }
        Ok(Self(replica))
    }

    fn step(&mut self, now: Now, input: Input<'_, Self>, said: &mut Said) -> Result<(), Refused> {
        let requests = if let Input::Submit(requests) = input { requests } else { &[] };
        Machine::step(&mut self.0, now, input.for_replica(), said)?;
        let submitted = said.outputs.iter().find_map(|output| match output {
            Output::Submitted { first, .. } => Some(*first),
            _ => None,
        });
        for (first, (place, request)) in submitted.into_iter().cycle().zip((0..).zip(requests)) {
            if let Request::Command { command, .. } = request {
                let at = EntryId::new(first.term, first.index.plus(place));
                self.0.state().check_command(at, command);
            }
        }
        Ok(())
    }

    fn max_outputs(&self) -> usize {
        self.0.max_outputs()
    }
    fn deadline(&self) -> Option<Instant> {
        self.0.deadline()
    }
    fn raft(&self) -> &Raft {
        self.0.raft()
    }
    fn roster(&self) -> Option<&Roster> {
        Some(self.0.roster())
    }
    fn roster_of_log(&self) -> Option<Roster> {
        Some(self.0.roster_of_log())
    }
    fn applied(&self) -> EntryId {
        self.0.applied().entry
    }
    fn entries(&self, first: Index, last: Index) -> Vec<Self::Entry> {
        self.0.entries(first, last).cloned().collect()
    }
    fn entries_of(&self, header: &Header) -> Vec<Self::Entry> {
        self.0.entries_of(header).cloned().collect()
    }
    fn chunk_of(&self, header: &Header) -> &[u8] {
        self.0.chunk_of(header)
    }
    fn bytes_of(&self, snapshot: &Snapshot) -> &[u8] {
        self.0.bytes_of(snapshot)
    }
    fn image(&self) -> Vec<Write> {
        self.0.image().collect()
    }
    fn state(&self) -> Vec<u8> {
        self.0.state().bytes()
    }
    fn stamp(entry: &Self::Entry) -> Option<Stamp> {
        Some(entry.stamp)
    }
    fn clock(&self) -> Option<Stamp> {
        Some(self.0.clock().last())
    }
    fn held_back(&self, now: Now) -> Span {
        self.0.held_back(now)
    }
    fn body(_: &Self::Entry) -> Option<&Entry<Command>> {
        None
    }
    fn request(_: What, _: Option<&Work>) -> Option<Self::Request> {
        None
    }
    fn reply(&self, _: ClientId, _: u64) -> Reply<Answer> {
        Reply::Unknown
    }
    fn find(&self, _: &Query) -> Found {
        Found::Register(0)
    }
    fn check_states(&self, slot: usize, log: &mut StateLog) -> Result<(), Box<Mismatch>> {
        let (applied, start) = (self.0.applied().entry, self.0.raft().log().start());
        self.0.state().check(slot, (applied, start), log)
    }
    fn numbered(number: u64) -> Option<Self::Request> {
        let client = ClientId::new(number % SESSIONS);
        Some(match number % 16 {
            0..SESSIONS => Request::Open { client },
            _ => Request::Command { client, sequence: number, command: S::command(number) },
        })
    }
}
