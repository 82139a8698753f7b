//! Says where a configuration file is wrong, and what to do about it.

use std::fmt;
use toml::Spanned;

/// Why a configuration was refused: `FILE:LINE: what is wrong; what to do`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The file.
    pub file: String,
    /// The line, unless the file could not be read at all.
    pub line: Option<usize>,
    /// What is wrong, and what to do.
    pub what: String,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.file, self.what),
            None => write!(f, "{}: {}", self.file, self.what),
        }
    }
}

impl std::error::Error for Error {}

/// The number of the line that follows these bytes, counted from one.
fn line_of_bytes(before: &[u8]) -> usize {
    before.iter().filter(|&&byte| byte == b'\n').count().saturating_add(1)
}

/// What is wrong, and the offset of the byte where it is.
pub(crate) struct Wrong {
    pub(super) at: usize,
    pub(super) what: String,
}

impl Wrong {
    pub(crate) fn at_start(what: &str) -> Self {
        Self { at: 0, what: what.to_owned() }
    }

    pub(crate) fn located(self, file: &str, text: &str) -> Error {
        let before = text.as_bytes().get(..self.at).unwrap_or(text.as_bytes());
        Error { file: file.to_owned(), line: Some(line_of_bytes(before)), what: self.what }
    }
}

pub(crate) fn wrong<T>(value: &Spanned<T>, what: impl Into<String>) -> Wrong {
    Wrong { at: value.span().start, what: what.into() }
}

/// What the parser refuses: its message on one line, followed by what to do.
pub(crate) fn refused(text: &str, error: &toml::de::Error) -> Wrong {
    let at = error.span().map_or(0, |span| span.start);
    if text.trim().is_empty() {
        let what = "the file is empty; begin it with [node], and give that table its keys";
        return Wrong { at, what: what.to_owned() };
    }
    let message = error.message().split_whitespace().collect::<Vec<_>>().join(" ");
    let advice = ADVICE.iter().find(|(part, _)| message.contains(part)).map(|(_, advice)| *advice);
    let advice = advice.unwrap_or_else(|| advice_for(text, at));
    Wrong { at, what: format!("{message}; {advice}") }
}

/// What to do about the messages of the parser that contain these words.
const ADVICE: [(&str, &str); 8] = [
    ("unknown field", "correct its name or remove it"),
    ("missing field", "add it to this table"),
    ("duplicate key", "remove one of the two"),
    ("must be quoted", "put the value in double quotes"),
    ("expected a string", "put the value in double quotes"),
    ("map, expected a sequence", "put its name in two brackets, such as [[member]]"),
    ("invalid type", "give a value of that kind"),
    ("invalid value", "give a value of that kind"),
];

/// What to do about the line at this place, which is no TOML.
fn advice_for(text: &str, at: usize) -> &'static str {
    let before = text.get(..at).unwrap_or_default();
    let begin = before.rfind('\n').map_or(0, |end| end.saturating_add(1));
    let line = text.get(begin..).and_then(|rest| rest.lines().next()).unwrap_or_default();
    match line.split_once('=').map(|(_, value)| value.trim()) {
        Some(value) if value.ends_with(',') => "remove the comma at the end",
        // Such as an address.
        Some(value) if value.contains(':') && !value.contains('"') => {
            "put the value in double quotes"
        }
        _ => "correct the TOML here",
    }
}
