//! Commands of 64 bytes that are replicated by `Raft` alone. The host stores and applies them, and no client has a
//! session. So the group does the same work as the one of OmniPaxos.

use super::command::{Command, SIZE};
use super::network::{Parcel, Parcels};
use super::{Memory, Options, TIMER, raft_config};
use crate::load::{Measured, Shape};
use quorate::Machine;
use quorate::id::{EntryId, Index};
use quorate::raft::{Base, Input, Message, Output, Raft, Snapshot, Write};
use quorate::time::Now;

/// How many commands a member applies before it compacts its log, the same as for OmniPaxos.
const COMPACT_EVERY: u64 = 16_384;

/// Commits `units` commands.
pub(super) fn run(shape: Shape, options: Options, units: u64) -> Measured {
    let mut group = Group::new(shape.nodes, options);
    group.commit(shape, units);
    Measured { messages: group.host.messages, bytes: 0 }
}

struct Node {
    raft: Raft,
    /// The commands of the entries after `start`.
    log: Vec<Command>,
    start: Index,
    applied: Index,
    sum: u64,
}

/// A message in transit, with its commands.
struct Content {
    message: Message,
    commands: Vec<Command>,
}

impl Default for Content {
    fn default() -> Self {
        Self { message: super::core::heartbeat(), commands: Vec::new() }
    }
}

struct Host {
    sent: Parcels<Content>,
    outbox: Memory<Output>,
    micros: u64,
    messages: u64,
}

struct Group {
    nodes: Vec<Node>,
    host: Host,
    arrived: Parcels<Content>,
}

impl Node {
    fn position(&self, index: Index) -> usize {
        usize::try_from(index.above(self.start.next())).expect("the log is short")
    }

    /// Stores the commands of the entries from `first` to `last`. The first of `commands` belongs to `from`. A
    /// no-op entry has none.
    fn store(&mut self, (first, last): (Index, Index), from: Index, commands: &[Command]) {
        self.log.truncate(self.position(first));
        let given = commands.get(first.above(from) as usize..=last.above(from) as usize);
        self.log.extend_from_slice(given.unwrap_or(&[]));
        while self.position(last) >= self.log.len() {
            self.log.push(Command([0; SIZE]));
        }
    }

    fn apply(&mut self, committed: Index) {
        while self.applied < committed {
            self.applied = self.applied.next();
            let command = &self.log[self.position(self.applied)];
            self.sum = self.sum.wrapping_add(u64::from(command.0[0]));
        }
    }

    /// Compacts the log up to the last applied entry, as if a snapshot had been stored.
    fn compact(&mut self) -> Base {
        let term = self.raft.log().term_at(self.applied).expect("the log holds the entry");
        let boundary = EntryId::new(term, self.applied);
        self.log.drain(..=self.position(self.applied));
        self.start = self.applied;
        let configuration = *self.raft.log().configuration_at(self.applied);
        Base { snapshot: Snapshot { boundary, size: 1, digest: 0 }, configuration }
    }
}

impl Host {
    /// Takes one step and performs its outputs. The first of `commands` belongs to the entry at `from`.
    fn step(&mut self, node: &mut Node, input: Input, from: Index, commands: &[Command]) {
        let now = Now::mono(self.micros);
        node.raft.step(now, input, &mut self.outbox).expect("the input is accepted");
        let mut done = None;
        for output in &self.outbox.outputs {
            match *output {
                Output::Persist { receipt, write } => {
                    if let Write::Append { first, last, .. } = write {
                        node.store((first, last), from, commands);
                    }
                    done = (!self.outbox.durable).then_some(receipt);
                }
                Output::Send { to, ref message } => {
                    let content = self.sent.add(node.raft.config().me, to);
                    content.message = *message;
                    content.commands.clear();
                    if let Message::Append { prev, count, .. } = *message
                        && count > 0
                    {
                        let first = node.position(prev.index.next());
                        content
                            .commands
                            .extend_from_slice(&node.log[first..first + count as usize]);
                    }
                }
                Output::Committed { index } => node.apply(index),
                _ => {}
            }
        }
        self.outbox.outputs.clear();
        if let Some(receipt) = done {
            self.step(node, Input::Persisted(receipt), from, &[]);
        }
        if node.applied.above(node.start) >= COMPACT_EVERY {
            let base = node.compact();
            self.step(node, Input::Stored(base), from, &[]);
        }
    }
}

impl Group {
    fn new(nodes: usize, options: Options) -> Self {
        let node = |n| {
            let raft = Raft::new(raft_config(n, nodes)).expect("the configuration is sound");
            let raft = if options.defers { raft.deferring_commits() } else { raft };
            let (start, applied) = (Index::ZERO, Index::ZERO);
            Node { raft, log: Vec::new(), start, applied, sum: 0 }
        };
        let host =
            Host { sent: Parcels::default(), outbox: Memory::new(options), micros: 0, messages: 0 };
        let mut group =
            Self { nodes: (0..nodes).map(node).collect(), host, arrived: Parcels::default() };
        group
            .nodes
            .iter_mut()
            .for_each(|node| group.host.step(node, Input::Tick, Index::ZERO, &[]));
        while group.leader().is_none() {
            group.host.micros += TIMER;
            group.tick();
            group.turn();
        }
        (0..8).for_each(|_| group.turn());
        group
    }

    fn leader(&self) -> Option<usize> {
        self.nodes.iter().position(|node| node.raft.leads())
    }

    /// Delivers the messages in transit. A turn takes a microsecond.
    fn turn(&mut self) {
        let Self { nodes, host, arrived } = self;
        for &Parcel { from, to, ref content } in arrived.take(&mut host.sent) {
            let first = match content.message {
                Message::Append { prev, .. } => prev.index.next(),
                _ => Index::ZERO,
            };
            for member in to.iter() {
                host.messages += 1;
                let input = Input::Message { from, message: content.message };
                host.step(&mut nodes[member.position()], input, first, &content.commands);
            }
        }
        host.micros += 1;
        if host.micros.is_multiple_of(TIMER) {
            self.tick();
        }
    }

    /// Ticks every member whose deadline has passed.
    #[inline(never)]
    fn tick(&mut self) {
        let Self { nodes, host, .. } = self;
        for node in nodes {
            if node.raft.deadline().is_some_and(|at| at.as_micros() <= host.micros) {
                host.step(node, Input::Tick, Index::ZERO, &[]);
            }
        }
    }

    /// Commits commands and applies them on every member.
    fn commit(&mut self, Shape { batch, depth, .. }: Shape, count: u64) {
        let leader = self.leader().expect("a leader was elected");
        let base = self.nodes[leader].applied;
        let (mut proposed, mut commands) = (0, Vec::new());
        while self.nodes.iter().any(|node| node.applied.above(base) < count) {
            let open = proposed - self.nodes[leader].applied.above(base);
            if proposed < count && open + batch <= depth * batch {
                let more = batch.min(count - proposed);
                commands.clear();
                commands.extend((0..more).map(|_| Command([7; SIZE])));
                let count = u32::try_from(more).expect("a batch is small");
                let node = &mut self.nodes[leader];
                let first = node.raft.log().last().index.next();
                self.host.step(node, Input::Propose { count }, first, &commands);
                proposed += more;
            }
            self.turn();
        }
    }
}
