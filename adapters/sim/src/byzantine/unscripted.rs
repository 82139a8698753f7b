//! Lies without a script: a liar sends any packet that any member has sent, at any time, with any field changed.

use super::coverage::Mark;
use super::group::ByzantineGroup;
use super::habits::{Treatment, kind_of_message, receivers};
use super::oracle::{Broken, Verdict};
use crate::mutation::mutated;
use crate::pbft::{Packet, What};
use crate::swarm::hash::fold;
use quorate::id::{Digest, Members, Slot, View};
use quorate::pbft::{Checkpoint, Message, Stable, ViewChange};
use serde::{Deserialize, Serialize};
use std::mem::discriminant;
use std::rc::Rc;

/// The form of [`What`] for serde.
#[derive(Serialize, Deserialize)]
#[serde(remote = "What")]
enum Form {
    Message(Message, bool),
    ViewChange(ViewChange),
    NewView(View, Vec<(Slot, ViewChange)>),
    Stable(Stable),
    Request(Digest),
    Need(Digest),
    Payload(Digest),
    NeedState(Checkpoint),
    State(Checkpoint),
}

#[derive(Serialize, Deserialize)]
struct Claim(#[serde(with = "Form")] What);

fn kind_of(what: &What) -> u64 {
    match what {
        What::Message(message, has_payload) => kind_of_message(message, *has_payload),
        _ => fold(0, &discriminant(what)),
    }
}

impl ByzantineGroup {
    /// The liars learn of a packet that a member sends to anyone.
    pub(super) fn overhear(&mut self, packet: &Rc<Packet>) {
        if self.habits.is_some() {
            self.overheard.add(kind_of(&packet.what), packet, &mut self.world.rng);
        }
    }

    /// A liar changes or delays a packet of its machine for some receivers. Returns the other receivers.
    pub(super) fn improvise(
        &mut self,
        at: usize,
        to: Members,
        packet: &Packet,
    ) -> Result<Members, Broken> {
        let Some(habits) = self.habits else { return Ok(to) };
        let (lie, delay) = match habits.treat(&mut self.world.rng) {
            Treatment::True => return Ok(to),
            Treatment::Changed => (self.falsified(at, packet), 0),
            Treatment::Late(delay) => (Some(packet.clone()), delay),
        };
        let some = receivers(to.without(self.processes[at].slot), &mut self.world.rng);
        self.marks.hit(Mark::Lied);
        lie.map_or(Ok(()), |it| self.sign_and_send(at, some, it, delay))?;
        Ok(to.minus(some))
    }

    /// A liar sends packets that it has overheard, most often with changes.
    pub(super) fn invent(&mut self, at: usize) -> Verdict {
        for _ in 0..self.habits.map_or(0, |it| it.inventions(&mut self.world.rng)) {
            let Some(packet) = self.overheard.any(None, &mut self.world.rng) else { break };
            let is_replay = self.world.rng.below(8) == 0;
            let lie = if is_replay { Some((*packet).clone()) } else { self.falsified(at, &packet) };
            let to =
                receivers(self.members().without(self.processes[at].slot), &mut self.world.rng);
            self.marks.hit(Mark::Lied);
            lie.map_or(Ok(()), |it| self.sign_and_send(at, to, it, 0))?;
        }
        Ok(())
    }

    /// The packet with changes, most often in the name of the liar.
    fn falsified(&mut self, at: usize, packet: &Packet) -> Option<Packet> {
        let me = self.processes[at].slot;
        let other = self.overheard.any(Some(kind_of(&packet.what)), &mut self.world.rng);
        let other = Claim(other.as_deref().unwrap_or(packet).what.clone());
        let Claim(what) = mutated(&Claim(packet.what.clone()), &other, &mut self.world.rng)?;
        match &what {
            What::Stable(stable) => self.sign_share(me, stable),
            What::ViewChange(change) => self.sign_change(me, change),
            What::NewView(_, changes) => {
                changes.iter().filter(|it| it.0 == me).for_each(|it| self.sign_change(me, &it.1));
            }
            _ => {}
        }
        Some(Packet { by: if self.world.rng.below(16) == 0 { packet.by } else { me }, what })
    }

    /// A liar signs a view-change message, and its own share of each certificate in it.
    fn sign_change(&self, me: Slot, change: &ViewChange) {
        self.book.sign_what(me, &What::ViewChange(change.clone()));
        self.sign_share(me, &change.stable);
        let own = change.claims.iter().filter(|it| it.signers.contains(me));
        own.for_each(|it| self.book.sign(me, Message::Vote(it.vote())));
    }

    fn sign_share(&self, me: Slot, stable: &Stable) {
        if stable.signers.contains(me) {
            self.book.sign(me, Message::Checkpoint(stable.checkpoint));
        }
    }
}
