//! What PBFT members send and store, and its words in a transcript.

use quorate::id::{Digest, Members, Slot, View};
use quorate::pbft::{Checkpoint, Message, Phase, Stable, Status, Value, ViewChange, Vote, Write};
use std::fmt::{self, Display};

/// The contents of a packet.
#[derive(Clone, PartialEq, Debug)]
pub enum What {
    /// A vote, checkpoint or status. The flag says whether its payload is sent with it, as in a
    /// proposal.
    Message(Message, bool),
    /// A view-change message.
    ViewChange(ViewChange),
    /// A new-view message, from the primary or relayed by another member.
    NewView(View, Vec<(Slot, ViewChange)>),
    /// The proof of a checkpoint.
    Stable(Stable),
    /// A client's request with its payload.
    Request(Digest),
    /// A request for a payload.
    Need(Digest),
    /// A payload.
    Payload(Digest),
    /// A request for a state.
    NeedState(Checkpoint),
    /// A state.
    State(Checkpoint),
}

/// A packet, and its signer.
#[derive(Clone, PartialEq, Debug)]
pub struct Packet {
    /// The signer.
    pub by: Slot,
    /// The contents.
    pub what: What,
}

/// A record on the disk.
#[derive(Clone, Debug)]
pub enum Record {
    /// A write of the machine. If it enters a view, the view-change messages that the view began
    /// with are stored too.
    Write(Write, Option<(View, Vec<(Slot, ViewChange)>)>),
    /// A state, represented by all values executed so far.
    State(Checkpoint, Vec<Value>),
    /// A payload.
    Payload(Digest),
}

/// Describes a vote.
struct InWords<'a>(&'a Vote);

impl Display for InWords<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Vote { phase, view, index, value } = self.0;
        let verb = match phase {
            Phase::Prepare => "prepares",
            Phase::Commit => "commits",
        };
        write!(f, "v{view} {verb} {:?} at {index}", value.digest)
    }
}

impl Display for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.what {
            What::Message(Message::Vote(vote), _) => write!(f, "{}", InWords(vote)),
            What::Message(Message::Checkpoint(it), _) => {
                write!(f, "state {:?} at {}", it.state, it.index)
            }
            What::Message(Message::Status(it), _) => {
                let Status { view, is_active, stable, committed, .. } = it;
                let how = if *is_active { "in" } else { "waits for" };
                write!(f, "{how} v{view}, committed {committed}, stable {stable}")
            }
            What::ViewChange(it) => {
                write!(f, "view change to v{}, claims {:?}", it.view, it.claims)
            }
            What::NewView(view, changes) => {
                let who: Members = changes.iter().map(|it| it.0).collect();
                write!(f, "v{view} begins with view changes of {who:?}")
            }
            What::Stable(it) => write!(f, "stable {} by {:?}", it.checkpoint.index, it.signers),
            What::Request(it) => write!(f, "request {it:?}"),
            What::Need(it) => write!(f, "requests payload {it:?}"),
            What::Payload(it) => write!(f, "payload {it:?}"),
            What::NeedState(it) => write!(f, "requests the state at {}", it.index),
            What::State(it) => write!(f, "the state at {}", it.index),
        }
    }
}

impl Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Write(write, _) => write!(f, "{write:?}"),
            Self::State(it, _) => write!(f, "state at {}", it.index),
            Self::Payload(it) => write!(f, "payload {it:?}"),
        }
    }
}
