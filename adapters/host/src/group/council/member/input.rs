//! Handles packets of members and clients, and keeps the payloads that the machine knows by their digests.

use super::executed::Fate;
use super::output::is_needed;
use super::{Effect, Member, Part, QUESTION, Quota, RULES, Served, WINDOWS};
use crate::group::council::wire::{
    Heard, MOST_PAYLOAD, Packet, Payload, Refusal, Understood, recall,
};
use crate::group::council::{Answered, Asked, status};
use crate::service::Service;
use crate::service::rules::is_too_new;
use crate::signing::{Kept, Reply, payload_digest};
use crate::storage::council::{Entry, Task};
use quorate::Refused;
use quorate::council::{Input, Request, Work};
use quorate::id::{ClientId, Digest, Index, Members, Slot};
use quorate::limits::{MOST, REQUESTS};
use quorate::pbft::{self, Message, Phase, Vote};
use quorate::state_machine::Position;
use quorate::time::Now;
use serde::Serialize;
use std::sync::Arc;

/// About how many bytes a request takes beside its command, or a reply beside its answer.
pub(super) const ABOUT_EACH: usize = 128;

/// How many bytes of payloads a member may request before it has to pause.
pub(super) const QUOTA: usize = 8 * MOST_PAYLOAD;

impl<S: Service> Member<S> {
    /// Handles packets that have arrived together. A primary proposes their requests in one position.
    pub fn hear_all(
        &mut self,
        now: Now,
        packets: impl IntoIterator<Item = (Slot, Heard<S>)>,
        effects: &mut Vec<Effect>,
    ) {
        self.hears_more = true;
        packets.into_iter().for_each(|(from, heard)| self.hear(now, from, heard, effects));
        self.hears_more = false;
        if self.joining.is_none() {
            self.go_on(now, effects);
        }
    }

    /// Handles a checked packet from a member, or from a client with a connection of its own.
    pub fn hear(&mut self, now: Now, from: Slot, heard: Heard<S>, effects: &mut Vec<Effect>) {
        if let Heard::Request(it) = &heard
            && status::is_question(&it.signed)
        {
            // Also before this member takes part. A question that was forwarded is none.
            if !self.is_forwarded(from) {
                self.reply_unordered(now, it, &self.status().to_string(), effects);
            }
            return;
        }
        self.note_heard(now, from, effects);
        let is_member = self.is_forwarded(from);
        if let Some(joining) = &mut self.joining {
            if is_member {
                joining.has_heard(from, now.mono);
            }
            return self.hear_early(now, from, heard, effects);
        }
        match heard {
            Heard::Sign(sign) => self.on_detector_message(now, from, sign, effects),
            Heard::Message(message, payload) => {
                if self.vault.keep(&message) == Kept::Refused {
                    return;
                }
                let payload = payload.filter(|it| {
                    self.is_proposal(from, &message.what) && !self.has_too_new(&it.requests)
                });
                self.message(now, message.verified(), payload, effects);
            }
            Heard::ViewChange(change) => {
                if self.vault.keep_view_change(&change) != Kept::Refused {
                    // `fetch_claimed` tells the machine when the payloads are here.
                    let is_here = false;
                    self.feed(
                        now,
                        Input::ViewChange { change: change.verified(), is_here },
                        effects,
                    );
                }
            }
            Heard::NewView(new_view) => {
                if self.vault.keep_new_view(Arc::clone(&new_view)) != Kept::Refused {
                    self.feed(now, Input::NewView(new_view.verified()), effects);
                }
            }
            Heard::Stable(stable) => {
                let told = stable.verified();
                self.vault.keep_ahead(stable);
                self.feed(now, Input::Stable(told), effects);
            }
            Heard::Request(it) => self.request(now, from, *it, effects),
            Heard::Payload(it) if it.digest == RULES => {
                self.hear_rules(now, from, &it.bytes, effects);
            }
            Heard::Payload(payload) => match Part::named(payload.digest) {
                Some(part) => self.on_part(now, from, part, &payload.bytes, effects),
                None => self.payload(now, payload, effects),
            },
            Heard::NeedPayload(QUESTION) => self.introduce(now, from, effects),
            Heard::NeedPayload(digest) => match Part::named(digest) {
                Some(part) => self.serve_part(now, from, part, effects),
                None => self.serve_payload(now, from, digest, effects),
            },
            Heard::NeedState(checkpoint) => self.serve_state(now, from, checkpoint, effects),
            Heard::State(checkpoint, bytes) => {
                self.restore(now, checkpoint, bytes, effects);
            }
        }
    }

    /// Makes the next tick leave the view.
    pub(crate) fn end_turn(&mut self) {
        self.council.end_turn();
    }

    /// Whether one of these requests needs newer rules than the state has. An older program could not execute it.
    fn has_too_new(&self, requests: &[Understood<S>]) -> bool {
        requests.iter().any(|it| match &it.request.work {
            Work::Command(command) => is_too_new(self.council.state(), command),
            Work::Read => false,
        })
    }

    /// Whether a message is a proposal that the machine may accept. Only then is the payload that comes with
    /// it kept.
    pub(super) fn is_proposal(&self, from: Slot, message: &Message) -> bool {
        let pbft = self.council.pbft();
        let Message::Vote(Vote { phase: Phase::Prepare, view, index, .. }) = *message else {
            return false;
        };
        (from, view) == (pbft.primary(), pbft.view()) && pbft.is_in_window(index)
    }

    /// Passes a message to the machine. If it is a proposal, its payload is written to the disk before any
    /// vote for it.
    fn message(
        &mut self,
        now: Now,
        message: pbft::Verified<Message>,
        payload: Option<Payload<S>>,
        effects: &mut Vec<Effect>,
    ) {
        let Some((payload, at)) = payload.zip(index_of(message.message())) else {
            self.feed(now, Input::Message { message, payload: None }, effects);
            return;
        };
        let Payload { digest, bytes, requests, .. } = payload;
        let requests = self.for_machine(now, requests, effects);
        let is_new = self.hold(digest, at, &bytes, effects);
        let mark = effects.len();
        // Only a machine that has stopped refuses this input.
        let _ = self.step(now, Input::Message { message, payload: Some(&requests) }, effects);
        if is_new && self.council.pbft().works_on(digest) {
            effects.insert(mark, self.write_payload(at, bytes));
        } else if is_new {
            self.payloads.remove(&digest);
        }
        if self.council.payload(digest).is_some() {
            self.missing.remove(&digest);
        }
        self.go_on(now, effects);
    }

    /// Handles a payload that this member has requested. A signature in it may be invalid here, because a
    /// client was removed or has got another key since the payload was proposed. Such a payload is accepted
    /// if so many members have voted for it that one of them is correct.
    fn payload(&mut self, now: Now, payload: Payload<S>, effects: &mut Vec<Effect>) {
        let Payload { digest, bytes, requests, is_signed } = payload;
        let pbft = self.council.pbft();
        if (!is_signed || self.has_too_new(&requests)) && !pbft.is_vouched_for(digest) {
            return;
        }
        let claimed = Some(pbft.high()).filter(|_| !pbft.claimants(digest).is_empty());
        let Some(at) = pbft.position_of(digest).or(claimed) else { return };
        self.missing.remove(&digest);
        if self.hold(digest, at, &bytes, effects) {
            let write = self.write_payload(at, bytes);
            effects.push(write);
        }
        let requests = self.for_machine(now, requests, effects);
        self.feed(now, Input::Payload { digest, requests: &requests }, effects);
    }

    /// The requests of a payload, in the form that has no names. The machine first learns of each whose number a waiting request of
    /// another name has. It would take the two for one, and accept a stamp from before the later one was sent.
    fn for_machine(
        &mut self,
        now: Now,
        requests: Vec<Understood<S>>,
        effects: &mut Vec<Effect>,
    ) -> Vec<Request<S::Command>> {
        for it in requests.iter().filter(|_| S::MEASURES_TIME) {
            let is_twin = self.requests.get(&it.request.client).is_some_and(|(name, signed)| {
                signed.sequence == it.request.sequence
                    && *name != it.name
                    && self.council.is_waiting(*name)
            });
            if is_twin {
                // Only a machine that has stopped refuses this input.
                let _ = self.step(
                    now,
                    Input::Request { digest: it.name, request: &it.request },
                    effects,
                );
            }
        }
        requests.into_iter().map(|it| it.request).collect()
    }

    /// Stores a payload that the machine is about to use. Returns whether it is new.
    fn hold(&mut self, digest: Digest, at: Index, bytes: &[u8], effects: &mut Vec<Effect>) -> bool {
        self.make_room(effects);
        if let Some((known, _)) = self.payloads.get_mut(&digest) {
            *known = (*known).max(at);
            return false;
        }
        self.payloads.insert(digest, (at, bytes.to_vec()));
        true
    }

    /// Removes payloads that are no longer needed, if there are many here or in the log. In one view after
    /// another, a lying primary may propose payloads that are never decided, and no checkpoint becomes stable
    /// meanwhile.
    pub(super) fn make_room(&mut self, effects: &mut Vec<Effect>) {
        let many = WINDOWS.saturating_mul(self.council.pbft().config().slots as usize);
        if self.payloads.len().max(self.logged) >= many {
            self.payloads.retain(|it, _| is_needed(&self.council, *it));
        }
        if self.logged >= many {
            effects.push(Effect::Disk(Task::rebase(None, &self.image())));
        }
    }

    fn write_payload(&mut self, at: Index, bytes: Vec<u8>) -> Effect {
        self.logged = self.logged.saturating_add(1);
        Effect::Disk(Task::write(None, &[Entry::Payload(at, bytes)]))
    }

    /// If this member is the primary of the next view: checks whether it has the payloads that the
    /// view-change messages claim, and requests the missing ones from the senders. It need not have a payload
    /// that `f + 1` members claim, because one of them is correct and will send it.
    pub(super) fn fetch_claimed(&mut self, now: Now, effects: &mut Vec<Effect>) {
        for slot in self.council.pbft().unsupplied().iter() {
            if !self.council.pbft().unsupplied().contains(slot) {
                // The last step has begun the view.
                return;
            }
            let Some(change) = self.vault.view_change(slot).cloned() else { continue };
            let pbft = self.council.pbft();
            let (low, enough) = (pbft.stable().checkpoint.index, pbft.config().weak_quorum());
            let is_missing = |it: &Digest| {
                let is_here = *it == Digest::NULL || self.payloads.contains_key(it);
                !is_here && pbft.claimants(*it).len() < enough
            };
            let claims = change.verified().message().claims.iter().filter(|it| it.index > low);
            let missing: Vec<_> = claims.map(|it| it.value.digest).filter(is_missing).collect();
            if missing.is_empty() {
                let input = Input::ViewChange { change: change.verified(), is_here: true };
                // Only a machine that has stopped refuses this input.
                let _ = self.step(now, input, effects);
            }
            for digest in missing {
                if self.missing.insert(digest) {
                    let ask = Arc::new(Packet::NeedPayload(digest));
                    effects.push(Effect::Send(Members::only(slot), ask));
                }
            }
        }
    }

    /// Sends a payload to a member that has asked for it, unless it has used up its quota.
    fn serve_payload(&mut self, now: Now, to: Slot, it: Digest, effects: &mut Vec<Effect>) {
        let Some(length) = self.payloads.get(&it).map(|it| it.1.len()) else { return };
        if self.may_serve(now, to, length)
            && let Some((_, bytes)) = self.payloads.get(&it)
        {
            let packet = Packet::Payload(it, bytes.clone());
            effects.push(Effect::Send(Members::only(to), Arc::new(packet)));
        }
    }

    /// Whether a member may be sent so many bytes because it has asked for them. Counts them.
    pub(super) fn may_serve(&mut self, now: Now, to: Slot, length: usize) -> bool {
        let pause = self.council.pbft().config().resend.divided(2);
        let served = self.served.entry(to).or_insert(Served::none_at(now.mono));
        let may = served.payloads.has_room(now.mono, pause, QUOTA);
        if may {
            served.payloads.spend(length);
        }
        may
    }

    /// Handles a request that its client has sent, or a member has forwarded. The reply goes to the client. A
    /// forwarded request is never answered again: replies may be long, and every member that has seen the
    /// request could cause them.
    pub(super) fn request(
        &mut self,
        now: Now,
        from: Slot,
        it: Understood<S>,
        effects: &mut Vec<Effect>,
    ) {
        self.take_request(now, from, it, effects);
        self.go_on(now, effects);
    }

    pub(super) fn take_request(
        &mut self,
        now: Now,
        from: Slot,
        it: Understood<S>,
        effects: &mut Vec<Effect>,
    ) {
        let (client, sequence) = (it.request.client, it.request.sequence);
        let is_forwarded = self.is_forwarded(from);
        if it.signed.command.is_empty() {
            if !is_forwarded {
                self.refuse(now, &it, false, effects);
            }
            return;
        }
        if let Ok(Asked::<S::Command, S::Query>::StaleRead(query)) =
            postcard::from_bytes(&it.signed.command)
        {
            if !is_forwarded {
                self.answer_stale(now, &it, &query, effects);
            }
            return;
        }
        let fate = self.executed.fate(client, sequence, it.name);
        if (is_forwarded && fate != Fate::Open)
            || (self.is_outdated)(self.council.state(), client, sequence)
        {
            return;
        }
        match fate {
            Fate::Open => {}
            Fate::Last => {
                let known = self.replies.get(&client);
                if let Some(reply) = known.filter(|it| it.sequence == sequence) {
                    effects.push(Effect::Reply(Arc::clone(reply)));
                    return;
                }
                if it.query.is_some() {
                    // The answer to a read is not on the disk. The client asks again.
                    return self.refuse(now, &it, false, effects);
                }
            }
            Fate::Void | Fate::Unknown => {
                if let Some(reply) = self.executed.reply_to(client, it.name) {
                    return effects.push(Effect::Reply(reply));
                }
                return self.refuse(now, &it, fate == Fate::Void, effects);
            }
        }
        if self.has_too_new(std::slice::from_ref(&it)) {
            // The client asks again until the number has risen. It must not be told that the request is void: others may have it.
            return;
        }
        let input = Input::Request { digest: it.name, request: &it.request };
        match self.step(now, input, effects) {
            Ok(()) if self.council.is_waiting(it.name) => {
                drop(self.requests.insert(client, (it.name, it.signed)))
            }
            Err(Refused::Full(_)) if self.council.waiting() >= REQUESTS => {
                self.overflow.push(from, it, is_forwarded || from == self.me)
            }
            _ => {}
        }
    }

    /// Tells a client the number of its last executed request, and whether this request will never be executed.
    fn refuse(&mut self, now: Now, it: &Understood<S>, is_void: bool, effects: &mut Vec<Effect>) {
        let last = self.executed.last(it.request.client);
        self.reply_unordered(now, it, &Refusal { last, is_void }, effects);
    }

    /// Answers a read from the current state.
    fn answer_stale(
        &mut self,
        now: Now,
        it: &Understood<S>,
        query: &S::Query,
        effects: &mut Vec<Effect>,
    ) {
        if self.council.is_sound() && self.may_reply(now, it.request.client) {
            let answer = self.council.state().answer(query);
            self.reply_unordered(now, it, &Answered::<S::Response, _>::Read(answer), effects);
        }
    }

    /// Whether a client has not used up its quota for replies that cost the group no position.
    fn may_reply(&mut self, now: Now, client: ClientId) -> bool {
        let pause = self.council.pbft().config().resend.divided(2);
        let quota = self.stale.entry(client).or_insert(Quota::full_at(now.mono));
        quota.has_room(now.mono, pause, MOST_PAYLOAD)
    }

    /// Sends a reply to a request that is not ordered, unless the client has used up its quota.
    fn reply_unordered<T: Serialize>(
        &mut self,
        now: Now,
        it: &Understood<S>,
        answer: &T,
        effects: &mut Vec<Effect>,
    ) {
        let answer = || postcard::to_stdvec(answer).unwrap_or_default();
        effects
            .extend(self.unordered_reply(now, it, self.council.at(), &answer).map(Effect::Reply));
    }

    /// That reply, for the bytes of an answer at a position.
    pub(crate) fn unordered_reply(
        &mut self,
        now: Now,
        it: &Understood<S>,
        at: Position,
        answer: &dyn Fn() -> Vec<u8>,
    ) -> Option<Arc<Reply>> {
        let (client, sequence) = (it.request.client, it.request.sequence);
        if !self.may_reply(now, client) {
            return None;
        }
        let mut bytes = answer();
        bytes.extend_from_slice(it.name.bytes());
        self.stale.get_mut(&client)?.spend(bytes.len());
        self.signer.reply(client, sequence, at, &bytes, true).map(Arc::new)
    }

    /// Proposes what it has gathered.
    pub(crate) fn release(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let gathers = std::mem::take(&mut self.gathers);
        if self.joining.is_none() {
            self.go_on(now, effects);
        }
        self.gathers = gathers;
    }

    /// Whether the requests that wait are worth a position. A position costs the same votes for one request as for many. So while
    /// others are under way, the primary waits until as many requests wait as these contain.
    fn is_worth_a_position(&self) -> bool {
        let pbft = self.council.pbft();
        let new = self.council.to_propose().count();
        let proposed = self.council.waiting().saturating_sub(new);
        pbft.proposed() == pbft.committed() || new >= proposed.min(MOST.batch)
    }

    /// Proposes the requests that wait, if this member is the primary and may. Returns whether it did.
    pub(super) fn propose(&mut self, now: Now, effects: &mut Vec<Effect>) -> bool {
        if self.hears_more || self.gathers || !self.is_worth_a_position() {
            return false;
        }
        let (mut signed, mut requests, mut length) = (Vec::new(), Vec::new(), 0_usize);
        for (name, request) in self.council.to_propose() {
            let known = self.requests.get(&request.client).filter(|it| it.0 == name);
            let Some((_, it)) = known else { continue };
            length = length.saturating_add(it.command.len()).saturating_add(ABOUT_EACH);
            if length > MOST_PAYLOAD {
                break;
            }
            signed.push(it.clone());
            requests.push(request.clone());
        }
        let Ok(bytes) = postcard::to_stdvec(&signed) else { return false };
        if requests.is_empty() {
            return false;
        }
        let (digest, at) = (payload_digest(&bytes), self.council.pbft().proposed().next());
        let is_new = self.hold(digest, at, &bytes, effects);
        let mark = effects.len();
        let is_taken = self.step(now, Input::Propose { digest, requests: &requests }, effects);
        if is_new && is_taken.is_ok() {
            effects.insert(mark, self.write_payload(at, bytes));
        } else if is_new {
            // The requests will be proposed again. Do not keep a payload for each attempt.
            self.payloads.remove(&digest);
        }
        is_taken.is_ok()
    }

    /// Gives the machine a payload that it needs. If the payload is not stored here, requests it from the
    /// others.
    pub(super) fn load_payload(&mut self, now: Now, digest: Digest, effects: &mut Vec<Effect>) {
        let bytes = self.payloads.get(&digest).cloned();
        let payload = bytes.and_then(|(_, bytes)| recall::<S>(&self.verifier, digest, bytes).ok());
        let Some(payload) = payload else {
            self.missing.insert(digest);
            return self.request_missing(now, effects);
        };
        let requests = self.for_machine(now, payload.requests, effects);
        // Refused only by a machine that has stopped.
        let _ = self.step(now, Input::Payload { digest, requests: &requests }, effects);
    }

    /// Requests all missing payloads and states from the other members.
    pub(super) fn request_missing(&mut self, now: Now, effects: &mut Vec<Effect>) {
        self.asked_at = now.mono;
        let others = self.council.pbft().config().members.without(self.me);
        let council = &self.council;
        let payloads = &self.payloads;
        self.missing.retain(|it| {
            let (works_on, is_known) =
                (council.pbft().works_on(*it), council.payload(*it).is_some());
            let is_needed = works_on || !council.pbft().claimants(*it).is_empty();
            (works_on && !is_known) || (is_needed && !payloads.contains_key(it))
        });
        let payloads = self.missing.iter().copied().map(Packet::NeedPayload);
        effects.extend(payloads.map(|packet| Effect::Send(others, Arc::new(packet))));
        self.request_states(now, effects);
    }
}

/// The position of a vote.
const fn index_of(message: &Message) -> Option<Index> {
    match message {
        Message::Vote(vote) => Some(vote.index),
        Message::Checkpoint(_) | Message::Status(_) => None,
    }
}
