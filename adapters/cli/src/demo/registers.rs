//! Clients that write and read texts, and record the history of their operations.

use super::nodes::GROUP;
use quorate::data::{Command, Text};
use quorate::lease::{Name, Table};
use quorate::rng::Rng;
use quorate_host::service::data::{Answer, Beside, Query};
use quorate_host::service::either::Extended;
use quorate_sim::history::{Verdict, check, lines};
use quorate_std::client::{Client, Failure};
use serde_json::json;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

const CLIENTS: u64 = 4;
/// How many texts they write and read. More of them make each history shorter.
const KEYS: u64 = 8;
const PATIENCE: Duration = Duration::from_secs(5);
/// How many steps the search for an order may take for each text.
const BUDGET: u64 = 20_000_000;

/// The running clients.
pub(super) struct Registers {
    stop: Arc<AtomicBool>,
    lines: Arc<Mutex<Vec<String>>>,
    threads: Vec<JoinHandle<()>>,
}

/// What the clients did, one JSON object a line, as `quorate sim check-history` reads it.
pub(super) struct History {
    lines: Vec<String>,
    piece: u32,
}

impl Registers {
    /// Starts the clients. No two pieces of a run may have the same number.
    pub(super) fn start(addresses: &[String], piece: u32, seed: u64) -> Self {
        let (stop, lines) = (Arc::new(AtomicBool::new(false)), Arc::default());
        let mut rng = Rng::new(seed);
        let threads = (0..CLIENTS)
            .filter_map(|number| {
                let client = Client::new(addresses, GROUP, PATIENCE).ok()?;
                let (stop, lines) = (Arc::clone(&stop), Arc::clone(&lines));
                let mut one =
                    One { client, process: number, piece, rng: Rng::new(rng.draw()), lines };
                Some(thread::spawn(move || {
                    while !stop.load(Ordering::SeqCst) {
                        one.operate();
                    }
                }))
            })
            .collect();
        Self { stop, lines, threads }
    }

    /// Stops the clients, and returns what they have recorded.
    pub(super) fn stop(self, piece: u32) -> History {
        self.stop.store(true, Ordering::SeqCst);
        self.threads.into_iter().for_each(|thread| drop(thread.join()));
        let lines = std::mem::take(&mut *self.lines.lock().unwrap_or_else(PoisonError::into_inner));
        History { lines, piece }
    }
}

/// One client.
struct One {
    client: Client<Beside<Table>>,
    /// Its number in the history. After an operation without an outcome it goes on under another one.
    process: u64,
    piece: u32,
    rng: Rng,
    lines: Arc<Mutex<Vec<String>>>,
}

impl One {
    fn operate(&mut self) {
        let key = self.rng.below(KEYS);
        let function = if self.rng.below(2) == 0 { "write" } else { "read" };
        self.run(key, function);
    }

    fn run(&mut self, key: u64, function: &str) {
        let key = format!("{}/{key}", self.piece);
        let Ok(name) = Name::new(&key) else { return };
        let outcome = if function == "write" {
            let value = self.rng.draw().to_string();
            let Ok(text) = Text::new(&value) else { return };
            self.record("invoke", function, &key, &value);
            let command = Extended::Second(Command::Write { name, text });
            self.client.command(command).map(|_| value)
        } else {
            self.record("invoke", function, &key, "");
            let query = Extended::Second(Query::One { name });
            self.client.query(query).map(|answer| {
                let Extended::Second(Answer::Entry(entry)) = answer else {
                    return String::new();
                };
                entry.texts.last().map_or_else(String::new, ToString::to_string)
            })
        };
        match outcome {
            Ok(value) => self.record("ok", function, &key, &value),
            Err(Failure::Unknown { .. }) => {
                self.record("info", function, &key, "");
                self.process += CLIENTS;
            }
            // No node has accepted it.
            Err(_) => self.record("fail", function, &key, ""),
        }
    }

    fn record(&self, kind: &str, function: &str, key: &str, value: &str) {
        let line = json!({
            "process": self.process, "type": kind, "f": function, "key": key, "value": value
        });
        self.lines.lock().unwrap_or_else(PoisonError::into_inner).push(line.to_string());
    }
}

impl History {
    /// Reads every text once more, so that the history also shows what the last faults have cost.
    pub(super) fn read_all(&mut self, addresses: &[String]) -> Result<(), String> {
        let client = Client::new(addresses, GROUP, PATIENCE).map_err(|error| error.to_string())?;
        let lines = Arc::new(Mutex::new(std::mem::take(&mut self.lines)));
        let (process, piece, rng) = (u64::from(u32::MAX), self.piece, Rng::new(0));
        let mut one = One { client, process, piece, rng, lines: Arc::clone(&lines) };
        (0..KEYS).for_each(|key| one.run(key, "read"));
        self.lines = std::mem::take(&mut *lines.lock().unwrap_or_else(PoisonError::into_inner));
        Ok(())
    }

    /// Checks that the operations are linearizable, and returns how many there are. If they are not, writes them to `file`.
    pub(super) fn check(&self, file: &Path) -> Result<usize, String> {
        let text = self.lines.join("\n");
        let parts = lines::read(text.as_bytes()).map_err(|error| error.to_string())?;
        let mut count = 0;
        for (key, part) in &parts {
            count += part.history.operations().len();
            let why = match check(&part.register, &part.history, BUDGET) {
                Verdict::Linearizable(_) => continue,
                Verdict::Violated(_) => "is not linearizable",
                Verdict::Undecided => "is too long to be checked",
            };
            fs::write(file, &text).map_err(|error| error.to_string())?;
            return Err(format!("the history of {key} {why}: {}", file.display()));
        }
        if count == 0 { Err("no client has read or written".to_owned()) } else { Ok(count) }
    }
}
