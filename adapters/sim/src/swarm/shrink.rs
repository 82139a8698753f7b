//! Reduces a failing run to a short one that violates the same guarantee (Zeller and Hildebrandt,
//! *Simplifying and isolating failure-inducing input*, TSE 2002).
//!
//! The search leaves out parts of the list of actions, large parts first, as long as the guarantee
//! is still violated. Packets are identified by the action that sent them. So the actions that
//! depend on an omitted packet lose their effect too.

use super::action::{Act, Action};
use super::faults::schedule::Schedule;
use super::host::event_log::ALL_LANES;
use super::hosted::Hosted;
use super::options::Options;
use super::script::{Played, Sought, breaks, play};
use super::states::Mismatch;
use crate::trace::Trace;

/// A reduced run.
#[derive(Clone, Debug, Default)]
pub struct Shrunk {
    /// The remaining actions: inputs of machines, disk tasks, clock changes and faults.
    pub actions: Vec<Action>,
    /// How many steps of machines they contain.
    pub events: u64,
    /// The event log of the run.
    pub trace: Trace,
}

/// A reduced run, and what it violates.
#[derive(Debug, Default)]
pub(super) struct Reduced {
    pub(super) run: Shrunk,
    /// What is wrong with a state of the user's state machine, if that is the violation.
    pub(super) mismatch: Option<Mismatch>,
}

impl Reduced {
    /// A run that could not be reduced.
    pub(super) fn whole(report: super::run::Report) -> Self {
        let (events, trace) = (report.counts.events, report.trace.unwrap_or_default());
        Self { run: Shrunk { actions: report.actions, events, trace }, mismatch: None }
    }
}

/// How many actions one search may perform in total. That takes some seconds.
const BUDGET: usize = 16_000_000;

/// The shortest list so far that violates the guarantee, and the rest of the budget.
struct Search<'a> {
    seed: u64,
    options: &'a Options,
    sought: Sought<'a>,
    actions: Vec<Action>,
    left: usize,
}

impl Search<'_> {
    /// Accepts a shorter list if it violates the guarantee too.
    fn try_out<H: Hosted>(&mut self, shorter: Vec<Action>) -> bool {
        // The recovery after the actions takes as long as many actions.
        let cost = shorter.len() + if matches!(self.sought, Sought::After(_)) { 6_000 } else { 50 };
        self.left = self.left.saturating_sub(cost);
        match breaks::<H>((self.seed, self.options), &shorter, self.sought) {
            Some(end) => {
                self.actions = shorter;
                self.actions.truncate(end);
                true
            }
            None => false,
        }
    }

    /// Leaves out all actions of one kind.
    fn without<H: Hosted>(&mut self, is_of_a_kind: impl Fn(&Act) -> bool) {
        let kept: Vec<_> =
            self.actions.iter().filter(|action| !is_of_a_kind(&action.act)).cloned().collect();
        if kept.len() < self.actions.len() {
            self.try_out::<H>(kept);
        }
    }

    /// Leaves out parts of this length, from the end to the beginning.
    fn in_pieces<H: Hosted>(&mut self, length: usize) -> bool {
        let before = self.actions.len();
        let mut end = self.actions.len();
        while end > 0 && self.left > 0 {
            end = end.min(self.actions.len());
            let start = end.saturating_sub(length);
            let mut shorter = self.actions[..start].to_vec();
            shorter.extend_from_slice(&self.actions[end..]);
            self.try_out::<H>(shorter);
            end = start;
        }
        self.actions.len() < before
    }

    /// Leaves out the kinds of actions that few bugs need, and then whole members and clients.
    fn by_kinds<H: Hosted>(&mut self) {
        self.without::<H>(|act| {
            matches!(act, Act::Corrupt(..) | Act::Mark(_) | Act::Rate(..) | Act::Unreachable(..))
        });
        self.without::<H>(|act| matches!(act, Act::Step(..) | Act::Freeze(..)));
        self.without::<H>(|act| {
            matches!(act, Act::Rot(..) | Act::Lose(_) | Act::Forget(_) | Act::StepDown(_))
        });
        self.without::<H>(|act| matches!(act, Act::Transfer(..) | Act::Suspect(..)));
        self.without::<H>(|act| matches!(act, Act::Change(..)));
        self.without::<H>(|act| matches!(act, Act::Read(_)));
        for lane in 0..16 {
            self.without::<H>(|act| is_in_lane(act, lane));
        }
    }

    /// Leaves out two actions at a time, such as a request and its answer.
    fn in_pairs<H: Hosted>(&mut self) -> bool {
        let before = self.actions.len();
        let mut first = 0;
        while first < self.actions.len() && self.left > 0 {
            let mut second = first + 1;
            while second < self.actions.len() && self.left > 0 {
                let mut shorter = self.actions.clone();
                shorter.remove(second);
                shorter.remove(first);
                if !self.try_out::<H>(shorter) {
                    second += 1;
                }
            }
            first += 1;
        }
        self.actions.len() < before
    }

    /// Leaves out the crashes between two outputs where they are not needed.
    fn plainly<H: Hosted>(&mut self) {
        for place in 0..self.actions.len() {
            if self.left == 0 || place >= self.actions.len() {
                return;
            }
            if self.actions[place].cut.is_some() {
                let mut plainer = self.actions.clone();
                plainer[place].cut = None;
                self.try_out::<H>(plainer);
            }
        }
    }

    /// The result, with its event log.
    fn tell<H: Hosted>(self, oracle: &str, of: usize) -> Reduced {
        let Search { seed, options, sought, actions, .. } = self;
        let mut group = Schedule::<H>::group_of(seed, options);
        let lanes = super::run::lanes_of(&group);
        let left = actions.len();
        let title = format!("seed {seed} violates {oracle}: {left} of {of} actions. {options}");
        group.trace = Some(Trace { title, lanes, moments: Vec::new() });
        let Played { mut group, violation, events, .. } =
            play(group, (seed, options), &actions, sought);
        if let Some(violation) = violation {
            group.tell(ALL_LANES, crate::trace::What::Violation, || violation.to_string());
        }
        let trace = group.trace.take().unwrap_or_default();
        Reduced { run: Shrunk { actions, events, trace }, mismatch: group.mismatch.take() }
    }
}

/// Longer lists are not tried in pairs.
const PAIRS: usize = 300;

/// Packets that were in transit when the faults ended arrive within this number of actions. Without
/// them, the group may recover where it did not.
const ARRIVING: usize = 300;

/// Reduces a failing run. The first `faulty` of its actions happened before the faults ended.
/// Returns `None` if a replay of the actions does not violate the guarantee.
pub(super) fn shrink<H: Hosted>(
    (seed, options): (u64, &Options),
    oracle: &str,
    (actions, faulty): (&[Action], usize),
) -> Option<Reduced> {
    let sought = Sought::of(oracle);
    let mut search = Search { seed, options, sought, actions: Vec::new(), left: BUDGET };
    let upto = |end: usize| actions[..end.min(actions.len())].to_vec();
    if !search.try_out::<H>(upto(faulty)) && !search.try_out::<H>(upto(faulty + ARRIVING)) {
        return None;
    }
    search.by_kinds::<H>();
    let mut length = search.actions.len().next_power_of_two() / 2;
    while search.left > 0 && length > 0 {
        let shrank = search.in_pieces::<H>(length);
        // After single actions were left out, others may have become unnecessary.
        if length > 1 || !shrank {
            length = if length > 64 { length / 4 } else { length / 2 };
        }
    }
    let mut goes_on = search.actions.len() <= PAIRS;
    while goes_on && search.left > 0 {
        goes_on = search.in_pairs::<H>() && search.in_pieces::<H>(1);
    }
    search.plainly::<H>();
    Some(search.tell::<H>(oracle, actions.len()))
}

pub(super) const fn is_in_lane(act: &Act, lane: u8) -> bool {
    match *act {
        Act::Deliver(id) | Act::Corrupt(id, _) => id.to == lane,
        Act::Tick(of)
        | Act::Disk(of, ..)
        | Act::Confirm(of)
        | Act::Propose(of, _)
        | Act::Read(of)
        | Act::Suspect(of, _)
        | Act::StepDown(of)
        | Act::Transfer(of, _)
        | Act::Change(of, _)
        | Act::Admit(of, _)
        | Act::Dismiss(of, _)
        | Act::Mark(of)
        | Act::Call(of, _)
        | Act::Unreachable(of, _)
        | Act::Crash(of, _)
        | Act::Start(of)
        | Act::Rot(of, _)
        | Act::Lose(of)
        | Act::Forget(of)
        | Act::Step(of, _)
        | Act::Freeze(of, _)
        | Act::Rate(of, _) => of == lane,
    }
}
