//! What a host gives a member, and what it gets back.

use super::ConfigError;
#[cfg(doc)]
use super::{Client, Config, Hybrid, Keys, Member};
use crate::bounded::List;
use crate::codec::Malformed;
use crate::event::{self, Event};
use crate::id::NodeId;
use crate::limits::FRAME;
use crate::membership::founding::NotFounded;
use core::fmt;

/// Bytes to send or to store. They dereference to `[u8]`.
pub type Bytes = List<u8, FRAME>;

/// Names one [`Output::Sync`] of one start.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Receipt {
    pub(super) run: u64,
    pub(super) number: u64,
}

/// What a host gives a [`Member`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub enum Input<'a> {
    /// The deadline has passed. Early and late ticks do no harm.
    Tick,
    /// The bytes of another member's [`Output::Send`].
    Frame {
        /// The node that has sent them.
        from: NodeId,
        /// One whole frame.
        bytes: &'a [u8],
    },
    /// The bytes that a [`Client`] has sent.
    Request {
        /// Any number by which the host finds the sender again, such as that of a connection.
        from: u64,
        /// One whole request.
        bytes: &'a [u8],
    },
    /// Everything that was written before this [`Output::Sync`] is durable.
    Synced(Receipt),
    /// Begin a linearizable read, under any number. [`Output::Readable`] or [`Output::Unreadable`] ends it. Refused if no leader is known.
    Read(u64),
    /// Ask the group to remove this node, which may be the member's own. [`Member::voters`] shows the result. A [`Hybrid`] member refuses
    /// this, because only the operator's [`Client`] changes its group.
    Remove(NodeId),
    /// Found a group that [waits for that](Config::with_explicit_founding). Give it to one founder, when an operator asks for it, and never
    /// at each start. It needs the answers of all founders within 20 election timeouts. [`Output::Founded`] ends it, and until then a
    /// second one is refused. The act believes every founder, so a liar can prevent it, or let a founder with empty files begin.
    Found,
    /// As [`Remove`](Self::Remove), but the old member stays until the new node votes. An old member that does not answer is removed as soon
    /// as the new node asks to join. So the group never tolerates less than before. Give the request before you start the new node. That is
    /// [pending](Member::pending) at this member, and its removal ends the request.
    ///
    /// Without a free slot, only a member that does not answer can be replaced. You may stop it if the others are a majority. Its slot is
    /// free once all members know of the removal, so remove any other dead member too.
    Replace {
        /// The member that leaves. It may be dead.
        old: NodeId,
        /// Its successor, which may start later.
        new: NodeId,
    },
    /// Hand leadership over to this voter. Only the leader takes this, and one at a time. It takes no command meanwhile, for at most an
    /// election timeout. [`Output::Transferred`] ends it within four. In a [`Hybrid`] group the next critical command appoints a leader anew.
    Transfer(NodeId),
    /// Prepare a [backup](Member::backup) with all that this member has applied. [`Output::Backup`] ends it, and until then a second one is
    /// refused. A [`Hybrid`] member asks its group to certify a state, and gives up after 128 election timeouts, or after 20 s if that is
    /// longer. That needs a quorum, and `f + 1` members that know this input.
    #[cfg(feature = "alloc")]
    Backup,
}

/// What the host of a [`Member`] must do or know. `Erase`, `Append` and `Sync` keep their order; the rest may be done at any time.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "without an allocator, bytes must be inline")]
pub enum Output {
    /// Send a frame, which the other member takes as [`Input::Frame`].
    Send {
        /// The receiver.
        to: NodeId,
        /// At most [`Config::with_frame_size`] bytes.
        bytes: Bytes,
    },
    /// Send an answer to a [`Client`].
    Answer {
        /// The number from [`Input::Request`].
        to: u64,
        /// At most [`Config::with_frame_size`] bytes.
        bytes: Bytes,
    },
    /// Make a file empty.
    Erase {
        /// 0 or 1.
        file: usize,
    },
    /// Add bytes at the end of a file.
    Append {
        /// 0 or 1.
        file: usize,
        /// The bytes.
        bytes: Bytes,
    },
    /// Make both files durable, and then give [`Input::Synced`]. The member may take other inputs meanwhile. It asks for one sync at a time.
    ///
    /// At this place among the writes, a host may append zeros to either file, for example to fill a word of flash.
    Sync(Receipt),
    /// The read with this number may use [`Member::state`] now.
    Readable(u64),
    /// The read with this number has failed, because the leader has changed or is silent. Begin it again.
    Unreadable(u64),
    /// [`Member::status`] has changed.
    Status(Status),
    /// A frame of this node was ignored, because the node has another [`Config`], other modes or other [capacities](crate::limits). Give all members the same.
    Foreign(NodeId),
    /// One of two statements that contradict each other, and so prove that a member lies.
    Evidence {
        /// The liar.
        by: NodeId,
        /// The bytes of a [`Statement`](crate::pbft::Statement). The liar has signed their hash.
        statement: Bytes,
        /// The encoding of its [`Keys::Proof`].
        proof: Bytes,
    },
    /// The group can no longer merge so many values, which members had written without a quorum before they were removed or stopped. [`Member::orphans`] has them.
    Orphaned(usize),
    /// Something for logs and metrics.
    Event(Event),
    /// The outcome of [`Input::Found`]. After `Ok`, all founders have begun.
    Founded(Result<(), NotFounded>),
    /// Some [proposals](Member::propose) have ended. [`Member::outcomes`] has them until the next step.
    Outcomes,
    /// The member has applied commands, and [reports](Config::with_applied_commands) them. [`Member::applied_commands`] has them until the
    /// next step.
    Applied,
    /// A member that [reports](Config::with_applied_commands) applied commands has started, or has replaced its state with a snapshot.
    /// The next commands that it reports follow [`Member::state`] as it is after this step.
    Restored,
    /// The outcome of [`Input::Transfer`]: whether this member knows that the successor leads now.
    Transferred(bool),
    /// The outcome of [`Input::Backup`]: whether [`Member::backup`] now writes a backup with those commands.
    #[cfg(feature = "alloc")]
    Backup(bool),
}

/// Whether a member takes part in its group.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Status {
    /// It waits for its first two syncs.
    Starting,
    /// It waits for the [founding](Input::Found), until other members accept it, or for a last sync before it stops. A [`Hybrid`] member
    /// also waits if it [cannot follow](event::Ignored::UnknownSigners) the changes of the members.
    Waiting,
    /// It takes part. The group may still lack a leader or a quorum.
    Running,
    /// It was removed, and the group no longer needs it. Drop it, after you have saved any [orphans](Output::Orphaned). The node can return
    /// with empty files, a new id and a new key.
    Left,
    /// It must not take part, and refuses further steps.
    Stopped(Stop),
}

/// Why a member has stopped.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Stop {
    /// Its files are empty, but the node has taken part before.
    LostDisk,
    /// Its files lack something that the node had stored.
    OlderDisk,
    /// Its files belong to another group with the same configuration.
    OtherGroup,
    /// The operator has added its node with another key.
    OtherKey,
    /// A protocol has found its own state inconsistent.
    Inconsistent(event::Stopped),
    /// Without an allocator: a step had more to do than the member has room for. That is like a crash, so start it again from its files.
    NoRoom,
    /// The group has a command, a snapshot, a [version](crate::StateMachine::newest_version) or rules that this program does not know.
    /// The member goes on from its files when a newer program starts it.
    OlderProgram,
    /// The state [has failed](crate::StateMachine::has_failed) at a command. The member applies that command again at its next start.
    StateFailed,
    /// The member has [tried](crate::StateMachine::shrinks_state) a command on a clone of a state that is too large, and that has changed
    /// the state itself. The member first restores the clone from a snapshot. It stops only if no snapshot fits, or if the state still
    /// differs. The files are good.
    SharedState,
    /// It waits for the [founding](Input::Found) with empty files, but another founder has begun.
    FoundedWithout,
}

const REPLACE: &str = "remove this node from the group, and let it join with empty files, a new id and, if it has a key, a new one";

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self {
            Self::NoRoom => return f.write_str("a step has run out of room; restart the member"),
            Self::OlderProgram => return f.write_str("this program cannot read what the group has committed; start the newer program on the same files"),
            Self::StateFailed => return f.write_str("a command has left the state unusable; mend the state machine, and start the member on the same files"),
            Self::SharedState => return f.write_str("the state is too large, and its clones share memory; let `shrinks_state` answer for every command, and start the member on the same files"),
            Self::FoundedWithout => "another founder has begun without these files; if the group was never used, give all founders `with_explicit_founding` and empty files, and start them again; otherwise this node has lost its disk",
            Self::LostDisk => "this node has taken part with other files",
            Self::OlderDisk => "the files lack what this node had stored",
            Self::OtherGroup => "the files belong to another group",
            Self::OtherKey => "the group lists another key for this node",
            Self::Inconsistent(_) => "the log contradicts itself or that of the group",
        };
        write!(f, "{what}; {REPLACE}")
    }
}

impl core::error::Error for Stop {}

/// Why a member cannot start.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum RecoverError {
    /// The configuration is invalid.
    Config(ConfigError),
    /// The files are those of this other node.
    OtherNode(NodeId),
    /// The files were written with another [`Config`], or with other modes.
    OtherConfig,
    /// No member returns this. A [`Hybrid`] member of version 0.1.2 needed a wall clock.
    NoWallClock,
    /// Bytes that were durable have changed, or the files are no member's.
    Damaged,
    /// The files are whole, but this program cannot read a record or a snapshot in them.
    Unreadable,
    /// The member cannot [start from this backup](super::Start::from_backup).
    #[cfg(feature = "alloc")]
    Backup(super::BackupError),
}

impl fmt::Display for RecoverError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Config(error) => error.fmt(f),
            Self::OtherNode(node) => write!(f, "the files belong to node {node}; give each node its own"),
            Self::OtherConfig => f.write_str("the files were written with another group id or operator, or with other founders, limits, presets or modes; start with the former ones"),
            Self::NoWallClock => f.write_str("a hybrid member needs the wall clock; give it `Now::both`"),
            Self::Damaged => write!(f, "the files are damaged, or no member's; if they are the right ones, {REPLACE}"),
            Self::Unreadable => f.write_str("this program cannot read the files; start the program that wrote them, or a newer one"),
            #[cfg(feature = "alloc")]
            Self::Backup(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for RecoverError {}

impl From<ConfigError> for RecoverError {
    fn from(error: ConfigError) -> Self {
        Self::Config(error)
    }
}

#[cfg(feature = "alloc")]
impl From<super::BackupError> for RecoverError {
    fn from(error: super::BackupError) -> Self {
        Self::Backup(error)
    }
}

impl From<Malformed> for RecoverError {
    fn from(_: Malformed) -> Self {
        Self::Unreadable
    }
}
