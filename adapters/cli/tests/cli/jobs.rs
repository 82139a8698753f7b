//! `lease run`: the command runs only while the lease is held. `tests/workers.sh` has many workers, and a terminal.

use crate::groups::raft;
use crate::program::{command, quorate};
use crate::timely::{timely, until_timely};
use quorate_kit::await_some;
use quorate_kit::processes::{Group, Process, Ran, Signal, patiently, signal};
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{ChildStdout, Command, Stdio};

/// A script that prints the ids of its guardian and of a child. The child has a session of its own, and ignores SIGTERM.
const STUBBORN: &str = "trap 'echo terminated; exit' TERM
    setsid sh -c 'trap \"\" TERM; echo $0 $$; exec sleep 200' $PPID & wait";

fn run(group: &Group, options: &str, script: &str) -> Command {
    let options = patiently(options);
    let mut run = command(&format!("lease run {options} --nodes {} -- sh -c", group.address(1)));
    run.arg(script);
    run
}

/// A `lease run` whose command has printed its first line.
struct Running {
    runner: Process,
    out: BufReader<ChildStdout>,
    first: String,
}

impl Running {
    fn start(run: &mut Command) -> Self {
        let mut runner = Process::start(run.stdout(Stdio::piped()).stderr(Stdio::piped()));
        let mut out = BufReader::new(runner.child.stdout.take().unwrap());
        let mut first = String::new();
        out.read_line(&mut first).unwrap();
        Self { runner, out, first }
    }

    /// Starts a command whose first line begins with a number. `None` if the lease is lost before that line.
    fn start_in_time(run: &mut Command) -> Option<Self> {
        let job = Self::start(run);
        if job.first.starts_with(|it: char| it.is_ascii_digit()) {
            return Some(job);
        }
        let ran = job.end();
        assert_eq!(ran.code, Some(75), "{ran:?}");
        None
    }

    fn number(&self, at: usize) -> u32 {
        self.first.split_whitespace().nth(at).expect("the command has begun").parse().unwrap()
    }

    /// Pauses the runner of [`STUBBORN`]. `None` if the command has ended before the pause.
    fn pause_runner(&self) -> Option<()> {
        let runner = self.runner.id();
        self.runner.signal(Signal::STOP);
        await_some("the pause", || (is_paused(runner) || !runs(runner)).then_some(()));
        timely(runs(self.number(1)), &"the command has ended")
    }

    /// Waits for the runner, and for every process that has its standard output.
    fn end(mut self) -> Ran {
        let code = self.runner.await_end();
        let (mut out, mut err) = (String::new(), String::new());
        self.out.read_to_string(&mut out).unwrap();
        self.runner.child.stderr.take().unwrap().read_to_string(&mut err).unwrap();
        Ran { code, out, err }
    }

    /// Waits for the end of [`STUBBORN`], whose lease is lost. `None` if its shell has not handled SIGTERM within the grace.
    fn end_terminated(self) -> Option<()> {
        let ran = self.end();
        assert_eq!(ran.code, Some(75), "{ran:?}");
        timely(ran.out == "terminated\n", &ran)
    }
}

fn runs(process: u32) -> bool {
    fs::read_to_string(format!("/proc/{process}/stat")).is_ok_and(|it| !it.contains(") Z "))
}

fn is_paused(process: u32) -> bool {
    fs::read_to_string(format!("/proc/{process}/stat")).is_ok_and(|it| it.contains(") T "))
}

/// Releases the lease of a job whose first line begins with its token, and waits for the job's end. `None` if the lease was granted
/// late, or has ended before the release.
fn take_away(group: &Group, scope: &str, job: Running) -> Option<Ran> {
    let released = group.ask(&format!("lease release {scope} --token {}", job.number(0)));
    let ran = job.end();
    timely(released.code == Some(0), &released)?;
    released.done();
    assert_eq!(ran.code, Some(75), "{ran:?}");
    timely(!ran.err.contains("still waiting"), &ran)?;
    Some(ran)
}

/// Lets another holder wait for the lease of [`STUBBORN`], whose runner is paused. The command must have ended when that holder begins.
fn succeed(group: &Group, job: Running) -> Option<()> {
    let acquired = group.ask("lease acquire db --holder bob --for 1h --wait 2m");
    let overlaps = runs(job.number(1));
    job.runner.signal(Signal::CONT);
    assert!(acquired.done().starts_with("db is held by bob") && !overlaps);
    let terminated = job.end_terminated();
    assert!(group.ask("lease get db").done().starts_with("db is held by bob"));
    terminated
}

#[test]
fn a_command_gets_its_lease_and_its_input_and_gives_its_exit_code() {
    let group = raft(1).start();
    let script = "echo $QUORATE_TOKEN $QUORATE_LEASE $QUORATE_HOLDER; read code; exit $code";
    let mut job = Running::start(run(&group, "db --for 1h", script).stdin(Stdio::piped()));
    let [token, "db", holder] = job.first.split_whitespace().collect::<Vec<_>>()[..] else {
        panic!("{:?}", job.end())
    };
    assert!(holder.contains(&format!(":{}:", job.runner.id())), "{holder}");
    assert!(group.ask("lease get db").done().contains(&format!(" with token {token} for ")));
    let line = Ran::of(&mut run(&group, "db --wait 300ms", "echo ran")).failed(1);
    assert!(line.starts_with("db is held by "), "{line}");
    assert!(
        Ran::of(&mut run(&group, "db --no-wait", "echo ran"))
            .failed(69)
            .starts_with("db is held by ")
    );
    assert!(Ran::of(&mut run(&group, "db --wait 0s", "echo ran")).failed(2).contains("--no-wait"));
    job.runner.child.stdin.take().unwrap().write_all(b"7\n").unwrap();
    let ran = job.end();
    assert_eq!((ran.code, ran.err.as_str()), (Some(7), ""));
    assert_eq!(group.ask("lease list").done(), "0 leases\n");

    assert_eq!(Ran::of(&mut run(&group, "db --for 1h --no-wait", "kill -9 $$")).code, Some(137));
    for (program, code) in [("no-such-program", 127), ("/dev/null", 126)] {
        let nodes = patiently(&format!("--nodes {}", group.address(1)));
        let ran = quorate(&format!("lease run db --for 1h {nodes} -- {program}"));
        assert!(ran.failed(code).starts_with(&format!("cannot run {program}: ")));
    }
    assert!(Ran::of(&mut run(&group, "db --grace 5s", "true")).failed(2).contains("--grace"));
    assert!(Ran::of(&mut run(&group, "db --for 25h", "true")).failed(1).contains("duration"));
    assert_eq!(group.ask("lease list").done(), "0 leases\n");
}

#[test]
fn the_default_lease_is_renewed_while_the_command_runs() {
    until_timely(|| {
        let group = raft(1).start();
        let mut run = run(&group, "db", "echo $$; cat; exit 7");
        let mut job = Running::start_in_time(run.stdin(Stdio::piped()))?;
        let events = group.ask("lease watch --for-events 2").done();
        drop(job.runner.child.stdin.take());
        let ran = job.end();
        assert!(matches!(ran.code, Some(7 | 75)), "{ran:?}");
        timely(events.contains("renewed"), &events)?;
        timely(ran.code == Some(7) && ran.err.is_empty(), &ran)
    });
}

#[test]
fn signals_are_forwarded_and_the_lease_is_released_after_the_last_process() {
    let group = raft(1).start();
    let job = Running::start(&mut run(&group, "db --for 1h --grace 1s", STUBBORN));
    let next = format!("test ! -e /proc/{}", job.number(1));
    let mut next = Process::start(&mut run(&group, "db --for 1h --wait 2m", &next));
    job.runner.signal(Signal::TERM);
    assert_eq!(next.await_end(), Some(0));
    assert_eq!(job.end().out, "terminated\n");

    let script = "trap 'exit 9' USR1; echo; sleep 200 & wait";
    let job = Running::start(&mut run(&group, "db --for 1h", script));
    job.runner.signal(Signal::USR1);
    assert_eq!(job.end().code, Some(9));
}

#[test]
fn a_worker_behind_a_shell_may_shut_down_while_the_lease_is_safe() {
    let group = raft(1).start();
    let start = |options, seconds: u32| {
        let worker = format!(
            "finish() {{ trap \"\" TERM; sleep {seconds}; echo finished; exit; }}
            trap finish TERM; echo $QUORATE_TOKEN $PPID; while :; do sleep 0.05; done"
        );
        let script = format!("sh -c '{worker}' 2>&-; echo late");
        let job = Running::start_in_time(&mut run(&group, options, &script))?;
        job.runner.signal(Signal::TERM);
        await_some("the shell's end", || (!runs(job.number(1))).then_some(()));
        Some(job)
    };
    let safe = start("one --for 1h --grace 50ms", 1).expect("the command has begun");
    let lost = until_timely(|| take_away(&group, "two", start("two --for 5s --grace 50ms", 200)?));
    lost.failed(75);
    let ran = safe.end();
    assert_eq!((ran.code, &*ran.out, &*ran.err), (Some(143), "finished\n", ""));
}

#[test]
fn leftover_processes_are_not_ended_in_silence() {
    let group = raft(1).start();
    let line = Ran::of(&mut run(&group, "db --for 1h --grace 50ms", "sleep 200 &")).failed(0);
    assert!(line.contains("left processes behind"), "{line}");
}

#[test]
fn a_command_ends_if_the_runner_or_the_guardian_is_killed() {
    // The killed runner leaves its lease behind, so each attempt needs a new group.
    let group = until_timely(|| {
        let group = raft(1).start();
        let job = Running::start(&mut run(&group, "one --for 1h --grace 1s", STUBBORN));
        job.runner.signal(Signal::KILL);
        await_some("the child's end", || (!runs(job.number(1))).then_some(()));
        let ran = job.end();
        timely(ran.out == "terminated\n", &ran)?;
        Some(group)
    });

    let job = Running::start(&mut run(&group, "two --for 1h", STUBBORN));
    signal(job.number(0), Signal::KILL);
    await_some("the release", || (group.ask("lease get two").code == Some(1)).then_some(()));
    assert!(!runs(job.number(1)));
    assert!(job.end().failed(75).ends_with("the guardian process was killed"));

    let job = Running::start(&mut run(&group, "both --for 1h", "echo $PPID $$; exec sleep 200"));
    job.runner.signal(Signal::STOP);
    signal(job.number(0), Signal::KILL);
    job.runner.signal(Signal::KILL);
    await_some("the command's end", || (!runs(job.number(1))).then_some(()));
    job.end();
}

#[test]
fn a_command_ends_before_the_next_holder_begins_if_the_runner_is_paused() {
    until_timely(|| {
        let group = raft(1).start();
        let job = Running::start_in_time(&mut run(&group, "db --for 4s", STUBBORN))?;
        job.pause_runner()?;
        succeed(&group, job)
    });
}

#[test]
fn a_request_that_hangs_does_not_delay_the_end_of_the_command() {
    until_timely(|| {
        let mut group = raft(1).start();
        let job = Running::start_in_time(&mut run(&group, "db --for 4s --timeout 1h", STUBBORN))?;
        group.pause(1);
        await_some("the child's end", || (!runs(job.number(1))).then_some(()));
        group.resume(1);
        job.end_terminated()
    });
}

#[test]
fn a_command_ends_when_its_lease_is_taken_away() {
    let group = raft(1).start();
    // The runner learns of the release from its next renewal, so the lease is short.
    until_timely(|| {
        let mut run = run(&group, "db", "echo $QUORATE_TOKEN; exec sleep 200");
        let line = take_away(&group, "db", Running::start_in_time(&mut run)?)?.failed(75);
        timely(line.contains("there is no lease of db"), &line)
    });
}

#[test]
fn a_command_ends_before_the_next_holder_begins_if_the_guardian_is_paused_too() {
    until_timely(|| {
        let group = raft(1).start();
        let job = Running::start_in_time(&mut run(&group, "db --for 4s", STUBBORN))?;
        job.pause_runner()?;
        signal(job.number(0), Signal::STOP);
        succeed(&group, job)
    });
}

#[test]
fn a_signal_reaches_a_command_that_is_paused() {
    let group = raft(1).start();
    let script = "trap 'exit 9' TERM; echo $$; kill -STOP $$";
    let job = Running::start(&mut run(&group, "db --for 1h", script));
    await_some("the pause", || is_paused(job.number(0)).then_some(()));
    job.runner.signal(Signal::TERM);
    assert_eq!(job.end().code, Some(9));
}

/// An output that takes no byte until its other end is read.
fn full_output() -> (OwnedFd, UnixStream) {
    let (mut full, reader) = UnixStream::pair().unwrap();
    full.set_nonblocking(true).unwrap();
    while full.write(b".").is_ok() {}
    full.set_nonblocking(false).unwrap();
    (full.into(), reader)
}

#[test]
fn a_full_standard_error_keeps_neither_the_lease_nor_the_runner() {
    let group = raft(1).start();
    let (full, _reader) = full_output();
    let mut run = run(&group, "db --for 1h", "kill -KILL $PPID; exec sleep 200");
    let mut runner = Process::start(run.stderr(full));
    assert!(group.ask("lease watch --for-events 2").done().contains("released"));
    await_some("the runner's end", || {
        runner.signal(Signal::TERM);
        runner.ending()
    });
}

#[test]
fn an_acquisition_that_cannot_be_reported_in_time_fails_and_keeps_no_lease() {
    let group = raft(1).start();
    let acquire = |time: &str| {
        let group = patiently(&format!("--nodes {}", group.address(1)));
        command(&format!("lease acquire db --holder ann --wait --for {time} {group}"))
    };
    let full = fs::File::create("/dev/full").unwrap();
    assert_eq!(acquire("1h").stdout(full).output().unwrap().status.code(), Some(1));
    group.ask("lease get db").failed(1);

    let (full, mut reader) = full_output();
    let mut late = Process::start(acquire("2s").stdout(full).stderr(Stdio::null()));
    // Granted and released; then granted, and perhaps renewed because the answer was late.
    let mut events = 4..;
    await_some("the lease's end", || {
        let watch = format!("lease watch --for-events {}", events.next()?);
        group.ask(&watch).done().contains("expired").then_some(())
    });
    reader.read_to_end(&mut Vec::new()).unwrap();
    assert_eq!(late.await_end(), Some(1));
}
