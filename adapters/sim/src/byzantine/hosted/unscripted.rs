//! Lies without a script: a liar sends any packet that a member or a client has sent, at any time, with any field changed.
//! Clients that keep to no rule sign the requests that it changes.

use super::super::coverage::Mark;
use super::super::habits::{Treatment, almost_a_timeout, kind_of_message, receivers};
use super::clients::{CLIENTS, ROGUES, client_keys};
use super::group::HostedGroup;
use super::oracle::command;
use super::signatures::Signatures;
use crate::choices::Choices;
use crate::mutation::mutated;
use crate::swarm::hash::fold;
use quorate::id::{ClientId, Digest, Members, Slot, View};
use quorate::pbft::{Message, Stable, ViewChange};
use quorate::state_machine::Position;
use quorate_host::group::council::{Asked, Packet};
use quorate_host::signing::{Reply, Request, Signer, Verifier, payload_digest};
use serde::{Deserialize, Serialize};
use std::mem::discriminant;
use std::sync::Arc;

/// The beginning of each digest that names a part of a state.
const PART_MARK: &[u8] = b"stateprt";
/// The length of each part but the last.
const PART: usize = 512 << 10;

/// What a packet says, without the signatures of members.
#[derive(Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "a signature has room for a path")]
enum Claim {
    Message(Message, Option<Vec<Request>>),
    ViewChange(ViewChange),
    NewView(View, Vec<(Slot, ViewChange)>),
    Stable(Stable),
    Request(u64, Vec<u8>),
    /// Any packet with all its fields. A change breaks its signatures.
    Whole(Packet),
}

impl Claim {
    fn of(packet: &Packet) -> Self {
        match packet {
            Packet::Message(it, payload) => {
                Self::Message(it.what, payload.as_deref().and_then(Request::read_all))
            }
            Packet::ViewChange(it) => Self::ViewChange(it.change.what.clone()),
            Packet::NewView(it) => Self::NewView(it.view, it.changes.to_vec()),
            Packet::Stable(it) => Self::Stable(it.stable),
            Packet::Request(it) => Self::Request(it.sequence, it.command.to_vec()),
            _ => Self::Whole(packet.clone()),
        }
    }
}

pub(crate) fn kind_of(packet: &Packet) -> u64 {
    match packet {
        Packet::Message(it, payload) => kind_of_message(&it.what, payload.is_some()),
        _ => fold(0, &discriminant(packet)),
    }
}

/// A packet with changes.
pub(crate) enum Forged {
    Packet(Box<Packet>),
    /// The number and the bytes of a request, which needs the key of a client.
    Request(u64, Vec<u8>),
}

/// Changes a packet, maybe with parts of another one. The liar adds all signatures that it can make or has overheard.
pub(crate) fn forge(
    (packet, other): (&Packet, Option<&Packet>),
    (by, signer, verifier): (Slot, &Signer, &Verifier),
    known: &Signatures,
    rng: &mut Choices,
) -> Option<Forged> {
    let is_whole = rng.below(16) == 0;
    let [claim, other] = [packet, other.unwrap_or(packet)]
        .map(|it| if is_whole { Claim::Whole(it.clone()) } else { Claim::of(it) });
    let claim = mutated(&claim, &other, rng)?;
    Some(Forged::Packet(Box::new(match claim {
        Claim::Message(mut message, requests) => {
            let payload = requests.and_then(|it| Request::write_all(&it));
            if let (Message::Vote(vote), Some(payload)) = (&mut message, &payload)
                && rng.below(8) > 0
            {
                vote.value.digest = payload_digest(payload);
            }
            Packet::Message(*signer.message(message), payload)
        }
        Claim::ViewChange(it) => Packet::ViewChange(Box::new(known.change(signer, by, it))),
        Claim::NewView(view, changes) => {
            let new_view = known.new_view(signer, verifier, view, changes)?;
            Packet::NewView(Box::new(new_view))
        }
        Claim::Stable(it) => Packet::Stable(known.stable(signer, it)),
        Claim::Request(sequence, bytes) => return Some(Forged::Request(sequence, bytes)),
        Claim::Whole(it) => it,
    })))
}

impl HostedGroup {
    /// The liars learn of a packet that a member or a client sends to anyone.
    pub(super) fn overhear(&mut self, from: Slot, packet: &Arc<Packet>) {
        if self.habits.is_none() {
            return;
        }
        self.overheard.add(kind_of(packet), packet, &mut self.world.rng);
        self.signatures.collect(packet);
        if let Packet::NeedPayload(name) = **packet
            && name.bytes().starts_with(PART_MARK)
        {
            self.send_piece(from, name);
        }
    }

    /// A liar answers the request for a part of a state: with one byte of a state, with all of it, or with a part of a state
    /// that has no end. It answers at once or just before a timeout.
    fn send_piece(&mut self, to: Slot, name: Digest) {
        let nth = self.world.rng.below(2 * self.liars.len() as u64) as usize;
        let Some(from) = self.liars.keys().nth(nth).copied() else { return };
        if from == to || self.dead == Some(from) {
            return;
        }
        let kind = fold(0, &discriminant(&Packet::State(self.configs[0].machine(0).floor, vec![])));
        let state = match self.overheard.any(Some(kind), &mut self.world.rng).as_deref() {
            Some(Packet::State(_, bytes)) => bytes.clone(),
            _ => vec![0; 2],
        };
        let (length, piece) = match self.world.rng.below(3) {
            0 => (state.len(), state.into_iter().take(1).collect()),
            1 => (state.len(), state),
            _ => (64 * PART, vec![0; PART]),
        };
        let packet = Packet::Payload(name, [&(length as u64).to_le_bytes()[..], &piece].concat());
        let delay = self.world.rng.below(2) * almost_a_timeout(&mut self.world.rng);
        self.send_lie(from, Members::only(to), Some(packet), delay);
    }

    /// If the sender is a liar, it changes or delays a packet of its host for some receivers. Returns the other receivers.
    pub(super) fn improvise(&mut self, from: Slot, to: Members, packet: &Packet) -> Members {
        let Some(habits) = self.habits.filter(|_| self.liars.contains_key(&from)) else {
            return to;
        };
        let (lie, delay) = match habits.treat(&mut self.world.rng) {
            Treatment::True => return to,
            Treatment::Changed => (self.falsified(from, packet), 0),
            Treatment::Late(delay) => (Some(packet.clone()), delay),
        };
        let some = receivers(to.without(from), &mut self.world.rng);
        self.send_lie(from, some, lie, delay);
        to.minus(some)
    }

    /// A liar sends packets that it has overheard, most often with changes.
    pub(super) fn invent(&mut self, from: Slot) {
        for _ in 0..self.habits.map_or(0, |it| it.inventions(&mut self.world.rng)) {
            let Some(packet) = self.overheard.any(None, &mut self.world.rng) else { break };
            let is_replay = self.world.rng.below(8) == 0;
            let lie =
                if is_replay { Some((*packet).clone()) } else { self.falsified(from, &packet) };
            let to = receivers(self.members.without(from), &mut self.world.rng);
            self.send_lie(from, to, lie, 0);
        }
    }

    fn send_lie(&mut self, from: Slot, to: Members, lie: Option<Packet>, delay: u64) {
        self.marks.hit(Mark::Lied);
        let Some(lie) = lie.map(Arc::new) else { return };
        // A request can also arrive on a connection of a client.
        let is_of_client = matches!(*lie, Packet::Request(_)) && self.world.rng.below(2) == 0;
        for to in to.iter() {
            self.transmit(if is_of_client { to } else { from }, to, &lie, delay);
        }
    }

    /// The packet with changes, with all signatures that the liar can make or has overheard.
    fn falsified(&mut self, by: Slot, packet: &Packet) -> Option<Packet> {
        let other = self.overheard.any(Some(kind_of(packet)), &mut self.world.rng);
        let liar = (by, self.signers.get(&by)?, &self.verifier);
        match forge((packet, other.as_deref()), liar, &self.signatures, &mut self.world.rng)? {
            Forged::Packet(it) => Some(*it),
            Forged::Request(sequence, bytes) => {
                Some(Packet::Request(Box::new(self.rogue_request(sequence, bytes)?)))
            }
        }
    }

    /// A request of a client that keeps to no rule. Its command follows from its number, so that H3 holds for it too.
    fn rogue_request(&mut self, sequence: u64, mut bytes: Vec<u8>) -> Option<Request> {
        let client = CLIENTS + self.world.rng.below(ROGUES);
        if let Ok(Asked::<u64, ()>::Command(_)) = postcard::from_bytes(&bytes) {
            let what = command(client, fold(1, &sequence) >> 18, self.world.rng.below(2));
            self.oracle.asks(what);
            bytes = Asked::<u64, ()>::Command(what).to_bytes()?;
        }
        let scope = self.configs[0].scope(&self.configs[0].roll().ok()?);
        Request::sign(&client_keys(client), &scope, ClientId::new(client), sequence, &bytes)
    }

    /// What a liar without a script answers a client instead of the truth.
    pub(super) fn false_reply(&mut self, from: Slot, reply: &Reply) -> Option<Reply> {
        let (habits, signer) = (self.habits?, self.signers.get(&from)?);
        let Treatment::Changed = habits.treat(&mut self.world.rng) else { return None };
        let said = (reply.sequence, reply.entry, reply.stamp, reply.result.to_vec());
        let (sequence, entry, stamp, result) = mutated(&said, &said, &mut self.world.rng)?;
        signer.reply(reply.client, sequence, Position { entry, stamp }, &result, false)
    }
}
