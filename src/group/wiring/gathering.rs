//! Lets the primary order a critical command and all reports for it at one position. A position costs each member three signatures, their
//! checks and up to four fsyncs, whatever it holds, and an epoch would otherwise take about four.

use super::{Governing, Wiring};
use crate::council::Work;
use crate::council::member::{CouncilMember, SignedRequest};
use crate::group::{Command, Decree, HashFunction, Mode, client_of, lister_of};
use crate::id::{Members, Slot};
use crate::quorum;
use crate::time::{Instant, Span};

/// The primary waits for at most this part of the council's timeout, by the council's clock. That also keeps a slow node from falling far behind.
const PARTS: u64 = 10;
/// If so many commands are ordered and wait for the next opening, the primary proposes further ones together with the reports.
const WORTH_AN_EPOCH: usize = 64;

/// What the end of the last epoch says about the next one.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Closings {
    /// Since when this member has left the epoch, and how long that lasted the time before.
    since: Option<Instant>,
    last: Span,
    /// The members that the council has heard since the last opening, and in the epoch before.
    heard: [Members; 2],
}

impl Closings {
    pub(super) const fn new(others: Members) -> Self {
        Self { since: None, last: Span::ZERO, heard: [Members::NONE, others] }
    }

    pub(super) const fn hear(&mut self, from: Members) {
        self.heard[0] = self.heard[0].and(from);
    }

    pub(super) fn watch(&mut self, now: Instant, mode: Mode) {
        if mode == Mode::Closed {
            self.since.get_or_insert(now);
        } else if let Some(since) = self.since.take() {
            (self.last, self.heard) = (now.since(since), [Members::NONE, self.heard[0]]);
        }
    }

    /// The members whose reports are on their way, and how long they may take. That is half as long as the last epoch took to end,
    /// so a member that never reports can double that time, and no more.
    fn awaited(&self, me: Slot) -> (Members, Span) {
        let running = self.heard[0].and(self.heard[1]).with(me);
        (self.since.map_or(Members::NONE, |_| running), self.last.divided(2))
    }
}

impl Wiring {
    /// Whether the primary should [propose](CouncilMember::release) the requests that wait, because no member is about to send one too. A busy
    /// node saves work rather than time, and names the members that it awaits. Otherwise the primary waits briefly, and only if it has left
    /// the epoch itself or is about to. `now` is the time of the council's clock.
    pub fn has_gathered<
        C: Command,
        H: HashFunction,
        R: Governing<C, H>,
        P: Clone,
        Q: SignedRequest,
    >(
        &mut self,
        now: Instant,
        member: &CouncilMember<R, P, Q>,
        awaited: Option<Members>,
    ) -> bool {
        let council = member.council();
        // A backup drops a proposal beyond its window, which may begin earlier than the primary's.
        let unstable = council.pbft().proposed().above(council.pbft().stable().checkpoint.index);
        if unstable >= u64::from(council.pbft().config().slots / 2)
            || council.to_propose().next().is_none()
            || self.is_opening_under_way(member)
        {
            self.gathers_until = None;
            return false;
        }
        let longest = council.pbft().config().timeout.divided(PARTS);
        let is_queue_long = council.state().charter().queue().len() >= WORTH_AN_EPOCH;
        let (awaited, wait) = match awaited {
            Some(members) => (members, longest),
            None if is_queue_long && self.closings.since.is_none() => {
                (Members::only(self.me), longest)
            }
            None => self.closings.awaited(self.me),
        };
        let until = self.gathers_until.into_iter().chain([now.after(wait.min(longest))]).min();
        self.gathers_until =
            until.filter(|it| now < *it && Self::expects_more(member, awaited.minus(self.accused)));
        self.gathers_until.is_none()
    }

    /// Whether this primary has proposed enough reports. A further one would take a position of its own, and change nothing.
    fn is_opening_under_way<
        C: Command,
        H: HashFunction,
        R: Governing<C, H>,
        P: Clone,
        Q: SignedRequest,
    >(
        &self,
        member: &CouncilMember<R, P, Q>,
    ) -> bool {
        let (council, members) = (member.council(), self.others.with(self.me));
        let is_proposed =
            |client| member.waiting_request(client).is_some() && !council.is_to_propose(client);
        let proposed: Members = members.iter().filter(|it| is_proposed(client_of(*it))).collect();
        council.pbft().proposed() > council.executed()
            && proposed.and(council.state().charter().reported()).len()
                >= quorum::correct(members.len())
    }

    fn expects_more<C: Command, H: HashFunction, R: Governing<C, H>, P: Clone, Q: SignedRequest>(
        member: &CouncilMember<R, P, Q>,
        awaited: Members,
    ) -> bool {
        let (mut waiting, charter) =
            (member.council().to_propose(), member.council().state().charter());
        let concerns_all = |work: &Work<Decree<C>>| match work {
            Work::Command(it) if !it.critical_commands().is_empty() => true,
            Work::Command(it) if it.early_report().is_some() => {
                it.early_report().is_some_and(|it| it.epoch == charter.opening().epoch)
            }
            Work::Command(Decree::Offer(_)) => !charter.clients().is_complete(),
            _ => charter.is_closing(),
        };
        let is_unproposed = |client| member.council().is_to_propose(client);
        let has_sent =
            |member: Slot| [client_of(member), lister_of(member)].into_iter().any(is_unproposed);
        !awaited.minus(charter.reported()).iter().all(has_sent)
            && waiting.any(|it| concerns_all(&it.1.work))
    }
}
