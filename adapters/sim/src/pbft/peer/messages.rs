//! Turns packets into inputs of a member's machine, and the machine's outputs into packets and writes.

use super::Peer;
use crate::cluster::Effect;
use crate::pbft::{Packet, Record, What};
use quorate::id::{Members, Slot};
use quorate::pbft::{
    Checkpoint, Input, Message, NewView, Output, Phase, Stable, Verified, Vote, Write,
};
use quorate::time::Now;

impl Peer {
    pub(super) fn receive(
        &mut self,
        now: Now,
        from: Slot,
        packet: Packet,
        effects: &mut Vec<Effect<Self>>,
    ) {
        let Packet { by, what } = packet;
        if let What::Message(message, _) = &what {
            // This check is cheaper than that of the signatures.
            if !self.machine.wants(by, message) {
                return;
            }
        }
        if !self.book.bears_out_what(by, &what) {
            return;
        }
        let reply = |what| {
            let by = self.machine.config().me;
            Effect::Send(Members::only(from), Packet { by, what })
        };
        match what {
            What::Message(message, has_payload) => {
                let mut is_here = false;
                if let Message::Vote(vote) = message {
                    if has_payload {
                        self.keep_payload(vote.value.digest, effects);
                    }
                    is_here = self.payloads.contains(&vote.value.digest);
                }
                let message = Verified::attest(by, message);
                let _ = self.step_machine(now, Input::Message { message, is_here }, effects);
            }
            What::ViewChange(change) => {
                let change = Verified::attest(by, &change);
                // In this simulation, members never delete payloads.
                let _ =
                    self.step_machine(now, Input::ViewChange { change, is_here: true }, effects);
            }
            What::NewView(view, changes) => {
                // It is stored together with the record that the view was entered.
                let kept = self.new_view.replace((view, changes.clone()));
                let was_active = self.machine.view() == view && self.machine.is_active();
                let new_view = Verified::attest(by, NewView { view, changes: &changes });
                let _ = self.step_machine(now, Input::NewView(new_view), effects);
                if was_active || self.machine.view() != view || !self.machine.is_active() {
                    self.new_view = kept;
                }
            }
            What::Stable(stable) => {
                let _ = self.step_machine(now, Input::Stable(stable), effects);
            }
            What::Request(digest) => {
                let _ = self.request(now, digest, effects);
            }
            What::Need(digest) if self.payloads.contains(&digest) => {
                effects.push(reply(What::Payload(digest)));
            }
            What::Payload(digest) if self.book.is_asked(digest) => {
                self.keep_payload(digest, effects);
                let _ = self.step_machine(now, Input::Available(digest), effects);
            }
            What::NeedState(state) if self.has_state(state) => {
                effects.push(reply(What::State(state)));
            }
            What::State(state) if self.fetching == Some(state) => {
                self.restore(now, state, effects);
            }
            What::Need(_) | What::Payload(_) | What::NeedState(_) | What::State(_) => {}
        }
    }

    fn restore(&mut self, now: Now, state: Checkpoint, effects: &mut Vec<Effect<Self>>) {
        let known = self.book.states.borrow().get(&state).cloned();
        if let Some(executed) = known {
            self.fetching = None;
            self.executed.clone_from(&executed);
            self.forget(now, &executed, effects);
            self.keep(Record::State(state, executed), None, effects);
        }
    }

    pub(super) fn perform(&mut self, output: Output, effects: &mut Vec<Effect<Self>>) {
        let by = self.machine.config().me;
        let others = self.others();
        let send = |to, what| Effect::Send(to, Packet { by, what });
        match output {
            Output::Persist { receipt, write } => {
                let is_begun = matches!(write, Write::Entered { .. });
                if is_begun && self.machine.primary() == by {
                    let chosen: Vec<_> = self.machine.chosen().cloned().collect();
                    // The primary may leave the old view and begin this one in one step. Then its
                    // own view-change message was never sent and is signed here.
                    for (_, own) in chosen.iter().filter(|it| it.0 == by) {
                        self.book.sign_what(by, &What::ViewChange(own.clone()));
                    }
                    self.new_view = Some((self.machine.view(), chosen));
                }
                let beside = self.new_view.clone().filter(|_| is_begun);
                self.keep(Record::Write(write, beside), Some(receipt), effects);
                return;
            }
            Output::Send { to, message } => {
                self.book.sign(by, message);
                let is_proposal =
                    matches!(message, Message::Vote(Vote { phase: Phase::Prepare, .. }));
                let has_payload = is_proposal && self.machine.primary() == by;
                effects.push(send(to, What::Message(message, has_payload)));
                return;
            }
            Output::SendViewChange { to } => {
                if let Some(own) = self.machine.view_change().cloned() {
                    let what = What::ViewChange(own);
                    self.book.sign_what(by, &what);
                    effects.push(send(to, what));
                }
            }
            Output::SendNewView { to } => {
                if let Some((view, changes)) = self.new_view.clone() {
                    let (me, by) = (by, self.machine.primary_of(view));
                    let what = What::NewView(view, changes);
                    if me == by {
                        self.book.sign_what(by, &what);
                    }
                    effects.push(Effect::Send(to, Packet { by, what }));
                }
            }
            Output::SendStable { to, stable } => effects.push(send(to, What::Stable(stable))),
            Output::Forward { request, to } => {
                effects.push(send(Members::only(to), What::Request(request)));
            }
            Output::Want { value, .. } => {
                if self.payloads.contains(&value.digest) {
                    // The machine receives it in the next step of this host.
                    effects.push(send(Members::only(by), What::Payload(value.digest)));
                } else {
                    self.wanting = Some(value.digest);
                    effects.push(send(others, What::Need(value.digest)));
                }
            }
            Output::Committed { index, value } => {
                self.decided.insert(index, value);
                if !value.is_null() && !self.payloads.contains(&value.digest) {
                    effects.push(send(others, What::Need(value.digest)));
                }
            }
            Output::Fetch(Stable { checkpoint, .. })
            | Output::Diverged { theirs: checkpoint, .. } => {
                self.fetching = Some(checkpoint);
                effects.push(send(others, What::NeedState(checkpoint)));
            }
            Output::Entered { .. } => self.proposed.clear(),
            Output::Stable(_) | Output::Left { .. } | Output::Accuse(_) => {}
        }
        effects.push(Effect::Tell(output));
    }
}
