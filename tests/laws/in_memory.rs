//! A Raft group whose hosts say that writes are durable at once, and whose leaders may defer commits. Messages are
//! lost, repeated and reordered.

use crate::driver::Choices;
use crate::fast_path::Outputs;
use quorate::Machine;
use quorate::id::{EntryId, Index, Members, Slot};
use quorate::raft::{Config, Input, Message, Output, Raft};
use quorate::time::{Now, Span};
use std::collections::BTreeMap;

const MEMBERS: u8 = 3;

struct Group {
    members: Vec<Raft>,
    messages: Vec<(Slot, Slot, Message)>,
    /// The reported commit index of each member, and every entry that one has reported.
    reported: Vec<Index>,
    committed: BTreeMap<Index, EntryId>,
    micros: u64,
}

impl Group {
    fn new(defers: bool) -> Self {
        let member = |slot| {
            let config = Config {
                me: Slot::new(slot),
                voters: Members::first(MEMBERS.into()),
                since: Index::ZERO,
                boot: 1,
                seed: slot.into(),
                election_timeout: Span::millis(150),
                heartbeat: Span::millis(30),
                clock_drift: None,
                promotion_lag: None,
                rests: false,
                limits: quorate::limits::BOARD,
            };
            let raft = Raft::new(config).expect("the configuration is sound");
            if defers { raft.deferring_commits() } else { raft }
        };
        Self {
            members: (0..MEMBERS).map(member).collect(),
            messages: Vec::new(),
            reported: vec![Index::ZERO; MEMBERS.into()],
            committed: BTreeMap::new(),
            micros: 0,
        }
    }

    /// Steps a member, without any [`Input::Persisted`].
    fn step(&mut self, at: Slot, input: Input) {
        let raft = &mut self.members[at.position()];
        let mut out = Outputs::of(raft, true);
        let _ = raft.step(Now::mono(self.micros), input, &mut out);
        for output in out.outputs {
            match output {
                Output::Send { to, message } => {
                    self.messages.extend(to.iter().map(|to| (at, to, message)));
                }
                Output::Committed { index } => {
                    let log = self.members[at.position()].log();
                    let (mut next, reported) = (self.reported[at.position()], index);
                    while next < reported {
                        next = next.next();
                        let term = log.term_at(next).expect("the log holds what is committed");
                        let entry = EntryId::new(term, next);
                        let first = *self.committed.entry(next).or_insert(entry);
                        assert_eq!(first, entry, "members commit the same entries");
                    }
                    self.reported[at.position()] = reported;
                }
                _ => {}
            }
        }
    }

    /// Ticks every member whose deadline has passed.
    fn tick(&mut self) {
        for slot in (0..MEMBERS).map(Slot::new) {
            let deadline = self.members[slot.position()].deadline();
            if deadline.is_some_and(|at| at.as_micros() <= self.micros) {
                self.step(slot, Input::Tick);
            }
        }
    }
}

pub(crate) fn agrees(bytes: &[u8]) {
    let mut choices = Choices(bytes);
    let mut group = Group::new(choices.below(2) == 0);
    while !choices.0.is_empty() {
        match choices.below(8) {
            0 => {
                group.micros += choices.below(256) * 200;
                group.tick();
            }
            1 => {
                let count = 1 + choices.below(3) as u32;
                group.step(Slot::new(choices.below(3) as u8), Input::Propose { count });
            }
            choice if !group.messages.is_empty() => {
                let nth = choices.below(group.messages.len().min(256) as u64) as usize;
                let (from, to, message) = match choice {
                    2 => group.messages[nth],
                    _ => group.messages.remove(nth),
                };
                if choice != 3 {
                    group.step(to, Input::Message { from, message });
                }
            }
            _ => {}
        }
    }
    // Without faults the group elects a leader, and all members commit its whole log.
    for _ in 0..400 {
        group.micros += 15_000;
        group.tick();
        while !group.messages.is_empty() {
            let (from, to, message) = group.messages.remove(0);
            group.step(to, Input::Message { from, message });
        }
    }
    let leader = group.members.iter().find(|raft| raft.leads()).expect("a leader is elected");
    let last = leader.log().last().index;
    assert_eq!(group.reported, vec![last; MEMBERS.into()], "all members commit the whole log");
}
