//! Snapshots of a single replica, driven by hand: transfers that begin again and transfers that are never
//! finished.

use super::support::{Group, Sum, add, group, led_group, open, submit};
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Members, Slot, Term};
use quorate::limits::BOARD;
use quorate::raft::{Configuration, Message, Snapshot};
use quorate::replica::{Body, Config, Entry, Header, Input, Output, Replica};
use quorate::time::{Instant, Now, Wall};
use quorate_sim::raft::step_vec;

/// A replica that starts for the first time, and its host. Log writes are durable at once; snapshots only
/// when the test says so.
struct Alone(Replica<Sum>);

impl Alone {
    fn new() -> Self {
        Self::of(Members::first(3))
    }

    /// A replica with these initial voters.
    fn of(voters: Members) -> Self {
        let setup = group(3, 1).setup;
        let raft = quorate::raft::Config { voters, ..setup.raft.config(Slot::new(0), 1) };
        Self(
            Replica::new(
                Config {
                    raft,
                    clock: setup.clock,
                    roster: quorate::membership::roster::Config::default(),
                },
                setup.state,
            )
            .unwrap(),
        )
    }

    /// Steps the replica, confirms its writes, and returns the snapshots that it wants to store.
    fn step(&mut self, input: Input<'_, u64>) -> Vec<Snapshot> {
        let now = Now::both(Instant::from_micros(1), Wall::from_micros(9_000_000));
        let (mut told, mut stores) = (step_vec(&mut self.0, now, input).unwrap(), Vec::new());
        while !told.is_empty() {
            let mut newest = None;
            for output in told {
                match output {
                    Output::Persist { receipt, .. } => newest = Some(receipt),
                    Output::Store { snapshot } => stores.push(snapshot),
                    _ => {}
                }
            }
            let confirm = newest.map(Input::Persisted);
            told = confirm.map_or(Vec::new(), |input| step_vec(&mut self.0, now, input).unwrap());
        }
        stores
    }

    /// Delivers a chunk of a snapshot. The first copy only raises the term, so it is delivered twice.
    fn receive_chunk(
        &mut self,
        (from, term): (u8, u64),
        Snapshot { boundary, size, digest }: Snapshot,
        (offset, chunk): (usize, &[u8]),
    ) -> Vec<Snapshot> {
        let (term, offset, length) = (Term::new(term), offset as u32, chunk.len() as u32);
        let message = Message::Chunk { term, boundary, digest, size, offset, length, round: 0 };
        let (from, header) = (Slot::new(from), Header { message, early: false, bare: false });
        let input = || Input::Message { from, header, entries: &[], chunk };
        [self.step(input()), self.step(input())].concat()
    }

    /// Delivers entries of the leader's own term, and stores the resulting snapshots. Returns whether the
    /// replica accepted all entries.
    fn receive_entries(
        &mut self,
        (from, term): (u8, u64),
        prev: EntryId,
        count: u64,
        commit: u64,
    ) -> bool {
        let stamp = |n| Stamp::at_millis(1_000 + prev.index.number() + n);
        let entries: Vec<_> =
            (1..=count).map(|n| Entry { stamp: stamp(n), body: Body::Barrier }).collect();
        let (term, commit, count) = (Term::new(term), Index::new(commit), count as u32);
        let message = Message::Append { term, prev, entries: term, count, commit, round: 0 };
        let (from, header) = (Slot::new(from), Header { message, early: false, bare: false });
        let stores = self.step(Input::Message { from, header, entries: &entries, chunk: &[] });
        stores.into_iter().for_each(|snapshot| drop(self.step(Input::Stored(snapshot))));
        self.0.raft().log().last().index == prev.index.plus(u64::from(count))
    }
}

/// A snapshot of a running group, its bytes, and the sum in its state.
fn of_a_group() -> (Snapshot, Vec<u8>, u64) {
    let (mut group, leader): (Group, u8) = led_group(3);
    submit(&mut group, leader, &[open(7)]);
    let mut sequence = 0;
    while group.nodes[usize::from(leader)].disk.snapshot.is_none() {
        sequence += 1;
        submit(&mut group, leader, &[add(7, sequence, 1)]);
    }
    let (snapshot, bytes) = group.nodes[usize::from(leader)].disk.snapshot.clone().unwrap();
    (snapshot, bytes, snapshot.boundary.index.number() - 2)
}

// While the first copy is being stored, the same snapshot is sent again from the start, after one of another
// leader. The confirmation of the first copy must not count for the incomplete second one.
#[test]
fn a_stored_snapshot_does_not_complete_a_second_transfer_of_it() {
    let (snapshot, bytes, sum) = of_a_group();
    let mut replica = Alone::new();
    let (half, first) = (bytes.len() / 2, snapshot.boundary.term.number());
    let (one, other) = bytes.split_at(half);
    assert_eq!(replica.receive_chunk((1, first), snapshot, (0, one)), []);
    assert_eq!(
        replica.receive_chunk((1, first), snapshot, (half, other)),
        [snapshot],
        "the snapshot is complete"
    );
    let boundary = EntryId::new(snapshot.boundary.term, snapshot.boundary.index.next());
    let another = Snapshot { boundary, ..snapshot };
    assert_eq!(replica.receive_chunk((2, first + 1), another, (0, one)), []);
    assert_eq!(replica.receive_chunk((1, first + 2), snapshot, (0, one)), []);

    // The disk confirms the first copy.
    replica.step(Input::Stored(snapshot));
    assert_eq!(replica.0.raft().stopped(), None);
    assert_eq!(replica.receive_chunk((1, first + 2), snapshot, (half, other)), [snapshot]);
    replica.step(Input::Stored(snapshot));
    assert_eq!(replica.0.raft().log().start(), snapshot.boundary);
    assert_eq!(replica.0.state().sum, sum);
}

// An unfinished snapshot of an earlier leader must not prevent the replica's own. Otherwise the log stays
// full, and the new leader sends the same entries forever.
#[test]
fn a_full_log_is_compacted_despite_an_unfinished_snapshot_transfer() {
    let mut replica = Alone::new();
    replica.receive_entries((1, 1), EntryId::ZERO, BOARD.entries as u64, 0);
    let last = replica.0.raft().log().last();
    assert!(last.index.number() > BOARD.entries as u64 / 2);
    let boundary = EntryId::new(Term::new(2), last.index.plus(100));
    let beyond = Snapshot { boundary, size: 200, digest: 77 };
    assert_eq!(replica.receive_chunk((2, 2), beyond, (0, &[0; 100])), []);

    // The leader of term 3 knows that ten entries are committed, and appends after the last one.
    let leader = (1, 3);
    assert!(replica.receive_entries(leader, last, 1, 10), "one entry stays free for each leader");
    let newest = replica.0.raft().log().last();
    assert_eq!(replica.0.applied().entry.index, Index::new(10));
    assert!(!replica.receive_entries(leader, newest, 4, 10), "there is no room");
    assert_eq!(replica.0.raft().log().start().index, Index::new(10), "it has made room");
    assert!(replica.receive_entries(leader, newest, 4, 10));
}

// The replica has not received the entry with the configuration yet. A snapshot taken now would contain no
// voters, and no log could continue after it.
#[test]
fn a_joining_member_does_not_compact_before_it_knows_the_configuration() {
    let mut replica = Alone::of(Members::NONE);
    let count = BOARD.entries as u64 / 2;
    assert!(replica.receive_entries((1, 1), EntryId::ZERO, count, count));
    assert_eq!(replica.0.raft().stopped(), None);
    assert_eq!(replica.0.applied().entry.index, Index::new(count));
    assert_eq!(replica.0.raft().log().start(), EntryId::ZERO);

    let (prev, term, configuration) =
        (replica.0.raft().log().last(), Term::new(1), Configuration::of(Members::first(3)));
    let message = Message::Configure { term, prev, of: term, configuration, committed: true };
    let (stamp, header) = (Stamp::at_millis(2_000), Header { message, early: false, bare: false });
    let entries = &[Entry { stamp, body: Body::Change }];
    let stores = replica.step(Input::Message { from: Slot::new(1), header, entries, chunk: &[] });
    assert_eq!(stores.len(), 1, "now it takes a snapshot");
    replica.step(Input::Stored(stores[0]));
    assert_eq!(replica.0.raft().stopped(), None);
    assert_eq!(replica.0.raft().log().start(), stores[0].boundary);
}

// A replica that could not compact its full log could not vote in time, and the leader would wait for it
// forever.
#[test]
fn a_joining_member_that_knows_the_founders_can_compact_earlier_entries() {
    let founders: Members = [1, 2].into_iter().map(Slot::new).collect();
    let mut replica = Alone::of(founders);
    let count = BOARD.entries as u64 / 2;
    assert!(replica.receive_entries((1, 1), EntryId::ZERO, count, count));
    assert_eq!(replica.0.raft().log().start().index, Index::new(count));
    assert_eq!(replica.0.raft().configuration(), &Configuration::of(founders));
}
