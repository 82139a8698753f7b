//! Keeps, fetches and serves the payloads that the machine knows by their digests.

use super::{
    CouncilMember, Decoded, Host, Packet, Part, Payload, Record, Served, SignedRequest, WINDOWS,
};
use crate::bounded::List;
use crate::council::{Council, Input};
use crate::id::{Digest, Index, Members, Slot};
use crate::limits::{IS_INLINE, SLOTS};
use crate::pbft::Verified;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    /// Whether this member may vote for a payload without the word of others.
    pub(super) fn is_valid(&self, it: &Payload<'_, S::Command>) -> bool {
        it.is_signed && !it.decoded.requests.iter().any(|it| self.is_too_new(it))
    }

    /// Handles a payload that this member has requested. A signature in it may be invalid here, because a
    /// client was removed or has got another key since the payload was proposed. Such a payload is accepted
    /// if so many members have voted for it that one of them is correct.
    pub fn on_payload(
        &mut self,
        now: Now,
        payload: &Payload<'_, S::Command>,
        host: &mut impl Host<S, P, Q>,
    ) {
        let (&Payload { digest, bytes, ref decoded, .. }, pbft) = (payload, self.council.pbft());
        if !self.is_valid(payload) && !pbft.is_vouched_for(digest) {
            return;
        }
        let claimed = Some(pbft.high()).filter(|_| !pbft.claimants(digest).is_empty());
        let Some(at) = pbft.position_of(digest).or(claimed) else { return };
        let Some(is_new) = self.hold(digest, at, bytes, host) else { return };
        self.missing.remove(&digest);
        // The others still answer, so the remaining payloads may be on their way.
        self.asking.end_back_off();
        self.asking.begin(now.mono);
        if is_new {
            self.write_payload(at, bytes, host);
        }
        self.announce_twins(now, decoded, host);
        self.feed(now, Input::Payload { digest, requests: &decoded.requests }, host);
    }

    /// Tells the machine of each request in a payload whose number a waiting request of another name has. It would take the two for one,
    /// and accept a stamp from before the later one was sent.
    pub(super) fn announce_twins(
        &mut self,
        now: Now,
        all: &Decoded<S::Command>,
        host: &mut impl Host<S, P, Q>,
    ) {
        for (&digest, request) in
            all.names.iter().zip(all.requests.iter()).filter(|_| S::MEASURES_TIME)
        {
            let is_twin = self.requests.get(&request.client).is_some_and(|(name, signed)| {
                signed.number().1 == request.sequence
                    && *name != digest
                    && self.council.is_waiting(*name)
            });
            if is_twin {
                // Only a machine that has stopped refuses this input.
                let _ = self.step(now, Input::Request { digest, request }, host);
            }
        }
    }

    /// Gives the machine a proposal. The payload is written before the outputs, and kept only if the machine takes it.
    /// Returns whether the machine has accepted the input.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn step_with_payload(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        (digest, at, bytes): (Digest, Index, &[u8]),
        host: &mut impl Host<S, P, Q>,
    ) -> bool {
        let Some(is_new) = self.hold(digest, at, bytes, host) else { return false };
        let mut outputs = super::step::Outputs::new();
        let is_taken = self.transition(now, input, &mut outputs, host).is_ok();
        let is_used = is_taken && self.council.pbft().works_on(digest);
        if is_new && is_used {
            self.write_payload(at, bytes, host);
        }
        if is_taken {
            self.perform_all(now, &outputs, host);
        }
        if is_new && !is_used {
            self.payloads.remove(&digest);
        }
        is_taken
    }

    /// Stores a payload that the machine is about to use. Returns whether it is new, or `None` if there is no room.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn hold(
        &mut self,
        digest: Digest,
        at: Index,
        bytes: &[u8],
        host: &mut impl Host<S, P, Q>,
    ) -> Option<bool> {
        self.make_room(host);
        if self.note_position(digest, at) {
            return Some(false);
        }
        self.payloads.insert(digest, (at, List::copy_of(bytes)?)).ok().map(|_| true)
    }

    /// The same value may be proposed at several positions. Returns whether its payload is here.
    pub(super) fn note_position(&mut self, digest: Digest, at: Index) -> bool {
        self.payloads.get_mut(&digest).map(|it| it.0 = it.0.max(at)).is_some()
    }

    /// Removes payloads that are no longer needed, if there are many here or in the log. In one view after
    /// another, a lying primary may propose payloads that are never decided, and no checkpoint becomes stable
    /// meanwhile.
    pub(super) fn make_room(&mut self, host: &mut impl Host<S, P, Q>) {
        let many = WINDOWS.saturating_mul(self.council.pbft().config().slots as usize);
        if self.payloads.len().max(self.logged) >= many {
            self.payloads.retain(|it, _| is_needed(&self.council, *it));
        }
        // A restart must have room for all payloads of the log. So on a board the log has fewer than `many`, or only those that are here.
        let in_log = self.imaged.saturating_add(self.logged);
        if self.logged >= many || (IS_INLINE && in_log >= many && in_log > self.payloads.len()) {
            self.compact_log(None, host);
        }
    }

    fn write_payload(&mut self, at: Index, bytes: &[u8], host: &mut impl Host<S, P, Q>) {
        self.logged = self.logged.saturating_add(1);
        host.record(Record::Payload(at, bytes));
        host.write(None);
    }

    /// If this member is the primary of the next view: checks whether it has the payloads that the
    /// view-change messages claim, and requests the missing ones from the senders. It need not have a payload
    /// that `f + 1` members claim, because one of them is correct and will send it.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn fetch_claimed(&mut self, now: Now, host: &mut impl Host<S, P, Q>) {
        for slot in self.council.pbft().unsupplied().iter() {
            if !self.council.pbft().unsupplied().contains(slot) {
                // The last step has begun the view.
                return;
            }
            let Some(change) = self.vault.view_change(slot).map(|it| it.change.what.clone()) else {
                continue;
            };
            let pbft = self.council.pbft();
            let (low, enough) = (pbft.stable().checkpoint.index, pbft.config().weak_quorum());
            let is_missing = |it: &Digest| {
                let is_here = *it == Digest::NULL || self.payloads.get(it).is_some();
                !is_here && pbft.claimants(*it).len() < enough
            };
            let claims = change.claims.iter().filter(|it| it.index > low);
            let missing =
                List::<_, SLOTS>::first_of(claims.map(|it| it.value.digest).filter(is_missing));
            if missing.is_empty() {
                // The vault holds only checked messages, each under the slot of its signer.
                let change = Verified::attest(slot, &change);
                let input = Input::ViewChange { change, is_here: true };
                // Only a machine that has stopped refuses this input.
                let _ = self.step(now, input, host);
            }
            for &digest in missing.iter() {
                self.request_payload(now, Members::only(slot), digest, host);
            }
        }
    }

    /// Sends a payload or a part of a state to a member that has asked for it, unless it has used up its quota.
    pub fn serve_payload(&mut self, now: Now, to: Slot, it: Digest, host: &mut impl Host<S, P, Q>) {
        if let Some(part) = Part::named(it) {
            return self.serve_part(now, to, part, host);
        }
        let Some(length) = self.payloads.get(&it).map(|it| it.1.len()) else { return };
        if self.may_serve(now, to, length)
            && let Some((_, bytes)) = self.payloads.get(&it)
        {
            host.send(Members::only(to), Packet::Payload(it, [&[], bytes]));
        }
    }

    /// Whether a member may be sent so many bytes because it has asked for them. Counts them.
    pub fn may_serve(&mut self, now: Now, to: Slot, length: usize) -> bool {
        let pause = self.council.pbft().config().resend.divided(2);
        self.served
            .or_insert(to, Served::none_at(now.mono))
            .is_some_and(|it| it.take(now.mono, pause, length))
    }

    /// Gives the machine a payload that it needs. If the payload is not stored here, requests it from the others.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn load_payload(&mut self, now: Now, digest: Digest, host: &mut impl Host<S, P, Q>) {
        let Some(decoded) = &self.payloads.get(&digest).and_then(|it| host.decode(&it.1)) else {
            return self.request_payload(now, self.others(), digest, host);
        };
        self.announce_twins(now, decoded, host);
        // Refused only by a machine that has stopped.
        let _ = self.step(now, Input::Payload { digest, requests: &decoded.requests }, host);
    }

    /// Requests a payload, unless it is requested already.
    fn request_payload(
        &mut self,
        now: Now,
        from: Members,
        digest: Digest,
        host: &mut impl Host<S, P, Q>,
    ) {
        if self.missing.is_full() {
            self.forget_missing();
        }
        if self.missing.is_empty() {
            self.asking.end_back_off();
            self.asking.begin(now.mono);
        }
        if self.missing.insert(digest, ()) == Ok(None) {
            host.send(from, Packet::NeedPayload(digest));
        }
    }

    /// When to request the missing payloads again.
    pub(super) fn payloads_due(&self) -> Option<Instant> {
        (!self.missing.is_empty()).then(|| self.asking.due())
    }

    /// Requests all missing payloads again, from all other members.
    pub(super) fn repeat_missing(&mut self, now: Now, host: &mut impl Host<S, P, Q>) {
        self.asking.repeat(now.mono);
        if self.council.pbft().has_fast_ways() {
            self.asking.end_back_off();
        }
        self.forget_missing();
        self.missing.iter().for_each(|it| host.send(self.others(), Packet::NeedPayload(*it.0)));
    }

    /// Stops requesting the payloads that are no longer needed.
    fn forget_missing(&mut self) {
        self.missing.retain(|it, ()| {
            let works_on = self.council.pbft().works_on(*it);
            let is_needed = works_on || !self.council.pbft().claimants(*it).is_empty();
            (works_on && self.council.payload(*it).is_none())
                || (is_needed && self.payloads.get(it).is_none())
        });
    }
}

/// Whether a payload must be kept. The machine votes only for payloads that are here, whichever primary proposes them
/// again. And a member may claim one that was voted for in an earlier view, when no other member has it any
/// more.
pub(super) fn is_needed<S: StateMachine>(council: &Council<S>, it: Digest) -> bool {
    let pbft = council.pbft();
    council.payload(it).is_some() || pbft.works_on(it) || !pbft.claimants(it).is_empty()
}
