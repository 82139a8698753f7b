//! `quorate sim run` for the machines whose runs are not shortened: `node`, `group`, `partition`, `member`, `pbft` and
//! `council`.

use super::run::{Machine, Run, cpu_seconds};
use crate::output::report;
use crate::threads::at_once;
use quorate::__private::sandbox::Families;
use quorate_sim::__private::{run_member_with, run_nodes_with};
use quorate_sim::byzantine::hosted;
use quorate_sim::{byzantine, hybrid, member, nodes, partition};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Instant;

/// The result of a run.
trait Report: Send + Sized {
    /// Counts situations.
    type Marks: Default;

    fn seed(&self) -> u64;
    /// The events, the hash of the run, and its simulated time in microseconds.
    fn sums(&self) -> (u64, u64, u64);
    fn add_marks(&self, to: &mut Self::Marks);
    fn lines(marks: &Self::Marks, machine: Machine) -> String;
    fn story(&self) -> Option<&str>;
    /// The violated guarantee: its name, and what happened.
    fn violation(&self) -> Option<(&str, String)>;
    /// What the last line says about the kinds of these runs.
    fn kinds(_all: &[Self]) -> String {
        String::new()
    }
}

impl Report for nodes::Report {
    type Marks = nodes::marks::Marks;

    fn seed(&self) -> u64 {
        self.seed
    }
    fn sums(&self) -> (u64, u64, u64) {
        (self.events, self.hash, self.span)
    }
    fn add_marks(&self, to: &mut Self::Marks) {
        to.add(&self.marks);
    }
    fn lines(marks: &Self::Marks, _: Machine) -> String {
        marks.lines()
    }
    fn story(&self) -> Option<&str> {
        self.story.as_deref()
    }
    fn violation(&self) -> Option<(&str, String)> {
        self.violation.as_ref().map(|it| (it.oracle, format!("{it}\nkind        {}", self.kind)))
    }
    fn kinds(all: &[Self]) -> String {
        let count = |kind| all.iter().filter(|it| it.kind == kind).count();
        nodes::Kind::ALL.iter().map(|kind| format!(" {kind}={}", count(*kind))).collect()
    }
}

impl Report for partition::Report {
    type Marks = partition::marks::Marks;

    fn seed(&self) -> u64 {
        self.seed
    }
    fn sums(&self) -> (u64, u64, u64) {
        (self.events, self.hash, self.span)
    }
    fn add_marks(&self, to: &mut Self::Marks) {
        to.add(&self.marks);
    }
    fn lines(marks: &Self::Marks, _: Machine) -> String {
        marks.lines()
    }
    fn story(&self) -> Option<&str> {
        self.story.as_deref()
    }
    fn violation(&self) -> Option<(&str, String)> {
        let violation = self.violation.as_ref()?;
        Some((violation.oracle, format!("{violation}\n{} members", self.members)))
    }
}

impl Report for member::Report {
    type Marks = member::Marks;

    fn seed(&self) -> u64 {
        self.seed
    }
    fn sums(&self) -> (u64, u64, u64) {
        (self.events, self.hash, self.span)
    }
    fn add_marks(&self, to: &mut Self::Marks) {
        to.add(&self.marks);
    }
    fn lines(marks: &Self::Marks, _: Machine) -> String {
        marks.lines()
    }
    fn story(&self) -> Option<&str> {
        self.story.as_deref()
    }
    fn violation(&self) -> Option<(&str, String)> {
        self.violation.as_ref().map(|(name, what)| (*name, format!("{name}: {what}")))
    }
}

impl Report for hybrid::Report {
    type Marks = hybrid::marks::Marks;

    fn seed(&self) -> u64 {
        self.seed
    }
    fn sums(&self) -> (u64, u64, u64) {
        (self.events, self.hash, self.span)
    }
    fn add_marks(&self, to: &mut Self::Marks) {
        to.add(&self.marks);
    }
    fn lines(marks: &Self::Marks, _: Machine) -> String {
        marks.lines()
    }
    fn story(&self) -> Option<&str> {
        self.story.as_deref()
    }
    fn violation(&self) -> Option<(&str, String)> {
        let violation = self.violation.as_ref()?;
        let (members, liars) = (self.members, self.liars);
        Some((violation.oracle, format!("{violation}\n{members} members, {liars} liars")))
    }
}

impl Report for byzantine::Report {
    type Marks = byzantine::marks::Marks;

    fn seed(&self) -> u64 {
        self.seed
    }
    fn sums(&self) -> (u64, u64, u64) {
        (self.events, self.hash, self.span)
    }
    fn add_marks(&self, to: &mut Self::Marks) {
        to.add(&self.marks);
    }
    fn lines(marks: &Self::Marks, machine: Machine) -> String {
        marks.lines(if machine == Machine::Council { &hosted::NEVER } else { &[] })
    }
    fn story(&self) -> Option<&str> {
        self.story.as_deref()
    }
    fn violation(&self) -> Option<(&str, String)> {
        let broken = self.broken.as_ref()?;
        Some((broken.promise, format!("{broken}\noptions     {:?}", self.options)))
    }
}

/// Runs the seeds of a machine, several at a time. The last line that it prints is the result.
pub(super) fn run(asked: &Run) -> ExitCode {
    let families = asked.faults.unwrap_or(Families::NONE);
    match asked.machine {
        Machine::Node if asked.lifetime => run_with(asked, |seed, story| {
            let kinds = nodes::Kind::REPLACEABLE;
            let kind = asked.kind.unwrap_or(kinds[(seed % kinds.len() as u64) as usize]);
            nodes::run_lifetime(seed, kind, asked.replacements, story)
        }),
        Machine::Node => run_with(asked, |seed, story| {
            run_nodes_with(families, seed, asked.kind.unwrap_or(nodes::Kind::of(seed)), story)
        }),
        Machine::Partition => run_with(asked, partition::run),
        Machine::Member => {
            run_with(asked, |seed, story| run_member_with(families, seed, asked.liars, story))
        }
        Machine::Group => run_with(asked, |seed, story| match asked.members {
            Some(members) => hybrid::run_among(seed, members, asked.liars, story),
            None => hybrid::run(seed, asked.liars, story),
        }),
        Machine::Council => run_with(asked, |seed, story| hosted::run(seed, asked.liars, story)),
        Machine::Pbft | Machine::Raft | Machine::Replica => {
            run_with(asked, |seed, story| byzantine::run(seed, asked.liars, story))
        }
    }
}

fn run_with<R: Report>(asked: &Run, run: impl Fn(u64, bool) -> R + Sync) -> ExitCode {
    let start = Instant::now();
    let all = run_all(asked, |seed| run(seed, asked.story));
    let failed = all.iter().find_map(|it| Some((it.seed(), it.violation()?)));
    if let Some((seed, (oracle, what))) = failed {
        tell_failure(asked, seed, oracle, &what, run(seed, true).story().unwrap_or_default());
        return ExitCode::from(1);
    }
    let (mut events, mut hash, mut span, mut marks) = (0, 0_u64, 0, R::Marks::default());
    for report in &all {
        report.story().into_iter().for_each(|it| report!("{it}"));
        let sums = report.sums();
        (events, hash, span) = (events + sums.0, hash.wrapping_add(sums.1), span + sums.2);
        report.add_marks(&mut marks);
    }
    let seconds = start.elapsed().as_secs_f64();
    let cpu = cpu_seconds().unwrap_or(seconds);
    report!("machine     {}", asked.machine.name());
    report!("simulated   {:.1} hours", span as f64 / 3.6e9);
    report!("events      {events} ({:.0} per CPU-second)", events as f64 / cpu);
    report!("cpu={cpu:.2} seconds, {seconds:.2} by the clock");
    report!("{}", R::lines(&marks, asked.machine));
    report!("sim: ok seeds={} events={events} hash={hash:016x}{}", all.len(), R::kinds(&all));
    ExitCode::SUCCESS
}

/// Reports a violated guarantee, and writes the event log of that run.
fn tell_failure(asked: &Run, seed: u64, oracle: &str, what: &str, story: &str) {
    let machine = asked.machine.name();
    report!("seed {seed}: {what}");
    let path = asked.out.join(format!("{machine}-{seed}.txt"));
    let written = std::fs::create_dir_all(&asked.out).and_then(|()| std::fs::write(&path, story));
    match written {
        Ok(()) => report!("written     {}", path.display()),
        Err(error) => report!("the event log could not be written: {error}"),
    }
    let flag = asked.liars.map_or(String::new(), |liars| format!(" --liars {liars}"));
    let flag = flag + &asked.members.map_or(String::new(), |it| format!(" --members {it}"));
    let flag = flag + &asked.kind.map_or(String::new(), |it| format!(" --kind {it}"));
    let flag = flag + &asked.faults.map_or(String::new(), |it| format!(" --faults {it}"));
    let flag = flag + if asked.lifetime { " --lifetime" } else { "" };
    let flag =
        flag + &asked.replacements.map_or(String::new(), |it| format!(" --replacements {it}"));
    let end = seed + 1;
    let replay = format!("quorate sim run --machine {machine} --seeds {seed}..{end}{flag}");
    report!("sim: failed seed={seed} oracle={oracle} replay: {replay}");
}

/// Runs the seeds on several threads, until one fails. The reports are in the order of their seeds.
fn run_all<R: Report>(asked: &Run, run: impl Fn(u64) -> R + Sync) -> Vec<R> {
    let (next, stop) = (AtomicU64::new(asked.seeds.0), AtomicBool::new(false));
    let work = |_| {
        let mut done = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= asked.seeds.1 {
                break;
            }
            let report = run(seed);
            stop.fetch_or(report.violation().is_some(), Ordering::Relaxed);
            done.push(report);
        }
        done
    };
    let processors = thread::available_parallelism().map_or(1, usize::from);
    let jobs = asked.jobs.unwrap_or(processors).clamp(1, 64);
    let mut all: Vec<_> = at_once(jobs, work).into_iter().flatten().flatten().collect();
    all.sort_by_key(R::seed);
    all
}
