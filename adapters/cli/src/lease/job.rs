//! `quorate lease run`: runs a command, and ends it before its lease can run out.
//!
//! ```text
//! quorate lease run      the runner: one thread asks the group (`keeper`), another passes on deadlines and signals
//! └─ guardian            asks no group, and ends the command at the last deadlines that it has got (`guardian`)
//!    └─ COMMAND          with all that it starts (`processes`)
//! ```
//!
//! The runner and the guardian each end the command if the other is killed or paused.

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
use crate::verdict::{Failure, Verdict};
use keeper::News;
use link::{Link, Order, Report};
use processes::{Processes, SIGNALLED, Sent, has_terminal, on_signals, this_program};
use quorate::lease::holder;
use quorate::time::Span;
use quorate_host::lifecycle::uptime;
use quorate_host::store::random;
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::process::{self, Child, Command};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;
use std::{fs, io};
use timing::{Timing, wait_until};

/// The exit code if the lease was lost: `EX_TEMPFAIL` of `sysexits.h`.
const LOST: i32 = 75;
/// How many events may wait for the thread that keeps the deadlines.
const EVENTS: usize = 16;

/// What the runner's main thread hears from its other threads.
enum Event {
    Signal(Sent),
    Keeper(News),
    /// None once the guardian has ended.
    Guardian(Option<Report>),
}

/// Runs the job, and ends this process with its exit code. Returns only if the command was not started.
pub(super) fn run(job: Job) -> Verdict {
    let Job { scope, holder, duration, grace, wait, clock_drift, group, command } = job;
    let is_unique = holder.is_none();
    let holder = holder.map_or_else(this_process, Ok)?;
    let config = holder::Config::default().with_drift(clock_drift);
    Timing::check(Span::from(duration), config, grace)?;
    let wait = Some(wait.unwrap_or(Duration::MAX));
    let wanted = Arc::new(Acquisition { scope, holder, is_unique, duration, config, wait, group });

    let (sender, events) = sync_channel(EVENTS);
    let (signals, news, stop) = (sender.clone(), sender.clone(), Arc::new(Stop::default()));
    let unable = |error| {
        Failure::Refused(format!(
            "cannot start the command: {error}; check the limits of this process"
        ))
    };
    on_signals(move |sent| drop(signals.send(Event::Signal(sent)))).map_err(unable)?;
    let tell_news = move |it| drop(news.send(Event::Keeper(it)));
    keeper::start(Arc::clone(&wanted), grace, Arc::clone(&stop), tell_news).map_err(unable)?;

    let runner = Runner { wanted, grace, stop, sender, events };
    let code = match runner.await_lease()? {
        Ok(held) => runner.supervise(held, &command).map_err(unable),
        Err(signal) => Ok(SIGNALLED + signal.as_raw()),
    };
    // No process of the command is left here.
    runner.release(matches!(code, Ok(LOST)));
    process::exit(code?)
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
}

impl Runner {
    /// Waits for the lease, or for a signal that ends the wait.
    fn await_lease(&self) -> Result<Result<Held, Signal>, Failure> {
        let _waiting = Waiting::show("waiting for the lease");
        loop {
            match wait_until(&self.events, Duration::MAX) {
                Some(Event::Keeper(News::Held(held))) => return Ok(Ok(held)),
                Some(Event::Keeper(News::NotAcquired(failure))) => return Err(failure),
                Some(Event::Signal(sent)) if sent.signal != Signal::CHILD => {
                    return Ok(Err(sent.signal));
                }
                _ => {}
            }
        }
    }

    /// Runs the command until all its processes have ended. Returns the exit code.
    fn supervise(&self, held: Held, command: &[OsString]) -> io::Result<i32> {
        let mut processes = Processes::adopt()?;
        let mut deadlines = Timing::of(held, self.grace).deadlines();
        let (mut guardian, link) = self.start_guardian(held, command)?;
        let order = |order: Order| {
            // A guardian that gets no order ends the command, and one that has ended is noticed below.
            let _ = link.send(&order);
            let _ = kill_process(Pid::from_child(&guardian), Signal::CONT);
        };
        order(Order::Deadlines(deadlines));
        let (mut outcome, mut trouble, mut gets_keys) = (None, None, false);
        loop {
            if uptime() >= deadlines.kill {
                // The guardian should have ended by now, so it may be paused.
                let _ = kill_process(Pid::from_child(&guardian), Signal::KILL);
            }
            match wait_until(&self.events, deadlines.kill) {
                Some(Event::Keeper(News::Held(held))) => {
                    (deadlines, trouble) = (Timing::of(held, self.grace).deadlines(), None);
                    order(Order::Deadlines(deadlines));
                }
                Some(Event::Keeper(News::Unrenewed(failure))) => trouble = Some(failure),
                Some(Event::Keeper(News::Lost(failure))) => {
                    trouble = Some(failure);
                    order(Order::End);
                }
                Some(Event::Signal(Sent { signal: Signal::CHILD, .. })) => {
                    // Something may have paused the guardian.
                    let _ = kill_process(Pid::from_child(&guardian), Signal::CONT);
                }
                Some(Event::Signal(sent)) if !(sent.is_key && gets_keys) => {
                    order(Order::Signal(sent.signal.as_raw()));
                }
                Some(Event::Guardian(Some(Report::Started(id)))) => {
                    gets_keys = has_terminal();
                    processes.inherit(id);
                }
                Some(Event::Guardian(Some(report))) => outcome = Some(report),
                Some(Event::Guardian(None)) => break,
                _ => {}
            }
        }
        // A guardian reports an outcome only when no process of the command is left.
        if outcome.is_none() {
            processes.kill_and_wait();
        } else {
            let _ = guardian.wait();
        }
        let why = match (outcome, trouble) {
            (Some(Report::Ended(code)), _) => return Ok(code),
            (Some(Report::Failed(error)), _) => return Err(io::Error::other(error)),
            (_, Some(failure)) => format!("it could not be renewed: {failure}"),
            (None, None) if uptime() < deadlines.terminate => {
                "the guardian process was killed".to_owned()
            }
            (_, None) => {
                "it was not renewed in time; check the nodes, or give a longer --for".to_owned()
            }
        };
        tell(&format!(
            "the lease of {} is lost, and the command was ended: {why}",
            self.wanted.scope
        ));
        Ok(LOST)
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

    /// Lets the keeper release the lease, and waits for that until `--timeout` has passed or a signal comes.
    fn release(&self, is_lost: bool) {
        if !self.stop.ask() {
            return;
        }
        let until = uptime() + self.wanted.group.timeout;
        let why = loop {
            match wait_until(&self.events, until) {
                Some(Event::Keeper(News::NotAcquired(failure @ Failure::NoAnswer(_)))) => {
                    break failure.to_string();
                }
                Some(Event::Keeper(News::Released(Ok(())) | News::NotAcquired(_))) => return,
                Some(Event::Keeper(News::Released(Err(failure)))) => break failure.to_string(),
                Some(Event::Signal(sent)) if sent.signal != Signal::CHILD => {
                    break "a signal ended the wait".to_owned();
                }
                _ if uptime() >= until => break "the group did not answer in time".to_owned(),
                _ => {}
            }
        };
        if !is_lost {
            tell(&format!("the lease of {} may be left to run out: {why}", self.wanted.scope));
        }
    }
}
