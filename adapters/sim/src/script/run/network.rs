//! Carries out the outputs of a script's nodes, and delivers or loses their messages.

use super::ScriptRun;
use super::member::Pending;
use crate::script::language::{Messages, Node};
use crate::script::print;
use quorate::id::{Index, Slot};
use quorate::raft::{Input, Message, Output};

/// `stabilize` gives up after so many rounds.
const MOST_ROUNDS: usize = 10_000;

/// The most messages in flight. Messages that are sent beyond that are lost.
const MOST_PACKETS: usize = 10_000;

/// A message in flight.
#[derive(Clone, Copy)]
pub(in crate::script) struct Packet {
    pub(in crate::script) from: Node,
    pub(in crate::script) to: Node,
    pub(in crate::script) message: Message,
}

impl ScriptRun {
    /// Carries out all outputs of a node, including those that this causes.
    pub(super) fn process(&mut self, node: Node, lines: &mut Vec<String>) {
        while let Some(member) = self.nodes.get_mut(&node).filter(|it| !it.pending.is_empty()) {
            let pending = std::mem::take(&mut member.pending);
            let (mut newest, mut stored) = (None, Vec::new());
            for pending in pending {
                match pending {
                    Pending::Write { receipt, writes, replaces_all } => {
                        lines.extend(writes.iter().map(|write| {
                            format!(". {node} writes {}", print::write(&self.texts, write))
                        }));
                        newest = Some(receipt);
                        if let Some(member) = self.nodes.get_mut(&node) {
                            if replaces_all {
                                member.disk.writes.clear();
                            }
                            member.disk.writes.extend(writes);
                        }
                    }
                    Pending::Send { to, message } => {
                        for to in to.iter().map(Slot::number) {
                            let packet = Packet { from: node, to, message };
                            if self.network.len() < MOST_PACKETS {
                                lines.push(format!(". sends {}", self.describe(&packet)));
                                self.network.push(packet);
                            } else {
                                let words = self.describe(&packet);
                                lines.push(format!(". loses {words}: the network is full"));
                            }
                        }
                    }
                    Pending::Store(snapshot) => {
                        stored.extend(self.snapshots.get(&snapshot.boundary).copied());
                    }
                    Pending::Report(output) => self.report(node, output, lines),
                }
            }
            for base in stored {
                self.store(node, base, lines);
            }
            if let Some(receipt) = newest {
                self.step(node, Input::Persisted(receipt), lines);
            }
        }
    }

    fn report(&mut self, node: Node, output: Output, lines: &mut Vec<String>) {
        match output {
            Output::Committed { index } => {
                let Some(member) = self.nodes.get_mut(&node) else { return };
                // Entries that the snapshot covers were applied with the snapshot.
                let start =
                    member.machine.as_ref().map_or(Index::ZERO, |it| it.log().start().index);
                let first = member.applied.max(start).next();
                member.applied = member.applied.max(index);
                if first <= index {
                    lines.push(format!(". {node} applies {}", print::span(first, index)));
                }
            }
            Output::NotTransferred { to } => {
                lines.push(format!(". {node} gives up handing over to {to}"));
            }
            _ => {}
        }
    }

    /// Delivers these messages, oldest first. The outputs that they cause wait.
    pub(super) fn deliver(&mut self, which: &Messages, lines: &mut Vec<String>) {
        let waiting = std::mem::take(&mut self.network);
        let (selected, rest) = waiting.into_iter().partition(|it: &Packet| is_selected(which, it));
        self.network = rest;
        for packet in selected {
            self.arrive(&packet, lines);
        }
    }

    fn arrive(&mut self, packet: &Packet, lines: &mut Vec<String>) {
        let Packet { from, to, message } = *packet;
        let why = match self.nodes.get(&to) {
            None => Some("no such node"),
            Some(member) if member.machine.is_none() => Some("it is down"),
            Some(_) if self.part_of(from) != self.part_of(to) => Some("the network is parted"),
            Some(_) => None,
        };
        if let Some(why) = why {
            return lines.push(format!(". loses {}: {why}", self.describe(packet)));
        }
        lines.push(format!(". hears {}", self.describe(packet)));
        self.step(to, Input::Message { from: Slot::new(from), message }, lines);
    }

    pub(super) fn lose(&mut self, which: &Messages, lines: &mut Vec<String>) {
        let waiting = std::mem::take(&mut self.network);
        let (lost, kept): (Vec<_>, _) =
            waiting.into_iter().partition(|it: &Packet| is_selected(which, it));
        lines.extend(lost.iter().map(|it| format!(". drops {}", self.describe(it))));
        self.network = kept;
    }

    /// Processes and delivers in turns until nothing is left to do.
    pub(super) fn stabilize(&mut self, nodes: &[Node], lines: &mut Vec<String>) {
        for _ in 0..MOST_ROUNDS {
            let before = lines.len();
            nodes.iter().for_each(|node| self.process(*node, lines));
            for node in nodes {
                self.deliver(&Messages { to: vec![*node], ..Messages::default() }, lines);
            }
            if lines.len() == before {
                // Messages to nodes that do not exist are lost.
                if nodes.len() == self.nodes.len() {
                    self.deliver(&Messages::default(), lines);
                }
                return;
            }
        }
        lines.push("! it does not become quiet".to_owned());
    }

    /// The part of the network that a node is in.
    fn part_of(&self, node: Node) -> Option<usize> {
        self.parts.iter().position(|part| part.contains(&node))
    }

    pub(super) fn part_list(&self) -> String {
        let rest: Vec<Node> =
            self.nodes.keys().copied().filter(|node| self.part_of(*node).is_none()).collect();
        let parts = self.parts.iter().chain(Some(&rest)).filter(|part| !part.is_empty());
        parts.map(|part| print::node_list(part)).collect::<Vec<_>>().join(" ")
    }

    pub(super) fn describe(&self, packet: &Packet) -> String {
        print::packet(&self.texts, packet)
    }
}

fn is_selected(which: &Messages, packet: &Packet) -> bool {
    which.from.is_none_or(|from| from == packet.from)
        && (which.to.is_empty() || which.to.contains(&packet.to))
        && which.kind.as_ref().is_none_or(|kind| print::is_kind(kind, &packet.message))
}
