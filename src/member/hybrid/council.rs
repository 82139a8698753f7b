//! The messages and the records of the council's member.

use super::Hybrid;
use super::checks::Gathered;
use super::constitution::Constitution;
use super::critical::Callers;
use super::keyring::{Checked, Keyring, payload_digest, state_digest};
use super::messages::Topic;
use super::recall::Recall;
use super::seen::Seen;
use super::states::LastState;
use super::upgrade::{UPGRADE, objection};
use crate::bounded::{Shared, apart};
use crate::certificates::{Accusation, Rejected, Sign, Signed, SignedNewView, Verify};
use crate::codec::{Codec, Malformed, decode_all};
use crate::council::Council;
use crate::council::member::{Decoded, Host, Packet, Part, Record, Witness};
use crate::event::Event;
use crate::group::wiring::Governing;
use crate::group::{Decree, OPERATOR};
use crate::id::{ClientId, Digest, Members, Slot};
use crate::limits::FRAME;
use crate::member::buffers::{Encoding, bytes_of};
use crate::member::encoded::Command;
use crate::member::mode::Context;
use crate::member::records::Kind;
use crate::member::requests::{SignedDecree, Verdict};
use crate::member::{Keys, Output, State};
use crate::membership::detector;
use crate::pbft::{Checkpoint, Message, Receipt};
use crate::time::Now;

/// A [`Packet`] without its long part, which follows it.
#[derive(Clone, Copy)]
pub(super) enum Subject {
    Message,
    ViewChange,
    NewView,
    Stable,
    Request,
    NeedPayload(Digest),
    Payload(Digest),
    NeedState(Checkpoint),
    State(Checkpoint),
    Detector(detector::Message),
}

crate::impl_codec!(enum Subject {
    0 => Message,
    1 => ViewChange,
    2 => NewView,
    3 => Stable,
    4 => Request,
    5 => NeedPayload(digest),
    6 => Payload(digest),
    7 => NeedState(checkpoint),
    8 => State(checkpoint),
    9 => Detector(message),
});

/// What the host of the council's member keeps.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Surroundings<K: Keys> {
    pub(super) ring: Keyring<K>,
    pub(super) witness: Witness<K::Proof>,
    pub(super) callers: Callers,
    pub(super) seen: Seen<K::Proof>,
    pub(super) gathered: Gathered<K>,
    pub(super) last_state: LastState,
}

impl<K: Keys> Surroundings<K> {
    pub(super) const fn with<'a, 'b>(
        &'a mut self,
        cx: &'a mut Context<'b>,
    ) -> CouncilHost<'a, 'b, K> {
        CouncilHost { own: self, cx }
    }
}

pub(super) struct CouncilHost<'a, 'b, K: Keys> {
    own: &'a mut Surroundings<K>,
    cx: &'a mut Context<'b>,
}

impl<K: Keys> Host<Constitution<K>, K::Proof, SignedDecree<K::Proof>> for CouncilHost<'_, '_, K> {
    fn signer(&self) -> &impl Sign<K::Proof> {
        &self.own.ring
    }

    fn name_of(&self, request: &SignedDecree<K::Proof>) -> Digest {
        self.own.ring.name_of(request)
    }

    fn payload_digest(&self, bytes: &[u8]) -> Digest {
        payload_digest::<K>(bytes)
    }

    fn state_digest(&self, bytes: &[u8]) -> Digest {
        state_digest::<K>(bytes)
    }

    fn decode(&self, payload: &[u8]) -> Option<Decoded<Decree<Command>>> {
        self.own.ring.decode_all(&self.cx.own.config, payload, &mut |_| {})
    }

    fn send(&mut self, to: Members, packet: Packet<'_, K::Proof, SignedDecree<K::Proof>>) {
        let ring = &self.own.ring;
        let mut send = |subject, rest: Encoding<'_>| {
            for node in to.iter().filter_map(|it| ring.nodes.get(it.position())) {
                self.cx.send(
                    node.id,
                    encoding!(Topic::Council(ring.generation(), subject); |sink| rest(sink)),
                );
            }
        };
        match packet {
            Packet::Message(it, payload) => {
                send(Subject::Message, encoding!(it; |sink| sink.put(payload.unwrap_or_default())));
            }
            Packet::ViewChange(it) => send(Subject::ViewChange, encoding!(it)),
            Packet::NewView(it) => send(Subject::NewView, encoding!(it)),
            Packet::Stable(it) => send(Subject::Stable, encoding!(it)),
            Packet::Request(it) => send(Subject::Request, encoding!(it)),
            Packet::NeedPayload(it) => send(Subject::NeedPayload(it), encoding!(())),
            Packet::Payload(it, both) => {
                send(Subject::Payload(it), &|sink| both.iter().try_for_each(|it| sink.put(it)));
            }
            Packet::NeedState(it) => send(Subject::NeedState(it), encoding!(())),
            Packet::State(it, bytes) => send(Subject::State(it), &|sink| sink.put(bytes)),
            Packet::Detector(it) => send(Subject::Detector(it), encoding!(())),
        }
    }

    fn record(&mut self, record: Record<'_, K::Proof>) {
        match record {
            Record::Image => self.cx.record(Kind::CouncilImage, encoding!(())),
            Record::Write(write, certificate, new_view) => {
                self.cx.record(Kind::CouncilWrite, encoding!(write, certificate, new_view.is_some(); |sink| new_view.map_or(Ok(()), |it| it.encode(sink))))
            }
            Record::Payload(at, bytes) => {
                self.cx.record(Kind::Payload, encoding!(at; |sink| sink.put(bytes)))
            }
            Record::Executed(all) => {
                self.cx.record(Kind::Executed, &|sink| Codec::encode_each(all, sink))
            }
        };
    }

    fn write(&mut self, receipt: Option<Receipt>) {
        if let Some(receipt) = receipt {
            self.cx.journal.written.council = Some((self.own.ring.generation(), receipt));
        }
    }

    fn store(&mut self, council: &Council<Constitution<K>>, checkpoint: Checkpoint, state: &[u8]) {
        self.store_after(None, council, checkpoint, state);
    }

    fn store_after(
        &mut self,
        former: Option<(Checkpoint, &[u8])>,
        council: &Council<Constitution<K>>,
        checkpoint: Checkpoint,
        state: &[u8],
    ) {
        self.cx.journal.written.checkpoint = Some((self.own.ring.generation(), checkpoint));
        let has_rules_8 = council.state().has_rules_8();
        self.own.last_state.record(checkpoint, state, former, has_rules_8, self.cx);
    }

    /// A program with rules 7 reads only the names after the last image of the council.
    fn keeps_executed(&self, state: &Constitution<K>) -> bool {
        state.has_rules_8()
    }

    fn answer(&mut self, council: &Council<Constitution<K>>, client: ClientId, name: Digest) {
        if let Some((Some(answer), at)) = council.answer(client).map(|it| (it.response, it.at)) {
            self.own.take_answer((client, name), answer, at.entry.index, self.cx);
        }
    }

    fn refuse(
        &mut self,
        _: Now,
        _: &Council<Constitution<K>>,
        it: &Checked<K>,
        _: u64,
        is_void: bool,
    ) {
        if is_void {
            self.own.conclude((it.request.client, it.name), &Verdict::<()>::Void, self.cx);
        }
    }

    fn is_outdated(&self, state: &Constitution<K>, client: ClientId, sequence: u64) -> bool {
        state.charter().is_outdated(client, sequence)
    }

    fn overflowed(&mut self) {
        self.cx.has_halted = true;
    }

    /// A roll call has counted the members of this council.
    fn begins_batch(&self, client: ClientId) -> bool {
        client == OPERATOR
    }

    fn has_voted(&self, member: Slot) -> bool {
        self.own.witness.has_voted(member)
    }

    fn accuse(&mut self, accusation: Accusation<K::Proof>) {
        let (ring, slot) = (&self.own.ring, accusation.by());
        // An event names the liar also if the evidence is too long.
        let _ = accusation.try_each(ring, |said, proof| {
            let by = ring.nodes.get(slot.position()).ok_or(())?.id;
            let statement =
                bytes_of(FRAME, &|sink| said.signed_bytes(&ring.scope, slot, sink)).ok_or(())?;
            bytes_of(FRAME, encoding!(proof))
                .map(|proof| self.cx.output(Output::Evidence { by, statement, proof }))
                .ok_or(())
        });
    }

    fn event(&mut self, event: Event) {
        self.cx.event(event);
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    /// Checks a packet of another member of the present council, if that is worth it, and passes it on.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn hear_council(
        &mut self,
        from: Slot,
        subject: Subject,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let (now, config, member) = (cx.now, &cx.own.config, &mut self.council);
        let (host, rejected) = (&mut self.host.with(cx), |_: Rejected| Malformed);
        let admits =
            &|it: &Checked<K>| objection(self.group.replica().state(), &it.request).is_none();
        self.wiring.hear(from);
        member.note_heard(now, from, host);
        match subject {
            Subject::Message => self.hear_message(from, bytes, cx)?,
            Subject::ViewChange => self.hear_view_change(from, bytes, cx)?,
            Subject::NewView => self.hear_new_view(from, bytes, cx)?,
            Subject::Stable => {
                if let Some(it) =
                    Some(decode_all(bytes)?).filter(|it| member.wants(from, &Packet::Stable(it)))
                {
                    let ring = Recall { ring: &host.own.ring, vault: member.vault() };
                    member.on_stable(now, ring.check_stable(it).map_err(rejected)?, host);
                }
            }
            Subject::Request => self.hear_request(from, bytes, cx)?,
            #[cfg(feature = "alloc")]
            Subject::NeedPayload(super::backup::BACKUP) => {
                self.hear_wish_for_backup(from, bytes, cx)?;
            }
            Subject::NeedPayload(UPGRADE) => self.hear_upgrade(from, bytes, cx)?,
            Subject::Payload(digest)
                if member.wants(from, &Packet::Payload(digest, [&[], bytes])) =>
            {
                match Part::named(digest) {
                    Some(part) => member.on_part(now, from, part, bytes, host),
                    None => apart(|| {
                        let it = host.own.check_payload(config, (digest, bytes), |_| false, admits);
                        it.as_ref().map(|it| member.on_payload(now, it, host)).ok_or(Malformed)
                    })?,
                }
            }
            Subject::State(at)
                if member.wants(from, &Packet::State(at, bytes))
                    && state_digest::<K>(bytes) == at.state =>
            {
                member.on_state(now, at, bytes, host);
            }
            Subject::Payload(_) | Subject::State(_) => {}
            Subject::NeedPayload(digest) => member.serve_payload(now, from, digest, host),
            Subject::NeedState(at) => member.serve_state(now, from, at, host),
            Subject::Detector(it) => member.on_detector_message(now, from, it, host),
        }
        Ok(())
    }

    /// The check has a frame of its own here and in the next functions, so the stack has no room for it during the council's step.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn hear_view_change(
        &mut self,
        from: Slot,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let mut checked = None;
        apart(|| {
            let it = decode_all(bytes)?;
            if self.council.wants(from, &Packet::ViewChange(&it)) {
                let ring = Recall { ring: &self.host.ring, vault: self.council.vault() };
                checked = Some(Shared::new(ring.check_view_change(it).map_err(|_| Malformed)?));
            }
            Ok(())
        })?;
        if let Some(it) = &checked {
            self.council.on_view_change(cx.now, it, &mut self.host.with(cx));
        }
        Ok(())
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn hear_request(
        &mut self,
        from: Slot,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let mut checked = None;
        apart(|| {
            let it = decode_all(bytes)?;
            if self.council.wants(from, &Packet::Request(&it)) {
                let it = self.check_request(&cx.own.config, it).ok_or(Malformed)?;
                if objection(self.group.replica().state(), &it.request).is_none() {
                    checked = Some(it);
                }
            }
            Ok(())
        })?;
        if let Some(it) = checked {
            self.take_request(from, it, cx);
        }
        Ok(())
    }

    #[inline(never)]
    fn hear_new_view(
        &mut self,
        from: Slot,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        // Only the vault holds the certificates during the step.
        let mut begun = None;
        apart(|| {
            let mut rest = bytes;
            let decoded = &mut SignedNewView::decode(&mut rest);
            let (Ok(it), []) = (&*decoded, rest) else { return Err(Malformed) };
            if self.council.wants(from, &Packet::NewView(it)) {
                let ring = Recall { ring: &self.host.ring, vault: self.council.vault() };
                ring.verify_new_view(it).map_err(|_| Malformed)?;
                apart(|| begun = Some(it.alone()));
                let is_kept = apart(|| {
                    let it = core::mem::replace(decoded, Err(Malformed));
                    let checked = it.map(crate::certificates::Checked::attest);
                    checked.is_ok_and(|it| self.council.keep_new_view(Shared::new(it)))
                });
                if !is_kept {
                    begun = None;
                }
            }
            Ok(())
        })?;
        if let Some(it) = &begun {
            self.council.feed_new_view(cx.now, it, &mut self.host.with(cx));
        }
        Ok(())
    }

    /// Handles a vote, a checkpoint or a status. The payload of a proposal follows it.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn hear_message(
        &mut self,
        from: Slot,
        mut bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let (signed, ring) = (Signed::<Message, K::Proof>::decode(&mut bytes)?, &self.host.ring);
        if signed.from == from
            && let Some(proof) = self.host.witness.note(&signed, &ring.scope)
        {
            cx.record(Kind::Witness, encoding!(proof));
        }
        if !self.council.wants(from, &Packet::Message(&signed, None)) {
            return Ok(());
        }
        if !self.council.council().pbft().has_heard(from, &signed.what) {
            Recall { ring, vault: self.council.vault() }
                .check_sender((signed.what.into(), from, &signed.signature))
                .map_err(|_| Malformed)?;
        }
        let payload = match signed.what {
            Message::Vote(it) if self.council.is_proposal(from, &signed.what) => {
                self.host.check_payload(
                    &cx.own.config,
                    (it.value.digest, bytes),
                    |it| self.council.has_request(&it.signed),
                    &|it| objection(self.group.replica().state(), &it.request).is_none(),
                )
            }
            _ => None,
        };
        self.council.on_message(
            cx.now,
            &crate::certificates::Checked::attest(signed),
            payload,
            &mut self.host.with(cx),
        );
        Ok(())
    }
}
