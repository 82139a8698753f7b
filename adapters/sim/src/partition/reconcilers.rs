//! A short run of three [`Reconciler`]s without a log, in which the bytes of a fuzzer make the choices.
//!
//! Each choice delivers, loses or repeats a message, changes a document, restarts a replica, or lets time pass. In some runs one
//! replica lies: it changes bytes of its messages. A liar can keep documents different, so such runs check only P4, the traffic
//! of P5, and that every document can be stored.

use super::MERGE_LIMIT;
use super::member::config;
use super::oracle::{Answer, Attempt, Oracle};
use super::step::bytes_of;
use crate::choices::Choices;
use crate::fuzz::{Input, Outcome};
use crate::swarm::hash::fold;
use crate::swarm::oracle::{Verdict, Violation, ensure};
use quorate::codec::decode_all;
use quorate::crdt::{Document, Wanted};
use quorate::data::{Data, Place, Response, Text};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Members, Slot, Term};
use quorate::reconcile::{self, Message, Output, Reconciler};
use quorate::time::Now;
use quorate::{Machine, Position, StateMachine};
use std::collections::VecDeque;
use std::fmt::Write as _;

const REPLICAS: usize = 3;
/// The most changes in a run. The traffic that P5 allows is enough for so many, also if all replicas must send their whole
/// documents to each other.
const CHANGES: usize = 100;
/// For how many intervals the traffic is watched at least, after the faults.
const INTERVALS: u64 = 10;

/// A message under way: its sender, its receiver and its bytes.
type Flight = (usize, usize, Vec<u8>);

struct Replicas {
    now: u64,
    choices: Choices,
    all: Vec<Reconciler<Place, Text>>,
    has_liar: bool,
    flights: VecDeque<Flight>,
    oracle: Oracle,
    hash: u64,
    story: Option<String>,
}

/// Runs replicas that exchange a document.
#[must_use]
pub fn reconcile(input: Input<'_>) -> Outcome {
    let (_, mut choices) = input.split();
    let mut replicas = Replicas {
        now: 1_000_000,
        has_liar: choices.below(3) == 2,
        choices,
        all: (0..REPLICAS).map(|at| reconciler(at, Document::default())).collect(),
        flights: VecDeque::new(),
        oracle: Oracle::default(),
        hash: 0,
        story: input.with_story.then(String::new),
    };
    let violation = replicas.inject_faults().and_then(|()| replicas.require_merge()).err();
    Outcome { hash: replicas.hash, violation, story: replicas.story }
}

fn reconciler(at: usize, document: Document<Place, Text>) -> Reconciler<Place, Text> {
    let peers = Members::first(REPLICAS).without(Slot::new(at as u8));
    Reconciler::new(config().exchange, peers, document)
}

impl Replicas {
    fn log(&mut self, line: impl FnOnce() -> String) {
        if let Some(story) = &mut self.story {
            let _ = writeln!(story, "{:>12.3} {}", self.now as f64 / 1_000.0, line());
        }
    }

    fn below(&mut self, bound: usize) -> usize {
        self.choices.below(bound as u64) as usize
    }

    fn inject_faults(&mut self) -> Verdict {
        let mut changes = 0;
        while !self.choices.is_spent() {
            let kind = self.below(32);
            let any = self.below(if kind < 20 { self.flights.len() } else { REPLICAS });
            match kind {
                0..16 => self.flights.remove(any).map_or(Ok(()), |it| self.deliver(it))?,
                16..18 => self.flights.get(any).cloned().map_or(Ok(()), |it| self.deliver(it))?,
                18..20 => drop(self.flights.remove(any)),
                20..25 if changes < CHANGES => {
                    changes += 1;
                    self.change(any)?;
                }
                25 => self.restart(any)?,
                _ => {
                    self.now += self.choices.below(2 * config().exchange.interval.as_micros());
                    self.step(any, reconcile::Input::Tick)?;
                }
            }
        }
        Ok(())
    }

    fn require_merge(&mut self) -> Verdict {
        self.log(|| "the faults end".to_owned());
        self.oracle.traffic = (0, 0);
        let (start, interval) = (self.now, config().exchange.interval.as_micros());
        while self.now < start + INTERVALS * interval || !self.has_liar && !self.are_merged() {
            ensure(self.now < start + MERGE_LIMIT, "P5", || "the documents differ".to_owned())?;
            self.now += interval;
            (0..REPLICAS).try_for_each(|at| self.step(at, reconcile::Input::Tick))?;
            while let Some(flight) = self.flights.pop_front() {
                self.deliver(flight)?;
                self.oracle.merged(REPLICAS)?;
            }
        }
        (0..REPLICAS).try_for_each(|at| self.restart(at))?;
        if self.has_liar {
            return Ok(());
        }
        (0..REPLICAS).try_for_each(|at| self.oracle.finish(&self.state(at)))
    }

    fn are_merged(&self) -> bool {
        let summary =
            |at: usize| (self.all[at].document().seen(), self.all[at].document().digest());
        (1..REPLICAS).all(|at| summary(at) == summary(0))
    }

    fn state(&self, at: usize) -> Data {
        let mut state = Data::default();
        state.document_mut().clone_from(self.all[at].document());
        state
    }

    /// A replica applies the next request of a client to a copy of its document, and takes over the difference.
    fn change(&mut self, at: usize) -> Verdict {
        let (request, mut state) = (self.oracle.invent(&mut self.choices), self.state(at));
        let (command, sees) =
            (self.oracle.command(request).clone(), self.oracle.sees(request, &state));
        self.log(|| format!("n{at} takes request {request}: {command:?}"));
        // At a position of the last term, the index names the actor.
        let entry = EntryId::new(Term::new(u64::MAX), Index::new(at as u64));
        let position = Position { entry, stamp: Stamp::at_millis(self.now / 1_000) };
        let wanted = Wanted::after(state.document().seen().clone());
        if matches!(state.apply(position, &command), Response::Refused(_)) {
            return Ok(());
        }
        self.oracle.tried(request, Attempt::Alone { at, boot: 0 }, sees);
        self.oracle.answered(request, Answer::Alone { at });
        let Some(part) = state.document().missing(&wanted, usize::MAX) else { return Ok(()) };
        let result = self.all[at].change(&part.delta);
        ensure(result.is_ok() || self.has_liar, "P1", || format!("n{at} refuses its own change"))
    }

    /// A replica starts again from its stored document.
    fn restart(&mut self, at: usize) -> Verdict {
        self.log(|| format!("n{at} restarts"));
        let Ok(document) = decode_all(&bytes_of(self.all[at].document())) else {
            return Err(Violation { oracle: "P1", what: format!("n{at} cannot restart") });
        };
        self.all[at] = reconciler(at, document);
        Ok(())
    }

    fn deliver(&mut self, (from, to, mut bytes): Flight) -> Verdict {
        let is_liar = self.has_liar && from == 0 && !self.choices.is_spent();
        for _ in 0..if is_liar { self.below(4) } else { 0 } {
            let nth = self.below(bytes.len());
            bytes[nth] = bytes[nth].wrapping_add(self.below(256) as u8);
        }
        let Ok(message) = decode_all::<Message<Place, Text>>(&bytes) else {
            return ensure(is_liar, "P5", || format!("n{to} cannot decode a message of n{from}"));
        };
        self.log(|| format!("n{to} receives from n{from}: {message:?}"));
        self.step(to, reconcile::Input::Message { from: Slot::new(from as u8), message: &message })
    }

    fn step(&mut self, at: usize, input: reconcile::Input<'_, Place, Text>) -> Verdict {
        let (replica, mut out) = (&mut self.all[at], Vec::new());
        let before = replica.document().seen().clone();
        let result = replica.step(Now::mono(self.now), input, &mut out);
        ensure(result.is_ok() && out.len() <= replica.max_outputs(), "Q2", || {
            format!("n{at} refuses an input, or makes too many outputs")
        })?;
        ensure(replica.document().seen().includes(&before), "P4", || {
            format!("n{at} shows an older state than before")
        })?;
        self.hash = fold(self.hash, &(at, &out));
        for output in out {
            if let Output::Send { to, message } = output {
                let bytes = bytes_of(&message);
                self.oracle.sent(bytes.len());
                self.flights.push_back((at, to.position(), bytes));
            }
        }
        Ok(())
    }
}
