//! Lies that violate a guarantee after the faults have ended: V1 to V8.

use super::liar::{Liar, Lie, use_lie};
use super::{RaftOnly, assert_caught, calm};
use crate::swarm::action::Act;
use crate::swarm::coverage::Mark;
use crate::swarm::edit::Edit;
use crate::swarm::faults::schedule::Schedule;
use crate::swarm::hosted::{Hosted, Input, Said};
use crate::swarm::options::Options;
use crate::swarm::oracle::Verdict;
use crate::swarm::workload::Vault;
use quorate::id::{EntryId, Members, Slot};
use quorate::limits::Limit;
use quorate::raft::{Change, Message};
use quorate::replica::{Header, Output, Replica};
use quorate::time::Now;
use quorate::{Outbox, Refused};

/// Removes the messages that match from the outputs.
fn suppress(said: &mut Said, is_meant: impl Fn(&Message) -> bool) {
    said.outputs.retain(
        |output| !matches!(output, Output::Send { header, .. } if is_meant(&header.message)),
    );
}

/// Sends no votes.
#[derive(Debug, Default)]
struct SendsNoVotes;

impl<H: Hosted> Lie<H> for SendsNoVotes {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        machine.step(now, input, said)?;
        suppress(said, |message| matches!(message, Message::VoteReply { .. }));
        Ok(())
    }
}

#[test]
fn a_group_that_elects_no_leader_is_detected() {
    assert_caught::<RaftOnly, SendsNoVotes>(calm(), "V1", "no leader that its core follows");
}

#[test]
fn a_group_without_a_majority_need_not_elect_a_leader() {
    let settled = |lost: usize| {
        use_lie::<RaftOnly, SendsNoVotes>();
        let mut schedule = Schedule::<Liar<RaftOnly>>::new(1, calm());
        schedule.world.members[..lost].iter_mut().for_each(|member| {
            (member.is_lost, member.machine) = (true, None);
        });
        let verdict = schedule.settle().map_err(|violation| violation.oracle);
        (verdict, schedule.world.marks.count(Mark::Unrecoverable))
    };
    assert_eq!(settled(1), (Err("V1"), 0));
    assert_eq!(settled(2), (Ok(()), 1));
}

/// Refuses all proposals.
#[derive(Debug, Default)]
struct RefusesProposals;

impl<H: Hosted> Lie<H> for RefusesProposals {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        match input {
            Input::Submit(_) => Err(Refused::Full(Limit::Entries)),
            input => machine.step(now, input, said),
        }
    }
}

#[test]
fn a_group_that_commits_nothing_is_detected() {
    assert_caught::<RaftOnly, RefusesProposals>(calm(), "V2", "nothing is decided");
}

/// Never serves a read.
#[derive(Debug, Default)]
struct ServesNoReads;

impl<H: Hosted> Lie<H> for ServesNoReads {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        machine.step(now, input, said)?;
        said.outputs.retain(|output| !matches!(output, Output::Readable { .. }));
        Ok(())
    }
}

#[test]
fn an_unanswered_request_is_detected() {
    let options = Options { leasing: 0, ..calm() };
    assert_caught::<Replica<Vault>, ServesNoReads>(options, "V2", "questions are open");
}

/// Applies nothing as a follower.
#[derive(Debug, Default)]
struct AppliesNothingAsFollower;

impl<H: Hosted> Lie<H> for AppliesNothingAsFollower {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        // A follower that applies nothing cannot serve reads.
        match input {
            Input::Read if !machine.raft().leads() => Err(Refused::NotLeader { leader: None }),
            _ => machine.step(now, input, said),
        }
    }

    fn applied(&self, machine: &H) -> EntryId {
        if machine.raft().leads() { machine.applied() } else { EntryId::ZERO }
    }
}

#[test]
fn a_member_that_does_not_apply_all_entries_is_detected() {
    assert_caught::<RaftOnly, AppliesNothingAsFollower>(calm(), "V3", "are applied, and");
}

/// Reports a state that differs from that of the others.
#[derive(Debug, Default)]
struct ReportsOtherState;

impl<H: Hosted> Lie<H> for ReportsOtherState {
    fn state(&self, machine: &H) -> Vec<u8> {
        let mut state = machine.state();
        state.push(machine.raft().config().me.number());
        state
    }
}

#[test]
fn members_whose_states_differ_are_detected() {
    assert_caught::<RaftOnly, ReportsOtherState>(calm(), "V3", "their states differ");
}

/// Steps down after some time as leader, and never starts an election again.
#[derive(Debug, Default)]
struct GivesUpLeading {
    ticks: u64,
}

/// Five seconds of heartbeats. Clients have stopped making requests by then.
const ENOUGH: u64 = 160;

impl<H: Hosted> Lie<H> for GivesUpLeading {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        match input {
            Input::Tick if machine.raft().leads() && self.ticks >= ENOUGH => {
                machine.step(now, Input::StepDown, said)
            }
            // Ignore the tick, so that no election starts.
            Input::Tick if self.ticks >= ENOUGH => Ok(()),
            input => {
                let leads = machine.raft().leads() && matches!(input, Input::Tick);
                self.ticks += u64::from(leads);
                machine.step(now, input, said)
            }
        }
    }
}

#[test]
fn a_leader_that_steps_down_without_a_fault_is_detected() {
    assert_caught::<RaftOnly, GivesUpLeading>(calm(), "V4", "elections without a fault");
}

/// Steps down after some time as leader and is then elected again, because the others never start a
/// pre-vote.
#[derive(Debug, Default)]
struct LeavesAndReturns {
    ticks: u64,
    heard: u64,
}

impl<H: Hosted> Lie<H> for LeavesAndReturns {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        self.heard += u64::from(matches!(input, Input::Message { .. }));
        match input {
            Input::Tick if machine.raft().leads() => {
                self.ticks += 1;
                let input = if self.ticks == ENOUGH { Input::StepDown } else { input };
                machine.step(now, input, said)
            }
            Input::Tick if self.ticks == 0 && self.heard > 100 => {
                machine.step(now, input, said)?;
                suppress(said, |message| matches!(message, Message::PreVote { .. }));
                Ok(())
            }
            input => machine.step(now, input, said),
        }
    }
}

#[test]
fn a_leader_that_steps_down_and_is_elected_again_is_detected() {
    assert_caught::<RaftOnly, LeavesAndReturns>(calm(), "V4", "1 elections without a fault");
}

/// Sends every message eight times.
#[derive(Debug, Default)]
struct RepeatsMessages;

const TIMES: usize = 8;

impl<H: Hosted> Lie<H> for RepeatsMessages {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        machine.step(now, input, said)?;
        for output in said.outputs.clone() {
            if let Output::Send { .. } = output {
                (1..TIMES).for_each(|_| said.push(output));
            }
        }
        Ok(())
    }
    fn max_outputs(&self, honest: usize) -> usize {
        honest * TIMES
    }
}

#[test]
fn members_that_send_too_many_messages_are_detected() {
    assert_caught::<RaftOnly, RepeatsMessages>(calm(), "V6", "messages in 30 quiet timeouts");
}

/// Sends two pre-votes for each reply to a pre-vote, and sends no votes.
#[derive(Debug, Default)]
struct RepeatsPreVotes;

impl<H: Hosted> Lie<H> for RepeatsPreVotes {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        let answer = match input {
            Input::Message { from, header, .. } => Some((from, header)),
            _ => None,
        };
        machine.step(now, input, said)?;
        suppress(said, |message| matches!(message, Message::VoteReply { .. }));
        if let Some((from, header)) = answer
            && let Message::PreVoteReply { term, .. } = header.message
        {
            let message =
                Message::PreVote { term: term.next().unwrap_or(term), last: EntryId::ZERO };
            let again =
                Output::Send { to: Members::only(from), header: Header { message, ..header } };
            (0..2).for_each(|_| said.push(again));
        }
        Ok(())
    }
    fn max_outputs(&self, honest: usize) -> usize {
        honest + 2
    }
}

#[test]
fn a_flood_of_messages_ends_the_run_early() {
    assert_caught::<RaftOnly, RepeatsPreVotes>(calm(), "V6", "timeouts of waiting");
}

/// Sends no snapshots.
#[derive(Debug, Default)]
struct SendsNoSnapshots;

impl<H: Hosted> Lie<H> for SendsNoSnapshots {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        machine.step(now, input, said)?;
        suppress(said, |message| matches!(message, Message::Chunk { .. }));
        Ok(())
    }
}

#[test]
fn a_member_that_does_not_catch_up_is_detected() {
    let lagging = Options { lag: 1, ..calm() };
    assert_caught::<RaftOnly, SendsNoSnapshots>(lagging, "V7", "did not reach");
}

#[test]
fn a_half_connected_member_does_not_excuse_the_others() {
    let options = Options { outsider: 1, members: 5, ..calm() };
    assert_eq!(super::report::<RaftOnly>(options.clone()).violation, None);
    assert_caught::<RaftOnly, RefusesProposals>(options, "V2", "nothing is decided");
}

/// Refuses to leave a joint configuration.
#[derive(Debug, Default)]
struct StaysInJointConfiguration;

impl<H: Hosted> Lie<H> for StaysInJointConfiguration {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        match input {
            Input::Reconfigure(_) if machine.raft().configuration().is_joint() => {
                Err(Refused::Changing)
            }
            input => machine.step(now, input, said),
        }
    }
}

/// Lets a group enter a joint configuration that is not left automatically, ends the faults, and
/// returns the result.
fn settled_from_joint<H: Hosted>() -> Verdict {
    let mut schedule = Schedule::<H>::new(1, Options { members: 4, spare: 1, ..calm() });
    schedule.run(u64::MAX, 2_000, |group| group.leader().is_some())?;
    let until = schedule.now + 1_000_000;
    schedule.run(until, u64::MAX, |_| false)?;
    let leader = schedule.world.leader().expect("no violation") as u8;
    let add = Some(Change::AddVoter(Slot::new(3)));
    let leave = Some(Change::Remove(Slot::new(leader)));
    let joint = Edit::Joint(false, [add, leave, None]);
    schedule.act(Act::Change(leader, joint), None, leader)?;
    schedule.settle()?;
    assert!(schedule.world.marks.count(Mark::JointLeft) > 0);
    assert!(!schedule.world.books.in_force(3).members().contains(Slot::new(leader)));
    Ok(())
}

#[test]
fn a_joint_configuration_that_is_not_left_is_detected() {
    assert_eq!(settled_from_joint::<RaftOnly>(), Ok(()));
    use_lie::<RaftOnly, StaysInJointConfiguration>();
    let caught = settled_from_joint::<Liar<RaftOnly>>().expect_err("the violation is detected");
    assert_eq!(caught.oracle, "V8", "{caught}");
}
