//! The end of a [`Schedule`]: what a group must achieve once the faults are over.

use super::watch::{Finding, Note};
use super::{CLIENTS, CommandOf, Faults, SandboxKeys, Schedule};
use crate::id::NodeId;
use crate::member::client::Request;
use crate::member::{Member, Mode, Status, Stop};
use crate::time::Span;
use alloc::{format, vec::Vec};

/// How long each achievement may take. The timeout of a council doubles with each view that has failed.
const PATIENCE: Span = Span::secs(300);

impl<M: Mode<Keys: SandboxKeys>> Schedule<'_, M> {
    pub(super) fn heal(&mut self) -> Result<(), Finding> {
        self.note(NodeId::ZERO, &Note::Did("ends of the faults"))?;
        self.group.faults = Faults::default();
        self.group
            .hosts
            .iter_mut()
            .for_each(|it| (it.sides, it.fuse, it.slowness) = (1, None, 3_000));
        self.start_all()?;
        self.require("a change of the members does not end", &|it| {
            let at = it.group.rng.below(it.group.hosts.len() as u64);
            it.operate(at.try_into().unwrap_or(0)).map(|()| it.change.is_none())
        })?;
        if Self::is_hybrid() {
            self.require_answer("no critical command is answered", Request::Critical)?;
            // Normal commands are promised nothing while members lie. An opening then corrects the members that were misled.
            self.group
                .hosts
                .iter_mut()
                .filter(|it| it.liar.is_some())
                .for_each(|it| it.member = None);
            self.group.flights.clear();
            self.require_answer(
                "no critical command is answered without the liars",
                Request::Critical,
            )?;
        }
        self.require_answer("no normal command is answered", Request::Normal)?;
        self.require("the members do not reach one state", &|it| {
            let first = it.correct().flatten().next().map(Member::applied);
            Ok(it.correct().all(|it| {
                it.is_some_and(|it| it.status() == Status::Running && Some(it.applied()) == first)
            }))
        })?;
        let complete = |it: &Self| {
            it.correct().flatten().try_for_each(|member| it.observer.is_complete(member.state()))
        };
        self.reach(&|it| Ok(complete(it).is_ok()))?;
        complete(self)?;
        let last = self.group.hosts.iter().rposition(|it| self.is_correct_member(it.node));
        // With Raft alone, only a leader turns a joining node away, so the others must still be a majority.
        let can_spare =
            Self::is_hybrid() || self.correct().skip(1).count() > self.members.len() / 2;
        let Some(at) = last.filter(|_| can_spare) else { return Ok(()) };
        self.erase(at)?;
        self.require("a member with erased files does not stop", &|it| {
            Ok(it.group.hosts.get(at).and_then(|it| it.member.as_ref()).map(Member::status)
                == Some(Status::Stopped(Stop::LostDisk)))
        })
    }

    fn require_answer(
        &mut self,
        what: &str,
        kind: fn(CommandOf<M>) -> Request<CommandOf<M>>,
    ) -> Result<(), Finding> {
        (0..CLIENTS).for_each(|it| self.renew(it));
        let before = self.answered;
        self.require(what, &|it| {
            if it.answered > before {
                Ok(true)
            } else {
                it.command(0, 0, kind, false).map(|()| false)
            }
        })
    }

    /// Runs until something holds, and returns whether it has come to that in time.
    fn reach(
        &mut self,
        holds: &dyn Fn(&mut Self) -> Result<bool, Finding>,
    ) -> Result<bool, Finding> {
        let end = self.group.now.mono.after(PATIENCE);
        while self.group.now.mono < end {
            if holds(self)? {
                return Ok(true);
            }
            self.pass(Span::millis(50))?;
        }
        Ok(false)
    }

    fn require(
        &mut self,
        what: &str,
        holds: &dyn Fn(&mut Self) -> Result<bool, Finding>,
    ) -> Result<(), Finding> {
        if self.reach(holds)? {
            return Ok(());
        }
        let all = self.group.members().map(|it| {
            format!(
                "\n  node {}: {:?} at {:?}, leader {:?}, primary {:?}",
                it.own.node,
                it.status(),
                it.applied().entry,
                it.leader(),
                it.primary()
            )
        });
        let what = format!("{what}{}", all.collect::<Vec<_>>().concat());
        self.note(NodeId::ZERO, &Note::Stuck(what))
    }
}
