//! Whole members, whose leader's host proposes the commands. Every frame is copied as a socket would, every record is appended to a
//! file in memory, and every sync is confirmed in another step.

use super::TIMER;
use super::command::{Command, SIZE, Tally};
use super::network::Parcels;
use crate::load::{Measured, Shape};
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::member::client::Outcome;
use quorate::member::{Config, Hybrid, Input, Keys, Member, Mode, Node, Output, PublicKey};
use quorate::member::{Raft, Receipt, Start};
use quorate::time::{Instant, Now};
use quorate::{Machine, Outbox};

/// The room of a file. A disk does not copy a file that grows.
const FILE: usize = 32 << 20;

/// Commits in a group of [`Raft`] members, after `grown` others.
pub(super) fn run(shape: Shape, grown: u64, units: u64) -> Measured {
    let config = Config::new(GroupId::new(1), (0..shape.nodes).map(|it| Node::new(node(it))));
    let config = config.for_streams();
    let start = |at| Start::new(&config, node(at), Tally::default(), at as u64);
    Group::<Raft<_>>::new((0..shape.nodes).map(start)).measure(shape, grown, units)
}

/// The same with normal commands of [`Hybrid`] members.
pub(super) fn run_hybrid(shape: Shape, grown: u64, units: u64) -> Measured {
    let founder = |at| Node::new(node(at)).with_key(Unsigned(at).public());
    let config = Config::new(GroupId::new(1), (0..shape.nodes).map(founder)).for_streams();
    let start =
        |at| Start::new(&config, node(at), Tally::default(), at as u64).with_keys(Unsigned(at));
    Group::<Hybrid<_, _>>::new((0..shape.nodes).map(start)).measure(shape, grown, units)
}

fn node(at: usize) -> NodeId {
    NodeId::new(at as u64 + 1)
}

fn slot(at: u64) -> Slot {
    Slot::new(at.try_into().expect("groups are small"))
}

/// Real hashes, and signatures that cost nothing.
struct Unsigned(usize);

impl Keys for Unsigned {
    type Proof = [u8; 32];
    type Hasher = blake3::Hasher;

    fn update(hasher: &mut blake3::Hasher, bytes: &[u8]) {
        hasher.update(bytes);
    }

    fn finish(hasher: blake3::Hasher) -> [u8; 32] {
        hasher.finalize().into()
    }

    fn public(&self) -> PublicKey {
        blake3::hash(&self.0.to_le_bytes()).into()
    }

    fn sign(&self, hash: &[u8; 32]) -> [u8; 32] {
        *hash
    }

    fn verify(&self, _: &PublicKey, hash: &[u8; 32], proof: &[u8; 32]) -> bool {
        hash == proof
    }
}

struct Computer<M> {
    member: Member<M>,
    files: [Vec<u8>; 2],
    sync: Option<Receipt>,
}

/// Performs the outputs of one step.
struct Host<'a> {
    me: Slot,
    files: &'a mut [Vec<u8>; 2],
    sync: &'a mut Option<Receipt>,
    sent: &'a mut Parcels<Vec<u8>>,
    measured: &'a mut Measured,
    has_outcomes: bool,
}

impl Outbox<Output> for Host<'_> {
    fn is_empty(&self) -> bool {
        true
    }

    fn room(&self) -> usize {
        usize::MAX
    }

    fn push(&mut self, output: Output) {
        self.perform(&output);
    }

    #[inline(always)]
    fn perform(&mut self, output: &Output) -> bool {
        match output {
            Output::Send { to, bytes } => {
                let frame = self.sent.add(self.me, Members::only(slot(to.number() - 1)));
                frame.clear();
                frame.extend_from_slice(bytes);
                self.measured.messages += 1;
                self.measured.bytes += bytes.len() as u64;
            }
            Output::Erase { file } => self.files[*file].clear(),
            Output::Append { file, bytes } => self.files[*file].extend_from_slice(bytes),
            Output::Sync(receipt) => *self.sync = Some(*receipt),
            Output::Outcomes => self.has_outcomes = true,
            _ => {}
        }
        true
    }
}

struct Group<M> {
    computers: Vec<Computer<M>>,
    sent: Parcels<Vec<u8>>,
    arriving: Parcels<Vec<u8>>,
    micros: u64,
    measured: Measured,
    proposed: u64,
    done: u64,
}

impl<M: Mode<State = Tally>> Group<M> {
    fn new(starts: impl Iterator<Item = Start<Tally, M::Keys>>) -> Self {
        let computer = |start| Computer {
            member: Member::recover(Now::mono(0), start, [&[], &[]]).expect("the files are empty"),
            files: [0; 2].map(|_| Vec::with_capacity(FILE)),
            sync: None,
        };
        Self {
            computers: starts.map(computer).collect(),
            sent: Parcels::default(),
            arriving: Parcels::default(),
            micros: 0,
            measured: Measured::default(),
            proposed: 0,
            done: 0,
        }
    }

    fn measure(mut self, shape: Shape, grown: u64, units: u64) -> Measured {
        // Time for an election, and for the newest rules.
        for _ in 0..2_000 {
            self.micros += TIMER - 1;
            self.turn();
        }
        self.commit(shape, grown);
        self.measured = Measured::default();
        self.commit(shape, units);
        self.measured
    }

    fn commit(&mut self, Shape { batch, depth, .. }: Shape, count: u64) {
        let leader = self.computers[0].member.leader().expect("the group has had time");
        let leader = slot(leader.number() - 1);
        let end = self.proposed + count;
        while self.computers.iter().any(|it| it.member.state().count < end) {
            if self.proposed < end && self.proposed - self.done + batch <= depth * batch {
                let now = Now::mono(self.micros);
                let member = &mut self.computers[leader.position()].member;
                for _ in 0..batch.min(end - self.proposed) {
                    self.proposed = member.propose(now, &Command([7; SIZE])).expect("it runs");
                }
                self.step(leader, Input::Tick);
            }
            self.turn();
        }
    }

    /// Delivers the frames that are under way, and confirms the syncs.
    fn turn(&mut self) {
        let mut arriving = std::mem::take(&mut self.arriving);
        for parcel in arriving.take(&mut self.sent) {
            let input = Input::Frame { from: node(parcel.from.position()), bytes: &parcel.content };
            parcel.to.iter().for_each(|to| self.step(to, input));
        }
        self.arriving = arriving;
        self.micros += 1;
        let looks = self.micros.is_multiple_of(TIMER);
        for at in Members::first(self.computers.len()).iter() {
            if let Some(receipt) = self.computers[at.position()].sync.take() {
                self.step(at, Input::Synced(receipt));
            }
            let now = Instant::from_micros(self.micros);
            if looks && self.computers[at.position()].member.deadline().is_some_and(|it| it <= now)
            {
                self.step(at, Input::Tick);
            }
        }
    }

    #[inline]
    fn step(&mut self, me: Slot, input: Input<'_>) {
        let Computer { member, files, sync } = &mut self.computers[me.position()];
        let Self { sent, measured, .. } = self;
        let mut host = Host { me, files, sync, sent, measured, has_outcomes: false };
        member.step(Now::mono(self.micros), input, &mut host).expect("it runs");
        if host.has_outcomes {
            for (number, outcome) in member.outcomes() {
                assert_eq!(*outcome, Outcome::Done(number), "the tally counts the proposals");
                self.done = number;
            }
        }
    }
}
