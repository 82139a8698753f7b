//! Raft takes the usual steps on a fast path. This law takes each step on both paths, and compares everything.

use crate::driver::{Choices, Lawful, moment};
use quorate::event::Event;
use quorate::id::{Index, Slot, Term};
use quorate::raft::{Input, Message, Output, Raft};
use quorate::time::Instant;
use quorate::{Machine, Outbox};

/// An outbox with exactly the room that a step may need.
#[derive(PartialEq, Debug)]
pub(crate) struct Outputs {
    pub(crate) outputs: Vec<Output>,
    events: Vec<Event>,
    most: usize,
    durable: bool,
}

impl Outputs {
    /// For a step of this member. `durable` says whether writes are durable at once.
    pub(crate) fn of(raft: &Raft, durable: bool) -> Self {
        Self { outputs: Vec::new(), events: Vec::new(), most: raft.max_outputs(), durable }
    }
}

impl Outbox<Output> for Outputs {
    fn is_empty(&self) -> bool {
        self.outputs.is_empty()
    }
    fn room(&self) -> usize {
        self.most - self.outputs.len()
    }
    fn push(&mut self, output: Output) {
        assert!(self.room() > 0, "a step has at most `max_outputs` outputs");
        self.outputs.push(output);
    }
    fn writes_are_durable(&self) -> bool {
        self.durable
    }
    fn event(&mut self, event: Event) {
        self.events.push(event);
    }
}

/// An input of the kinds that have a fast path, or nearly so.
fn usual(raft: &Raft, told: &[Output], choices: &mut Choices<'_>) -> Input {
    let (term, last) = (raft.term().max(Term::new(1)), raft.log().last());
    let others = raft.config().voters.len().max(2) as u64 - 1;
    let from = Slot::new(1 + choices.below(others) as u8);
    let round = choices.below(3);
    let receipt = told.iter().rev().find_map(|output| match output {
        Output::Persist { receipt, .. } => Some(*receipt),
        _ => None,
    });
    match (choices.below(4), receipt) {
        (0, Some(receipt)) => Input::Persisted(receipt),
        (1, _) if raft.leads() => Input::Propose { count: choices.below(4) as u32 },
        _ if raft.leads() => {
            let matched = Index::new(last.index.number().saturating_sub(choices.below(3)));
            Input::Message { from, message: Message::Matched { term, matched, round } }
        }
        _ => {
            let commit = Index::new(last.index.number().saturating_sub(choices.below(3)));
            let (from, count) = (raft.leader().unwrap_or(from), choices.below(4) as u32);
            let message = Message::Append { term, prev: last, entries: term, count, commit, round };
            Input::Message { from, message }
        }
    }
}

pub(crate) fn compare(bytes: &[u8]) {
    let mut choices = Choices(bytes);
    let mut raft = Raft::begin(&mut choices);
    if choices.below(2) == 0 {
        raft = raft.deferring_commits();
    }
    let (durable, mut latest, mut told) = (choices.below(2) == 0, Instant::ORIGIN, Vec::new());
    while !choices.0.is_empty() {
        let now = moment(&raft, latest, &mut choices);
        let input = match choices.below(8) {
            0 => Input::Tick,
            1..3 => raft.invent(&told, &mut choices),
            _ => usual(&raft, &told, &mut choices),
        };
        let (mut twin, before) = (raft.clone(), raft.clone());
        let (mut out, mut in_full) = (Outputs::of(&raft, durable), Outputs::of(&raft, durable));
        let answer = raft.step(now, input, &mut out);
        let expected = twin.step_in_full(now, input, &mut in_full);
        assert_eq!((answer, &out), (expected, &in_full), "{input:?} at {now:?} in {before:?}");
        assert_eq!(raft, twin, "{input:?} at {now:?} in {before:?}");
        latest = if answer.is_ok() { latest.max(now.mono) } else { latest };
        told.extend(out.outputs);
    }
}
