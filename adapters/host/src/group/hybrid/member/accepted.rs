//! Answers a critical command that the council has accepted, once it has taken effect here.

use super::{Effect, HybridMember};
use crate::group::council::Answered;
use crate::group::hybrid::batch;
use crate::group::hybrid::core::GroupHolder;
use crate::group::hybrid::rules::{Decided, Epoch};
use crate::group::raft::member::Host;
use crate::service::Service;
use crate::signing::{Draft, Reply, Unsigned};
use crate::sorted::SortedMap;
use quorate::codec::Codec;
use quorate::group::{Answer, client_of, lister_of};
use quorate::id::{ClientId, Index, Slot};
use quorate::replica::Outcome;
use quorate::state_machine::Position;
use std::collections::VecDeque;
use std::mem::{replace, take};
use std::sync::Arc;

/// How many accepted commands of one client may wait for their responses. Programs that share a key have one each.
const ACCEPTED: usize = 64;

/// A signed answer of at most so many bytes is kept for the last command of each client.
const KEPT: usize = 4 << 10;

/// A critical command that the council has accepted and that has not taken effect here.
#[derive(Clone)]
pub(crate) struct Accepted {
    /// The council's reply, which says only that the command was accepted, and the name of the request.
    pub(super) reply: Arc<Reply>,
    name: Vec<u8>,
    /// This member's answer with the response, once it is signed.
    signed: Option<Arc<Reply>>,
}

impl Accepted {
    fn answer(&self, mut result: Vec<u8>) -> Unsigned {
        let Reply { client, sequence, entry, stamp, .. } = *self.reply;
        let may_share = self.reply.content().len() < self.reply.result.len();
        result.extend_from_slice(&self.name);
        Unsigned { client, sequence, at: Position { entry, stamp }, result, may_share }
    }
}

/// The name of the request, if this result of the council says that its command was accepted.
fn name_if_accepted(result: &[u8]) -> Option<&[u8]> {
    let (said, name) = postcard::take_from_bytes::<Answered<Decided<()>, ()>>(result).ok()?;
    matches!(said, Answered::Done(Decided::Said(Answer::Accepted | Answer::AcceptedBatch)))
        .then_some(name)
}

/// Whether a client reads replies. Members read the effect of their own requests from the charter.
pub(super) fn listens(client: ClientId) -> bool {
    let slot = Slot::new(client.number() as u8);
    ![client_of(slot), lister_of(slot)].contains(&client)
}

/// Whether this result of the council goes to its client.
pub(super) fn is_sent(result: &[u8]) -> bool {
    name_if_accepted(result).is_none()
}

/// Such commands, by their client and their position in the council.
pub(crate) type AllAccepted = SortedMap<(ClientId, Index), Accepted>;

/// The same by their client alone, the oldest first.
pub(super) type AllAnswered = SortedMap<ClientId, VecDeque<((ClientId, Index), Accepted)>>;

/// Adds a command, and drops the oldest one of its client if that has too many.
fn keep(all: &mut AllAccepted, (client, index): (ClientId, Index), accepted: Accepted) {
    all.insert((client, index), accepted);
    let own = (client, Index::ZERO)..=(client, Index::new(u64::MAX));
    if let Some((&oldest, _)) = all.range(own).nth_back(ACCEPTED) {
        all.remove(&oldest);
    }
}

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// The same member, which also answers what the council before has [left](Self::take_accepted).
    pub(crate) fn inheriting(self, inherited: AllAccepted) -> Self {
        Self { inherited, ..self }
    }

    /// The commands whose clients may ask the next council for their responses.
    pub(crate) fn take_accepted(&mut self) -> AllAccepted {
        let (mut all, answered) = (take(&mut self.inherited), take(&mut self.answered));
        for (place, it) in answered.into_values().flatten().chain(take(&mut self.accepted)) {
            // The next council has other signatures.
            keep(&mut all, place, Accepted { signed: None, ..it });
        }
        all
    }

    /// Keeps a reply that says that a command was accepted: its client waits for the response. Passes on those that a client needs.
    pub(super) fn take_reply(&mut self, reply: Arc<Reply>) -> Option<Effect<S::Command>> {
        match name_if_accepted(reply.content()) {
            _ if reply.is_stale => Some(Effect::Reply(reply)),
            Some(name) => {
                let (place, name) = ((reply.client, reply.entry.index), name.to_vec());
                let last = self.answered.get(&reply.client).and_then(VecDeque::back);
                if let Some(it) = last.filter(|it| it.0 == place).and_then(|it| it.1.signed.clone())
                {
                    return Some(Effect::Reply(it));
                }
                keep(&mut self.accepted, place, Accepted { reply, name, signed: None });
                self.unchecked.push(place);
                None
            }
            None => Some(Effect::Reply(reply)),
        }
    }

    /// Answers the critical commands that have taken effect here. Only an opening gives them effect, so most steps look at none.
    pub(super) fn answer_accepted(&mut self, effects: &mut Vec<Effect<S::Command>>) {
        let (group, mut answers) =
            (self.node.driver.core().inner().group(), Vec::<Unsigned>::new());
        let applied = group.replica().applied().entry;
        let certified = (applied.term.epoch(), applied.index.min(group.opening().end.entry.index));
        if replace(&mut self.checked_at, certified) != certified {
            self.unchecked = self.accepted.keys().copied().collect();
        }
        for place @ (client, index) in take(&mut self.unchecked) {
            if matches!(group.outcome(client, index), Outcome::Opened | Outcome::NoSession) {
                continue;
            }
            // A response is lost if many later commands of this client have taken effect since.
            let mut encoded = group
                .responses(client, index)
                .map(|it| postcard::to_stdvec(&Answered::<_, Epoch>::Done(Decided::Done(it))).ok());
            let Some((accepted, last)) = self.accepted.remove(&place).zip(encoded.next()) else {
                continue;
            };
            let result = match batch::is_accepted(&accepted.reply.result) {
                true => batch::encode_answers([last].into_iter().chain(encoded)),
                false => last,
            };
            answers.extend(result.map(|it| accepted.answer(it)));
            let answered = self.answered.entry(client).or_default();
            if answered.back().is_some_and(|it| it.0 >= place) {
                // Its client has asked again.
                answered.retain(|it| it.0 != place);
            }
            answered.drain(..answered.len().saturating_sub(ACCEPTED - 1));
            answered.back_mut().into_iter().for_each(|it| it.1.signed = None);
            answered.push_back((place, accepted));
        }
        if !answers.is_empty() {
            let later = answers.extract_if(.., |it| self.council.host.key.defers && it.shares());
            self.drafts
                .extend(later.filter_map(|it| it.without_signature(self.me)).map(Draft::Reply));
            for reply in self.signer().replies(answers).into_iter().map(Arc::new) {
                let place = (reply.client, reply.entry.index);
                let last = self.answered.get_mut(&reply.client).and_then(VecDeque::back_mut);
                if let Some(it) = last.filter(|it| it.0 == place && reply.result.len() <= KEPT) {
                    it.1.signed = Some(Arc::clone(&reply));
                }
                effects.push(Effect::Reply(reply));
            }
        }
    }
}
