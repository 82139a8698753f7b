//! Lies that violate a guarantee during the faults: C3, D1, E1, L, Q2, Q4, Q5, R8, R12.

use super::liar::{Liar, Lie, use_lie};
use super::{Honest, RaftOnly, assert_caught, calm, plan, report};
use crate::swarm::action::Act;
use crate::swarm::faults::schedule::Schedule;
use crate::swarm::host::store::{Kept, Task, Trouble};
use crate::swarm::hosted::{Answer, Hosted, Input, Said};
use crate::swarm::options::Options;
use crate::swarm::oracle::Verdict;
use crate::swarm::run::{same, shrink_hosted};
use crate::swarm::workload::{Found, Response, Vault};
use crate::trace::What;
use quorate::client::Reply;
use quorate::replica::{Output, Replica};
use quorate::time::Now;
use quorate::{Outbox, Refused};
use std::cell::Cell;

/// Reports each write as durable at once, before the disk has performed it.
#[derive(Debug, Default)]
struct ReportsDiskEarly;

impl<H: Hosted> Lie<H> for ReportsDiskEarly {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        machine.step(now, input, said)?;
        let persist = |output: &Output| match output {
            Output::Persist { receipt, .. } => Some(*receipt),
            _ => None,
        };
        match said.outputs.iter().rev().find_map(persist) {
            Some(receipt) => machine.step(now, Input::Persisted(receipt), said),
            None => Ok(()),
        }
    }
    fn max_outputs(&self, honest: usize) -> usize {
        honest * 2
    }
}

#[test]
fn a_member_that_does_not_wait_for_its_disk_is_detected() {
    assert_caught::<RaftOnly, ReportsDiskEarly>(calm(), "R8", "but on its disk is");
}

#[test]
fn a_reduced_run_violates_the_same_guarantee() {
    use_lie::<RaftOnly, ReportsDiskEarly>();
    let first = crate::swarm::run::run_hosted::<Liar<RaftOnly>>(3, &plan(1_000));
    let violation = first.violation.expect("the violation is detected");
    let shrunk = shrink_hosted::<Liar<RaftOnly>>(3, &plan(1_000), &violation);
    assert!((1..=20).contains(&shrunk.actions.len()), "{:#?}", shrunk.actions);
    let last = shrunk.trace.moments.last().expect("there is an event log");
    assert_eq!(last.what, What::Violation);
    assert!(last.words.starts_with(violation.oracle), "{}", last.words);
}

/// Produces more outputs than `max_outputs` permits.
#[derive(Debug, Default)]
struct TooManyOutputs;

impl<H: Hosted> Lie<H> for TooManyOutputs {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        machine.step(now, input, said)?;
        while !said.overflowed {
            said.push(Output::Following { leader: None });
        }
        Ok(())
    }
}

#[test]
fn a_member_with_too_many_outputs_is_detected() {
    assert_caught::<RaftOnly, TooManyOutputs>(calm(), "Q2", "says too much");
}

/// Refuses an input, and produces an output all the same.
#[derive(Debug, Default)]
struct OutputsOnRefusal;

impl<H: Hosted> Lie<H> for OutputsOnRefusal {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        if let Input::Submit(_) = input {
            said.push(Output::Following { leader: None });
            return Err(Refused::Meaningless);
        }
        machine.step(now, input, said)
    }
}

#[test]
fn a_member_that_refuses_an_input_and_has_outputs_is_detected() {
    assert_caught::<RaftOnly, OutputsOnRefusal>(calm(), "Q2", "and speaks");
}

/// Panics when it is leader and receives a read request.
#[derive(Debug, Default)]
struct Panics;

impl<H: Hosted> Lie<H> for Panics {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        assert!(!(matches!(input, Input::Read) && machine.raft().leads()), "too much");
        machine.step(now, input, said)
    }
}

#[test]
fn a_member_that_panics_is_detected() {
    assert_caught::<RaftOnly, Panics>(calm(), "Q4", "panic: too much");
}

thread_local! {
    static LIVES: Cell<u64> = const { Cell::new(0) };
}

/// Behaves differently in each run, because it depends on a counter outside of its state and
/// inputs.
#[derive(Debug)]
struct NotDeterministic(u64);

impl Default for NotDeterministic {
    fn default() -> Self {
        Self(LIVES.replace(LIVES.get() + 1))
    }
}

impl<H: Hosted> Lie<H> for NotDeterministic {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        self.0 += 1;
        machine.step(now, input, said)?;
        if self.0.is_multiple_of(97) {
            said.outputs.retain(|output| !matches!(output, Output::Send { .. }));
        }
        Ok(())
    }
}

#[test]
fn a_member_that_is_not_deterministic_is_detected() {
    let twice = || [report::<RaftOnly>(calm()), report::<RaftOnly>(calm())];
    let [one, other] = twice();
    assert_eq!(same(&one, &other), Ok(()));
    use_lie::<RaftOnly, NotDeterministic>();
    let moody = || [report::<Liar<RaftOnly>>(calm()), report::<Liar<RaftOnly>>(calm())];
    let [one, other] = moody();
    assert_eq!(same(&one, &other).map_err(|violation| violation.oracle), Err("Q5"));
}

/// Does not find its last write after a restart.
#[derive(Debug, Default)]
struct LosesLastWrite;

impl<H: Hosted> Lie<H> for LosesLastWrite {
    fn found(&self, writes: usize) -> Option<usize> {
        Some(writes.saturating_sub(1))
    }
}

/// Cannot start from its own disk.
#[derive(Debug, Default)]
struct RefusesToStart;

impl<H: Hosted> Lie<H> for RefusesToStart {
    fn found(&self, writes: usize) -> Option<usize> {
        (writes == 0).then_some(0)
    }
}

/// Restarts all members.
fn restart_all<L: Lie<RaftOnly> + Default + 'static>() -> Verdict {
    use_lie::<RaftOnly, L>();
    let mut schedule = Schedule::<Liar<RaftOnly>>::new(1, calm());
    schedule.run(u64::MAX, 1_000, |_| false)?;
    for slot in 0..3 {
        schedule.act(Act::Crash(slot, Kept::None), None, slot)?;
        schedule.act(Act::Start(slot), None, slot)?;
    }
    Ok(())
}

#[test]
fn a_member_that_lost_a_write_is_detected_after_a_restart() {
    assert_eq!(restart_all::<Honest>(), Ok(()));
    let [forgot, lost] = [restart_all::<LosesLastWrite>(), restart_all::<RefusesToStart>()];
    let [forgot, lost] =
        [forgot, lost].map(|verdict| verdict.expect_err("the violation is detected"));
    assert!(forgot.oracle == "D1" && forgot.what.contains("came back"), "{forgot}");
    assert!(lost.oracle == "D1" && lost.what.contains("cannot go on"), "{lost}");
}

#[test]
fn only_a_damaged_disk_may_refuse_to_open() {
    let back = |rots: bool| {
        let mut schedule = Schedule::<RaftOnly>::new(1, calm());
        schedule.run(u64::MAX, 1_000, |group| !group.members[0].store.tasks.is_empty())?;
        let store = &mut schedule.world.members[0].store;
        let Some(Task::Write { record, .. }) = store.tasks.front_mut() else {
            panic!("a write is pending");
        };
        *record = vec![0xff; 3];
        schedule.act(Act::Disk(0, u8::MAX, Trouble::None), None, 0)?;
        schedule.act(Act::Mark(0), None, 0)?;
        schedule.act(Act::Crash(0, Kept::All), None, 0)?;
        for seed in 0..if rots { 20 } else { 0 } {
            schedule.act(Act::Rot(0, seed), None, 0)?;
        }
        schedule.act(Act::Start(0), None, 0)
    };
    let violation = back(false).expect_err("the disk is not damaged");
    assert!(violation.oracle == "D1" && violation.what.contains("is sound"), "{violation}");
    assert_eq!(back(true), Ok(()));
}

/// Stores a snapshot without its last byte.
#[derive(Debug, Default)]
struct TruncatesSnapshots;

impl<H: Hosted> Lie<H> for TruncatesSnapshots {
    fn bytes_of<'a>(&self, honest: &'a [u8]) -> &'a [u8] {
        &honest[..honest.len() - 1]
    }
}

#[test]
fn a_snapshot_that_differs_from_the_state_is_detected() {
    assert_caught::<Replica<Vault>, TruncatesSnapshots>(
        calm(),
        "R12",
        "is not what the log comes to",
    );
}

/// Sends clients the opposite of the real response.
#[derive(Debug, Default)]
struct InvertsResponses;

impl<H: Hosted> Lie<H> for InvertsResponses {
    fn reply(&self, honest: Reply<Answer>) -> Reply<Answer> {
        match honest {
            Reply::Done(Answer::Response(Response::Taken(taken))) => {
                Reply::Done(Answer::Response(Response::Taken(!taken)))
            }
            other => other,
        }
    }
}

#[test]
fn a_wrong_response_to_a_command_is_detected() {
    assert_caught::<Replica<Vault>, InvertsResponses>(calm(), "E1", "is answered");
}

/// Answers every read as if the register were empty.
#[derive(Debug, Default)]
struct ReadsEmptyRegisters;

impl<H: Hosted> Lie<H> for ReadsEmptyRegisters {
    fn find(&self, honest: Found) -> Found {
        match honest {
            Found::Register(_) => Found::Register(0),
            other => other,
        }
    }
}

#[test]
fn a_read_of_an_old_value_is_detected() {
    let options = Options { leasing: 0, keys: 1, ..calm() };
    assert_caught::<Replica<Vault>, ReadsEmptyRegisters>(options, "L", "no order explains");
}

/// Answers every query as if no client held the lease.
#[derive(Debug, Default)]
struct DeniesLeases;

impl<H: Hosted> Lie<H> for DeniesLeases {
    fn find(&self, honest: Found) -> Found {
        match honest {
            Found::Lease(_) => Found::Lease(false),
            other => other,
        }
    }
}

#[test]
fn a_wrong_reply_about_a_lease_is_detected() {
    let options = Options { leasing: 100, ..calm() };
    assert_eq!(report::<Replica<Vault>>(options.clone()).violation, None);
    assert_caught::<Replica<Vault>, DeniesLeases>(
        options,
        "R11",
        "held: false, and in the log it is true",
    );
}

#[test]
fn timestamps_ahead_of_every_clock_that_the_oracle_knows_are_detected() {
    let after_wrong_clocks = |is_forgotten: bool| {
        let mut schedule = Schedule::<Replica<Vault>>::new(1, calm());
        schedule.world.members.iter_mut().for_each(|it| it.clocks.ahead = 1_200_000_000);
        schedule.run(u64::MAX, 1_000, |_| false).expect("no violation");
        schedule.world.members.iter_mut().for_each(|it| it.clocks.ahead = 0);
        if is_forgotten {
            schedule.world.lead = quorate::time::Span::ZERO;
        }
        schedule.run(u64::MAX, 2_000, |_| false).map_err(|violation| violation.oracle)
    };
    assert_eq!(after_wrong_clocks(false), Ok(()));
    assert_eq!(after_wrong_clocks(true), Err("C3"));
}
