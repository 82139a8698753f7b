//! The processes of a job's command: how they are found, signalled and awaited.
//!
//! Without a terminal, the command leads a process group of its own. With one, it stays in the runner's group, so that the shell
//! treats both as one job: the command can read the terminal, and gets Ctrl-C and Ctrl-Z from it. In both cases all descendants
//! count too, whatever their group. On Linux none escapes, because orphans pass to the guardian, and after it to the runner.

use super::timing::SHORT_TICK;
use crate::threads::boxed;
use quorate_host::sorted::SortedSet;
use rustix::process::{
    Pid, Signal, WaitOptions, getpgid, getpid, kill_process, kill_process_group, test_kill_process,
    test_kill_process_group, wait,
};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithOrigin;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io, thread};

/// Shells add this to the number of the signal that has ended a process.
pub(super) const SIGNALLED: i32 = 128;
/// The signals that ask a job to end. They are forwarded to all its processes.
const ENDING: [Signal; 3] = [Signal::TERM, Signal::INT, Signal::QUIT];
/// The signals whose meaning a program chooses. They are forwarded to the command alone.
const OTHERS: [Signal; 3] = [Signal::HUP, Signal::USR1, Signal::USR2];
/// The signals that say that a child or the clock has news.
const WAKING: [Signal; 2] = [Signal::CHILD, Signal::CONT];

/// Whether this process has a controlling terminal.
pub(super) fn has_terminal() -> bool {
    fs::File::open("/dev/tty").is_ok()
}

/// This program, under a name that `pkill quorate` does not match. On Linux it is the same one even if its file was replaced.
pub(super) fn this_program() -> io::Result<Command> {
    let running = PathBuf::from("/proc/self/exe");
    let mut command = Command::new(if running.exists() { running } else { env::current_exe()? });
    command.arg0("guardian");
    Ok(command)
}

/// A signal that this process has got.
pub(super) struct Sent {
    pub(super) signal: Signal,
    /// Whether a key such as Ctrl-C has caused it. Then the terminal has sent it to the whole process group.
    pub(super) is_key: bool,
}

impl Sent {
    /// Whether it is one of the signals that are forwarded. The others only wake this process.
    pub(super) fn is_for_command(&self) -> bool {
        !WAKING.contains(&self.signal)
    }
}

/// Catches the signals that wake this process and those that are forwarded, and starts a thread that passes them on.
pub(super) fn on_signals(hear: impl Fn(Sent) + Send + 'static) -> io::Result<()> {
    let all = ENDING.into_iter().chain(OTHERS).chain(WAKING);
    let caught = all.filter(|it| *it != Signal::HUP || !is_under_nohup());
    let mut signals = SignalsInfo::<WithOrigin>::new(caught.map(Signal::as_raw))?;
    let work = move || {
        for origin in signals.forever() {
            let Some(signal) = Signal::from_named_raw(origin.signal) else { continue };
            let is_key = origin.process.is_none() && matches!(signal, Signal::INT | Signal::QUIT);
            hear(Sent { signal, is_key });
        }
    };
    thread::Builder::new().name("signals".to_owned()).spawn(boxed(work)).map(drop)
}

/// Whether this process ignores SIGHUP. The command inherits that only if the signal is not caught.
fn is_under_nohup() -> bool {
    ignores("self", Signal::HUP).unwrap_or_else(|| {
        Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).status().is_ok_and(|it| it.success())
    })
}

/// Whether a process ignores a signal. Only Linux says that.
fn ignores(process: &str, signal: Signal) -> Option<bool> {
    let mask = u128::from_str_radix(&status_of(process, "SigIgn:")?, 16).ok()?;
    Some(mask & 1 << (signal.as_raw() - 1) != 0)
}

/// A line of a process's status in `/proc`.
fn status_of(process: &str, key: &str) -> Option<String> {
    let status = fs::read(format!("/proc/{process}/status")).ok()?;
    String::from_utf8_lossy(&status)
        .lines()
        .find_map(|it| Some(it.strip_prefix(key)?.trim().to_owned()))
}

/// The processes of the command, as the runner or the guardian sees them.
pub(super) struct Processes {
    /// The command itself, until it is reaped: then another process can get its id.
    command: Option<Pid>,
    /// The command's own process group, until that is empty.
    group: Option<Pid>,
    /// The children that this process had before, such as those of a shell's `> >(tee log)`.
    strangers: SortedSet<i32>,
    /// The processes that were asked to end by a signal which they do not ignore, and whether only a key has asked.
    asked: Vec<(Process, bool)>,
    /// The process group in which this process has begun. The terminal sends its keys there.
    first_group: Option<i32>,
    /// The runner's child, until it is reaped.
    pub(super) guardian: Option<Pid>,
}

impl Processes {
    /// All descendants that this process gets from now on.
    pub(super) fn adopt() -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        rustix::process::set_child_subreaper(Some(getpid()))?;
        let mut processes = Self {
            command: None,
            group: None,
            strangers: SortedSet::new(),
            asked: Vec::new(),
            first_group: own_group(),
            guardian: None,
        };
        if processes.reap_children().1 {
            processes.strangers = processes.descendants().iter().map(|it| it.id).collect();
        }
        Ok(processes)
    }

    /// Notes the command that this process has started.
    pub(super) fn own(&mut self, command: Pid) {
        (self.command, self.group) = (Some(command), (!has_terminal()).then_some(command));
    }

    /// Notes the command that the guardian has started. Linux makes it a child of the runner when the guardian dies, and so needs no
    /// id that may be another process's by then.
    pub(super) fn inherit(&mut self, command: i32) {
        if let Some(command) = Pid::from_raw(command).filter(|_| !cfg!(target_os = "linux")) {
            self.own(command);
        }
    }

    /// Forwards a signal that the runner has got.
    pub(super) fn forward(&mut self, number: i32) {
        match (Signal::from_named_raw(number), self.command) {
            (Some(signal), _) if ENDING.contains(&signal) => {
                self.note_asked(signal, None);
                self.ask_to_end(signal);
            }
            (Some(signal), Some(command)) => drop(kill_process(command, signal)),
            _ => {}
        }
    }

    /// Forwards the signal of a key if the command has missed it, because it has made a process group of its own, as `timeout` does.
    pub(super) fn forward_key(&mut self, number: i32) {
        let group = self.command.filter(|it| getpgid(Some(*it)) == Ok(*it));
        let Some(signal) = Signal::from_named_raw(number) else { return };
        if let Some(reached) = group.map(Pid::as_raw_pid).or(self.first_group) {
            self.note_asked(signal, Some(reached));
        }
        if let Some(group) = group {
            let _ = kill_process_group(group, signal);
            let _ = kill_process_group(group, Signal::CONT);
        }
    }

    /// Notes the processes that a signal asks to end. That of a key reaches only one process group.
    fn note_asked(&mut self, signal: Signal, by_key: Option<i32>) {
        for process in self.descendants() {
            let is_key = by_key.is_some();
            if by_key.is_none_or(|group| group == process.group)
                && ignores(&process.listed.to_string(), signal) != Some(true)
                && !self.asked.contains(&(process, is_key))
            {
                self.asked.push((process, is_key));
            }
        }
    }

    /// Whether processes still run that were asked to end. A command can take Ctrl-C as input, so that counts only if its exit code is
    /// that of a signal. Call this often, because another process can get the id of one that has ended.
    pub(super) fn shut_down(&mut self, code: Option<i32>) -> bool {
        self.asked.retain(|it| it.0.runs());
        self.asked.iter().any(|(_, is_key)| !is_key || code > Some(SIGNALLED))
    }

    pub(super) fn signal_guardian(&self, signal: Signal) {
        let _ = self.guardian.map(|it| kill_process(it, signal));
    }

    /// Sends a signal to each process, and continues those that are paused, because only then can they handle it.
    pub(super) fn ask_to_end(&self, signal: Signal) {
        self.signal(signal);
        self.signal(Signal::CONT);
    }

    /// Sends a signal once to each process. One that has ended meanwhile is no error.
    fn signal(&self, signal: Signal) {
        // The list comes before the signal, because a parent that ends hides its children where orphans are not adopted.
        let mut others = self.descendants();
        others.retain(|it| Some(it.group) != self.group.map(Pid::as_raw_pid));
        let _ = match (self.group, self.command) {
            (Some(group), _) => kill_process_group(group, signal),
            (None, Some(command)) => {
                others.retain(|it| it.id != command.as_raw_pid());
                kill_process(command, signal)
            }
            (None, None) => Ok(()),
        };
        for other in others.iter().filter_map(|it| Pid::from_raw(it.id)) {
            let _ = kill_process(other, signal);
        }
    }

    /// Sends SIGKILL until no process is left.
    pub(super) fn kill_and_wait(&mut self) {
        while !self.are_gone() {
            // Before the others are listed, which takes time.
            if let Some(group) = self.group {
                let _ = kill_process_group(group, Signal::KILL);
            }
            self.signal(Signal::KILL);
            thread::sleep(SHORT_TICK);
        }
    }

    /// Reaps the children that have ended. Returns the command's exit code if it is one of them.
    pub(super) fn reap(&mut self) -> Option<i32> {
        self.reap_children().0
    }

    /// Whether all processes have ended.
    pub(super) fn are_gone(&mut self) -> bool {
        let has_children = self.reap_children().1;
        self.group = self.group.filter(|it| test_kill_process_group(*it).is_ok());
        let are_strangers = || !self.strangers.is_empty() && self.descendants().is_empty();
        self.group.is_none() && (!has_children || are_strangers())
    }

    /// The result of [`reap`](Self::reap), and whether children are left.
    fn reap_children(&mut self) -> (Option<i32>, bool) {
        let mut code = None;
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((id, status))) if Some(id) == self.command => {
                    self.command = None;
                    code = status
                        .exit_status()
                        .or(status.terminating_signal().map(|it| SIGNALLED + it));
                }
                Ok(Some((id, _))) if Some(id) == self.guardian => self.guardian = None,
                Ok(Some((id, _))) => drop(self.strangers.remove(&id.as_raw_pid())),
                left => return (code, left.err() != Some(rustix::io::Errno::CHILD)),
            }
        }
    }

    /// The descendants of this process without the strangers, parents first.
    fn descendants(&self) -> Vec<Process> {
        let mut rest = if cfg!(target_os = "linux") { listed_in_proc() } else { listed_by_ps() };
        rest.retain(|it| !self.strangers.contains(&it.id));
        let mut parents = SortedSet::from([getpid().as_raw_pid()]);
        parents.extend(self.command.map(Pid::as_raw_pid));
        below(parents, rest)
    }
}

/// The descendants of these processes in a table, parents first.
fn below(mut parents: SortedSet<i32>, mut rest: Vec<Process>) -> Vec<Process> {
    let mut found = Vec::new();
    while !parents.is_empty() {
        let children: Vec<_> = rest.extract_if(.., |it| parents.contains(&it.parent)).collect();
        parents = children.iter().map(|it| it.id).collect();
        found.extend(children);
    }
    found
}

/// A row of the system's table of processes.
#[derive(Clone, Copy, PartialEq)]
struct Process {
    id: i32,
    /// Its id in `/proc`, which may be that of an outer namespace.
    listed: i32,
    parent: i32,
    group: i32,
}

impl Process {
    fn parse<'a>(mut numbers: impl Iterator<Item = &'a str>) -> Option<Self> {
        let mut next = || numbers.next()?.parse().ok();
        let id = next()?;
        Some(Self { id, listed: id, parent: next()?, group: next()? })
    }

    fn runs(&self) -> bool {
        Pid::from_raw(self.id).is_some_and(|it| test_kill_process(it).is_ok())
            && !status_of(&self.listed.to_string(), "State:").is_some_and(|it| it.starts_with('Z'))
    }
}

/// Unlike `getpgrp`, this may say zero: for a group whose leader is outside the container.
fn own_group() -> Option<i32> {
    if cfg!(target_os = "linux") {
        ids_by_namespace("self", "NSpgid:").pop()
    } else {
        getpgid(None).ok().map(Pid::as_raw_pid)
    }
}

fn listed_in_proc() -> Vec<Process> {
    // A `/proc` without this process is that of an unrelated namespace.
    let is_ours = Path::new("/proc/self").exists();
    let entries = fs::read_dir("/proc").ok().filter(|_| is_ours).into_iter().flatten().flatten();
    let row = |entry: fs::DirEntry| {
        let id = entry.file_name().into_string().ok().filter(|it| it.parse::<u32>().is_ok())?;
        // The line is `ID (NAME) STATE PARENT GROUP ...`, and the name can contain any byte.
        let line = fs::read(entry.path().join("stat")).ok()?;
        let line = String::from_utf8_lossy(&line);
        let numbers = line.rsplit_once(')')?.1.split_whitespace().skip(1);
        Process::parse([id.as_str()].into_iter().chain(numbers))
    };
    let (all, own) = (entries.filter_map(row).collect(), ids_by_namespace("self", "NSpid:"));
    let [outermost, _, ..] = own[..] else { return all };
    // The `/proc` is that of an outer namespace, whose ids are not those that signals take.
    let inner = |id: i32, kind| ids_by_namespace(&id.to_string(), kind).get(own.len() - 1).copied();
    let translated = |Process { id, parent, .. }| {
        let (parent, group) = (inner(parent, "NSpid:")?, inner(id, "NSpgid:")?);
        Some(Process { id: inner(id, "NSpid:")?, listed: id, parent, group })
    };
    below(SortedSet::from([outermost]), all).into_iter().filter_map(translated).collect()
}

/// An id of a process in each namespace, from that of `/proc` to its own.
fn ids_by_namespace(process: &str, kind: &str) -> Vec<i32> {
    let ids = status_of(process, kind).unwrap_or_default();
    ids.split_whitespace().filter_map(|it| it.parse().ok()).collect()
}

fn listed_by_ps() -> Vec<Process> {
    let mut ps = Command::new("/bin/ps");
    ps.args(["-A", "-o", "pid=", "-o", "ppid=", "-o", "pgid="]).stdin(Stdio::null());
    let Ok(ps) = ps.stdout(Stdio::piped()).spawn() else { return Vec::new() };
    let own = Pid::from_child(&ps).as_raw_pid();
    let table = ps.wait_with_output().map(|it| it.stdout).unwrap_or_default();
    let table = String::from_utf8_lossy(&table);
    let rows = table.lines().filter_map(|line| Process::parse(line.split_whitespace()));
    rows.filter(|it| it.id != own).collect()
}
