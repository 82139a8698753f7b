//! A member whose machine works correctly, but whose host changes its inputs, outputs or state.

use crate::swarm::hosted::{Answer, Hosted, Input, Said, Setup, Work};
use crate::swarm::workload::{Command, Found, Query};
use quorate::Refused;
use quorate::client::{Reply, What};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Slot};
use quorate::membership::Roster;
use quorate::raft::{Raft, Snapshot, Write};
use quorate::replica::{Entry, Header};
use quorate::time::{Instant, Now};
use std::any::Any;
use std::cell::RefCell;
use std::fmt::Debug;

/// A lie of the host. Every method that is not overridden behaves correctly.
pub(super) trait Lie<H: Hosted>: Debug {
    /// Processes an input.
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        machine.step(now, input, said)
    }

    /// The largest number of outputs of a step.
    fn max_outputs(&self, honest: usize) -> usize {
        honest
    }

    /// How many of the writes on its disk the member finds. None if it refuses to start.
    fn found(&self, writes: usize) -> Option<usize> {
        Some(writes)
    }

    /// The last entry that it claims to have applied.
    fn applied(&self, machine: &H) -> EntryId {
        machine.applied()
    }

    /// The state that it claims to have.
    fn state(&self, machine: &H) -> Vec<u8> {
        machine.state()
    }

    /// The bytes that it stores of a snapshot.
    fn bytes_of<'a>(&self, honest: &'a [u8]) -> &'a [u8] {
        honest
    }

    /// Its reply to a command.
    fn reply(&self, honest: Reply<Answer>) -> Reply<Answer> {
        honest
    }

    /// Its reply to a query.
    fn find(&self, honest: Found) -> Found {
        honest
    }
}

/// Creates the lie of a member that starts.
type MakeLie<H> = fn() -> Box<dyn Lie<H>>;

thread_local! {
    /// The [`MakeLie`] for all members that start in this test. The lie is not a type parameter of
    /// [`Liar`], because the compiler would then have to compile the whole simulator once for each
    /// lie.
    static MAKE_LIE: RefCell<Box<dyn Any>> = RefCell::new(Box::new(()));
}

/// All members that start in this test from now on tell this lie.
pub(super) fn use_lie<H: Hosted + 'static, L: Lie<H> + Default + 'static>() {
    let make_lie: MakeLie<H> = || Box::new(L::default());
    MAKE_LIE.set(Box::new(make_lie));
}

/// A machine, and the lie of its host.
#[derive(Debug)]
pub(super) struct Liar<H> {
    machine: H,
    lie: Box<dyn Lie<H>>,
}

impl<H: Hosted + 'static> Hosted for Liar<H> {
    type Entry = H::Entry;
    type Request = H::Request;

    fn boot(
        setup: &Setup,
        me: Slot,
        life: u64,
        snapshot: Option<(Snapshot, &[u8])>,
        writes: &[(Write, Vec<H::Entry>)],
    ) -> Result<Self, String> {
        let make_lie =
            MAKE_LIE.with_borrow(|make_lie| make_lie.downcast_ref::<MakeLie<H>>().copied());
        let lie = make_lie.expect("the test has chosen a lie")();
        let found = lie.found(writes.len()).ok_or("the lie refuses to start")?;
        let machine = H::boot(setup, me, life, snapshot, &writes[..found])?;
        Ok(Self { machine, lie })
    }

    fn step(&mut self, now: Now, input: Input<'_, Self>, said: &mut Said) -> Result<(), Refused> {
        self.lie.step(&mut self.machine, now, input.for_inner(), said)
    }

    fn max_outputs(&self) -> usize {
        self.lie.max_outputs(self.machine.max_outputs())
    }
    fn deadline(&self) -> Option<Instant> {
        self.machine.deadline()
    }
    fn raft(&self) -> &Raft {
        self.machine.raft()
    }
    fn roster(&self) -> Option<&Roster> {
        self.machine.roster()
    }
    fn roster_of_log(&self) -> Option<Roster> {
        self.machine.roster_of_log()
    }
    fn applied(&self) -> EntryId {
        self.lie.applied(&self.machine)
    }
    fn entries(&self, first: Index, last: Index) -> Vec<H::Entry> {
        self.machine.entries(first, last)
    }
    fn entries_of(&self, header: &Header) -> Vec<H::Entry> {
        self.machine.entries_of(header)
    }
    fn chunk_of(&self, header: &Header) -> &[u8] {
        self.machine.chunk_of(header)
    }
    fn bytes_of(&self, snapshot: &Snapshot) -> &[u8] {
        self.lie.bytes_of(self.machine.bytes_of(snapshot))
    }
    fn image(&self) -> Vec<Write> {
        self.machine.image()
    }
    fn state(&self) -> Vec<u8> {
        self.lie.state(&self.machine)
    }
    fn stamp(entry: &H::Entry) -> Option<Stamp> {
        H::stamp(entry)
    }
    fn clock(&self) -> Option<Stamp> {
        self.machine.clock()
    }
    fn body(entry: &H::Entry) -> Option<&Entry<Command>> {
        H::body(entry)
    }
    fn request(what: What, work: Option<&Work>) -> Option<H::Request> {
        H::request(what, work)
    }
    fn reply(&self, client: ClientId, sequence: u64) -> Reply<Answer> {
        self.lie.reply(self.machine.reply(client, sequence))
    }
    fn find(&self, query: &Query) -> Found {
        self.lie.find(self.machine.find(query))
    }
    fn numbered(number: u64) -> Option<H::Request> {
        H::numbered(number)
    }
    fn can_witness() -> bool {
        H::can_witness()
    }
}
