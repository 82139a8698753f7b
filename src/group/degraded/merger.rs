//! How a leader puts changes into the log that members have taken without a quorum.
//!
//! A member that has such changes keeps saying what it has seen. The leader asks one member at a time for what the log lacks, submits
//! the part that comes, and asks again once the log has it. The log's document holds the parts back until the last one, so another leader
//! continues where this one was.
//!
//! The turns outlast a term, because a merge may take many epochs, and the first part of another member would replace those that wait.

use super::Output;
use super::attempts::Attempts;
use super::room::Room;
use crate::bounded::Map;
use crate::crdt::{self, Document, Dot, Progress, Wanted};
use crate::id::Slot;
use crate::limits::MOST;
use crate::machine::Outbox;
use crate::reconcile::{Config, Message, Part};
use crate::time::Instant;

/// The member whose changes are being merged.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Turn {
    from: Slot,
    /// When the next member gets its turn, unless the log takes a part before.
    ends_at: Instant,
    step: Step,
    /// Whether its last part has announced another.
    has_more: bool,
    /// Before rules 3: how far a whole document is.
    all_after: Option<Progress>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Step {
    /// The member is asked then, or asked again.
    AskAt(Instant),
    /// A part was submitted when the log had this [progress](Document::progress).
    Submitted(u64),
}

/// What another member than the leader knows of changes that the log lacks.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Unmerged {
    pub(super) since: Instant,
    /// When it has last heard of them, and the log's [progress](Document::progress) then.
    pub(super) heard_at: Instant,
    pub(super) progress: u64,
}

/// What a leader knows of changes that the log lacks.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Merger {
    config: Config,
    /// The newest such change of each member.
    offers: Map<Slot, Dot, { MOST.members }>,
    turn: Option<Turn>,
    /// The member that had the last turn.
    last: Option<Slot>,
    attempts: Attempts,
}

impl Merger {
    pub(super) const fn new(config: Config) -> Self {
        Self { config, offers: Map::new(), turn: None, last: None, attempts: Attempts::NONE }
    }

    /// This member leads again. A part that the log lacks by now may be lost.
    pub(super) fn resume<K: Part, T: Part>(&mut self, now: Instant, log: &Document<K, T>) {
        let Some(turn) = &mut self.turn else { return };
        if turn.step == Step::Submitted(log.progress()) {
            turn.all_after = None;
            turn.step = Step::AskAt(now);
        }
    }

    /// The group has no quorum, which explains why merges have had no effect.
    pub(super) const fn excuse_attempts(&mut self) {
        self.attempts = Attempts::NONE;
    }

    /// The host is still submitting the last part, which may take any time.
    pub(super) fn wait(&mut self, now: Instant) {
        if let Some(turn) = &mut self.turn {
            turn.ends_at = now.after(self.config.patience());
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.turn.map(|turn| match turn.step {
            Step::AskAt(at) => at.min(turn.ends_at),
            Step::Submitted(_) => turn.ends_at,
        })
    }

    /// Notes the newest change of a member that the log lacks.
    pub(super) fn offer(&mut self, from: Slot, newest: Option<Dot>) {
        match newest {
            // If there is no room, the member says it again.
            Some(dot) => drop(self.offers.insert(from, dot)),
            None => drop(self.offers.remove(&from)),
        }
    }

    /// Submits a part, if it is the one that was asked for and the log has room for it.
    pub(super) fn take<K: Part, T: Part, X: Outbox<Output<K, T>> + ?Sized>(
        &mut self,
        now: Instant,
        log: &Document<K, T>,
        from: Slot,
        part: &crdt::Part<K, T>,
        room: impl FnOnce() -> Room,
        out: &mut X,
    ) {
        let Some(turn) = self.turn.as_mut().filter(|it| it.from == from) else { return };
        if !matches!(turn.step, Step::AskAt(_)) || !log.takes(&part.delta) {
            return;
        }
        (turn.all_after, turn.has_more) = (part.next, !part.is_last);
        if log.has_received(part) {
            turn.step = Step::AskAt(now);
            return;
        }
        // A part that is left out ends the turn as one does that is lost.
        turn.step = Step::Submitted(log.progress());
        let room = room();
        if !room.takes(log, &part.delta) {
            out.event(room.lack());
        } else if self.attempts.admit(now, self.config.patience(), log, &part.delta) {
            turn.ends_at = now.after(self.config.patience());
            out.push(Output::Merge(part.delta.clone()));
        }
    }

    /// Asks for the next part. `own` is this member's copy, if it is durable. Returns the question if it goes to this member.
    pub(super) fn settle<K: Part, T: Part, X: Outbox<Output<K, T>> + ?Sized>(
        &mut self,
        now: Instant,
        log: &Document<K, T>,
        (me, own): (Slot, Option<&Document<K, T>>),
        out: &mut X,
    ) -> Option<Wanted> {
        self.offer(me, own.and_then(|it| it.seen().unmerged(log.seen())));
        self.choose_turn(now, log);
        let is_due = |turn: &&mut Turn| matches!(turn.step, Step::AskAt(at) if at <= now);
        let turn = self.turn.as_mut().filter(is_due)?;
        turn.step = Step::AskAt(now.after(self.config.interval));
        let mut wanted = log.wanted().for_log();
        wanted.all_after = turn.all_after;
        if turn.from == me {
            return Some(wanted);
        }
        let message = Message::Ask { wanted, digest: log.digest() };
        out.push(Output::Send { to: turn.from, message });
        None
    }

    /// Goes on with the present member while it has more and answers. Otherwise takes the next one.
    fn choose_turn<K: Part, T: Part>(&mut self, now: Instant, log: &Document<K, T>) {
        let ends_at = now.after(self.config.patience());
        if let Some(turn) = &mut self.turn {
            if matches!(turn.step, Step::Submitted(progress) if progress != log.progress()) {
                (turn.step, turn.ends_at) = if turn.has_more {
                    (Step::AskAt(now), ends_at)
                } else {
                    // If the log still lacks something, it may have refused the merge. Others go first, after a pause.
                    (Step::Submitted(log.progress()), now.after(self.config.interval))
                };
            }
            let has_more = self.offers.get(&turn.from).is_some_and(|it| !log.seen().has(*it));
            if (has_more || turn.has_more) && now < turn.ends_at {
                return;
            }
            self.offers.remove(&turn.from);
        }
        let waiting = self.offers.iter().filter(|it| !log.seen().has(*it.1)).map(|it| *it.0);
        let next = waiting.min_by_key(|it| (Some(*it) <= self.last, *it));
        self.last = next.or(self.last);
        self.turn = next.map(|from| Turn {
            from,
            ends_at,
            step: Step::AskAt(now),
            all_after: None,
            has_more: false,
        });
    }
}
