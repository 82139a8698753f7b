//! What a member does while its log is empty: it asks the others whether it has taken part before.
//!
//! A member that lost its disk has forgotten its votes, and could contradict them. So a member with an empty log
//! sends and counts no vote until a quorum, itself included, has answered. Each answer contains the newest vote
//! that the other member has from this one, if any.
//!
//! - **A member that receives its own signature has lost its disk, and stops.** Only its key can make that
//!   signature, so no lying member can stop a new one.
//! - **A quorum is enough**, because it shares a correct member with each quorum that has counted a vote of the
//!   lost disk, unless more than `f` members lie or lost their disks.
//! - **A vote from before the replacement of another member counts too.** The answer names the scope in which it was signed.
//! - **The member of a [hybrid](crate::group::hybrid) node with a [new](NewMark) data folder stops at any message of its own**, also at one
//!   from before a change of the members. The node votes in Raft without signing, but only after this member has begun, and so has
//!   sent its status to all. The member removes the mark before it signs anything, so no crash leaves a signature beside the mark.
//! - **An answer counts only if its member has begun with the same backup, or both with none.** Otherwise two halves could each sign reads
//!   of another state.
//!
//! The question is a request for the payload with the digest [`QUESTION`], and the answer is that payload.
//! Members of the first release ignore the question. They count as having answered after one timeout. That release has no
//! hybrid nodes.

use super::seen::Scoped;
use super::{Effect, Member};
use crate::group::council::wire::{Heard, MOST_PAYLOAD, Packet, Understood};
use crate::service::Service;
use crate::signing::{FormerKeys, Signed};
use crate::sorted::SortedMap;
use crate::storage::council::{Entry, Task};
use crate::storage::records::Record;
use crate::storage::store::DiskFailed;
use crate::wire::generation::is_generation_of;
use quorate::council::Input;
use quorate::id::{ClientId, Digest, Members, Slot};
use quorate::pbft::Message;
use quorate::quorum;
use quorate::time::{Instant, Now};
use serde::{Deserialize, Serialize};
use std::sync::{Arc, PoisonError};

/// The digest in the question. No payload has it.
pub(crate) const QUESTION: Digest = Digest::new(*b"quorate: what do you have of me?");

/// What a member answers. An `Option<Scoped>` follows it, and then the digest of a restored state. Older programs neither send nor read these.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Introduction {
    /// The newest message that the one that asks has signed.
    signed: Option<Signed<Message>>,
    /// The keys from before replacements of members.
    former: Vec<FormerKeys>,
}

/// The state of a member that has asked.
pub(super) struct Joining<S: Service> {
    asked_at: Instant,
    /// Whether the member belongs to a hybrid node that is new, or whose log is empty too.
    doubts_node: bool,
    /// Whether such a node has the mark that it is new, and why the mark could not be removed.
    is_new: bool,
    failure: Option<String>,
    /// Whether its key may have signed in this slot for an earlier member.
    may_have_returned: bool,
    /// When each other member was first heard.
    heard: SortedMap<Slot, Instant>,
    answers: SortedMap<Slot, Introduction>,
    /// The members that have begun with another state.
    strangers: Members,
    /// The newest request of each client that has arrived meanwhile, with its sender.
    requests: SortedMap<ClientId, (Slot, Understood<S>)>,
}

impl<S: Service> Joining<S> {
    pub(super) const fn new() -> Self {
        Self {
            asked_at: Instant::ORIGIN,
            doubts_node: false,
            is_new: false,
            failure: None,
            may_have_returned: false,
            heard: SortedMap::new(),
            answers: SortedMap::new(),
            strangers: Members::NONE,
            requests: SortedMap::new(),
        }
    }

    pub(super) const fn asked_at(&self) -> Instant {
        self.asked_at
    }

    pub(super) fn has_heard(&mut self, from: Slot, now: Instant) {
        self.heard.entry(from).or_insert(now);
    }
}

const fn is_vote(signed: &Signed<Message>) -> bool {
    matches!(signed.what, Message::Vote(_) | Message::Checkpoint(_))
}

impl<S: Service> Member<S> {
    /// Says that the member belongs to a hybrid node that is new, or has an empty log.
    pub(crate) fn doubt_node(&mut self, is_new: bool) -> Result<(), DiskFailed> {
        match &mut self.joining {
            Some(joining) => (joining.doubts_node, joining.is_new) = (true, is_new),
            // An older program, which does not know the mark, has taken part with this folder.
            None if is_new => self.records().put(Record::Joined)?,
            None => {}
        }
        Ok(())
    }

    /// Says that a message of this key in an earlier council proves no loss.
    pub(crate) fn ignore_earlier_councils(&mut self) {
        self.joining.iter_mut().for_each(|it| it.may_have_returned = true);
    }

    /// Why the member has stopped instead of taking part, if its disk is the reason.
    pub(crate) fn failure_to_join(&self) -> Option<DiskFailed> {
        self.joining.as_ref()?.failure.clone().map(DiskFailed)
    }

    /// Whether a correct member has begun with another state than this one, which has not taken part yet.
    pub(crate) fn has_other_origin(&self) -> bool {
        let liars = quorum::liars(self.council.pbft().config().members.len());
        self.joining.as_ref().is_some_and(|it| it.strangers.len() > liars)
    }

    /// Whether this member has signed the message, and its disk would remember that.
    fn proves_loss(&self, message: &Scoped) -> bool {
        let (signed, scope) = (&message.signed, message.scope());
        let group = self.verifier.scope().group;
        let counts = if self.joining.as_ref().is_some_and(|it| it.is_new && !it.may_have_returned) {
            is_generation_of(scope.group, group)
        } else {
            is_vote(signed) && scope.group == group
        };
        counts && signed.from == self.me && self.verifier.was_signed_in(&scope, signed)
    }

    /// Whether it is still open if the node of this member has lost its disk. The node must not take part in Raft meanwhile.
    pub(crate) fn doubts_node(&self) -> bool {
        self.joining.as_ref().is_some_and(|it| it.doubts_node)
    }

    /// Asks the members that have not answered.
    pub(super) fn ask_to_join(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let others = self.council.pbft().config().members.without(self.me);
        let Some(joining) = &mut self.joining else { return };
        joining.asked_at = now.mono;
        let to: Members = others.iter().filter(|it| !joining.answers.contains_key(it)).collect();
        effects.push(Effect::Send(to, Arc::new(Packet::NeedPayload(QUESTION))));
    }

    /// Handles what arrives before the member takes part.
    pub(super) fn hear_early(
        &mut self,
        now: Now,
        from: Slot,
        heard: Heard<S>,
        effects: &mut Vec<Effect>,
    ) {
        match heard {
            Heard::Sign(sign) => self.on_detector_message(now, from, sign, effects),
            Heard::NeedPayload(QUESTION) => self.introduce(now, from, effects),
            Heard::Payload(it) if it.digest == QUESTION && it.bytes.len() <= MOST_PAYLOAD => {
                let Ok((answer, rest)) = postcard::take_from_bytes::<Introduction>(&it.bytes)
                else {
                    return;
                };
                let present = answer.signed.map(|it| Scoped::new(it, self.verifier.scope()));
                let (seen, rest) =
                    postcard::take_from_bytes::<Option<Scoped>>(rest).unwrap_or_default();
                if present.iter().chain(&seen).any(|it| self.proves_loss(it)) {
                    self.has_lost_disk = true;
                    // The machine stops for good.
                    self.feed(now, Input::PersistFailed, effects);
                    return;
                }
                match &mut self.joining {
                    Some(it) if postcard::from_bytes(rest).ok() == self.origin => {
                        drop(it.answers.insert(from, answer))
                    }
                    Some(it) => it.strangers = it.strangers.with(from),
                    None => {}
                }
            }
            Heard::Request(it) => {
                if let Some(joining) = &mut self.joining {
                    joining.requests.insert(it.request.client, (from, *it));
                }
            }
            // The others send everything else again.
            _ => {}
        }
        self.join(now, effects);
    }

    /// Begins to take part, if a quorum has answered.
    pub(super) fn join(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let config = self.council.pbft().config();
        let (needed, timeout) = (config.quorum().saturating_sub(1), config.timeout);
        let has_stopped = self.has_lost_disk || self.council.pbft().stopped().is_some();
        let Some(joining) = self.joining.as_mut().filter(|_| !has_stopped) else { return };
        let is_silent = |(slot, since): &(&Slot, &Instant)| {
            !joining.answers.contains_key(slot) && now.mono >= since.after(timeout)
        };
        let silent = joining.heard.iter().filter(is_silent).count();
        let silent = if joining.doubts_node { 0 } else { silent };
        if joining.answers.len().saturating_add(silent) < needed {
            return;
        }
        let records = self.records.get_mut().unwrap_or_else(PoisonError::into_inner);
        if joining.is_new
            && let Err(error) = records.put(Record::Joined)
        {
            joining.failure = Some(error.to_string());
            return self.disk_failed(now, effects);
        }
        for keys in self.supported_former_keys() {
            // A key that this member cannot use is not listed by a correct member.
            let _ = self.verifier.accept_former_keys(keys);
        }
        let requests = self.joining.take().map(|it| it.requests).unwrap_or_default();
        self.begin(now, effects);
        for (from, it) in requests.into_values() {
            self.request(now, from, it, effects);
        }
    }

    /// The former keys that `f + 1` members name, so that a correct one does.
    fn supported_former_keys(&self) -> Vec<FormerKeys> {
        let liars = quorum::liars(self.council.pbft().config().members.len());
        let answers = self.joining.iter().flat_map(|it| it.answers.values());
        let mut named = SortedMap::<_, Vec<_>>::new();
        for keys in answers.flat_map(|it| &it.former) {
            named.entry(keys.members.clone()).or_default().push(keys.until);
        }
        let supported = named.into_iter().filter_map(|(members, mut until)| {
            until.sort_unstable_by(|one, other| other.cmp(one));
            let until = *until.get(liars)?;
            Some(FormerKeys { members, until })
        });
        supported.collect()
    }

    /// Answers a member whose log is empty.
    pub(super) fn introduce(&mut self, now: Now, to: Slot, effects: &mut Vec<Effect>) {
        let answer =
            Introduction { signed: self.message_of(to), former: self.verifier.former_keys() };
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner).get(&to).copied();
        let Ok(mut bytes) = postcard::to_stdvec(&(answer, seen)) else { return };
        bytes.extend(self.origin.and_then(|it| postcard::to_stdvec(&it).ok()).unwrap_or_default());
        if self.may_serve(now, to, bytes.len()) {
            let packet = Arc::new(Packet::Payload(QUESTION, bytes));
            effects.push(Effect::Send(Members::only(to), packet));
        }
    }

    /// Remembers the newest vote of a member, also one that is of no use to the machine.
    /// The disk gets its first vote since this member started, or its status if there is nothing else of this council.
    pub(super) fn note_message(&self, signed: &Signed<Message>) {
        let mut votes = self.votes.lock().unwrap_or_else(PoisonError::into_inner);
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let is_first_vote = is_vote(signed) && votes.insert(signed.from, *signed).is_none();
        let scope = self.verifier.scope();
        if is_first_vote || seen.get(&signed.from).is_none_or(|it| it.scope().group != scope.group)
        {
            let message = Scoped::new(*signed, scope);
            seen.insert(signed.from, message);
            let record =
                Record::Seen(signed.from, postcard::to_stdvec(&message).unwrap_or_default());
            let _ = self.records.lock().unwrap_or_else(PoisonError::into_inner).put(record);
        }
    }

    /// Whether a vote or checkpoint of a member has arrived since this member started.
    pub(super) fn has_voted(&self, from: Slot) -> bool {
        self.votes.lock().unwrap_or_else(PoisonError::into_inner).contains_key(&from)
    }

    /// The newest vote of a member: one that has arrived, or one on this member's disk. If there is none, its status. The
    /// signature was perhaps not checked.
    fn message_of(&self, from: Slot) -> Option<Signed<Message>> {
        let votes = self.votes.lock().unwrap_or_else(PoisonError::into_inner);
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner).get(&from).copied();
        let seen = seen.filter(|it| it.scope() == *self.verifier.scope()).map(|it| it.signed);
        let vote = votes.get(&from).copied().or(seen.filter(is_vote));
        vote.or_else(|| self.vault.signed_by(from)).or(seen)
    }

    /// The log must not be empty when the member has voted.
    pub(super) fn write_keys(&self, effects: &mut Vec<Effect>) {
        effects.push(Effect::Disk(Task::write(None, &[self.keys_entry()])));
    }

    pub(super) fn keys_entry(&self) -> Entry {
        Entry::Keys { members: self.verifier.member_keys(), former: self.verifier.former_keys() }
    }
}
