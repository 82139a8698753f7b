//! How an epoch ends: the wishes and reports of the members, and the opening that follows from them.

use super::{Answer, Charter, Command, Notes, Report};
use crate::bounded::{List, Map};
use crate::codec::Count;
use crate::group::opening::{Checkpoint, Opening};
use crate::group::point::{HashFunction, Point};
use crate::hlc::Stamp;
use crate::id::{ClientId, Digest, Members, Slot};
use crate::quorum;
use crate::rules::RulesNumber;
use crate::state_machine::Position;

impl<C: Command, H: HashFunction> Charter<C, H> {
    pub(super) fn take_wish(&mut self, member: Slot, epoch: u32) -> Answer {
        if epoch == self.opening.epoch {
            self.wishes = self.wishes.with(member);
        }
        Answer::Noted
    }

    pub(super) fn take_report(&mut self, member: Slot, report: &Report) -> Answer {
        let is_first = self.reports.get(&member).is_none();
        if report.epoch == self.opening.epoch && is_first && report.is_well_formed(self.rules) {
            let _ = self.reports.insert(member, report.clone());
        }
        Answer::Noted
    }

    pub(super) fn take_idle_report(&mut self, member: Slot, report: &Report) -> Answer {
        let before = self.reported();
        let answer = self.take_report(member, report);
        self.idle = self.idle.and(self.reported().minus(before));
        answer
    }

    pub(super) fn take_annotated_report(
        &mut self,
        member: Slot,
        report: &Report,
        notes: Notes,
        further: &[(ClientId, u64)],
    ) -> Answer {
        let is_named = |it| notes.request == Some(it) || further.contains(&it);
        let before = self.reported();
        let answer = match notes.request {
            Some(_) if !self.cause.is_some_and(is_named) => self.take_wish(member, report.epoch),
            _ if notes.is_idle => self.take_idle_report(member, report),
            _ => self.take_report(member, report),
        };
        if self.reported() != before {
            // A liar may name a slot that no snapshot can hold.
            let leader = notes.leader.filter(|it| self.members.contains(*it));
            let named = self.followers.iter().take_while(|it| is_named(it.0));
            let known = named.last().map_or(0, |it| it.1).max(notes.known);
            let _ = self.notes.insert(member, Notes { known, leader, ..notes });
        }
        answer
    }

    /// How many commands at the front of the queue stem from these requests (C16).
    pub(in crate::group) fn commands_of(&self, is_named: impl Fn((ClientId, u64)) -> bool) -> u32 {
        if !self.cause.is_some_and(&is_named) {
            return 0;
        }
        let named = self.followers.iter().take_while(|it| is_named(it.0));
        named.last().map_or(u32::try_from(self.due).unwrap_or(0), |it| it.1)
    }

    /// Notes a request whose commands begin at this place of the queue. One that finds no room waits for a later opening.
    pub(super) fn note_follower(&mut self, request: (ClientId, u64), place: usize) {
        let end = self.followers.last().map_or(self.due, |it| it.1 as usize);
        if self.cause.is_some() && place == end {
            let _ = self.followers.push((request, u32::try_from(self.queue.len()).unwrap_or(0)));
        }
    }

    /// How many commands of the queue each reporting member knew when it read its time (C16).
    fn known_to_all(&self) -> usize {
        let known = |member| self.notes.get(&member).map_or(0, |it| it.known as usize);
        self.reported().iter().map(known).min().unwrap_or(0).max(self.due)
    }

    /// The entry from which the next epoch continues: the highest that at least one correct member has. If there is
    /// none, nothing after the last opening was committed, and that opening itself must stay (C1).
    #[must_use]
    pub fn select_base(&self) -> Point {
        let end = self.opening.end;
        let support = |point: &Point| {
            self.reports.iter().filter(|(_, it)| it.same_index(point) == Some(point)).count()
        };
        let order = |point: &Point| (point.entry.term, point.entry.index);
        let all = self.reports.iter().flat_map(|(_, it)| it.points.iter());
        let mut best = (order(&end), 0, end);
        for point in all.filter(|it| order(it) >= order(&end)) {
            // Most points are below the best one, and their support need not be counted.
            if order(point) < best.0 {
                continue;
            }
            let support = support(point);
            let candidate = (order(point), support, *point);
            if support >= self.weak()
                && (candidate.0, support, point.digest) > (best.0, best.1, best.2.digest)
            {
                best = candidate;
            }
        }
        best.2
    }

    /// The time of the group: a report's, with at most as many earlier ones as there may be liars. So it is neither
    /// before nor after that of all correct members, and leases do not run out early because PBFT orders by civil
    /// time. Reports in doubt count with the time `in_doubt`, if there is one.
    fn time(&self, in_doubt: Option<Stamp>) -> Stamp {
        let time_of = |(member, it): (&Slot, &Report)| {
            in_doubt
                .filter(|_| self.notes.get(member).is_some_and(|it| it.is_in_doubt))
                .unwrap_or(it.time)
        };
        let times = || self.reports.iter().map(time_of);
        let liars = quorum::liars(self.members.len());
        let is_meant = |time: &Stamp| {
            times().filter(|it| it < time).count() <= liars
                && times().filter(|it| it <= time).count() > liars
        };
        times().find(is_meant).unwrap_or(Stamp::ZERO)
    }

    /// Begins the next epoch.
    pub(super) fn open(&mut self, at: Position) {
        let states = || self.reports.iter().filter_map(|(_, it)| it.state);
        let is_supported =
            |state: &Digest| states().filter(|it| it == state).count() >= self.weak();
        if let Some(state) = states().find(is_supported).filter(|_| self.opening.is_checkpoint) {
            self.checkpoints = [Checkpoint { at: self.opening.end, state }, self.checkpoints[0]];
        }
        let is_checkpoint =
            self.reports.iter().filter(|(_, it)| it.is_log_long).count() >= self.weak();
        let (base, time) = (self.select_base(), self.time(None));
        let holders = self.holders_of(&base);
        let (mut commands, mut bytes, due) = (List::new(), 0_usize, self.known_to_all());
        let most_bytes = self.bytes_of_opening();
        for first in self.queue.iter().take(due) {
            bytes = bytes.saturating_add(Count::of(&first.command));
            let fits = commands.is_empty() || bytes <= most_bytes as usize;
            if !fits || commands.len() >= self.most {
                break;
            }
            let _ = commands.push(first.clone());
        }
        self.queue.drop_front(commands.len());
        self.count_backlog();
        let epoch = self.opening.epoch.saturating_add(1);
        if self.rules >= RulesNumber::EIGHTH {
            self.long_blocks.begin(epoch);
        }
        // From rules 8 on, only a liar calls its time doubtful.
        let has_doubts = self.rules < RulesNumber::EIGHTH;
        let bounds = [Stamp::ZERO, Stamp::MAX].map(|it| self.time(has_doubts.then_some(it)));
        let time = self.pause.open(epoch, time, bounds);
        (self.appointment, self.notes) = (self.appoint(&base), Map::new());
        if core::mem::take(&mut self.idle) == self.reported() && commands.is_empty() {
            self.returned_in = epoch;
        }
        // A member whose file differed finds out at this checkpoint, and new members need no earlier command.
        let completes_list = self.clients.is_complete()
            && self.clients.complete_since.is_none()
            && self.queue.iter().all(|it| it.client != ClientId::ZERO);
        if completes_list {
            self.clients.complete_since = Some(epoch);
        }
        let is_checkpoint = is_checkpoint || completes_list;
        self.opening = Opening::new::<H>(epoch, base, time, commands, is_checkpoint);
        if self.pause.resumed_in == epoch {
            self.pause.resumed_from = self.opening.stamp;
        }
        (self.wishes, self.reports, self.cause) = (Members::NONE, Map::new(), None);
        self.followers.clear();
        self.queue_raise(at);
        self.due = self.queue.len();
        self.change_members(holders);
    }
}
