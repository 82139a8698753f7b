//! What a [`CouncilMember`](super::CouncilMember) needs of its host: keys, encodings, a network and a disk.

use super::LastRequest;
use crate::bounded::List;
use crate::certificates::{
    Accusation, Certificate, Sign, Signed, SignedNewView, SignedStable, SignedViewChange,
};
use crate::council::{Batch, Council, Request};
use crate::event::Event;
use crate::id::{ClientId, Digest, Index, Members, Slot};
use crate::limits::{MOST, PAYLOAD};
use crate::membership::detector;
use crate::pbft::{self, Checkpoint, Message, Receipt, Write};
use crate::state_machine::StateMachine;
use crate::time::Now;

/// The signed requests of one position, as they are hashed, stored and sent.
pub type PayloadBytes = List<u8, PAYLOAD>;

/// A request with its client's signature, in the host's form.
pub trait SignedRequest: Clone + PartialEq {
    /// Its client, and its sequence number.
    fn number(&self) -> (ClientId, u64);

    /// At least as many bytes as it takes in a payload.
    fn weight(&self) -> usize;

    /// The payload with these requests.
    fn encode_all(all: &[&Self]) -> Option<PayloadBytes>;

    /// The requests of a payload that was checked.
    fn decode_all(payload: &[u8]) -> impl Iterator<Item = Self>;
}

/// A request whose signature is valid.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct CheckedRequest<C, Q> {
    /// The digest by which the machine knows it.
    pub name: Digest,
    /// The request as its client has signed it.
    pub signed: Q,
    /// The request in the form that the machine accepts.
    pub request: Request<C>,
}

/// The requests of a payload, with their names.
pub struct Decoded<C> {
    pub(super) names: List<Digest, { MOST.batch }>,
    pub(super) requests: Batch<C>,
}

/// The host must have refused a payload with more requests than a batch has.
impl<C> FromIterator<(Digest, Request<C>)> for Decoded<C> {
    fn from_iter<I: IntoIterator<Item = (Digest, Request<C>)>>(all: I) -> Self {
        let mut names = List::new();
        let requests = List::first_of(
            all.into_iter().map_while(|(name, it)| names.push(name).ok().map(|()| it)),
        );
        Self { names, requests }
    }
}

/// A payload that has its digest.
pub struct Payload<'a, C> {
    /// The digest.
    pub digest: Digest,
    /// The bytes.
    pub bytes: &'a [u8],
    /// The requests.
    pub decoded: Decoded<C>,
    /// Whether all their signatures are valid, by the keys that this member knows.
    pub is_signed: bool,
}

/// A packet between members.
pub enum Packet<'a, P, Q> {
    /// A vote, checkpoint or status message. A proposal comes with its payload.
    Message(&'a Signed<Message, P>, Option<&'a [u8]>),
    /// A view-change message.
    ViewChange(&'a SignedViewChange<P>),
    /// A new-view message.
    NewView(&'a SignedNewView<P>),
    /// The proof of a stable checkpoint.
    Stable(&'a SignedStable<P>),
    /// A client's request, forwarded.
    Request(&'a Q),
    /// Asks for the payload with this digest, or for the [part](super::Part) of a state that it names.
    NeedPayload(Digest),
    /// The answer to that. Its bytes are both slices, one after the other.
    Payload(Digest, [&'a [u8]; 2]),
    /// Asks for the state of this checkpoint.
    NeedState(Checkpoint),
    /// That state.
    State(Checkpoint, &'a [u8]),
    /// A ping or pong of the failure detector.
    Detector(detector::Message),
}

/// A part of a write to the log.
pub enum Record<'a, P> {
    /// The records that follow in this write replace all earlier ones.
    Image,
    /// A write of the machine, with the signatures that prove it.
    Write(Write, Option<Certificate<P>>, Option<&'a SignedNewView<P>>),
    /// A payload, and the position at which it was proposed.
    Payload(Index, &'a [u8]),
    /// The last executed requests of some clients.
    Executed(&'a [LastRequest]),
}

/// How many bytes travel together. All members must have the same.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Sizes {
    /// Of a payload. The longest request must fit.
    pub payload: usize,
    /// Of a part of a state. A longer state is sent in parts.
    pub part: usize,
    /// Of a state for a member that takes no parts.
    pub whole: usize,
}

/// The host of a member whose proofs are `P`, and whose signed requests are `Q`.
pub trait Host<S: StateMachine, P: Clone, Q> {
    /// The member's key.
    fn signer(&self) -> &impl Sign<P>;
    /// The digest by which the machine knows a request. It does not cover the signature.
    fn name_of(&self, request: &Q) -> Digest;
    /// The digest of a payload.
    fn payload_digest(&self, bytes: &[u8]) -> Digest;
    /// The digest of a state.
    fn state_digest(&self, bytes: &[u8]) -> Digest;
    /// Decodes a payload that was checked before.
    fn decode(&self, payload: &[u8]) -> Option<Decoded<S::Command>>;

    /// Sends a packet, which may be lost.
    fn send(&mut self, to: Members, packet: Packet<'_, P, Q>);
    /// Adds a record to the next write.
    fn record(&mut self, record: Record<'_, P>);
    /// Writes these records, all or none. The machine gets the receipt when they are durable.
    fn write(&mut self, receipt: Option<Receipt>);
    /// Stores a state. The machine gets the checkpoint when that is durable.
    fn store(&mut self, council: &Council<S>, checkpoint: Checkpoint, state: &[u8]);
    /// The same for a host that stores only what has changed. `former` is the newest state that the member holds.
    fn store_after(
        &mut self,
        _former: Option<(Checkpoint, &[u8])>,
        council: &Council<S>,
        checkpoint: Checkpoint,
        state: &[u8],
    ) {
        self.store(council, checkpoint, state);
    }
    /// Whether a restart also gets the [`Record::Executed`] from before a [`Record::Image`], so that an image need not repeat them.
    fn keeps_executed(&self, _: &S) -> bool {
        false
    }

    /// Answers a client's last request, which has this name.
    fn answer(&mut self, council: &Council<S>, client: ClientId, name: Digest);
    /// Tells a client that this member has no answer. `last` is the number of the client's last executed request. A void request was not
    /// executed, and never will be.
    fn refuse(
        &mut self,
        now: Now,
        council: &Council<S>,
        it: &CheckedRequest<S::Command, Q>,
        last: u64,
        is_void: bool,
    );
    /// Sends the reply to a request again, if the host has kept it. Returns whether it did.
    fn repeat(&mut self, _: &CheckedRequest<S::Command, Q>, _is_last: bool) -> bool {
        false
    }
    /// The present step has executed this request.
    fn executed(&mut self, _: &Council<S>, _name: Digest, _: Q) {}
    /// Without an allocator: outputs of a step may be lost. The host must act as if it had crashed.
    fn overflowed(&mut self) {}

    /// The host has all outputs of a step.
    fn stepped(&mut self, _: &Council<S>) {}

    /// Whether the request with this number can have no effect any more, so that no member orders it.
    fn is_outdated(&self, state: &S, client: ClientId, sequence: u64) -> bool;
    /// Whether a primary puts no other request before one of this client in a batch. That one could end the council, and the rest of the
    /// batch would be executed on the state of the next.
    fn begins_batch(&self, _: ClientId) -> bool {
        false
    }
    /// As [`Witness::has_voted`](super::Witness::has_voted).
    fn has_voted(&self, member: Slot) -> bool;
    /// The window now begins at this position.
    fn window_moved(&mut self, _: Index) {}
    /// Reports that a member lies.
    fn accuse(&mut self, accusation: Accusation<P>);
    /// Reports a change that matters to operators.
    fn tell(&mut self, _: pbft::Output) {}
    /// Reports an event of the machine.
    fn event(&mut self, event: Event);
}
