//! Three emulated boards and an ordinary node in one group. This program is the network of the boards: it passes frames between
//! their serial lines and the node, loses and damages some, cuts a line and resets a board. It checks that no two boards run the
//! motor at once.

mod board;
mod cable;
mod gateway;
#[path = "../../src/line.rs"]
mod line;
mod relay;
mod translation;
mod watch;

use line::Message;
use quorate::id::EntryId;
use quorate::limits::BOARD;
use relay::{BOARDS, Figures, NODE, Relay};
use std::fmt::Display;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

fn tell(line: impl Display) {
    println!("{line}");
    let _ = std::io::stdout().flush();
}

/// A member in the words of the story.
fn name(member: Option<usize>) -> String {
    member.filter(|it| *it < BOARDS).map_or("the node".to_owned(), |it| format!("board {it}"))
}

fn begin(relay: &mut Relay) -> Result<(), String> {
    relay.start_node()?;
    for board in 0..BOARDS {
        relay.switch_on(board)?;
    }
    relay.until("a leader", 20, |it| it.leader().is_some())?;
    let leader = name(relay.leader());
    tell(format_args!("Three boards and a node are one group. The leader is {leader}."));
    relay.until("the motor runs four times", 30, |it| it.motor.grants.len() >= 4)
}

/// Resets a board while it runs the motor. Returns the board, and what it had in its flash then.
fn reset(relay: &mut Relay) -> Result<(usize, Vec<u8>), String> {
    relay.until("a board runs the motor", 10, |it| it.motor.holder().is_some())?;
    let board = relay.motor.holder().unwrap_or(0);
    let (before, count) = (relay.started[board], relay.grants_of(board));
    relay.switch_off(board);
    let flash = std::fs::read(relay.flash_of(board)).map_err(|error| error.to_string())?;
    relay.switch_on(board)?;
    relay.until("the board that was reset starts", 10, |it| it.started[board].is_some())?;
    let (Some(before), Some(now)) = (before, relay.started[board]) else {
        return Err(format!("board {board} ran before it had started"));
    };
    let has_flash = now.incarnation == before.incarnation && now.last > EntryId::ZERO;
    let last = now.last.index;
    if !has_flash || now.boot != before.boot + 1 {
        return Err(format!("expected that board {board} continues from its flash: entry {last}"));
    }
    relay.until("that board runs the motor again", 30, |it| it.grants_of(board) > count)?;
    tell(format_args!(
        "Board {board} was reset while it ran the motor, and continued from entry {last} in its flash."
    ));
    Ok((board, flash))
}

/// Cuts the line of the leader, or of another board if the node leads, while it runs the motor.
fn cut(relay: &mut Relay) -> Result<(), String> {
    relay.until("the leader runs the motor", 40, |it| {
        let leader = it.leader().filter(|leader| *leader != NODE);
        it.motor.holder().is_some_and(|holder| leader.is_none_or(|leader| leader == holder))
    })?;
    let board = relay.motor.holder().unwrap_or(0);
    let led = relay.leader() == Some(board);
    relay.cut(board, true);
    relay.until("the board without a line stops the motor", 5, |it| {
        it.motor.holder() != Some(board)
    })?;
    relay.until("the others have a leader", 20, |it| it.leader() != Some(board))?;
    let count = relay.motor.grants.len();
    relay.until("the others run the motor", 20, |it| it.motor.grants.len() > count)?;
    relay.cut(board, false);
    let count = relay.grants_of(board);
    relay.until("that board runs the motor again", 30, |it| it.grants_of(board) > count)?;
    let leader =
        if led { format!(", with {} as leader", name(relay.leader())) } else { String::new() };
    tell(format_args!(
        "The line of board {board} was cut while it ran the motor. The others went on{leader}."
    ));
    Ok(())
}

/// Runs a command of an operator while the group works, and returns what it prints.
fn ask(relay: &mut Relay, arguments: &str) -> Result<String, String> {
    let (mut command, done) = (relay.operator(arguments), Arc::new(OnceLock::new()));
    let ending = Arc::clone(&done);
    thread::spawn(move || ending.set(command.output()));
    relay.until("the operator has an answer", 15, |_| done.get().is_some())?;
    match done.get() {
        Some(Ok(output)) if output.status.success() => {
            Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
        }
        Some(Ok(output)) => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
        other => Err(format!("the operator's program does not start: {other:?}")),
    }
}

/// Kills the node for so long that the boards have compacted their logs, and it needs a snapshot of theirs.
fn kill(relay: &mut Relay) -> Result<(), String> {
    relay.kill_node();
    let needed = relay.last.plus(BOARD.entries as u64);
    relay.until("the boards go on without the node", 60, |it| it.last >= needed)?;
    relay.start_node()?;
    let end = Instant::now() + Duration::from_secs(20);
    loop {
        // The log of a node that has not received a snapshot begins at the first entry.
        let status = ask(relay, "status --json").unwrap_or_else(|why| why);
        let first = status.split_once("\"first\":").map_or("", |(_, rest)| rest);
        let first = first.split(',').next().unwrap_or("").parse().unwrap_or(0);
        if first > 1 {
            tell(format_args!(
                "The node was killed, and got a snapshot of {} entries from a board.",
                first - 1
            ));
            return Ok(());
        }
        if Instant::now() > end {
            return Err(format!("expected that the node gets a snapshot from a board: {status}"));
        }
    }
}

/// Gives a board another flash. It has forgotten votes and entries, so the others must not let it in.
fn replace_flash(relay: &mut Relay, board: usize, flash: Option<&[u8]>) -> Result<(), String> {
    relay.switch_off(board);
    let file = relay.flash_of(board);
    let replaced =
        flash.map_or_else(|| std::fs::remove_file(&file), |it| std::fs::write(&file, it));
    replaced.map_err(|error| error.to_string())?;
    relay.switch_on(board)?;
    relay.until("a board with another flash is refused", 10, |it| it.refused[board].is_some())?;
    if relay.takes_part(board) {
        return Err(format!("board {board} takes part in the group, and has forgotten its votes"));
    }
    let what = if flash.is_some() { "older content in its" } else { "an empty" };
    let why = relay.refused[board].as_deref().unwrap_or("").split(';').next().unwrap_or("");
    tell(format_args!("Board {board} came back with {what} flash, and was not let in: {why}."));
    Ok(())
}

/// Prints what the boards measured.
fn measure(relay: &mut Relay) -> Result<(), String> {
    for board in relay.boards.iter_mut().flatten() {
        // The group goes on until all boards have answered, so a damaged frame may precede or follow the question. Here both do.
        board.cable.send(&Message::Measure {}, &[], Some(8));
        board.cable.ask();
        board.cable.send(&Message::Measure {}, &[], Some(8));
    }
    relay.until("the figures of the boards", 10, |it| it.figures.iter().all(Option::is_some))?;
    for (number, (board, figures)) in relay.boards.iter().zip(&relay.figures).enumerate() {
        let (Some(board), Some(figures)) = (board, figures) else { continue };
        let (expected, damaged, overrun) =
            (board.cable.expected(), figures.damaged, figures.overrun);
        if damaged != expected || overrun > 0 {
            return Err(format!(
                "board {number} got {expected} damaged frames, noticed {damaged} and lost {overrun} bytes"
            ));
        }
    }
    let most = |of: fn(&Figures) -> u32| relay.figures.iter().flatten().map(of).max().unwrap_or(0);
    let all = |of: fn(&Figures) -> u32| relay.figures.iter().flatten().map(of).sum::<u32>();
    let (damaged, snapshots) = (all(|it| it.damaged), all(|it| it.snapshots));
    tell(format_args!("{damaged} damaged frames noticed, {snapshots} snapshots stored."));
    tell(format_args!("bytes of RAM for statics  {:>7}", most(|it| it.ram)));
    tell(format_args!("bytes of deepest stack    {:>7}", most(|it| it.stack)));
    tell(format_args!("bytes of flash            {:>7}", most(|it| it.flash)));
    Ok(())
}

fn play(relay: &mut Relay) -> Result<(), String> {
    begin(relay)?;
    let (board, flash) = reset(relay)?;
    cut(relay)?;
    let answer = ask(relay, "lease acquire door --holder operator --for 10s")?;
    tell(format_args!("An operator asked the node for a lease: {answer}."));
    // Boards know no data: such an entry would stop them.
    let refusal = ask(relay, "data add visits 1").err().unwrap_or_default();
    if !refusal.contains("only leases") {
        return Err(format!("expected that data are refused, beside boards: {refusal}"));
    }
    kill(relay)?;
    relay.until("the motor runs ten times", 30, |it| it.motor.grants.len() >= 10)?;
    let count = relay.motor.grants.len();
    tell(format_args!("{count} leases of the motor, and never two holders at once."));
    measure(relay)?;
    // The others know a later run by the number of starts.
    relay.switch_off(board);
    relay.switch_on(board)?;
    relay.until("a board starts once more", 10, |it| it.takes_part(board))?;
    replace_flash(relay, board, Some(&flash))?;
    replace_flash(relay, board, None)
}

fn main() -> ExitCode {
    let mut arguments = std::env::args_os().skip(1).map(PathBuf::from);
    let (Some(board), Some(node), Some(folder)) =
        (arguments.next(), arguments.next(), arguments.next())
    else {
        eprintln!("usage: relay PROGRAM-OF-THE-BOARDS QUORATE EMPTY-FOLDER");
        return ExitCode::from(2);
    };
    let played = Relay::new([board, node], folder).and_then(|mut relay| {
        let played = play(&mut relay);
        let refused = relay.refused.iter().flatten().map(|why| format!("; refused: {why}"));
        played.map_err(|why| why + &refused.collect::<String>())
    });
    match played {
        Ok(()) => {
            tell("firmware: ok");
            ExitCode::SUCCESS
        }
        Err(why) => {
            tell(format_args!("firmware: {why}"));
            ExitCode::FAILURE
        }
    }
}
