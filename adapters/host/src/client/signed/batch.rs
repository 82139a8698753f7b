//! Puts the critical commands that wait for one client of a hybrid group into one request.
//!
//! Members drop a batch until the group has rules 7. So once commands have had to wait, the client asks for the status of the members, and sends
//! batches only after `2f + 1` of them have shown these rules.

use super::{Call, Caller};
use crate::group::council::{Asked, status};
use crate::group::hybrid::batch::decode_answers;
use crate::signing::{Reply, Request, shared};
use quorate::bounded::List;
use quorate::client::broadcast::{Answer, Kind};
use quorate::group::{BATCHED, Decree};
use quorate::id::{Digest, Members};
use quorate::quorum;
use quorate::time::Instant;
use std::sync::Arc;

const RULES: u64 = 7;
/// How many bytes the commands may have together. The rest of a request is for its head and its random tail.
const ROOM: usize = shared::MOST_CONTENT - 16;

/// What a client knows about whether its group takes batches.
#[derive(Default)]
pub(super) struct Support {
    /// The members that have shown the rules.
    by: Members,
    /// Whether a command has had to wait for want of them.
    is_missed: bool,
    /// The name of the question, and from when on it may be repeated.
    question: Option<(Digest, Instant)>,
}

impl Caller {
    /// Asks the members for their rules, if that is due.
    pub(super) fn ask_for_support(&mut self, now: Instant, out: &mut Vec<Call>) {
        let (group, support) = (&self.group, &mut self.batches);
        if std::mem::take(&mut support.is_missed)
            && support.question.is_none_or(|it| it.1 <= now)
            && let Some(it) =
                Request::sign(&group.keys, &group.scope, self.client, 0, status::QUESTION)
        {
            support.question =
                Some((group.verifier.name_of(&it), now.after(group.resend.divided(10))));
            out.push(Call::Send(group.members.minus(support.by), Arc::new(it)));
        }
    }

    /// Takes a reply, if it is to that question.
    pub(super) fn note_support(&mut self, reply: &Reply) {
        let question = self.batches.question.filter(|_| reply.is_stale && reply.sequence == 0);
        let said = question.and_then(|it| status::in_result(&reply.result, it.0));
        if said.is_some_and(|it| it.figure("rules") >= RULES)
            && self.group.verifier.reply(reply.clone(), true).is_ok()
        {
            self.batches.by = self.batches.by.with(reply.from).shared(self.group.members);
        }
    }
}

/// The command in the bytes of an [`Asked`], if it is a critical one.
fn command_in(asked: &[u8]) -> Option<&[u8]> {
    let (head, command) = postcard::take_from_bytes::<Asked<Decree<()>, ()>>(asked).ok()?;
    (head == Asked::Command(Decree::Critical(()))).then_some(command)
}

/// How many commands such bytes have, if they are a batch.
pub(super) fn size_of_batch(asked: &[u8]) -> Option<usize> {
    match postcard::from_bytes::<Asked<Decree<()>, ()>>(asked) {
        Ok(Asked::Command(Decree::Batch(places))) => Some(places.len()),
        _ => None,
    }
}

/// The next request of a client: any single one, or several critical commands.
#[derive(Debug)]
pub(crate) struct Batch {
    kind: Kind,
    /// The bytes of the first request, and then the other commands.
    bytes: Vec<u8>,
    count: usize,
}

impl Batch {
    /// Begins with the bytes of an [`Asked`].
    #[must_use]
    pub(crate) const fn of(kind: Kind, asked: Vec<u8>) -> Self {
        Self { kind, bytes: asked, count: 1 }
    }

    /// Adds another request, if this client can send it together with the earlier ones.
    pub(crate) fn add(&mut self, caller: &mut Caller, asked: &[u8]) -> bool {
        let Some((earlier, command)) = command_in(&self.bytes).zip(command_in(asked)) else {
            return false;
        };
        caller.batches.is_missed =
            caller.batches.by.len() <= 2 * quorum::liars(caller.group.members.len());
        let fits = !caller.batches.is_missed
            && self.count < BATCHED
            && earlier.len() + command.len() <= ROOM;
        if fits {
            self.bytes.extend_from_slice(command);
            self.count += 1;
        }
        fits
    }

    /// What to [ask](Caller::ask).
    #[must_use]
    pub(crate) fn request(self) -> (Kind, Vec<u8>) {
        let Some(commands) = command_in(&self.bytes).filter(|_| self.count > 1) else {
            return (self.kind, self.bytes);
        };
        let mut places = List::new();
        // `add` has kept the limit.
        let _ = places.extend(&[()].repeat(self.count));
        let head = Asked::<_, ()>::Command(Decree::Batch(places)).to_bytes().unwrap_or_default();
        (self.kind, [&head, commands].concat())
    }

    /// The answer to the `nth` of so many requests in a batch, unless the answer to all lacks it.
    pub(crate) fn answer(
        all: &Answer<Vec<u8>>,
        nth: usize,
        count: usize,
    ) -> Option<Answer<Vec<u8>>> {
        let Some((answers, _)) = decode_answers(&all.answer).filter(|_| count > 1) else {
            return Some(all.clone());
        };
        let answer = answers.get(count.saturating_sub(nth + 1)).copied().flatten()?;
        Some(Answer { at: all.at, answer: answer.to_vec() })
    }
}
