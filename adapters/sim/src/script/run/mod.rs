//! Executes the commands of a script on a simulated group: nodes with their disks and clocks, and
//! one network.
//!
//! The outputs of a node wait until the node is *processed*. Then its writes become durable, the
//! machine is informed of that, and its messages are sent. Messages stay in the network until they
//! are delivered. A crash loses the outputs that wait. Each node has its own clock, which only
//! commands advance.
//!
//! Raft sees only the identity (term and index) of an entry, never its contents. The contents are
//! kept here by identity, once for all nodes, because two entries with one identity are the same
//! entry.

mod member;
mod network;

pub(super) use member::Member;
pub(super) use network::Packet;

use super::language::{Command, MOST_NODES, Messages, Node, Transition};
use super::print;
use member::{Disk, ELECTION_TIMEOUT, HEARTBEAT, Pending};
use quorate::Machine;
use quorate::event::{Event, Ignored};
use quorate::id::{EntryId, Index, Members, Slot, Term};
use quorate::limits::Limits;
use quorate::raft::{Base, Change, Configuration, Input, Message, Raft, Snapshot, Write};
use quorate::time::Instant;
use quorate_host::sorted::SortedMap;

/// The most messages that `status` lists.
const MOST_SHOWN: usize = 100;

/// The simulated group that a script controls: all nodes and the network.
pub(super) struct ScriptRun {
    pub(super) nodes: SortedMap<Node, Member>,
    /// The messages in flight, oldest first.
    pub(super) network: Vec<Packet>,
    /// The contents of entries, by identity. A leader's no-op entry has none.
    pub(super) texts: SortedMap<EntryId, String>,
    /// The parts of the network. Nodes that are in none form one more part.
    parts: Vec<Vec<Node>>,
    /// All snapshots that were ever taken. Snapshots of two members up to one entry are equal.
    snapshots: SortedMap<EntryId, Base>,
    /// Whether `campaign` leaves the clocks of the other nodes as they are (check-quorum).
    is_loyal: bool,
    /// Whether nodes hold a pre-vote before an election.
    pre_vote: bool,
}

impl ScriptRun {
    pub(super) const fn new() -> Self {
        Self {
            nodes: SortedMap::new(),
            network: Vec::new(),
            texts: SortedMap::new(),
            parts: Vec::new(),
            snapshots: SortedMap::new(),
            is_loyal: false,
            pre_vote: true,
        }
    }

    /// Executes a command. Returns the events, one line each.
    pub(super) fn execute(&mut self, command: &Command) -> Vec<String> {
        let mut lines = Vec::new();
        match command {
            Command::AddNodes { count, voters, learners, index, inflight, is_loyal, asks } => {
                self.is_loyal |= is_loyal;
                self.pre_vote = asks.unwrap_or(self.pre_vote);
                self.add_nodes(*count, voters, learners, *index, *inflight);
            }
            Command::Campaign { node, asks } => {
                self.campaign(*node, asks.unwrap_or(self.pre_vote), &mut lines);
            }
            Command::Propose { node, text } => self.propose(*node, text, &mut lines),
            Command::Change { node, transition, changes, is_named } => {
                self.change(*node, *transition, changes, *is_named, &mut lines);
            }
            Command::Deliver { which, lost_to } => {
                let lost = Messages { to: lost_to.clone(), ..Messages::default() };
                if !lost_to.is_empty() {
                    self.lose(&lost, &mut lines);
                }
                if let Some(which) = which {
                    self.deliver(which, &mut lines);
                }
            }
            Command::Drop(which) => self.lose(which, &mut lines),
            Command::ProcessReady(nodes) => {
                for node in self.named_or_all(nodes) {
                    self.process(node, &mut lines);
                }
            }
            Command::Stabilize(nodes) => self.stabilize(&self.named_or_all(nodes), &mut lines),
            Command::TickElection(nodes) => {
                nodes.iter().for_each(|node| self.tick_election(*node, &mut lines));
            }
            Command::TickHeartbeat(nodes) => {
                nodes.iter().for_each(|node| self.tick_heartbeat(*node, &mut lines));
            }
            Command::Transfer { from, to } => {
                if self.request(*from, Input::Transfer(Slot::new(*to)), &mut lines) {
                    lines.push(format!(". {from} hands over to {to}"));
                }
            }
            Command::Compact { node, index } => self.compact(*node, *index, &mut lines),
            Command::Crash(nodes) => nodes.iter().for_each(|node| self.crash(*node, &mut lines)),
            Command::Restart(nodes) => {
                nodes.iter().for_each(|node| self.restart(*node, &mut lines))
            }
            Command::Partition(parts) => {
                self.parts.clone_from(parts);
                lines.push(format!(". network {}", self.part_list()));
            }
            Command::Heal => self.parts.clear(),
            Command::Status(nodes) => {
                for node in self.named_or_all(nodes) {
                    print::status(self, node, &mut lines);
                }
                let shown = self.network.iter().take(MOST_SHOWN);
                lines.extend(shown.map(|it| format!(". on its way {}", self.describe(it))));
                let more = self.network.len().saturating_sub(MOST_SHOWN);
                lines.extend((more > 0).then(|| format!(". on its way {more} more")));
            }
            Command::RaftLog(nodes) => {
                for node in self.named_or_all(nodes) {
                    print::log(self, node, &mut lines);
                }
            }
            Command::LogLevel { .. } => {}
        }
        lines
    }

    /// These nodes, or all nodes if the list is empty.
    fn named_or_all(&self, nodes: &[Node]) -> Vec<Node> {
        if nodes.is_empty() { self.nodes.keys().copied().collect() } else { nodes.to_vec() }
    }

    fn add_nodes(
        &mut self,
        count: u8,
        voters: &[Node],
        learners: &[Node],
        index: Option<u64>,
        inflight: Option<usize>,
    ) {
        let of = |nodes: &[Node]| nodes.iter().map(|node| Slot::new(*node)).collect::<Members>();
        let (voters, learners) = (of(voters), of(learners));
        let learn: Vec<_> = learners.iter().map(Change::AddLearner).collect();
        let founded = Configuration::of(voters);
        let base = index.map(|index| {
            // The learners are not voters, so this is a simple change.
            let configuration = founded.simple(&learn).unwrap_or(founded);
            base_at(EntryId::new(Term::new(1), Index::new(index)), configuration)
        });
        if let Some(base) = base {
            self.snapshots.insert(base.snapshot.boundary, base);
        }
        let window = inflight.unwrap_or(Limits::default().window);
        for _ in 0..count {
            let me = self.nodes.keys().next_back().map_or(1, |last| last + 1);
            let rebase =
                |base: Base| Write::Rebase { term: base.snapshot.boundary.term, vote: None, base };
            let disk = Disk { base, writes: base.map(rebase).into_iter().collect() };
            let mut member = Member {
                me,
                machine: None,
                stopped: None,
                voters,
                limits: Limits { window, ..Limits::default() },
                disk,
                now: Instant::ORIGIN,
                starts: 0,
                pending: Vec::new(),
                applied: Index::ZERO,
            };
            member.start();
            // A member that starts does not vote for an election timeout, because it may have
            // promised that to a leader before. New members are past that time.
            member.now = member.now.after(ELECTION_TIMEOUT);
            self.nodes.insert(me, member);
        }
    }

    fn campaign(&mut self, node: Node, pre_vote: bool, lines: &mut Vec<String>) {
        let Some(member) = self.running(node, lines) else { return };
        if member.leads() {
            return lines.push(format!("! {node} leads already"));
        }
        if !self.is_loyal {
            let others = self.nodes.values_mut().filter(|member| member.me != node);
            for other in others.filter(|member| !member.leads()) {
                other.now = other.now.after(ELECTION_TIMEOUT);
            }
        }
        self.fire_deadline(node, lines);
        if !pre_vote {
            self.grant_pre_votes(node, lines);
        }
        let Some(machine) = self.machine(node) else { return };
        if machine.role() == "follower" {
            let configuration = machine.configuration();
            let electable = configuration.electorate().minus(configuration.witnesses());
            let why = match electable.contains(Slot::new(node)) {
                false => "it does not vote, as far as it knows",
                true => "its last ballot is not on disk, or its log has no room",
            };
            lines.push(format!("! {node} cannot campaign: {why}"));
        }
    }

    /// Grants a node its pre-votes, so that it becomes a candidate at once, as in a group without
    /// pre-vote. A pre-vote promises nothing, so this violates no promise.
    fn grant_pre_votes(&mut self, node: Node, lines: &mut Vec<String>) {
        let Some(machine) = self.machine(node).filter(|it| it.role() == "canvasser") else {
            return;
        };
        let (term, electorate) = (machine.term(), machine.configuration().electorate());
        let Some(proposed) = term.next() else { return };
        if let Some(member) = self.nodes.get_mut(&node) {
            let is_request = |pending: &Pending| {
                matches!(pending, Pending::Send { message: Message::PreVote { .. }, .. })
            };
            member.pending.retain(|pending| !is_request(pending));
        }
        let message = Message::PreVoteReply { term, proposed, granted: true };
        for from in electorate.without(Slot::new(node)).iter() {
            if self.machine(node).is_some_and(|machine| machine.role() == "canvasser") {
                self.step(node, Input::Message { from, message }, lines);
            }
        }
    }

    /// Advances the clock of a node to its deadline. If the deadline was long ago, the first tick
    /// only sets a new one, so the clock advances to that one too.
    fn fire_deadline(&mut self, node: Node, lines: &mut Vec<String>) {
        for _ in 0..2 {
            let Some(member) = self.nodes.get_mut(&node) else { return };
            let Some(deadline) = member.machine.as_ref().and_then(Machine::deadline) else {
                return;
            };
            let is_long_past = member.now.since(deadline) > ELECTION_TIMEOUT;
            member.now = member.now.max(deadline);
            self.step(node, Input::Tick, lines);
            if !is_long_past {
                return;
            }
        }
    }

    fn tick_election(&mut self, node: Node, lines: &mut Vec<String>) {
        let Some(member) = self.running(node, lines) else { return };
        if !member.leads() {
            self.fire_deadline(node, lines);
            if !self.pre_vote {
                self.grant_pre_votes(node, lines);
            }
            return;
        }
        // All deadlines of a leader in that time fire, each when it is due.
        let end = member.now.after(ELECTION_TIMEOUT);
        while let Some(member) = self.nodes.get_mut(&node).filter(|member| member.leads()) {
            let due = member.machine.as_ref().and_then(Machine::deadline);
            let Some(due) = due.filter(|due| *due <= end) else { break };
            member.now = member.now.max(due);
            self.step(node, Input::Tick, lines);
        }
        if let Some(member) = self.nodes.get_mut(&node) {
            member.now = member.now.max(end);
        }
    }

    fn tick_heartbeat(&mut self, node: Node, lines: &mut Vec<String>) {
        if let Some(member) = self.running(node, lines) {
            member.now = member.now.after(HEARTBEAT);
            self.step(node, Input::Tick, lines);
        }
    }

    fn propose(&mut self, node: Node, text: &str, lines: &mut Vec<String>) {
        if self.request(node, Input::Propose { count: 1 }, lines) {
            self.appended(node, Some(text), lines);
        }
    }

    fn change(
        &mut self,
        node: Node,
        transition: Transition,
        changes: &[Change],
        is_named: bool,
        lines: &mut Vec<String>,
    ) {
        let Some(machine) = self.machine(node) else { return lines.push(is_down(node)) };
        let now = machine.configuration();
        let next = match transition {
            Transition::Simple | Transition::Auto if !is_named => now.leave_joint(),
            Transition::Simple => now.simple(changes),
            Transition::Auto if changes.len() < 2 => now.simple(changes),
            Transition::Auto | Transition::Implicit => now.enter_joint(true, changes),
            Transition::Explicit => now.enter_joint(false, changes),
        };
        match next {
            Err(why) => lines.push(format!("! {node} refuses: {why}")),
            Ok(next) => {
                if self.request(node, Input::Reconfigure(next), lines) {
                    self.appended(node, None, lines);
                }
            }
        }
    }

    /// Reports the entry that a node has just appended, and stores its contents.
    fn appended(&mut self, node: Node, text: Option<&str>, lines: &mut Vec<String>) {
        let Some(machine) = self.machine(node) else { return };
        let entry = machine.log().last();
        if let Some(text) = text {
            self.texts.insert(entry, format!("{text:?}"));
        }
        let line = self.machine(node).map(|machine| print::entry(self, machine, entry));
        lines.extend(line.map(|line| format!(". {node} appends {line}")));
    }

    fn compact(&mut self, node: Node, index: Option<u64>, lines: &mut Vec<String>) {
        let applied = self.nodes.get(&node).map_or(Index::ZERO, |member| member.applied);
        let Some(machine) = self.machine(node) else { return lines.push(is_down(node)) };
        let (log, index) = (machine.log(), index.map_or(applied, Index::new));
        let term = match log.term_at(index) {
            _ if index <= log.start().index => {
                return lines.push(format!("! {node} refuses: {index} is compacted already"));
            }
            Some(term) if index <= applied => term,
            _ => {
                let what = format!("{index} is not applied; what is applied ends at {applied}");
                return lines.push(format!("! {node} refuses: {what}"));
            }
        };
        let base = base_at(EntryId::new(term, index), *log.configuration_at(index));
        self.snapshots.insert(base.snapshot.boundary, base);
        self.store(node, base, lines);
    }

    /// Makes a snapshot durable, and informs the machine.
    fn store(&mut self, node: Node, base: Base, lines: &mut Vec<String>) {
        let boundary = base.snapshot.boundary;
        if let Some(member) = self.nodes.get_mut(&node) {
            let newest = member.disk.base.map_or(Index::ZERO, |base| base.snapshot.boundary.index);
            if boundary.index > newest {
                member.disk.base = Some(base);
            }
            member.applied = member.applied.max(boundary.index);
        }
        lines.push(format!(". {node} stores snapshot {}", print::id(boundary)));
        self.step(node, Input::Stored(base), lines);
    }

    fn crash(&mut self, node: Node, lines: &mut Vec<String>) {
        if let Some(member) = self.running(node, lines) {
            let lost = member.pending.len();
            member.machine = None;
            member.stopped = member.on_disk();
            member.pending.clear();
            let loses = if lost > 0 { ", and loses what was not processed" } else { "" };
            lines.push(format!(". {node} crashes{loses}"));
        }
    }

    fn restart(&mut self, node: Node, lines: &mut Vec<String>) {
        let Some(member) = self.nodes.get_mut(&node) else { return };
        if member.machine.is_some() {
            self.crash(node, lines);
        }
        if let Some(member) = self.nodes.get_mut(&node) {
            member.start();
            lines.push(format!(". {node} starts from its disk"));
        }
    }

    /// Gives a node a request. Returns whether the node accepted it.
    fn request(&mut self, node: Node, input: Input, lines: &mut Vec<String>) -> bool {
        if self.machine(node).is_none() {
            lines.push(is_down(node));
            return false;
        }
        self.step(node, input, lines)
    }

    /// Gives a running node an input, and keeps its outputs. Returns whether the node accepted the
    /// input.
    fn step(&mut self, node: Node, input: Input, lines: &mut Vec<String>) -> bool {
        let Some(member) = self.nodes.get_mut(&node) else { return false };
        match member.step(input) {
            Err(why) => {
                lines.push(why);
                false
            }
            Ok(events) => {
                lines.extend(events.into_iter().filter_map(|event| describe_event(node, event)));
                true
            }
        }
    }

    pub(super) fn machine(&self, node: Node) -> Option<&Raft> {
        self.nodes.get(&node)?.machine.as_ref()
    }

    /// A running node. Otherwise it reports that the node is down.
    fn running(&mut self, node: Node, lines: &mut Vec<String>) -> Option<&mut Member> {
        let member = self.nodes.get_mut(&node).filter(|member| member.machine.is_some());
        if member.is_none() {
            lines.push(is_down(node));
        }
        member
    }
}

fn is_down(node: Node) -> String {
    format!("! {node} is down")
}

/// The start of a log after a snapshot. In scripts, the last entry identifies a snapshot.
const fn base_at(boundary: EntryId, configuration: Configuration) -> Base {
    let digest = boundary.index.number();
    Base { snapshot: Snapshot { boundary, size: 1, digest }, configuration }
}

/// The line for an event of a machine, unless another line already shows it.
fn describe_event(node: Node, event: Event) -> Option<String> {
    Some(match event {
        Event::Ignored { from, why: Ignored::Promised } => {
            format!(". {node} refuses its vote to {from}: it has promised it to its leader")
        }
        Event::Ignored { from, why } => format!(". {node} ignores {from}: {why:?}"),
        Event::SteppedDown { term, why } => format!(". {node} stops leading term {term}: {why:?}"),
        Event::Truncated { from } => format!(". {node} cuts its log from {from} on"),
        Event::LogLost { by, matched } => {
            format!(". {node} finds that {by} has lost what it acknowledged up to {matched}")
        }
        Event::Installed { boundary } => {
            format!(". {node} takes snapshot {} for its log", print::id(boundary))
        }
        Event::Stopped { why } => format!(". {node} stops for good: {why:?}"),
        _ => return None,
    })
}

const _: () = assert!((MOST_NODES as usize) < Members::MOST);
