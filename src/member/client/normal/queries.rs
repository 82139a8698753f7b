//! Sends queries that one member answers.
//!
//! A member that refuses a query may have an older program than the others. So the refusal holds only once each member has refused too, or
//! has been silent.

use super::{Class, Normal, reason_in, when_busy};
use crate::client::{self, Input};
use crate::codec::{Codec, decode_all};
use crate::id::{Members, Slot};
use crate::limits::MAY_QUERY;
use crate::member::client::{Context, Output, Refusal};
use crate::member::requests::{Ask, Attempt, Guarantee, Reply, WITH_MEMBERS, WITH_QUERY};

/// The number of the attempts that ask for the members beside a query. No query has it, so their tickets show no older program.
pub(super) const FOR_MEMBERS: u64 = 0;

impl<R: Codec> Normal<R> {
    /// What the present request asks for, if it is a query.
    pub(super) const fn guarantee(&self) -> Option<Guarantee> {
        match self.class {
            Class::Query(it) if MAY_QUERY => Some(it),
            _ => None,
        }
    }

    pub(super) fn send_query(
        &mut self,
        guarantee: Guarantee,
        place: u8,
        number: u64,
        cx: &mut Context<'_, R>,
    ) {
        let Some(&to) = self.nodes.get(usize::from(place)) else { return };
        let attempt = Attempt { client: cx.own.number, number };
        let query = encoding!(WITH_QUERY, guarantee; |sink| sink.put(&self.command));
        if let Some(bytes) = cx.frame(attempt, Ask::Ticket, query) {
            (cx.out)(Output::Send { to, bytes });
        }
        self.tried = self.tried.with(Slot::new(place));

        // A client that only queries follows the members too.
        let attempt = Attempt { number: FOR_MEMBERS, ..attempt };
        if !cx.own.may_lie()
            && cx.now.mono >= self.asks_again_at
            && let Some(bytes) = cx.frame(attempt, Ask::Ticket, &|sink| sink.put(WITH_MEMBERS))
        {
            (cx.out)(Output::Send { to, bytes });
        }
    }

    /// Takes the members that were asked for beside a query.
    pub(super) fn hear_members(
        &mut self,
        place: u8,
        reply: Reply,
        rest: &[u8],
        cx: &mut Context<'_, R>,
    ) {
        // The place of a ticket or of a command under way must keep its node.
        if matches!(reply, Reply::Ticket { .. }) && self.sent.is_none() {
            self.ticket = self.ticket.filter(|it| it.0 == place);
            self.note_members(rest, place, cx);
        }
    }

    pub(super) fn hear_about_query(
        &mut self,
        place: u8,
        attempt: u64,
        reply: Reply,
        rest: &[u8],
        cx: &mut Context<'_, R>,
    ) {
        let verdict = matches!(reply, Reply::Done).then(|| decode_all(rest).ok()).flatten();
        if let Some(verdict) = verdict {
            let reply = client::Reply::Done(verdict);
            return self.step(Input::Reply { node: place, attempt, reply }, cx);
        }
        let reply = match reply {
            _ if !self.machine.awaits(place, attempt) => return,
            Reply::Done => self.note_refusal(Refusal::Invalid),
            // A program with rules 7 takes a query for a request for a ticket.
            Reply::Ticket { .. } => self.note_refusal(Refusal::TooNew),
            Reply::Foreign => self.note_refusal(Refusal::OtherConfig),
            Reply::Rejected => self.note_refusal(reason_in(rest)),
            Reply::Busy | Reply::NotLeader(_) => {
                // This member may answer later.
                self.tried = self.tried.without(Slot::new(place));
                if matches!(reply, Reply::Busy) {
                    when_busy(attempt)
                } else {
                    client::Reply::NotLeader { leader: None }
                }
            }
            _ => return,
        };
        self.step(Input::Reply { node: place, attempt, reply }, cx);
    }

    /// What a member's refusal means for the query.
    fn note_refusal<T>(&mut self, refusal: Refusal) -> client::Reply<T> {
        if !Members::first(self.nodes.len()).minus(self.tried).is_empty() {
            return client::Reply::NotLeader { leader: None };
        }
        self.refusal = refusal;
        client::Reply::Rejected
    }
}
