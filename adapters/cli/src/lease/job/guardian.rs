//! The guardian: the parent of a job's command. It waits for nothing but the runner's orders, its children and the clock.

use super::alarm::Alarm;
use super::link::{Link, Order, Report};
use super::processes::{Processes, has_terminal, on_signals, this_program};
use super::timing::{Deadlines, SHORT_TICK, wait_until};
use super::{EVENTS, LOST};
use crate::output::{plain, tell};
use crate::verdict::{Failure, Verdict};
use quorate_host::clock::uptime;
use rustix::process::{Pid, Signal, getppid, setpgid};
use std::ffi::OsString;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt as _;
use std::process::{self, Command};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

/// The exit code of shells for a command that cannot be run.
const CANNOT_RUN: i32 = 126;
/// The exit code of shells for a command that was not found.
const NOT_FOUND: i32 = 127;
/// How long the processes that a command leaves have to end by themselves, such as the writer of `tee >(gzip >file)`.
const LINGER: Duration = Duration::from_secs(1);

/// `quorate lease guardian`.
pub(crate) fn guard(command: &[OsString]) -> Verdict {
    let (link, input) = Link::to_runner().map_err(|error| {
        Failure::Usage(format!("only `quorate lease run` starts a guardian: {error}"))
    })?;
    let outcome = supervise(&link, input, command);
    // The runner may have been killed.
    let _ = link.send(&outcome.unwrap_or_else(|error| Report::Failed(error.to_string())));
    Ok(())
}

/// Fails only before the command is started.
fn supervise(link: &Link, input: OwnedFd, command: &[OsString]) -> io::Result<Report> {
    let (sender, orders) = sync_channel(EVENTS);
    let woken = sender.clone();
    // A signal only wakes the guardian. It is the runner that decides which ones the command gets.
    on_signals(move |_| drop(woken.try_send(None)))?;
    link.on_messages(move |order| drop(sender.send(Some(order.unwrap_or(Order::End)))))?;
    let (mut processes, mut alarm) = (Processes::adopt()?, Alarm::new()?);
    let deadlines = match orders.iter().flatten().next() {
        Some(Order::Deadlines(first)) if uptime() < first.terminate => first,
        _ => return Ok(Report::Lost),
    };
    alarm.set(deadlines);
    let id = start(input, command)?;
    processes.own(id);
    let _ = link.send(&Report::Started(id.as_raw_pid()));
    let (outcome, deadlines) = watch(&mut processes, &orders, &mut alarm, deadlines);
    end(&mut processes, &orders, &mut alarm, deadlines);
    Ok(outcome)
}

/// Starts the command, and leaves the runner's process group, so that what pauses or kills that group spares the guardian.
fn start(input: OwnedFd, command: &[OsString]) -> io::Result<Pid> {
    let mut child = this_program()?;
    child.args(["lease", "exec", &process::id().to_string(), "--"]).args(command).stdin(input);
    if !has_terminal() {
        setpgid(None, None)?;
        child.process_group(0);
    }
    let id = Pid::from_child(&child.spawn()?);
    // This fails only for the leader of a session, which a child of the runner is not.
    let _ = setpgid(None, None);
    Ok(id)
}

/// Follows the runner's orders until the job has ended or must end.
fn watch(
    processes: &mut Processes,
    orders: &Receiver<Option<Order>>,
    alarm: &mut Alarm,
    mut deadlines: Deadlines,
) -> (Report, Deadlines) {
    let (mut ended, mut outcome) = (None, Report::Lost);
    loop {
        let linger = LINGER.min(deadlines.kill.saturating_sub(deadlines.terminate));
        ended = processes.reap().map(|code| (code, uptime() + linger)).or(ended);
        let shuts_down = processes.shut_down(ended.map(|it| it.0));
        let are_gone = ended.is_some() && processes.are_gone();
        // The clock is read last: a job counts as finished only if it was seen to end in time.
        if uptime() >= deadlines.terminate {
            return (outcome, deadlines);
        }
        match &mut ended {
            Some((_, until)) if shuts_down && !are_gone => {
                (*until, outcome) = (uptime() + linger, Report::Lost)
            }
            Some((code, until)) => {
                outcome = Report::Ended { code: *code, has_left_processes: !are_gone };
                if are_gone || uptime() >= *until {
                    return (outcome, deadlines);
                }
            }
            None => {}
        }
        match wait_until(orders, deadlines.terminate).flatten() {
            Some(Order::Deadlines(later)) => {
                deadlines = later;
                alarm.set(later);
            }
            Some(Order::Signal(number)) => processes.forward(number),
            Some(Order::Key(number)) => processes.forward_key(number),
            Some(Order::End) => return (outcome, deadlines),
            None => {}
        }
    }
}

/// Ends all processes that are left: by SIGTERM, and by SIGKILL after the grace, or at its deadline if that is earlier.
fn end(
    processes: &mut Processes,
    orders: &Receiver<Option<Order>>,
    alarm: &mut Alarm,
    deadlines: Deadlines,
) {
    let grace = deadlines.kill.saturating_sub(deadlines.terminate);
    let kill_at = deadlines.kill.min(uptime() + grace);
    alarm.set(Deadlines { terminate: kill_at, kill: kill_at });
    if uptime() < kill_at && !processes.are_gone() {
        processes.ask_to_end(Signal::TERM);
    }
    while uptime() < kill_at && !processes.are_gone() {
        if let Some(Some(Order::Signal(number))) =
            wait_until(orders, kill_at.min(uptime() + SHORT_TICK))
        {
            processes.forward(number);
        }
    }
    processes.kill_and_wait();
}

/// `quorate lease exec`: becomes the command. Linux kills it when the guardian dies, also if the runner dies at the same moment.
pub(crate) fn exec(guardian: i32, command: &[OsString]) -> Verdict {
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL)).map_err(|error| {
        Failure::Refused(format!("cannot tie the command to its guardian: {error}"))
    })?;
    let is_guarded = getppid().map(Pid::as_raw_pid) == Some(guardian);
    let Some((program, arguments)) = command.split_first().filter(|_| is_guarded) else {
        process::exit(LOST)
    };
    let error = Command::new(program).args(arguments).exec();
    let program = plain(&program.to_string_lossy());
    tell(&format!("cannot run {program}: {error}; check the command after --"));
    process::exit(if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { CANNOT_RUN })
}
