//! Sorts the requests of clients: refuses one, collects it for a step, or answers it at once.

use super::machine::Core;
use super::runtime::Io;
use super::{Body, Driver};
use crate::group::raft_member::{Caller, Reading, WaitsFor};
use crate::service::Service;
use crate::service::sealed::SEALED;
use crate::storage::backup::is_from_clock;
use crate::wire::diagnostics::{self, Question};
use crate::wire::protocol::{Ask, ReplyBody, Request};
use crate::wire::read_lease::is_marked;
use crate::wire::transfer::Transfer;
use quorate::id::Incarnation;
use quorate::membership::roster::MemberId;
use quorate::replica::{self, Input};
use quorate::time::Now;

/// Why a node cannot join a group with limits of its own: nothing tells it which.
const NO_JOINING: &str = "a group with `sessions` or `leases` in its configuration keeps the members that it was founded with";
/// Why a command is refused that boards do not know.
const NOT_FOR_BOARDS: &str = "a group with `sessions` or `leases` in its configuration keeps only leases, because of its boards";
/// After how many election timeouts without a message a member gets no leadership.
const SILENCE: u64 = 2;

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Why a group that may have boards refuses a request.
    #[inline]
    pub(super) fn refused_for_boards(
        &self,
        ask: &Ask<S::Command, S::Query>,
    ) -> Option<&'static str> {
        let last = || self.core.replica().raft().log().last().index;
        match ask {
            _ if !self.has_boards => None,
            Ask::Submit(replica::Request::Command { command, .. }) => {
                (!S::is_for_boards(command)).then_some(NOT_FOR_BOARDS)
            }
            // Boards are founders, so a group that began anew has none.
            Ask::Join { .. } if !is_from_clock(last()) => Some(NO_JOINING),
            _ => None,
        }
    }

    /// Collects a command or a query. Answers any other request.
    #[inline(always)]
    pub(super) fn request(
        &mut self,
        now: Now,
        connection: u64,
        request: Request<S::Command, S::Query>,
        io: &mut impl Io,
    ) {
        if self.member(io).refuses(connection, &request) {
            return;
        }
        if let Some(why) = self.refused_for_boards(&request.ask) {
            return self.reply(
                (connection, request.number),
                ReplyBody::Rejected(why.to_owned()),
                io,
            );
        }
        let Some(Request { number, ask }) = self.answer_alone(now, connection, request, io) else {
            return;
        };
        let from = (connection, number);
        match ask {
            Ask::Submit(request) => {
                self.clients.submits(from, &request);
                self.batch.push(request);
                if self.batch.len() >= self.core.replica().raft().config().limits.batch {
                    self.submit(now, io);
                }
            }
            Ask::Query(query) if is_marked(number) => {
                if let Some(query) = self.read_by_lease(now.mono, from, query, io) {
                    self.member(io).read(from, Reading::Query(query));
                }
            }
            Ask::Query(query) => self.member(io).read(from, Reading::Query(query)),
            other => {
                self.begin_collected(now, io);
                self.answer(now, from, other, io);
            }
        }
    }

    /// Submits the commands that were collected, and begins the reads.
    #[inline]
    pub(super) fn begin_collected(&mut self, now: Now, io: &mut impl Io) {
        if !(self.batch.is_empty() && self.held.is_empty()) {
            self.submit(now, io);
        }
        if self.clients.wants_read()
            && !self.core.is_between_epochs(SEALED)
            && let Err(refused) = self.feed(now, Input::Read, io)
        {
            self.member(io).refuse_collected(|it| it.refusal(refused));
        }
    }

    /// Begins a transfer of leadership, or says how it stands.
    pub(crate) fn transfer(&mut self, now: Now, asked: Transfer, io: &mut impl Io) -> Body<S> {
        let raft = self.core.replica().raft();
        let silence = raft.config().election_timeout.times(SILENCE);
        // The members of a quiesced group send nothing.
        let is_silent = !raft.is_quiesced() && self.observer.silent_for(now, asked.to) >= silence;
        self.member(io).transfer(asked, is_silent).unwrap_or_else(|| {
            let begun = self.feed(now, Input::Transfer(asked.to), io);
            begun.map_or_else(|it| self.member(io).refusal(it), |()| ReplyBody::Leaving)
        })
    }

    pub(super) fn answer(
        &mut self,
        now: Now,
        from: Caller,
        ask: Ask<S::Command, S::Query>,
        io: &mut impl Io,
    ) {
        let replica = self.core.replica();
        let (number, leads) = (from.1, replica.raft().leads());
        let is_new_leader = leads && replica.applied().entry.term != replica.raft().term();
        let body = match ask {
            Ask::Submit(_) | Ask::Query(_) => return, // `request` collects these.
            Ask::Status if number == diagnostics::UNSIGNED_STATE && self.has_epochs => {
                return self.member(io).read(from, Reading::Backup);
            }
            Ask::Status if number == diagnostics::BACKUP && self.has_epochs => {
                let why = "belongs to a group that tolerates lying members, whose backups have signatures; use --council and --key";
                ReplyBody::Rejected(why.to_owned())
            }
            Ask::Status if self.member(io).gives_backup(from) => return,
            Ask::Status => match Question::under(number) {
                Question::Confirm => return self.member(io).confirm(from),
                Question::Transfer(asked) => self.transfer(now, asked, io),
                other => self.diagnose(now, other, number, io),
            },
            Ask::Members => ReplyBody::Members(self.members()),
            Ask::Join { .. } | Ask::Leave { .. } if self.has_epochs => {
                ReplyBody::Rejected(crate::signing::words::NO_ROSTER.to_owned())
            }
            // Until a leader has applied an entry of its term, its roster may lack committed changes.
            Ask::Join { .. } | Ask::Leave { .. } if is_new_leader => {
                ReplyBody::Busy("the leader has just been elected; ask again".to_owned())
            }
            Ask::Join { replaces: Some(old), life, .. } if self.is_heard(now, life.node, old) => {
                ReplyBody::Busy(format!(
                    "node {} still runs with the data that would be replaced; stop it first, or check `id` in \
                     the configuration file",
                    life.node
                ))
            }
            Ask::Join { life, address, replaces } => {
                if !self.forward(now.mono, from, (life, address, replaces), io) {
                    let input = Input::Admit { life, address, founder: None, replaces };
                    self.change(now, input, (from, WaitsFor::Join(life)), io);
                }
                return;
            }
            // A node that has just joined has an empty roster, so only the leader can tell.
            Ask::Leave { node } if leads && self.is_unregistered(node) => {
                self.register_absent(now, node, io)
            }
            Ask::Leave { node } => {
                let latest = self.core.replica().roster().latest(node).map(|it| it.1.life);
                // If the node is unknown here, the leader refuses this identity with a reason.
                let id = latest.unwrap_or(MemberId { node, incarnation: Incarnation::ZERO });
                let Some(body) = self.departure(id).filter(|_| leads) else {
                    return self.change(now, Input::Dismiss(id), (from, WaitsFor::Leave(id)), io);
                };
                body
            }
        };
        self.reply(from, body, io);
    }
}
