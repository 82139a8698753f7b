//! The log of a large state, with the default limits.

use quorate::codec::{Malformed, NoRoom, Sink};
use quorate::id::{ClientId, Index, Members, Slot, Term};
use quorate::limits::{LOG_ENTRIES, Limit, SERVER};
use quorate::raft;
use quorate::replica::{Config, Header, Input, Output, Replica, Request, Witness, witness};
use quorate::rules::RulesNumber;
use quorate::time::Now;
use quorate::{Machine, Position, Refused, StateMachine};
use std::sync::Arc;

/// So many bytes. Each command holds a reference, which shows how many of them are in memory.
#[derive(Clone)]
struct Blank {
    size: usize,
    rules: u8,
}

impl StateMachine for Blank {
    type Command = Arc<()>;
    type Response = ();

    fn apply(&mut self, _: Position, _: &Arc<()>) {}

    fn rules_number(&self) -> Option<RulesNumber> {
        RulesNumber::new(self.rules)
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(&vec![0; self.size])
    }

    fn restore(&mut self, _: &[u8]) -> Result<(), Malformed> {
        Ok(())
    }
}

fn replica(size: usize, rules: u8, entries: usize) -> Replica<Blank> {
    let mut raft = raft::Config::lan(Slot::new(0), Members::first(1), 1);
    raft.limits.entries = entries;
    let config = Config { raft, clock: Default::default(), roster: Default::default() };
    Replica::new(config, Blank { size, rules }).unwrap().with_reserve()
}

/// The only member of a group.
struct Alone {
    replica: Replica<Blank>,
    command: Arc<()>,
    stores: bool,
    micros: u64,
}

impl Alone {
    /// A leader that has stored its first snapshot.
    fn new(size: usize, rules: u8) -> Self {
        Self::of(replica(size, rules, SERVER.entries))
    }

    fn of(replica: Replica<Blank>) -> Self {
        let mut it = Self { replica, command: Arc::new(()), stores: true, micros: 0 };
        while !it.replica.raft().leads() {
            it.step(Input::Tick).unwrap();
        }
        it.until_compaction();
        it
    }

    fn step(&mut self, input: Input<'_, Arc<()>>) -> Result<(), Refused> {
        self.micros += 10_000;
        for output in self.replica.step_vec(Now::mono(self.micros), input)? {
            match output {
                Output::Persist { receipt, .. } => self.step(Input::Persisted(receipt))?,
                Output::Store { snapshot } if self.stores => self.step(Input::Stored(snapshot))?,
                _ => {}
            }
        }
        Ok(())
    }

    fn submit(&mut self) -> Result<(), Refused> {
        let command = Arc::clone(&self.command);
        let request = Request::Command { client: ClientId::new(1), sequence: 1, command };
        self.step(Input::Submit { requests: &vec![request; SERVER.batch] })
    }

    fn start(&self) -> Index {
        self.replica.raft().log().start().index
    }

    /// Returns how many entries the next snapshot removes.
    fn until_compaction(&mut self) -> usize {
        let before = self.start();
        while self.start() == before {
            self.submit().unwrap();
        }
        self.start().above(before) as usize
    }
}

#[test]
fn a_snapshot_comes_after_one_entry_for_each_128_of_its_bytes() {
    for (size, rules, entries) in [
        (12 << 20, 8, 96 << 10),
        (12 << 20, 7, 32 << 10),
        (12 << 20, 0, 32 << 10),
        (1 << 20, 8, 32 << 10),
    ] {
        let removed = Alone::new(size, rules).until_compaction();
        assert!(removed.abs_diff(entries) <= SERVER.batch, "{size} {rules}: {removed}");
    }
}

#[test]
fn a_short_log_grows_with_its_snapshot_only_if_the_host_asks() {
    let short = |size, rules| replica(size, rules, 4 << 10);
    let growing = |size, rules| quorate::__private::with_growing_log(short(size, rules));
    for (replica, entries) in [
        (short(160 << 10, 8), 2 << 10),
        (growing(160 << 10, 7), 2 << 10),
        (growing(1 << 10, 8), 2 << 10),
        (growing(160 << 10, 8), 10 << 10),
        (growing(1 << 20, 8), 32 << 10),
        (growing(12 << 20, 8), 96 << 10),
    ] {
        let removed = Alone::of(replica).until_compaction();
        assert!(removed.abs_diff(entries) <= SERVER.batch, "{entries}: {removed}");
    }
}

#[test]
fn a_leader_refuses_commands_at_one_entry_for_each_64_bytes() {
    let mut alone = Alone::new(8 << 20, 8);
    alone.stores = false;
    let refusal = std::iter::repeat_with(|| alone.submit()).find_map(Result::err);
    assert_eq!(refusal, Some(Refused::Full(Limit::Entries)));
    let length = alone.replica.raft().log().last().index.above(alone.start()) as usize;
    assert!(((128 << 10) - SERVER.runs - SERVER.batch..=128 << 10).contains(&length), "{length}");
}

#[test]
fn the_commands_of_a_long_log_are_freed_over_several_steps() {
    let mut alone = Alone::new(12 << 20, 8);
    alone.until_compaction();
    assert!(Arc::strong_count(&alone.command) > SERVER.entries);
    (0..30).for_each(|_| alone.step(Input::Tick).unwrap());
    let in_log = alone.replica.raft().log().last().index.above(alone.start()) as usize;
    assert_eq!(Arc::strong_count(&alone.command), in_log + 1);
}

#[test]
fn the_host_measures_the_state_between_two_snapshots_of_a_long_log() {
    let mut alone = Alone::new(200 << 20, 8);
    alone.replica = alone.replica.freezing();
    let frozen = loop {
        alone.submit().unwrap();
        // The state of the copy has grown.
        if let Some(it) = alone.replica.freeze(|it| Some(Blank { size: 257 << 20, ..*it })) {
            break it;
        }
    };
    assert_eq!(alone.replica.adopt(frozen.encode(), &mut Vec::new()), None);
    assert!(alone.replica.is_too_large());
}

#[test]
fn a_witness_has_room_for_the_longest_log_and_no_more() {
    let config = raft::Config::lan(Slot::new(1), Members::first(3), 1);
    let mut witness = Witness::new(config).unwrap();
    let term = Term::new(1);
    let count = SERVER.batch as u32;
    let commit = Index::ZERO;
    for _ in 0..LOG_ENTRIES / SERVER.batch + 1 {
        let prev = witness.raft().log().last();
        let message = raft::Message::Append { term, prev, entries: term, count, commit, round: 0 };
        let header = Header { message, early: false, bare: true };
        let input = witness::Input::Message { from: Slot::new(0), header, chunk: &[] };
        witness.step_vec(Now::mono(0), input).unwrap();
    }
    let length = witness.raft().log().last().index.number() as usize;
    assert_eq!(length, LOG_ENTRIES - SERVER.runs + 1);
}
