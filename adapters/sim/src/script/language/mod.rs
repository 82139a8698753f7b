//! The script language: one command a line.
//!
//! The whole script is parsed before it runs, so that an error in its last line is found first. The
//! size of a script and all numbers in it are limited.

mod commands;
mod lines;
mod words;

pub use lines::read;

use quorate::raft::Change;
use std::fmt;

/// The highest number of a node. Nodes are numbered from 1.
pub const MOST_NODES: u8 = 31;
/// The most bytes of a line.
pub const LONGEST_LINE: usize = 4_096;
/// The most lines of a script.
pub const MOST_LINES: usize = 10_000;
/// The most bytes of a script.
pub const MOST_BYTES: usize = 1 << 20;
/// The highest index of the snapshot that new nodes start with.
pub const HIGHEST_INDEX: u64 = 1 << 40;

/// The number of a node in the script.
pub type Node = u8;

/// A valid script.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Script {
    /// Its commands, in order.
    pub steps: Vec<Step>,
}

/// A command and its position in the script.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Step {
    /// The number of its line, from 1.
    pub line: usize,
    /// The text: the line itself, and the lines of configuration changes below it.
    pub text: Vec<String>,
    /// The parsed command.
    pub command: Command,
}

/// The error for an invalid script.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Malformed {
    /// The number of the line, from 1.
    pub line: usize,
    /// What is wrong with it.
    pub what: String,
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.line, self.what)
    }
}

impl std::error::Error for Malformed {}

/// How the configuration is changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transition {
    /// One change in one step.
    Simple,
    /// One change in one step; several through a joint configuration that is left automatically.
    Auto,
    /// A joint configuration that is left automatically.
    Implicit,
    /// A joint configuration that stays until a command ends it.
    Explicit,
}

/// Selects messages. A criterion that is not given matches all.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Messages {
    /// The sender.
    pub from: Option<Node>,
    /// The receivers; empty matches all.
    pub to: Vec<Node>,
    /// The type of the message, in lower case.
    pub kind: Option<String>,
}

/// A command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Start new nodes with empty disks.
    AddNodes {
        /// The number of nodes.
        count: u8,
        /// The first voters.
        voters: Vec<Node>,
        /// The first learners.
        learners: Vec<Node>,
        /// The last entry of the snapshot that they start with. `None`: they start with an empty
        /// log.
        index: Option<u64>,
        /// The most entries in flight to a follower.
        inflight: Option<usize>,
        /// Whether `campaign` leaves the clocks of the other nodes as they are, so that they stay
        /// loyal to their leader (check-quorum).
        is_loyal: bool,
        /// Whether nodes hold a pre-vote before an election from now on.
        asks: Option<bool>,
    },
    /// The election timeout of a node fires.
    Campaign {
        /// The node.
        node: Node,
        /// Whether it holds a pre-vote; `None` keeps the setting of the group.
        asks: Option<bool>,
    },
    /// Append an entry.
    Propose {
        /// The node that is asked.
        node: Node,
        /// The contents of the entry.
        text: String,
    },
    /// Change the configuration. Without changes, leave a joint configuration.
    Change {
        /// Whom to ask.
        node: Node,
        /// The kind of change.
        transition: Transition,
        /// The changes, in order.
        changes: Vec<Change>,
        /// Whether the command named any changes, even ones without an effect. If so, it does not
        /// leave a joint configuration.
        is_named: bool,
    },
    /// Deliver messages, and drop those to some nodes.
    Deliver {
        /// The messages to deliver; `None` delivers none.
        which: Option<Messages>,
        /// The nodes whose messages are dropped.
        lost_to: Vec<Node>,
    },
    /// Drop messages.
    Drop(Messages),
    /// Carry out the outputs of these nodes; empty means all nodes.
    ProcessReady(Vec<Node>),
    /// Process and deliver among these nodes until nothing is left to do; empty means all nodes.
    Stabilize(Vec<Node>),
    /// Advance the clock of nodes to their election timeout.
    TickElection(Vec<Node>),
    /// Advance the clock of nodes by a heartbeat interval.
    TickHeartbeat(Vec<Node>),
    /// Transfer leadership.
    Transfer {
        /// The leader.
        from: Node,
        /// The node that is to lead next.
        to: Node,
    },
    /// Store a snapshot, and discard the log up to it.
    Compact {
        /// The node.
        node: Node,
        /// The last entry that the snapshot covers; `None` means the last applied one.
        index: Option<u64>,
    },
    /// Stop nodes. Outputs that were not processed are lost.
    Crash(Vec<Node>),
    /// Start nodes from their disks.
    Restart(Vec<Node>),
    /// Partition the network. Nodes that are not named form one more part.
    Partition(Vec<Vec<Node>>),
    /// Remove the partition.
    Heal,
    /// Print more about these nodes, and the messages in flight; empty means all nodes.
    Status(Vec<Node>),
    /// Print the logs of these nodes; empty means all nodes.
    RaftLog(Vec<Node>),
    /// Turn printing on or off.
    LogLevel {
        /// Whether the following commands print anything.
        is_shown: bool,
    },
}

/// The names of all commands.
pub(super) const NAMES: &str = "add-nodes, campaign, propose, propose-conf-change, deliver, drop, \
    process-ready, stabilize, tick-election, tick-heartbeat, transfer-leadership, compact, crash, \
    restart, partition, heal, status, raft-log, log-level";
