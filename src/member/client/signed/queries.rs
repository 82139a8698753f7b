//! Sends queries whose answers `f + 1` members sign.
//!
//! Equal answers count together although they may be of different openings: one of them is a correct member's, so it is true of its opening.

use super::{Awaits, Round, Signing};
use crate::codec::Codec;
use crate::limits::MAY_QUERY;
use crate::member::Keys;
use crate::member::client::{Context, Outcome, Refusal};
use crate::member::requests::{Ask, Guarantee, Verdict, WITH_QUERY, name_of_query};

impl Round {
    pub(super) const fn is_query(&self) -> bool {
        MAY_QUERY && matches!(self.awaits, Awaits::Answer)
    }
}

/// How a query ends on which `f + 1` members agree.
pub(super) fn outcome_of<R>(answer: Result<Verdict<R>, Refusal>) -> Outcome<R> {
    match answer {
        Ok(Verdict::Unfit(why)) => Outcome::Refused(why.refusal()),
        Ok(verdict) => verdict.outcome(Outcome::Done),
        Err(refusal) => Outcome::Refused(refusal),
    }
}

impl<R: Codec + Clone + Eq + 'static, K: Keys> Signing<R, K> {
    pub(in crate::member::client) fn query(&mut self, query: &[u8], cx: &mut Context<'_, R>) {
        self.gives_up_at = cx.now.mono.after(cx.own.timeout);
        self.attempt.number = self.attempt.number.saturating_add(1);
        let name = name_of_query::<K>(self.identity, self.attempt, query);
        let rest = encoding!(WITH_QUERY, Guarantee::Certified; |sink| sink.put(query));
        // A frame has room for the longest command.
        let frame = cx.frame(self.attempt, Ask::Ticket, rest).unwrap_or_default();
        self.broadcast(Round { name, frame, awaits: Awaits::Answer }, cx);
    }
}
