//! Answers the clients that [accept it](crate::wire::degraded) while the member has no quorum.

use super::{NodeView, RaftMember, RequestIn};
use crate::wire::degraded::answered;
use crate::wire::protocol::{Ask, ReplyBody};
use quorate::Refused;
use quorate::replica::Request::Command;
use quorate::time::{Now, Span};

impl<N: NodeView> RaftMember<N> {
    /// Answers from a state of this age, or lets the change be merged later. Returns every other request.
    #[cold]
    pub(crate) fn answer_alone(
        &mut self,
        (now, age): (Now, Span),
        connection: u64,
        request: RequestIn<N>,
    ) -> Option<RequestIn<N>> {
        let from = (connection, answered(request.number, age));
        // The part that takes changes without a quorum does not know what the log has applied.
        if let Ask::Submit(Command { client, sequence, .. }) = request.ask
            // After a step that has evicted a session, every command without one looks superseded.
            && matches!(self.outcome(client, 0), ReplyBody::Opened)
            && let body @ (ReplyBody::Done(_) | ReplyBody::Superseded) = self.outcome(client, sequence)
        {
            self.0.reply(from, body);
            return None;
        }
        let request = self.0.offer(now, connection, request)?;
        match request.ask {
            Ask::Query(query) => self.answer(from, query, self.0.replica().applied().entry.index),
            Ask::Submit(Command { .. }) => {
                let why = self.0.why_no_change().map(str::to_owned);
                let why = why.unwrap_or_else(|| Refused::NeedsQuorum.to_string());
                self.0.reply(from, ReplyBody::Busy(why));
            }
            _ => return Some(request),
        }
        None
    }
}
