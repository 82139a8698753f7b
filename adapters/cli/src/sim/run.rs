//! `quorate sim run`: runs groups from seeds, with all checks on.

use crate::output::report;
use crate::threads::boxed;
use crate::verdict::{Failure, conclude};
use clap::{Args, ValueEnum};
use quorate::__private::sandbox::{Families, Family};
use quorate_sim::nodes::Kind;
use quorate_sim::swarm::Shrunk;
use quorate_sim::swarm::counts::Counts;
use quorate_sim::swarm::marks::{Mark, Marks};
use quorate_sim::swarm::options;
use quorate_sim::swarm::run::{self, Plan, Report};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Instant;

#[derive(Args, Debug)]
pub(crate) struct Run {
    /// The seeds to run, as FIRST..END; END is not included.
    #[arg(long, value_name = "A..B", default_value = "0..200", value_parser = range)]
    pub(super) seeds: (u64, u64),
    /// What to test.
    #[arg(long, value_enum, default_value = "replica")]
    pub(super) machine: Machine,
    /// Inject faults during this many events of a run; after them the group must recover [default: 20000].
    #[arg(long, value_name = "N")]
    events: Option<u64>,
    /// How many seeds to run at the same time, 1 to 64 [default: the number of processors].
    #[arg(long, value_name = "N")]
    pub(super) jobs: Option<usize>,
    /// The directory for the event log and the diagram of a failing run.
    #[arg(long, value_name = "DIR", default_value = "sim-failures")]
    pub(super) out: std::path::PathBuf,
    /// Report a failing run as it is, without a search for a shorter run that fails too.
    #[arg(long)]
    no_shrink: bool,
    /// Let members that lost their disk restart under their old identity. That breaks Raft, and the run must
    /// fail.
    #[arg(long)]
    amnesia: bool,
    /// Simulate an hour without faults, in which exactly one leader must be elected.
    #[arg(long, conflicts_with = "amnesia")]
    calm: bool,
    /// The network between the members [default: each seed chooses one].
    #[arg(long, value_enum)]
    network: Option<Network>,
    /// Print every event of the runs; useful with a single seed.
    #[arg(long)]
    pub(super) story: bool,
    /// With --machine pbft, council, group or member: how many members are Byzantine [default: up to as many as the group tolerates].
    #[arg(long, value_name = "N")]
    pub(super) liars: Option<usize>,
    /// With --machine group: how many members the group begins with, 4 to 10 [default: each seed chooses 4 to 7].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(4..=10))]
    pub(super) members: Option<u8>,
    /// With --machine node: the kind of the nodes, which is raft, hybrid, council, cluster or hybrid-cluster [default: the seeds take them in turn].
    #[arg(long, value_parser = kind)]
    pub(super) kind: Option<Kind>,
    /// With --machine node: run a long life, in which nodes are replaced until no founder is left.
    #[arg(long)]
    pub(super) lifetime: bool,
    /// With --lifetime: replace so many nodes, in the smallest group that tolerates a fault [default: each seed chooses 12 to 40].
    #[arg(long, value_name = "N", requires = "lifetime", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(super) replacements: Option<u32>,
    /// With --machine member or node: each seed has one of these families of faults at least. Write names between commas. `all` names those that no run has otherwise.
    #[arg(long, value_name = "NAMES", conflicts_with = "lifetime", value_parser = families)]
    pub(super) faults: Option<Families>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(super) enum Machine {
    /// Raft without a state machine.
    Raft,
    /// Raft with a state machine, leases and clients.
    Replica,
    /// PBFT groups, some of whose members are Byzantine.
    Pbft,
    /// PBFT groups with real signatures, disks and clients.
    Council,
    /// Whole nodes as `quorate serve` runs them, and the mistakes of operators.
    Node,
    /// Groups that order normal commands by Raft and critical ones by PBFT, with Byzantine members.
    Group,
    /// Groups whose members take changes without a quorum, and merge them afterwards.
    Partition,
    /// Whole members of the core over bytes, in all their modes, with Byzantine members.
    Member,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum Network {
    /// Below 1 ms one way; election timeout 150 ms.
    Lan,
    /// 40 to 250 ms one way, 1 % of messages lost; election timeout 1 s.
    Wan,
}

impl Network {
    const fn of(self) -> options::Network {
        match self {
            Self::Lan => options::Network::Lan,
            Self::Wan => options::Network::Wan,
        }
    }

    const fn flag(self) -> &'static str {
        match self {
            Self::Lan => " --network lan",
            Self::Wan => " --network wan",
        }
    }
}

impl Machine {
    /// The machine for a run with crash faults. None if its members can lie.
    const fn of(self) -> Option<run::Machine> {
        match self {
            Self::Raft => Some(run::Machine::Raft),
            Self::Replica => Some(run::Machine::Replica),
            Self::Pbft
            | Self::Council
            | Self::Node
            | Self::Group
            | Self::Partition
            | Self::Member => None,
        }
    }

    /// Whether some of its members can lie.
    const fn has_liars(self) -> bool {
        matches!(self, Self::Pbft | Self::Council | Self::Group | Self::Member)
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::Replica => "replica",
            Self::Pbft => "pbft",
            Self::Council => "council",
            Self::Node => "node",
            Self::Group => "group",
            Self::Partition => "partition",
            Self::Member => "member",
        }
    }
}

fn kind(name: &str) -> Result<Kind, &'static str> {
    Kind::named(name).ok_or("write raft, hybrid, council, cluster or hybrid-cluster")
}

fn families(names: &str) -> Result<Families, String> {
    let known = Family::ALL.map(Family::name).join(", ");
    Families::named(names).ok_or(format!("write `all`, or some of {known}"))
}

pub(super) fn range(text: &str) -> Result<(u64, u64), String> {
    let advice = "write FIRST..END, such as 0..2000";
    let (first, end) = text.split_once("..").ok_or(advice)?;
    let number = |text: &str| text.parse::<u64>().map_err(|_| advice.to_owned());
    let (first, end) = (number(first)?, number(end)?);
    if first < end { Ok((first, end)) } else { Err(advice.to_owned()) }
}

/// The sums over all runs.
#[derive(Default)]
struct Totals {
    seeds: u64,
    counts: Counts,
    marks: Marks,
    span: u64,
    hash: u64,
}

impl Totals {
    fn add(&mut self, report: &Report) {
        self.seeds += 1;
        self.counts.add(&report.counts);
        self.marks.add(&report.marks);
        self.span += report.span;
        // The order in which seeds end must not change the sum.
        self.hash = self.hash.wrapping_add(report.hash);
    }
}

impl Run {
    /// The first option that has no effect on this machine.
    fn unsupported(&self) -> Option<&'static str> {
        if self.members.is_some() && self.machine != Machine::Group {
            return Some("--members");
        }
        if self.kind.is_some() && self.machine != Machine::Node {
            return Some("--kind");
        }
        if self.lifetime && self.machine != Machine::Node {
            return Some("--lifetime");
        }
        if self.faults.is_some() && !matches!(self.machine, Machine::Member | Machine::Node) {
            return Some("--faults");
        }
        let asked = match self.machine {
            Machine::Raft | Machine::Replica => vec![("--liars", self.liars.is_some())],
            Machine::Pbft
            | Machine::Council
            | Machine::Node
            | Machine::Group
            | Machine::Partition
            | Machine::Member => vec![
                ("--liars", !self.machine.has_liars() && self.liars.is_some()),
                ("--events", self.events.is_some()),
                ("--no-shrink", self.no_shrink),
                ("--amnesia", self.amnesia),
                ("--calm", self.calm),
                ("--network", self.network.is_some()),
            ],
        };
        asked.into_iter().find(|it| it.1).map(|it| it.0)
    }

    pub(crate) fn run(self) -> ExitCode {
        if let Some(flag) = self.unsupported() {
            let (machine, advice) = (self.machine.name(), "leave it out");
            let line = format!("{flag} cannot be used with --machine {machine}; {advice}");
            return conclude(Err(Failure::Usage(line)));
        }
        if let Some(kind) = self.kind.filter(|it| self.lifetime && !Kind::REPLACEABLE.contains(it))
        {
            let line = format!(
                "--lifetime replaces nodes, and a {kind} has fixed members; choose another --kind"
            );
            return conclude(Err(Failure::Usage(line)));
        }
        let Some(machine) = self.machine.of() else {
            return super::seeds::run(&self);
        };
        let plan = Plan {
            machine,
            events: self.events.unwrap_or(20_000),
            amnesia: self.amnesia,
            calm: self.calm,
            network: self.network.map(Network::of),
            is_told: self.story,
        };
        let start = Instant::now();
        let (totals, failed) = self.run_all(&plan);
        let seconds = start.elapsed().as_secs_f64();
        if let Some(report) = &failed {
            return self.tell_failure(&plan, report);
        }
        self.tell_totals(machine, &totals, seconds);
        let Totals { seeds, counts, hash, .. } = totals;
        report!("sim: ok seeds={seeds} events={} hash={hash:016x}", counts.events);
        ExitCode::SUCCESS
    }

    /// Runs the seeds, several at a time, until one fails. If several do, returns the report of the lowest.
    fn run_all(&self, plan: &Plan) -> (Totals, Option<Report>) {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let jobs = self.jobs.unwrap_or(processors).clamp(1, 64);
        let (next, stop) = (AtomicU64::new(self.seeds.0), AtomicBool::new(false));
        let (mut totals, mut failed) = (Totals::default(), None::<Report>);
        std::thread::scope(|scope| {
            let (sender, reports) = mpsc::channel();
            for _ in 0..jobs {
                let (sender, next, stop) = (sender.clone(), &next, &stop);
                scope.spawn(boxed(move || {
                    while !stop.load(Ordering::Relaxed) {
                        let seed = next.fetch_add(1, Ordering::Relaxed);
                        if seed >= self.seeds.1 || sender.send(run::run(seed, plan)).is_err() {
                            break;
                        }
                    }
                }));
            }
            drop(sender);
            for report in reports {
                totals.add(&report);
                if let Some(trace) = &report.trace {
                    report!("{trace}");
                }
                let is_first = failed.as_ref().is_none_or(|first| report.seed < first.seed);
                if report.violation.is_some() && is_first {
                    stop.store(true, Ordering::Relaxed);
                    failed = Some(report);
                }
            }
        });
        (totals, failed)
    }

    fn tell_totals(&self, machine: run::Machine, totals: &Totals, seconds: f64) {
        let Totals { counts, span, marks, .. } = totals;
        let cpu = cpu_seconds().unwrap_or(seconds);
        report!("machine     {}", self.machine.name());
        report!("simulated   {:.1} hours", *span as f64 / 3.6e9);
        report!("events      {} ({:.0} per CPU-second)", counts.events, counts.events as f64 / cpu);
        report!("elections   {}", counts.elections);
        report!("crashes     {}", counts.crashes);
        report!("commits     {}", counts.commits);
        report!("syncs       {}", counts.syncs);
        report!("messages    {}", counts.messages);
        report!("answers     {}", counts.answered + counts.ended);
        report!("cpu={cpu:.2} seconds, {seconds:.2} by the clock");
        let (all, unhit) = (Mark::of(machine).count(), marks.unhit(machine).count());
        report!("marks       {} hit of {all}", all - unhit);
        for mark in Mark::of(machine) {
            report!("  {:>10}  {}", marks.count(mark), mark.words());
        }
    }

    fn tell_failure(&self, plan: &Plan, report: &Report) -> ExitCode {
        let Some(violation) = &report.violation else { return ExitCode::SUCCESS };
        let (seed, machine) = (report.seed, self.machine.name());
        report!("seed {seed}: {violation}");
        report!("options     {}", report.options);
        if let Some(cpu) = cpu_seconds() {
            report!("cpu={cpu:.2} seconds");
        }
        // Without faults there is nothing to leave out.
        if !self.no_shrink && !plan.calm {
            self.tell_shrunk(&run::shrink(seed, plan, violation), seed);
        }
        let options = format!(
            " --events {}{}{}{}",
            plan.events,
            if plan.calm { " --calm" } else { "" },
            if plan.amnesia { " --amnesia" } else { "" },
            self.network.map_or("", Network::flag)
        );
        // The playground shows no hour without faults, which has too many events.
        if !plan.calm {
            let options = options.replace(" --", "&").replace(' ', "=");
            report!("playground  playground.html#seed={seed}&machine={machine}{options}");
        }
        let end = seed + 1;
        let replay = format!("quorate sim run --machine {machine} --seeds {seed}..{end}{options}");
        report!("sim: failed seed={seed} oracle={} replay: {replay}", violation.oracle);
        ExitCode::from(1)
    }
}

impl Run {
    /// Writes the event log and the diagram of a shortened run.
    fn tell_shrunk(&self, shrunk: &Shrunk, seed: u64) {
        let name = format!("{}-{seed}", self.machine.name());
        let (story, picture) =
            (self.out.join(format!("{name}.txt")), self.out.join(format!("{name}.html")));
        let written = std::fs::create_dir_all(&self.out)
            .and_then(|()| std::fs::write(&story, shrunk.trace.to_string()))
            .and_then(|()| std::fs::write(&picture, quorate_sim::picture::draw(&shrunk.trace)));
        match written {
            Ok(()) => report!("written     {} and {}", story.display(), picture.display()),
            Err(error) => crate::output::tell(&format!("cannot write the event log: {error}")),
        }
        report!("sim: shrunk events={} actions={}", shrunk.events, shrunk.actions.len());
    }
}

/// The processor time that this process has used, in seconds, on systems with `/proc`.
pub(super) fn cpu_seconds() -> Option<f64> {
    let text = std::fs::read_to_string("/proc/self/stat").ok()?;
    // Fields 14 and 15, in hundredths of a second. They are counted from the end of the process name, which
    // can contain spaces.
    let mut fields = text.rsplit(')').next()?.split_whitespace().skip(11);
    let user: f64 = fields.next()?.parse().ok()?;
    let system: f64 = fields.next()?.parse().ok()?;
    Some((user + system) / 100.0)
}
