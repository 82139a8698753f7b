//! The simulator's machine `raft`, with an observer that changes nothing.

use crate::member::Member;
use crate::trace::Trace;
use quorate::Refused;
use quorate::client::{Reply, What};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Slot};
use quorate::raft::{Raft, Snapshot, Write};
use quorate::replica::{Entry, Header, Output};
use quorate::time::{Instant, Now};
use quorate_sim::swarm::RaftOnly;
use quorate_sim::swarm::hosted::{Answer, Hosted, Input, Said, Setup, Work};
use quorate_sim::swarm::run::{Plan, Report, run_hosted};
use quorate_sim::swarm::workload::{Command, Found, Query};
use std::cell::RefCell;
use std::collections::BTreeMap;

#[derive(Default)]
struct Observer {
    trace: Trace,
    members: BTreeMap<Slot, Member>,
    /// How many more events of the simulator are traced.
    events_left: u64,
}

thread_local! {
    /// The simulator makes the machines itself, so they cannot be given the observer.
    static OBSERVER: RefCell<Observer> = RefCell::default();
}

/// Runs a seed, and traces its events until the faults end.
pub(crate) fn run(seed: u64, plan: &Plan) -> (Report, Trace) {
    OBSERVER.set(Observer { events_left: plan.events, ..Observer::default() });
    let report = run_hosted::<Traced>(seed, plan);
    (report, OBSERVER.take().trace)
}

#[derive(Debug)]
struct Traced(RaftOnly);

impl Hosted for Traced {
    type Entry = u64;
    type Request = u64;

    fn boot(
        setup: &Setup,
        me: Slot,
        life: u64,
        snapshot: Option<(Snapshot, &[u8])>,
        writes: &[(Write, Vec<u64>)],
    ) -> Result<Self, String> {
        let machine = RaftOnly::boot(setup, me, life, snapshot, writes)?;
        OBSERVER.with_borrow_mut(|Observer { trace, members, events_left }| {
            if *events_left == 0 {
                return;
            }
            let Some(member) = members.get_mut(&me) else {
                members.insert(me, Member::new(me, setup.founders()));
                return;
            };
            if let Some((snapshot, _)) = snapshot {
                member.snapshot_is_durable(trace, snapshot);
            }
            member.restarted(trace, machine.raft(), writes.iter().map(|(write, _)| write));
        });
        Ok(Self(machine))
    }

    fn step(&mut self, now: Now, input: Input<'_, Self>, said: &mut Said) -> Result<(), Refused> {
        let (me, input) = (self.raft().config().me, input.for_inner::<RaftOnly>());
        OBSERVER.with_borrow_mut(|Observer { trace, members, events_left }| {
            let Some(member) = members.get_mut(&me).filter(|_| *events_left > 0) else {
                return self.0.step(now, input, said);
            };
            *events_left -= 1;
            match input {
                Input::Persisted(receipt) => member.write_is_durable(trace, receipt),
                Input::Stored(snapshot) => member.snapshot_is_durable(trace, snapshot),
                _ => {}
            }
            self.0.step_watched(now, input, said, &mut |raft, input, outputs, events| {
                member.stepped(trace, raft, input, outputs, events);
            })?;
            for output in &said.outputs {
                // A snapshot that was received lies beyond the member's own state.
                if let Output::Store { snapshot } = output
                    && snapshot.boundary.index <= self.0.applied().index
                {
                    trace.event("TakeSnapshot", me, None, &[&snapshot.boundary.index.number()]);
                }
            }
            Ok(())
        })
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
    fn applied(&self) -> EntryId {
        self.0.applied()
    }
    fn entries(&self, first: Index, last: Index) -> Vec<u64> {
        self.0.entries(first, last)
    }
    fn entries_of(&self, header: &Header) -> Vec<u64> {
        self.0.entries_of(header)
    }
    fn chunk_of(&self, header: &Header) -> &[u8] {
        self.0.chunk_of(header)
    }
    fn bytes_of(&self, snapshot: &Snapshot) -> &[u8] {
        self.0.bytes_of(snapshot)
    }
    fn image(&self) -> Vec<Write> {
        self.0.image()
    }
    fn state(&self) -> Vec<u8> {
        self.0.state()
    }
    fn stamp(entry: &u64) -> Option<Stamp> {
        RaftOnly::stamp(entry)
    }
    fn clock(&self) -> Option<Stamp> {
        self.0.clock()
    }
    fn body(entry: &u64) -> Option<&Entry<Command>> {
        RaftOnly::body(entry)
    }
    fn request(what: What, work: Option<&Work>) -> Option<u64> {
        RaftOnly::request(what, work)
    }
    fn reply(&self, client: ClientId, sequence: u64) -> Reply<Answer> {
        self.0.reply(client, sequence)
    }
    fn find(&self, query: &Query) -> Found {
        self.0.find(query)
    }
    fn numbered(number: u64) -> Option<u64> {
        RaftOnly::numbered(number)
    }
    fn can_witness() -> bool {
        RaftOnly::can_witness()
    }
}
