//! A member passes its signature of a council's last checkpoint on only when it holds the opening of the next epoch.
//!
//! With `f + 1` reports an entry is the base of that epoch, so a single correct member may have it. Members of different councils are
//! not connected, and a member leaves its council only with the signatures of a quorum. So no member leaves before enough
//! correct members hold the opening, and the [search](crate::group::hybrid::Search) of each other member finds `f + 1` of them.

use super::{Effect, GroupHolder, Host, HybridMember, Packet};
use crate::group::council;
use crate::service::Service;
use quorate::codec::Codec;
use quorate::group::Mode;
use quorate::pbft::Message;

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// Whether the log holds the last opening that the council has decided.
    pub(super) fn has_opening(&self) -> bool {
        let (group, charter) = (self.group(), self.council.council().state().charter());
        group.opening().epoch == charter.opening().epoch && group.mode() != Mode::Behind
    }

    /// Returns the packet, unless it may contain the signature too early. The council sends a packet again that is lost.
    pub(super) fn withhold(&mut self, packet: council::Packet) -> Option<council::Packet> {
        let council = self.council.council();
        if !council.has_ended() || self.has_opening() {
            return Some(packet);
        }
        let last = council.executed();
        match &packet {
            council::Packet::Message(signed, _) if matches!(signed.what, Message::Checkpoint(it) if it.index == last) =>
            {
                self.withheld = Some(packet);
                None
            }
            // A correct member among the other signers holds the opening, so this one gets it.
            council::Packet::Stable(_)
            | council::Packet::ViewChange(_)
            | council::Packet::NewView(_)
                if council.pbft().stable().checkpoint.index == last =>
            {
                None
            }
            _ => Some(packet),
        }
    }

    /// Sends the signature, once the log holds the opening.
    pub(super) fn release_signature(&mut self) -> Option<Effect<S::Command>> {
        if self.withheld.is_none() || !self.has_opening() {
            return None;
        }
        self.withheld.take().map(|it| Effect::Send(self.others, Packet::Council(it)))
    }
}
