//! The actions of which a run consists. The list of its actions determines a run completely, and a
//! list with some actions left out is a valid run too.

use super::edit::Edit;
use crate::swarm::host::process::Call;
use crate::swarm::host::store::{Kept, Trouble};
use quorate::id::{Incarnation, Slot};
use quorate::membership::roster::MemberId;
use std::fmt;

/// An action, and its time.
#[derive(Clone, Debug, PartialEq)]
pub struct Action {
    /// The number of the action in the original run.
    pub number: u64,
    /// The simulated time, in microseconds.
    pub at: u64,
    /// The seed for the order in which the host performs the outputs of the step.
    pub order: u64,
    /// If set, the member crashes after this number of the step's tasks, modulo the number of
    /// tasks. A message to two members counts as two tasks.
    pub cut: Option<u8>,
    /// What happens.
    pub act: Act,
}

/// The kinds of actions. A `u8` that comes first is the lane of a member or client.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Act {
    /// A packet arrives.
    Deliver(PacketId),
    /// The deadline of a member or client has passed.
    Tick(u8),
    /// A disk performs this number of its tasks.
    Disk(u8, u8, Trouble),
    /// A member receives the results of its disk: all snapshots and failures, and the newest write.
    Confirm(u8),
    /// A host proposes this number of entries.
    Propose(u8, u8),
    /// A host requests a read.
    Read(u8),
    /// A host suspects another member to be dead.
    Suspect(u8, u8),
    /// A member is asked to step down.
    StepDown(u8),
    /// A member is asked to transfer leadership to another.
    Transfer(u8, u8),
    /// A member is asked to change the configuration.
    Change(u8, Edit),
    /// A member is asked to admit an incarnation of a node.
    Admit(u8, Admission),
    /// A member is asked to remove an incarnation of a node.
    Dismiss(u8, MemberId),
    /// A host records in the log what is durable.
    Mark(u8),
    /// A client starts an operation.
    Call(u8, Call),
    /// A client learns that a member cannot be reached.
    Unreachable(u8, u8),
    /// A member crashes.
    Crash(u8, Kept),
    /// A member starts.
    Start(u8),
    /// A bit on a member's disk is damaged.
    Rot(u8, u64),
    /// A member's disk is destroyed.
    Lose(u8),
    /// A member's disk is replaced by an empty one, and the member does not notice it.
    Forget(u8),
    /// A wall clock is ahead by this number of microseconds from now on.
    Step(u8, i64),
    /// A wall clock stops, or continues.
    Freeze(u8, bool),
    /// A monotonic clock runs at this speed from now on. One million is the right speed.
    Rate(u8, u64),
    /// A damaged copy of a packet arrives.
    Corrupt(PacketId, u64),
}

/// A request to admit a node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Admission {
    /// The incarnation of the node.
    pub life: MemberId,
    /// The slot at which the node founded the group, if it did.
    pub founder: Option<Slot>,
    /// The earlier incarnation of the same node that this one replaces.
    pub replaces: Option<Incarnation>,
    /// The address, as one byte that fills it.
    pub place: u8,
}

/// The identity of a packet: the action that sent it, its position among the packets of that
/// action, and its receiver. It stays the same when other actions are left out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct PacketId {
    /// The number of the action that sent it.
    pub origin: u64,
    /// Its position among the packets of that action.
    pub place: u16,
    /// The lane of the receiver.
    pub to: u8,
}

impl fmt::Display for PacketId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}.{}", self.origin, self.place)
    }
}
