//! The [words](crate::steady::Word) that replicas exchange about their time.
//!
//! A word travels as a [`Conflict`](raft::Message::Conflict) of term zero. No leader has that term, so Raft never sends such a message, and
//! every release ignores it. So each host that passes Raft's messages on passes words on too.

use super::{Header, Output, Replica};
use crate::id::{Index, Members, Slot, Term};
use crate::machine::Outbox;
use crate::raft;
use crate::state_machine::StateMachine;
use crate::steady::{self, Reading, Word};
use crate::time::{Now, Wall};

impl Header {
    pub(crate) fn of_word(word: Word) -> Self {
        let Word { last, time, wall, is_question } = word;
        let message = raft::Message::Conflict {
            term: Term::ZERO,
            rejected: Index::new(wall.unwrap_or_default().as_micros()),
            hint: last,
            round: time.as_micros(),
        };
        Self { message, early: is_question, bare: wall.is_none() }
    }

    #[inline]
    pub(crate) const fn word(&self) -> Option<Word> {
        let raft::Message::Conflict { term: Term::ZERO, rejected, hint, round } = self.message
        else {
            return None;
        };
        let wall = if self.bare { None } else { Some(Wall::from_micros(rejected.number())) };
        Some(Word { last: hint, time: Wall::from_micros(round), wall, is_question: self.early })
    }
}

impl<S: StateMachine> Replica<S> {
    /// Sends this member's word. Among liars the group does that.
    #[cold]
    pub(super) fn tell_time<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        to: Members,
        is_question: bool,
        out: &mut X,
    ) {
        let to = to.minus(self.raft.configuration().witnesses()).without(self.raft.config().me);
        if self.raft.has_liars() || to.is_empty() || out.room() == 0 {
            return;
        }
        let now = self.monotonic(now);
        self.timestamps.steady.slew(now);
        let time = self.timestamps.steady.read(now.mono);
        let word =
            Word { last: self.raft.log().last(), time, wall: steady::wall_of(now), is_question };
        out.push(Output::Send { to, header: Header::of_word(word) });
    }

    /// Takes the word of another member. Raft does not see it, so it wakes no quiesced group.
    #[cold]
    pub(super) fn hear_time<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        word: Word,
        out: &mut X,
    ) {
        if self.raft.has_liars() || !self.raft.is_other_member(from) {
            return;
        }
        let now = self.monotonic(now);
        let counts = steady::contains(word.last, self.raft.log().last());
        self.timestamps.note_program(from, true);
        if counts {
            self.timestamps.steady.rise(now.mono, word.time);
        }
        if self.raft.leader() == Some(from) {
            self.timestamps.vouched = Reading::new(word.time, now.mono);
            if counts {
                self.timestamps.steady.questions.end();
            }
        } else {
            self.note_wall(now.mono, from, word.wall);
        }
        self.follow_wall(now);
        if word.is_question {
            self.tell_time(now, Members::only(from), false, out);
        }
    }

    /// Sends the question that is due, if there is one.
    #[inline]
    pub(super) fn ask_for_time<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        if self.timestamps.steady.questions.is_open() && !self.raft.has_liars() {
            self.repeat_question(now, out);
        }
    }

    /// A follower keeps its question until it needs the time. A leader needs only the wall clocks.
    #[inline(never)]
    fn repeat_question<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        let now = self.monotonic(now);
        let is_needed =
            self.is_measuring() || self.from_raft.refusing.is_some() || self.must_tell_wall(now);
        let to = match self.raft.leader() {
            _ if self.raft.is_quiesced() => return,
            Some(_) if self.raft.leads() && self.lacks_wall_clocks(now) => {
                self.raft.configuration().members()
            }
            Some(leader) if !self.raft.leads() && is_needed => Members::only(leader),
            Some(_) if self.raft.leads() || !S::MEASURES_TIME => {
                return self.timestamps.steady.questions.end();
            }
            _ => return,
        };
        if self.timestamps.steady.questions.take(now.mono, self.raft.config().heartbeat) {
            self.tell_time(now, to, true, out);
        }
    }

    fn lacks_wall_clocks(&self, now: Now) -> bool {
        let is_behind = self.is_behind_wall(now) && self.wall_of_quorum(now) != now.wall;
        (is_behind || self.has_heard_far_wall(now.mono)) && !self.is_measuring()
    }
}
