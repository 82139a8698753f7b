//! When a member of a hybrid group must end, and what it writes down for its next start.

use super::{Generation, GroupHolder, HybridMember, MEMBERS_CHANGED};
use crate::group::Stopped;
use crate::group::raft::member::Host;
use crate::service::Service;
use crate::signing::words::REPLACE;
use crate::storage::clock_file::{ClockWatch, HeldBack};
use crate::storage::records::Record;
use quorate::StateMachine;
use quorate::codec::Codec;
use quorate::id::GroupId;
use quorate::rules::RulesNumber;
use quorate::time::{Instant, Now, Span};

/// How long a node stays in a council that has ended, so that the other members get there too.
const STAYS: Span = Span::millis(500);
/// A smaller change of how far the group's time is held back is not written. The time catches up by so much in 100 s.
const PRECISION: Span = Span::millis(25);
/// The rules number from which members can be in doubt about the time.
const DOUBTS_FROM: u8 = 7;
/// The rules number from which no program reads the record of the time.
const STEADY_FROM: u8 = 8;
/// What a node says once it was removed.
const REMOVED: &str = "this node is no member any more; stop it once `quorate status` shows that the others take part in the newest epoch";

/// How a node follows a change of the members.
enum Succession {
    /// The members have not changed.
    None,
    /// The next members take part from then on.
    At(Instant, Box<Generation>),
    /// This node is no member any more. It serves those that lack something until it is stopped.
    Removed,
}

/// What a node has written down, and which members come next.
pub(crate) struct Lifecycle {
    succession: Succession,
    held_back: HeldBack,
    clock: ClockWatch,
    /// The generation in which the node takes part. `None` if the node keeps no earlier ones.
    present: Option<Generation>,
    has_said_removed: bool,
}

impl Lifecycle {
    /// `held_back` is what the record says.
    pub(crate) const fn new(held_back: HeldBack, clock: ClockWatch) -> Self {
        Self {
            succession: Succession::None,
            held_back,
            clock,
            present: None,
            has_said_removed: false,
        }
    }

    /// The same for a node in this generation. It keeps that with the next one, for nodes that must check both.
    pub(crate) fn in_generation(self, present: Generation) -> Self {
        Self { present: Some(present), ..self }
    }

    fn with_earlier<S: Service<Command: Codec>>(&self, next: Generation) -> Generation {
        self.present.iter().fold(next, Generation::following::<S>)
    }

    /// When the node leaves its council.
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        match self.succession {
            Succession::At(at, _) => Some(at),
            Succession::None | Succession::Removed => None,
        }
    }

    /// A [`Search`](super::Search) has found that the members have changed.
    pub(crate) fn found<S: Service<Command: Codec>>(
        &mut self,
        now: Instant,
        generation: Generation,
    ) {
        self.succession = Succession::At(now, Box::new(self.with_earlier::<S>(generation)));
    }

    /// Takes the proofs of earlier generations that this node lacks from another node's copy of the present one.
    pub(crate) fn repair<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host>(
        &mut self,
        group: GroupId,
        copy: Generation,
        member: &mut HybridMember<S, M, H>,
    ) -> Result<(), Stopped> {
        let present = self.present.as_ref().filter(|_| matches!(self.succession, Succession::None));
        if let Some(repaired) = present.and_then(|it| it.repaired::<S>(group, copy)) {
            member.council.records().put(repaired.record()).map_err(|it| Stopped(it.0))?;
            member.tell(&repaired);
            self.present = Some(repaired);
        }
        Ok(())
    }

    /// Before a turn: ends a member that must not take part.
    pub(crate) fn check<S: Service<Command: Codec>, M, H>(
        member: &HybridMember<S, M, H>,
    ) -> Result<(), Stopped> {
        if member.council.has_lost_disk() {
            return Err(Stopped::for_good(format!(
                "this node has taken part before, but its log is empty: its data were lost, and it must not go on as it is; {REPLACE}"
            )));
        }
        if member.council.has_other_origin() {
            return Err(Stopped::for_good(
                "other founders have begun with another state than this node; empty its data folder except for `council/key`, and run \
                 `quorate restore` on every founder with the same backup and the same --at",
            ));
        }
        member.council.failure_to_join().map_or(Ok(()), |failed| Err(failed.into()))
    }

    /// After a turn, and before its effects are performed. Returns a line for the log, if there is one.
    pub(crate) fn follow<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host>(
        &mut self,
        now: Now,
        member: &mut HybridMember<S, M, H>,
    ) -> Result<Option<&'static str>, Stopped> {
        self.record_time(now, member)?;
        match &self.succession {
            Succession::At(at, generation) if now.mono >= *at => {
                member.council.records().put(generation.record()).map_err(|it| Stopped(it.0))?;
                return Err(Stopped(MEMBERS_CHANGED.to_owned()));
            }
            Succession::At(..) | Succession::Removed => return Ok(None),
            Succession::None => {}
        }
        let Some(generation) = member.next_generation() else {
            return Ok(member.is_left_out().then(|| self.say_removed()).flatten());
        };
        let generation = self.with_earlier::<S>(generation);
        member.tell(&generation);
        if generation.members().contains(member.council.council().pbft().config().me) {
            self.succession = Succession::At(now.mono.after(STAYS), Box::new(generation));
            return Ok(None);
        }
        self.succession = Succession::Removed;
        Ok(self.say_removed())
    }

    /// Below rules 8, writes down how far the group's time is behind the wall clock. See [`clock_file`](crate::storage::clock_file).
    fn record_time<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host>(
        &mut self,
        now: Now,
        member: &mut HybridMember<S, M, H>,
    ) -> Result<(), Stopped> {
        let rules = member.council.council().state().charter().rules_number();
        let rules = rules.map_or(0, RulesNumber::number);
        if !S::MEASURES_TIME || rules >= STEADY_FROM {
            return Ok(());
        }
        let stored = self.held_back;
        let by = member.group().replica().held_back(now);
        let steps = self.clock.steps(now).unwrap_or(stored.steps);
        let known_after = if rules >= DOUBTS_FROM {
            self.clock.known_after(member.group().is_time_in_doubt())
        } else {
            stored.known_after
        };
        let held_back = HeldBack { by, steps, known_after };
        if stored.by.as_micros().abs_diff(by.as_micros()) >= PRECISION.as_micros()
            || stored.has_step_to(held_back)
            || stored.known_after != known_after
        {
            member
                .council
                .records()
                .put(Record::HeldBack(held_back))
                .map_err(|it| Stopped(it.0))?;
            self.held_back = held_back;
        }
        Ok(())
    }

    fn say_removed(&mut self) -> Option<&'static str> {
        (!std::mem::replace(&mut self.has_said_removed, true)).then_some(REMOVED)
    }
}
