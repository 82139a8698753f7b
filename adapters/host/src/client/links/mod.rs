//! The queues of the connections that a client of a council opens, one to each member.

pub(crate) mod quota;

pub use quota::{Quota, Reservation, SendQueue, Waiting, join};

use crate::sorted::SortedMap;
use crate::wire::frame::{self, Kind};
use quorate::id::{GroupId, Members, Slot};
use quota::TOGETHER;
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;

/// How many bytes may wait for a member. The largest frame fits.
const MESSAGES: usize = 32 << 20;
/// How many bytes of bulk data, which the member has requested, may wait beside them. A longer packet waits
/// alone. The separate quota keeps bulk data from displacing votes.
const BULK: usize = 2 << 20;

/// The queues of frames for the members.
#[derive(Debug)]
pub struct Links {
    kind: Kind,
    group: GroupId,
    links: SortedMap<Slot, (SendQueue, Quota)>,
}

impl Links {
    /// No queues yet. The frames will be of this kind.
    #[must_use]
    pub const fn new(kind: Kind, group: GroupId) -> Self {
        Self { kind, group, links: SortedMap::new() }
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

    /// Sends whole frames to all members.
    #[doc(hidden)]
    pub fn send_frames(&self, frames: Vec<u8>) {
        let frames = Arc::new(frames);
        self.links.values().for_each(|(queue, _)| queue.send(&frames));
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

/// The timeout of a connection attempt, a handshake and a write.
pub const PATIENCE: Duration = Duration::from_secs(2);

/// The pause before the next attempt after a failed connection.
pub const PAUSE: Duration = Duration::from_millis(100);

/// How many packets from one sender, or for one receiver, may wait, however short they are.
pub(crate) const PACKETS: usize = 1_024;

/// Puts a value into a channel without blocking. Returns `false` if the channel is full or its receiver is
/// gone. Dropping this closes the channel.
pub type Put<T> = Box<dyn Fn(T) -> bool + Send>;

/// The most client IDs that send their requests on one connection.
pub const SHARERS: usize = 64;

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
