//! Refuses the commands that must not enter the log, and replies to the others when their entries are applied.

use super::{BodyIn, Caller, Clients, NodeView, RaftMember, RequestIn};
use crate::service::round_trip::Value;
use crate::service::sealed::SEALED;
use crate::service::{Service as _, rules, size};
use crate::wire::protocol::{Ask, ReplyBody, session_of};
use quorate::id::{ClientId, Index};
use quorate::membership::roster::MemberId;
use quorate::replica::{Outcome, Request};
use quorate::time::Instant;
use quorate::{Refused, StateMachine};

/// A client that waits for an entry to be applied.
#[derive(Debug)]
pub(crate) struct Waiter {
    pub(crate) index: Index,
    since: Instant,
    pub(crate) from: Caller,
    pub(crate) waits_for: WaitsFor,
}

/// The request that a client waits for.
#[derive(Debug)]
pub(crate) enum WaitsFor {
    /// A request of a client session, by its sequence number.
    Session(ClientId, u64),
    Join(MemberId),
    Leave(MemberId),
}

impl<C, Q> Clients<C, Q> {
    /// The next step submits this request.
    #[inline]
    pub(crate) fn submits(&mut self, from: Caller, request: &Request<C>) {
        let (client, sequence) = session_of(request);
        self.submitting.push((from, WaitsFor::Session(client, sequence)));
    }

    /// The submitted requests are in the log, from this entry on.
    pub(crate) fn submitted(&mut self, since: Instant, mut index: Index) {
        for (from, waits_for) in self.submitting.drain(..) {
            self.waiting.push_back(Waiter { index, since, from, waits_for });
            index = index.next();
        }
    }
}

impl<N: NodeView> RaftMember<N> {
    /// Refuses a command that no client may submit to this state. Returns whether it has.
    #[inline(always)]
    pub(crate) fn refuses(&mut self, connection: u64, request: &RequestIn<N>) -> bool {
        let Ask::Submit(submitted @ Request::Command { command, .. }) = &request.ask else {
            return false;
        };
        let replica = self.0.replica();
        let body = if rules::is_reserved::<N::State>(submitted) {
            ReplyBody::Rejected(rules::NOT_FOR_CLIENTS.to_owned())
        } else if rules::is_too_new(replica.state(), command) {
            self.0.too_new(command)
        } else if let Some(body) = self.wants_version(command) {
            body
        } else if let Some((_, command)) = self.0.service(command)
            && let Err(why) = Value::<N::Service>::Arrived(command).check()
        {
            ReplyBody::Rejected(why)
        } else if replica.is_too_large()
            && (replica.raft().leads() || self.0.holds_requests())
            && let Some((state, command)) = self.0.service(command)
            && size::is_refused_for_size(replica, command, N::Service::shrinks(command))
        {
            ReplyBody::Rejected(size::no_snapshot(Value::State(state).check()))
        } else {
            return false;
        };
        self.0.reply((connection, request.number), body);
        true
    }

    /// The reply to a command that must wait for a higher version of the application.
    #[inline]
    fn wants_version(&self, command: &<N::State as StateMachine>::Command) -> Option<BodyIn<N>> {
        let (needed, known) =
            (N::State::command_version(command), N::Service::program_version(SEALED));
        let (vitals, will_rise) = (needed.max(known) > 1).then(|| self.0.vitals())??;
        let has = vitals.version;
        (needed > has || (will_rise && vitals.is_new())).then(|| match self.0.replica() {
            // Its state may be behind.
            it if !it.raft().leads() => self.redirection(),
            it if will_rise || it.applied().entry.term != it.raft().term() => ReplyBody::Busy("the group is raising its version; try again later".to_owned()),
            _ => ReplyBody::Rejected(format!(
                "the command needs version {needed} of the application, and the group has version {has}; upgrade and start all nodes. \
                 `quorate status` shows which ones hold it back"
            )),
        })
    }

    /// The replica has refused the submitted requests, so they had no effect.
    pub(crate) fn refuse_submitted(&mut self, refused: Refused) {
        for (from, _) in std::mem::take(&mut self.0.clients().submitting) {
            self.refuse(from, refused);
        }
    }

    /// Replies to the clients whose entries are applied.
    #[inline]
    pub(super) fn applied(&mut self, last: Index) {
        while self.0.clients().waiting.front().is_some_and(|it| it.index <= last)
            && let Some(Waiter { index, since, from, waits_for }) =
                self.0.clients().waiting.pop_front()
        {
            let WaitsFor::Session(client, sequence) = waits_for else {
                self.0.reply(from, self.0.roster_reply(waits_for));
                continue;
            };
            self.0.committed(since);
            if self.has_database() {
                self.0.reply_from_database(from, index);
            } else {
                self.0.reply(from, self.outcome(client, sequence));
            }
        }
    }

    /// What the sessions of a state in memory say about a request.
    #[inline]
    pub(crate) fn outcome(&self, client: ClientId, sequence: u64) -> BodyIn<N> {
        match self.0.replica().outcome(client, sequence) {
            Outcome::Opened => ReplyBody::Opened,
            Outcome::Done(response) => ReplyBody::Done(response.clone().into()),
            Outcome::Superseded => ReplyBody::Superseded,
            Outcome::NoSession => ReplyBody::NoSession,
        }
    }
}
