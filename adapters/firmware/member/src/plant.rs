//! The application and its group: the machines of a plant count their parts, and share a limit of pressure. The client uses the same file.

use crate::keys::Ed25519;
use crate::packet::STATION;
use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::crdt::{Delta, Document};
use quorate::group::{Mergeable, degraded};
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::limits::{BOARD, Limits};
use quorate::member::{Config, Keys, Node};
use quorate::{Position, StateMachine, rules::RulesNumber, time::Span};

pub const GROUP: u64 = 0x91a7;
pub const BOARDS: u8 = 4;
pub const ENGINEER: ClientId = ClientId::new(1);
/// The most bytes of a member's frame, and the bytes of flash for its files.
pub const FRAME: usize = 512;
pub const REGION: usize = 256 << 10;
/// The election timeout: 200 times as long as the check of a signature.
pub const TIMEOUT: Span = Span::secs(5);

/// The limits of `.cargo/config.toml` that a client must share.
pub const LIMITS: Limits = Limits {
    members: 4,
    entries: 48,
    batch: 3,
    sessions: 6,
    snapshot: 3_072,
    batch_bytes: 176,
    ..BOARD
};

fn config(node: impl Fn(Node, u8) -> Node) -> Config {
    Config::new(
        GroupId::new(GROUP),
        (0..BOARDS).map(|it| node(Node::new(NodeId::new(it.into())), it)),
    )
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
        .with_degraded(degraded)
}

#[derive(Clone)]
pub struct Plant {
    /// A counter for each product.
    pub parts: Document<u8, ()>,
    pub pressure: u32,
}

impl Default for Plant {
    fn default() -> Self {
        Self { parts: Document::with_rules(RulesNumber::new(7).unwrap_or_default()), pressure: 0 }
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
}

quorate::impl_codec!(enum Command { 0 => Count { product }, 1 => SetPressure(limit), 2 => Merge(part) });

impl StateMachine for Plant {
    type Command = Command;
    /// Whether the command was allowed, and had room.
    type Response = bool;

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
        }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.parts.encode(sink)?;
        self.pressure.encode(sink)
    }

    /// A document is large. This keeps only one on the stack.
    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let Ok(parts) = &mut Document::decode(&mut bytes) else { return Err(Malformed) };
        self.pressure = decode_all(bytes)?;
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
