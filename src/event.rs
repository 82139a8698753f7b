//! Events: what happened inside a machine, for logs, metrics, pictures and tests.
//!
//! Events are small values with stable codes. No protocol depends on whether the host reads them.

use crate::id::{EntryId, GroupId, Index, NodeId, Slot, Term, View};
use crate::time::Span;

/// Something that happened in a step.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub enum Event {
    /// A message was ignored, in whole or in part.
    Ignored {
        /// Who sent it.
        from: Slot,
        /// What was wrong with it.
        why: Ignored,
    },
    /// This member received a higher term and adopted it.
    TermAdopted {
        /// The term.
        term: Term,
    },
    /// This member became a pre-candidate: it asks the others whether they would elect it, without raising
    /// its term.
    Canvassing {
        /// The term in which it would campaign.
        term: Term,
    },
    /// This member became a candidate and asks for votes.
    Campaigning {
        /// The term in which it campaigns.
        term: Term,
    },
    /// This member became the leader.
    Elected {
        /// The no-op entry with which its term begins. Older entries can only be committed together with it.
        barrier: EntryId,
    },
    /// This member was the leader and stepped down.
    SteppedDown {
        /// The term in which it was the leader.
        term: Term,
        /// Why it stepped down.
        why: SteppedDown,
    },
    /// A timer is long overdue because this member was suspended. It suspects no other member for that time
    /// and restarts its timers.
    Overslept {
        /// How late it is.
        late: Span,
    },
    /// Entries from here on were replaced by those of another leader.
    Truncated {
        /// The first of them.
        from: Index,
    },
    /// A follower no longer holds entries that it had acknowledged: it has lost its disk. It must rejoin as a
    /// new member.
    LogLost {
        /// The follower.
        by: Slot,
        /// The last entry that it had acknowledged.
        matched: Index,
    },
    /// A received snapshot replaced the log.
    Installed {
        /// The last entry that the snapshot covers.
        boundary: EntryId,
    },
    /// Log compaction: the entries that a snapshot covers were removed from the log.
    Compacted {
        /// The last entry that the snapshot covers.
        boundary: EntryId,
    },
    /// The machine stopped for good, because a write failed or its state is inconsistent.
    Stopped {
        /// Why.
        why: Stopped,
    },
    /// An entry's timestamp is too far ahead of this member's time. The entry is not acknowledged until that
    /// time has caught up, or other members have vouched for the timestamp.
    StampTooEarly {
        /// The index of the entry.
        index: Index,
    },
    /// A client's session was evicted to make room for another.
    SessionEvicted {
        /// The client.
        client: crate::id::ClientId,
    },
    /// The roster changed: a node joined, moved, is about to leave, or has left.
    RosterChanged {
        /// The entry that changed it.
        at: Index,
    },
    /// A message of another node's failure detector or gossip was ignored, in whole or in part.
    Unheeded {
        /// Who sent it.
        from: NodeId,
        /// What was wrong with it.
        why: Ignored,
    },
    /// A message for a group of this node was ignored, because no replica could receive it.
    Misrouted {
        /// Who sent it.
        from: NodeId,
        /// The group that it names.
        group: GroupId,
        /// What was wrong with it.
        why: Ignored,
    },
    /// A member of a Byzantine group left its view and asks for another (a view change).
    ViewLeft {
        /// The view that it asks for.
        next: View,
        /// Why it left.
        why: ViewLeft,
    },
    /// A member of a Byzantine group has verified how a view begins, and takes part in it.
    ViewEntered {
        /// The view.
        view: View,
    },
    /// A member signed two statements that contradict each other.
    Equivocated {
        /// The member that signed them.
        by: Slot,
    },
    /// This member has left an epoch, because the charter ends it ([`group`](crate::group)).
    EpochLeft {
        /// The epoch.
        epoch: u32,
    },
    /// This member holds the opening of an epoch and takes part in it.
    EpochOpened {
        /// The epoch.
        epoch: u32,
    },
    /// A lying leader has told this member that entries were committed, and they were not. Answers that depended on
    /// them were wrong. The state goes back, and the right entries follow.
    Misled {
        /// The first of them.
        from: Index,
    },
    /// The state applies commands by newer [rules](crate::rules) from now on. Hosts report this.
    RulesRaised {
        /// The rules number.
        to: u8,
    },
    /// The state has four fifths of the bytes that it may have, or more.
    StateLarge {
        /// Its bytes.
        bytes: u32,
        /// The [limit](crate::limits::Limits::snapshot).
        limit: u32,
    },
    /// The state is larger than its limit, or cannot be encoded. Unless the replica has a reserve, the log is not compacted meanwhile.
    /// A member also reports a merge that it holds back because the state would be, and a command that a group with boards has undone.
    StateTooLarge {
        /// The [limit](crate::limits::Limits::snapshot).
        limit: u32,
    },
    /// A state that was too large is within its limit again.
    StateFits,
    /// The members of a group with Raft and PBFT do not encode their states to the same bytes. Either several checkpoints in a row were
    /// not certified, or this member's state differs from a certified one. Without certified states the log fills up, and the group stops.
    StatesDiffer {
        /// The last entry of this member's state.
        at: Index,
    },
    /// This member has changes that were taken without a quorum, and the group's document or its snapshot has no room for them. They stay
    /// in this member's files, and are merged once clients have removed enough.
    MergeWaits,
    /// This member's wall clock has come to differ from the group's time by more than a second. No lease and no command depends on it. If
    /// only this member says so, correct its clock. All members say so after an outage, until no lease is held.
    WallClockDiffers {
        /// By how much.
        by: Span,
    },
    /// A member cannot catch up, because its link or its disk is too slow for the group's load. The entries that it lacks have filled the log,
    /// so it begins again with a newer state.
    TooSlow {
        /// That member.
        member: Slot,
    },
}

impl Event {
    /// The stable number of this kind of event. It never gets another meaning.
    #[must_use]
    pub const fn code(self) -> u16 {
        match self {
            Self::Ignored { .. } => 1,
            Self::TermAdopted { .. } => 2,
            Self::Canvassing { .. } => 3,
            Self::Campaigning { .. } => 4,
            Self::Elected { .. } => 5,
            Self::SteppedDown { .. } => 6,
            Self::Overslept { .. } => 7,
            Self::Truncated { .. } => 8,
            Self::LogLost { .. } => 9,
            Self::Installed { .. } => 10,
            Self::Compacted { .. } => 11,
            Self::Stopped { .. } => 12,
            Self::StampTooEarly { .. } => 13,
            Self::SessionEvicted { .. } => 14,
            Self::Unheeded { .. } => 15,
            Self::RosterChanged { .. } => 16,
            Self::Misrouted { .. } => 17,
            Self::ViewLeft { .. } => 18,
            Self::ViewEntered { .. } => 19,
            Self::Equivocated { .. } => 20,
            Self::EpochLeft { .. } => 21,
            Self::EpochOpened { .. } => 22,
            Self::Misled { .. } => 23,
            Self::RulesRaised { .. } => 24,
            Self::StateLarge { .. } => 25,
            Self::StateTooLarge { .. } => 26,
            Self::StateFits => 27,
            Self::StatesDiffer { .. } => 28,
            Self::MergeWaits => 29,
            Self::WallClockDiffers { .. } => 30,
            Self::TooSlow { .. } => 31,
        }
    }
}

/// Why a message was ignored.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub enum Ignored {
    /// The sender is this member itself, or not a member.
    Stranger,
    /// Its term belongs to another epoch.
    WrongEpoch,
    /// Its fields contradict each other.
    Malformed,
    /// It is outdated: a reply to an earlier request, or from an earlier term.
    Stale,
    /// It asks for a vote while this member still hears from a live leader (leader stickiness).
    Promised,
    /// A limit leaves no room for its content. The sender will send it again.
    NoRoom,
    /// It contradicts a committed entry, or claims a second leader in one term.
    Impossible,
    /// The machine has stopped.
    Stopped,
    /// Its incarnation is too far ahead of the last known one to be plausible.
    Implausible,
    /// The group that it names is not on this node.
    NoGroup,
    /// The sender is a pending node, and runs with another key than the operator has listed. Add it again with its key.
    OtherKey,
    /// The sender is a pending node, and its contacts have too few keys of the present members. Start it with these as its contacts.
    OtherContacts,
    /// It lists later members, and too few members that this node trusts have signed it. If this node was away for many changes, start it
    /// with the present members as its contacts. Otherwise the sender lies.
    UnknownSigners,
}

/// Why a member of a Byzantine group left a view.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub enum ViewLeft {
    /// A request was not executed in time, not even after this member had forwarded it to the primary.
    RequestOverdue,
    /// The new view did not begin in time.
    Fruitless,
    /// At least `f + 1` members ask for a later view, so at least one of them is correct.
    Overtaken,
    /// The primary signed two statements that contradict each other.
    Equivocation,
    /// The host suspects that the primary has failed.
    Suspected,
    /// The primary has led for its full turn, and the next one takes over.
    TurnOver,
}

/// Why a leader stopped leading.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub enum SteppedDown {
    /// It received a higher term.
    HigherTerm,
    /// It has received no answer from a quorum for an election timeout.
    QuorumSilent,
    /// Its disk has not confirmed a write for eight election timeouts.
    DiskSilent,
    /// Its host requested it.
    Asked,
    /// A committed configuration change removed its vote.
    Removed,
}

/// Why a machine stopped for good.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub enum Stopped {
    /// A write failed. The content of the disk is unknown, so the member may not acknowledge or vote any
    /// more.
    WriteFailed,
    /// A committed entry would have to be replaced: more members have failed than the protocol tolerates.
    CommittedConflict,
    /// A snapshot could not be restored, or the log on disk is inconsistent.
    Corrupt,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_of_an_event_never_changes() {
        let (from, slot, term) = (Index::new(1), Slot::new(1), Term::new(1));
        let boundary = EntryId::new(term, from);
        let events = [
            Event::Ignored { from: slot, why: Ignored::Stale },
            Event::TermAdopted { term },
            Event::Canvassing { term },
            Event::Campaigning { term },
            Event::Elected { barrier: boundary },
            Event::SteppedDown { term, why: SteppedDown::Asked },
            Event::Overslept { late: Span::ZERO },
            Event::Truncated { from },
            Event::LogLost { by: slot, matched: from },
            Event::Installed { boundary },
            Event::Compacted { boundary },
            Event::Stopped { why: Stopped::Corrupt },
            Event::StampTooEarly { index: from },
            Event::SessionEvicted { client: crate::id::ClientId::new(1) },
            Event::Unheeded { from: NodeId::new(1), why: Ignored::Stale },
            Event::RosterChanged { at: from },
            Event::Misrouted {
                from: NodeId::new(1),
                group: GroupId::new(1),
                why: Ignored::NoGroup,
            },
            Event::ViewLeft { next: View::ZERO, why: ViewLeft::Overtaken },
            Event::ViewEntered { view: View::ZERO },
            Event::Equivocated { by: slot },
            Event::EpochLeft { epoch: 1 },
            Event::EpochOpened { epoch: 1 },
            Event::Misled { from },
            Event::RulesRaised { to: 2 },
        ];
        assert!(events.iter().map(|event| event.code()).eq(1..=24));
    }
}
