//! The benchmark program: measures Quorate and other libraries, the peers, in the same way.
//!
//! ```text
//! cargo bench -p quorate-bench [-- [--json] [--ours] [--hold FILE | --record FILE] [TARGET...]]
//! ```
//!
//! `--ours` measures only Quorate, and compares with recorded figures of the peers. Without the feature
//! `peers`, which builds them, this is always so. The program counts instructions, allocations and bytes with
//! valgrind. These figures are nearly the same in each run, so they decide whether the program succeeds.
//! Times are only reported. The program fails if such a figure is more than 5 % worse than in `known.txt`, or in the file after
//! `--hold`. `--record` writes the figures into a file, and then only `--hold` lets the program fail.
//!
//! `cargo bench -p quorate-bench -- growth` counts how the cost of a unit of work grows with the size of what a group
//! holds, and draws it into `docs/growth.svg`.
//!
//! Exit codes: 0 if no deterministic figure got worse, 1 if one did,
//! 2 for wrong usage, 3 if a figure cannot be measured.

mod child;
#[cfg(feature = "crdts")]
#[path = "peers/crdts.rs"]
mod crdts_set;
mod growth;
mod known;
mod load;
mod ours;
#[cfg(feature = "peers")]
mod peers;
mod row;
mod targets;

use known::Known;
use std::process::ExitCode;
use targets::{ALL, Bench, Target};

fn main() -> ExitCode {
    // `cargo bench` adds `--bench` to what it was given.
    let words: Vec<String> = std::env::args().skip(1).filter(|word| word != "--bench").collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words[..] {
        [child::CHILD, ref words @ ..] => {
            if child::run(words) {
                ExitCode::SUCCESS
            } else {
                eprintln!("unknown load: {}", words.join(" "));
                ExitCode::from(2)
            }
        }
        ["growth"] => match growth::draw() {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("{error}");
                ExitCode::from(3)
            }
        },
        ref words => match Options::parse(words) {
            Some(options) => match options.run() {
                Ok(true) => ExitCode::SUCCESS,
                Ok(false) => ExitCode::FAILURE,
                Err(error) => {
                    eprintln!("{error}");
                    ExitCode::from(3)
                }
            },
            None => {
                eprintln!(
                    "usage: quorate-bench [--json] [--ours] [--hold FILE | --record FILE] [TARGET...] | growth\n\n\
                     \x20 --json         print one JSON object a line for each figure\n\
                     \x20 --ours         measure only Quorate, and compare with recorded figures of the peers\n\
                     \x20 --hold FILE    compare with the figures in this file, and not with known.txt\n\
                     \x20 --record FILE  write the figures into this file\n\n\
                     `growth` draws how costs grow with size into docs/growth.svg.\n\n\
                     The targets, all of which are measured by default:"
                );
                // `.ci/run` takes each indented line that begins with a letter for a target.
                ALL.iter().for_each(|target| eprintln!("  {:14} {}", target.id, target.title));
                ExitCode::from(2)
            }
        },
    }
}

/// The command line.
struct Options {
    json: bool,
    ours: bool,
    hold: Option<String>,
    record: Option<String>,
    targets: Vec<&'static Target>,
}

impl Options {
    fn parse(words: &[&str]) -> Option<Self> {
        let ours = cfg!(not(feature = "peers"));
        let mut options = Self { json: false, ours, hold: None, record: None, targets: Vec::new() };
        let mut words = words.iter();
        while let Some(word) = words.next() {
            match *word {
                "--json" => options.json = true,
                "--ours" => options.ours = true,
                "--hold" => options.hold = Some((*words.next()?).to_owned()),
                "--record" => options.record = Some((*words.next()?).to_owned()),
                name => options.targets.push(targets::find(name)?),
            }
        }
        if options.targets.is_empty() {
            options.targets = ALL.iter().collect();
        }
        Some(options)
    }

    /// Measures. Returns whether no figure got worse.
    fn run(self) -> Result<bool, String> {
        let mut bench = Bench { with_peers: !self.ours, counter: child::Counter::default() };
        let known = Known::read(self.hold.as_deref().unwrap_or(known::USUAL))?;
        let (mut found, mut objections) = (Known::default(), Vec::new());
        if !self.json {
            println!("{}\n{}", row::LEGEND, row::heading());
        }
        for target in self.targets {
            if !self.json {
                println!("{}: {}", target.id, target.title);
            }
            let rows = (target.measure)(&mut bench);
            for row in rows.map_err(|error| format!("{}: {error}", target.id))? {
                let row = known.complete(row);
                println!("{}", if self.json { row.json() } else { row.line() });
                found.add(&row);
                objections.extend(known::objection(&row));
            }
        }
        if let Some(path) = &self.record {
            found.write(path)?;
        }
        objections.iter().for_each(|objection| eprintln!("worse: {objection}"));
        Ok(objections.is_empty() || (self.record.is_some() && self.hold.is_none()))
    }
}
