//! A host whose signatures are empty, and whose disk is durable at once.

use quorate::__private::certificates::{
    Accusation, Name, Sign, Signed, SignedNewView, SignedStable, SignedViewChange,
};
use quorate::__private::council::{
    CheckedRequest, Decoded, Host, Packet, PayloadBytes, Record, SignedRequest,
};
use quorate::codec::{Codec, Malformed, NoRoom, Sink, digest};
use quorate::council::{Council, Request, Work};
use quorate::id::{ClientId, Digest, Members, Slot};
use quorate::membership::detector;
use quorate::pbft::{Checkpoint, Message, Receipt, Statement};
use quorate::time::Now;
use quorate::{Event, Position, StateMachine};
use std::collections::VecDeque;

/// The length of a state.
pub(super) const BALLAST: usize = 100_000;

/// Answers a command with that command.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Echo {
    history: u64,
}

impl StateMachine for Echo {
    type Command = u64;
    type Response = u64;

    fn apply(&mut self, at: Position, command: &u64) -> u64 {
        self.history = digest(format!("{} {command} {at:?}", self.history).as_bytes());
        *command
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.history.encode(sink)?;
        sink.put(&vec![7; BALLAST])
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        self.history = Codec::decode(&mut bytes)?;
        Ok(())
    }
}

pub(super) fn hash(bytes: &[u8]) -> Digest {
    let words = [digest(bytes).to_le_bytes(); 4];
    Digest::new(words.as_flattened().try_into().unwrap())
}

/// A request whose command is its number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Order {
    pub(super) client: u8,
    pub(super) sequence: u8,
}

impl Order {
    pub(super) fn name(self) -> Digest {
        hash(&[0, self.client, self.sequence])
    }

    pub(super) fn checked(self) -> CheckedRequest<u64, Self> {
        let (client, sequence) = self.number();
        let request = Request { client, sequence, work: Work::Command(sequence) };
        CheckedRequest { name: self.name(), signed: self, request }
    }
}

impl SignedRequest for Order {
    fn number(&self) -> (ClientId, u64) {
        (ClientId::new(self.client.into()), self.sequence.into())
    }

    fn weight(&self) -> usize {
        2
    }

    fn encode_all(all: &[&Self]) -> Option<PayloadBytes> {
        let mut bytes = PayloadBytes::new();
        all.iter().for_each(|it| bytes.put(&[it.client, it.sequence]).unwrap());
        Some(bytes)
    }

    fn decode_all(payload: &[u8]) -> impl Iterator<Item = Self> {
        payload.chunks(2).map(|it| Self { client: it[0], sequence: it[1] })
    }
}

pub(super) fn decode(payload: &[u8]) -> Decoded<u64> {
    Order::decode_all(payload).map(|it| (it.name(), it.checked().request)).collect()
}

/// What a member gets next.
#[derive(Clone)]
pub(super) enum Mail {
    Message(Signed<Message, ()>, Option<Vec<u8>>),
    ViewChange(Box<SignedViewChange<()>>),
    NewView(Box<SignedNewView<()>>),
    Stable(SignedStable<()>),
    Request(Order),
    NeedPayload(Digest),
    Payload(Digest, Vec<u8>),
    NeedState(Checkpoint),
    State(Checkpoint, Vec<u8>),
    Detector(detector::Message),
    Persisted(Receipt),
    Stored(Checkpoint),
}

/// What a member has told a client about the request with a name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Said {
    Answer { name: Digest, response: u64 },
    Void,
    Unknown,
}

pub(super) struct Desk {
    pub(super) me: Slot,
    pub(super) outbox: VecDeque<(Slot, Mail)>,
    pub(super) said: Vec<Said>,
}

impl Name for Desk {
    fn name(&self, statement: &Statement<'_>, from: Slot) -> Digest {
        hash(format!("{statement:?} {from:?}").as_bytes())
    }
}

impl Sign<()> for Desk {
    fn slot(&self) -> Slot {
        self.me
    }

    fn sign(&self, _: &Statement<'_>) {}
}

impl Host<Echo, (), Order> for Desk {
    fn signer(&self) -> &impl Sign<()> {
        self
    }

    fn name_of(&self, request: &Order) -> Digest {
        request.name()
    }

    fn payload_digest(&self, bytes: &[u8]) -> Digest {
        hash(bytes)
    }

    fn state_digest(&self, bytes: &[u8]) -> Digest {
        hash(bytes)
    }

    fn decode(&self, payload: &[u8]) -> Option<Decoded<u64>> {
        Some(decode(payload))
    }

    fn send(&mut self, to: Members, packet: Packet<'_, (), Order>) {
        let mail = match packet {
            Packet::Message(it, payload) => Mail::Message(*it, payload.map(Vec::from)),
            Packet::ViewChange(it) => Mail::ViewChange(Box::new(it.clone())),
            Packet::NewView(it) => Mail::NewView(Box::new(it.clone())),
            Packet::Stable(it) => Mail::Stable(it.clone()),
            Packet::Request(it) => Mail::Request(*it),
            Packet::NeedPayload(it) => Mail::NeedPayload(it),
            Packet::Payload(it, bytes) => Mail::Payload(it, bytes.concat()),
            Packet::NeedState(it) => Mail::NeedState(it),
            Packet::State(it, bytes) => Mail::State(it, bytes.to_vec()),
            Packet::Detector(it) => Mail::Detector(it),
        };
        self.outbox.extend(to.iter().map(|to| (to, mail.clone())));
    }

    fn record(&mut self, _: Record<'_, ()>) {}

    fn write(&mut self, receipt: Option<Receipt>) {
        self.outbox.extend(receipt.map(|it| (self.me, Mail::Persisted(it))));
    }

    fn store(&mut self, _: &Council<Echo>, checkpoint: Checkpoint, _: &[u8]) {
        self.outbox.push_back((self.me, Mail::Stored(checkpoint)));
    }

    fn answer(&mut self, council: &Council<Echo>, client: ClientId, name: Digest) {
        let response = council.answer(client).unwrap().response.unwrap();
        self.said.push(Said::Answer { name, response });
    }

    fn refuse(
        &mut self,
        _: Now,
        _: &Council<Echo>,
        _: &CheckedRequest<u64, Order>,
        _: u64,
        is_void: bool,
    ) {
        self.said.push(if is_void { Said::Void } else { Said::Unknown });
    }

    fn is_outdated(&self, _: &Echo, _: ClientId, _: u64) -> bool {
        false
    }

    fn has_voted(&self, _: Slot) -> bool {
        false
    }

    fn accuse(&mut self, _: Accusation<()>) {
        panic!("no member lies");
    }

    fn event(&mut self, _: Event) {}
}
