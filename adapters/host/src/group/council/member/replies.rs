//! Signs the answers to clients, and keeps them for clients that ask again.

use super::Effect;
use crate::group::council::wire::MOST_PAYLOAD;
use crate::group::council::{Asked, Said};
use crate::service::Service;
use crate::signing::{Reply, Request, Signer, Unsigned, shared};
use crate::sorted::{SortedMap, SortedSet};
use crate::wire::frame;
use quorate::__private::certificates::Sign as _;
use quorate::__private::council::Quota;
use quorate::Position;
use quorate::council::Council;
use quorate::id::{ClientId, Digest};
use quorate::time::{Now, Span};
use serde::Serialize;
use std::collections::VecDeque;
use std::sync::Arc;

/// A reply of at most this many bytes is kept for each client, until its next request is answered.
const LONG: usize = 4 << 10;
/// The most bytes of longer replies that are kept, for all clients together.
const LONG_REPLIES: usize = 4 * frame::MOST;
/// So many replies with so few bytes are kept for each client, because one program can ask again after the request of another was executed.
const RECENT: usize = 64;
const SHORT: usize = 128;

pub(crate) struct Replies {
    signer: Arc<Signer>,
    /// Whether a client reads replies. The others get none.
    pub(crate) listens: fn(ClientId) -> bool,
    /// Whether the host sends a reply with this result. The others get no signature.
    pub(crate) is_sent: fn(&[u8]) -> bool,
    /// The requests that the present step has executed, the names of those whose replies may share a signature, and the answers.
    current: Vec<Request>,
    sharing: SortedSet<Digest>,
    answers: Vec<Unsigned>,
    last: SortedMap<ClientId, Arc<Reply>>,
    recent: SortedMap<ClientId, VecDeque<Arc<Reply>>>,
    /// The last reply to each client that has cost the group no position, unless it was long.
    unordered: SortedMap<ClientId, Arc<Reply>>,
    /// How much each client was sent lately in replies that cost the group no position.
    quotas: SortedMap<ClientId, Quota>,
}

impl Replies {
    pub(super) fn new(signer: Arc<Signer>) -> Self {
        let (current, sharing, answers, last, recent, quotas) = Default::default();
        Self {
            signer,
            listens: |_| true,
            is_sent: |_| true,
            current,
            sharing,
            answers,
            last,
            recent,
            unordered: SortedMap::new(),
            quotas,
        }
    }

    pub(super) fn note_executed(&mut self, name: Digest, request: Request, takes_shared: bool) {
        if !(self.listens)(request.client) {
            return;
        }
        let (content, path) = shared::split(&request.command);
        if takes_shared && path.is_some() && content.len() <= shared::MOST_CONTENT {
            self.sharing.insert(name);
        }
        self.current.push(request);
    }

    /// Prepares the answer to the last request of a client.
    pub(super) fn answer<S: Service>(
        &mut self,
        council: &Council<S>,
        client: ClientId,
        name: Digest,
    ) -> Option<()> {
        let last = council.answer(client).filter(|_| (self.listens)(client))?;
        let (sequence, at) = (last.sequence, last.at);
        let answer = match &last.response {
            Some(response) => Said::Done(response.clone()),
            None => {
                // A read is answered once, from the state at its position. Later requests for it repeat that
                // reply.
                let is_it = |it: &&Request| it.client == client && it.sequence == sequence;
                let asked = postcard::from_bytes(&self.current.iter().find(is_it)?.command);
                let Ok(Asked::<S::Command, S::Query>::Read(query)) = asked else { return None };
                Said::to(council.state(), &query)
            }
        };
        // A client of the first release decodes the answer and ignores the name.
        let mut result = postcard::to_stdvec(&answer).ok()?;
        result.extend_from_slice(name.bytes());
        self.answers.push(Unsigned {
            client,
            sequence,
            at,
            result,
            may_share: self.sharing.contains(&name),
        });
        Some(())
    }

    /// Signs the answers of a step together, and sends them.
    pub(super) fn send(&mut self, effects: &mut Vec<Effect>) {
        (self.current, self.sharing) = Default::default();
        if self.answers.is_empty() {
            return;
        }
        let (sent, kept): (Vec<_>, Vec<_>) = std::mem::take(&mut self.answers)
            .into_iter()
            .partition(|it| (self.is_sent)(&it.result));
        let kept = kept.into_iter().filter_map(|it| it.without_signature(self.signer.slot()));
        for reply in self.signer.replies(sent).into_iter().chain(kept).map(Arc::new) {
            if reply.content().len() <= SHORT {
                let recent = self.recent.entry(reply.client).or_default();
                recent.drain(..recent.len().saturating_sub(RECENT - 1));
                recent.push_back(Arc::clone(&reply));
            }
            self.last.insert(reply.client, Arc::clone(&reply));
            if reply.result.len() > LONG {
                forget(&mut self.last, LONG_REPLIES);
            }
            effects.push(Effect::Reply(reply));
        }
    }

    /// The reply to an executed request, while it is kept. A result ends with the name of its request.
    pub(super) fn kept(
        &self,
        request: &Request,
        name: Digest,
        is_last: bool,
    ) -> Option<Arc<Reply>> {
        if is_last {
            return self
                .last
                .get(&request.client)
                .filter(|it| it.sequence == request.sequence)
                .cloned();
        }
        self.recent
            .get(&request.client)?
            .iter()
            .find(|it| it.content().ends_with(name.bytes()))
            .cloned()
    }

    /// The reply to a request that is not ordered, unless the client has used up its quota.
    pub(super) fn at_once<S: Service, T: Serialize>(
        &mut self,
        now: Now,
        council: &Council<S>,
        to: (&Request, Digest),
        answer: impl Fn() -> T,
    ) -> Option<Effect> {
        let answer = || postcard::to_stdvec(&answer()).unwrap_or_default();
        self.unordered((now, council.pbft().config().resend), to, council.at(), &answer)
            .map(Effect::Reply)
    }

    /// That reply, for the bytes of an answer at a position.
    pub(super) fn unordered(
        &mut self,
        (now, resend): (Now, Span),
        (request, name): (&Request, Digest),
        at: Position,
        answer: &dyn Fn() -> Vec<u8>,
    ) -> Option<Arc<Reply>> {
        let quota = self.quotas.entry(request.client).or_insert(Quota::full_at(now.mono));
        let mut bytes = quota.has_room(now.mono, resend.divided(2), MOST_PAYLOAD).then(answer)?;
        bytes.extend_from_slice(name.bytes());
        quota.spend(bytes.len());
        // The answer to the question for the last number has no use for its position.
        let is_placed =
            |it: &Reply| request.command.is_empty() || (it.entry, it.stamp) == (at.entry, at.stamp);
        let known = self.unordered.get(&request.client);
        if let Some(it) = known.filter(|it| *it.result == *bytes && is_placed(it)) {
            return Some(Arc::clone(it));
        }
        let reply =
            Arc::new(self.signer.reply(request.client, request.sequence, at, &bytes, true)?);
        if bytes.len() <= LONG {
            self.unordered.insert(request.client, Arc::clone(&reply));
        }
        Some(reply)
    }
}

/// Removes the oldest long replies, until the others take at most `most` bytes. For the client of a removed
/// one it is as if the reply had been lost.
fn forget(replies: &mut SortedMap<ClientId, Arc<Reply>>, most: usize) {
    let of = |it: &Arc<Reply>| (it.entry, it.client, it.result.len());
    let mut long: Vec<_> = replies.values().map(of).filter(|it| it.2 > LONG).collect();
    long.sort_unstable();
    let mut kept = 0_usize;
    for (_, client, length) in long.into_iter().rev() {
        kept = kept.saturating_add(length);
        if kept > most {
            replies.remove(&client);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signing::Signature;
    use quorate::hlc::Stamp;
    use quorate::id::{EntryId, Index, Slot, Term};

    #[test]
    fn the_newest_long_replies_are_kept_and_all_short_ones() {
        let reply = |(nth, length): (u64, usize)| {
            let mut result = quorate::bounded::List::new();
            result.extend(&vec![0; length]).unwrap();
            let reply = Reply {
                from: Slot::new(0),
                client: ClientId::new(9 - nth),
                sequence: 1,
                entry: EntryId::new(Term::ZERO, Index::new(nth)),
                stamp: Stamp::ZERO,
                result,
                is_stale: false,
                signature: Signature::from_bytes(&[0; 64]),
            };
            (reply.client, Arc::new(reply))
        };
        let said = [(1, LONG), (2, 9_000), (3, 9_000), (4, LONG), (5, 9_000)];
        let mut replies = said.map(reply).into_iter().collect();
        forget(&mut replies, 18_000);
        let kept: Vec<_> = replies.values().map(|it| it.entry.index.number()).collect();
        assert_eq!(kept, [5, 4, 3, 1]);
    }
}
