//! Passes the introduction of a peer to the gate, and remembers the address of the peer.

use super::{Ends, GroupRecord};
use crate::wire::address_book::Book;
use crate::wire::introduction::{Description, Refusal};
use crate::wire::protocol::{Hello, Welcome};
use quorate::__private::gate::{Entry, Greeting};
use quorate::id::Slot;
use quorate::membership::roster::MemberId;

impl GroupRecord {
    /// Decides about a member that connects, and returns its slot. `peer` is what it says about itself, unless
    /// it sent an old hello.
    pub(crate) fn receive(
        &mut self,
        book: &Book,
        hello: &Hello,
        peer: Option<&Description>,
    ) -> Result<(Slot, MemberId), Refusal> {
        let Hello::Member { from, since, address, to, incarnation } = *hello else {
            return Err(Refusal::Hello(Welcome::NotAMember));
        };
        let (greeting, peer) =
            (Greeting { from, since, to, incarnation }, peer.map(Description::for_gate));
        let received = self.decide(|gate| gate.receive(&book.members, greeting, peer.as_ref()));
        self.word_objection(from.node);
        let (slot, is_newer) = received.map_err(Refusal::of)?;
        if is_newer {
            let address = crate::wire::address_book::written(address);
            let (node, incarnation) = (from.node, Some(from.incarnation));
            let entry = Entry { node, incarnation, since, address, leaves: false };
            self.newer.insert(slot, entry);
        }
        self.addresses.insert(from.node, address);
        self.sends_old_hello.insert(from.node, peer.is_none());
        Ok((slot, from))
    }

    /// Whether a link may use the old hello after the other end has closed it twice. A crash or a proxy closes connections too, and the
    /// old hello has no identity, so a member of another group would accept this node's entries. A member that needs the old hello
    /// sends it to every other member.
    pub(crate) fn may_send_old_hello(&self, ends: &Ends) -> bool {
        ends.is_inquiry()
            || !self.gate.has_lasting_identity()
            || self.sends_old_hello.get(&ends.to) == Some(&true)
    }
}
