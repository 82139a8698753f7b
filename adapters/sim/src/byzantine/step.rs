//! One step of a process: its input, its effects, and the checks of all oracles.

use super::coverage::Mark;
use super::group::{ByzantineGroup, Flight, not_running};
use super::oracle::{Broken, Oracle, Verdict, broken};
use crate::cluster::{Effect, Stimulus, Subject};
use crate::pbft::{Peer, Record, What};
use crate::swarm::hash::fold;
use quorate::Machine;
use quorate::id::{Digest, Index, Slot, View};
use quorate::pbft::{Output, Pbft, Value, ViewChange, Write};
use quorate::time::Instant;
use std::rc::Rc;

impl ByzantineGroup {
    pub(super) fn arrive(&mut self, flight: Flight) -> Verdict {
        let paused_until = self.processes[flight.to].paused_until;
        if paused_until > self.world.now {
            self.world.queue.postpone(paused_until, flight);
            return Ok(());
        }
        let Flight { from, to, packet } = flight;
        let slot = self.processes[to].slot;
        if self.processes[to].peer.is_none() {
            return Ok(());
        }
        self.world.log(|| format!("n{slot} receives from n{from} (n{}) {packet}", packet.by));
        let is_signed =
            !self.is_outsider(packet.by) && self.book.bears_out_what(packet.by, &packet.what);
        if !self.is_correct(to) {
            return self.step(to, Stimulus::Packet(from, (*packet).clone()));
        }
        if !is_signed || self.machine(to)?.deadline() == Some(Instant::ORIGIN) {
            // A process that has just started must first read its disk, and work that is due
            // already must not count as an effect of a forged packet.
            self.step(to, Stimulus::Tick)?;
            if self.processes[to].peer.is_none() {
                return Ok(());
            }
        }
        let before = if is_signed { None } else { Some(self.machine(to)?.clone()) };
        let must_accuse = is_signed && {
            let process = &mut self.processes[to];
            let machine = &process.peer.as_ref().ok_or_else(not_running)?.machine;
            process.received.contradicts(machine, packet.by, &packet.what)
        };
        let words = must_accuse.then(|| packet.to_string());
        self.step(to, Stimulus::Packet(from, (*packet).clone()))?;
        let Some(machine) = self.processes[to].peer.as_ref().map(|it| &it.machine) else {
            return Ok(());
        };
        if let Some(before) = before {
            Oracle::unmoved(slot, &before, machine)?;
            self.marks.hit(Mark::Forged);
        } else if let Some(words) = words.filter(|_| !machine.accused().contains(packet.by)) {
            return broken(
                "B7",
                format!("{slot} does not accuse {}, which contradicts itself: {words}", packet.by),
            );
        }
        Ok(())
    }

    /// Runs one step of a process and checks all guarantees.
    pub(super) fn step(&mut self, at: usize, input: Stimulus<Peer>) -> Verdict {
        self.world.events += 1;
        let now = self.time_of(at);
        let is_correct = self.is_correct(at);
        let process = &mut self.processes[at];
        let Some(peer) = process.peer.as_mut() else { return Ok(()) };
        let low = peer.machine.stable().checkpoint.index;
        let mut effects = Vec::new();
        peer.events.clear();
        let _ = peer.step(now, input, &mut effects);
        if is_correct {
            let slot = self.processes[at].slot;
            for effect in &effects {
                if let Effect::Tell(Output::Committed { index, value }) = effect {
                    self.oracle.decides(slot, *index, *value)?;
                }
            }
            self.check_process(at)?;
        }
        let crashes_after = self.processes[at].crashes_after.filter(|_| !effects.is_empty());
        let count = crashes_after.unwrap_or(effects.len());
        for effect in effects.into_iter().take(count) {
            self.perform(at, effect, low)?;
        }
        if crashes_after.is_some() {
            self.marks.hit(Mark::TornStep);
            self.crash(at);
        }
        Ok(())
    }

    /// Checks what a correct member holds and has executed, and counts its events.
    fn check_process(&mut self, at: usize) -> Verdict {
        let process = &mut self.processes[at];
        let Some(peer) = &mut process.peer else { return Ok(()) };
        let machine = &peer.machine;
        if let Some(why) = machine.stopped() {
            return broken("B1", format!("{} has stopped: {why:?}", process.slot));
        }
        Oracle::holds(process.slot, machine.held(), machine.config().most_held())?;
        let from = if process.checked > peer.executed.len() { 0 } else { process.checked };
        for value in &peer.executed[from..] {
            if *value == Value::NULL {
                self.marks.hit(Mark::Null);
            } else if value.digest == Digest::NULL {
                self.marks.hit(Mark::Again);
            }
        }
        self.oracle.executes(process.slot, from, &peer.executed[from..])?;
        process.checked = peer.executed.len();
        for event in &peer.events {
            self.marks.happened(event);
        }
        Ok(())
    }

    fn perform(&mut self, at: usize, effect: Effect<Peer>, low: Index) -> Verdict {
        let (slot, is_correct) = (self.processes[at].slot, self.is_correct(at));
        match effect {
            Effect::Persist { receipt, record, rebase } => {
                if let Record::Write(write, beside) = &record {
                    self.world.log(|| format!("n{slot} writes {write:?}"));
                    if is_correct {
                        self.check_write(slot, write, beside.as_ref())?;
                    }
                }
                let write = (Some(receipt), vec![record], rebase);
                self.world.begin_write(&mut self.processes[at].pending, write);
            }
            Effect::Send(to, packet) if is_correct => {
                if packet.by == slot {
                    let machine = self.machine(at)?;
                    let high =
                        machine.stable().checkpoint.index.plus(u64::from(self.options.slots));
                    Oracle::stays_within(slot, &packet.what, low, high)?;
                    self.oracle.says(slot, &packet.what)?;
                } else if matches!(packet.what, What::NewView(..)) {
                    self.marks.hit(Mark::Relayed);
                }
                let packet = Rc::new(packet);
                self.remember(&packet);
                self.overhear(&packet);
                self.transmit(slot, to, &packet, 0);
            }
            Effect::Send(to, packet) => self.send_as_liar(at, to, &packet)?,
            Effect::Store(..) => {}
            Effect::Tell(output) => {
                self.world.hash = fold(self.world.hash, &(self.world.now, slot, &output));
                self.world.log(|| format!("n{slot} outputs {output:?}"));
                if is_correct {
                    self.check_output(slot, &output)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn machine(&self, at: usize) -> Result<&Pbft, Broken> {
        self.processes[at].peer.as_ref().map(|it| &it.machine).ok_or_else(not_running)
    }

    fn check_write(
        &mut self,
        slot: Slot,
        write: &Write,
        beside: Option<&(View, Vec<(Slot, ViewChange)>)>,
    ) -> Verdict {
        match (write, beside) {
            (Write::Prepared(proof), _) => self.oracle.proves(slot, proof),
            (Write::Entered { view, .. }, Some((of, changes))) if of == view => {
                if self.oracle.begins(slot, *view, changes)? {
                    self.marks.hit(Mark::TwoBeginnings);
                }
                if self.oracle.carried(slot) > 0 {
                    self.marks.hit(Mark::Carried);
                }
                Ok(())
            }
            (Write::Entered { view, .. }, _) => {
                broken("B5", format!("{slot} enters v{view} without its view-change messages"))
            }
            _ => Ok(()),
        }
    }

    fn check_output(&mut self, slot: Slot, output: &Output) -> Verdict {
        self.marks.told(output);
        match output {
            Output::Accuse(evidence) => self.oracle.accuses(slot, evidence),
            Output::Stable(stable) => self.oracle.rests_on(slot, stable),
            _ => Ok(()),
        }
    }
}
