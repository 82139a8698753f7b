//! What a byte chooses.

use super::super::Family;

/// One action of a [schedule](super::Schedule). A second byte chooses its host, its length or its size.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Action {
    /// A client sends a normal command.
    Normal,
    /// A critical one, if the group has those.
    Critical,
    /// One that needs no quorum.
    Anyway,
    /// Clients ask for the lease.
    Acquire,
    /// Clients send many commands.
    Burst,
    /// A member begins a linearizable read.
    Read,
    /// A host proposes commands to its own member.
    Propose,
    /// The leader's host hands leadership over.
    Transfer,
    /// A client starts anew.
    RenewClient,
    /// Up to two election timeouts pass.
    Wait,
    /// Up to 27 pass.
    WaitLong,
    /// Up to 1,000 pass. It happens once in a run.
    Quiet,
    /// All hosts that are down start.
    StartAll,
    /// The partitions end.
    Reconnect,
    /// The operator begins to add or to remove a node.
    Change,
    /// Copies of earlier requests arrive.
    RepeatRequests,
    /// The hosts are spread over four sides, until merging members take changes alone.
    Scatter,
    /// One host reaches no other.
    CutOff,
    /// The hosts get other sides.
    Partition,
    /// Another share of the datagrams is lost, doubled and late.
    DisturbNetwork,
    /// A disk gets another speed.
    SlowDisk,
    /// A process will be killed between two outputs.
    KillInStep,
    /// All will be killed while they write an image.
    KillInImage,
    /// A process is killed, and starts.
    Restart,
    /// A host loses power.
    LosePower,
    /// All lose power, for up to three days.
    Outage,
    /// A host loses its files.
    Erase,
    /// A host gets the second release.
    Upgrade,
    /// A client sends a command that only the second release applies well.
    NewCommand,
    /// Clients make the snapshot longer.
    Grow,
    /// A disk begins or ceases to hang.
    HangDisk,
    /// A wall clock is set.
    SetClock,
    /// The operator begins a change that may go wrong.
    RiskyChange,
}

/// Each action with the number of bytes that choose it.
const SHARES: [(Action, u8); 33] = [
    (Action::Normal, 34),
    (Action::Propose, 14),
    (Action::Transfer, 2),
    (Action::Critical, 26),
    (Action::Anyway, 24),
    (Action::Acquire, 12),
    (Action::Burst, 4),
    (Action::Read, 16),
    (Action::RenewClient, 8),
    (Action::Wait, 26),
    (Action::WaitLong, 4),
    (Action::Quiet, 1),
    (Action::StartAll, 12),
    (Action::Reconnect, 8),
    (Action::Change, 6),
    (Action::RepeatRequests, 6),
    (Action::Scatter, 2),
    (Action::CutOff, 2),
    (Action::Partition, 3),
    (Action::DisturbNetwork, 4),
    (Action::SlowDisk, 3),
    (Action::KillInStep, 5),
    (Action::KillInImage, 1),
    (Action::Restart, 3),
    (Action::LosePower, 3),
    (Action::Outage, 1),
    (Action::Erase, 1),
    (Action::Upgrade, 3),
    (Action::NewCommand, 3),
    (Action::Grow, 5),
    (Action::HangDisk, 3),
    (Action::SetClock, 5),
    (Action::RiskyChange, 6),
];

impl Action {
    /// The action that this byte chooses.
    #[must_use]
    pub fn of(byte: u8) -> Self {
        let all = SHARES.iter().flat_map(|&(it, share)| core::iter::repeat_n(it, share.into()));
        all.into_iter().nth(byte.into()).unwrap_or(Self::Wait)
    }

    /// The family without which the action only lets time pass.
    #[must_use]
    pub const fn family(self) -> Option<Family> {
        match self {
            Self::Upgrade | Self::NewCommand => Some(Family::Releases),
            Self::Grow => Some(Family::Limits),
            Self::HangDisk => Some(Family::HungDisks),
            Self::SetClock => Some(Family::WallClocks),
            Self::RiskyChange => Some(Family::Changes),
            _ => None,
        }
    }

    /// Whether it is a fault that every run may have.
    #[must_use]
    pub fn is_usual_fault(self) -> bool {
        (Self::RepeatRequests..=Self::Erase).contains(&self)
    }
}

#[test]
fn the_bytes_choose_every_action() {
    assert_eq!(SHARES.iter().map(|it| usize::from(it.1)).sum::<usize>(), 256);
    assert_eq!(Action::of(u8::MAX), Action::RiskyChange);
}
