//! The loads of Quorate. One thread hosts all members of a group: messages move between queues in memory,
//! buffers are reused, and a write is durable at once.
//!
//! An entry counts when it is committed and applied on every member.

mod application;
mod clock;
mod command;
mod core;
pub(crate) mod gossip;
mod log;
mod member;
pub(crate) mod merge;
mod network;
mod node;
mod pbft;
mod replica;
mod sizes;

use crate::load::{self, Measured, Shape};
use quorate::id::Members;
use quorate::limits::Limits;
use quorate::raft;
use quorate::time::Span;

/// Runs a load of Quorate: see [`load::run`](crate::load::run). With the words `after N`, the group has
/// committed `N` entries before the measurement.
pub(crate) fn run(words: &[&str], units: u64) -> Option<Measured> {
    match words {
        [kind, nodes, batch, depth, rest @ ..] => {
            let shape = Shape::parse(&[nodes, batch, depth])?;
            let grown = match rest {
                [] => 0,
                ["after", length] => length.parse().ok()?,
                _ => return None,
            };
            let (kind, options) = Options::parse(kind)?;
            match kind {
                "core" => Some(core::run(shape, options, grown, units)),
                "log" if grown == 0 => Some(log::run(shape, options, units)),
                "member" => Some(member::run(shape, grown, units)),
                "hybrid-member" => Some(member::run_hybrid(shape, grown, units)),
                "replica" => Some(replica::run(shape, options, shape.batch, false, grown, units)),
                "wire" => Some(replica::run(shape, options, shape.batch, true, grown, units)),
                "wire-liars" => Some(replica::run_among_liars(shape, units)),
                "wire-one" => Some(replica::run(shape, options, 1, true, grown, units)),
                _ => None,
            }
        }
        ["elect"] => Some(core::elect(Options::default(), units)),
        ["elect+durable"] => Some(core::elect(Options { durable: true, defers: false }, units)),
        ["idle"] => Some(core::idle(units)),
        ["quiesced"] => Some(core::quiesced(units)),
        ["hold-core"] => Some(load::hold(units, core::idle_follower)),
        ["hold-replica"] => Some(load::hold(units, replica::idle_follower)),
        ["hold-node"] => Some(node::hold(units)),
        ["quiesced-nodes"] => Some(node::quiesced(node::IDLE, units)),
        ["quiesced-groups", groups] => Some(node::quiesced(groups.parse().ok()?, units)),
        ["sessions", clients] => {
            let shape = Shape { nodes: 3, batch: 1, depth: 1 };
            Some(replica::run(shape, Options::default(), clients.parse().ok()?, true, 0, units))
        }
        ["renewals", leases] => Some(sizes::renewals(leases.parse().ok()?, units)),
        ["terms", leases] => Some(sizes::terms(leases.parse().ok()?, units)),
        ["payload", bytes] => Some(sizes::payload(bytes.parse().ok()?, units)),
        ["fairness"] => Some(node::fairness(units)),
        ["pbft", depth] => Some(pbft::run(&pbft::Null, depth.parse().ok()?, units)),
        ["pbft-signed", depth] => Some(pbft::run(&pbft::Real::new(), depth.parse().ok()?, units)),
        ["merge", changes] => Some(merge::run(changes.parse().ok()?, true, units)),
        ["change", changes] => Some(merge::run(changes.parse().ok()?, false, units)),
        ["apply", how] => Some(load::silently(|| application::apply(*how == "hosted", units))),
        ["stamp"] => Some(load::silently(|| clock::stamp(units))),
        ["answer"] => Some(load::silently(|| gossip::answer(units))),
        ["update"] => Some(load::silently(|| clock::update(units))),
        _ => None,
    }
}

/// What a host can choose to save steps and messages. A load's name has these after a plus sign.
#[derive(Clone, Copy, Debug, Default)]
struct Options {
    /// `durable`: the outbox says that writes are durable at once, as they are in memory. Otherwise the host
    /// confirms each write in another step, as after a write to a disk.
    durable: bool,
    /// `defers`: commits are sent with the next entries.
    defers: bool,
}

impl Options {
    fn parse(kind: &str) -> Option<(&str, Self)> {
        let mut words = kind.split('+');
        let (kind, mut options) = (words.next()?, Self::default());
        for word in words {
            match word {
                "durable" => options.durable = true,
                "defers" => options.defers = true,
                _ => return None,
            }
        }
        Some((kind, options))
    }
}

/// The outbox of a host whose disk is memory.
struct Memory<O> {
    outputs: Vec<O>,
    /// Whether it says that writes are durable at once.
    durable: bool,
}

impl<O> Memory<O> {
    const fn new(options: Options) -> Self {
        Self { outputs: Vec::new(), durable: options.durable }
    }
}

impl<O> quorate::Outbox<O> for Memory<O> {
    fn is_empty(&self) -> bool {
        self.outputs.is_empty()
    }
    fn room(&self) -> usize {
        usize::MAX
    }
    fn push(&mut self, output: O) {
        self.outputs.push(output);
    }
    fn writes_are_durable(&self) -> bool {
        self.durable
    }
}

/// The microseconds between two looks at the deadlines while commands are committed. The loads of the peers never look.
const TIMER: u64 = 1_024;

/// The interval at which a host calls `tick`. raft-rs, which counts in ticks, sends a heartbeat every two of
/// them, and so does this configuration.
const TICK: Span = Span::millis(15);
const HEARTBEAT: Span = Span::millis(30);
const ELECTION_TIMEOUT: Span = Span::millis(150);

fn raft_config(me: usize, nodes: usize) -> raft::Config {
    raft::Config {
        me: core::slot(me),
        voters: Members::first(nodes),
        since: quorate::id::Index::ZERO,
        boot: 1,
        seed: me as u64,
        election_timeout: ELECTION_TIMEOUT,
        heartbeat: HEARTBEAT,
        clock_drift: None,
        promotion_lag: None,
        rests: false,
        limits: Limits::default(),
    }
}
