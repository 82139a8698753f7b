//! What happened when a node was last asked. A request that is answered touches no text here.

use super::SILENT;
use crate::tls::is_timeout;
use std::fmt;

#[derive(Debug)]
pub(in crate::client) struct Cause {
    text: String,
    names_tls: bool,
    /// Whether the node has been asked since, and has said nothing that is worth a text.
    is_silent: bool,
}

impl Cause {
    pub(in crate::client) fn not_asked() -> Self {
        Self::of("was not asked".to_owned())
    }

    pub(in crate::client) fn of(text: String) -> Self {
        Self { names_tls: text.contains("TLS"), is_silent: false, text }
    }

    /// The last attempt of a request has little time, so its timeout does not replace a cause that names TLS.
    pub(in crate::client) fn note(&mut self, new: String) {
        if !(self.names_tls && is_timeout(&new)) {
            *self = Self::of(new);
        }
    }

    /// The node is asked.
    pub(in crate::client) const fn await_answer(&mut self) {
        self.is_silent = !self.names_tls;
    }

    /// Lets the next request find a cause that names TLS anew.
    pub(in crate::client) fn forget_tls(&mut self) {
        if self.names_tls {
            *self = Self::not_asked();
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_silent { SILENT } else { &self.text })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::session::Trouble;
    use crate::tls::explain_handshake;
    use std::io;

    #[test]
    fn a_timeout_does_not_hide_a_mismatch() {
        let text = |error: io::Error| Trouble::unreachable(&error).text;
        let mismatch = text(explain_handshake(io::ErrorKind::UnexpectedEof.into()));
        let mut why = Cause::of(mismatch.clone());
        why.note(text(io::ErrorKind::TimedOut.into()));
        why.note(text(io::ErrorKind::WouldBlock.into()));
        why.await_answer();
        assert_eq!(why.to_string(), mismatch);
        why.note("knows no leader".to_owned());
        assert_eq!(why.to_string(), "knows no leader");
        why.await_answer();
        assert_eq!(why.to_string(), SILENT);
    }
}
