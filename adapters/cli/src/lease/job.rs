//! `quorate lease run`: runs a command, and ends it before its lease can run out.
//!
//! ```text
//! quorate lease run      the runner: one thread asks the group (`keeper`), another passes on deadlines and signals
//! └─ guardian            asks no group, and ends the command at the last deadlines that it has got (`guardian`)
//!    └─ COMMAND          with all that it starts (`processes`)
//! ```
//!
//! The runner and the guardian each end the command if the other is killed or paused. If both are paused, the kernel continues
//! the guardian (`alarm`).
//!
//! The command finds the token in `QUORATE_TOKEN`, the lease's name in `QUORATE_LEASE` and the holder's in `QUORATE_HOLDER`. When the command
//! has ended, the processes that it has left behind get 1 s, or the grace if that is shorter. Then `quorate` ends them, releases the lease, and
//! says on standard error that it has ended some.
//!
//! | if | then |
//! |---|---|
//! | the group does not answer, or `quorate` is paused, also by Ctrl-Z | the command is ended at the deadlines |
//! | the group refuses a renewal, or `quorate` is killed | the command gets SIGTERM at once, and SIGKILL after the grace |
//! | the guardian is killed | the command gets SIGKILL at once |
//! | the guardian is paused | `quorate` continues it |
//! | both are paused | Linux continues the guardian at the deadlines |
//! | the guardian is killed while `quorate` is killed or paused | Linux kills the command, unless that has changed its user, but not its children |
//! | the computer is suspended, or the container is frozen | the command resumes together with the guardian, which then ends it |
//!
//! `quorate` waits 1 s for a leader that hangs before it asks another node. With a `--for` below 4 s, the command can be ended meanwhile.
//!
//! `quorate` forwards SIGTERM, SIGINT and SIGQUIT to the command and its descendants, and SIGHUP, SIGUSR1 and SIGUSR2 to the command alone. It
//! continues paused processes after the first three, and goes on renewing the lease until all have ended, also if a shell around them ends first.
//! On Linux a process that ignores the signal counts as left behind instead. On a terminal, the command reads its
//! input and gets Ctrl-C. If Ctrl-C ends the command, the shell's loop or script ends too.

mod alarm;
mod guardian;
mod keeper;
mod link;
mod processes;
mod timing;

pub(super) use guardian::{exec, guard};

use super::holding::{Acquisition, Held, Stop};
use crate::arguments::Job;
use crate::names::Given;
use crate::output::{Waiting, tell};
use crate::signals::reap_orphans;
use crate::threads::boxed;
use crate::verdict::{Failure, Verdict};
use keeper::News;
use link::{Link, Order, Report};
use processes::{Processes, SIGNALLED, Sent, has_terminal, on_signals, this_program};
use quorate::lease::holder;
use quorate::time::Span;
use quorate_host::clock::{random, uptime};
use rustix::process::{Pid, Signal};
use std::cell::Cell;
use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::process::{self, Child, Command};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use std::{fs, io};
use timing::{Timing, wait_until};

/// The exit code if the lease was lost: `EX_TEMPFAIL` of `sysexits.h`.
const LOST: i32 = 75;
/// How many events may wait for the thread that keeps the deadlines.
const EVENTS: usize = 16;
/// How long a release may still take after a signal. That signal can be the one that has ended the command.
const HURRIED_RELEASE: Duration = Duration::from_secs(1);

/// What the runner's main thread hears from its other threads.
enum Event {
    Signal(Sent),
    Keeper(News),
    /// None once the guardian has ended.
    Guardian(Option<Report>),
}

/// How a job has ended.
enum End {
    /// With this exit code.
    Code(i32),
    /// The same, and the guardian has ended processes that the command had left.
    Cut(i32),
    /// The lease was lost, for this reason.
    Lost(String),
}

/// Runs the job, and ends this process with its exit code. Returns only if the command was not started.
pub(super) fn run(job: Job) -> Verdict {
    let Job { scope, holder, duration, grace, wait, no_wait, clock_drift, group, command } = job;
    let is_unique = holder.is_none();
    let holder = holder.map_or_else(this_process, Ok)?;
    let config = holder::Config::default().with_drift(clock_drift);
    Timing::check(Span::from(duration), config, grace)?;
    let wait = Some(wait.unwrap_or(if no_wait { Duration::ZERO } else { Duration::MAX }));
    let wanted = Arc::new(Acquisition { scope, holder, is_unique, duration, config, wait, group });

    let (sender, events) = sync_channel(EVENTS);
    let (signals, news, stop) = (sender.clone(), sender.clone(), Arc::new(Stop::default()));
    let unable = |error| {
        Failure::Refused(format!(
            "cannot start the command: {error}; check the limits of this process"
        ))
    };
    let tell_signal = move |sent: Sent| {
        let code = sent.is_for_command().then(|| SIGNALLED + sent.signal.as_raw());
        // Then the runner only writes its last message, which a full standard error can block for ever.
        if let (Err(_), Some(code)) = (signals.send(Event::Signal(sent)), code) {
            process::exit(code);
        }
    };
    on_signals(tell_signal).map_err(unable)?;
    let tell_news = move |it| drop(news.send(Event::Keeper(it)));
    keeper::start(Arc::clone(&wanted), grace, Arc::clone(&stop), tell_news).map_err(unable)?;

    let scope = wanted.scope.clone();
    let runner = Runner { wanted, grace, stop, sender, events, is_interrupted: Cell::new(false) };
    let end = match runner.await_lease()? {
        Ok(held) => runner.supervise(held, &command).map_err(unable),
        Err(signal) => Ok(End::Code(SIGNALLED + signal.as_raw())),
    };
    // No process of the command is left here.
    let is_cut = matches!(end, Ok(End::Cut(_)));
    let code = match end {
        Ok(End::Lost(why)) => {
            let line = format!("the lease of {scope} is lost, and the command was ended: {why}");
            // On another thread, so that a full standard error does not delay the release.
            let telling = thread::Builder::new().spawn(boxed(move || tell(&line)));
            let _ = runner.release();
            drop(runner);
            drop(telling.map(JoinHandle::join));
            process::exit(LOST)
        }
        Ok(End::Code(code) | End::Cut(code)) => Ok(code),
        Err(failure) => Err(failure),
    };
    let (released, is_interrupted) = (runner.release(), runner.is_interrupted.get());
    // From here on a signal ends the process, which must not change the exit code unless a message blocks.
    if is_cut || released.is_err() {
        drop(runner);
    }
    if is_cut {
        tell(
            "the command has left processes behind, and they were ended; if they are to finish, let the command wait for them",
        );
    }
    if let Err(why) = released {
        tell(&format!("the lease of {scope} may be left to run out: {why}"));
    }
    exit(code?, is_interrupted)
}

/// Ends this process. If Ctrl-C has ended the job, SIGINT ends the process too: only then does a shell leave its loop or script.
fn exit(code: i32, is_interrupted: bool) -> ! {
    let interrupt = Signal::INT.as_raw();
    // No signal of its own ends the first process of a container.
    if is_interrupted && code == SIGNALLED + interrupt && process::id() != 1 {
        let _ = signal_hook::low_level::emulate_default_handler(interrupt);
    }
    process::exit(code)
}

/// The holder's name if the user gives none. It ends with a random number, because containers can share a host name and a process id.
fn this_process() -> Result<Given, Failure> {
    let host = fs::read("/proc/sys/kernel/hostname")
        .or_else(|_| Command::new("uname").arg("-n").output().map(|it| it.stdout))
        .map_err(|error| error.to_string());
    let named = |host: Vec<u8>| {
        let host = String::from_utf8_lossy(&host);
        Given::parse(&format!("{}:{}:{:08x}", host.trim(), process::id(), random() >> 32))
    };
    host.and_then(named).map_err(|error| {
        Failure::Usage(format!("the host's name cannot be used: {error}; give --holder"))
    })
}

/// The runner's main thread. It waits only for events and deadlines, and writes no message while the command runs, because
/// standard error can block.
struct Runner {
    wanted: Arc<Acquisition>,
    grace: Option<Duration>,
    stop: Arc<Stop>,
    sender: SyncSender<Event>,
    events: Receiver<Event>,
    /// Whether the user has pressed Ctrl-C.
    is_interrupted: Cell<bool>,
}

impl Runner {
    /// Waits for an event. Returns none at `until`, or earlier.
    fn next(&self, until: Duration) -> Option<Event> {
        let event = wait_until(&self.events, until);
        if let Some(Event::Signal(Sent { signal: Signal::INT, is_key: true })) = event {
            self.is_interrupted.set(true);
        }
        event
    }

    /// Waits for the lease, or for a signal that ends the wait.
    fn await_lease(&self) -> Result<Result<Held, Signal>, Failure> {
        let _waiting = Waiting::show("waiting for the lease");
        loop {
            reap_orphans();
            match self.next(Duration::MAX) {
                Some(Event::Keeper(News::Held(held))) => return Ok(Ok(held)),
                Some(Event::Keeper(News::NotAcquired(failure))) => return Err(failure),
                Some(Event::Signal(sent)) if sent.is_for_command() => {
                    return Ok(Err(sent.signal));
                }
                _ => {}
            }
        }
    }

    /// Runs the command until all its processes have ended.
    fn supervise(&self, held: Held, command: &[OsString]) -> io::Result<End> {
        let mut processes = Processes::adopt()?;
        let mut deadlines = Timing::of(held, self.grace).deadlines();
        let (mut guardian, link) = self.start_guardian(held, command)?;
        processes.guardian = Some(Pid::from_child(&guardian));
        // A guardian that gets no order ends the command, and one that has ended is noticed below.
        let order = |order: Order| drop(link.send(&order));
        order(Order::Deadlines(deadlines));
        let (mut outcome, mut trouble, mut gets_keys) = (None, None, false);
        loop {
            // Process 1 inherits the orphans of its container.
            processes.reap();
            if uptime() >= deadlines.kill {
                // The guardian should have ended by now, so it may be paused.
                processes.signal_guardian(Signal::KILL);
            }
            match self.next(deadlines.kill) {
                Some(Event::Keeper(News::Held(held))) => {
                    (deadlines, trouble) = (Timing::of(held, self.grace).deadlines(), None);
                    order(Order::Deadlines(deadlines));
                }
                Some(Event::Keeper(News::Unrenewed(failure))) => trouble = Some(failure),
                Some(Event::Keeper(News::Lost(failure))) => {
                    trouble = Some(failure);
                    order(Order::End);
                }
                Some(Event::Signal(sent)) if !sent.is_for_command() => {}
                Some(Event::Signal(sent)) if sent.is_key && gets_keys => {
                    order(Order::Key(sent.signal.as_raw()));
                }
                Some(Event::Signal(sent)) => order(Order::Signal(sent.signal.as_raw())),
                Some(Event::Guardian(Some(Report::Started(id)))) => {
                    gets_keys = has_terminal();
                    processes.inherit(id);
                }
                Some(Event::Guardian(Some(report))) => outcome = Some(report),
                Some(Event::Guardian(None)) => break,
                _ => continue,
            }
            // Something may have paused the guardian.
            processes.signal_guardian(Signal::CONT);
        }
        // A guardian reports an outcome only when no process of the command is left.
        if outcome.is_none() {
            processes.kill_and_wait();
        } else {
            let _ = guardian.wait();
        }
        Ok(End::Lost(match (outcome, trouble) {
            (Some(Report::Ended { code, has_left_processes }), _) => {
                return Ok(if has_left_processes { End::Cut(code) } else { End::Code(code) });
            }
            (Some(Report::Failed(error)), _) => return Err(io::Error::other(error)),
            (_, Some(failure)) => format!("it could not be renewed: {failure}"),
            (None, None) if uptime() < deadlines.terminate => {
                "the guardian process was killed".to_owned()
            }
            (_, None) => {
                "it was not renewed in time; check the nodes, or give a longer --for".to_owned()
            }
        }))
    }

    fn start_guardian(&self, held: Held, command: &[OsString]) -> io::Result<(Child, Link)> {
        let (link, theirs) = Link::to_guardian()?;
        let reports = self.sender.clone();
        let mut guardian = this_program()?;
        guardian.args(["lease", "guardian", "--"]).args(command).stdin(OwnedFd::from(theirs));
        guardian.env("QUORATE_TOKEN", held.token.to_string());
        guardian.env("QUORATE_LEASE", &self.wanted.scope.text);
        guardian.env("QUORATE_HOLDER", &self.wanted.holder.text);
        link.on_messages(move |report| drop(reports.send(Event::Guardian(report))))?;
        Ok((guardian.spawn()?, link))
    }

    /// Lets the keeper release the lease, and waits for that until `--timeout` has passed, or briefly after a signal. The error says
    /// why the lease may still be held.
    fn release(&self) -> Result<(), String> {
        if !self.stop.ask() {
            return Ok(());
        }
        let mut until = uptime() + self.wanted.group.timeout;
        let mut why = "the group did not answer in time";
        loop {
            match self.next(until) {
                Some(Event::Keeper(News::NotAcquired(failure @ Failure::NoAnswer(_)))) => {
                    return Err(failure.to_string());
                }
                Some(Event::Keeper(News::NotAcquired(_))) => return Ok(()),
                Some(Event::Keeper(News::Released(released))) => {
                    return released.map_err(|failure| failure.to_string());
                }
                Some(Event::Signal(sent)) if sent.is_for_command() => {
                    until = until.min(uptime() + HURRIED_RELEASE);
                    why = "a signal ended the wait";
                }
                _ if uptime() >= until => return Err(why.to_owned()),
                _ => {}
            }
        }
    }
}
