//! The cases in which the oracles of safety and of healing ask for less, even with all families of faults on.

/// A case that no protocol survives. A schedule avoids it, or its oracle names it where it leaves a check out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exception {
    /// A node starts from a snapshot of its volume, which no other node knows to be old. The node cannot tell that from a restart, and
    /// has forgotten its votes.
    OlderVolume,
    /// The members without their disks leave no quorum. What only they had stored is gone.
    LostQuorum,
    /// A group is restored from a backup, which lacks the later writes.
    WritesAfterBackup,
    /// A group is restored or recovered while a quorum of the former one runs or starts again. Two groups that hear nothing of each other
    /// both serve.
    RecoveryBesideQuorum,
    /// A Byzantine leader loses or forges normal commands, renewals among them, until an opening covers them. They have no signatures.
    ByzantineLeader,
    /// A quorum of the founders has empty disks, and hears no other member. That looks like the first start, so they found the group again.
    /// For the same reason founders without entries wait for one that is lost: it may have founded the group with other disks.
    FoundsByItself,
    /// The member that has answered a change without a quorum is lost before it has reached another one. No other disk can have that
    /// change, because the member was alone.
    OnlyCopyLost,
    /// Below rules 8, a node that is added to a hybrid group is one of its faulty members until it runs with the listed key. Released
    /// programs add a node before it runs, and their logs must replay. The members refuse the addition if no quorum answers without it.
    CountsAtOnce,
}

impl Exception {
    /// What has happened, for the counts of a run.
    #[must_use]
    pub const fn words(self) -> &'static str {
        match self {
            Self::OlderVolume => "exceptions: a snapshot of a volume",
            Self::LostQuorum => "exceptions: no quorum has its disks",
            Self::WritesAfterBackup => "exceptions: writes after a backup",
            Self::RecoveryBesideQuorum => "exceptions: a recovery beside a quorum",
            Self::ByzantineLeader => "exceptions: normal commands among liars",
            Self::FoundsByItself => "exceptions: a group founds by itself",
            Self::OnlyCopyLost => "exceptions: the only copy of a change is lost",
            Self::CountsAtOnce => "exceptions: a newcomer counts at once",
        }
    }
}
