//! Feeds a server of any kind whatever some bytes say. The fuzz target `server` and a seeded test share this.
//!
//! The server must not panic or spin, must close every connection whose peer has gone, and must stop and free its folder when asked.

use quorate::id::{GroupId, Slot};
use quorate_host::group::cluster::wire::NODES;
use quorate_host::server::Input;
use quorate_host::signing;
use quorate_host::wire::diagnostics::request_under;
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_host::wire::protocol::Hello;
use quorate_kit::Kind;
use quorate_kit::Kind::{Cluster, Council, Hybrid, Raft};
use quorate_kit::simulated::peers::{
    introduction, keys_of, open_and_acquire, scope, signed_request,
};
use quorate_kit::simulated::{Computer, Elsewhere, End, GROUP, World, peers};

/// The most connections that the driver keeps.
const PEERS: usize = 12;

struct Driver<'a> {
    bytes: std::slice::Iter<'a, u8>,
    kind: Kind,
    world: World,
    /// Each with the kind and the group of the frames that the node expects there.
    peers: Vec<(End, Frame, GroupId)>,
    /// A frame that the node has sent to a member. With a few bytes changed, it is nearly a valid message.
    overheard: Vec<u8>,
}

/// Runs node 1 of a group. The first byte says of which kind, whether the others run, and whether it may open few files.
pub(crate) fn run(bytes: &[u8]) {
    let Some((first, bytes)) = bytes.split_first() else { return };
    let kind = [Raft, Cluster, Council, Hybrid][usize::from(first % 4)];
    // The driver plays node 2.
    let ids: &[u8] = match (first / 4 % 2, kind) {
        (0, _) => &[1],
        (_, Raft | Cluster) => &[1, 2, 3],
        _ => &[1, 2, 3, 4],
    };
    let mut world = World::of(kind, [], Elsewhere::Answers);
    for id in ids {
        let computer = Computer::new(*id);
        computer.state().connections = if first / 8 % 2 == 0 { 1_000 } else { 32 };
        world.start_on(*id, computer);
    }
    if ids.len() > 1 {
        world.pass(1_000);
        world.kill(2);
    }
    let mut it =
        Driver { bytes: bytes.iter(), kind, world, peers: Vec::new(), overheard: Vec::new() };
    while it.bytes.len() > 0 && it.world[1].stopped.is_none() {
        it.act();
        if it.byte() >= 64 {
            it.world.settle();
        }
    }
    ids.iter().filter(|id| **id > 2).for_each(|id| drop(it.world.kill(*id)));
    finish(it);
}

fn finish(Driver { mut world, peers, .. }: Driver<'_>) {
    drop(peers);
    world.dialed.clear();
    world.elsewhere = Elsewhere::Refuses;
    world[1].release();
    world.settle();
    world.jump(6_000);
    world.settle();
    assert_eq!(world[1].sockets(), 0, "a connection is left behind");
    world.stop(1);
    world.pass(5_000);
    assert!(world[1].stopped.is_some(), "the node does not stop");
    assert!(!world[1].computer.is_in_use(), "the folder is not free");
}

impl Driver<'_> {
    fn byte(&mut self) -> u8 {
        self.bytes.next().copied().unwrap_or(0)
    }

    /// Up to 31 bytes. Most are small, as the variants and numbers in a valid body are.
    fn some(&mut self) -> Vec<u8> {
        let length = self.byte() % 32;
        (0..length).map(|_| self.byte()).map(|it| if it < 192 { it % 6 } else { it }).collect()
    }

    fn act(&mut self) {
        let (what, argument) = (self.byte(), self.byte());
        let place = usize::from(argument) % self.peers.len().max(1);
        match what % 32 {
            0..=4 => self.connect(argument),
            5..=6 => self.answer(argument),
            7..=19 if place < self.peers.len() => self.send(place),
            20 if place < self.peers.len() => drop(self.peers.remove(place)),
            21 if place < self.peers.len() => self.peers[place].0.shut(),
            22 if place < self.peers.len() => {
                let room = self.byte();
                self.peers[place].0.allow((room < 128).then_some(room.into()));
            }
            23..=24 => self.world.pass(argument.into()),
            25 => self.world.jump(u64::from(argument).pow(2)),
            26 => self.world[1].holds = |_| true,
            27 => self.world[1].release(),
            28..=29 => {
                let node = &mut self.world[1];
                let place = usize::from(argument).checked_rem(node.held.len());
                node.event_loop.inputs.extend(place.map(|it| node.held.remove(it)));
            }
            30 => self.world[1].inputs.push(Input::not_accepted(std::io::Error::other("no file"))),
            31 => self.harm(argument),
            _ => {}
        }
    }

    /// Most of these end the node, so they are rare.
    fn harm(&mut self, how: u8) {
        let path = Some(["/log/", "/group", "/"][usize::from(how % 3)]);
        match how / 3 {
            0..=3 => self.world[1].computer.state().fails = path,
            4..=7 => self.world[1].computer.state().panics = path,
            8..=11 => self.world[1].inputs.push(Input::stop()),
            _ => {}
        }
    }

    fn keep(&mut self, end: End, kind: Frame, group: GroupId) {
        self.peers.retain(|it| !it.0.is_closed());
        self.peers.truncate(PEERS - 1);
        self.peers.insert(0, (end, kind, group));
    }

    /// Connects as a stranger, a client or a member.
    fn connect(&mut self, who: u8) {
        let is_signed = self.kind == Council || self.kind == Hybrid && who % 8 != 1;
        let port = if is_signed && self.kind == Hybrid { 7_101 } else { 7_001 };
        let Some(end) = self.world.try_connect(port) else { return };
        let kind =
            [Frame::Hello, Frame::Request, Frame::Member, Frame::Member][usize::from(who % 4)];
        let is_node = self.kind == Cluster && kind != Frame::Request;
        match kind {
            Frame::Hello => {}
            _ if is_signed => {
                self.world.settle();
                let who = if kind == Frame::Member { peers::member(1) } else { peers::client(11) };
                let nonce =
                    end.frame().map(|it| frame::value_of(&it, Frame::Hello, GROUP).unwrap());
                let sign = |it| {
                    signing::Hello::sign(&keys_of(who), scope(self.kind), who, Slot::new(0), it)
                };
                nonce.into_iter().for_each(|it| end.send(Frame::Hello, GROUP, &sign(it)));
            }
            Frame::Request => end.send(Frame::Hello, GROUP, &Hello::Client),
            _ => end.put(&introduction(self.kind, 2, 1)),
        }
        self.keep(end, kind, if is_node { NODES } else { GROUP });
    }

    /// Takes a connection that a node has opened. A council gets a nonce, and then sends its packets.
    fn answer(&mut self, how: u8) {
        let Some((_, end)) = self.world.dialed.pop() else { return };
        if how.is_multiple_of(2) && self.kind.signs() {
            end.send(Frame::Hello, GROUP, &7_u64);
        }
        self.keep(end, Frame::Hello, if self.kind == Cluster { NODES } else { GROUP });
    }

    fn send(&mut self, place: usize) {
        let frames = self.peers.iter().flat_map(|it| std::iter::from_fn(|| it.0.frame()));
        if let Some(frame) = frames.filter(|it| it[5] == Frame::Member as u8).last() {
            self.overheard = frame;
        }
        let (how, some, (_, kind, group)) = (self.byte(), self.some(), &self.peers[place]);
        let (kind, group, number) = (*kind, *group, u64::from(how / 8));
        let is_signed = self.kind.signs();
        let bytes = match (how % 8, kind) {
            (0, _) if how < 64 => some,
            (1, Frame::Request) => {
                request_under(u64::MAX - number - 1_000 * (number % 3), GROUP).unwrap()
            }
            (2..=4, Frame::Request) if is_signed => signed_request(self.kind, 11, number, &some),
            (2..=4, Frame::Request) => open_and_acquire(number).concat(),
            (5..=6, Frame::Request) => changed(&open_and_acquire(number)[1], &some),
            (1..=4, Frame::Hello) if !is_signed => changed(&introduction(self.kind, 2, 1), &some),
            (1..=5, Frame::Member) if !self.overheard.is_empty() => changed(&self.overheard, &some),
            _ => framed(kind, group, &some),
        };
        self.peers[place].0.put(&bytes);
    }
}

/// A frame with this body and a right checksum.
fn framed(kind: Frame, group: GroupId, body: &[u8]) -> Vec<u8> {
    let mut frame = frame::encode(kind, group, &()).unwrap();
    frame.truncate(frame::HEAD);
    frame[..4].copy_from_slice(&(body.len() as u32).to_le_bytes());
    frame.extend(body);
    frame.extend(crc_fast::crc32_iscsi(&frame).to_le_bytes());
    frame
}

/// A frame in whose body up to two bytes are changed, with a right checksum.
fn changed(frame: &[u8], changes: &[u8]) -> Vec<u8> {
    let mut frame = frame[..frame.len() - 4].to_vec();
    let body = &mut frame[frame::HEAD..];
    for change in changes.chunks_exact(3).take(changes.len() % 3) {
        let at = usize::from(change[0]) * 6 + usize::from(change[1]);
        at.checked_rem(body.len()).into_iter().for_each(|at| body[at] = change[2]);
    }
    frame.extend(crc_fast::crc32_iscsi(&frame).to_le_bytes());
    frame
}
