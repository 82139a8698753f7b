//! Performs the machine's outputs: signs messages, adds certificates to writes, and answers clients.

use super::{Effect, Member};
use crate::group::council::wire::Packet;
use crate::group::council::{Answered, Asked};
use crate::service::Service;
use crate::signing::{Reply, Request, Unsigned};
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::council::{Entry, Proof, Task};
use crate::wire::frame;
use quorate::council::Council;
use quorate::id::{ClientId, Digest, Members, View};
use quorate::pbft::{self, Checkpoint, Message, Phase, Vote, Write};
use serde::Serialize;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A reply of at most this many bytes is kept for each client, until its next request is answered.
const LONG: usize = 4 << 10;
/// The most bytes of longer replies that are kept, for all clients together.
const LONG_REPLIES: usize = 4 * frame::MOST;

impl<S: Service> Member<S> {
    /// The answer to the last request of a client, which the machine has just executed.
    pub(super) fn answer(&self, client: ClientId) -> Option<Unsigned> {
        let last = self.council.answer(client)?;
        let (sequence, at) = (last.sequence, last.at);
        // Without the name of the request, the client could take this for the answer to another one.
        let name = self.executed.name_of_last(client)?;
        let answer: Answered<S::Response, S::Answer> = match &last.response {
            Some(response) => Answered::Done(response.clone()),
            None => {
                // A read is answered once, from the state at its position. Later requests for it repeat that
                // reply.
                let is_it = |it: &&Request| it.client == client && it.sequence == sequence;
                let asked = postcard::from_bytes(&self.current.iter().find(is_it)?.command);
                let Ok(Asked::<S::Command, S::Query>::Read(query)) = asked else { return None };
                Answered::Read(self.council.state().answer(&query))
            }
        };
        let (result, may_share) = (bind(&answer, name).ok()?, self.sharing.contains(&name));
        Some(Unsigned { client, sequence, at, result, may_share })
    }

    /// Signs the answers of a step together, and sends them.
    pub(super) fn reply(&mut self, answers: Vec<Unsigned>, effects: &mut Vec<Effect>) {
        let (sent, kept): (Vec<_>, Vec<_>) =
            answers.into_iter().partition(|it| (self.is_sent)(it.client, &it.result));
        let kept = kept.into_iter().filter_map(|it| it.without_signature(self.me));
        for reply in self.signer.replies(sent).into_iter().chain(kept).map(Arc::new) {
            let is_long = reply.result.len() > LONG;
            effects.push(Effect::Reply(Arc::clone(&reply)));
            self.executed.keep_reply(&reply);
            self.replies.insert(reply.client, reply);
            if is_long {
                forget(&mut self.replies, LONG_REPLIES);
            }
        }
    }

    /// Performs an output of the PBFT machine.
    pub(super) fn perform(&mut self, output: pbft::Output, effects: &mut Vec<Effect>) {
        let send = |to, packet| Effect::Send(to, Arc::new(packet));
        match output {
            pbft::Output::Persist { receipt, write } => {
                self.sign_new_view();
                if let Write::Accepted { index, value, .. } = write {
                    // The same value may have been proposed at an earlier position.
                    self.payloads.entry(value.digest).and_modify(|it| it.0 = it.0.max(index));
                }
                let proof = self.proof_of(&write);
                let is_stable = matches!(write, Write::Stable(_));
                let task = if is_stable {
                    self.drop_old();
                    Task::rebase(Some(receipt), &self.image())
                } else {
                    Task::write(Some(receipt), &[Entry::Write(write, proof)])
                };
                effects.push(Effect::Disk(task));
            }
            pbft::Output::Send { to, message } => {
                self.resent += u64::from(
                    matches!(message, Message::Vote(_))
                        && to != self.council.pbft().config().members.without(self.me),
                );
                // A message that is sent again has the same signature.
                let signed = self.vault.said(self.me, message).unwrap_or_else(|| {
                    let signed = self.signer.message(message);
                    // This member's own signature is part of its certificates.
                    let _ = self.vault.keep(&signed);
                    signed
                });
                let payload = match message {
                    Message::Vote(Vote { phase: Phase::Prepare, value, .. })
                        if self.council.pbft().primary() == self.me =>
                    {
                        self.payloads.get(&value.digest).map(|it| it.1.clone())
                    }
                    _ => None,
                };
                effects.push(send(to, Packet::Message(*signed, payload)));
            }
            pbft::Output::SendViewChange { to } => {
                if let Some(own) = self.vault.view_change(self.me) {
                    effects.push(send(to, Packet::ViewChange(Box::new((***own).clone()))));
                }
            }
            pbft::Output::SendNewView { to } => {
                if let Some(new_view) = self.vault.new_view() {
                    effects.push(send(to, Packet::NewView(Box::new((***new_view).clone()))));
                }
            }
            pbft::Output::SendStable { to, .. } => {
                if let Some(stable) = self.vault.stable() {
                    effects.push(send(to, Packet::Stable(stable.clone())));
                }
            }
            pbft::Output::Forward { request, to } => {
                if let Some((_, signed)) = self.requests.values().find(|it| it.0 == request) {
                    let packet = Packet::Request(Box::new(signed.clone()));
                    effects.push(send(Members::only(to), packet));
                }
            }
            pbft::Output::Want { value, .. } => self.wanted.push(value.digest),
            pbft::Output::Accuse(evidence) => {
                let accusation = self.vault.accusation(&evidence).map(Box::new);
                effects.extend(accusation.map(Effect::Accuse));
            }
            pbft::Output::Left { next } => {
                self.sign_view_change();
                self.vault.enter(next);
                effects.push(Effect::Told(output));
            }
            pbft::Output::Entered { view, .. } => {
                self.vault.enter(view);
                effects.push(Effect::Told(output));
            }
            // The council handles these two and has outputs of its own for them.
            pbft::Output::Committed { .. } | pbft::Output::Fetch(_) => {}
            pbft::Output::Stable(_) | pbft::Output::Diverged { .. } => {
                effects.push(Effect::Told(output));
            }
        }
    }

    /// Signs and stores this member's view-change message, if it has left a view.
    pub(super) fn sign_view_change(&mut self) {
        let pbft = self.council.pbft();
        let Some(own) = pbft.view_change().filter(|it| it.view == pbft.view()) else { return };
        if let Some(proofs) = self.vault.proofs(own) {
            let signed = self.signer.view_change(own.clone(), proofs);
            // It may be stored already, because the machine makes the same message each time.
            let _ = self.vault.keep_view_change(&Arc::new(signed));
        }
    }

    /// Signs and stores the new-view message, if this member is the primary and has just begun a view. This
    /// comes before the first write of the step. That write may be a full image, which already says that the
    /// view has begun, and no later write may survive a crash.
    fn sign_new_view(&mut self) {
        let pbft = self.council.pbft();
        let view = pbft.view();
        let is_signed = self.vault.new_view().is_some_and(|it| it.view >= view);
        if pbft.primary() != self.me || !pbft.is_active() || view == View::ZERO || is_signed {
            return;
        }
        self.sign_view_change();
        let pbft = self.council.pbft();
        let chosen = pbft.chosen().map(|(slot, _)| self.vault.view_change(*slot).map(|it| &**it));
        // All view-change messages must be there. Others would reject an incomplete new-view message, and so
        // would this member after a restart.
        let chosen: Option<Vec<_>> = chosen.collect();
        if let Some(signed) = chosen.and_then(|it| self.signer.new_view(view, it)) {
            // Not refused, because only this member can begin this view.
            let _ = self.vault.keep_new_view(Arc::new(signed));
        }
    }

    /// The signatures to store with a write.
    fn proof_of(&mut self, write: &Write) -> Proof {
        match write {
            Write::Prepared(prepared) => {
                let held = self.vault.hold(prepared).or_else(|| {
                    // A full image contains the state at the end of the step. A certificate in it may include
                    // this member's own vote, which is signed only when its output is performed. So sign the
                    // vote here.
                    let own = self.signer.message(Message::Vote(prepared.vote()));
                    let _ = self.vault.keep(&own);
                    self.vault.hold(prepared)
                });
                held.map_or(Proof::None, |it| Proof::Some(it.certificate))
            }
            Write::Stable(stable) => {
                self.vault.hold_stable(stable).map_or(Proof::None, |it| Proof::Some(it.certificate))
            }
            Write::Entered { view, .. } => {
                let new_view = self.vault.new_view().filter(|it| it.view == *view);
                new_view.map_or(Proof::None, |it| Proof::NewView(Box::new((***it).clone())))
            }
            Write::Accepted { .. } | Write::Left { .. } => Proof::None,
        }
    }

    /// Removes what was needed only below the new stable checkpoint.
    fn drop_old(&mut self) {
        let low = self.council.pbft().stable().checkpoint.index;
        self.verifier.forget_former_keys(low);
        self.payloads.retain(|it, (at, _)| *at > low || is_needed(&self.council, *it));
        self.requests.retain(|_, (name, _)| self.council.is_waiting(*name));
        // A member that fetches a state may take longer than until the next checkpoint is stable.
        let former = self.states.range(..low).next_back().map_or(low, |it| *it.0);
        let sent = self.served.values().filter_map(|it| it.state).map(|it| it.0);
        let sent: SortedSet<_> = sent.collect();
        self.states.retain(|index, _| *index >= former || sent.contains(index));
    }

    /// The full image for the log. Only valid between two steps, or when the last one has made a checkpoint
    /// stable.
    pub(super) fn image(&mut self) -> Vec<Entry> {
        self.logged = 0;
        let writes: Vec<_> = self.council.pbft().image().collect();
        let payloads = self.payloads.values().cloned();
        let mut image: Vec<_> = payloads.map(|(at, bytes)| Entry::Payload(at, bytes)).collect();
        image.push(self.keys_entry());
        image.push(Entry::Executed(self.executed.all()));
        for write in writes {
            let proof = self.proof_of(&write);
            image.push(Entry::Write(write, proof));
        }
        image
    }

    /// Stores a state here and on the disk. A member that lacks the state of the stable checkpoint fetches it
    /// from another member, and cannot move its window before.
    pub(super) fn keep_state(
        &mut self,
        checkpoint: Checkpoint,
        bytes: Vec<u8>,
        effects: &mut Vec<Effect>,
    ) {
        let state = self.council.state();
        let appends =
            state.council().is_some() && state.rules_number().is_some_and(|it| it.number() >= 7);
        self.appends.store(appends, Ordering::Relaxed);
        // A restart begins from this state, which does not name the requests.
        let executed = self.executed.take_unsaved();
        if !executed.is_empty() {
            effects.push(Effect::Disk(Task::write(None, &[Entry::Executed(executed)])));
        }
        let from = self.council.pbft().stable().checkpoint.index;
        effects.push(Effect::Disk(Task::State { checkpoint, bytes: bytes.clone(), from }));
        self.states.insert(checkpoint.index, (checkpoint, bytes));
    }
}

/// Encodes an answer with the name of its request. A client of the first release decodes the answer and ignores
/// the rest.
pub(super) fn bind<T: Serialize>(answer: &T, name: Digest) -> postcard::Result<Vec<u8>> {
    let mut bytes = postcard::to_stdvec(answer)?;
    bytes.extend_from_slice(name.bytes());
    Ok(bytes)
}

/// Whether a payload must be kept. The machine votes only for payloads that are here, whoever proposes them
/// again. And a member may claim one that was voted for in an earlier view, when no other member has it any
/// more.
pub(super) fn is_needed<S: Service>(council: &Council<S>, it: Digest) -> bool {
    let pbft = council.pbft();
    council.payload(it).is_some() || pbft.works_on(it) || !pbft.claimants(it).is_empty()
}

/// Removes the oldest long replies, until the others take at most `most` bytes. For the client of a removed
/// one it is as if the reply had been lost.
fn forget(replies: &mut SortedMap<ClientId, Arc<Reply>>, most: usize) {
    let of = |it: &Arc<Reply>| (it.entry, it.client, it.result.len());
    let mut long: Vec<_> = replies.values().map(of).filter(|it| it.2 > LONG).collect();
    long.sort_unstable();
    let mut kept = 0_usize;
    for (_, client, length) in long.into_iter().rev() {
        kept = kept.saturating_add(length);
        if kept > most {
            replies.remove(&client);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signing::Signature;
    use quorate::hlc::Stamp;
    use quorate::id::{EntryId, Index, Slot, Term};

    #[test]
    fn the_newest_long_replies_are_kept_and_all_short_ones() {
        let reply = |(nth, length): (u64, usize)| {
            let mut result = quorate::bounded::List::new();
            result.extend(&vec![0; length]).unwrap();
            let reply = Reply {
                from: Slot::new(0),
                client: ClientId::new(9 - nth),
                sequence: 1,
                entry: EntryId::new(Term::ZERO, Index::new(nth)),
                stamp: Stamp::ZERO,
                result,
                is_stale: false,
                signature: Signature::from_bytes(&[0; 64]),
            };
            (reply.client, Arc::new(reply))
        };
        let said = [(1, LONG), (2, 9_000), (3, 9_000), (4, LONG), (5, 9_000)];
        let mut replies = said.map(reply).into_iter().collect();
        forget(&mut replies, 18_000);
        let kept: Vec<_> = replies.values().map(|it| it.entry.index.number()).collect();
        assert_eq!(kept, [5, 4, 3, 1]);
    }
}
