//! Runs PBFT in a [`Cluster`]. Payloads are represented by their digests. Instead of signatures
//! there is a record of who has signed what, and a member can add only its own signatures.

mod book;
mod packet;
mod peer;

pub use book::Book;
pub use packet::{Packet, Record, What};
pub use peer::{Kept, Peer};

use crate::cluster::{Cluster, Effect};
use quorate::hlc::Stamp;
use quorate::id::{Digest, Index, Members, Slot};
use quorate::pbft::{Checkpoint, Config, Value};

/// A request of a test to a member's host.
#[derive(Clone, Debug)]
pub enum Ask {
    /// Propose a value.
    Propose(Value),
    /// A client's request has arrived.
    Request(Digest),
    /// The host suspects that a member has failed.
    Suspect(Slot),
}

/// The settings of a group.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The configuration of the first member. Those of the others differ in the slot and the
    /// incarnation.
    pub config: Config,
    /// The record of all signatures.
    pub book: Book,
    /// Whether a primary proposes requests by itself.
    pub proposes: bool,
}

impl Setup {
    /// Settings for `count` members with the limits of a small board, whose primaries propose the
    /// requests that they receive.
    pub fn of(count: u8) -> Self {
        let members = Members::first(usize::from(count));
        let mut config = Config::lan(Slot::new(0), members, 1);
        (config.slots, config.interval) = (16, 8);
        if count < 4 {
            config.tolerance = quorate::pbft::Tolerance::NoLiar;
        }
        Self { config, book: Book::default(), proposes: true }
    }
}

/// The checkpoint of the state after the execution of these values.
pub fn state_of(executed: &[Value]) -> Checkpoint {
    let mut bytes = Vec::new();
    let mut state = 0_u64;
    for value in executed {
        bytes.clear();
        bytes.extend_from_slice(&state.to_le_bytes());
        bytes.extend_from_slice(value.digest.bytes());
        state = quorate::codec::digest(&bytes);
    }
    let mut digest = [7; 32];
    digest[..8].copy_from_slice(&state.to_le_bytes());
    let stamp = executed.iter().map(|it| it.stamp).max().unwrap_or(Stamp::ZERO);
    Checkpoint { index: Index::new(executed.len() as u64), state: Digest::new(digest), stamp }
}

/// The number of the request that a payload belongs to. A faulty client may send different payloads
/// under one request number; they differ in the highest byte.
pub fn request_of(payload: Digest) -> u64 {
    let [a, b, c, d, e, f, g, ..] = *payload.bytes();
    u64::from_le_bytes([a, b, c, d, e, f, g, 0])
}

/// The digest of the payload with a number.
pub fn payload(number: u64) -> Digest {
    let mut bytes = [1; 32];
    bytes[..8].copy_from_slice(&number.to_le_bytes());
    Digest::new(bytes)
}

/// A simulated PBFT group.
pub type Group = Cluster<Peer>;

impl Group {
    /// Sends a packet of a Byzantine member, signed with its own key.
    pub fn lie(&mut self, by: u8, to: Members, what: What) {
        let by = Slot::new(by);
        self.setup.book.sign_what(by, &what);
        self.perform(by, Effect::Send(to, Packet { by, what }));
    }

    /// The payloads that a member has executed, without null values.
    pub fn executed(&self, slot: u8) -> Vec<Digest> {
        let executed = self.machine(slot).executed.iter().map(|it| it.digest);
        executed.filter(|it| *it != Digest::NULL).collect()
    }
}
