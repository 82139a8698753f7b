//! Snapshots and log compaction (dissertation, chapter 5).
//!
//! When a snapshot of its own state is durable, a member compacts its log. A leader sends that snapshot to a
//! follower that needs compacted entries. It sends one chunk at a time, and the follower replies how many
//! bytes it has. A transfer is identified by the snapshot alone. So it continues where it stopped, even under
//! another leader if that has the same snapshot.
//!
//! A received snapshot replaces the log only when it is durable, only on a follower, and only if the log does
//! not contain the snapshot's last entry. Otherwise acknowledged entries after the snapshot could be lost.

use super::{Base, Message, Output, Raft, Role, Snapshot};
use crate::event::{Event, Ignored, Stopped};
use crate::id::{Slot, Term};
use crate::machine::Outbox;

/// A snapshot that this member is receiving.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Incoming {
    /// The snapshot.
    pub snapshot: Snapshot,
    /// The number of bytes received.
    pub received: u32,
}

/// A snapshot transfer to a follower.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Sending {
    digest: u64,
    /// The number of bytes that the follower has received.
    received: u32,
    /// A chunk was sent, and the follower has not replied yet.
    waiting: bool,
}

impl Sending {
    /// Whether a chunk of this snapshot should be sent now.
    pub(super) const fn is_due(self, snapshot: &Snapshot) -> bool {
        self.digest != snapshot.digest || (!self.waiting && self.received < snapshot.size)
    }

    /// The offset and length of the next chunk.
    pub(super) fn next_chunk(
        sending: Option<Self>,
        snapshot: &Snapshot,
        chunk: usize,
    ) -> (u32, u32) {
        let transfer = sending.filter(|sending| sending.digest == snapshot.digest);
        let offset = transfer.map_or(0, |sending| sending.received);
        if transfer.is_some_and(|sending| sending.waiting) {
            return (offset, 0);
        }
        let chunk = u32::try_from(chunk).unwrap_or(u32::MAX);
        (offset, snapshot.size.saturating_sub(offset).min(chunk))
    }

    /// The state of the transfer after a chunk was sent.
    pub(super) fn after(sending: Option<Self>, snapshot: &Snapshot) -> Self {
        let transfer = sending.filter(|sending| sending.digest == snapshot.digest);
        let received = transfer.map_or(0, |sending| sending.received);
        Self { digest: snapshot.digest, received, waiting: true }
    }

    pub(super) const fn offset(self) -> u32 {
        self.received
    }

    pub(super) const fn resend(&mut self) {
        self.waiting = false;
    }

    pub(super) const fn received(&mut self, digest: u64, received: u32) {
        if self.digest == digest && (self.received != received || !self.waiting) {
            (self.received, self.waiting) = (received, false);
        }
    }
}

impl Raft {
    /// The durable snapshot at the log start. The host must keep its bytes available, because followers may
    /// need them.
    #[must_use]
    pub const fn snapshot(&self) -> Option<Snapshot> {
        self.snapshot
    }

    /// Whether a snapshot is being sent to a follower that still replies.
    #[must_use]
    pub fn is_sending(&self) -> bool {
        self.has_sent(0)
    }

    /// Whether such a follower has received at least so many bytes of it.
    pub(crate) fn has_sent(&self, least: u32) -> bool {
        let Role::Leader(leading) = &self.role else { return false };
        leading.is_sending(self.log_receivers(), least, self.now, self.config.election_timeout)
    }

    /// The snapshot that this member is being sent.
    #[must_use]
    pub const fn incoming(&self) -> Option<Incoming> {
        self.incoming
    }

    pub(super) fn on_chunk<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        message: &Message,
        out: &mut X,
    ) -> Option<Message> {
        let &Message::Chunk { term, boundary, digest, size, offset, length, round } = message
        else {
            return None;
        };
        if self.has_liars() {
            // Nothing proves that the leader's state is right. Members fetch certified states instead.
            out.event(Event::Ignored { from, why: Ignored::Impossible });
            return None;
        }
        if let Err(answer) = self.follow(from, term, round, out) {
            return answer;
        }
        let snapshot = Snapshot { boundary, size, digest };
        if self.contradicts_commit(boundary) {
            return self.stop_on_conflict(from, out);
        }
        if boundary.index <= self.commit || self.log.contains(boundary) {
            // This member already has everything that the snapshot covers.
            self.commit_to(boundary.index);
            self.incoming = None;
            if let Role::Follower(following) = &mut self.role {
                following.record_match(boundary.index);
                following.acknowledge_again();
            }
            return None;
        }
        if snapshot.size as usize > self.config.limits.snapshot {
            out.event(Event::Ignored { from, why: Ignored::NoRoom });
            return None;
        }
        if !self.disk.has_ballot() {
            // Nothing learned in a term may be stored before the term itself is. The leader sends it again.
            return None;
        }
        let mut incoming = self
            .incoming
            .filter(|incoming| incoming.snapshot == snapshot)
            .unwrap_or(Incoming { snapshot, received: 0 });
        let was_complete = incoming.received == snapshot.size;
        if offset == incoming.received {
            incoming.received = offset.saturating_add(length);
        }
        self.incoming = Some(incoming);
        if incoming.received == snapshot.size && !was_complete {
            out.push(Output::SnapshotReceived { snapshot });
        }
        let (received, round) = (incoming.received, self.round_for_reply());
        Some(Message::Received { term, digest, received, round })
    }

    pub(super) fn on_received<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        (term, round): (Term, u64),
        digest: u64,
        received: u32,
        out: &mut X,
    ) -> Option<Message> {
        let size = self.snapshot.map_or(0, |snapshot| snapshot.size);
        let peer = self.record_reply(from, term, round, out)?;
        if received <= size {
            peer.received(digest, received);
        }
        None
    }

    /// Handles the report that a snapshot is durable on this member.
    pub(super) fn stored<X: Outbox<Output> + ?Sized>(&mut self, base: Base, out: &mut X) {
        let Base { snapshot, configuration } = base;
        let boundary = snapshot.boundary;
        if boundary.index <= self.log.start().index {
            return;
        }
        if self.contradicts_commit(boundary) {
            return self.stop(Stopped::CommittedConflict, |event| out.event(event));
        }
        if self.log.contains(boundary) {
            self.log.compact(boundary);
            out.event(Event::Compacted { boundary });
        } else if matches!(self.role, Role::Follower(_)) {
            let from = self.log.start().index.next();
            self.disk.truncate_from(from);
            self.log.reset(boundary, configuration);
            out.event(Event::Installed { boundary });
        } else {
            // This member may be winning an election with the entries that the snapshot would remove. The
            // leader sends the snapshot again if it is needed.
            self.incoming = None;
            return;
        }
        self.snapshot = Some(snapshot);
        self.commit_to(boundary.index);
        self.disk.snapshot_stored(boundary.index);
        self.incoming = None;
        if let Role::Follower(following) = &mut self.role
            && following.leader().is_some()
        {
            following.record_match(boundary.index);
        }
    }
}
