//! Text for the terminal.

use std::io::{self, Write as _};

/// Writes a line to standard error. A failure to write is ignored.
pub(crate) fn tell(line: &str) {
    let _ = writeln!(io::stderr(), "quorate: {line}");
}

/// Text from outside with its control characters replaced, so that it stays on one line and cannot send
/// escape sequences to the terminal.
pub(crate) fn plain(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c }).collect()
}
