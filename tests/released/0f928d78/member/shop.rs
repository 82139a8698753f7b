//! The state of all groups here: a sum, leases, and counters that merge.

use quorate::codec::{Codec, Malformed, NoRoom, Sink, take};
use quorate::crdt::{Delta, Document};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::ClientId;
use quorate::lease::custody::{self, Custody};
use quorate::lease::{self, Name};
use quorate::limits::{BOARD, Limits};
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate::{Position, StateMachine};

/// The client that signs critical commands, and holds all leases.
pub const ANN: ClientId = ClientId::new(1);

#[derive(Clone)]
pub struct Shop {
    pub sum: u64,
    /// How many zeros lengthen a snapshot.
    padding: u32,
    pub visits: Document<u8, ()>,
    pub leases: Custody,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a part must be inline")]
pub enum Command {
    Add(u64),
    Lease(custody::Command),
    Visit(u8),
    Merge(Delta<u8, ()>),
    Pad(u32),
    /// Its response fits no frame.
    Chatter,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, bytes must be inline")]
pub enum Response {
    Number(u64),
    Lease(custody::Response),
    Long([u8; 400]),
}

quorate::impl_codec!(enum Command {
    0 => Add(amount),
    1 => Lease(command),
    2 => Visit(door),
    3 => Merge(part),
    4 => Pad(bytes),
    5 => Chatter,
});
quorate::impl_codec!(enum Response { 0 => Number(number), 1 => Lease(response), 2 => Long(bytes) });

pub fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

impl Command {
    pub fn acquire(scope: &str, holder: &str, duration: Span) -> Self {
        let acquire =
            lease::Command::Acquire { scope: name(scope), holder: name(holder), duration };
        Self::Lease(custody::Command::Lease(acquire))
    }
}

impl Shop {
    pub fn new() -> Self {
        let rules = RulesNumber::new(7).unwrap();
        let config = custody::Config::new(lease::Config::default());
        let config = config.with_holder(ANN, name("ann")).unwrap();
        let leases = Custody::with_rules(config, Limits { leases: 8, ..BOARD }.within(), rules);
        Self { sum: 0, padding: 0, visits: Document::with_rules(rules), leases }
    }

    pub fn all_visits(&self) -> i64 {
        (0..10).map(|door| self.visits.count(&door)).sum()
    }

    /// All that commands have changed, and that time does not change within an hour.
    pub fn describe(&self) -> String {
        let mut text = format!("sum {}, visits {}", self.sum, self.all_visits());
        for scope in ["door", "safe"] {
            if let Some(it) = self.leases.table().lease(&name(scope)) {
                let token = it.token.index().number();
                let since = it.granted_at.millis();
                text +=
                    &format!(", {} has the {scope} with token {token} since {since}", it.holder);
            }
        }
        text
    }
}

impl StateMachine for Shop {
    type Command = Command;
    type Response = Response;

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, at: Position, command: &Command) -> Response {
        self.apply_for(ClientId::ZERO, at, command)
    }

    fn apply_for(&mut self, client: ClientId, at: Position, command: &Command) -> Response {
        match command {
            Command::Add(amount) => self.sum += amount,
            Command::Lease(it) => return Response::Lease(self.leases.apply_for(client, at, it)),
            Command::Visit(door) => {
                let change = self.visits.add(self.visits.dot_at(at), door, 1).unwrap();
                self.visits.join(&change).unwrap();
            }
            // A member repeats a part that the document refuses.
            Command::Merge(part) => _ = self.visits.join(part),
            Command::Pad(bytes) => self.padding = *bytes,
            Command::Chatter => return Response::Long([0; 400]),
        }
        Response::Number(self.sum)
    }

    fn leader_changed(&mut self, at: Position) {
        self.leases.leader_changed(at);
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        self.leases.due().map(|(at, expiry)| (at, Command::Lease(expiry)))
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.sum.encode(sink)?;
        self.padding.encode(sink)?;
        sink.put(&vec![0; self.padding as usize])?;
        self.visits.encode(sink)?;
        self.leases.snapshot(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let sum = u64::decode(&mut bytes)?;
        let padding = u32::decode(&mut bytes)?;
        take(&mut bytes, padding as usize)?;
        let visits = Document::decode(&mut bytes)?;
        self.leases.restore(bytes)?;
        self.sum = sum;
        self.padding = padding;
        self.visits = visits;
        Ok(())
    }
}

impl Mergeable for Shop {
    type Place = u8;
    type Data = ();

    fn document(&self) -> &Document<u8, ()> {
        &self.visits
    }

    fn document_mut(&mut self) -> &mut Document<u8, ()> {
        &mut self.visits
    }

    fn may_diverge(command: &Command) -> bool {
        matches!(command, Command::Visit(_))
    }

    fn merge(part: Delta<u8, ()>) -> Command {
        Command::Merge(part)
    }
}
