//! Sorts the requests of clients: refuses one, collects it for a step, or answers it at once.

use super::Driver;
use super::commands::WaitsFor;
use super::machine::Core;
use super::reads::Reading;
use super::runtime::Io;
use crate::service::{Service, rules, size};
use crate::storage::backup::is_from_clock;
use crate::wire::diagnostics::{self, part_asked};
use crate::wire::protocol::{Ask, ReplyBody, Request};
use crate::wire::read_lease::is_marked;
use crate::wire::transfer::Transfer;
use quorate::id::Incarnation;
use quorate::membership::roster::MemberId;
use quorate::replica::{self, Input, Replica};
use quorate::time::Now;

/// Why a node cannot join a group with limits of its own: nothing tells it which.
const NO_JOINING: &str = "a group with `sessions` or `leases` in its configuration keeps the members that it was founded with";
/// Why a command is refused that boards do not know.
const NOT_FOR_BOARDS: &str = "a group with `sessions` or `leases` in its configuration keeps only leases, because of its boards";
/// What a node without a quorum says whose machine has nothing to add.
const OLD_STATE: &str = "has no quorum: answers reads from an old state, and takes no changes";

/// Why a node refuses a request, whichever member leads.
pub(super) fn refused<S: Service>(
    replica: &Replica<S>,
    ask: &Ask<S::Command, S::Query>,
    has_boards: bool,
) -> Option<&'static str> {
    let state = replica.state();
    match ask {
        Ask::Submit(replica::Request::Command { command, .. })
            if rules::is_too_new(state, command) =>
        {
            Some(rules::TOO_NEW)
        }
        Ask::Submit(request) if rules::is_reserved::<S>(request) => Some(rules::NOT_FOR_CLIENTS),
        Ask::Submit(replica::Request::Command { command, .. })
            if replica.is_too_large()
                && size::is_refused_for_size(replica, command, S::shrinks(command)) =>
        {
            Some(size::no_snapshot(state.is_unreadable()))
        }
        _ if !has_boards => None,
        Ask::Submit(replica::Request::Command { command, .. }) if !S::is_for_boards(command) => {
            Some(NOT_FOR_BOARDS)
        }
        // Boards are founders, so a group that began anew has none.
        Ask::Join { .. } if !is_from_clock(replica.raft().log().last().index) => Some(NO_JOINING),
        _ => None,
    }
}

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Collects a command or a query. Answers any other request.
    #[inline(always)]
    pub(super) fn request(
        &mut self,
        now: Now,
        connection: u64,
        request: Request<S::Command, S::Query>,
        io: &mut impl Io,
    ) {
        if let Some(why) = refused(self.core.replica(), &request.ask, self.has_boards) {
            return self.reply(connection, request.number, ReplyBody::Rejected(why.to_owned()), io);
        }
        let Some(Request { number, ask }) = self.answer_alone(now, connection, request, io) else {
            return;
        };
        match ask {
            Ask::Submit(request) => {
                self.batch.push(request);
                self.batch_from.push((connection, number));
                if self.batch.len() >= self.core.replica().raft().config().limits.batch {
                    self.submit(now, io);
                }
            }
            Ask::Query(query) => {
                let from = (connection, number);
                if !(is_marked(number) && self.read_by_lease(now.mono, from, &query, io)) {
                    self.queries.push((connection, number, Reading::Query(query)));
                }
            }
            other => {
                self.begin_collected(now, io);
                self.answer(now, (connection, number), other, io);
            }
        }
    }

    /// Submits the commands that were collected, and begins the reads.
    #[inline]
    pub(super) fn begin_collected(&mut self, now: Now, io: &mut impl Io) {
        if !(self.batch.is_empty() && self.held.is_empty()) {
            self.submit(now, io);
        }
        if !self.queries.is_empty() {
            self.read(now, io);
        }
    }

    pub(super) fn answer(
        &mut self,
        now: Now,
        (connection, number): (u64, u64),
        ask: Ask<S::Command, S::Query>,
        io: &mut impl Io,
    ) {
        match ask {
            Ask::Submit(_) | Ask::Query(_) => {} // `request` collects these.
            Ask::Status
                if (S::IS_DETACHED && number == diagnostics::EXPORT)
                    || (number == diagnostics::UNSIGNED_STATE && self.has_epochs()) =>
            {
                self.queries.push((connection, number, Reading::Backup));
            }
            Ask::Status if S::IS_DETACHED && part_asked(number).is_some() => {
                let why = crate::service::database::ONLY_EXPORTS;
                self.reply(connection, number, ReplyBody::Rejected(why.to_owned()), io);
            }
            Ask::Status if part_asked(number).is_some_and(|part| part > 0) => {
                let part = part_asked(number).unwrap_or_default();
                let part = self.backup.part(connection, part);
                self.reply_part(connection, number, part, io);
            }
            Ask::Status if part_asked(number).is_some() && self.has_epochs() => {
                let why = "belongs to a group that tolerates lying members, whose backups have signatures; use --council and --key";
                self.reply(connection, number, ReplyBody::Rejected(why.to_owned()), io);
            }
            Ask::Status if part_asked(number).is_some() => {
                self.queries.push((connection, number, Reading::Backup));
            }
            Ask::Status => {
                if let Some(transfer) = Transfer::asked(number) {
                    let body = self.transfer(now, transfer, io);
                    return self.reply(connection, number, body, io);
                }
                let trouble = match number {
                    diagnostics::NUMBER => {
                        let clocks = self.observer.trouble(now, self.core.replica(), &self.book);
                        clocks.or_else(|| self.stall(now.mono))
                    }
                    diagnostics::READY => Some(self.readiness(now).into_answer()),
                    diagnostics::FIGURES => Some(self.figures(now, io)),
                    diagnostics::UNUSED => self.observer.unused(),
                    diagnostics::DEGRADED if self.is_alone(now) => {
                        self.core.answer(number).or_else(|| Some(OLD_STATE.to_owned()))
                    }
                    other => self.core.answer(other),
                };
                let body =
                    trouble.map_or_else(|| ReplyBody::Status(self.status()), ReplyBody::Busy);
                self.reply(connection, number, body, io);
            }
            Ask::Members => {
                let body = ReplyBody::Members(self.members());
                self.reply(connection, number, body, io);
            }
            Ask::Join { .. } | Ask::Leave { .. } if self.has_epochs() => {
                let why = crate::signing::words::NO_ROSTER.to_owned();
                self.reply(connection, number, ReplyBody::Rejected(why), io);
            }
            Ask::Join { replaces: Some(old), life, .. } if self.is_heard(now, life.node, old) => {
                let body = ReplyBody::Busy(format!(
                    "node {} still runs with the data that would be replaced; stop it first, or check `id` in \
                     the configuration file",
                    life.node
                ));
                self.reply(connection, number, body, io);
            }
            Ask::Join { life: id, address, replaces } => {
                if self.forward(now.mono, (connection, number), (id, address, replaces), io) {
                    return;
                }
                let input = Input::Admit { life: id, address, founder: None, replaces };
                self.change(now, input, (connection, number, WaitsFor::Join(id)), io);
            }
            // A node that has just joined has an empty roster, so only the leader can tell.
            Ask::Leave { node }
                if self.core.replica().raft().leads() && self.is_unregistered(node) =>
            {
                let body = self.register_absent(now, node, io);
                self.reply(connection, number, body, io);
            }
            Ask::Leave { node } => {
                let latest =
                    self.core.replica().roster().latest(node).map(|(_, member)| member.life);
                // If the node is unknown here, the leader refuses this identity with a reason.
                let id = latest.unwrap_or(MemberId { node, incarnation: Incarnation::ZERO });
                match self.departure(id).filter(|_| self.core.replica().raft().leads()) {
                    Some(body) => self.reply(connection, number, body, io),
                    None => {
                        let waiter = (connection, number, WaitsFor::Leave(id));
                        self.change(now, Input::Dismiss(id), waiter, io);
                    }
                }
            }
        }
    }

    /// Whether the group tolerates lying members. One node's word about the state is not enough then.
    pub(super) fn has_epochs(&self) -> bool {
        self.core.answer(diagnostics::EPOCH).is_some()
    }
}
