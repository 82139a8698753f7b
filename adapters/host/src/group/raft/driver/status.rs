//! What a node tells operators of itself: its status, its members and its figures.

use super::machine::Core;
use super::runtime::Io;
use super::{Body, Driver};
use crate::group::agreement;
use crate::group::raft_member::{lines_of, role_of};
use crate::observer::Survey;
use crate::observer::health::{DiskProbe, Health};
use crate::service::{Service, size};
use crate::wire::address_book;
use crate::wire::diagnostics::Question;
use crate::wire::protocol::{Member, ReplyBody, Status};
use quorate::id::{GroupId, Incarnation, NodeId, Slot};
use quorate::time::{Instant, Now};

/// What a node without a quorum says whose machine has nothing to add.
const OLD_STATE: &str = "has no quorum: answers reads from an old state, and takes no changes";

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// As [`Health::probe`].
    pub(crate) fn probe(&mut self) -> &mut DiskProbe {
        self.health.probe()
    }

    fn health(&mut self, now: Instant) -> &mut Health {
        self.health.note(now, Some(self.core.replica().raft()), self.core.council_progress())
    }

    #[cold]
    pub(super) fn follow_health(&mut self, now: Instant, io: &mut impl Io) {
        self.health(now).look(now).into_iter().for_each(|it| io.log(&it.by(self.book.me().node)));
    }

    /// Adds this group to the figures of a node that has many.
    pub(crate) fn survey(&self, now: Now, survey: &mut Survey) {
        let replica = self.core.replica();
        survey.log(replica.raft(), self.core.applied(), |slot| self.node(slot));
        survey.most(replica.state().figures().into_iter().chain(size::figures(replica)));
        survey.first(self.comparison.figures(self.group));
        if self.speaks_for_clock() {
            survey.most(self.observer.clock_figures(now, replica));
        }
    }

    /// Among many groups only the directory judges the node's wall clock. Each other group may lag by another amount.
    pub(super) fn speaks_for_clock(&self) -> bool {
        self.observer.totals.is_none() || self.group == GroupId::ZERO
    }

    /// What the node says to the question with this number, or else its status.
    pub(super) fn diagnose(
        &mut self,
        now: Now,
        question: Question,
        number: u64,
        io: &impl Io,
    ) -> Body<S> {
        let text = match question {
            Question::Trouble => {
                let stall = self.health(now.mono).stall(now.mono);
                stall.or_else(|| self.observer.trouble(now, self.core.replica()))
            }
            Question::Ready => Some(self.health(now.mono).readiness(now.mono).into_answer()),
            Question::Time => Some(self.core.replica().time(now).millis().to_string()),
            Question::Figures => Some(self.figures(now, io)),
            Question::Unused => self.observer.unused(),
            Question::Degraded if self.is_alone(now) => {
                self.core.answer(number).or_else(|| Some(OLD_STATE.to_owned()))
            }
            _ => self.core.answer(number),
        };
        text.map_or_else(|| ReplyBody::Status(self.status()), ReplyBody::Busy)
    }

    /// The figures of this node, one in each line.
    fn figures(&self, now: Now, io: &impl Io) -> String {
        let replica = self.core.replica();
        let state = replica.state().figures().into_iter().chain(self.core.figures());
        let state = state.chain(self.read_lease.figures());
        let state = state.map(|(name, value)| (name.to_owned(), value));
        let state = state.chain(self.core.named_figures());
        let node = |slot| self.node(slot).map_or(0, NodeId::number);
        let state = state.chain(
            self.agreement
                .iter()
                .flat_map(|it| agreement::figures(it.standing(self.edition()), &node)),
        );
        let state = state.chain(self.comparison.figures(self.group));
        // Those of a node with many groups take the place of the directory's own.
        let (own, of_node) =
            (state.chain(self.observer.figures(now, replica, &self.book)), io.figures());
        lines_of(own.filter(|it| of_node.iter().all(|other| other.0 != it.0))) + &lines_of(of_node)
    }

    pub(super) fn members(&self) -> Vec<Member> {
        let raft = self.core.replica().raft();
        let member = |(slot, entry): (&Slot, &address_book::Entry)| Member {
            node: entry.node.number(),
            life: entry.incarnation.map(Incarnation::number),
            slot: slot.number(),
            address: entry.address.clone(),
            role: role_of(raft, *slot).to_owned(),
            leaves: entry.leaves,
        };
        self.book.page().members.iter().map(member).collect()
    }

    fn status(&self) -> Status {
        let replica = self.core.replica();
        let number = |slot: Slot| self.node(slot).map(NodeId::number);
        let me = number(replica.raft().config().me).unwrap_or(self.book.me().node.number());
        self.unread.correct(Status {
            applied: self.core.applied().number(),
            ..Status::of(replica, me, self.group, number)
        })
    }
}
