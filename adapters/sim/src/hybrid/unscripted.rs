//! Lies without a script: a liar sends any message that any member has sent, at any time, with any field changed.

use super::coverage::Mark;
use super::group::HybridGroup;
use super::member::{Packet, Request};
use crate::mutation::mutated;
use quorate::council::Work;
use quorate::group::{Checkpoint, Decree, Fetch, Segment, client_of};
use quorate::id::{Members, Slot, View};
use quorate::pbft;
use quorate::replica::{Entry, Header};
use serde::{Deserialize, Serialize};
use std::hash::Hash;
use std::mem::discriminant;
use std::rc::Rc;

/// What a member can say. The last three contain signatures of other members, which a liar can only copy.
#[derive(Clone, Serialize, Deserialize)]
enum Claim {
    Raft(Header, Vec<Entry<u64>>),
    Fetch(Fetch),
    Segment(Segment, Vec<Entry<u64>>),
    StateWanted(Checkpoint),
    State(Vec<u8>),
    Vote(pbft::Message),
    Decree(u64, Decree<u64>),
    ViewChange(pbft::ViewChange),
    NewView(View, Vec<(Slot, pbft::ViewChange)>),
    Stable(pbft::Stable),
}

impl Claim {
    fn of(packet: &Packet) -> Option<Self> {
        Some(match packet.clone() {
            Packet::Raft(header, entries) => Self::Raft(header, entries),
            Packet::Fetch(it) => Self::Fetch(it),
            Packet::Segment(it, entries) => Self::Segment(it, entries),
            Packet::StateWanted(it) => Self::StateWanted(it),
            Packet::State(it) => Self::State(it),
            Packet::Vote(it, _) => Self::Vote(it),
            Packet::Request(Request { sequence, work: Work::Command(it), .. }) => {
                Self::Decree(sequence, it)
            }
            Packet::ViewChange(it) => Self::ViewChange(it),
            Packet::NewView(view, changes) => Self::NewView(view, changes),
            Packet::Stable(it) => Self::Stable(it),
            _ => return None,
        })
    }
}

/// The parts of a packet that need the signatures of members that are not among these liars, as hashes.
fn signed_parts(packet: &Packet, liars: Members) -> Vec<u64> {
    let certificates = |it: &pbft::ViewChange| -> Vec<_> {
        it.claims.iter().map(|it| hash(1, it)).chain([hash(2, &it.stable)]).collect()
    };
    match packet {
        Packet::Stable(it) => vec![hash(2, it)],
        Packet::ViewChange(it) => certificates(it),
        Packet::NewView(_, changes) => {
            let of_others = changes.iter().filter(|it| !liars.contains(it.0)).map(|it| hash(3, it));
            changes.iter().flat_map(|it| certificates(&it.1)).chain(of_others).collect()
        }
        _ => Vec::new(),
    }
}

/// A number for the kind of a packet.
fn kind_of(packet: &Packet) -> u64 {
    let kind = |inner: &dyn Fn(u64) -> u64| inner(hash(0, &discriminant(packet)));
    match packet {
        Packet::Raft(header, entries) => {
            kind(&|it| hash(it, &(discriminant(&header.message), entries.is_empty())))
        }
        Packet::Vote(message, _) => kind(&|it| hash(it, &discriminant(message))),
        Packet::Request(Request { work: Work::Command(decree), .. }) => {
            kind(&|it| hash(it, &discriminant(decree)))
        }
        _ => kind(&|it| it),
    }
}

fn hash(before: u64, value: &impl Hash) -> u64 {
    crate::swarm::hash::fold(before, value)
}

impl HybridGroup {
    /// The liars learn of a packet that a correct member sends to anyone.
    pub(super) fn overhear(&mut self, packet: &Rc<Packet>) {
        if self.liars.is_empty() || self.lies.are_over {
            return;
        }
        self.lies.signed.extend(signed_parts(packet, self.liars));
        self.lies.overheard.add(kind_of(packet), packet, &mut self.world.rng);
    }

    /// A packet that the liars remember: most often the newest of its kind.
    fn remembered(&mut self, kind: Option<u64>) -> Option<Rc<Packet>> {
        self.lies.overheard.any(kind, &mut self.world.rng)
    }

    /// The packet in the name of a liar, most often with changes.
    pub(super) fn falsified(&mut self, by: Slot, packet: &Packet) -> Option<Packet> {
        let mut claim = Claim::of(packet)?;
        if self.world.rng.below(8) > 0 {
            let other = self.remembered(Some(kind_of(packet))).and_then(|it| Claim::of(&it));
            claim = mutated(&claim, other.as_ref().unwrap_or(&claim), &mut self.world.rng)?;
        }
        self.marks.hit(Mark::Lied);
        self.oracle.has_false_doubt |= self.believes_wall_clocks()
            && matches!(&claim, Claim::Decree(_, Decree::AnnotatedReport { notes, .. } | Decree::ReportForRequests { notes, .. }) if notes.is_in_doubt);
        let lie = match claim {
            Claim::ViewChange(it) => Packet::ViewChange(it),
            Claim::NewView(view, changes) => Packet::NewView(view, changes),
            Claim::Stable(it) => Packet::Stable(it),
            Claim::Raft(header, entries) => Packet::Raft(header, entries),
            Claim::Fetch(it) => Packet::Fetch(it),
            Claim::Segment(it, entries) => Packet::Segment(it, entries),
            Claim::StateWanted(it) => Packet::StateWanted(it),
            Claim::State(it) => Packet::State(it),
            Claim::Vote(it @ pbft::Message::Vote(vote)) => {
                Packet::Vote(it, self.payloads.get(&vote.value.digest).cloned())
            }
            Claim::Vote(it) => Packet::Vote(it, None),
            Claim::Decree(sequence, it) => Packet::Request(Request {
                client: client_of(by),
                sequence,
                work: Work::Command(it),
            }),
        };
        self.can_sign(by, &lie).then_some(lie)
    }

    /// Whether the liars have all signatures in a packet. Those of one council do not count in the next.
    fn can_sign(&self, by: Slot, lie: &Packet) -> bool {
        let process = self.all[by.position()].process.as_ref();
        if let Packet::NewView(view, _) = lie
            && process.is_none_or(|it| it.council.pbft().primary_of(*view) != by)
        {
            return false;
        }
        let is_known = |it: &u64| self.oracle.generation() == 0 && self.lies.signed.contains(it);
        signed_parts(lie, self.liars).iter().all(is_known)
    }

    /// A liar sends something that it has overheard.
    pub(super) fn invent(&mut self) {
        let nth = self.world.rng.below(self.liars.len().max(1) as u64) as usize;
        let Some(from) = self.liars.iter().nth(nth).filter(|_| !self.lies.are_over) else { return };
        if let Some(packet) = self.remembered(None) {
            self.spread(from, &packet);
        }
    }

    /// A liar changes a packet, and sends it to one member or to all.
    pub(super) fn spread(&mut self, from: Slot, packet: &Packet) {
        let Some(lie) = self.falsified(from, packet).map(Rc::new) else { return };
        let others = self.members.without(from);
        let only = self.world.rng.below(2 * others.len() as u64) as usize;
        for (nth, to) in others.iter().enumerate() {
            if nth == only || only >= others.len() {
                self.send(from, to, Rc::clone(&lie));
            }
        }
    }
}
