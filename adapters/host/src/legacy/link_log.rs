//! What the log says about the connection to another member, for a node that runs without a server.

use super::context::{ServerContext, SharedBook};
use crate::group::raft::record::Ends;
use std::io::Error;

/// Logs when the connection that a node opens to one other member is lost, and when it returns.
#[derive(Debug)]
pub struct LinkLog {
    book: SharedBook,
    ends: Ends,
}

impl LinkLog {
    /// Before the first connection.
    #[must_use]
    pub fn new(server: &ServerContext, ends: &Ends) -> Self {
        server.book.record().link_begun(server.book.now(), ends);
        Self { book: server.book.clone(), ends: ends.clone() }
    }

    /// The member has accepted a connection.
    pub fn opened(&self) {
        self.book.record().link_opened(self.book.now(), &self.ends);
    }

    /// The connection has ended with this error.
    pub fn lost(&self, error: &Error) {
        self.book.record().link_lost(self.book.now(), &self.ends, error);
    }

    /// An attempt to connect has failed.
    pub fn failed(&self) {
        self.book.record().link_failed(self.book.now(), &self.ends, None);
    }
}
