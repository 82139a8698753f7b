//! The queues of the connections that a process opens, one to each member, and what the log says about these connections.

pub(crate) mod quota;

pub use quota::{Quota, Reservation, SendQueue, Waiting, join};

use crate::tls::is_of_tls;
use crate::wire::frame::{self, Kind};
use quorate::id::{GroupId, Members, Slot};
use quota::TOGETHER;
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How many bytes may wait for a member. The largest frame fits.
const MESSAGES: usize = 32 << 20;
/// How many bytes of bulk data, which the member has requested, may wait beside them. A longer packet waits
/// alone. The separate quota keeps bulk data from displacing votes.
const BULK: usize = 2 << 20;

/// A connection that lasts this long was accepted by the member.
const ACCEPTED: Duration = Duration::from_secs(2);
/// How many connections in a row a member closes at once before that is reported.
const REFUSALS: u32 = 3;
/// How long a member cannot be reached before that is reported.
const UNREACHABLE: Duration = Duration::from_secs(10);

/// The queues of frames for the members.
#[derive(Debug)]
pub struct Links {
    kind: Kind,
    group: GroupId,
    links: BTreeMap<Slot, (SendQueue, Quota)>,
}

impl Links {
    /// No queues yet. The frames will be of this kind.
    #[must_use]
    pub const fn new(kind: Kind, group: GroupId) -> Self {
        Self { kind, group, links: BTreeMap::new() }
    }

    /// Adds the queue for a member, which puts its frames into a channel of the runtime.
    pub fn add(&mut self, to: Slot, frames: Put<Waiting>) {
        let queue = SendQueue::new(Quota::new(MESSAGES, PACKETS), frames);
        self.links.insert(to, (queue, Quota::new(BULK, PACKETS)));
    }

    /// Drops all queues, and with them the sending ends of their channels.
    pub fn close(&mut self) {
        self.links.clear();
    }

    /// Sends a packet to each of these members.
    pub fn send<T: Serialize>(&self, to: Members, what: &T, is_bulk: bool) {
        let links = || to.iter().filter_map(|to| self.links.get(&to));
        if is_bulk && links().all(|(_, bulk)| bulk.is_full()) {
            // Then the frame need not be encoded. So a member that requests data without end and reads
            // nothing costs little.
            return;
        }
        // A packet that is too large for a frame is not sent: no member could read it.
        let Ok(frame) = frame::encode(self.kind, self.group, what).map(Arc::new) else { return };
        for (queue, bulk) in links() {
            if is_bulk { queue.send_within(bulk, &frame) } else { queue.send(&frame) }
        }
    }

    /// Sends each packet to its members. Consecutive packets for the same members are written together, so that the receivers
    /// check their signatures in one batch.
    pub fn send_all<T: Serialize>(&self, packets: &[(Members, Arc<T>)]) {
        for run in packets.chunk_by(|one, next| one.0 == next.0) {
            let encode = |it: &(_, Arc<T>)| frame::encode(self.kind, self.group, &*it.1).ok();
            let mut frames = run.iter().filter_map(encode);
            while let Some(mut joined) = frames.next() {
                while joined.len() < TOGETHER
                    && let Some(next) = frames.next()
                {
                    joined.extend_from_slice(&next);
                }
                let (joined, to) = (Arc::new(joined), run[0].0.iter());
                to.filter_map(|to| self.links.get(&to)).for_each(|(queue, _)| queue.send(&joined));
            }
        }
    }
}

/// What the log must say about the connection to a member. A wrong address or key in one file would otherwise go
/// unnoticed, because the group works without this connection.
#[derive(Debug)]
pub struct LinkHealth {
    to: Slot,
    address: String,
    /// When the present connection was opened. None if there is none, or the member has accepted it.
    opened_at: Option<Instant>,
    /// How many connections in a row the member has closed at once.
    refusals: u32,
    /// Since when the member cannot be reached.
    failing_since: Option<Instant>,
    is_reported: bool,
    /// When the log said that there is no connection, until it says that there is one again.
    reported_at: Option<Instant>,
}

impl LinkHealth {
    /// Before the first connection.
    #[must_use]
    pub const fn new(to: Slot, address: String) -> Self {
        let (opened_at, failing_since) = (None, None);
        let (is_reported, reported_at) = (false, None);
        Self { to, address, opened_at, refusals: 0, failing_since, is_reported, reported_at }
    }

    /// A connection was opened.
    pub fn opened(&mut self) {
        self.opened_at = Some(Instant::now());
        if self.failing_since.take().is_some() {
            self.is_reported = false;
        }
    }

    /// Whether the member may still refuse the present connection. It does so by closing it.
    #[must_use]
    pub const fn is_new(&self) -> bool {
        self.opened_at.is_some()
    }

    /// The connection was open until now.
    pub fn lasted(&mut self) {
        if self.opened_at.is_some_and(|at| at.elapsed() >= ACCEPTED) {
            (self.opened_at, self.refusals, self.is_reported) = (None, 0, false);
        }
    }

    /// A frame was sent. Returns a line for the log if the member has accepted the connection after the log said that there
    /// was none.
    pub fn sent(&mut self) -> Option<String> {
        let is_accepted = self.opened_at.is_none_or(|at| at.elapsed() >= ACCEPTED);
        let seconds = self.reported_at.take_if(|_| is_accepted)?.elapsed().as_secs();
        Some(format!(
            "member {} at {} is connected again; the log said {seconds} s ago that it is not",
            self.to, self.address
        ))
    }

    /// The member has closed a [new](Self::is_new) connection. Returns a line for the log, if there is one.
    pub fn refused(&mut self) -> Option<String> {
        self.refusals = self.refusals.saturating_add(1);
        let (to, address) = (self.to, &self.address);
        let line = format!(
            "member {to} at {address} refuses the connections of this member; compare the addresses and keys \
             in the files of both"
        );
        self.report(self.refusals >= REFUSALS, line)
    }

    /// A connection could not be opened. Returns a line for the log, if there is one.
    pub fn failed(&mut self, error: &frame::Error) -> Option<String> {
        let since = *self.failing_since.get_or_insert_with(Instant::now);
        let line = format!("member {} at {} cannot be reached: {error}", self.to, self.address);
        // A member that starts is soon reached. One that disagrees about TLS is not.
        let is_mismatch = matches!(error, frame::Error::Io(error) if is_of_tls(error));
        self.report(is_mismatch || since.elapsed() >= UNREACHABLE, line)
    }

    /// Returns a line once, until the member accepts a connection.
    fn report(&mut self, is_due: bool, line: String) -> Option<String> {
        let is_new = is_due && !self.is_reported;
        self.is_reported |= is_due;
        if is_new {
            self.reported_at = Some(Instant::now());
        }
        is_new.then_some(line)
    }
}

/// The timeout of a connection attempt, a handshake and a write.
pub const PATIENCE: Duration = Duration::from_secs(2);

/// The pause before the next attempt after a failed connection.
pub const PAUSE: Duration = Duration::from_millis(100);

/// How many packets from one sender, or for one receiver, may wait, however short they are.
pub(crate) const PACKETS: usize = 1_024;

/// Puts a value into a channel without blocking. Returns `false` if the channel is full or its receiver is
/// gone. Dropping this closes the channel.
pub type Put<T> = Box<dyn Fn(T) -> bool + Send>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_for_the_same_members_are_written_together_and_in_order() {
        let (group, (tell, told)) = (GroupId::new(1), std::sync::mpsc::channel());
        let mut links = Links::new(Kind::Request, group);
        for to in [0, 1] {
            let tell = tell.clone();
            links.add(Slot::new(to), Box::new(move |waiting| tell.send((to, waiting.0)).is_ok()));
        }
        let (both, second) = (Members::first(2), Members::only(Slot::new(1)));
        let long = TOGETHER / 3 + 1;
        let packets = [
            (both, 1),
            (both, 2),
            (second, long),
            (second, long + 1),
            (second, long + 2),
            (second, 3),
            (both, 4),
        ];
        links.send_all(&packets.map(|(to, length)| (to, Arc::new(vec![0_u8; length]))));
        let lengths = |(to, bytes): (u8, Arc<Vec<u8>>)| {
            let mut inbox = crate::wire::inbox::Inbox::default();
            inbox.room().extend_from_slice(&bytes);
            let packets =
                std::iter::from_fn(|| inbox.take::<Vec<u8>>(Kind::Request, group).unwrap());
            (to, packets.map(|it| it.len()).collect::<Vec<_>>())
        };
        let expected = [
            (0, vec![1, 2]),
            (1, vec![1, 2]),
            (1, vec![long, long + 1, long + 2]),
            (1, vec![3]),
            (0, vec![4]),
            (1, vec![4]),
        ];
        assert_eq!(told.try_iter().map(lengths).collect::<Vec<_>>(), expected);
    }
}
