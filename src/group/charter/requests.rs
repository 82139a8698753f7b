//! What clients, members and the operator ask of the charter, and what it answers.

use super::WINDOW;
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::group::clients::{Listing, Offer};
use crate::group::opening::{decode_list, encode_list};
use crate::group::point::Point;
use crate::group::seats::Seats;
use crate::hlc::Stamp;
use crate::id::{ClientId, Digest, Members, NodeId, Slot};
use crate::limits::REQUESTS;
use crate::rules::RulesNumber;
use crate::time::Span;

/// The most points in a report.
const POINTS: usize = WINDOW.saturating_add(1);

/// The most commands in a [`Decree::Batch`].
pub const BATCHED: usize = REQUESTS.div_ceil(16);
/// The most requests that an early report names beside the first.
pub(in crate::group) const NAMED: usize = REQUESTS / 32;

/// A request to the charter.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a report must be inline")]
pub enum Decree<C> {
    /// From a client: apply a command although members may lie.
    Critical(C),
    /// From a member: this epoch should end. It ends once `f + 1` members say so. Members join the wish of one that may have left the epoch alone.
    Wish {
        /// The epoch.
        epoch: u32,
    },
    /// From a member that takes no part in the epoch any more, and knows that the epoch is closing.
    Report(Report),
    /// From the operator: the next epoch has these members.
    Change {
        /// The members.
        members: Members,
    },
    /// From [`RAISER`](crate::rules::RAISER), for whom `f + 1` members have signed: raise the [rules number](crate::rules).
    RaiseRules {
        /// The new number. It counts for the charter at once.
        to: RulesNumber,
        /// The command that raises the number of the replicas, if they have one. It becomes a critical command.
        command: Option<C>,
    },
    /// From a member that has left the epoch because a critical request arrived. It counts as a report if that request has closed the
    /// epoch, and otherwise as a wish. It needs rules 2. Only earlier programs send it.
    EarlyReport {
        /// The client of the request, and the number that the client gave it.
        request: (ClientId, u64),
        /// The report.
        report: Report,
    },
    /// From the operator: add a client, change it, or lock it out. It needs rules 3.
    List(Listing<C>),
    /// From a member, as [`lister_of`](crate::group::lister_of): its file has these clients. It needs rules 3.
    Offer(Offer<C>),
    /// A report of a member that holds the group's time back although its state measures nothing. If all reports are such, and the next
    /// epoch begins without a command, the members return to civil time with it. It needs rules 3.
    IdleReport(Report),
    /// From the operator: the next epoch has these members, and the charter lists who they are. It needs rules 4.
    Seat {
        /// The [generation](super::Charter::generation) that the operator means to change.
        generation: u32,
        /// The next members.
        members: Members,
        /// The nodes from the first slot on. Of those that are listed already only the id counts, and must be the same, except in
        /// a slot that is [given again](crate::group::Seat).
        seats: Seats,
    },
    /// A report of any of the three kinds, with what the member knows about the time and the leader. It needs rules 7.
    AnnotatedReport {
        /// The report.
        report: Report,
        /// The rest.
        notes: Notes,
    },
    /// From a client: apply these critical commands, in this order. The charter accepts all of them or none. It needs rules 7.
    Batch(List<C, BATCHED>),
    /// An early report of a member at which several critical requests have arrived. It counts if any of them has closed the epoch, and the
    /// next opening may contain those that all reports name. It needs rules 7.
    ReportForRequests {
        /// The report.
        report: Report,
        /// The rest, with the first request.
        notes: Notes,
        /// The other requests that the member knew when it read its time (C16).
        further: List<(ClientId, u64), NAMED>,
    },
    /// What [`named`](Self::named) makes of a client's decree. No client sends this one.
    #[non_exhaustive]
    Named {
        /// The name of the request.
        name: u64,
        /// Its commands.
        commands: List<C, BATCHED>,
        /// Whether it is a [`Batch`](Self::Batch).
        is_batch: bool,
    },
    /// As [`RaiseRules`](Self::RaiseRules), to rules 7 or later, and also raises the version of the application.
    RaiseVersion {
        /// The new rules number.
        to: RulesNumber,
        /// The new version.
        version: u32,
        /// The command that raises both in the state.
        command: Option<C>,
    },
    /// From the operator: this node is [pending](super::Charter::pending), and becomes a member once it has shown that it runs with its
    /// key. Its id must be above those of all listed nodes. It takes the place of a pending node with the same id or the same predecessor.
    /// It needs rules 8.
    Expect {
        /// The last one is the new node. Those before it are the nodes from the first slot on, and count only while the charter
        /// [lists](super::Charter::seats) none.
        seats: Seats,
        /// The member that leaves with the same opening.
        replaces: Option<NodeId>,
    },
    /// From the operator: this pending node is not to become a member. It needs rules 8.
    Dismiss {
        /// The node.
        node: NodeId,
    },
    /// The report of a member to which pending nodes have shown their keys in this epoch. It needs rules 8.
    ReportWithNewcomers {
        /// The report.
        report: Report,
        /// The rest.
        notes: Notes,
        /// One bit for each [pending](super::Charter::pending) node, the lowest for the first one.
        places: u8,
    },
}

crate::impl_codec!(enum Decree<C> {
    0 => Critical(command),
    1 => Wish { epoch },
    2 => Report(report),
    3 => Change { members },
    4 => RaiseRules { to, command },
    5 => EarlyReport { request, report },
    6 => List(listing),
    7 => Offer(offer),
    8 => IdleReport(report),
    9 => Seat { generation, members, seats },
    10 => AnnotatedReport { report, notes },
    11 => Batch(commands),
    12 => ReportForRequests { report, notes, further },
    13 => Named { name, commands, is_batch },
    14 => RaiseVersion { to, version, command },
    15 => Expect { seats, replaces },
    16 => Dismiss { node },
    17 => ReportWithNewcomers { report, notes, places },
});

impl<C> Decree<C> {
    /// Gives critical commands a name that no other request of their client has, such as a part of a digest. `None` if they have one.
    ///
    /// Two programs with one key can send two requests under one number, and an early report for the first must not count for the second (C16).
    /// So an early report counts only for a named request. Hosts name each request that they decode, all in the same way. See [`Charter::name_of`](super::Charter::name_of).
    #[must_use]
    pub fn named(self, name: u64) -> Option<Self> {
        match self {
            Self::Critical(command) => {
                let mut commands = List::new();
                commands.push(command).ok().map(|()| Self::Named {
                    name,
                    commands,
                    is_batch: false,
                })
            }
            Self::Batch(commands) => Some(Self::Named { name, commands, is_batch: true }),
            Self::Named { .. } => None,
            other => Some(other),
        }
    }

    pub(super) const fn is_batch(&self) -> bool {
        matches!(self, Self::Batch(_) | Self::Named { is_batch: true, .. })
    }

    /// The commands of a client's request: one, those of a batch, or none.
    #[must_use]
    pub fn critical_commands(&self) -> &[C] {
        match self {
            Self::Critical(command) => core::slice::from_ref(command),
            Self::Batch(commands) | Self::Named { commands, .. } => commands,
            _ => &[],
        }
    }

    /// The report of a member that has left the epoch before the council has ordered the reason. It counts only after that request.
    #[must_use]
    pub const fn early_report(&self) -> Option<&Report> {
        match self {
            Self::EarlyReport { report, .. }
            | Self::ReportForRequests { report, .. }
            | Self::ReportWithNewcomers { report, notes: Notes { request: Some(_), .. }, .. }
            | Self::AnnotatedReport { report, notes: Notes { request: Some(_), .. } } => {
                Some(report)
            }
            _ => None,
        }
    }
}

/// What a member adds to its [`Report`] with rules 7.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub struct Notes {
    /// As in [`Decree::EarlyReport`].
    pub request: Option<(ClientId, u64)>,
    /// As [`Decree::IdleReport`].
    pub is_idle: bool,
    /// Whether the member's [time is in doubt](crate::group::Group::asking_for_time). If the time of the next opening would
    /// depend on such reports, the time since the last entry may not count.
    pub is_in_doubt: bool,
    /// How many commands of the [queue](super::Charter::queue) the member knew when it read its time (C16).
    pub known: u32,
    /// The leader that should go on in the next epoch.
    pub leader: Option<Slot>,
    /// The members that should not lead it.
    pub unfit: Members,
    /// How long the member has lately waited for an opening after it had left an epoch.
    pub closing: Span,
}

crate::impl_codec!(struct Notes { request, is_idle, is_in_doubt, known, leader, unfit, closing });

/// What a member's log holds when it leaves an epoch.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub struct Report {
    /// The epoch.
    pub epoch: u32,
    /// The entries that may be uncommitted, and the one before them. With rules 6, a long list has only the last entry of each proposal.
    pub points: List<Point, POINTS>,
    /// The time of the group as the member knows it. While that time stands still, it is the member's wall clock.
    pub time: Stamp,
    /// If the epoch's opening is a checkpoint: the digest of the member's state there.
    pub state: Option<Digest>,
    /// Whether the next opening should be a checkpoint, because much of the member's log is used or a backup waits.
    pub is_log_long: bool,
}

impl Report {
    /// The point at the same index as that one, if the report has it.
    pub(super) fn same_index(&self, point: &Point) -> Option<&Point> {
        self.points
            .get(self.points.binary_search_by_key(&point.entry.index, |it| it.entry.index).ok()?)
    }

    /// Whether the indexes rise and the terms do not fall. Gaps need rules 6.
    pub(super) fn is_well_formed(&self, rules: RulesNumber) -> bool {
        self.points.windows(2).all(|pair| match pair {
            [one, next] => {
                let step = next.entry.index.above(one.entry.index);
                (step == 1 || (step > 1 && rules >= RulesNumber::SIXTH))
                    && next.entry.term >= one.entry.term
            }
            _ => true,
        })
    }
}

impl Codec for Report {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.epoch.encode(sink)?;
        encode_list(&self.points, sink)?;
        self.time.encode(sink)?;
        self.state.encode(sink)?;
        self.is_log_long.encode(sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(Self {
            epoch: u32::decode(bytes)?,
            points: decode_list(bytes)?,
            time: Stamp::decode(bytes)?,
            state: Option::decode(bytes)?,
            is_log_long: bool::decode(bytes)?,
        })
    }
}

/// The answer to a request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub enum Answer {
    /// The critical command stands at the beginning of a coming epoch. Its response is in the replicas once they
    /// have applied it: see [`Group::outcome`](crate::group::Group::outcome).
    Accepted,
    /// The decree of a member or of the operator is recorded, or was outdated.
    Noted,
    /// Too many critical commands wait. Try again later. To [`Decree::List`] it may also mean that no more clients can be listed.
    /// To [`Decree::Expect`] it means that too many nodes are pending.
    Full,
    /// The command is too large for one message.
    TooLarge,
    /// Members send no critical commands, clients nothing else, and clients that are locked out nothing.
    NotAllowed,
    /// These members cannot take over. There must be at least four, and a quorum of them must be members already,
    /// because new ones first fetch the log.
    TooManyNew,
    /// Another change of the members is under way, or has come first. Look who the members are then, and try again.
    Overtaken,
    /// The nodes do not suit those that are [listed](crate::group::Seat). A new member needs a free slot, an id above all others, and
    /// a key of its own. A node that is to leave must be a member, or pending.
    Taken,
    /// As [`Accepted`](Self::Accepted), for a batch. Its last command has the request's position as its number, and each other one the number
    /// before that of the next. See [`Group::responses`](crate::group::Group::responses).
    AcceptedBatch,
}

crate::impl_codec!(enum Answer {
    0 => Accepted,
    1 => Noted,
    2 => Full,
    3 => TooLarge,
    4 => NotAllowed,
    5 => TooManyNew,
    6 => Overtaken,
    7 => Taken,
    8 => AcceptedBatch,
});
