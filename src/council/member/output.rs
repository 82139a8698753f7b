//! Performs the machine's outputs: signs messages, and adds certificates to writes.

use super::executed::{Executed, Names};
use super::payloads::is_needed;
use super::{CouncilMember, Host, Packet, Record, SignedRequest, StateBytes};
use crate::bounded::{List, Shared, apart};
use crate::certificates::{Sign, Vault};
use crate::id::{Members, View};
use crate::limits::{IS_INLINE, MOST};
use crate::pbft::{Checkpoint, Message, Output, Phase, Receipt, Vote, Write};
use crate::state_machine::StateMachine;

impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    pub(super) fn perform(&mut self, output: Output, host: &mut impl Host<S, P, Q>) {
        match output {
            Output::Persist { receipt, write } => self.persist(receipt, write, host),
            Output::Send { to, message } => self.send(to, message, host),
            Output::SendViewChange { to } => self
                .vault
                .view_change(self.me())
                .into_iter()
                .for_each(|it| host.send(to, Packet::ViewChange(it))),
            Output::SendNewView { to } => {
                self.vault.new_view().into_iter().for_each(|it| host.send(to, Packet::NewView(it)));
            }
            Output::SendStable { to, .. } => {
                self.vault.stable().into_iter().for_each(|it| host.send(to, Packet::Stable(it)));
            }
            Output::Forward { request, to } => {
                if let Some((_, signed)) = self.requests.values().find(|it| it.0 == request) {
                    host.send(Members::only(to), Packet::Request(signed));
                }
            }
            Output::Want { value, .. } => drop(self.wanted.push(value.digest)),
            Output::Accuse(evidence) => {
                apart(|| self.vault.accusation(&evidence).map(|it| host.accuse(it)));
            }
            Output::Left { next } => {
                self.sign_view_change(host.signer());
                self.vault.enter(next);
                host.tell(output);
            }
            Output::Entered { view, .. } => {
                self.vault.enter(view);
                host.tell(output);
            }
            // The council handles these two and has outputs of its own for them.
            Output::Committed { .. } | Output::Fetch(_) => {}
            Output::Stable(_) | Output::Diverged { .. } => host.tell(output),
        }
    }

    fn persist(&mut self, receipt: Receipt, write: Write, host: &mut impl Host<S, P, Q>) {
        self.sign_new_view(host.signer());
        if let Write::Accepted { index, value, .. } = write {
            self.note_position(value.digest, index);
        }
        let record = with_proof(&mut self.vault, write, host.signer());
        let is_stable = matches!(write, Write::Stable(_));
        // An image repeats the window and the new-view message, and flash wears out. So a board waits until `make_room` needs one.
        let defers_images = IS_INLINE && host.keeps_executed(self.council.state());
        if is_stable && !defers_images {
            drop(record);
            self.drop_old(host);
            return self.compact_log(Some(receipt), host);
        }
        host.record(record);
        host.write(Some(receipt));
        if is_stable {
            self.drop_old(host);
        }
    }

    fn send(&mut self, to: Members, message: Message, host: &mut impl Host<S, P, Q>) {
        // A message that is sent again has the same signature.
        let status = self.status.clone().filter(|it| it.what == message);
        let signed = status.or_else(|| self.vault.said(self.me(), message)).unwrap_or_else(|| {
            let signed = host.signer().sign_message(message);
            // This member's own signature is part of its certificates.
            let _ = self.vault.keep(&signed);
            signed
        });
        if matches!(message, Message::Status(_)) {
            self.status = Some(signed.clone());
        }
        let payload = match message {
            Message::Vote(Vote { phase: Phase::Prepare, value, .. })
                if self.council.pbft().primary() == self.me() =>
            {
                self.payloads.get(&value.digest)
            }
            _ => None,
        };
        host.send(to, Packet::Message(&signed, payload.map(|it| &*it.1)));
    }

    /// Signs and stores this member's view-change message, if it has left a view.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn sign_view_change(&mut self, key: &impl Sign<P>) {
        let pbft = self.council.pbft();
        let Some(own) = pbft.view_change().filter(|it| it.view == pbft.view()) else { return };
        if let Some(proofs) = self.vault.proofs(own) {
            let signed = key.sign_view_change(own.clone(), proofs);
            // It may be stored already, because the machine makes the same message each time.
            let _ = self.vault.keep_view_change(&Shared::new(signed));
        }
    }

    /// Signs and stores the new-view message, if this member is the primary and has just begun a view. This
    /// comes before the first write of the step. That write may be a full image, which already says that the
    /// view has begun, and no later write may survive a crash.
    fn sign_new_view(&mut self, key: &impl Sign<P>) {
        let pbft = self.council.pbft();
        let view = pbft.view();
        let is_signed = self.vault.new_view().is_some_and(|it| it.view >= view);
        if pbft.primary() != self.me() || !pbft.is_active() || view == View::ZERO || is_signed {
            return;
        }
        self.sign_view_change(key);
        self.sign_chosen(view, key);
    }

    /// Signs and stores the new-view message with the view-change messages that the machine has chosen.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn sign_chosen(&mut self, view: View, key: &impl Sign<P>) {
        let pbft = self.council.pbft();
        let chosen =
            pbft.chosen().filter_map(|(slot, _)| self.vault.view_change(*slot).map(|it| &**it));
        // All view-change messages must be there. Others would reject an incomplete new-view message, and so
        // would this member after a restart.
        let chosen = List::<_, { MOST.members }>::first_of(chosen);
        if chosen.len() != pbft.chosen().count() {
            return;
        }
        let signed = key.sign_new_view(view, chosen.iter().copied());
        drop(chosen);
        if let Some(signed) = signed {
            // Not refused, because only this member can begin this view.
            let _ = self.vault.keep_new_view(Shared::new(signed));
        }
    }

    /// Removes what was needed only below the new stable checkpoint.
    fn drop_old(&mut self, host: &mut impl Host<S, P, Q>) {
        let low = self.council.pbft().stable().checkpoint.index;
        host.window_moved(low);
        self.council.extend_backlog(|it| self.payloads.get(&it).map_or(0, |it| it.1.len()));
        self.payloads.retain(|it, (at, _)| *at > low || is_needed(&self.council, *it));
        self.forget_requests();
        // A member that fetches a state may take longer than until the next checkpoint is stable.
        let former = self.states.values().map(|it| it.0.index).rfind(|it| *it < low).unwrap_or(low);
        let was_sent =
            |index| self.served.values().filter_map(|it| it.state).any(|it| it.0 == index);
        self.states.retain(|index, _| *index >= former || was_sent(*index));
    }

    /// Writes a full image to the log. Only valid between two steps, or when the last one has made a checkpoint stable.
    pub(crate) fn write_image(&mut self, receipt: Option<Receipt>, host: &mut impl Host<S, P, Q>) {
        self.write_image_with(Executed::all, receipt, host);
    }

    /// The same without the names that the host keeps.
    pub(super) fn compact_log(&mut self, receipt: Option<Receipt>, host: &mut impl Host<S, P, Q>) {
        let is_kept = host.keeps_executed(self.council.state());
        let names = if is_kept { Executed::take_unsaved } else { Executed::all };
        self.write_image_with(names, receipt, host);
    }

    fn write_image_with(
        &mut self,
        names: fn(&mut Executed) -> Names,
        receipt: Option<Receipt>,
        host: &mut impl Host<S, P, Q>,
    ) {
        self.logged = 0;
        self.imaged = self.payloads.len();
        host.record(Record::Image);
        self.payloads.values().for_each(|(at, bytes)| host.record(Record::Payload(*at, bytes)));
        host.record(Record::Executed(&names(&mut self.executed)));
        for write in self.council.pbft().image() {
            host.record(with_proof(&mut self.vault, write, host.signer()));
        }
        host.write(receipt);
    }

    /// Stores a state here and on the disk. A member that lacks the state of the stable checkpoint fetches it
    /// from another member, and cannot move its window before.
    pub(super) fn keep_state(
        &mut self,
        checkpoint: Checkpoint,
        bytes: StateBytes,
        host: &mut impl Host<S, P, Q>,
    ) {
        // A restart begins from this state, which does not name the requests.
        let executed = self.executed.take_unsaved();
        if !executed.is_empty() {
            host.record(Record::Executed(&executed));
            host.write(None);
        }
        let former = self.states.values().next_back().map(|it| (it.0, &*it.1));
        host.store_after(former, &self.council, checkpoint, &bytes);
        self.hold_state(checkpoint, bytes);
    }
}

/// A write with the signatures to store for it. The vault keeps them from now on.
fn with_proof<'a, P: Clone>(
    vault: &'a mut Vault<P>,
    write: Write,
    key: &impl Sign<P>,
) -> Record<'a, P> {
    let certificate = match &write {
        Write::Prepared(prepared) => {
            let held = vault.hold(prepared).or_else(|| {
                // A full image contains the state at the end of the step. A certificate in it may include
                // this member's own vote, which is signed only when its output is performed. So sign the
                // vote here.
                let _ = vault.keep(&key.sign_message(Message::Vote(prepared.vote())));
                vault.hold(prepared)
            });
            held.map(|it| it.certificate)
        }
        Write::Stable(stable) => vault.hold_stable(stable).map(|it| it.certificate),
        Write::Entered { .. } | Write::Accepted { .. } | Write::Left { .. } => None,
    };
    let new_view = vault
        .new_view()
        .filter(|it| matches!(write, Write::Entered { view, .. } if view == it.view));
    Record::Write(write, certificate, new_view.map(|it| &***it))
}
