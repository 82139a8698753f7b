//! Answers a critical command that the council has accepted, once it has taken effect here.

use super::{Effect, Member};
use crate::group::council::Answered;
use crate::group::hybrid::core::GroupHolder;
use crate::group::hybrid::rules::{Decided, Epoch};
use crate::group::raft::member::Host;
use crate::service::Service;
use crate::signing::{Reply, Unsigned};
use crate::sorted::SortedMap;
use quorate::codec::Codec;
use quorate::group::Answer;
use quorate::id::{ClientId, Index};
use quorate::replica::Outcome;
use quorate::state_machine::Position;
use std::mem::take;
use std::sync::Arc;

/// How many accepted commands of one client may wait for their responses. Programs that share a key have one each.
const ACCEPTED: usize = 64;

/// A critical command that the council has accepted and that has not taken effect here.
#[derive(Clone)]
pub(crate) struct Accepted {
    /// The council's reply, which says only that the command was accepted, and the name of the request.
    pub(super) reply: Arc<Reply>,
    name: Vec<u8>,
}

/// Such commands, by their client and their position in the council.
pub(crate) type AllAccepted = SortedMap<(ClientId, Index), Accepted>;

/// Adds a command, and drops the oldest one of its client if that has too many.
fn keep(all: &mut AllAccepted, (client, index): (ClientId, Index), accepted: Accepted) {
    all.insert((client, index), accepted);
    let own = (client, Index::ZERO)..=(client, Index::new(u64::MAX));
    if let Some((&oldest, _)) = all.range(own).nth_back(ACCEPTED) {
        all.remove(&oldest);
    }
}

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> Member<S, M, H> {
    /// The same member, which also answers what the council before has [left](Self::take_accepted).
    pub(crate) fn inheriting(self, inherited: AllAccepted) -> Self {
        Self { inherited, ..self }
    }

    /// The commands whose clients may ask the next council for their responses.
    pub(crate) fn take_accepted(&mut self) -> AllAccepted {
        let (mut all, answered) = (take(&mut self.inherited), take(&mut self.answered));
        for (place, it) in answered.into_iter().chain(take(&mut self.accepted)) {
            keep(&mut all, place, it);
        }
        all
    }

    /// Keeps a reply that says that a command was accepted: its client waits for the response. Passes on the others.
    pub(super) fn take_reply(&mut self, reply: Arc<Reply>) -> Option<Effect<S::Command>> {
        let decoded =
            postcard::take_from_bytes::<Answered<Decided<S::Response>, Epoch>>(reply.content());
        match decoded {
            Ok((Answered::Done(Decided::Said(Answer::Accepted)), name)) if !reply.is_stale => {
                let (place, name) = ((reply.client, reply.entry.index), name.to_vec());
                keep(&mut self.accepted, place, Accepted { reply, name });
                None
            }
            _ => Some(Effect::Reply(reply)),
        }
    }

    /// Answers the critical commands that have taken effect here.
    pub(super) fn answer_accepted(&mut self, effects: &mut Vec<Effect<S::Command>>) {
        let (group, mut answers) = (self.node.driver.core().inner().group(), Vec::new());
        self.accepted.retain(|(client, index), accepted| {
            let reply = &accepted.reply;
            let earlier = || group.earlier_response(*client, *index);
            let outcome = match group.outcome(*client, *index) {
                Outcome::Superseded => earlier().map_or(Outcome::Superseded, Outcome::Done),
                outcome => outcome,
            };
            match outcome {
                Outcome::Done(response) => {
                    let answer = Answered::<_, Epoch>::Done(Decided::Done(response.clone()));
                    let at = Position { entry: reply.entry, stamp: reply.stamp };
                    let (sequence, may_share) =
                        (reply.sequence, reply.content().len() < reply.result.len());
                    answers.extend(postcard::to_stdvec(&answer).ok().map(|mut result| {
                        result.extend_from_slice(&accepted.name);
                        Unsigned { client: *client, sequence, at, result, may_share }
                    }));
                    keep(&mut self.answered, (*client, *index), accepted.clone());
                    false
                }
                // Many later commands of this client have taken effect since, so the response is lost.
                Outcome::Superseded => false,
                Outcome::Opened | Outcome::NoSession => true,
            }
        });
        effects.extend(self.signer().replies(answers).into_iter().map(Arc::new).map(Effect::Reply));
    }
}
