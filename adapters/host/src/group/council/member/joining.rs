//! The question of a member [whose log is empty](Joining), and the answer.
//!
//! The question is a request for the payload with the digest [`QUESTION`], and the answer is that payload.
//! Members of the first release ignore the question. They count as having answered after one timeout. That release has no
//! hybrid nodes.

use super::{Effect, Member, Seen};
use crate::group::council::wire::{Heard, MOST_PAYLOAD, Packet, Understood};
use crate::service::Service;
use crate::signing::{FormerKeys, Signed};
use crate::sorted::SortedMap;
use crate::storage::records::Record;
use crate::storage::store::DiskFailed;
use crate::wire::generation::is_generation_of;
use quorate::__private::council::Joining;
use quorate::id::{ClientId, Digest, Members, Slot};
use quorate::pbft::Message;
use quorate::quorum;
use quorate::time::Now;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The digest in the question. No payload has it.
pub(crate) const QUESTION: Digest = Digest::new(*b"quorate: what do you have of me?");

/// What a member answers. An `Option<Seen>` follows it, and then the digest of a restored state. Older programs neither send nor read these.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Introduction {
    /// The newest message that the one that asks has signed.
    signed: Option<Signed<Message>>,
    /// The keys from before replacements of members.
    former: Vec<FormerKeys>,
}

/// A member that has asked.
pub(super) struct Newcomer<S: Service> {
    pub(super) rule: Joining,
    /// Whether the member belongs to a hybrid node that is new, or whose log is empty too.
    doubts_node: bool,
    /// Whether such a node has the mark that it is new, and why the mark could not be removed.
    is_new: bool,
    failure: Option<String>,
    /// Whether its key may have signed in this slot for an earlier member.
    may_have_returned: bool,
    answers: SortedMap<Slot, Introduction>,
    /// The newest request of each client that has arrived meanwhile, with its sender.
    requests: SortedMap<ClientId, (Slot, Understood<S>)>,
}

impl<S: Service> Newcomer<S> {
    pub(super) fn new() -> Self {
        let (rule, doubts_node, is_new, failure, may_have_returned, answers, requests) =
            Default::default();
        Self { rule, doubts_node, is_new, failure, may_have_returned, answers, requests }
    }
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
        self.joining
            .as_ref()
            .is_some_and(|it| it.rule.has_other_origin(self.council().pbft().config()))
    }

    /// Whether it is still open if the node of this member has lost its disk. The node must not take part in Raft meanwhile.
    pub(crate) fn doubts_node(&self) -> bool {
        self.joining.as_ref().is_some_and(|it| it.doubts_node)
    }

    /// Asks the members that have not answered.
    pub(super) fn ask_to_join(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let Some(joining) = &mut self.joining else { return };
        let to = joining.rule.ask(now.mono, self.core.council().pbft().config());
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
        let (Some(joining), verifier) = (&mut self.joining, &self.host.verifier) else { return };
        let bytes = match heard {
            Heard::Payload(it) if it.digest == QUESTION && it.bytes.len() <= MOST_PAYLOAD => {
                it.bytes
            }
            Heard::Request(it) => {
                return drop(joining.requests.insert(it.request.client, (from, *it)));
            }
            // The others send everything else again.
            _ => return,
        };
        let Ok((answer, rest)) = postcard::take_from_bytes::<Introduction>(&bytes) else { return };
        let (seen, rest) = postcard::take_from_bytes::<Option<Seen>>(rest).unwrap_or_default();
        let own = *verifier.scope();
        joining.rule.is_new = joining.is_new && !joining.may_have_returned;
        self.has_lost_disk |=
            answer.signed.map(|it| (it, own)).into_iter().chain(seen.map(Seen::into_scoped)).any(
                |(signed, scope)| {
                    joining.rule.would_remember(&signed, scope.group == own.group)
                        && (scope.group == own.group || is_generation_of(scope.group, own.group))
                        && signed.from == self.me
                        && verifier.was_signed_in(&scope, &signed)
                },
            );
        if self.has_lost_disk {
            return self.disk_failed(now, effects);
        }
        let has_same_origin = postcard::from_bytes(rest).ok() == self.origin;
        joining.rule.count(from, has_same_origin);
        joining.answers.extend(has_same_origin.then_some((from, answer)));
    }

    pub(super) fn join_after_hearing(&mut self, now: Now, from: Slot, effects: &mut Vec<Effect>) {
        let Some(joining) = &mut self.joining else { return };
        if !joining.doubts_node && self.core.others().contains(from) {
            joining.rule.excuse(from, now.mono);
        }
        self.join(now, effects);
    }

    /// Begins to take part, if a quorum has answered.
    pub(super) fn join(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let pbft = self.core.council().pbft();
        let may = |it: &&mut Newcomer<S>| {
            pbft.stopped().is_none() && it.rule.has_quorum(now.mono, pbft.config())
        };
        let Some(joining) = self.joining.as_mut().filter(may) else { return };
        if joining.is_new
            && let Err(error) = { self.records.get().put(Record::Joined) }
        {
            joining.failure = Some(error.to_string());
            return self.disk_failed(now, effects);
        }
        for keys in self.supported_former_keys() {
            // A key that this member cannot use is not listed by a correct member.
            let _ = self.host.verifier.accept_former_keys(keys);
        }
        let requests = self.joining.take().map(|it| it.requests).unwrap_or_default();
        self.begin(now, effects);
        for (from, it) in requests.into_values() {
            self.request(now, from, it, effects);
        }
    }

    /// The former keys that `f + 1` members name, so that a correct one does.
    fn supported_former_keys(&self) -> Vec<FormerKeys> {
        let liars = quorum::liars(self.core.council().pbft().config().members.len());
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
        let (signed, seen) =
            self.host.witness.get().testify(to, self.host.verifier.scope(), self.vault());
        let answer = Introduction { signed, former: self.host.verifier.former_keys() };
        let Ok(mut bytes) = postcard::to_stdvec(&(answer, seen.map(Seen::new))) else { return };
        bytes.extend(self.origin.and_then(|it| postcard::to_stdvec(&it).ok()).unwrap_or_default());
        if self.core.may_serve(now, to, bytes.len()) {
            let packet = Arc::new(Packet::Payload(QUESTION, bytes));
            effects.push(Effect::Send(Members::only(to), packet));
        }
    }

    /// Keeps the proof that a member has taken part.
    pub(super) fn note_message(&self, signed: &Signed<Message>) {
        if let Some(it) = self.host.witness.get().note(signed, self.host.verifier.scope()) {
            let record =
                Record::Seen(signed.from, postcard::to_stdvec(&Seen::new(*it)).unwrap_or_default());
            let _ = self.records.get().put(record);
        }
    }
}
