//! Runs one seed: first with faults, then without them, and reports the result.

use super::action::Action;
use super::counts::Counts;
use super::coverage::{Mark, Marks};
use super::faults::schedule::Schedule;
use super::host::raft_only::RaftOnly;
use super::hosted::Hosted;
use super::options::{Network, Options, calm};
use super::oracle::{Verdict, Violation, ensure};
use super::shrink::{Reduced, Shrunk, shrink as shrink_actions};
use super::states::Mismatch;
use super::workload::Vault;
use crate::trace::Trace;
use quorate::replica::Replica;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The machine under test.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Machine {
    /// Raft alone, under a host that stores the payloads.
    Raft,
    /// The replica, with leases, registers and clients.
    Replica,
}

/// The kind of run. The seed chooses everything else.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Plan {
    /// The machine under test.
    pub machine: Machine,
    /// The faults end after this number of events.
    pub events: u64,
    /// Whether members that lost their disk restart under their old identity. That breaks Raft, and
    /// the oracles must report it.
    pub amnesia: bool,
    /// Whether to simulate an hour with no faults except those of the network itself. Exactly one
    /// leader must be elected in that hour.
    pub calm: bool,
    /// The network between the members. None: the seed chooses it.
    pub network: Option<Network>,
    /// Whether the report contains every action and the event log.
    pub is_told: bool,
}

impl Default for Plan {
    /// The defaults of `quorate sim run`: a replica.
    fn default() -> Self {
        let (machine, network) = (Machine::Replica, None);
        let (amnesia, calm, is_told) = (false, false, false);
        Self { machine, events: 20_000, amnesia, calm, network, is_told }
    }
}

impl Plan {
    /// The options that the seed draws, changed as the plan requires.
    pub(super) fn options(&self, seed: u64) -> Options {
        if self.calm {
            let (members, load, leasing) = (3 + seed % 2 * 2, 2_000_000, 0);
            let network = self.network.unwrap_or(Network::Lan);
            return network.under(Options { members, load, leasing, ..calm() });
        }
        let options = Options::on(seed, self.network).with_roster(self.machine == Machine::Replica);
        if !self.amnesia {
            return options;
        }
        Options { amnesia: 30, crash: 8 * options.timeout, ..options }
    }
}

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The options of the run.
    pub options: Options,
    /// The first violated guarantee, if any.
    pub violation: Option<Violation>,
    /// Totals of elections, crashes, commits and other events.
    pub counts: Counts,
    /// Which marks were hit, and how often.
    pub marks: Marks,
    /// A hash of all inputs and outputs of the machines. Two equal runs have equal hashes.
    pub hash: u64,
    /// The simulated time that the run took, in microseconds.
    pub span: u64,
    /// Every action, if `Plan::is_told` is set.
    pub actions: Vec<Action>,
    /// How many of the actions happened before the faults ended.
    pub faulty: usize,
    /// The event log, if `Plan::is_told` is set.
    pub trace: Option<Trace>,
}

/// The length of a calm run.
const HOUR: u64 = 3_600_000_000;

/// Runs a seed.
///
/// Every 64th seed runs twice, to check that the result depends on nothing but the seed.
pub fn run(seed: u64, plan: &Plan) -> Report {
    let once = || match plan.machine {
        Machine::Raft => run_hosted::<RaftOnly>(seed, plan),
        Machine::Replica => run_hosted::<Replica<Vault>>(seed, plan),
    };
    let mut report = once();
    if seed.is_multiple_of(TWICE) && !plan.is_told && report.violation.is_none() {
        report.violation = same(&report, &once()).err();
    }
    report
}

/// Every seed that is a multiple of this number runs twice.
const TWICE: u64 = 64;

/// Checks that two runs of a seed had the same result.
pub(super) fn same(one: &Report, other: &Report) -> Verdict {
    let (first, second) = ((one.hash, one.counts.events), (other.hash, other.counts.events));
    ensure(first == second, "Q5", || {
        format!("the seed was run twice, and was {first:x?} and then {second:x?}")
    })
}

/// Runs a seed with any machine that implements [`Hosted`].
pub fn run_hosted<H: Hosted>(seed: u64, plan: &Plan) -> Report {
    run_with::<H>(seed, plan.options(seed), plan)
}

pub(super) fn run_with<H: Hosted>(seed: u64, options: Options, plan: &Plan) -> Report {
    run_checked::<H>(seed, options, plan).0
}

/// Also returns what is wrong with a state of the user's state machine, if that is the violation.
pub(super) fn run_checked<H: Hosted>(
    seed: u64,
    options: Options,
    plan: &Plan,
) -> (Report, Option<Mismatch>) {
    let mut schedule = Schedule::<H>::new(seed, options.clone());
    if plan.is_told {
        schedule.actions = Some(Vec::new());
        schedule.world.trace = Some(Trace {
            title: format!("seed {seed}: {options}"),
            lanes: lanes_of(&schedule.world),
            moments: Vec::new(),
        });
    }
    let _quiet = super::panic_hook::Quiet::begin();
    let mut faulty = None;
    let verdict = caught(|| {
        // A group whose members are all lost produces no more events.
        let is_gone =
            |world: &super::group::SimulatedGroup<H>| world.members.iter().all(|m| m.is_lost);
        if plan.calm {
            schedule.run(HOUR, u64::MAX, is_gone)?;
            let elections = schedule.world.counts.elections;
            let what = || format!("{elections} leaders were elected in an hour without a fault");
            ensure(elections == 1, "V4", what)?;
        } else {
            schedule.run(u64::MAX, plan.events, is_gone)?;
        }
        faulty = schedule.actions.as_ref().map(Vec::len);
        schedule.settle()?;
        let undecided = super::oracle::linear::check(&schedule.world.processes)?;
        (0..undecided).for_each(|_| schedule.world.marks.hit(Mark::Undecided));
        Ok(())
    });
    let violation = verdict.err();
    let world = &mut schedule.world;
    let mismatch = world.mismatch.take();
    let report = Report {
        seed,
        options,
        violation,
        counts: world.counts,
        marks: world.marks(),
        hash: world.hash,
        span: world.now(),
        trace: world.trace.take(),
        faulty: faulty.or(schedule.actions.as_ref().map(Vec::len)).unwrap_or(0),
        actions: schedule.actions.take().unwrap_or_default(),
    };
    (report, mismatch)
}

/// The names of the lanes in the event log: the members, then the clients.
pub(super) fn lanes_of<H: Hosted>(world: &super::group::SimulatedGroup<H>) -> Vec<String> {
    let members = (0..world.members.len()).map(|slot| format!("n{slot}"));
    let clients = (0..world.processes.len()).map(|client| format!("c{client}"));
    members.chain(clients).collect()
}

/// Searches for a short run that violates the same guarantee. The search starts from the run of the
/// seed and from short runs of other seeds, and leaves out the actions that are not needed.
pub fn shrink(seed: u64, plan: &Plan, violation: &Violation) -> Shrunk {
    match plan.machine {
        Machine::Raft => shrink_hosted::<RaftOnly>(seed, plan, violation),
        Machine::Replica => shrink_hosted::<Replica<Vault>>(seed, plan, violation),
    }
}

/// Limits of the search in other seeds: the total number of events, the numbers of events after
/// which the faults of a run end, and the number of failing runs that suffices.
const NEARBY: u64 = 20_000_000;
const LENGTHS: [u64; 4] = [60, 150, 500, 2_000];
const ENOUGH: usize = 30;

/// How many failing runs are reduced at most, and the number of events at which the reduction is
/// good enough.
const CANDIDATES: usize = 4;
const SHORT: u64 = 20;

/// Like [`shrink`], for any machine that implements [`Hosted`].
pub fn shrink_hosted<H: Hosted>(seed: u64, plan: &Plan, violation: &Violation) -> Shrunk {
    reduce::<H>(seed, plan, violation).run
}

/// The same, with what the short run violates.
pub(super) fn reduce<H: Hosted>(seed: u64, plan: &Plan, violation: &Violation) -> Reduced {
    let of_seed = plan.options(seed);
    let mut found = vec![run_with::<H>(seed, of_seed.clone(), &Plan { is_told: true, ..*plan })];
    let (mut near, mut events) = (seed, 0);
    while events < NEARBY && found.len() < ENOUGH {
        near = super::hash::fold(near, &seed.max(1)); // The hash of zeros is zero.
        let drawn = if near & 16 == 0 { of_seed.clone() } else { plan.options(near) };
        let options = small_group(near, drawn);
        let length = LENGTHS[(near >> 5) as usize % LENGTHS.len()];
        let short = Plan { events: length.min(plan.events), is_told: false, ..*plan };
        let report = run_with::<H>(near, options.clone(), &short);
        events += report.counts.events;
        if report.violation.is_some_and(|other| other.oracle == violation.oracle) {
            found.push(run_with::<H>(near, options, &Plan { is_told: true, ..short }));
        }
    }
    found.sort_by_key(|report| report.faulty);
    let _quiet = super::panic_hook::Quiet::begin();
    let short = found.iter().filter_map(|Report { seed, options, actions, faulty, .. }| {
        shrink_actions::<H>((*seed, options), violation.oracle, (actions, *faulty))
    });
    let (mut best, mut tried) = (None::<Reduced>, 0);
    for reduced in short {
        tried += 1;
        best = best.filter(|best| best.run.events <= reduced.run.events).or(Some(reduced));
        if tried == CANDIDATES || best.as_ref().is_some_and(|best| best.run.events <= SHORT) {
            break;
        }
    }
    // If no failing run can be replayed from its actions, return the run of the seed as it is.
    let whole = found.into_iter().find(|report| report.seed == seed);
    best.or_else(|| whole.map(Reduced::whole)).unwrap_or_default()
}

/// Changes options to a group of at most three voters with correct clocks. Half of the seeds also
/// get small logs and large batches, so that log compaction and snapshots happen earlier.
fn small_group(seed: u64, drawn: Options) -> Options {
    let spare = drawn.spare.min(2);
    let members = 1 + seed % 3 + spare;
    let options = Options { members, spare, wild: 0, clockless: 0, ..drawn };
    if seed & 8 == 0 {
        return options;
    }
    Options { entries: 16, runs: 4, batch: 8, window: 16, chunk: 1_000, ..options }
}

/// Calls a function, and returns a panic of a machine as a violation.
pub(crate) fn caught(call: impl FnOnce() -> Verdict) -> Verdict {
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
        let what = format!("panic: {}", words_of(&*panic));
        Err(Violation { oracle: "Q4", what })
    })
}

/// The message of a panic.
pub(super) fn words_of(panic: &(dyn std::any::Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("without words")
}
