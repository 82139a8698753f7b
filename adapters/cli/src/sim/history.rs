//! `quorate sim check-history`: checks whether a history of client operations is linearizable.

use crate::output::{plain, show};
use crate::verdict::{Failure, Verdict, conclude};
use clap::Args;
use quorate_host::sorted::SortedMap;
use quorate_host::text::plain as plain_text;
use quorate_sim::history::lines::{self, Part};
use quorate_sim::history::register::Value;
use quorate_sim::history::{self, Violation};
use std::io::{self, Read as _};
use std::path::PathBuf;
use std::process::ExitCode;

/// The help page: the format of a line, and the exit codes.
const FORMAT: &str = "\
Each line is a JSON object with these fields:
  process   the client, a number or a text; it has one operation at a time
  type      invoke begins an operation; ok, fail or info ends it
  f         the operation: read, write, cas (compare and set) or append
  key       what is read or written, a number or a text
  value     a number or a text; for cas [old, new]
  time      a number; optional: without it, the lines are in the order of time

A JSON array of such objects is read too.

With `time`, an operation that ends when another begins is concurrent with it.

An operation that ends with info, or does not end, may or may not have taken effect. One that ends with
fail had no effect. A key that was never written reads null, which equals \"\". Append turns a number
into a text.

The exit code is 0 if the history is linearizable. It is 1 if not; then the smallest failing prefix of
the events of one key is printed, which is a history itself. It is 2 if the file is not a history, and
3 if the search ended at --budget without a result.
The file may have 1 GiB.";

/// The longest file that is read.
const MOST_BYTES: u64 = 1 << 30;

#[derive(Args, Debug)]
#[command(after_help = FORMAT)]
pub(crate) struct CheckHistory {
    /// The file with the history, one JSON object a line; - is standard input.
    pub(crate) file: PathBuf,
    /// How many steps the search may take for each key before it gives up.
    #[arg(long, value_name = "STEPS", default_value_t = 50_000_000)]
    pub(crate) budget: u64,
}

impl CheckHistory {
    pub(crate) fn run(self) -> ExitCode {
        match self.check() {
            Ok(code) => code,
            Err(failure) => conclude(Err(failure)),
        }
    }

    fn check(&self) -> Result<ExitCode, Failure> {
        let text = self.text()?;
        let parts = lines::read(&text)
            .map_err(|malformed| Failure::Usage(plain(&format!("{}:{malformed}", self.name()))))?;
        if parts.is_empty() {
            let line = format!("{} has no operations; export the history again", self.name());
            return Err(Failure::Usage(line));
        }
        let mut is_undecided = false;
        let mut wrong: Option<(&Value, &Part, Violation)> = None;
        for (key, part) in &parts {
            let verdict = history::check(&part.register, &part.history, self.budget);
            let result = match &verdict {
                history::Verdict::Linearizable(_) => "linearizable".to_owned(),
                history::Verdict::Violated(_) => "not linearizable".to_owned(),
                history::Verdict::Undecided => format!("undecided after {} steps", self.budget),
            };
            let count = part.history.operations().len();
            show(&plain(&format!("key {key}: {result}, {count} operations")))?;
            match verdict {
                history::Verdict::Linearizable(_) => {}
                history::Verdict::Undecided => is_undecided = true,
                history::Verdict::Violated(violation) if wrong.is_none() => {
                    wrong = Some((key, part, violation));
                }
                history::Verdict::Violated(_) => {}
            }
        }
        if let Some((key, part, violation)) = wrong {
            show_prefix(&text, key, part, &violation)?;
            show(&plain(&format!("history: not linearizable key={key}")))?;
            return Ok(ExitCode::from(1));
        }
        if is_undecided {
            show("history: undecided")?;
            return Ok(ExitCode::from(3));
        }
        show("history: linearizable")?;
        Ok(ExitCode::SUCCESS)
    }

    fn text(&self) -> Result<Vec<u8>, Failure> {
        let mut text = Vec::new();
        let mut read = |from: &mut dyn io::Read| from.take(MOST_BYTES + 1).read_to_end(&mut text);
        let is_too_long = if self.is_standard_input() {
            read(&mut io::stdin().lock()).map(|length| length as u64 > MOST_BYTES)
        } else {
            std::fs::File::open(&self.file).and_then(|mut file| {
                Ok(file.metadata()?.len() > MOST_BYTES || read(&mut file)? as u64 > MOST_BYTES)
            })
        };
        let what = match is_too_long {
            Ok(false) => return Ok(lines::one_a_line(&plain_text(&text)).into_owned()),
            Ok(true) => {
                "has more than 1 GiB; check the operations of each key in a file of their own"
                    .to_owned()
            }
            Err(error) => format!("cannot be read: {error}"),
        };
        Err(Failure::Usage(format!("{}: {what}", self.name())))
    }

    fn is_standard_input(&self) -> bool {
        self.file.as_os_str() == "-"
    }

    fn name(&self) -> String {
        match self.is_standard_input() {
            true => "standard input".to_owned(),
            false => plain(&self.file.display().to_string()),
        }
    }
}

/// Prints the lines of a failing prefix as they are in the file.
fn show_prefix(text: &[u8], key: &Value, part: &Part, violation: &Violation) -> Verdict {
    let how = if violation.is_shortest { "smallest" } else { "smallest known" };
    let lines = part.lines(&violation.events);
    let count = lines.len();
    show(&plain(&format!("{how} failing prefix of key {key}, {count} lines:")))?;
    let wanted: SortedMap<usize, usize> = lines.iter().copied().zip(0..).collect();
    let mut found = vec![String::new(); lines.len()];
    for (number, line) in (1..).zip(text.split(|byte| *byte == b'\n')) {
        if let Some(place) = wanted.get(&number) {
            let line = line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(line).trim_ascii();
            // A tab can only be between two fields: inside a JSON text it must be escaped.
            found[*place] = plain(&String::from_utf8_lossy(line).replace('\t', " "));
        }
    }
    found.iter().try_for_each(|line| show(line))
}
