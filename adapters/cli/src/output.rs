//! Output of commands: results on standard output, everything else on standard error.

pub(crate) use crate::text::{plain, tell};
use crate::threads::boxed;
use crate::verdict::{Failure, Verdict};
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use std::io::{self, IsTerminal as _, Write as _};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Writes a line of the result. If the reader has closed the pipe, as `head` does, the command ends without
/// an error message.
pub(crate) fn show(line: &str) -> Verdict {
    let mut out = io::stdout().lock();
    out.write_all(line.as_bytes()).and_then(|()| out.write_all(b"\n")).map_err(not_written)?;
    // The reader of a watch through a pipe needs each line at once.
    out.flush().map_err(not_written)
}

/// Like `println!`, for a command whose exit code is its verdict. If the reader has closed the pipe, the command goes on.
macro_rules! report {
    ($($line:tt)*) => {
        $crate::output::report_line(&format!($($line)*))
    };
}
pub(crate) use report;

pub(crate) fn report_line(line: &str) {
    if let Err(Failure::Refused(why)) = show(line) {
        tell(&why);
    }
}

/// Lets `result` write to standard output through a buffer.
pub(crate) fn write(result: impl FnOnce(&mut dyn io::Write) -> io::Result<()>) -> Verdict {
    let mut out = io::BufWriter::new(io::stdout().lock());
    result(&mut out).and_then(|()| out.flush()).map_err(not_written)
}

fn not_written(error: io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::BrokenPipe => Failure::OutputClosed,
        _ => Failure::Refused(format!("cannot write the result: {error}; free some disk space")),
    }
}

/// Writes a value as one line of JSON.
pub(crate) fn show_json(value: &impl serde::Serialize) -> Verdict {
    let line = serde_json::to_string(value);
    show(&line.map_err(|error| Failure::Refused(format!("cannot be written as JSON: {error}")))?)
}

/// A duration for people, rounded to about three digits.
pub(crate) fn readable(time: Duration) -> String {
    let seconds = time.as_secs();
    match time.as_millis() {
        millis @ ..1_000 => format!("{millis} ms"),
        1_000..60_000 => format!("{:.1} s", time.as_secs_f64()),
        60_000..3_600_000 => format!("{} m {} s", seconds / 60, seconds % 60),
        _ => format!("{} h {} m", seconds / 3_600, seconds / 60 % 60),
    }
}

/// The lines of a table, with columns as wide as their widest cell. A row may have fewer cells than the head:
/// its last cell then extends over the missing columns.
pub(crate) fn table(head: &[&str], rows: &[Vec<String>]) -> Vec<String> {
    let mut widths: Vec<_> = head.iter().map(|title| title.chars().count()).collect();
    for row in rows {
        let (_, padded) = row.split_last().unwrap_or((&String::new(), &[]));
        for (width, cell) in widths.iter_mut().zip(padded) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let line = |cells: &[&str]| {
        let padded: Vec<_> =
            cells.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        padded.join("  ").trim_end().to_owned()
    };
    let rows = rows.iter().map(|row| row.iter().map(String::as_str).collect::<Vec<_>>());
    std::iter::once(head.to_vec()).chain(rows).map(|cells| line(&cells)).collect()
}

/// A progress line on standard error while a command waits. It appears only on a terminal, and only if the
/// wait is not short.
pub(crate) struct Waiting {
    thread: Option<(Sender<()>, JoinHandle<()>)>,
}

/// A wait that is shorter than this shows no progress line.
const DELAY: Duration = Duration::from_millis(400);
/// How often the progress line is updated.
const INTERVAL: Duration = Duration::from_millis(100);

impl Waiting {
    /// Shows `what` the command waits for, until the value is dropped.
    pub(crate) fn show(what: &str) -> Self {
        if !io::stderr().is_terminal() {
            return Self { thread: None };
        }
        let (stop, stopped) = channel::<()>();
        let what = what.to_owned();
        let began = Instant::now();
        let thread = thread::Builder::new().spawn(boxed(move || {
            let mut pause = DELAY;
            let mut is_shown = false;
            while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                let line = format!("\rquorate: {what}, {:.1} s", began.elapsed().as_secs_f32());
                // A job in the background would write over the shell's prompt.
                let is_behind = tcgetpgrp(io::stderr()).is_ok_and(|group| group != getpgrp());
                is_shown = !is_behind && io::stderr().write_all(line.as_bytes()).is_ok();
                pause = INTERVAL;
            }
            if is_shown {
                let _ = io::stderr().write_all(b"\r\x1b[K");
            }
        }));
        Self { thread: thread.ok().map(|it| (stop, it)) }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let row = |cells: &[&str]| cells.iter().map(|cell| (*cell).to_owned()).collect();
        let rows = [row(&["1", "é", "x"]), row(&["200", "an early end"]), row(&["3", "y", "z"])];
        let lines = ["node  b  c", "1     é  x", "200   an early end", "3     y  z"];
        assert_eq!(table(&["node", "b", "c"], &rows), lines);
    }

    #[test]
    fn a_readable_duration_has_the_unit_that_fits() {
        let text = |millis| readable(Duration::from_millis(millis));
        assert_eq!([text(0), text(999), text(1_000)], ["0 ms", "999 ms", "1.0 s"]);
        assert_eq!([text(61_000), text(7_260_000)], ["1 m 1 s", "2 h 1 m"]);
    }

    #[test]
    fn control_characters_from_outside_are_replaced() {
        assert_eq!(plain("a\x1b[2Jb\nc"), "a\u{fffd}[2Jb\u{fffd}c");
    }
}
