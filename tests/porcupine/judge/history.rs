//! Turns the lines of a history into Porcupine's operations.

use crate::register::{Register, Step, Value};
use porcupine_rs::Operation;
use serde_json::Value as Json;
use std::collections::BTreeMap;

/// The return time of an operation whose outcome is unknown.
const END: i64 = i64::MAX;

type Keys = BTreeMap<String, Vec<Operation<Register>>>;

#[derive(Default)]
struct Reader {
    keys: Keys,
    /// The `invoke` line of each process whose operation has not ended.
    open: BTreeMap<u32, Json>,
    values: BTreeMap<String, Value>,
}

/// The operations of each key.
pub fn read(text: &str) -> Result<Keys, String> {
    let mut reader = Reader::default();
    for (number, line) in (1..).zip(text.lines()) {
        reader.line(line).map_err(|why| format!("line {number}: {why}"))?;
    }
    match reader.open.keys().next() {
        Some(process) => Err(format!("the last operation of process {process} has no end")),
        None if reader.keys.is_empty() => Err("there is no operation".to_owned()),
        None => Ok(reader.keys),
    }
}

impl Reader {
    fn line(&mut self, text: &str) -> Result<(), String> {
        let line: Json = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if line["process"] == "nemesis" {
            return Ok(());
        }
        let process = line["process"].as_u64().and_then(|it| u32::try_from(it).ok());
        let process = process.ok_or("the process is no number")?;
        match (self.open.remove(&process), line["type"] == "invoke") {
            (None, true) => drop(self.open.insert(process, line)),
            (Some(call), false) => self.operation(process, &call, &line)?,
            (Some(_), true) => return Err("the process has begun another operation".to_owned()),
            (None, false) => return Err("the process has begun no operation".to_owned()),
        }
        Ok(())
    }

    fn operation(&mut self, process: u32, call: &Json, end: &Json) -> Result<(), String> {
        let key = call["key"].as_str().ok_or("the key is no text")?;
        let times = call["time"].as_i64().zip(end["time"].as_i64()).filter(|it| it.0 <= it.1);
        let (call_time, ended) = times.ok_or("a time is missing, or the times go back")?;
        let return_time = if end["type"] == "info" { END } else { ended };
        if let Some(op) = self.step(call, end)? {
            let client_id = Some(process);
            let operation = Operation { client_id, call_time, return_time, op, metadata: None };
            self.keys.entry(key.to_owned()).or_default().push(operation);
        }
        Ok(())
    }

    /// `None` for an operation that has changed nothing and shown nothing.
    fn step(&mut self, call: &Json, end: &Json) -> Result<Option<Step>, String> {
        let (sent, token) = (&call["value"], end["token"].as_u64());
        let names = call["f"].as_str().zip(end["type"].as_str());
        Ok(Some(match names.unwrap_or_default() {
            ("read", "ok") => Step::Read { value: self.value(&end["value"])?, token },
            ("write", "ok" | "info") => Step::Write { value: self.value(sent)? },
            ("cas", "ok") => {
                Step::Swapped { old: self.value(&sent[0])?, new: self.value(&sent[1])?, token }
            }
            ("cas", "info") => {
                Step::Unknown { old: self.value(&sent[0])?, new: self.value(&sent[1])? }
            }
            ("cas", "fail") if end["mismatch"] == true => {
                Step::Mismatch { old: self.value(&sent[0])? }
            }
            ("read", "info") | ("read" | "write" | "cas", "fail") => return Ok(None),
            (function, kind) => return Err(format!("no {function:?} ends with {kind:?}")),
        }))
    }

    fn value(&mut self, value: &Json) -> Result<Value, String> {
        let (text, next) = (value.as_str().ok_or("a value is no text")?, self.values.len() + 1);
        Ok(if text.is_empty() { 0 } else { *self.values.entry(text.to_owned()).or_insert(next) })
    }
}
