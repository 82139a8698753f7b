//! How old the state of a node is at most.
//!
//! A state is *current* at a moment if it contains everything that the group had acknowledged by then. A node learns of such moments
//! from the commit index in its leader's messages, or as the leader from the answers of a quorum. A node that has learned of none
//! since its start knows only when the last entry that it has applied was written.

use crate::service::Service;
use quorate::hlc::{self, Stamp};
use quorate::id::{Index, Term};
use quorate::raft::Message;
use quorate::replica::Replica;
use quorate::time::{Instant, Now, Span};

/// For how long messages must have arrived without a gap before they count. Those after a gap may have waited during all of it.
const STEADY: Span = Span::secs(1);
/// The longest gap, in election timeouts. A message may be that old, or its leader may have lost its quorum that long before.
const GAP: u64 = 2;

/// What is known about the age of a state.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Freshness {
    /// It was current at this moment.
    Current(Instant),
    /// Its last entry has this timestamp.
    Written(Stamp),
}

impl Freshness {
    /// The age at present. By a timestamp it is an estimate, and by one in the future it is unknown: the longest span.
    pub(crate) fn age(self, now: Now) -> Span {
        match self {
            Self::Current(at) => now.mono.since(at),
            Self::Written(stamp) => {
                // The leader's clock may have been ahead of this one.
                let offset = hlc::Config::default().max_offset;
                let wall = now.wall.map(|it| it.as_millis().saturating_add(offset.as_millis()));
                let wall = wall.map(Stamp::at_millis).filter(|wall| *wall >= stamp);
                wall.map_or(Span::micros(u64::MAX), |wall| wall.since(stamp))
            }
        }
    }
}

/// Follows when the state of a node was last current.
#[derive(Debug, Default)]
pub(super) struct Age {
    /// The first and the last contact with the group since the last gap.
    contact: Option<(Instant, Instant)>,
    /// The state is current as of this moment, once it has reached this term and this index.
    awaited: Option<(Instant, Term, Index)>,
    /// When the state was last current, and the entries that it had applied when that was found.
    current: Option<(Instant, Index)>,
}

impl Age {
    /// Takes a message that the replica has received.
    pub(super) fn hear<S: Service>(
        &mut self,
        now: Instant,
        message: &Message,
        replica: &Replica<S>,
    ) {
        if let Message::Append { term, commit, .. } = *message
            && term == replica.raft().term()
        {
            self.meet(now, now, commit, replica);
        }
    }

    /// Looks at the replica after a turn.
    pub(super) fn follow<S: Service>(&mut self, now: Instant, replica: &Replica<S>) {
        let (raft, applied) = (replica.raft(), replica.applied().entry);
        let is_due =
            |(_, last): (_, Instant)| now.since(last) >= raft.config().heartbeat.divided(2);
        if raft.leads()
            && self.contact.is_none_or(is_due)
            && let Some(heard) = raft.last_heard()
        {
            self.meet(now, heard, raft.commit(), replica);
        }
        // Until an entry of its own term is committed, a leader's commit index may be too low.
        let reached = self.awaited.take_if(|it| applied.term >= it.1 && applied.index >= it.2);
        let reached = reached.map(|(at, ..)| (at, applied.index));
        // A member that a liar has misled goes back.
        self.current = reached.or(self.current).filter(|it| it.1 <= applied.index);
    }

    /// Notes that the group had committed no more than this, as the node heard then.
    fn meet<S: Service>(
        &mut self,
        now: Instant,
        heard: Instant,
        commit: Index,
        replica: &Replica<S>,
    ) {
        let gap = replica.raft().config().election_timeout.times(GAP);
        let steady = self.contact.filter(|(_, last)| now.since(*last) <= gap);
        let first = steady.map_or(now, |(first, _)| first);
        self.contact = Some((first, now));
        if now.since(first) >= STEADY.max(gap) {
            self.awaited.get_or_insert((heard.before(gap), replica.raft().term(), commit));
        }
    }

    /// What is known about the present state of the replica.
    pub(super) fn known<S: Service>(&self, replica: &Replica<S>) -> Freshness {
        self.current
            .map_or(Freshness::Written(replica.applied().stamp), |(at, _)| Freshness::Current(at))
    }
}
