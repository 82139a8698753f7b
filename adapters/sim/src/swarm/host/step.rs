//! The host of a member. It gives the member one input, checks the outputs, copies everything that
//! they refer to before the next step, and then performs them in any order that the API permits.
//!
//! This is not the shipped driver, which always uses one order. Programs with event loops of their own use
//! others, so the core must be correct in all of them. [`nodes`](crate::nodes) runs the shipped driver.

use super::clock::Clocks;
use super::group::{Asked, Content, Effect, SimulatedGroup, member_machine};
use super::hosted::{Hosted, Input};
use super::store::{Done, Kept, Task, Trouble};
use crate::swarm::action::Action;
use crate::swarm::coverage::Mark;
use crate::swarm::hash::fold;
use crate::swarm::oracle::{Change, Glance, Verdict, Violation, ensure};
use crate::trace::What as Shape;
use quorate::event::SteppedDown;
use quorate::raft::{Message, Write};
use quorate::replica::Output;
use quorate::rng::Rng;
use quorate::time::{Span, Wall};
use quorate::{Event, Refused};
use std::rc::Rc;

impl<H: Hosted> SimulatedGroup<H> {
    /// Gives a member one input, checks the outputs, and performs them. The action decides the
    /// order, and whether the member crashes before the last one.
    pub(crate) fn step(
        &mut self,
        action: &Action,
        slot: u8,
        input: Input<'_, H>,
        asked: Option<Asked>,
    ) -> Result<Result<(), Refused>, Violation> {
        let me = usize::from(slot);
        let member = &mut self.members[me];
        let Some(machine) = &mut member.machine else { return Ok(Err(Refused::Stopped)) };
        let now = member.clocks.show(self.now);
        let (before, configured) = (Glance::at(machine), *machine.raft().log().configured());
        self.said.most = machine.max_outputs();
        self.books.held_back = machine.held_back(now);
        let result = machine.step(now, input, &mut self.said);
        // An entry can set the member's clock back.
        self.books.held_back = self.books.held_back.max(machine.held_back(now));
        self.counts.events += 1;
        if machine.raft().leads() && machine.held_back(now) > self.setup.max_offset {
            self.marks.hit(Mark::ClockRefused);
        }
        let right = Clocks::civil(self.now);
        let ahead = now.wall.map_or(0, |it| it.as_micros().saturating_sub(right));
        self.lead = self.lead.max(Span::micros(ahead));
        self.books.fastest = Wall::from_micros(right + self.lead.as_micros());
        self.hash = fold(self.hash, &(slot, now.mono, &self.said.outputs));
        ensure(!self.said.overflowed, "Q2", || format!("n{slot} says too much"))?;
        if let Err(refused) = &result {
            self.marks.refused(refused);
            ensure(self.said.outputs.is_empty(), "Q2", || {
                format!("n{slot} refuses ({refused}) and speaks")
            })?;
            return Ok(result);
        }
        if !self.said.events.is_empty() {
            self.record_events(slot);
        }
        self.check_states(slot)?;
        self.mark_change(slot, &configured);
        self.check_configured(slot, &configured)?;
        let machine = member_machine(&self.members, me);
        if self.said.outputs.is_empty() && Glance::at(machine) == before {
            return Ok(result);
        }
        let outputs = &self.said.outputs;
        self.books.stepped(me, before, machine, now, outputs, &mut self.changes)?;
        if Glance::at(machine).log() != before.log() {
            self.books.goes_by_the_newest(me, machine)?;
        }
        if self.books.last_committed() > self.reference.at() {
            let committed = self.books.committed_after(self.reference.at());
            self.counts.commits += committed.len() as u64;
            if committed.first().map(|(id, _)| id.term) != committed.last().map(|(id, _)| id.term) {
                self.marks.hit(Mark::CommitTwoTerms);
            }
            self.reference.advance::<H>(committed)?;
        }
        if self.has_retired {
            self.has_retired = false;
            let commit = member_machine(&self.members, me).raft().commit();
            self.books.retired(me, commit)?;
        }
        self.check_roster(slot)?;
        self.encode(slot, before, asked)?;
        self.perform(action, slot);
        Ok(result)
    }

    pub(crate) fn record_events(&mut self, slot: u8) {
        for event in std::mem::take(&mut self.said.events) {
            self.marks.event(&event);
            match event {
                Event::Elected { barrier } => {
                    self.counts.elections += 1;
                    if self.successor == Some((usize::from(slot), barrier.term)) {
                        self.marks.hit(Mark::TransferDone);
                    }
                }
                Event::SteppedDown { why: SteppedDown::Removed, .. } => self.has_retired = true,
                _ => {}
            }
            if self.trace.is_some() {
                let shape = match event {
                    Event::TermAdopted { term } | Event::Campaigning { term } => {
                        Shape::Term(term.number())
                    }
                    Event::Elected { barrier } => Shape::Leads(barrier.term.number()),
                    Event::SteppedDown { .. } => Shape::Deposed,
                    _ => Shape::Note,
                };
                self.tell(slot, shape, || format!("{event:?}"));
            }
        }
    }

    /// Turns the outputs of a step into tasks for the host. Must run before the next step, because
    /// outputs refer to the current state of the machine.
    pub(crate) fn encode(&mut self, slot: u8, before: Glance, mut asked: Option<Asked>) -> Verdict {
        let me = usize::from(slot);
        let outputs = std::mem::take(&mut self.said.outputs);
        let mut changes = std::mem::take(&mut self.changes).into_iter();
        for output in &outputs {
            let machine = member_machine(&self.members, me);
            match *output {
                Output::Persist { receipt, write } => {
                    let rebase = matches!(write, Write::Rebase { .. });
                    let with = |write: Write| {
                        let entries =
                            write.entries().map(|(first, last)| machine.entries(first, last));
                        (write, entries.unwrap_or_default())
                    };
                    let writes: Vec<_> = if rebase {
                        machine.image().into_iter().map(with).collect()
                    } else {
                        vec![with(write)]
                    };
                    let record = postcard::to_stdvec(&writes).unwrap_or_default();
                    if let Some(mut change) = changes.next() {
                        // A rebase writes everything that the member holds after the step.
                        if let (Change::Rebase(_, _, trail), true) = (&mut change, rebase) {
                            *trail = self.books.trail(me).clone();
                        }
                        self.effects.push(Effect::Disk(Task::Write {
                            receipt,
                            record,
                            rebase,
                            change,
                        }));
                    }
                }
                Output::Send { to, header } => {
                    self.marks.message(&header.message);
                    match header.message {
                        Message::PreVote { .. } if self.books.is_stranger(me) => {
                            self.marks.hit(Mark::StrangerAsks);
                        }
                        Message::Vote { term, asked_to: true, .. } => {
                            self.successor = Some((me, term));
                        }
                        _ => {}
                    }
                    let entries = machine.entries_of(&header);
                    let chunk = machine.chunk_of(&header).to_vec();
                    let content = Rc::new(Content::Member(header, entries, chunk));
                    // One task for each receiver: the member may crash when only some have the
                    // message.
                    let to = to.iter().map(|to| Effect::Send(to, Rc::clone(&content)));
                    self.effects.extend(to);
                }
                Output::Store { snapshot } => {
                    let bytes = machine.bytes_of(&snapshot).to_vec();
                    self.books.snapshot(me, snapshot)?;
                    self.reference.snapshot(&snapshot, &bytes)?;
                    self.effects.push(Effect::Disk(Task::Snapshot(snapshot, bytes)));
                }
                Output::Submitted { first, .. } => {
                    if let Some(asked) = asked.take() {
                        self.members[me].waiting.push_back((first.index, asked));
                    }
                }
                Output::Reading { read } => {
                    let raft = machine.raft();
                    if raft.log().term_at(raft.commit()) != Some(raft.term()) {
                        self.marks.hit(Mark::ReadWaited);
                    }
                    if read.number > 0 && read.round > 0 {
                        self.marks.hit(Mark::ReadByLease);
                    }
                    if let Some(asked) = asked.take() {
                        self.members[me].reading.push_back((read, asked, None));
                    }
                }
                Output::Applied { index } => {
                    let applied = machine.applied().index.number();
                    self.reference.applied(applied, &machine.state())?;
                    self.answer_applied(me, index)?;
                }
                Output::Readable { read } => self.serve_reads(me, read)?,
                Output::Unreadable { read } => self.fail_reads(me, read),
                Output::Following { .. } => self.fail_pending(me),
                Output::NotTransferred { .. } => self.marks.hit(Mark::TransferInVain),
                Output::Leading => {}
            }
        }
        if self.trace.is_some() {
            self.tell_outputs(slot, before, &outputs);
        }
        self.said.outputs = outputs;
        self.said.outputs.clear();
        Ok(())
    }

    /// Performs the tasks of a step in the order that the action decides, and crashes the member in
    /// between if the action requires it.
    pub(crate) fn perform(&mut self, action: &Action, slot: u8) {
        let mut effects = std::mem::take(&mut self.effects);
        if effects.len() > 1 {
            shuffle_but_writes(&mut effects, &mut Rng::new(action.order));
        }
        // The crash can come before any task, including the first. After the last task it would be
        // an ordinary crash.
        let cut = action.cut.map(usize::from).filter(|_| !effects.is_empty());
        let cut = cut.map(|cut| cut % effects.len());
        for effect in effects.drain(..).take(cut.unwrap_or(usize::MAX)) {
            match effect {
                Effect::Disk(task) => self.members[usize::from(slot)].store.tasks.push_back(task),
                Effect::Send(to, content) => {
                    self.counts.messages += 1;
                    self.send(slot, to.number(), &content);
                }
                Effect::Reply(client, content) => self.send(slot, client, &content),
            }
        }
        self.effects = effects;
        if cut.is_some() {
            self.marks.hit(Mark::CrashBetween);
            if cut > Some(3) {
                self.marks.hit(Mark::CrashLate);
            }
            self.crash(slot, Kept::Some(action.order));
        }
    }

    /// Performs the pending tasks of a member's disk.
    pub(crate) fn disk(
        &mut self,
        action: &Action,
        slot: u8,
        count: u8,
        trouble: Trouble,
    ) -> Verdict {
        let member = &mut self.members[usize::from(slot)];
        if member.machine.is_none() || member.store.tasks.is_empty() {
            return Ok(());
        }
        let durable = member.store.perform(usize::from(count), trouble);
        let failed = member.store.has_failed();
        let was_keeping = member.store.has_failed_to_keep();
        self.counts.syncs += 1;
        durable.iter().for_each(|change| self.books.durable(usize::from(slot), change));
        if self.trace.is_some() && !durable.is_empty() {
            self.tell(slot, Shape::Durable, || format!("{} writes are durable", durable.len()));
        }
        if failed {
            match trouble {
                Trouble::Power(_) => {
                    self.marks.hit(Mark::CrashWorking);
                    if was_keeping {
                        self.marks.hit(Mark::CrashKeeping);
                    }
                    self.crash(slot, Kept::Some(action.order));
                }
                Trouble::Room(_) => self.marks.hit(Mark::DiskFull),
                _ => self.marks.hit(Mark::SyncFailed),
            }
            self.fault(slot, &format!("its disk fails: {trouble:?}"));
        }
        Ok(())
    }

    /// Reports completed disk tasks to a member.
    pub(crate) fn confirm(&mut self, action: &Action, slot: u8) -> Verdict {
        let me = usize::from(slot);
        let mut newest = None;
        let mut persisted = 0;
        while let Some(done) = self.members[me].store.done.pop_front() {
            match done {
                Done::Persisted(receipt) => {
                    newest = Some(receipt);
                    persisted += 1;
                }
                Done::Stored(snapshot) => {
                    self.step(action, slot, Input::Stored(snapshot), None)?.ok();
                }
                Done::Failed => {
                    self.step(action, slot, Input::PersistFailed, None)?.ok();
                }
            }
        }
        if persisted > 1 {
            self.marks.hit(Mark::LateCompletion);
        }
        match newest {
            Some(receipt) => self.step(action, slot, Input::Persisted(receipt), None).map(drop),
            None => Ok(()),
        }
    }
}

/// Shuffles the tasks, but keeps the order of the writes.
fn shuffle_but_writes<E>(effects: &mut [Effect<E>], rng: &mut Rng) {
    let is_write = |effect: &Effect<E>| matches!(effect, Effect::Disk(Task::Write { .. }));
    for last in (1..effects.len()).rev() {
        let other = rng.below(last as u64 + 1) as usize;
        let crosses_a_write = effects[other..=last].iter().filter(|e| is_write(e)).count() > 1;
        if !crosses_a_write {
            effects.swap(other, last);
        }
    }
}
