//! `quorate top`: the status again and again, in lines that fit the terminal.

use super::others::Others;
use super::terminal::{self, Keyboard};
use super::{Row, ask_all, remarks, silent};
use crate::arguments::Group;
use crate::output::{plain, show, table};
use crate::threads::boxed;
use crate::verdict::{Failure, Verdict};
use quorate_host::wire::protocol::Status;
use std::io::{self, IsTerminal as _, Read as _};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

const HEAD: [&str; 8] = ["NODE", "ROLE", "TERM", "LEADER", "DURABLE", "COMMIT", "APPLIED", "LAG"];

/// Each comes from a thread of its own, so `top` ends at once also while it waits for a node.
enum Event {
    Lines(Vec<String>),
    Quit,
    /// A signal of this number asks the program to end.
    Signal(i32),
}

/// Shows the table until `q` is pressed or the program gets a signal.
pub(crate) fn top(group: &Group, every: Duration) -> Verdict {
    let failed = |error| Failure::Refused(format!("cannot start a thread: {error}; try again"));
    let (events, inbox) = sync_channel(0);
    let keyboard = Keyboard::open();
    if let Some(keyboard) = &keyboard {
        // In this order, so that no signal leaves the terminal without an echo.
        watch_signals(&events).map_err(failed)?;
        keyboard.take_keys();
    }
    if terminal::may_read() {
        let events = events.clone();
        spawn(move || watch_keys(&events)).map_err(failed)?;
    }
    let group = group.clone();
    spawn(move || watch_group(&group, every, &events)).map_err(failed)?;
    loop {
        match inbox.recv() {
            Ok(Event::Lines(mut lines)) => {
                if let Some(keyboard) = &keyboard {
                    // After Ctrl-Z and `fg`, the terminal has the modes of the shell.
                    keyboard.take_keys();
                    lines.push("q quits".to_owned());
                }
                draw(&lines)?;
            }
            Ok(Event::Signal(number)) => {
                drop(keyboard);
                // What a shell reports for a program that the signal has ended.
                std::process::exit(128 + number);
            }
            Ok(Event::Quit) | Err(_) => return Ok(()),
        }
    }
}

fn spawn(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    thread::Builder::new().spawn(boxed(work)).map(drop)
}

fn draw(lines: &[String]) -> Verdict {
    // Moves to the upper left corner, and clears what was there.
    let clear = if io::stdout().is_terminal() { "\x1b[H\x1b[J" } else { "" };
    let width = terminal::width();
    let lines: Vec<_> = lines.iter().flat_map(|line| wrapped(line, width)).collect();
    show(&format!("{clear}{}", lines.join("\n")))
}

/// A line in parts of at most `width` characters. It is broken at spaces where it has some.
fn wrapped(mut line: &str, width: usize) -> Vec<&str> {
    let mut parts = Vec::new();
    while let Some((end, next)) = line.char_indices().nth(width.max(1)) {
        let space = line.split_at(end).0.rfind(' ').filter(|at| next != ' ' && *at > 0);
        let (part, rest) = line.split_at(space.unwrap_or(end));
        parts.push(part.trim_end());
        line = rest.trim_start();
    }
    parts.push(line);
    parts
}

/// The end of the input ends nothing, so `top` also runs without one.
fn watch_keys(events: &SyncSender<Event>) {
    if io::stdin().lock().bytes().map_while(Result::ok).any(|key| matches!(key, b'q' | b'Q')) {
        let _ = events.send(Event::Quit);
    }
}

fn watch_signals(events: &SyncSender<Event>) -> io::Result<()> {
    let runtime = Builder::new_current_thread().enable_io().build()?;
    for kind in
        [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup(), SignalKind::quit()]
    {
        let (mut signals, events) = (runtime.block_on(async { signal(kind) })?, events.clone());
        runtime.spawn(async move {
            signals.recv().await;
            let _ = events.send(Event::Signal(kind.as_raw_value()));
        });
    }
    spawn(move || runtime.block_on(std::future::pending()))
}

fn watch_group(group: &Group, every: Duration, events: &SyncSender<Event>) {
    let (mut others, mut committed) = (Others::default(), None::<(u64, Instant)>);
    loop {
        let (rows, now) = (ask_all(group, &mut others), Instant::now());
        let newest = rows.iter().filter_map(|row| Some(row.status.as_ref().ok()?.commit)).max();
        let speed = newest.zip(committed).map(|(newest, (before, at))| {
            let entries = newest.saturating_sub(before) as f64;
            format!("{:.0} entries a second", entries / now.duration_since(at).as_secs_f64())
        });
        committed = newest.map(|newest| (newest, now));
        let mut lines = table(&HEAD, &rows.iter().map(cells).collect::<Vec<_>>());
        lines.extend(shares(&rows));
        lines.extend(remarks(&rows).into_iter().chain(speed));
        if events.send(Event::Lines(lines)).is_err() {
            return;
        }
        thread::sleep(every);
    }
}

/// For the directory of a cluster: what each node has of the groups, and the moves under way.
fn shares(rows: &[Row]) -> Vec<String> {
    let share = |row: &Row| {
        let figure = |name: &str| row.figures.get(name).copied();
        let leaders = figure("groups_led")?.saturating_sub(figure("leads_directory")?);
        let all = [
            row.status.as_ref().ok()?.node,
            figure("replicas")?,
            leaders,
            figure("groups_changing").unwrap_or(0),
        ];
        Some(all.map(|it| it.to_string()).to_vec())
    };
    let each = Vec::from_iter(rows.iter().filter_map(share));
    if each.is_empty() {
        return Vec::new();
    }
    let most = |name: &str| {
        rows.iter().filter_map(|row| row.figures.get(name).copied()).max().unwrap_or(0)
    };
    let mut lines = table(&["NODE", "REPLICAS", "LEADS", "CHANGES"], &each);
    let [groups, moving, leaving] = ["groups", "groups_moving", "nodes_leaving"].map(most);
    lines.push(format!("groups: {groups}; moving: {moving}; nodes that leave: {leaving}"));
    lines
}

fn cells(row: &Row) -> Vec<String> {
    let Status { node, role, term, leader, durable, commit, applied, lag, .. } = match &row.status {
        Ok(status) => status,
        // A long address must not widen the first column.
        Err(why) if row.member.is_none() => {
            return vec!["-".to_owned(), silent(row, why).join(" ")];
        }
        Err(why) => return silent(row, why),
    };
    let leader = leader.map_or("-".to_owned(), |leader| leader.to_string());
    let mut cells = vec![node.to_string(), plain(role), term.to_string(), leader];
    cells.extend([durable, commit, applied, lag].map(u64::to_string));
    cells
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_line_is_broken_at_spaces_and_a_long_word_anywhere() {
        assert_eq!(wrapped("one two three", 7), ["one two", "three"]);
        assert_eq!(wrapped("one twö three", 6), ["one", "twö", "three"]);
        assert_eq!(wrapped("ééééé", 2), ["éé", "éé", "é"]);
    }
}
