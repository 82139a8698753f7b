//! Turns what the core's member does into our packets and records.

use super::replies::Replies;
use super::{Effect, Sifted};
use crate::group::council::wire::{Packet, Refusal, Understood, recall};
use crate::observer::EventLog;
use crate::service::Service;
use crate::signing::deferred::Deferring;
use crate::signing::{self, Accusation, Request, Signature, Signer, Verifier};
use crate::storage::council::{Entry, Proof, Task};
use quorate::__private::certificates::Sign;
use quorate::__private::council::{
    self as core, CheckedRequest, Decoded, Host, PayloadBytes, Record, SignedRequest, Witness,
};
use quorate::council::Council;
use quorate::id::{ClientId, Digest, Index, Members, Slot};
use quorate::pbft::{self, Checkpoint, Message, Receipt};
use quorate::time::Now;
use std::mem::take;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// About how many bytes a request takes beside its command.
pub(super) const ABOUT_EACH: usize = 128;

/// What our host keeps beside the core's member.
pub(crate) struct Surroundings<S> {
    pub(super) signer: Arc<Signer>,
    pub(crate) key: Deferring,
    pub(super) verifier: Arc<Verifier>,
    others: Members,
    pub(crate) replies: Replies,
    pub(crate) is_outdated: fn(&S, ClientId, u64) -> bool,
    pub(super) witness: Sifted<Witness<Signature>>,
    pub(super) counters: EventLog,
    /// How often the member has sent a vote to one member that may have lacked it.
    pub(super) resent: u64,
    /// Tells the store whether states and images may be [appended](crate::storage::council).
    pub(crate) appends: Arc<AtomicBool>,
}

impl<S> Surroundings<S> {
    pub(super) fn new(signer: Signer, verifier: Verifier, others: Members) -> Self {
        let signer = Arc::new(signer);
        Self {
            replies: Replies::new(Arc::clone(&signer)),
            key: Deferring { signer: Arc::clone(&signer), defers: false },
            signer,
            verifier: Arc::new(verifier),
            others,
            is_outdated: |_, _, _| false,
            witness: Sifted::new(Witness::from_iter([])),
            counters: EventLog::default(),
            resent: 0,
            appends: Arc::default(),
        }
    }

    pub(super) fn with<'a>(&'a mut self, effects: &'a mut Vec<Effect>) -> Effects<'a, S> {
        Effects { own: self, effects, entries: Vec::new(), is_image: false }
    }

    pub(super) fn keys_entry(&self) -> Entry {
        Entry::Keys { members: self.verifier.member_keys(), former: self.verifier.former_keys() }
    }
}

pub(super) struct Effects<'a, S> {
    own: &'a mut Surroundings<S>,
    effects: &'a mut Vec<Effect>,
    /// The next write.
    entries: Vec<Entry>,
    is_image: bool,
}

pub(super) fn decoded<S: Service>(all: Vec<Understood<S>>) -> Decoded<S::Command> {
    all.into_iter().map(|it| (it.name, it.request)).collect()
}

impl SignedRequest for Request {
    fn number(&self) -> (ClientId, u64) {
        (self.client, self.sequence)
    }

    fn weight(&self) -> usize {
        self.command.len() + ABOUT_EACH
    }

    fn encode_all(all: &[&Self]) -> Option<PayloadBytes> {
        let mut bytes = PayloadBytes::new();
        bytes.extend(&crate::wire::frame::bytes_of(&all)).ok().map(|()| bytes)
    }

    fn decode_all(payload: &[u8]) -> impl Iterator<Item = Self> {
        Self::read_all(payload).unwrap_or_default().into_iter()
    }
}

impl<S: Service> Host<S, Signature, Request> for Effects<'_, S> {
    fn signer(&self) -> &impl Sign<Signature> {
        &self.own.key
    }

    fn name_of(&self, request: &Request) -> Digest {
        self.own.verifier.name_of(request)
    }

    fn payload_digest(&self, bytes: &[u8]) -> Digest {
        signing::payload_digest(bytes)
    }

    fn state_digest(&self, bytes: &[u8]) -> Digest {
        signing::state_digest(bytes)
    }

    fn decode(&self, payload: &[u8]) -> Option<Decoded<S::Command>> {
        recall::<S>(&self.own.verifier, payload).ok().map(decoded)
    }

    fn send(&mut self, to: Members, packet: core::Packet<'_, Signature, Request>) {
        let packet = match packet {
            core::Packet::Message(it, payload) => {
                self.own.resent +=
                    u64::from(matches!(it.what, Message::Vote(_)) && to != self.own.others);
                Packet::Message(*it, payload.map(<[u8]>::to_vec))
            }
            core::Packet::ViewChange(it) => Packet::ViewChange(Box::new(it.clone())),
            core::Packet::NewView(it) => Packet::NewView(Box::new(it.clone())),
            core::Packet::Stable(it) => Packet::Stable(self.own.signer.completed(it)),
            core::Packet::Request(it) => Packet::Request(Box::new(it.clone())),
            core::Packet::NeedPayload(it) => Packet::NeedPayload(it),
            core::Packet::Payload(it, bytes) => Packet::Payload(it, bytes.concat()),
            core::Packet::NeedState(it) => Packet::NeedState(it),
            core::Packet::State(it, bytes) => Packet::State(it, bytes.to_vec()),
            core::Packet::Detector(it) => Packet::Sign(it),
        };
        self.effects.push(Effect::Send(to, Arc::new(packet)));
    }

    fn record(&mut self, record: Record<'_, Signature>) {
        let entry = match record {
            Record::Image => return self.is_image = true,
            Record::Write(write, _, Some(it)) => {
                Entry::Write(write, Proof::NewView(Box::new(it.clone())))
            }
            Record::Write(write, it, None) => {
                Entry::Write(write, it.map_or(Proof::None, Proof::Some))
            }
            Record::Payload(at, bytes) => Entry::Payload(at, bytes.to_vec()),
            Record::Executed(all) => {
                self.entries.extend(self.is_image.then(|| self.own.keys_entry()));
                Entry::Executed(all.to_vec())
            }
        };
        self.entries.push(entry);
    }

    fn write(&mut self, receipt: Option<Receipt>) {
        let task = if take(&mut self.is_image) { Task::rebase } else { Task::write };
        self.effects.push(Effect::Disk(task(receipt, &take(&mut self.entries))));
    }

    fn store(&mut self, council: &Council<S>, checkpoint: Checkpoint, bytes: &[u8]) {
        let (state, from) = (council.state(), council.pbft().stable().checkpoint.index);
        let appends =
            state.council().is_some() && state.rules_number().is_some_and(|it| it.number() >= 7);
        self.own.appends.store(appends, Ordering::Relaxed);
        self.effects.push(Effect::Disk(Task::State { checkpoint, bytes: bytes.to_vec(), from }));
    }

    fn answer(&mut self, council: &Council<S>, client: ClientId, name: Digest) {
        self.own.replies.answer(council, client, name);
    }

    fn refuse(
        &mut self,
        now: Now,
        council: &Council<S>,
        it: &CheckedRequest<S::Command, Request>,
        last: u64,
        is_void: bool,
    ) {
        self.effects.extend(
            self.own
                .replies
                .at_once(now, council, (&it.signed, it.name), || Refusal { last, is_void }),
        );
    }

    fn repeat(&mut self, it: &CheckedRequest<S::Command, Request>, is_last: bool) -> bool {
        let reply = self.own.replies.kept(&it.signed, it.name, is_last);
        reply.map(|it| self.effects.push(Effect::Reply(it))).is_some()
            || !(self.own.replies.listens)(it.signed.client)
    }

    fn executed(&mut self, council: &Council<S>, name: Digest, request: Request) {
        self.own.verifier.follow_rules(council.state().rules_number());
        self.own.replies.note_executed(name, request, self.own.verifier.takes_shared());
    }

    fn stepped(&mut self, council: &Council<S>) {
        self.own.verifier.follow_rules(council.state().rules_number());
        self.own.replies.send(self.effects);
    }

    fn is_outdated(&self, state: &S, client: ClientId, sequence: u64) -> bool {
        (self.own.is_outdated)(state, client, sequence)
    }

    fn has_voted(&self, member: Slot) -> bool {
        self.own.witness.get().has_voted(member)
    }

    fn window_moved(&mut self, low: Index) {
        self.own.verifier.forget_former_keys(low);
    }

    fn accuse(&mut self, accusation: Accusation) {
        self.effects.push(Effect::Accuse(Box::new(accusation)));
    }

    fn tell(&mut self, output: pbft::Output) {
        self.effects.push(Effect::Told(output));
    }

    fn event(&mut self, event: quorate::Event) {
        self.own.counters.count_event(event);
        self.effects.push(Effect::Event(event));
    }
}
