//! Carries requests across the end of a hybrid group's epoch, so that their clients notice only a delay.
//!
//! The next opening decides about each entry that was not applied yet. If the entry stays, its client gets the response. If it is replaced,
//! it has had no effect, and the request waits again like a new one.

use super::Driver;
use super::commands::Asked;
use super::machine::Core;
use super::runtime::Io;
use crate::group::raft_member::WaitsFor;
use crate::service::Service;
use crate::service::size::weight_of;
use crate::wire::protocol::{ReplyBody, session_of};
use quorate::id::EntryId;
use quorate::replica::Body;
use std::mem::take;

/// The requests that this node had logged as the leader when it left the epoch, in log order.
pub(super) type Interrupted<S> = Vec<(EntryId, Asked<S>)>;

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Sets aside the commands that are still in the log, and lets all reads begin again.
    #[cold]
    pub(super) fn interrupt(&mut self) {
        let replica = self.core.replica();
        self.clients.waiting.retain(|waiter| {
            let id = EntryId::new(self.submitted_in, waiter.index);
            let entry = replica
                .entries(id.index, id.index)
                .next()
                .filter(|_| replica.raft().log().contains(id));
            let (Some(Body::Request(request)), WaitsFor::Session(..)) =
                (entry.map(|it| &it.body), &waiter.waits_for)
            else {
                return true;
            };
            self.interrupted.push((id, (request.clone(), waiter.from)));
            false
        });
        self.clients.restart_reads();
    }

    /// Call this after each step that has applied entries: a later one may evict their sessions.
    #[cold]
    pub(super) fn resume(&mut self, io: &mut impl Io) {
        let mut replaced = Vec::new();
        for (id, (request, from)) in take(&mut self.interrupted) {
            let (log, applied) =
                (self.core.replica().raft().log(), self.core.replica().applied().entry);
            let is_decided = applied.term.epoch() > id.term.epoch();
            if id.index <= log.start().index {
                // A fetched state does not show which entries it has.
                self.reply(from, ReplyBody::Unknown, io);
            } else if log.contains(id) && id.index <= applied.index {
                let (client, sequence) = session_of(&request);
                let body = self.member(io).outcome(client, sequence);
                self.reply(from, body, io);
            } else if is_decided {
                replaced.push((request, from));
            } else {
                self.interrupted.push((id, (request, from)));
            }
        }
        for asked in replaced.into_iter().rev() {
            self.held_bytes += weight_of::<S>(&asked.0);
            self.held.push_front(asked);
        }
    }

    /// Tells the clients that the outcome is unknown, because no opening has come in time.
    #[cold]
    pub(super) fn give_up_interrupted(&mut self, io: &mut impl Io) {
        for (_, (_, from)) in take(&mut self.interrupted) {
            self.reply(from, ReplyBody::Unknown, io);
        }
    }
}
