//! The application, its members and its clients. This file is compiled once for each library.

use super::HAS_BONUS;
use super::library::codec::{Codec, Malformed, NoRoom, Sink, decode_all, digest};
use super::library::crdt::{Delta, Document};
use super::library::group::Mergeable;
use super::library::hlc::Stamp;
use super::library::id::{ClientId, GroupId, NodeId};
use super::library::limits::{Limits, SERVER};
use super::library::member::client::{self, Outcome, Request};
use super::library::member::{Client, Config, Input, Keys, Member, Mode, Node, Output, Start};
use super::library::member::{Hybrid, Merging, PublicKey, Raft, Receipt};
use super::library::rules::RulesNumber;
use super::library::time::{Instant, Now, Wall};
use super::library::{Machine, Position, StateMachine};
use crate::world::{AnyClient, AnyMember, Class, Effect, Ended, Happening, Kind, Modes, Order};

#[derive(Clone)]
struct Book {
    marks: Vec<u64>,
    likes: Document<String, ()>,
    /// The timestamps of the grants, in ms.
    grants: Vec<u64>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Command {
    Order(Order),
    Merge(Delta<String, ()>),
}

impl Codec for Command {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match self {
            Self::Order(it) => (it.kind as u8, it.id).encode(sink),
            Self::Merge(part) => (99_u8, part.clone()).encode(sink),
        }
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let kind = match u8::decode(bytes)? {
            0 => Kind::Mark,
            1 => Kind::Like,
            2 if HAS_BONUS => Kind::Bonus,
            3 => Kind::Grant,
            99 => return Codec::decode(bytes).map(Self::Merge),
            _ => return Err(Malformed),
        };
        Ok(Self::Order(Order { kind, id: u64::decode(bytes)? }))
    }
}

impl StateMachine for Book {
    type Command = Command;
    type Response = ();

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, at: Position, command: &Command) {
        match command {
            Command::Order(Order { kind: Kind::Like, id }) => {
                let change = self.likes.add(self.likes.dot_at(at), &id.to_string(), 1).unwrap();
                self.likes.join(&change).unwrap();
            }
            Command::Order(Order { kind: Kind::Grant, .. }) => self.grants.push(at.stamp.millis()),
            Command::Order(it) => self.marks.push(it.id),
            Command::Merge(part) => _ = self.likes.join(part),
        }
    }

    /// The first grant outlasts each test.
    fn due(&self) -> Option<(Stamp, Command)> {
        let end = Stamp::at_millis(self.grants.first()? + 3_600_000);
        Some((end, Command::Order(Order { kind: Kind::Mark, id: 0 })))
    }

    since_second! {
        fn newest_version() -> u32 {
            2
        }

        fn command_version(command: &Command) -> u32 {
            if matches!(command, Command::Order(Order { kind: Kind::Bonus, .. })) { 2 } else { 1 }
        }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.marks.encode(sink)?;
        self.grants.encode(sink)?;
        self.likes.encode(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        decode_all(bytes).map(|it| (self.marks, self.grants, self.likes) = it)
    }
}

impl Mergeable for Book {
    type Place = String;
    type Data = ();

    fn document(&self) -> &Document<String, ()> {
        &self.likes
    }

    fn document_mut(&mut self) -> &mut Document<String, ()> {
        &mut self.likes
    }

    fn may_diverge(command: &Command) -> bool {
        matches!(command, Command::Order(Order { kind: Kind::Like, .. }))
    }

    fn merge(part: Delta<String, ()>) -> Command {
        Command::Merge(part)
    }
}

/// Anybody could forge its proofs.
struct Key(u64);

fn spread(sum: u64) -> [u8; 32] {
    [sum.to_le_bytes(); 4].as_flattened().try_into().unwrap()
}

impl Keys for Key {
    type Proof = u64;
    type Hasher = Vec<u8>;

    fn update(hasher: &mut Vec<u8>, bytes: &[u8]) {
        hasher.extend_from_slice(bytes);
    }

    fn finish(hasher: Vec<u8>) -> [u8; 32] {
        spread(digest(&hasher))
    }

    fn public(&self) -> PublicKey {
        spread(self.0)
    }

    fn sign(&self, hash: &[u8; 32]) -> u64 {
        digest(&self.public()) ^ digest(hash)
    }

    fn verify(&self, key: &PublicKey, hash: &[u8; 32], proof: &u64) -> bool {
        digest(key) ^ digest(hash) == *proof
    }
}

fn now(micros: u64) -> Now {
    Now::both(Instant::from_micros(micros), Wall::from_micros(1_800_000_000_000_000 + micros))
}

fn config(modes: Modes) -> Config {
    let node = |id| {
        let node = Node::new(NodeId::new(id));
        if modes.is_hybrid { node.with_key(Key(id).public()) } else { node }
    };
    let limits = Limits { entries: 256, runs: 32, batch: 8, ..SERVER };
    let config = Config::new(GroupId::new(1), (1..=4).map(node)).with_limits(limits);
    let signers = (1..=4).filter(|_| modes.is_hybrid);
    signers.fold(config, |all, id| all.with_client(ClientId::new(id), Key(100 + id).public()))
}

struct Hosted<M> {
    member: Member<M>,
    receipt: Option<Receipt>,
}

type Started = Result<Box<dyn AnyMember>, String>;

fn host<M: Mode<State = Book> + 'static>(
    now: Now,
    start: Start<Book, M::Keys>,
    files: [&[u8]; 2],
) -> Started {
    let member = Member::<M>::recover(now, start, files).map_err(|it| format!("{it:?}"))?;
    Ok(Box::new(Hosted { member, receipt: None }))
}

pub fn member(modes: Modes, node: u64, micros: u64, files: [&[u8]; 2]) -> Started {
    let likes = Document::with_rules(RulesNumber::new(7).unwrap());
    let state = Book { marks: Vec::new(), likes, grants: Vec::new() };
    let start = Start::new(&config(modes), NodeId::new(node), state, micros * 8 + node);
    let now = now(micros);
    match (modes.is_hybrid, modes.merges) {
        (false, false) => host::<Raft<_>>(now, start, files),
        (false, true) => host::<Merging<Raft<_>>>(now, start, files),
        (true, false) => host::<Hybrid<_, _>>(now, start.with_keys(Key(node)), files),
        (true, true) => host::<Merging<Hybrid<_, _>>>(now, start.with_keys(Key(node)), files),
    }
}

impl<M: Mode<State = Book>> AnyMember for Hosted<M> {
    fn step(&mut self, micros: u64, what: Happening<'_>) -> Vec<Effect> {
        let input = match what {
            Happening::Tick => Input::Tick,
            Happening::Frame(from, bytes) => Input::Frame { from: NodeId::new(from), bytes },
            Happening::Request(from, bytes) => Input::Request { from, bytes },
            Happening::Synced => Input::Synced(self.receipt.take().unwrap()),
        };
        let outputs = self.member.step_vec(now(micros), input).expect("the member has stopped");
        let convert = |it| match it {
            Output::Send { to, bytes } => Some(Effect::Send(to.number(), bytes.to_vec())),
            Output::Answer { to, bytes } => Some(Effect::Answer(to, bytes.to_vec())),
            Output::Erase { file } => Some(Effect::Write(file, None)),
            Output::Append { file, bytes } => Some(Effect::Write(file, Some(bytes.to_vec()))),
            Output::Sync(it) => {
                self.receipt = Some(it);
                Some(Effect::Sync)
            }
            Output::Foreign(node) => panic!("node {node} counts as one of another group"),
            _ => None,
        };
        outputs.into_iter().filter_map(convert).collect()
    }

    fn due(&self) -> Option<u64> {
        self.member.deadline().map(Instant::as_micros)
    }

    fn leader(&self) -> Option<u64> {
        self.member.leader().map(NodeId::number)
    }

    fn effects_of(&self, id: u64) -> usize {
        let state = self.member.state();
        let marks = state.marks.iter().filter(|it| **it == id).count();
        marks + state.likes.count(&id.to_string()) as usize
    }

    fn grants(&self) -> &[u64] {
        &self.member.state().grants
    }

    since_second! {
        fn version(&self) -> u32 {
            self.member.group_version()
        }
    }
}

pub fn client(modes: Modes, id: u64) -> Box<dyn AnyClient> {
    let plain = Client::<Book>::new(&config(modes), id).unwrap();
    if !modes.is_hybrid {
        return Box::new(plain);
    }
    Box::new(plain.with_keys(ClientId::new(id), Key(100 + id)).unwrap())
}

fn effects_of(outputs: Vec<client::Output<()>>) -> Vec<Effect> {
    let convert = |it| match it {
        client::Output::Send { to, bytes } => Effect::Send(to.number(), bytes.to_vec()),
        client::Output::Done(Outcome::Done(())) => Effect::Ended(Ended::Done),
        client::Output::Done(Outcome::Unmerged(())) => Effect::Ended(Ended::Unmerged),
        client::Output::Done(Outcome::Refused(why)) => {
            Effect::Ended(Ended::Refused(format!("{why:?}")))
        }
        _ => Effect::Ended(Ended::Unknown),
    };
    outputs.into_iter().map(convert).collect()
}

impl<K: Keys> AnyClient for Client<Book, K> {
    fn ask(&mut self, micros: u64, class: Class, order: Order) -> Vec<Effect> {
        let request = match class {
            Class::Normal => Request::Normal(Command::Order(order)),
            Class::Anyway => Request::Anyway(Command::Order(order)),
            Class::Critical => Request::Critical(Command::Order(order)),
        };
        effects_of(self.step_vec(now(micros), client::Input::Ask(&request)).unwrap())
    }

    fn hear(&mut self, micros: u64, answer: Option<(u64, &[u8])>) -> Vec<Effect> {
        let input = answer.map_or(client::Input::Tick, |(from, bytes)| client::Input::Answer {
            from: NodeId::new(from),
            bytes,
        });
        effects_of(self.step_vec(now(micros), input).unwrap())
    }
}
