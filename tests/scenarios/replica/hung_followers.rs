//! A follower receives a snapshot, and its disk hangs while it stores that. It still replies, so the transfer never ends.

use quorate::codec::{Malformed, NoRoom, Sink};
use quorate::id::{ClientId, Members, Slot};
use quorate::limits::{BOARD, Limits, SERVER};
use quorate::raft::{self, Change};
use quorate::replica::{Config, Entry, Header, Input, Output, Replica, Request};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine, Position, Refused, StateMachine};

const CLIENT: ClientId = ClientId::new(1);

/// A command is the new length of the state.
#[derive(Clone, Default)]
struct Blob(Vec<u8>);

impl StateMachine for Blob {
    type Command = u32;
    type Response = ();

    fn apply(&mut self, _: Position, length: &u32) {
        self.0.resize(*length as usize, 0);
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(&self.0)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.0 = bytes.to_vec();
        Ok(())
    }
}

struct Flight {
    from: Slot,
    to: Slot,
    header: Header,
    entries: Vec<Entry<u32>>,
    chunk: Vec<u8>,
}

struct Group {
    replicas: Vec<Replica<Blob>>,
    micros: u64,
    flights: Vec<Flight>,
    sequence: u64,
    /// The follower whose disk hangs at its first snapshot.
    follower: Option<Slot>,
    is_away: bool,
    /// What its disk has not confirmed.
    held: Vec<Input<'static, u32>>,
}

impl Group {
    /// Five replicas. One follower is away.
    fn new(limits: Limits) -> Self {
        let replica = |slot: Slot| {
            let usual = raft::Config::lan(slot, Members::first(5), slot.number().into());
            let raft = raft::Config { limits, ..usual };
            let config = Config { raft, clock: Default::default(), roster: Default::default() };
            Replica::new(config, Blob::default()).unwrap().with_reserve()
        };
        let mut group = Self {
            replicas: Members::first(5).iter().map(replica).collect(),
            micros: 0,
            flights: Vec::new(),
            sequence: 0,
            follower: None,
            is_away: true,
            held: Vec::new(),
        };
        group.pass(Span::secs(3));
        group.follower = group.followers().next();
        group.ask(Input::Submit { requests: &[Request::Open { client: CLIENT }] }).unwrap();
        group
    }

    fn leader(&self) -> &Replica<Blob> {
        self.replicas.iter().find(|it| it.raft().leads()).unwrap()
    }

    fn followers(&self) -> impl Iterator<Item = Slot> + use<> {
        Members::first(5).without(self.leader().raft().config().me).iter()
    }

    fn step(&mut self, from: Slot, input: Input<'_, u32>) -> Result<(), Refused> {
        let now = Now::both(Instant::from_micros(self.micros), Wall::from_micros(self.micros));
        let mut outputs = Vec::new();
        let mut confirmations = Vec::new();
        let replica = &mut self.replicas[from.position()];
        replica.step(now, input, &mut outputs)?;
        let may_hang = self.follower == Some(from);
        for output in outputs {
            match output {
                Output::Send { to, header } => self.flights.extend(to.iter().map(|to| {
                    let entries = replica.entries_of(&header).cloned().collect();
                    Flight { from, to, header, entries, chunk: replica.chunk_of(&header).to_vec() }
                })),
                Output::Store { snapshot } if may_hang => self.held.push(Input::Stored(snapshot)),
                Output::Persist { receipt, .. } if may_hang && !self.held.is_empty() => {
                    self.held.push(Input::Persisted(receipt));
                }
                Output::Store { snapshot } => confirmations.push(Input::Stored(snapshot)),
                Output::Persist { receipt, .. } => confirmations.push(Input::Persisted(receipt)),
                _ => {}
            }
        }
        confirmations.into_iter().try_for_each(|it| self.step(from, it))
    }

    fn pass(&mut self, span: Span) {
        for _ in 0..span.as_millis() {
            self.micros += 1_000;
            for Flight { from, to, header, entries, chunk } in std::mem::take(&mut self.flights) {
                if !(self.is_away && [Some(from), Some(to)].contains(&self.follower)) {
                    let input = Input::Message { from, header, entries: &entries, chunk: &chunk };
                    self.step(to, input).unwrap();
                }
            }
            for slot in Members::first(5).iter() {
                let deadline = self.replicas[slot.position()].deadline();
                if deadline.is_some_and(|it| it.as_micros() <= self.micros) {
                    self.step(slot, Input::Tick).unwrap();
                }
            }
        }
    }

    fn ask(&mut self, input: Input<'_, u32>) -> Result<(), Refused> {
        self.step(self.leader().raft().config().me, input)?;
        self.pass(Span::millis(5));
        Ok(())
    }

    fn resize(&mut self, command: u32) {
        self.sequence += 1;
        let request = Request::Command { client: CLIENT, sequence: self.sequence, command };
        self.ask(Input::Submit { requests: &[request] }).unwrap();
    }

    fn change(&mut self, change: Change) -> Result<(), Refused> {
        let to = self.leader().raft().configuration().simple(&[change]).unwrap();
        self.ask(Input::Reconfigure(to))?;
        self.pass(Span::millis(100));
        Ok(())
    }

    fn return_and_hang(&mut self) {
        self.is_away = false;
        self.pass(Span::secs(3));
        assert!(!self.held.is_empty() && self.leader().raft().is_sending());
    }
}

#[test]
fn the_follower_can_be_removed_after_many_changes_of_members() {
    let mut group = Group::new(BOARD);
    (0..BOARD.entries / 2).for_each(|_| group.resize(1));
    group.return_and_hang();
    let other = group.followers().last().unwrap();
    for _ in 0..BOARD.configurations / 2 {
        group.change(Change::AddLearner(other)).unwrap();
        group.change(Change::AddVoter(other)).unwrap();
    }
    assert_eq!(group.change(Change::Remove(group.follower.unwrap())), Ok(()));
}

#[test]
fn a_large_state_fits_again_once_it_is_emptied() {
    let limit = 2 << 20;
    let mut group =
        Group::new(Limits { entries: 64, runs: 4, batch: 4, snapshot: limit as usize, ..SERVER });
    (0..32).for_each(|_| group.resize(limit + 1));
    group.pass(Span::secs(3));
    group.return_and_hang();
    assert!(group.leader().is_too_large());
    group.resize(0);
    group.pass(Span::secs(3));
    assert!(!group.leader().is_too_large());

    // A follower with an older program takes no snapshot above the limit, so the leader replaces it after the transfer.
    let follower = group.follower.take().unwrap();
    for confirmation in std::mem::take(&mut group.held) {
        group.step(follower, confirmation).unwrap();
    }
    group.pass(Span::secs(10));
    assert!(group.leader().raft().snapshot().unwrap().size <= limit);
}
