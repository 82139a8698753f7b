//! Drops the packets that the machine does not want, before their signatures are checked.

use super::{Member, Part, QUESTION, RULES};
use crate::group::council::wire::Packet;
use crate::service::Service;
use crate::signing::Request;
use quorate::id::Slot;

impl<S: Service> Member<S> {
    /// Drops what the machine does not want, before its signatures are checked. A member may send only its
    /// own messages. A payload, which may contain a thousand signatures, is kept only with the proposal that
    /// the machine waits for.
    #[must_use]
    pub fn sift(&self, from: Slot, packet: Packet) -> Option<Packet> {
        if let Packet::Message(signed, _) = &packet
            && signed.from == from
        {
            self.note_message(signed);
        }
        if !self.wants(from, &packet) {
            return None;
        }
        let Packet::Message(signed, payload) = packet else { return Some(packet) };
        let payload = payload.filter(|_| self.is_proposal(from, &signed.what));
        Some(Packet::Message(signed, payload))
    }

    fn wants(&self, from: Slot, packet: &Packet) -> bool {
        let pbft = self.council.pbft();
        match packet {
            Packet::Message(it, _) => it.from == from && pbft.wants(from, &it.what),
            Packet::ViewChange(it) => {
                // A member accepts a view-change message only from the member that has signed it.
                let is_another = it.change.from == from && from != self.me;
                is_another && it.change.what.view >= pbft.view()
            }
            Packet::NewView(it) => {
                // In the current view, only a new-view message that contradicts the known one matters.
                let is_news = !pbft.is_active() || it.said().senders() != pbft.begun_by();
                it.view > pbft.view() || (it.view == pbft.view() && is_news)
            }
            Packet::Stable(it) => it.stable.checkpoint.index > pbft.stable().checkpoint.index,
            // A client is told if its request comes too late. A member that forwards it is not.
            Packet::Request(it) => !self.is_forwarded(from) || self.is_open(it),
            Packet::Payload(QUESTION, _) => self.joining.is_some(),
            Packet::Payload(RULES, _) => {
                self.is_forwarded(from) && self.council.state().rules_number().is_some()
            }
            Packet::Payload(digest, _) => match Part::named(*digest) {
                Some(part) => self.wants_part(from, part),
                None => self.missing.contains(digest),
            },
            Packet::State(checkpoint, _) => self.council.fetching().any(|it| it == *checkpoint),
            Packet::NeedPayload(_) | Packet::NeedState(_) | Packet::Sign(_) => true,
        }
    }

    /// Whether a request comes from another member. A client's request comes under a slot that no other member
    /// has.
    pub(super) fn is_forwarded(&self, from: Slot) -> bool {
        self.council.pbft().config().members.without(self.me).contains(from)
    }

    /// Whether a request has a higher number than all executed requests of its client.
    fn is_open(&self, it: &Request) -> bool {
        self.council.answer(it.client).is_none_or(|last| last.sequence < it.sequence)
    }
}
