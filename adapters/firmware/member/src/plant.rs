//! The application and its group: the machines of a plant count their parts, share a limit of pressure, and take turns with a
//! crane. The client uses the same file.

use crate::keys::Ed25519;
use crate::packet::STATION;
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::crdt::{Delta, Document};
use quorate::group::{Mergeable, degraded};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::lease::{self, Table};
use quorate::limits::{BOARD, Limits};
use quorate::member::{Config, Keys, Node};
use quorate::{Position, StateMachine, rules::RulesNumber, time::Span};

pub const GROUP: u64 = 0x91a7;
pub const BOARDS: u8 = 4;
pub const PRODUCTS: u8 = 4;
pub const ENGINEER: ClientId = ClientId::new(1);
/// The key of the operator, who replaces boards, follows from this number.
pub const OPERATOR_KEY: u8 = 0xfd;
/// The most bytes of a member's frame, and the bytes of flash for its files.
pub const FRAME: usize = 512;
pub const REGION: usize = 256 << 10;
/// The election timeout: 200 times as long as the check of a signature.
pub const TIMEOUT: Span = Span::secs(5);

/// The limits of `.cargo/config.toml` that a client must share.
pub const LIMITS: Limits = Limits {
    members: 4,
    runs: 24,
    entries: 92,
    batch: 3,
    sessions: 6,
    snapshot: 3_072,
    batch_bytes: 176,
    leases: 1,
    lease_events: 1,
    ..BOARD
};

fn config(node: impl Fn(Node, u8) -> Node) -> Config {
    Config::new(
        GroupId::new(GROUP),
        (0..BOARDS).map(|it| node(Node::new(NodeId::new(it.into())), it)),
    )
    .for_boards()
    .with_explicit_founding()
    .with_limits(LIMITS)
    .with_frame_size(FRAME)
    .with_election_timeout(TIMEOUT)
}

pub fn raft_config() -> Config {
    config(|node, _| node)
}

pub fn hybrid_config() -> Config {
    let mut degraded = degraded::Config::new();
    (degraded.after, degraded.longest) = (TIMEOUT.times(3), Span::secs(3_600));
    config(|node, address| node.with_key(Ed25519::of(address).public()))
        .with_client(ENGINEER, Ed25519::of(STATION).public())
        .with_operator(Ed25519::of(OPERATOR_KEY).public())
        .with_degraded(degraded)
}

#[derive(Clone)]
pub struct Plant {
    /// A counter for each product.
    pub parts: Document<u8, ()>,
    pub pressure: u32,
    leases: Table,
}

impl Default for Plant {
    #[inline(always)] // Otherwise the stack of a start holds the state twice.
    fn default() -> Self {
        Self {
            parts: Document::with_rules(RulesNumber::new(7).unwrap_or_default()),
            pressure: 0,
            leases: Table::new(lease::Config::default(), LIMITS),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a part must be inline")]
pub enum Command {
    /// Needs no quorum.
    Count {
        product: u8,
    },
    /// Must be critical.
    SetPressure(u32),
    Merge(Delta<u8, ()>),
    Lease(lease::Command),
}

quorate::impl_codec!(enum Command { 0 => Count { product }, 1 => SetPressure(limit), 2 => Merge(part), 3 => Lease(it) });

impl StateMachine for Plant {
    type Command = Command;
    /// Whether the command was allowed, and had room; or whether the lease was granted.
    type Response = bool;

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, at: Position, command: &Command) -> bool {
        match command {
            Command::Count { product } => {
                let change = self.parts.add(self.parts.dot_at(at), product, 1);
                change.and_then(|it| self.parts.join(&it)).is_ok()
            }
            Command::SetPressure(limit) if at.is_certified() => {
                self.pressure = *limit;
                true
            }
            Command::SetPressure(_) => false,
            Command::Merge(part) => self.parts.join(part).is_ok(),
            Command::Lease(it) => {
                matches!(self.leases.apply(at, it), lease::Response::Granted { .. })
            }
        }
    }

    fn leader_changed(&mut self, at: Position) {
        self.leases.leader_changed(at);
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        self.leases.due().map(|(at, it)| (at, Command::Lease(it)))
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.parts.encode(sink)?;
        self.pressure.encode(sink)?;
        self.leases.snapshot(sink)
    }

    /// A document is large. This keeps only one on the stack.
    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let parts = &mut Document::default();
        parts.decode_in_place(&mut bytes)?;
        let pressure = u32::decode(&mut bytes)?;
        self.leases.restore(bytes)?;
        self.pressure = pressure;
        core::mem::swap(&mut self.parts, parts);
        Ok(())
    }
}

impl Mergeable for Plant {
    type Place = u8;
    type Data = ();

    fn document(&self) -> &Document<u8, ()> {
        &self.parts
    }

    fn document_mut(&mut self) -> &mut Document<u8, ()> {
        &mut self.parts
    }

    fn may_diverge(command: &Command) -> bool {
        matches!(command, Command::Count { .. })
    }

    fn merge(part: Delta<u8, ()>) -> Command {
        Command::Merge(part)
    }
}
