//! A member of a Byzantine group fetches a state that is longer than a frame.

use quorate::client::broadcast::{Kind, Outcome};
use quorate::codec::{Malformed, NoRoom, Sink};
use quorate::id::{ClientId, Slot};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Position, StateMachine};
use quorate_host::client::signed::{Call, Caller};
use quorate_host::config::council::Config;
use quorate_host::group::council::{Asked, Effect, Member, Packet, check};
use quorate_host::service::Service;
use quorate_host::signing::Keys;
use quorate_host::start::council::open;
use quorate_host::storage::council::{Store, Task};
use quorate_host::wire::frame::{self, Kind as Frame};
use std::collections::VecDeque;
use std::fmt::Write as _;
use std::sync::Arc;

const CLIENT: ClientId = ClientId::new(7);
/// The length of the state: more than a frame can have.
const LENGTH: usize = frame::MOST + 1_000_000;

/// A state machine with a long state. Each command changes all of it.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Long(u64);

impl StateMachine for Long {
    type Command = u64;
    type Response = u64;

    fn apply(&mut self, _: Position, command: &u64) -> u64 {
        self.0 += command;
        self.0
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(&self.0.to_le_bytes().repeat(LENGTH / 8))
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        assert_eq!(bytes.len(), LENGTH / 8 * 8);
        self.0 = u64::from_le_bytes(*bytes.first_chunk().ok_or(Malformed)?);
        Ok(())
    }
}

impl Service for Long {
    type Query = ();
    type Answer = u64;

    fn answer(&self, (): &()) -> u64 {
        self.0
    }
}

struct World {
    /// The folder is removed at the end of the test.
    _folder: tempfile::TempDir,
    configs: Vec<Config>,
    hosts: Vec<Option<(Member<Long>, Store)>>,
    flights: VecDeque<(Slot, Slot, Arc<Packet>)>,
    caller: Caller,
    out: Vec<Call>,
    now: u64,
    /// The member that changes the parts of states that it sends.
    liar: Option<Slot>,
    /// How many bytes of states were sent, and the longest packet.
    sent: [usize; 2],
}

impl World {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut group = String::from("[group]\nid = 9\nwindow = 16\n");
        for slot in 0..4 {
            std::fs::create_dir(folder.path().join(format!("n{slot}"))).unwrap();
            let key =
                Keys::load_or_create(&folder.path().join(format!("n{slot}/key"))).unwrap().public();
            write!(
                group,
                "[[member]]\nslot = {slot}\naddress = \"127.0.0.1:400{slot}\"\nkey = \"{key}\"\n"
            )
            .unwrap();
        }
        let keys = Keys::load_or_create(&folder.path().join("client")).unwrap();
        write!(group, "[[client]]\nid = 7\nkey = \"{}\"\n", keys.public()).unwrap();
        let config = |slot| {
            let node =
                format!("[node]\nslot = {slot}\nlisten = \"127.0.0.1:0\"\ndata = \"n{slot}\"\n");
            Config::parse(&(node + &group), folder.path()).unwrap()
        };
        let configs: Vec<_> = (0..4).map(config).collect();
        let caller =
            Caller::new(&configs[0], Arc::new(keys), CLIENT, 1, Span::secs(60), 1).unwrap();
        let mut world = Self {
            _folder: folder,
            configs,
            hosts: (0..4).map(|_| None).collect(),
            flights: VecDeque::new(),
            caller,
            out: Vec::new(),
            now: 1_000_000,
            liar: None,
            sent: [0; 2],
        };
        (0..4).for_each(|slot| world.start(slot));
        world
    }

    fn start(&mut self, slot: usize) {
        self.hosts[slot] = Some(open(&self.configs[slot], Long::default()).unwrap());
        self.with(slot, |member, now, effects| member.wake(now, effects));
    }

    fn now(&self) -> Now {
        let wall = Wall::from_micros(1_790_000_000_000_000 + self.now);
        Now::both(Instant::from_micros(self.now), wall)
    }

    fn with(&mut self, slot: usize, f: impl FnOnce(&mut Member<Long>, Now, &mut Vec<Effect>)) {
        let now = self.now();
        let Some((member, store)) = &mut self.hosts[slot] else { return };
        let mut effects = Vec::new();
        f(member, now, &mut effects);
        while !effects.is_empty() {
            let mut tasks: Vec<Task> = Vec::new();
            for effect in effects.drain(..) {
                match effect {
                    Effect::Send(to, packet) => {
                        let from = Slot::new(slot as u8);
                        self.flights.extend(to.iter().map(|to| (from, to, Arc::clone(&packet))));
                    }
                    Effect::Reply(it) => {
                        self.caller.hear::<Long>(now, (*it).clone(), &mut self.out)
                    }
                    Effect::Disk(task) => tasks.push(task),
                    _ => {}
                }
            }
            for done in store.perform(tasks).unwrap() {
                member.done(now, done, &mut effects);
            }
        }
    }

    fn deliver(&mut self, from: Slot, to: usize, packet: &Packet) {
        let mut packet = packet.clone();
        if let Packet::Payload(_, bytes) = &mut packet
            && bytes.len() > 100_000
        {
            bytes[1_000] ^= u8::from(self.liar == Some(from));
            self.sent = [self.sent[0] + bytes.len(), self.sent[1].max(bytes.len())];
        }
        // A packet that is too long for a frame is not sent.
        let group = self.configs[0].group;
        if frame::encode(Frame::Member, group, &packet).is_err() {
            return;
        }
        let Some((member, _)) = &self.hosts[to] else { return };
        let Some(packet) = member.sift(from, packet) else { return };
        let heard = check(&member.verifier(), vec![packet]).next().unwrap().unwrap();
        self.with(to, |member, now, effects| member.hear(now, from, heard, effects));
    }

    fn pass(&mut self, millis: u64) {
        for _ in 0..millis / 10 {
            self.now += 10_000;
            for _ in 0..self.flights.len() {
                let Some((from, to, packet)) = self.flights.pop_front() else { break };
                self.deliver(from, to.position(), &packet);
            }
            for slot in 0..4 {
                let deadline = self.hosts[slot].as_ref().and_then(|it| it.0.deadline());
                if deadline.is_some_and(|at| at.as_micros() <= self.now) {
                    self.with(slot, |member, now, effects| member.tick(now, effects));
                }
            }
            self.caller.tick(self.now(), &mut self.out);
        }
    }

    /// Adds a number, and returns the sum.
    fn add(&mut self, number: u64) -> u64 {
        let asked = Asked::<u64, ()>::Command(number).to_bytes().unwrap();
        assert!(self.caller.ask(self.now(), Kind::Command, &asked, &mut self.out));
        loop {
            for call in std::mem::take(&mut self.out) {
                match call {
                    Call::Send(to, request) => {
                        let packet = Packet::Request(Box::new((*request).clone()));
                        to.iter().for_each(|to| self.deliver(to, to.position(), &packet));
                    }
                    Call::Done(Outcome::Done(it)) => return u64::from(it.answer[1]),
                    _ => panic!("no answer"),
                }
            }
            self.pass(10);
        }
    }
}

// A member that returns would otherwise never catch up, and the others would send it the state again and again.
// The first member to be asked sends a wrong state.
#[test]
fn a_state_longer_than_a_frame_is_fetched_in_parts_although_a_member_lies() {
    for liar in [None, Some(Slot::new(0))] {
        let mut world = World::new();
        world.pass(100);
        world.hosts[3] = None;
        (1..=9).for_each(|it| assert_eq!(world.add(1), it));
        world.start(3);
        world.liar = liar;
        world.pass(5_000);
        let council = world.hosts[3].as_ref().unwrap().0.council();
        assert_eq!(council.state().0, 9, "{liar:?}");
        let [sent, longest] = world.sent;
        assert!(
            longest < 1_000_000 && sent < 3 * LENGTH,
            "{sent} bytes, up to {longest} at a time"
        );
        world.hosts[1] = None;
        assert_eq!(world.add(1), 10, "it takes part");
    }
}
