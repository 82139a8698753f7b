//! How the operator changes the members.

use super::{Answer, Charter, Command};
use crate::group::point::HashFunction;
use crate::group::seats::{self, Seats};
use crate::id::{Members, Slot};
use crate::limits::MOST;
use crate::quorum;
use crate::rules::RulesNumber;

impl<C: Command, H: HashFunction> Charter<C, H> {
    /// The slots whose nodes wait for the change that is under way. They may have been those of [former](Self::former) members.
    pub(crate) fn joining(&self) -> Members {
        self.change.map_or(Members::NONE, |it| it.minus(self.members))
    }

    /// Lets the next epoch have other members. A quorum of them must be members already, so that the group goes on while
    /// the new ones fetch the log (C13).
    fn plan_change(&mut self, members: Members) -> Answer {
        let quorum = quorum::correct(members.len());
        let is_known = |it: Slot| it.position() < MOST.members;
        if members.len() < 4
            || members.minus(self.members).len() > members.len().saturating_sub(quorum)
            || !members.iter().all(is_known)
        {
            return Answer::TooManyNew;
        }
        // Members may have reported for a change that is taken back, so the epoch still ends (C16).
        let is_closing = self.change.is_some() && self.rules >= RulesNumber::SECOND;
        self.change = Some(members).filter(|it| *it != self.members || is_closing);
        Answer::Noted
    }

    /// Takes a change that names no nodes. Once nodes are listed, it can only remove members.
    pub(super) fn change_slots(&mut self, members: Members) -> Answer {
        if self.seats.is_empty() {
            self.plan_change(members)
        } else if self.change.is_some() {
            Answer::Overtaken
        } else if members.minus(self.members).is_empty() {
            self.plan_change(members)
        } else {
            Answer::Taken
        }
    }

    /// Plans a change, and lists its nodes (C22). It cannot be taken back, so the list changes only with the generation.
    pub(super) fn seat(&mut self, generation: u32, members: Members, named: &Seats) -> Answer {
        if generation != self.generation || self.change.is_some() {
            return Answer::Overtaken;
        }
        if members == self.members {
            return Answer::Noted;
        }
        let reuses_from = (self.rules >= RulesNumber::SEVENTH).then_some(self.most_seats);
        let Some(seats) = seats::extended(&self.seats, named, self.members, members, reuses_from)
        else {
            return Answer::Taken;
        };
        let answer = self.plan_change(members);
        if answer == Answer::Noted {
            self.seats = seats;
        }
        answer
    }
}
