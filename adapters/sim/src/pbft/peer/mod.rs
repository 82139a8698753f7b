//! The host of a PBFT member: it stores payloads and states, executes decided values, and proposes requests.

mod messages;

use super::{Ask, Book, Packet, Record, Setup, What, request_of, state_of};
use crate::cluster::{Disk, Effect, Stimulus, Subject};
use quorate::hlc::Stamp;
use quorate::id::{Digest, Index, Members, Slot, View};
use quorate::pbft::{
    Checkpoint, Config, Input, NewView, Output, Pbft, Receipt, Value, Verified, ViewChange, Write,
};
use quorate::time::{Instant, Now};
use quorate::{Event, Machine, Refused};
use quorate_host::sorted::{SortedMap, SortedSet};

/// A host with its machine.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The machine.
    pub machine: Pbft,
    book: Book,
    proposes: bool,
    /// All values executed since the beginning of the group.
    pub executed: Vec<Value>,
    /// All decided values, executed or not.
    decided: SortedMap<Index, Value>,
    payloads: SortedSet<Digest>,
    requests: SortedSet<Digest>,
    proposed: SortedSet<Digest>,
    new_view: Option<(View, Vec<(Slot, ViewChange)>)>,
    fetching: Option<Checkpoint>,
    /// The last payload that was requested.
    wanting: Option<Digest>,
    /// The number of records written so far, and the newest receipt of the machine among them.
    kept: Kept,
    /// States that are not durable yet, with the numbers of their records.
    pending_states: Vec<(u64, Checkpoint)>,
    /// All events of the machine since the start.
    pub events: Vec<Event>,
    last: Stamp,
}

/// Confirms a record and all records before it.
#[derive(Clone, Copy, Default, Debug)]
pub struct Kept {
    number: u64,
    write: Option<Receipt>,
}

impl Subject for Peer {
    type Setup = Setup;
    type Ask = Ask;
    type Packet = Packet;
    type Record = Record;
    type Receipt = Kept;
    type Told = Output;

    fn boot(setup: &Setup, me: Slot, life: u64, disk: &Disk<Self>) -> Self {
        let config = Config { me, boot: life, ..setup.config.clone() };
        let machine = Pbft::new(config).expect("the settings are valid");
        let mut peer = Self {
            machine,
            book: setup.book.clone(),
            proposes: setup.proposes,
            executed: Vec::new(),
            decided: SortedMap::new(),
            payloads: SortedSet::new(),
            requests: SortedSet::new(),
            proposed: SortedSet::new(),
            new_view: None,
            fetching: None,
            wanting: None,
            kept: Kept::default(),
            pending_states: Vec::new(),
            events: Vec::new(),
            last: Stamp::ZERO,
        };
        for record in &disk.records {
            match record {
                Record::Write(write, new_view) => {
                    peer.machine.replay(write);
                    if new_view.is_some() {
                        peer.new_view.clone_from(new_view);
                    }
                }
                Record::State(_, executed) => peer.executed.clone_from(executed),
                Record::Payload(digest) => drop(peer.payloads.insert(*digest)),
            }
        }
        peer
    }

    fn step(
        &mut self,
        now: Now,
        input: Stimulus<Self>,
        effects: &mut Vec<Effect<Self>>,
    ) -> Result<(), Refused> {
        if self.events.is_empty() && self.machine.deadline() == Some(Instant::ORIGIN) {
            self.wake(now, effects);
        }
        match input {
            Stimulus::Tick => {
                self.repeat_requests(effects);
                self.step_machine(now, Input::Tick, effects)?;
            }
            Stimulus::Packet(from, packet) => self.receive(now, from, packet, effects),
            Stimulus::Persisted(kept) => self.persisted(now, kept, effects)?,
            Stimulus::Stored(_) => {}
            Stimulus::PersistFailed => self.step_machine(now, Input::PersistFailed, effects)?,
            Stimulus::Ask(Ask::Propose(value)) => {
                self.keep_payload(value.digest, effects);
                self.step_machine(now, Input::Propose(value), effects)?;
            }
            Stimulus::Ask(Ask::Request(digest)) => self.request(now, digest, effects)?,
            Stimulus::Ask(Ask::Suspect(slot)) => {
                self.step_machine(now, Input::Suspect(slot), effects)?
            }
        }
        self.execute_and_propose(now, effects);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.machine.deadline()
    }

    fn in_words(told: &Output) -> String {
        format!("says {told:?}")
    }
}

impl Peer {
    /// Completes a restart: gives the machine what is on the disk.
    fn wake(&mut self, now: Now, effects: &mut Vec<Effect<Self>>) {
        let _ = self.step_machine(now, Input::Tick, effects);
        if let Some((view, changes)) = self.new_view.clone() {
            let from = self.machine.primary_of(view);
            let new_view = Verified::attest(from, NewView { view, changes: &changes });
            let _ = self.step_machine(now, Input::NewView(new_view), effects);
        }
        let interval = self.machine.config().interval as usize;
        if !self.executed.is_empty() && self.executed.len().is_multiple_of(interval) {
            let _ = self.step_machine(now, Input::Checkpointed(state_of(&self.executed)), effects);
        }
        let stable = self.machine.stable().checkpoint;
        if (self.executed.len() as u64) < stable.index.number() {
            // The member stopped before it had fetched this state.
            self.fetching = Some(stable);
            self.repeat_requests(effects);
        }
    }

    fn others(&self) -> Members {
        let config = self.machine.config();
        config.members.without(config.me)
    }

    /// Repeats the requests for missing payloads and states, because an answer may be lost.
    fn repeat_requests(&mut self, effects: &mut Vec<Effect<Self>>) {
        let by = self.machine.config().me;
        let state = self.fetching.map(What::NeedState);
        let next = Index::new(self.executed.len() as u64 + 1);
        let decided = self.decided.get(&next).map(|it| it.digest);
        self.wanting = self.wanting.filter(|it| !self.payloads.contains(it));
        let lacked = [self.wanting, decided.filter(|it| !self.payloads.contains(it))];
        let payloads = lacked.into_iter().flatten().filter(|it| *it != Digest::NULL);
        for what in state.into_iter().chain(payloads.map(What::Need)) {
            effects.push(Effect::Send(self.others(), Packet { by, what }));
        }
    }

    /// Writes a record to the disk.
    fn keep(&mut self, record: Record, write: Option<Receipt>, effects: &mut Vec<Effect<Self>>) {
        self.kept = Kept { number: self.kept.number + 1, write: write.or(self.kept.write) };
        if let Record::State(state, _) = &record {
            self.pending_states.push((self.kept.number, *state));
        }
        effects.push(Effect::Persist { receipt: self.kept, record, rebase: false });
    }

    /// Handles the confirmation of a write. The machine may use a state only once it is durable.
    fn persisted(
        &mut self,
        now: Now,
        kept: Kept,
        effects: &mut Vec<Effect<Self>>,
    ) -> Result<(), Refused> {
        if let Some(receipt) = kept.write {
            self.step_machine(now, Input::Persisted(receipt), effects)?;
        }
        let (kept, pending_states) =
            self.pending_states.iter().partition::<Vec<_>, _>(|(number, _)| *number <= kept.number);
        self.pending_states = pending_states;
        for (_, state) in kept {
            // A wrong state has been replaced in the meantime.
            if self.has_state(state) {
                self.step_machine(now, Input::Checkpointed(state), effects)?;
            }
        }
        Ok(())
    }

    fn has_state(&self, state: Checkpoint) -> bool {
        let executed = usize::try_from(state.index.number()).unwrap_or(usize::MAX);
        self.executed.get(..executed).is_some_and(|executed| state_of(executed) == state)
    }

    /// An image of the state, which can replace all records on the disk.
    pub fn image(&self) -> Vec<Record> {
        let mut records: Vec<_> = self.payloads.iter().copied().map(Record::Payload).collect();
        let interval = self.machine.config().interval as usize;
        let whole = self.executed.len() - self.executed.len() % interval;
        if let Some(executed) = self.executed.get(..whole).filter(|it| !it.is_empty()) {
            records.push(Record::State(state_of(executed), executed.to_vec()));
        }
        for write in self.machine.image() {
            let is_begun = matches!(write, Write::Entered { .. });
            records.push(Record::Write(write, self.new_view.clone().filter(|_| is_begun)));
        }
        records
    }

    /// The view-change messages that the newest view began with, if this member has them.
    pub fn began_with(&self) -> Option<&(View, Vec<(Slot, ViewChange)>)> {
        self.new_view.as_ref()
    }

    fn keep_payload(&mut self, digest: Digest, effects: &mut Vec<Effect<Self>>) {
        if self.book.is_asked(digest) && self.payloads.insert(digest) {
            self.keep(Record::Payload(digest), None, effects);
        }
    }

    fn request(
        &mut self,
        now: Now,
        digest: Digest,
        effects: &mut Vec<Effect<Self>>,
    ) -> Result<(), Refused> {
        if !self.book.is_asked(digest) || self.has_executed(digest) {
            return Ok(());
        }
        self.step_machine(now, Input::Request(digest), effects)?;
        self.keep_payload(digest, effects);
        self.requests.insert(digest);
        Ok(())
    }

    fn has_executed(&self, digest: Digest) -> bool {
        let is_it = |it: &&Value| it.digest != Digest::NULL;
        self.executed.iter().filter(is_it).any(|it| request_of(it.digest) == request_of(digest))
    }

    /// Removes requests that were executed, in any of their variants.
    fn forget(&mut self, now: Now, executed: &[Value], effects: &mut Vec<Effect<Self>>) {
        let executed: SortedSet<_> = executed.iter().map(|it| request_of(it.digest)).collect();
        let is_done = |it: &Digest| executed.contains(&request_of(*it));
        let done: Vec<_> = self.requests.iter().copied().filter(is_done).collect();
        self.requests.retain(|it| !is_done(it));
        if !done.is_empty() {
            let _ = self.step_machine(now, Input::Executed(&done), effects);
        }
    }

    /// Executes decided values and, on the primary, proposes requests.
    fn execute_and_propose(&mut self, now: Now, effects: &mut Vec<Effect<Self>>) {
        loop {
            let next = Index::new(self.executed.len() as u64 + 1);
            let Some(value) = self.decided.get(&next).copied() else { break };
            if !value.is_null() && !self.payloads.contains(&value.digest) {
                break;
            }
            // A request that was executed before has no effect the second time.
            let is_new = !self.has_executed(value.digest);
            self.executed.push(if is_new {
                value
            } else {
                Value { digest: Digest::NULL, ..value }
            });
            self.forget(now, &[value], effects);
            if next.number().is_multiple_of(u64::from(self.machine.config().interval)) {
                let state = state_of(&self.executed);
                self.book.states.borrow_mut().insert(state, self.executed.clone());
                self.keep(Record::State(state, self.executed.clone()), None, effects);
            }
        }
        if self.proposes && self.machine.leads() {
            for digest in self.requests.clone() {
                let wall = now.wall.map_or(Stamp::ZERO, |it| Stamp::at_millis(it.as_millis()));
                let stamp = wall.max(self.last.plus(1));
                let value = Value { digest, stamp };
                if !self.proposed.contains(&digest)
                    && self.step_machine(now, Input::Propose(value), effects).is_ok()
                {
                    self.last = stamp;
                    self.proposed.insert(digest);
                }
            }
        }
    }

    /// Steps the machine and encodes its outputs.
    fn step_machine(
        &mut self,
        now: Now,
        input: Input<'_>,
        effects: &mut Vec<Effect<Self>>,
    ) -> Result<(), Refused> {
        let mut out = crate::raft::Outputs::with_room(self.machine.max_outputs());
        self.machine.step(now, input, &mut out)?;
        self.events.append(&mut out.events);
        for output in out.outputs {
            self.perform(output, effects);
        }
        Ok(())
    }
}
