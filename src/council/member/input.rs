//! Handles the signed messages of other members. The machine gets a message only if the vault has its signatures.

use super::{CouncilMember, Host, Packet, Part, Payload, SignedRequest};
use crate::bounded::Shared;
use crate::certificates::{
    Begun, Checked, Kept, Signed, SignedNewView, SignedStable, SignedViewChange,
};
use crate::council::Input;
use crate::id::Slot;
use crate::pbft::{Message, NewView, Phase, Verified, Vote};
use crate::state_machine::StateMachine;
use crate::time::Now;

impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    /// Whether a packet is worth checking. A member may send only its own messages.
    pub fn wants(&self, from: Slot, packet: &Packet<'_, P, Q>) -> bool {
        let pbft = self.council.pbft();
        match packet {
            Packet::Message(it, _) => it.from == from && pbft.wants(from, &it.what),
            Packet::ViewChange(it) => {
                // A member accepts a view-change message only from the member that has signed it.
                let is_another = it.change.from == from && from != self.me();
                is_another && it.change.what.view >= pbft.view()
            }
            Packet::NewView(it) => {
                // In the current view, only a new-view message that contradicts the known one matters.
                let is_news = !pbft.is_active() || it.said().senders() != pbft.begun_by();
                it.view > pbft.view() || (it.view == pbft.view() && is_news)
            }
            Packet::Stable(it) => it.stable.checkpoint.index > pbft.stable().checkpoint.index,
            // A client is told if its request comes too late. A member that forwards it is not.
            Packet::Request(it) => !self.others().contains(from) || self.is_open(it.number()),
            Packet::Payload(digest, _) => match Part::named(*digest) {
                Some(part) => self.wants_part(part),
                None => self.missing.get(digest).is_some(),
            },
            Packet::State(checkpoint, _) => self.council.fetching().any(|it| it == *checkpoint),
            Packet::NeedPayload(_) | Packet::NeedState(_) | Packet::Detector(_) => true,
        }
    }

    /// Whether a message is a proposal that the machine may accept. Only then is the payload that comes with
    /// it kept.
    pub fn is_proposal(&self, from: Slot, message: &Message) -> bool {
        let pbft = self.council.pbft();
        let Message::Vote(Vote { phase: Phase::Prepare, view, index, .. }) = *message else {
            return false;
        };
        (from, view) == (pbft.primary(), pbft.view()) && pbft.is_in_window(index)
    }

    /// Passes a message to the machine. If it is a proposal, its payload is written to the disk before any vote for it.
    #[expect(clippy::needless_pass_by_value, reason = "no host needs the payload afterwards")]
    pub fn on_message(
        &mut self,
        now: Now,
        signed: &Checked<Signed<Message, P>>,
        payload: Option<Payload<'_, S::Command>>,
        host: &mut impl Host<S, P, Q>,
    ) {
        if self.vault.keep(signed) == Kept::Refused {
            return;
        }
        let message = signed.verified();
        let payload = payload
            .as_ref()
            .filter(|it| self.is_proposal(signed.from, &signed.what) && self.is_valid(it));
        let (Some(&Payload { digest, bytes, ref decoded, .. }), Message::Vote(vote)) =
            (payload, signed.what)
        else {
            self.feed(now, Input::Message { message, payload: None }, host);
            self.send_probe(now, signed.from, host);
            return;
        };
        self.announce_twins(now, decoded, host);
        let input = Input::Message { message, payload: Some(&decoded.requests) };
        self.step_with_payload(now, input, (digest, vote.index, bytes), host);
        if self.council.payload(digest).is_some() {
            self.missing.remove(&digest);
        }
        self.go_on(now, host);
    }

    /// Handles a view-change message.
    pub fn on_view_change(
        &mut self,
        now: Now,
        change: &Shared<Checked<SignedViewChange<P>>>,
        host: &mut impl Host<S, P, Q>,
    ) {
        if self.vault.keep_view_change(change) != Kept::Refused {
            // `fetch_claimed` tells the machine when the payloads are here.
            self.feed(now, Input::ViewChange { change: change.verified(), is_here: false }, host);
        }
    }

    /// Handles a new-view message.
    pub fn on_new_view(
        &mut self,
        now: Now,
        new_view: &Shared<Checked<SignedNewView<P>>>,
        host: &mut impl Host<S, P, Q>,
    ) {
        if self.keep_new_view(Shared::clone(new_view)) {
            self.feed_new_view(now, &new_view.alone(), host);
        }
    }

    /// Stores a new-view message. Returns whether the machine must get it.
    #[inline(always)]
    pub(crate) fn keep_new_view(&mut self, it: Shared<Checked<SignedNewView<P>>>) -> bool {
        self.vault.keep_new_view(it) != Kept::Refused
    }

    pub(crate) fn feed_new_view(
        &mut self,
        now: Now,
        it: &Signed<Begun, P>,
        host: &mut impl Host<S, P, Q>,
    ) {
        let said = NewView { view: it.what.view, changes: &it.what.changes };
        self.feed(now, Input::NewView(Verified::attest(it.from, said)), host);
    }

    /// Handles the proof of a stable checkpoint.
    pub fn on_stable(
        &mut self,
        now: Now,
        stable: Checked<SignedStable<P>>,
        host: &mut impl Host<S, P, Q>,
    ) {
        let told = stable.verified();
        self.vault.keep_ahead(stable);
        self.feed(now, Input::Stable(told), host);
    }
}
