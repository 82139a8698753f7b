//! What the clients of one piece of a run have seen, in the form that `quorate sim check-history` reads.
//! `tests/porcupine/README.md` describes the fields.

use crate::demo::caller::Way;
use crate::demo::words;
use crate::verdict::{Failure, Verdict};
use quorate::lease::Token;
use quorate_sim::history::{self, check, lines};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How many steps the search for an order may take for each key.
const BUDGET: u64 = 20_000_000;
/// What the name of each file begins with.
const PREFIX: &str = "history-";

/// An operation on a register, whose first value is the empty text.
pub(super) enum Call {
    /// With the value that was read.
    Read(String),
    Write(String),
    /// Compare and set, with the old and the new value.
    Cas(String, String),
}

/// How an operation has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    /// It took effect. The answer about a lease names its token.
    Done(Option<Token>),
    /// A compare and set has found another value.
    Mismatch,
    /// It had no effect.
    Failed,
    /// It may take effect at any later time.
    Unknown,
}

pub(super) struct Operation<'a> {
    pub(super) process: u64,
    pub(super) way: Way,
    pub(super) key: &'a str,
    pub(super) call: Call,
    pub(super) end: End,
    /// Before the request was sent, and after the answer arrived.
    pub(super) times: [Duration; 2],
}

/// The lines, each with its time.
#[derive(Default)]
pub(super) struct History(Vec<(u64, String)>);

impl History {
    pub(super) fn record(&mut self, operation: Operation<'_>) {
        let Operation { process, way, key, call, end, times: [began, ended] } = operation;
        let (function, sent, seen) = match call {
            Call::Read(value) => ("read", Value::Null, json!(value)),
            Call::Write(value) => ("write", json!(value), json!(value)),
            Call::Cas(old, new) => ("cas", json!([old, new]), json!([old, new])),
        };
        let way = match way {
            Way::Normal => "normal",
            Way::Signed => "signed",
            Way::Critical => "critical",
        };
        let line = |kind| json!({ "process": process, "type": kind, "f": function, "key": key, "way": way });
        let (mut first, mut last) = match end {
            End::Done(_) => (line("invoke"), line("ok")),
            End::Mismatch | End::Failed => (line("invoke"), line("fail")),
            End::Unknown => (line("invoke"), line("info")),
        };
        first["value"] = sent;
        if let End::Done(token) = end {
            last["value"] = seen;
            if let Some(token) = token {
                last["token"] = token.index().number().into();
            }
        } else if end == End::Mismatch {
            last["mismatch"] = true.into();
        }
        self.push(began, first);
        self.push(ended, last);
    }

    /// Records a fault of a node, as Jepsen's nemesis does. Checkers skip the line.
    pub(super) fn fault(&mut self, time: Duration, what: &str, node: usize) {
        self.push(
            time,
            json!({ "process": "nemesis", "type": "info", "f": what, "value": node + 1 }),
        );
    }

    fn push(&mut self, time: Duration, mut line: Value) {
        let time = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        line["time"] = time.into();
        self.0.push((time, format!("{line}\n")));
    }

    /// Takes the lines of another history.
    pub(super) fn append(&mut self, other: &mut Self) {
        self.0.append(&mut other.0);
    }

    /// The lines in the order of time.
    pub(super) fn into_text(mut self) -> String {
        self.0.sort_by_key(|line| line.0);
        self.0.into_iter().map(|line| line.1).collect()
    }
}

/// Checks that the operations are linearizable, and returns how many there are. If they are not, writes them to `file`.
pub(super) fn judge(text: &str, file: &Path) -> Result<usize, String> {
    let mut count = 0;
    for (key, part) in &lines::read(text.as_bytes()).map_err(words)? {
        count += part.history.operations().len();
        let why = match check(&part.register, &part.history, BUDGET) {
            history::Verdict::Linearizable(_) => continue,
            history::Verdict::Violated(_) => "is not linearizable",
            history::Verdict::Undecided => "is too long to be checked",
        };
        save(text, file)?;
        return Err(format!("the history of {key} {why}: {}", file.display()));
    }
    if count == 0 { Err("no client has read or written".to_owned()) } else { Ok(count) }
}

pub(super) fn save(text: &str, file: &Path) -> Result<(), String> {
    fs::write(file, text).map_err(|error| format!("cannot write {}: {error}", file.display()))
}

/// The file of a piece in the folder of `--histories`. The pieces are numbered from 1 on.
pub(super) fn file_in(folder: &Path, piece: u32) -> PathBuf {
    folder.join(format!("{PREFIX}{piece:04}.jsonl"))
}

/// Creates the folder of `--histories`. Refuses one that takes no files, or that has the histories of another run.
pub(super) fn prepare(folder: &Path) -> Verdict {
    let refused = |why: String| Failure::Usage(format!("--histories {}: {why}", folder.display()));
    let unusable = |error| refused(format!("{error}; give a folder in which you can create files"));
    fs::create_dir_all(folder).map_err(unusable)?;
    let mut entries = fs::read_dir(folder).map_err(unusable)?.flatten();
    if entries.any(|it| it.file_name().to_string_lossy().starts_with(PREFIX)) {
        let why = format!("it has files named {PREFIX}*; remove them, or give another folder");
        return Err(refused(why));
    }
    let first = file_in(folder, 1);
    fs::File::create_new(&first).and_then(|_| fs::remove_file(&first)).map_err(unusable)
}
