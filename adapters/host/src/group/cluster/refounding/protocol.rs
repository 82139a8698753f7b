//! What the operator's client and a node say to each other. A request is a query of the directory under a number of its own, and needs the
//! role `administer`. The answer is a text, as those of the [diagnostics](crate::wire::diagnostics) are. No request depends on its connection.

use crate::group::cluster::Io;
use crate::group::cluster::clients::reply_with;
use crate::group::cluster::directory::DIRECTORY;
use crate::text::{hex, unhex};
use crate::wire::diagnostics::REFOUND;
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Ask, ReplyBody, Request};
use quorate::id::{EntryId, GroupId, Index, NodeId, Slot};
use quorate::raft::Configuration;
use serde::{Deserialize, Serialize};

/// The most bytes of a backup in a request, and in an answer.
pub(crate) const PUT: usize = frame::MOST_REQUEST - 100;
pub(crate) const GOT: usize = 256 << 10;

/// One attempt to refound a group: a random number, and the epoch of the placement that it replaces.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(crate) number: u64,
    pub(crate) epoch: u64,
}

/// How a group was last refounded. A repeated command recognises its own work by this.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// The digest of the backup. `None` for a replica.
    pub(crate) source: Option<u64>,
    /// The entry with which its log begins.
    pub(crate) at: Index,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Step {
    /// Asks the leader of the directory about the group.
    Survey,
    /// Asks a node about its replica.
    Look,
    /// Gives the founder the bytes of a backup from this offset on.
    Put(Attempt, usize, Vec<u8>),
    /// Asks for those of a backup that the founder makes of its replica. The last part is empty.
    Get(Attempt, usize),
    /// Lets the founder store that backup, and ask the directory once. The client repeats this until the epoch is over.
    Begin { attempt: Attempt, source: Option<u64>, above: Index, stopped: Vec<NodeId> },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Said {
    /// The attempt cannot go on. Begin with another survey.
    Again,
    /// One of these nodes may lead the directory.
    Elsewhere(Vec<String>),
    Survey(Survey),
    /// `of` has the cluster's identity and the node.
    Replica {
        of: (u64, NodeId),
        epoch: Option<u64>,
        log: Option<Log>,
    },
    Part(Vec<u8>),
    /// The group would begin with this entry.
    Staged(Index),
}

/// What the directory knows of a group.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Survey {
    pub(crate) cluster: u64,
    pub(crate) epoch: u64,
    /// An entry that the group has had.
    pub(crate) reached: Index,
    /// All nodes of the cluster.
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) holders: Vec<Holder>,
    /// How many replicas it can have on the nodes that run.
    pub(crate) wanted: usize,
    pub(crate) origin: Option<Origin>,
}

/// A node with a replica, in a data folder that the cluster still accepts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Holder {
    pub(crate) node: NodeId,
    pub(crate) address: String,
    pub(crate) runs: bool,
}

/// What decides whether a replica can be elected.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Log {
    pub(crate) slot: Slot,
    pub(crate) last: EntryId,
    pub(crate) configuration: Configuration,
    pub(crate) leads: bool,
}

/// A step for a group, as a node has received it.
#[derive(Debug)]
pub struct Asked(pub(crate) (GroupId, Step));

impl Asked {
    /// `None` if this is the body of another request.
    pub(crate) fn read(group: GroupId, body: &[u8]) -> Option<Self> {
        (group == DIRECTORY && postcard::from_bytes(body) == Ok(REFOUND)).then_some(())?;
        let Request::<(), _> { ask: Ask::Query(it), .. } = frame::decode(body).ok()? else {
            return None;
        };
        Some(Self(it))
    }
}

impl Step {
    pub(crate) fn frame(&self, group: GroupId) -> Result<Vec<u8>, frame::Error> {
        let request = Request::<(), _> { number: REFOUND, ask: Ask::Query((group, self)) };
        frame::encode(Kind::Request, DIRECTORY, &request)
    }
}

impl Said {
    pub(crate) fn send(said: Result<Self, String>, connection: u64, io: &mut impl Io) {
        let body = ReplyBody::<(), ()>::Busy(hex(&postcard::to_stdvec(&said).unwrap_or_default()));
        reply_with(DIRECTORY, (connection, REFOUND), body, io);
    }

    /// The answer or the refusal in such a reply.
    pub(crate) fn read(text: &str) -> Option<Result<Self, String>> {
        postcard::from_bytes(&unhex(text)?).ok()
    }
}
