//! Lets Porcupine judge one history of `quorate torture`. README.md describes the format and the model.
//!
//! The exit code is 0 if the history is linearizable, 1 if it is not, 2 if the file is no history, and 3 if the search took too long.

mod history;
mod register;

use porcupine_rs::{CheckResult, check_operations_timeout};
use std::process::ExitCode;
use std::time::Duration;
use std::{env, fs};

/// How long the search may take for each key.
const TIMEOUT: Duration = Duration::from_secs(60);

fn main() -> ExitCode {
    let arguments: Vec<_> = env::args().skip(1).collect();
    let [file] = arguments.as_slice() else {
        eprintln!("usage: judge FILE");
        return ExitCode::from(2);
    };
    let text = fs::read_to_string(file).map_err(|error| error.to_string());
    let keys = match text.and_then(|text| history::read(&text)) {
        Ok(keys) => keys,
        Err(why) => {
            eprintln!("{file}: {why}");
            return ExitCode::from(2);
        }
    };
    for (key, operations) in &keys {
        let (verdict, code) = match check_operations_timeout(operations, TIMEOUT) {
            CheckResult::Ok => continue,
            CheckResult::Illegal => ("not linearizable", 1),
            CheckResult::Unknown => ("timeout", 3),
        };
        println!("{verdict}: {key}");
        return ExitCode::from(code);
    }
    let count: usize = keys.values().map(Vec::len).sum();
    println!("linearizable: {count} operations on {} keys", keys.len());
    ExitCode::SUCCESS
}
