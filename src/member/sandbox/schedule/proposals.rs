//! What the hosts of a schedule ask of their own members: proposals, and transfers of leadership.

use super::super::SandboxKeys;
use super::{Finding, Note, Purpose, Schedule};
use crate::limits::MAY_PROPOSE;
use crate::member::{Input, Mode};
use crate::rules::RulesNumber;

impl<M: Mode<Keys: SandboxKeys>> Schedule<'_, M> {
    /// A host proposes one command, or sometimes up to 32 in a row.
    pub(super) fn propose(&mut self, at: usize, choice: u8) -> Result<(), Finding> {
        let count = choice.saturating_sub(223).max(1);
        let purpose = match choice % 16 {
            0 if self.has(super::Family::Releases) => Purpose::SecondRelease,
            1 if self.has(super::Family::Limits) => Purpose::Grow,
            _ => Purpose::Any,
        };
        (0..count).try_for_each(|nth| self.propose_one(at, purpose, choice.wrapping_add(nth)))
    }

    fn propose_one(&mut self, at: usize, purpose: Purpose, choice: u8) -> Result<(), Finding> {
        let Some(command) = self.observer.command(purpose, choice) else { return Ok(()) };
        let result = self.group.propose(at, &command);
        self.note(self.group.node_at(at), &Note::Proposed(result, command))
    }

    /// The leader is asked to hand over to this host.
    pub(super) fn transfer(&mut self, to: usize) -> Result<(), Finding> {
        let leader = self.leader_or(to);
        if self.group.step(leader, Input::Transfer(self.group.node_at(to))).is_ok() {
            self.note(self.group.node_at(leader), &Note::Transferring)?;
        }
        Ok(())
    }

    /// All proposals and transfers end, and then a proposal of any one member is done.
    pub(super) fn require_proposals(&mut self) -> Result<(), Finding> {
        self.require("a proposal or a transfer has no outcome", &|it| {
            Ok(it.watch.awaits_nothing())
        })?;
        let any = self.group.rng.below(self.group.hosts.len() as u64).try_into().unwrap_or(0);
        let can_propose = |at: usize| {
            let member = self.group.hosts.get(at).filter(|it| self.is_correct_member(it.node))?;
            Some(member.member.as_ref()?.rules_number() >= RulesNumber::EIGHTH)
        };
        if !MAY_PROPOSE || can_propose(any) != Some(true) {
            return Ok(());
        }
        let before = self.watch.proposals_done;
        self.require("no proposal is done", &|it| {
            if it.watch.proposals_done == before && it.watch.awaits_nothing() {
                it.propose_one(any, Purpose::Any, 0)?;
            }
            Ok(it.watch.proposals_done > before)
        })
    }
}
