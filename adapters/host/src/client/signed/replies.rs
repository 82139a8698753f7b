//! Checks and counts the replies of members, and acts on their refusals.

use super::batch::size_of_batch;
use super::{Call, Caller, after_answer};
use crate::group::council::wire::Refusal;
use crate::group::council::{Answered, reads_the_log};
use crate::group::hybrid::batch::decode_answers;
use crate::group::hybrid::rules::CHARTER;
use crate::service::Service;
use crate::signing::{Checked, Reply, shared};
use crate::sorted::SortedMap;
use quorate::client::broadcast::{Answer, Input, Kind};
use quorate::id::{Digest, Slot};
use quorate::quorum;
use quorate::state_machine::Position;
use quorate::time::Now;
use std::sync::Arc;

impl Caller {
    /// Handles a reply, whose signature need not be checked yet.
    pub fn hear<S: Service>(&mut self, now: Now, reply: Reply, out: &mut Vec<Call>) {
        let Some(length) = self.sift::<S>(now, &reply, out) else { return };
        if let Ok(reply) = self.group.verifier.reply(reply, true) {
            self.count(now, &reply, length, out);
        }
    }

    /// Handles replies to clients that were made from [one another](Self::another), and checks their signatures in batches.
    /// The runtime must have dropped replies that name another member than their sender.
    /// `out` takes the place of a client, and what to do for it.
    pub fn hear_all<S: Service>(
        callers: &mut [Self],
        now: Now,
        replies: impl IntoIterator<Item = Reply>,
        mut out: impl FnMut(usize, Call),
    ) {
        let Some(verifier) = callers.first().map(|it| Arc::clone(&it.group.verifier)) else {
            return;
        };
        // One member after the other: a liar spoils only its own batch, and replies to ended requests are not checked.
        let mut by_member = SortedMap::<Slot, Vec<Reply>>::new();
        replies.into_iter().for_each(|it| by_member.entry(it.from).or_default().push(it));
        let mut calls = Vec::new();
        for mut replies in by_member.into_values() {
            callers[0].group.note_sharing::<S>(&replies);
            let mut awaited = Vec::new();
            replies.retain(|reply| {
                let Some(place) = callers.iter().position(|it| it.client == reply.client) else {
                    return false;
                };
                // An interface has the number 0, and may follow the answer.
                if reply.sequence != 0 && awaited.iter().any(|(known, _)| *known == place) {
                    return false; // A member has one answer to a request.
                }
                let length = callers[place].sift::<S>(now, reply, &mut calls);
                calls.drain(..).for_each(|call| out(place, call));
                awaited.extend(length.map(|length| (place, length)));
                length.is_some()
            });
            for ((place, length), reply) in awaited.into_iter().zip(verifier.replies(replies)) {
                reply.iter().for_each(|it| callers[place].count(now, it, length, &mut calls));
                calls.drain(..).for_each(|call| out(place, call));
            }
        }
    }

    /// The length of the answer in a reply to the request that is under way. Handles any other reply.
    fn sift<S: Service>(&mut self, now: Now, reply: &Reply, out: &mut Vec<Call>) -> Option<usize> {
        self.note_support(reply);
        self.note_interface::<S>(reply, out);
        self.count_early(now, out);
        let pending = self.pending.as_ref().filter(|_| reply.client == self.client)?;
        let (kind, question) = (pending.kind, pending.numbered_at.is_some());
        let is_of_log = reads_the_log(&pending.command);
        let Some((signed, name)) = pending.signed.as_ref().filter(|_| !question) else {
            if question && reply.is_stale && reply.sequence == self.number_of_question() {
                let name = self.question().map(|it| it.1);
                self.note_refusal(now, reply, name, out);
            }
            return None;
        };
        let (sequence, name) = (signed.sequence, *name);
        if reply.sequence != sequence {
            if reply.sequence > sequence && !reply.is_stale {
                self.hurry(now, out);
            }
        } else if reply.is_stale && kind != Kind::StaleRead {
            self.note_refusal(now, reply, Some(name), out);
        } else if is_of_log {
            // A member that does not know such reads answers with the council's state, as `Answered::Read`.
            let is_known =
                matches!(Answered::<(), ()>::from_bytes(&reply.result), Some(Answered::Done(())));
            return reply.result.strip_suffix(name.bytes()).filter(|_| is_known).map(<[u8]>::len);
        } else if reply.is_stale == (kind == Kind::StaleRead) {
            let is_hybrid = S::KIND == CHARTER;
            let rest = match is_hybrid.then(|| decode_answers(&reply.result)).flatten() {
                // This member has lost responses that others may have.
                Some((answers, _)) if Some(answers.len()) != size_of_batch(&pending.command) => {
                    return None;
                }
                Some((_, rest)) => rest,
                None => after_answer::<S>(reply)?,
            };
            if rest.is_empty()
                || [name]
                    .iter()
                    .chain(&pending.former_names)
                    .any(|it| shared::split(rest).0 == it.bytes())
            {
                return Some(reply.result.len().saturating_sub(rest.len()));
            }
            self.hurry(now, out);
        }
        None
    }

    /// Counts the answer of a member, which is the first `length` bytes of its result.
    fn count(&mut self, now: Now, reply: &Checked<Reply>, length: usize, out: &mut Vec<Call>) {
        // A read of an older state would contradict what this client was answered before. The member answers
        // again when the request is repeated.
        if reply.entry.index < self.seen && !self.reads_the_log() {
            return;
        }
        let at = Position { entry: reply.entry, stamp: reply.stamp };
        let answer = Answer { at, answer: reply.result.get(..length).unwrap_or_default().to_vec() };
        self.count_if_fitting(now, reply.from, (reply.sequence, answer), out);
    }

    /// Counts an answer, or keeps it if it is to a read that is not known to fit this member.
    fn count_if_fitting(
        &mut self,
        now: Now,
        from: Slot,
        (sequence, answer): (u64, Answer<Vec<u8>>),
        out: &mut Vec<Call>,
    ) {
        let fits = self.fits(from);
        if let Some(read) = self.pending.as_mut().filter(|it| !fits && it.kind != Kind::Command) {
            read.early.insert(from, (sequence, answer));
        } else {
            self.step(now, Input::Reply { from, sequence, answer }, out);
        }
    }

    /// Counts the answers that were kept, if the read is now known to fit their members.
    fn count_early(&mut self, now: Now, out: &mut Vec<Call>) {
        let Some(pending) = &mut self.pending else { return };
        for (from, answer) in std::mem::take(&mut pending.early) {
            self.count_if_fitting(now, from, answer, out);
        }
    }

    /// Whether the answer has a position in another log than the council's.
    pub(super) fn reads_the_log(&self) -> bool {
        self.pending.as_ref().is_some_and(|it| reads_the_log(&it.command))
    }

    /// Sends the request again at once, with pauses. Another request was executed under its number or a higher
    /// one, so the members will refuse this one, unless it was executed before.
    fn hurry(&mut self, now: Now, out: &mut Vec<Call>) {
        let pause = self.group.resend.divided(50);
        let Some(pending) = &mut self.pending else { return };
        if now.mono >= pending.hurried_at.after(pause) {
            pending.hurried_at = now.mono;
            let signed = pending.signed.as_ref().map(|it| Arc::clone(&it.0));
            out.extend(signed.map(|it| Call::Send(self.group.members, it)));
        }
    }

    /// Handles a refusal of the request with this name.
    fn note_refusal(&mut self, now: Now, reply: &Reply, name: Option<Digest>, out: &mut Vec<Call>) {
        let split = postcard::take_from_bytes::<Refusal>(&reply.result);
        let Some((refusal, _)) =
            split.ok().filter(|it| name.is_some_and(|name| it.1 == name.bytes()))
        else {
            return;
        };
        let Ok(reply) = self.group.verifier.reply(reply.clone(), true) else { return };
        let liars = quorum::liars(self.group.members.len());
        let Some(pending) =
            self.pending.as_mut().filter(|_| self.group.members.contains(reply.from))
        else {
            return;
        };
        self.is_unheard = false;
        pending.refusals.insert(reply.from, refusal);
        if pending.numbered_at.is_some() {
            // No more may answer.
            if self.numbers_told() >= self.group.members.len().saturating_sub(liars) {
                self.adopt_last_number();
                self.send_anew(now, out);
            }
            return;
        }
        // A read changes nothing, so it may be executed twice.
        let is_void = |it: &&Refusal| it.is_void || pending.kind == Kind::Read;
        if pending.refusals.values().filter(is_void).count() > liars {
            pending.attempts = pending.attempts.saturating_add(1);
            // Further ahead each time. Otherwise another program that sends without a pause would always be
            // first.
            let most = 1_000_u64 << pending.attempts.min(10);
            self.adopt_last_number();
            self.number = self.number.saturating_add(self.rng.below(most));
            self.send_anew(now, out);
        }
    }

    /// Counts on from the number that `f + 1` members support with theirs.
    pub(super) fn adopt_last_number(&mut self) {
        let refusals = self.pending.iter().flat_map(|it| it.refusals.values());
        let mut numbers: Vec<_> = refusals.map(|it| it.last).collect();
        numbers.sort_unstable_by(|one, other| other.cmp(one));
        let supported = numbers.get(quorum::liars(self.group.members.len())).copied();
        if let Some(last) = supported.filter(|it| *it > self.number) {
            // Another program with this key counts on from there too. Hybrid members of earlier releases tell requests apart only by their numbers.
            let gap = if self.insists { self.rng.below(1 << 30) } else { 0 };
            self.number = last.checked_add(gap).unwrap_or(last);
        }
    }
}
