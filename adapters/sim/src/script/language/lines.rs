//! Reads a script line by line, and skips comments and expected outputs.

use super::commands::{Parser, changes};
use super::words::meant;
use super::{Command, LONGEST_LINE, MOST_BYTES, MOST_LINES, Malformed, Script, Step};
use quorate_host::text::typed;

/// Parses a script.
///
/// # Errors
/// [`Malformed`], which names the first invalid line.
pub fn read(bytes: &[u8]) -> Result<Script, Malformed> {
    let mut parser = Parser { nodes: 0, steps: Vec::new() };
    let mut skip = Skip::Nothing;
    // Whether the next line may continue the list of changes.
    let mut takes_changes = false;
    if bytes.len() > MOST_BYTES {
        return Err(Malformed {
            line: 1,
            what: format!("a script has at most {MOST_BYTES} bytes"),
        });
    }
    for (place, line) in bytes.split(|byte| *byte == b'\n').enumerate() {
        let number = place + 1;
        let wrong = |what: String| Malformed { line: number, what };
        if number > MOST_LINES && !line.is_empty() {
            return Err(wrong(format!("a script has at most {MOST_LINES} lines")));
        }
        if line.len() > LONGEST_LINE {
            return Err(wrong(format!("a line has at most {LONGEST_LINE} bytes")));
        }
        let text = text_of(line).map_err(wrong)?;
        if skip.skips_line(text) || text.is_empty() {
            takes_changes = false;
        } else if text.starts_with('#') || text.starts_with("```") {
        } else if takes_changes && changes(&meant(text)).is_some() {
            parser.add_changes(text).map_err(wrong)?;
        } else {
            let command = parser.command(text).map_err(wrong)?;
            takes_changes = matches!(command, Command::Change { .. });
            parser.steps.push(Step { line: number, text: vec![text.to_owned()], command });
        }
    }
    Ok(Script { steps: parser.steps })
}

/// The text of a line without the spaces around it. A comment may be in another encoding than UTF-8.
fn text_of(line: &[u8]) -> Result<&str, String> {
    let is_around = |c: char| typed(c).is_none_or(char::is_whitespace);
    match std::str::from_utf8(line) {
        Ok(line) => Ok(line.trim_matches(is_around)),
        Err(error) => {
            let (good, _) = line.split_at(error.valid_up_to());
            let good = std::str::from_utf8(good).unwrap_or_default().trim_matches(is_around);
            // What is proposed may contain a `#`.
            let is_comment = good.contains('#') && !meant(good).starts_with("propose ");
            let what = "this is not UTF-8; save the file as UTF-8";
            if is_comment { Ok(good) } else { Err(what.to_owned()) }
        }
    }
}

/// Skips the expected outputs in an etcd test: from `----` to the next empty line, or, if two lines
/// `----` begin them, to the next two such lines.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Skip {
    Nothing,
    /// The line before was `----`.
    Begins,
    ToEmptyLine,
    ToDoubleRule,
    /// As `ToDoubleRule`, and the line before was `----`.
    Ends,
}

impl Skip {
    /// Whether this line is part of an expected output.
    fn skips_line(&mut self, line: &str) -> bool {
        let is_rule = line == "----";
        let before = *self;
        *self = match (before, is_rule) {
            (Self::Nothing, true) => Self::Begins,
            (Self::Nothing, false) | (Self::Ends, true) => Self::Nothing,
            (Self::Begins, true) | (Self::Ends, false) => Self::ToDoubleRule,
            (Self::Begins | Self::ToEmptyLine, _) if line.is_empty() => Self::Nothing,
            (Self::Begins | Self::ToEmptyLine, _) => Self::ToEmptyLine,
            (Self::ToDoubleRule, true) => Self::Ends,
            (Self::ToDoubleRule, false) => Self::ToDoubleRule,
        };
        before != Self::Nothing || *self != Self::Nothing
    }
}
