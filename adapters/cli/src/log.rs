//! The log of a node: lines with time and level on standard error.
//!
//! A thread of its own writes them. So a node goes on if nothing reads its standard error, or its disk is full. Lines that
//! cannot be written are dropped, and the next line that can be written says how many.

use crate::text::plain;
use crate::threads::boxed;
use quorate_host::group::Stopped;
use quorate_host::logging::{Level, Line};
use serde_json::{Map, Value};
use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd as _;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// The most lines that wait to be written.
const WAITING: usize = 1_024;
/// How long a node that ends waits until its last lines are written.
const PATIENCE: Duration = Duration::from_secs(1);

/// The lines that wait, and how many were dropped.
static LINES: OnceLock<SyncSender<Waiting>> = OnceLock::new();
static DROPPED: AtomicU64 = AtomicU64::new(0);

enum Waiting {
    Line(Vec<u8>),
    /// Everything before this is written.
    End(SyncSender<()>),
}

/// Begins the log. From now on the lines of the libraries go there too. With `json`, each line is an object.
pub(crate) fn start(json: bool) {
    // Not through `io::stderr`: its lock would stop other threads while a write blocks.
    let Ok(to) = io::stderr().as_fd().try_clone_to_owned().map(File::from) else { return };
    let (lines, waiting) = sync_channel(WAITING);
    let writing =
        thread::Builder::new().name("log".to_owned()).spawn(boxed(move || write(to, &waiting)));
    if writing.is_err() || LINES.set(lines).is_err() {
        return;
    }
    let subscriber = tracing_subscriber::fmt()
        // These would go to standard error by a macro that panics if it is closed.
        .log_internal_errors(false)
        .event_format(Form { json })
        .with_writer(|| Queue)
        .finish();
    let _ = tracing::subscriber::set_global_default(subscriber);
}

/// Waits until everything is written, unless standard error takes nothing.
pub(crate) fn finish() {
    let Some(lines) = LINES.get() else { return };
    let (done, written) = sync_channel(1);
    let until = Instant::now() + PATIENCE;
    while lines.try_send(Waiting::End(done.clone())).is_err() {
        if Instant::now() >= until {
            return;
        }
        thread::sleep(Duration::from_millis(10));
    }
    let _ = written.recv_timeout(until.saturating_duration_since(Instant::now()));
}

/// Logs something normal.
pub(crate) fn info(text: String) {
    Line::new(Level::Info, text).log();
}

/// Logs why a node has ended.
pub(crate) fn ended(stopped: Stopped) {
    Line::new(Level::Error, stopped.0).log();
}

fn write(mut to: impl Write, waiting: &Receiver<Waiting>) {
    for next in waiting {
        match next {
            Waiting::Line(line) => {
                let dropped = DROPPED.swap(0, Ordering::Relaxed);
                let is_written = (dropped == 0 || to.write_all(&lost(dropped)).is_ok())
                    && to.write_all(&line).is_ok();
                if !is_written {
                    DROPPED.fetch_add(dropped.saturating_add(1), Ordering::Relaxed);
                }
            }
            Waiting::End(done) => drop(done.try_send(())),
        }
    }
}

/// The line about lines that were dropped.
fn lost(count: u64) -> Vec<u8> {
    format!("{} WARN quorate: lines that standard error did not take: {count}\n", time())
        .into_bytes()
}

/// Puts lines into the queue.
struct Queue;

impl Write for Queue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let is_taken =
            LINES.get().is_some_and(|lines| lines.try_send(Waiting::Line(line.to_vec())).is_ok());
        if !is_taken {
            DROPPED.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The form of a line: time, level, the program's name, and the text; or a JSON object.
struct Form {
    json: bool,
}

impl<S, N> FormatEvent<S, N> for Form
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut to: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let (mut fields, level) = (Fields::default(), event.metadata().level());
        event.record(&mut fields);
        if self.json {
            fields.0.insert("time".to_owned(), time().into());
            fields.0.insert("level".to_owned(), level.to_string().into());
            return writeln!(to, "{}", Value::from(fields.0));
        }
        let text = fields.0.get("message").and_then(Value::as_str).unwrap_or_default();
        writeln!(to, "{} {level} quorate: {}", time(), plain(text))
    }
}

/// The fields of an event: its text is `message`.
#[derive(Default)]
struct Fields(Map<String, Value>);

impl Visit for Fields {
    fn record_u64(&mut self, field: &Field, value: u64) {
        self.0.insert(field.name().to_owned(), value.into());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.insert(field.name().to_owned(), value.into());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.0.insert(field.name().to_owned(), format!("{value:?}").into());
    }
}

/// The time in UTC, to the millisecond.
fn time() -> String {
    let mut text = String::new();
    let _ = SystemTime.format_time(&mut Writer::new(&mut text));
    // The library writes microseconds.
    match text.split_once('.') {
        Some((seconds, rest)) => format!("{seconds}.{}Z", rest.get(..3).unwrap_or("000")),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::id::{NodeId, Term};

    /// Takes nothing at first.
    struct Full(u32, Vec<u8>);

    impl Write for &mut Full {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if let Some(left) = self.0.checked_sub(1) {
                self.0 = left;
                return Err(io::ErrorKind::StorageFull.into());
            }
            self.1.extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn lines_that_a_full_disk_did_not_take_are_counted() {
        let (lines, waiting) = sync_channel(8);
        for line in ["one\n", "two\n", "three\n", "four\n"] {
            lines.send(Waiting::Line(line.as_bytes().to_vec())).unwrap();
        }
        drop(lines);
        let mut disk = Full(2, Vec::new());
        write(&mut disk, &waiting);
        let text = String::from_utf8(disk.1).unwrap();
        let lines: Vec<_> = text.lines().collect();
        assert!(lines[0].ends_with(" WARN quorate: lines that standard error did not take: 2"));
        assert_eq!(lines[1..], ["three", "four"], "{text}");
    }

    /// What a node with this log writes for a line.
    fn logged(json: bool, line: &Line) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        let writer = file.reopen().unwrap();
        let subscriber = tracing_subscriber::fmt().event_format(Form { json }).with_writer(writer);
        tracing::subscriber::with_default(subscriber.finish(), || line.log());
        std::fs::read_to_string(file.path()).unwrap()
    }

    #[test]
    fn a_line_is_text_or_an_object() {
        let line = Line::new(Level::Warn, "the \"disk\"\nis slow").by(NodeId::new(2));
        let line = line.in_term(Term::new(5)).because("disk_silent");
        let text = logged(false, &line);
        let rest = text.split_once(' ').unwrap().1;
        assert_eq!(rest, "WARN quorate: node 2: the \"disk\"\u{fffd}is slow\n");
        let object: Value = serde_json::from_str(&logged(true, &line)).unwrap();
        assert_eq!(object["message"], "node 2: the \"disk\"\nis slow");
        assert_eq!((&object["node"], &object["term"]), (&Value::from(2), &Value::from(5)));
        assert_eq!((&object["level"], &object["reason"]), (&"WARN".into(), &"disk_silent".into()));
        assert!(object["time"].as_str().unwrap().ends_with('Z'));
    }

    #[test]
    fn the_time_has_milliseconds() {
        let time = time();
        assert!(time.len() == 24 && time.ends_with('Z') && time.contains('T'), "{time}");
    }
}
