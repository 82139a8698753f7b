//! Passes the packets of members and clients to the core's member, and answers the requests that are not ordered.

use super::effects::decoded;
use super::{Effect, Member, QUESTION, RULES};
use crate::group::council::wire::{Heard, Packet, Payload, Refusal, Understood};
use crate::group::council::{Asked, Said, status};
use crate::service::Service;
use crate::service::sealed::SEALED;
use crate::signing::Reply;
use quorate::__private::council::{self as core, CheckedRequest, Part};
use quorate::Position;
use quorate::id::Slot;
use quorate::time::Now;
use std::mem::{replace, take};
use std::sync::Arc;

fn for_core<S: Service>(it: &mut Payload<S>) -> core::Payload<'_, S::Command> {
    let Payload { digest, is_signed, .. } = *it;
    core::Payload { digest, decoded: decoded(take(&mut it.requests)), bytes: &it.bytes, is_signed }
}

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
        let payload = payload.filter(|_| self.core.is_proposal(from, &signed.what));
        Some(Packet::Message(signed, payload))
    }

    fn wants(&self, from: Slot, packet: &Packet) -> bool {
        let packet = match packet {
            Packet::Payload(QUESTION, _) => return self.joining.is_some(),
            Packet::Payload(RULES, _) => {
                return self.core.others().contains(from)
                    && self.council().state().rules_number().is_some();
            }
            Packet::NeedPayload(_) | Packet::NeedState(_) | Packet::Sign(_) => return true,
            Packet::Message(it, _) => core::Packet::Message(it, None),
            Packet::ViewChange(it) => core::Packet::ViewChange(it),
            Packet::NewView(it) => core::Packet::NewView(it),
            Packet::Stable(it) => core::Packet::Stable(it),
            Packet::Request(it) => core::Packet::Request(&**it),
            Packet::Payload(it, bytes) => core::Packet::Payload(*it, [&[], bytes]),
            Packet::State(it, bytes) => core::Packet::State(*it, bytes),
        };
        self.core.wants(from, &packet)
    }

    /// Handles packets that have arrived together. A primary proposes their requests in one position.
    pub fn hear_all(
        &mut self,
        now: Now,
        packets: impl IntoIterator<Item = (Slot, Heard<S>)>,
        effects: &mut Vec<Effect>,
    ) {
        let gathers = replace(&mut self.core.gathers, true);
        packets.into_iter().for_each(|(from, heard)| self.hear(now, from, heard, effects));
        self.core.gathers = gathers;
        if self.joining.is_none() {
            self.core.go_on(now, &mut self.host.with(effects));
        }
    }

    /// Handles a checked packet from a member, or from a client with a connection of its own.
    pub fn hear(&mut self, now: Now, from: Slot, heard: Heard<S>, effects: &mut Vec<Effect>) {
        if let Heard::Request(it) = &heard
            && status::is_question(&it.signed)
        {
            // Also before this member takes part. A question that was forwarded is none.
            if !self.core.others().contains(from) {
                let status = self.status_text(now);
                effects.extend(self.host.replies.at_once(
                    now,
                    self.core.council(),
                    (&it.signed, it.name),
                    || &status,
                ));
            }
            return;
        }
        let (core, host) = (&mut self.core, &mut self.host.with(effects));
        core.note_heard(now, from, host);
        match heard {
            Heard::Sign(sign) => {
                self.health.hear(now.mono, from, sign);
                if !self.health.withholds_pong(now.mono, sign) {
                    core.on_detector_message(now, from, sign, host);
                }
            }
            Heard::NeedPayload(QUESTION) => self.introduce(now, from, effects),
            heard if self.joining.is_some() => self.hear_early(now, from, heard, effects),
            Heard::Message(it, mut payload) => {
                core.on_message(now, &it, payload.as_mut().map(for_core), host)
            }
            Heard::ViewChange(it) => core.on_view_change(now, &it, host),
            Heard::NewView(it) => core.on_new_view(now, &it, host),
            Heard::Stable(it) => core.on_stable(now, it, host),
            Heard::Request(it) => self.request(now, from, *it, effects),
            Heard::Payload(it) if it.digest == RULES => {
                self.hear_rules(now, from, &it.bytes, effects)
            }
            Heard::Payload(mut it) => match Part::named(it.digest) {
                Some(part) => core.on_part(now, from, part, &it.bytes, host),
                None => core.on_payload(now, &for_core(&mut it), host),
            },
            Heard::NeedPayload(digest) => core.serve_payload(now, from, digest, host),
            Heard::NeedState(checkpoint) => core.serve_state(now, from, checkpoint, host),
            Heard::State(checkpoint, bytes) => core.on_state(now, checkpoint, &bytes, host),
        }
        self.join_after_hearing(now, from, effects);
    }

    /// Handles a request that its client has sent, or a member has forwarded. An empty one asks for the client's last number.
    pub(super) fn request(
        &mut self,
        now: Now,
        from: Slot,
        it: Understood<S>,
        effects: &mut Vec<Effect>,
    ) {
        let Understood { name, signed, request, query } = it;
        let is_stale =
            matches!(postcard::from_bytes(&signed.command), Ok(Asked::<(), ()>::StaleRead(())));
        if !is_stale && !signed.command.is_empty() {
            self.note_version(&request.work);
            let is_early = self
                .council()
                .state()
                .vitals(SEALED)
                .is_some_and(|it| it.is_new() && self.expected_version() > it.version);
            if is_early && signed.client != quorate::rules::RAISER {
                return; // Its client sends it again.
            }
            return self.core.on_request(
                now,
                from,
                CheckedRequest { name, signed, request },
                &mut self.host.with(effects),
            );
        }
        let (council, replies, to) = (self.core.council(), &mut self.host.replies, (&signed, name));
        effects.extend(match query {
            _ if self.core.others().contains(from) => None,
            Some(_) if !council.is_sound() || council.state().has_failed() => None,
            Some(it) => replies.at_once(now, council, to, || Said::to(council.state(), &it)),
            None => replies.at_once(now, council, to, || Refusal {
                last: self.core.last_number(signed.client),
                is_void: false,
            }),
        });
    }

    /// The reply to a request that is not ordered, for the bytes of an answer at a position.
    pub(crate) fn unordered_reply(
        &mut self,
        now: Now,
        it: &Understood<S>,
        at: Position,
        answer: &dyn Fn() -> Vec<u8>,
    ) -> Option<Arc<Reply>> {
        let resend = self.council().pbft().config().resend;
        self.host.replies.unordered((now, resend), (&it.signed, it.name), at, answer)
    }
}
