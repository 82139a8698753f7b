//! How a command ends: an error message of one line, and the exit code.

use crate::text::plain;
use quorate_std::client;
use std::fmt;
use std::io::Write as _;
use std::process::ExitCode;
use std::sync::OnceLock;

/// Set if the command line has `--json`.
static IS_JSON: OnceLock<()> = OnceLock::new();
/// What to add to the error message if no node answers.
static ADVICE: OnceLock<&str> = OnceLock::new();

pub(crate) fn write_errors_as_json() {
    let _ = IS_JSON.set(());
}

pub(crate) fn advise_if_unanswered(advice: &'static str) {
    let _ = ADVICE.set(advice);
}

/// Why a command failed. The text is one line that says what is wrong and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// A check failed, or the request was refused: exit code 1.
    Refused(String),
    /// The command line, the configuration or an input file is wrong: exit code 2.
    Usage(String),
    /// There was no answer in time: exit code 3.
    NoAnswer(String),
    /// `lease run --no-wait` has found the lease held: exit code 69, `EX_UNAVAILABLE` of `sysexits.h`.
    Held(String),
    /// The node has ended, and its log says why: exit code 1.
    Logged,
    /// Nodes answered, but none of them leads. The result says so, and no error message does: exit code 4.
    NoLeader,
    /// The reader of standard output has closed it, as `head` does. This is no error: exit code 0.
    OutputClosed,
}

/// The outcome of a command.
pub(crate) type Verdict = Result<(), Failure>;

impl Failure {
    pub(crate) const fn code(&self) -> u8 {
        match self {
            Self::OutputClosed => 0,
            Self::Refused(_) | Self::Logged => 1,
            Self::Usage(_) => 2,
            Self::NoAnswer(_) => 3,
            Self::NoLeader => 4,
            Self::Held(_) => 69,
        }
    }

    /// Writes the error message to standard error, if there is one.
    fn tell(&self) {
        let (error, message) = match (self, ADVICE.get()) {
            (Self::Refused(line), _) => ("refused", line.clone()),
            (Self::Held(line), _) => ("held", line.clone()),
            (Self::Usage(line), _) => ("usage", line.clone()),
            (Self::NoAnswer(line), None) => ("no_answer", line.clone()),
            (Self::NoAnswer(line), Some(advice)) => ("no_answer", format!("{line}; {advice}")),
            (Self::NoLeader | Self::OutputClosed | Self::Logged, _) => return,
        };
        if IS_JSON.get().is_none() {
            return crate::text::tell(&message);
        }
        let object =
            serde_json::json!({ "error": error, "message": message, "exit_code": self.code() });
        let _ = writeln!(std::io::stderr(), "{object}");
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(line) | Self::Usage(line) | Self::NoAnswer(line) | Self::Held(line) => {
                f.write_str(line)
            }
            Self::NoLeader | Self::OutputClosed | Self::Logged => Ok(()),
        }
    }
}

impl From<client::Failure> for Failure {
    /// The message can contain text from nodes, so control characters are replaced.
    fn from(failure: client::Failure) -> Self {
        let line = plain(&failure.to_string());
        match failure {
            client::Failure::Refused(_) => Self::Refused(line),
            _ => Self::NoAnswer(line),
        }
    }
}

/// Prints the error message, if there is one, and returns the exit code.
pub(crate) fn conclude(verdict: Verdict) -> ExitCode {
    match verdict {
        Ok(()) => {
            crate::log::finish();
            ExitCode::SUCCESS
        }
        Err(failure) => conclude_with(&failure, failure.code()),
    }
}

/// As [`conclude`], with another exit code than the failure's own.
pub(crate) fn conclude_with(failure: &Failure, code: u8) -> ExitCode {
    crate::log::finish();
    failure.tell();
    ExitCode::from(code)
}

/// The failure of a request without an answer, with its cause if that is known.
pub(crate) fn no_answer(line: &str, cause: Option<String>) -> Failure {
    let cause = cause.map(|it| format!(". Also, {}", plain(&it)));
    Failure::NoAnswer(format!("{line}{}", cause.unwrap_or_default()))
}
