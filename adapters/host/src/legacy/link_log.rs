//! What the log says about the connection to another member.

use super::context::{ServerContext, SharedBook};
use crate::group::raft::record::Ends;
use crate::logging::{Level, Line};
use crate::observer::readable;
use crate::stream::SILENCE;
use quorate::id::{Members, NodeId};
use quorate::time::Span;
use std::io::{Error, ErrorKind};
use std::time::{Duration, Instant};

/// How long a member cannot be reached before that is logged.
const PATIENCE: Duration = Duration::from_secs(5);
/// After what time that is logged again.
const AGAIN: Duration = Duration::from_secs(600);

/// A member to which there is no connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Away {
    since: Instant,
    /// When this was last logged.
    told_at: Option<Instant>,
}

/// Logs when the connection that a node opens to one other member is lost, and when it returns.
#[derive(Debug)]
pub struct LinkLog {
    book: SharedBook,
    to: NodeId,
    address: String,
}

impl LinkLog {
    /// Before the first connection.
    #[must_use]
    pub fn new(server: &ServerContext, ends: &Ends) -> Self {
        let it = Self { book: server.book.clone(), to: ends.to, address: ends.address.clone() };
        it.note(|away| *away = away.or(Some(Away { since: Instant::now(), told_at: None })));
        it
    }

    /// The member has accepted a connection.
    pub fn opened(&self) {
        let before = self.note(Option::take);
        if let Some(since) = before.filter(|it| it.told_at.is_some()).map(|it| it.since) {
            self.log("connection_back", |to| {
                format!("the connection to {to} is back after {}", passed(since))
            });
        }
    }

    /// The connection has ended with this error.
    pub fn lost(&self, error: &Error) {
        let why = match error.kind() {
            ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof => {
                "the other end has closed it".to_owned()
            }
            ErrorKind::TimedOut => {
                format!("its machine has not answered for {} s", SILENCE.as_secs())
            }
            // The limit for a write has passed.
            ErrorKind::WouldBlock => "it takes no more data".to_owned(),
            _ => error.to_string(),
        };
        let since = Instant::now();
        self.note(|away| *away = Some(Away { since, told_at: Some(since) }));
        self.log("connection_lost", |to| format!("the connection to {to} is lost: {why}"));
    }

    /// An attempt to connect has failed.
    pub fn failed(&self) {
        let due = self.note(|away| {
            let away = away.as_mut()?;
            let is_due = match away.told_at {
                Some(at) => at.elapsed() >= AGAIN,
                None => away.since.elapsed() >= PATIENCE,
            };
            is_due.then(|| {
                away.told_at = Some(Instant::now());
                away.since
            })
        });
        if let Some(since) = due {
            self.log("no_connection", |to| {
                format!("there has been no connection to {to} for {}", passed(since))
            });
        }
    }

    /// Changes what is known of the member.
    fn note<T>(&self, change: impl FnOnce(&mut Option<Away>) -> T) -> T {
        let mut record = self.book.record();
        let all = record.away();
        let mut away = all.remove(&self.to);
        let result = change(&mut away);
        // Only members that have left can be too many.
        if all.len() >= Members::MOST {
            all.clear();
        }
        all.extend(away.map(|it| (self.to, it)));
        result
    }

    fn log(&self, reason: &'static str, text: impl FnOnce(String) -> String) {
        let text = text(format!("node {} at {}", self.to, self.address));
        let me = self.book.read().me().node;
        let line = Line::new(Level::Warn, text).because(reason).by(me);
        self.book.record().put(&line);
    }
}

fn passed(since: Instant) -> String {
    readable(Span::millis(u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::address_book::{Book, Page};
    use crate::wire::protocol::Hello;
    use quorate::id::{GroupId, Incarnation, Index, Slot};
    use quorate::membership::Address;
    use quorate::membership::roster::MemberId;
    use std::collections::BTreeMap;

    #[test]
    fn a_lost_connection_is_remembered_although_the_event_loop_connects_anew() {
        let me = MemberId { node: NodeId::new(1), incarnation: Incarnation::new(1) };
        let at = (me, Slot::new(0), Index::ZERO);
        let book = Book::new(at, Address::default(), BTreeMap::new(), Page::default());
        let server = ServerContext::new(GroupId::new(1), book);
        let (group, to, address) = (server.group, NodeId::new(2), "db2:7000".to_owned());
        let ends = Ends { group, hello: Hello::Client, to, address };
        let away = || server.book.record().away().get(&to).map(|it| it.told_at.is_some());

        let first = LinkLog::new(&server, &ends);
        assert_eq!(away(), Some(false));
        first.opened();
        assert_eq!(away(), None);
        first.lost(&ErrorKind::ConnectionReset.into());
        let second = LinkLog::new(&server, &ends);
        second.failed();
        assert_eq!(away(), Some(true), "the log has said so");
        second.opened();
        assert_eq!(away(), None);
    }
}
