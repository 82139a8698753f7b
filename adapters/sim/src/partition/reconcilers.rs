//! A short run of three [`Reconciler`]s without a log, in which a seed or the bytes of a fuzzer make the choices.
//!
//! Each choice delivers, loses or repeats a message, changes a document, restarts a replica, or lets time pass. In some runs one
//! replica is away meanwhile. Then each must get what the others have, while these may go on writing and links may lose a tenth.
//!
//! In some runs of a fuzzer one replica lies: it changes bytes of its messages. A liar can keep documents different, so such runs
//! check only P4, the traffic of P5, and that every document can be stored.

use super::coverage::{Limit, Marks};
use super::oracle::{Oracle, Taker};
use super::settings::Settings;
use super::traced::{Made, bytes_of};
use super::workload;
use crate::choices::Choices;
use crate::fuzz::{Input, Outcome};
use crate::swarm::hash::fold;
use crate::swarm::oracle::{Verdict, Violation, ensure};
use crate::world::World;
use quorate::Machine;
use quorate::codec::decode_all;
use quorate::crdt::Document;
use quorate::data::{Data, Place, Text};
use quorate::group::Mergeable;
use quorate::id::{Members, Slot};
use quorate::member::client;
use quorate::reconcile::{self, Message, Output, Reconciler};
use quorate::time::Now;
use std::collections::VecDeque;

const REPLICAS: usize = 3;
/// The replica that may be away during the faults.
const AWAY: usize = REPLICAS - 1;
/// How many choices a seed makes during the faults. A fuzzer makes as many as it has bytes for.
const CHOICES: usize = 600;
/// How many names a large document has.
const MANY_NAMES: u64 = 100;
/// The bytes of a part in most runs with such a document.
const SMALLEST_PART: usize = 150;
/// How long a message takes after the faults, in microseconds.
const LATENCY: u64 = 2_000;
/// A transfer may take so many intervals, and one more for each part that the documents would fill.
const INTERVALS: u64 = 20;

/// A message under way: its sender, its receiver and its bytes.
type Flight = (usize, usize, Vec<u8>);

pub(super) struct Replicas {
    settings: Settings,
    /// Its queue stays empty, because the choices pick the next message. It loses messages only after the faults.
    pub(super) world: World<usize, ()>,
    all: Vec<Reconciler<Place, Text>>,
    has_liar: bool,
    flights: VecDeque<Flight>,
    requests: u64,
    oracle: Oracle,
}

/// Runs replicas that exchange a document.
#[must_use]
pub fn reconcile(input: Input<'_>) -> Outcome {
    let (_, mut choices) = input.split();
    let has_liar = choices.below(3) == 2;
    Replicas::new(choices, has_liar, input.with_story.then(String::new)).run().0
}

fn reconciler(settings: Settings, at: usize, of: Document<Place, Text>) -> Reconciler<Place, Text> {
    let peers = Members::first(REPLICAS).without(Slot::new(at as u8));
    Reconciler::new(settings.config().exchange, peers, of)
}

/// Whether a run has one of the conditions that make a transfer long: one in two, and seven in eight with a large document.
fn is_hard(settings: Settings, choices: &mut Choices) -> bool {
    choices.below(if settings.names == MANY_NAMES { 8 } else { 2 }) > 0
}

impl Replicas {
    pub(super) fn new(mut choices: Choices, has_liar: bool, event_log: Option<String>) -> Self {
        let mut settings =
            Settings { rules: Settings::PLAIN.rules, ..Settings::choose(&mut choices) };
        // A long transfer ends only if its sender remembers the removals that it makes between two parts.
        if settings.history.is_none_or(|it| it >= 40) && choices.below(4) == 0 {
            settings.names = MANY_NAMES;
            if is_hard(settings, &mut choices) {
                settings.part = SMALLEST_PART;
                settings.room = None;
            }
        }
        let empty = |at| reconciler(settings, at, settings.first_state().document().clone());
        let mut world = World::new(choices, false);
        world.event_log = event_log;
        let is_away = is_hard(settings, &mut world.rng);
        world.splits.isolated.extend(is_away.then_some(AWAY));
        world.network.lost = world.rng.pick([0, 100]);
        Self {
            settings,
            world,
            all: (0..REPLICAS).map(empty).collect(),
            has_liar,
            flights: VecDeque::new(),
            requests: 0,
            oracle: Oracle::new(settings),
        }
    }

    pub(super) fn run(mut self) -> (Outcome, Marks) {
        self.world.log(|| "replicas without a group".to_owned());
        let verdict = self.inject_faults().and_then(|()| self.require_transfer());
        let violation = verdict.and_then(|()| self.require_equality()).err();
        (
            Outcome { hash: self.world.hash, violation, story: self.world.event_log },
            self.oracle.marks,
        )
    }

    fn below(&mut self, bound: usize) -> usize {
        self.world.rng.below(bound as u64) as usize
    }

    fn interval(&self) -> u64 {
        self.settings.config().exchange.interval.as_micros()
    }

    fn inject_faults(&mut self) -> Verdict {
        if self.settings.names == MANY_NAMES {
            (0..3 * MANY_NAMES).try_for_each(|_| self.change(0))?;
        }
        for _ in 0..if self.world.rng.is_steered() { usize::MAX } else { CHOICES } {
            if self.world.rng.is_spent() {
                break;
            }
            let kind = self.below(32);
            let any = self.below(if kind < 18 { self.flights.len() } else { REPLICAS });
            match kind {
                0..14 => self.flights.remove(any).map_or(Ok(()), |it| self.deliver(it))?,
                14..16 => self.flights.get(any).cloned().map_or(Ok(()), |it| self.deliver(it))?,
                16..18 => drop(self.flights.remove(any)),
                18..27 => self.change(any)?,
                27 => self.restart(any)?,
                _ => {
                    self.world.now += self.world.rng.below(2 * self.interval());
                    self.step(any, reconcile::Input::Tick)?;
                }
            }
        }
        Ok(())
    }

    /// Each replica gets everything that another one has now.
    fn require_transfer(&mut self) -> Verdict {
        self.world.log(|| "the faults end".to_owned());
        let is_busy = is_hard(self.settings, &mut self.world.rng);
        let is_restored = self.below(2) == 0;
        if is_restored {
            (0..REPLICAS).try_for_each(|at| self.restart(at))?;
        }
        let situations = [
            (true, Limit::TwoPeers),
            (is_busy, Limit::BusyTransfer),
            (is_restored, Limit::RestoredTransfer),
            (self.world.network.lost > 0, Limit::LossyTransfer),
        ];
        let is_away = self.world.splits.isolated.remove(&AWAY);
        for (_, limit) in situations.into_iter().filter(|it| it.0 && is_away) {
            self.oracle.marks.reach(limit);
        }
        self.oracle.traffic = (0, 0);
        let wanted: Vec<_> = self.all.iter().map(|it| it.document().seen().clone()).collect();
        self.exchange(is_busy, "a transfer does not end", |it| {
            let mut seen = it.all.iter().map(|it| it.document().seen());
            seen.all(|seen| wanted.iter().all(|wanted| seen.includes(wanted)))
        })
    }

    /// The writing ends, and the documents become equal.
    fn require_equality(&mut self) -> Verdict {
        self.exchange(false, "the documents differ", |it| {
            let summary =
                |at: usize| (it.all[at].document().seen(), it.all[at].document().digest());
            (1..REPLICAS).all(|at| summary(at) == summary(0))
        })?;
        (0..REPLICAS).try_for_each(|at| self.restart(at))?;
        if self.has_liar {
            return Ok(());
        }
        (0..REPLICAS).try_for_each(|at| self.oracle.finish(at, &self.state(at)))
    }

    /// Runs until something is true. Beside a liar it runs for some intervals.
    fn exchange(&mut self, is_busy: bool, what: &str, is_done: impl Fn(&Self) -> bool) -> Verdict {
        let bytes: usize = self.all.iter().map(|it| bytes_of(it.document()).len()).sum();
        let parts = if self.has_liar { 0 } else { (bytes / self.settings.part) as u64 };
        let end = self.world.now + (INTERVALS + parts) * self.interval();
        while self.world.now < end && (self.has_liar || !is_done(self)) {
            self.world.now += LATENCY;
            if is_busy && self.world.rng.generator().below(10) == 0 {
                let at = self.below(AWAY);
                self.change(at)?;
            }
            for flight in std::mem::take(&mut self.flights) {
                if self.world.rng.generator().below(1_000) >= self.world.network.lost {
                    self.deliver(flight)?;
                }
            }
            for at in 0..REPLICAS {
                if self.all[at].deadline().is_some_and(|it| it.as_micros() <= self.world.now) {
                    self.step(at, reconcile::Input::Tick)?;
                }
            }
            self.oracle.merged(REPLICAS)?;
        }
        ensure(self.has_liar || is_done(self), "P5", || format!("{what}: {parts} parts"))
    }

    fn state(&self, at: usize) -> Data {
        let mut state = self.settings.first_state();
        state.document_mut().clone_from(self.all[at].document());
        state
    }

    /// A replica applies the next request of a client to a copy of its document, and takes over the difference.
    fn change(&mut self, at: usize) -> Verdict {
        let (command, mut state) =
            (workload::change(&mut self.world.rng, self.settings), self.state(at));
        // Their clocks differ by seconds.
        let time = self.world.now / 1_000 + at as u64 * 1_000;
        let made = Made::alone(&mut state, at as u64, time, &command);
        self.world.log(|| format!("n{at} applies {made:?}"));
        let mut wanted = self.settings.first_state().document().wanted();
        wanted.seen.clone_from(&made.saw);
        if let Some(part) = state.document().missing(&wanted, usize::MAX) {
            let is_taken = self.all[at].change(&part.delta).is_ok();
            ensure(is_taken || self.has_liar, "P1", || format!("n{at} refuses its own change"))?;
        }
        if self.has_liar {
            return Ok(());
        }
        self.requests += 1;
        self.oracle.made(self.requests, Taker::Alone { at, boot: 0 }, &made, time)?;
        self.oracle.ended(self.requests, client::Outcome::Unmerged(made.response))?;
        self.check(at)
    }

    /// Compares a replica's document with the model.
    fn check(&mut self, at: usize) -> Verdict {
        if self.has_liar || self.oracle.has_compared(self.all[at].document()) {
            return Ok(());
        }
        self.oracle.shows(at, &self.state(at))
    }

    /// A replica starts again from its stored document.
    fn restart(&mut self, at: usize) -> Verdict {
        self.world.log(|| format!("n{at} restarts"));
        let Ok(mut document) = decode_all(&bytes_of(self.all[at].document())) else {
            return Err(Violation { oracle: "P1", what: format!("n{at} cannot restart") });
        };
        self.settings.set_history(&mut document);
        self.all[at] = reconciler(self.settings, at, document);
        self.check(at)
    }

    fn deliver(&mut self, (from, to, mut bytes): Flight) -> Verdict {
        let is_liar = self.has_liar && from == 0 && !self.world.rng.is_spent();
        for _ in 0..if is_liar { self.below(4) } else { 0 } {
            let nth = self.below(bytes.len());
            bytes[nth] = bytes[nth].wrapping_add(self.below(256) as u8);
        }
        let Ok(message) = decode_all::<Message<Place, Text>>(&bytes) else {
            return ensure(is_liar, "P5", || format!("n{to} cannot decode a message of n{from}"));
        };
        self.world.log(|| format!("n{to} receives from n{from}: {message:?}"));
        self.step(to, reconcile::Input::Message { from: Slot::new(from as u8), message: &message })
    }

    fn step(&mut self, at: usize, input: reconcile::Input<'_, Place, Text>) -> Verdict {
        let (replica, mut out) = (&mut self.all[at], Vec::new());
        let before = replica.document().seen().clone();
        let result = replica.step(Now::mono(self.world.now), input, &mut out);
        ensure(result.is_ok() && out.len() <= replica.max_outputs(), "Q2", || {
            format!("n{at} refuses an input, or makes too many outputs")
        })?;
        ensure(replica.document().seen().includes(&before), "P4", || {
            format!("n{at} shows an older state than before")
        })?;
        self.world.hash = fold(self.world.hash, &(at, &out));
        for output in out {
            let Output::Send { to, message } = output else { continue };
            if self.world.splits.connects(at, to.position()) {
                let bytes = bytes_of(&message);
                self.oracle.sent(bytes.len());
                self.flights.push_back((at, to.position(), bytes));
            }
        }
        self.check(at)
    }
}
