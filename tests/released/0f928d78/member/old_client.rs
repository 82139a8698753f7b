//! A client of the release, which writes its requests byte by byte.

use crate::keys::{Key, hash};
use crate::modes::Mode;
use crate::settings::{fingerprint, shared};
use crate::world::{Happening, PATIENCE, Stimulus, World};
use quorate::id::ClientId;
use quorate::member::Keys;

/// The command `Add`.
pub fn add(amount: u64) -> Vec<u8> {
    [&[0], &amount.to_le_bytes()[..]].concat()
}

/// The verdict that a command was applied, and has left this sum.
pub fn applied(sum: u64) -> Vec<u8> {
    [&[0, 1, 0], &sum.to_le_bytes()[..]].concat()
}

/// The reply with that verdict.
pub fn done(sum: u64) -> Vec<u8> {
    [vec![2], applied(sum)].concat()
}

pub fn words(numbers: &[u64]) -> Vec<u8> {
    numbers.iter().flat_map(|it| it.to_le_bytes()).collect()
}

/// Sends a request, and returns the reply. `request` begins with a fingerprint and an attempt.
#[track_caller]
pub fn exchange(world: &mut World, node: u64, request: Vec<u8>) -> Vec<u8> {
    let attempt = request[8..24].to_vec();
    let since = world.log.len();
    world.give(node, Stimulus::Request(request));
    reply(world, since, node, &attempt)
}

#[track_caller]
fn reply(world: &mut World, mut read: usize, node: u64, attempt: &[u8]) -> Vec<u8> {
    let end = world.millis + PATIENCE;
    loop {
        let is_new = |it: &World| it.log.len() > read;
        world.run_until("an answer", is_new);
        let logged = &world.log[read];
        if let Happening::Answered(bytes) = &logged.what
            && logged.node == node
            && let Some(reply) = bytes.strip_prefix(attempt)
        {
            return reply.to_vec();
        }
        assert!(logged.millis < end, "node {node} does not answer");
        read += 1;
    }
}

/// Sends an `Ask` with an attempt that is higher than all before.
#[track_caller]
pub fn ask(world: &mut World, node: u64, ask: &[u8]) -> Vec<u8> {
    let attempt = words(&[0xc11e, world.log.len() as u64]);
    exchange(world, node, [&fingerprint(world.mode)[..], &attempt, ask].concat())
}

/// Gets a ticket, and sends the `Ask` with this tag and these further fields.
#[track_caller]
pub fn with_ticket(world: &mut World, node: u64, tag: u8, fields: &[u8]) -> Vec<u8> {
    let reply = ask(world, node, &[0]);
    let [0, ticket @ .., 0 | 1] = &reply[..] else { panic!("{reply:?} is no ticket") };
    assert_eq!(ticket.len(), 16);
    ask(world, node, &[&[tag], ticket, fields].concat())
}

/// The same at the leader. It is repeated while the reply is `NotLeader`, `Busy` or `Unknown`.
#[track_caller]
fn at_leader(world: &mut World, tag: u8, fields: &[u8]) -> Vec<u8> {
    for _ in 0..100 {
        world.run_until("a leader", |it| leader(it).is_some());
        let reply = with_ticket(world, leader(world).unwrap(), tag, fields);
        if ![5, 6, 8].contains(&reply[0]) {
            return reply;
        }
        world.run(100);
    }
    panic!("no leader takes the request");
}

pub fn leader(world: &World) -> Option<u64> {
    let leads =
        |node: &u64| world.hosts[node].member.as_ref().and_then(|it| it.leader()) == Some(*node);
    world.hosts.keys().copied().find(leads)
}

#[track_caller]
pub fn open(world: &mut World, session: u64) -> Vec<u8> {
    at_leader(world, 1, &words(&[session]))
}

#[track_caller]
pub fn command(world: &mut World, session: u64, sequence: u64, command: &[u8]) -> Vec<u8> {
    at_leader(world, 2, &[&words(&[session, sequence]), command].concat())
}

/// A request to the council.
pub struct Signed<'a> {
    pub client: ClientId,
    pub key: Key,
    pub sequence: u64,
    pub attempt: [u64; 2],
    /// Without a command, the request asks for the client's last number.
    pub command: Option<&'a [u8]>,
}

impl Signed<'_> {
    fn content(&self) -> Vec<u8> {
        // `Decree::Critical` and `Command::Whole`.
        let decree = self.command.map_or(Vec::new(), |it| [&[0, 0, it.len() as u8], it].concat());
        let numbers = words(&[self.client.number(), self.sequence]);
        [numbers, words(&self.attempt), vec![decree.len() as u8], decree].concat()
    }

    fn name(&self, mode: Mode) -> [u8; 32] {
        let identity = hash(&[b"group:", &shared(mode)[..]].concat());
        hash(&[b"request:", &identity[..], &self.content()].concat())
    }

    pub fn bytes(&self, mode: Mode) -> Vec<u8> {
        let proof = self.key.sign(&self.name(mode));
        [&fingerprint(mode)[..], &words(&self.attempt), &[4], &self.content(), &proof].concat()
    }

    /// The reply by which a node signs a verdict.
    pub fn reply(&self, mode: Mode, node: u64, verdict: &[u8]) -> Vec<u8> {
        let answer = hash(&[b"answer:", &self.name(mode)[..], verdict].concat());
        [&[10], &Key(node as u8).sign(&answer)[..], verdict].concat()
    }

    /// Sends the request to the nodes, and asserts that each signs this verdict.
    #[track_caller]
    pub fn expect(&self, world: &mut World, nodes: &[u64], verdict: &[u8]) {
        let since = world.log.len();
        nodes.iter().for_each(|it| world.give(*it, Stimulus::Request(self.bytes(world.mode))));
        for &node in nodes {
            let found = reply(world, since, node, &words(&self.attempt));
            assert_eq!(found, self.reply(world.mode, node, verdict), "node {node}");
        }
    }
}
