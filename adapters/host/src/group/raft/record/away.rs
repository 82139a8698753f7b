//! What the log says when the connection to another member is lost, and when it returns.

use super::{Ends, GroupRecord};
use crate::logging::{Level, Line};
use crate::observer::readable;
use crate::wire::socket::SILENCE;
use quorate::id::Members;
use quorate::time::{Instant, Span};
use std::io::{Error, ErrorKind};

/// How long a member cannot be reached before that is logged.
const PATIENCE: Span = Span::secs(5);
/// After what time that is logged again.
const AGAIN: Span = Span::secs(600);

/// A member to which there is no connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Away {
    since: Instant,
    /// When this was last logged.
    told_at: Option<Instant>,
}

impl GroupRecord {
    /// The node begins to connect to a member. It may have done so before.
    pub(crate) fn link_begun(&mut self, now: Instant, ends: &Ends) {
        // Only members that have left can be too many.
        if self.away.len() >= Members::MOST {
            self.away.clear();
        }
        self.away.entry(ends.to).or_insert(Away { since: now, told_at: None });
    }

    /// The member has accepted a connection.
    pub(crate) fn link_opened(&mut self, now: Instant, ends: &Ends) {
        if let Some(away) = self.away.remove(&ends.to).filter(|it| it.told_at.is_some()) {
            let passed = readable(now.since(away.since));
            self.log_link(ends, "connection_back", |to| {
                format!("the connection to {to} is back after {passed}")
            });
        }
    }

    /// The connection has ended with this error.
    pub(crate) fn link_lost(&mut self, now: Instant, ends: &Ends, error: &Error) {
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
        self.away.insert(ends.to, Away { since: now, told_at: Some(now) });
        self.log_link(ends, "connection_lost", |to| {
            format!("the connection to {to} is lost: {why}")
        });
    }

    /// An attempt to connect has failed, for this reason.
    pub(crate) fn link_failed(
        &mut self,
        now: Instant,
        ends: &Ends,
        why: Option<&dyn std::fmt::Display>,
    ) {
        let Some(away) = self.away.get_mut(&ends.to) else { return };
        if now >= away.told_at.map_or(away.since.after(PATIENCE), |at| at.after(AGAIN)) {
            away.told_at = Some(now);
            let passed = readable(now.since(away.since));
            self.log_link(ends, "no_connection", |to| {
                let why = why.map(|it| format!(": {it}")).unwrap_or_default();
                format!("there has been no connection to {to} for {passed}{why}")
            });
        }
    }

    fn log_link(&mut self, ends: &Ends, reason: &'static str, text: impl FnOnce(String) -> String) {
        let text = text(format!("node {} at {}", ends.to, ends.address));
        self.to_log.push(Line::new(Level::Warn, text).because(reason).by(self.gate.me.node.node));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::protocol::Hello;
    use quorate::id::{GroupId, Incarnation, NodeId, Slot};
    use quorate::membership::roster::MemberId;

    #[test]
    fn a_lost_connection_is_remembered_although_the_node_connects_anew() {
        let me = MemberId { node: NodeId::new(1), incarnation: Incarnation::new(1) };
        let mut record = GroupRecord::unused(me, Slot::new(0));
        let (group, to, address) = (GroupId::new(1), NodeId::new(2), "db2:7000".to_owned());
        let ends = Ends { group, hello: Hello::Client, to, address };
        let at = |secs| Instant::ORIGIN.after(Span::secs(secs));
        record.link_begun(at(0), &ends);
        record.link_failed(at(4), &ends, None);
        record.link_opened(at(4), &ends);
        record.link_lost(at(10), &ends, &ErrorKind::ConnectionReset.into());
        record.link_begun(at(11), &ends);
        [20, 609, 610, 611].into_iter().for_each(|secs| record.link_failed(at(secs), &ends, None));
        record.link_opened(at(700), &ends);
        let reasons: Vec<_> = record.to_log.iter().filter_map(|it| it.reason).collect();
        assert_eq!(reasons, ["connection_lost", "no_connection", "connection_back"]);
    }
}
