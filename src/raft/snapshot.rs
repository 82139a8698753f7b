//! Snapshots and log compaction (dissertation, chapter 5).
//!
//! When a snapshot of its own state is durable, a member compacts its log. A leader sends that snapshot to a
//! follower that needs compacted entries. It sends the chunks that fit the follower's [window](crate::pace), and the follower replies how many
//! bytes it has. It repeats a chunk only when the reply to a later heartbeat shows that it is lost. A transfer is identified by the snapshot alone. So it continues where it stopped, even under
//! another leader if that has the same snapshot.
//!
//! A received snapshot replaces the log only when it is durable, only on a follower, and only if the log does
//! not contain the snapshot's last entry. Otherwise acknowledged entries after the snapshot could be lost.

use super::leadership::Progress;
use super::{Base, Message, Output, Raft, Role, Snapshot};
use crate::event::{Event, Ignored, Stopped};
use crate::id::{Index, Members, Slot, Term};
use crate::limits::Limits;
use crate::machine::Outbox;
use crate::pace::Window;
use core::ops::Range;

/// About how many bytes a chunk takes on the link beside its content.
const AROUND_CHUNK: u32 = 100;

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
    /// The number of bytes that the follower has received, and of those that were sent.
    received: u32,
    sent: u32,
    motion: Motion,
}

/// Whether the follower gets more bytes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Motion {
    Moving,
    /// It has got none since the last heartbeat, or none yet.
    Still,
    /// It has got none until the next heartbeat. What it lacks when it answers this round is lost, because the round was sent after it.
    Asked(u64),
}

impl Sending {
    /// The transfer of this snapshot, which may be a new one.
    pub(super) fn of(sending: Option<Self>, snapshot: &Snapshot) -> Self {
        let digest = snapshot.digest;
        let new = Self { digest, received: 0, sent: 0, motion: Motion::Still };
        sending.filter(|it| it.digest == digest).unwrap_or(new)
    }

    /// The bytes of the next chunk. The range is empty if the follower may get none now.
    pub(super) fn next_chunk(self, size: u32, window: &Window, limits: &Limits) -> Range<u32> {
        let length = window.piece().min(limits.chunk.try_into().unwrap_or(u32::MAX));
        let chunks = window.bytes().div_ceil(length.saturating_add(AROUND_CHUNK));
        let most = chunks.saturating_mul(length).min(window.bytes()).min(limits.window_bytes);
        if self.sent.saturating_sub(self.received) >= most {
            return self.received..self.received;
        }
        self.sent..self.sent.saturating_add(length).min(size)
    }

    pub(super) const fn after(self, length: u32) -> Self {
        Self { sent: self.sent.saturating_add(length), ..self }
    }

    pub(super) const fn offset(self) -> u32 {
        self.received
    }

    /// A heartbeat begins this round.
    pub(super) const fn heartbeat(&mut self, round: u64) {
        self.motion = match self.motion {
            Motion::Moving => Motion::Still,
            Motion::Still => Motion::Asked(round),
            asked @ Motion::Asked(_) => asked,
        };
    }

    /// Whether the answer to this round shows all that will arrive.
    const fn is_final(self, round: u64) -> bool {
        matches!(self.motion, Motion::Asked(asked) if round >= asked)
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
        self.answering(|peer| peer.sending.is_some_and(|it| it.offset() >= least)) != Members::NONE
    }

    /// Whether a part of a snapshot is still to be sent to this follower, and it has replied to no chunk yet: neither of this snapshot nor of
    /// one that it has replaced.
    pub(crate) fn begins_transfer(&self, to: Slot) -> bool {
        let Role::Leader(leading) = &self.role else { return false };
        let size = self.snapshot.map_or(0, |it| it.size);
        let lacks_part = |peer: &Progress| peer.sending.is_some_and(|it| it.sent < size);
        leading.peers.get(to.position()).is_some_and(|it| lacks_part(it) && !it.is_receiving)
    }

    /// The followers that still reply, and have not been sent all entries up to this one. A snapshot there would make them begin again.
    pub(crate) fn followers_before(&self, index: Index) -> Members {
        self.answering(|peer| peer.next <= index)
    }

    /// The followers that were heard within an election timeout, and of whose progress this holds.
    fn answering(&self, holds: impl Fn(&Progress) -> bool) -> Members {
        let peers = match &self.role {
            Role::Leader(leading) => &*leading.peers,
            _ => &[],
        };
        let answers = |peer: &Progress| self.now.since(peer.heard) < self.config.election_timeout;
        let is_meant =
            |it: &Slot| peers.get(it.position()).is_some_and(|it| answers(it) && holds(it));
        self.log_receivers().iter().filter(is_meant).collect()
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
        let now = self.now;
        let timeout = self.config.election_timeout;
        let peer = self.record_reply(from, term, round, out)?;
        peer.is_receiving = peer.sending.is_some();
        let sending = peer.sending.filter(|it| it.digest == digest && received <= size)?;
        let sent = if received > sending.received {
            // The follower has more than was sent if another leader has begun the transfer. This leader's chunks may still wait then.
            if received <= sending.sent {
                peer.window.delivered(
                    now,
                    received.saturating_sub(sending.received).into(),
                    timeout,
                );
            }
            sending.sent.max(received)
        } else if sending.is_final(round) {
            if received < sending.sent {
                peer.window.lost();
            }
            received
        } else {
            return None;
        };
        peer.sending = Some(Sending { digest, received, sent, motion: Motion::Moving });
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
