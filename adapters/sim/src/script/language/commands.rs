//! Parses one command, and checks that its nodes exist.

use super::words::{Words, meant, node, number, set};
use super::{
    Command, HIGHEST_INDEX, LONGEST_LINE, MOST_NODES, Messages, NAMES, Node, Step, Transition,
};
use quorate::id::Slot;
use quorate::raft::Change;
use quorate_host::sorted::SortedSet;
use quorate_host::text::typed;

pub(super) struct Parser {
    /// The number of nodes that the script has added so far.
    pub(super) nodes: u8,
    pub(super) steps: Vec<Step>,
}

impl Parser {
    pub(super) fn command(&mut self, line: &str) -> Result<Command, String> {
        let (name, text) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let (name, rest) = (&*meant(name), &*meant(text));
        match name {
            "add-nodes" | "add-node" => self.add_nodes(rest),
            "propose" => self.propose(text.trim()),
            "partition" => self.partition(rest),
            "campaign" => {
                let mut words = Words::of(rest)?;
                let asks = words.truth("prevote")?;
                let [node] = self.rest(words)?[..] else {
                    return Err("campaign needs one node, such as `campaign 1`".to_owned());
                };
                Ok(Command::Campaign { node, asks })
            }
            "propose-conf-change" => self.change(rest),
            "deliver" | "deliver-msgs" => self.deliver(rest),
            "drop" | "drop-msgs" => {
                let mut words = Words::of(rest)?;
                let which = self.messages(&mut words)?;
                words.end()?;
                Ok(Command::Drop(which))
            }
            "process-ready" => Ok(Command::ProcessReady(self.some(rest)?)),
            "stabilize" => {
                let mut words = Words::of(rest)?;
                let _ = words.value("log-level")?;
                Ok(Command::Stabilize(self.rest(words)?))
            }
            "tick-election" => Ok(Command::TickElection(self.at_least_one(name, rest)?)),
            "tick-heartbeat" => Ok(Command::TickHeartbeat(self.at_least_one(name, rest)?)),
            "transfer-leadership" | "transfer-leader" => self.transfer(rest),
            "compact" => self.compact(rest),
            "crash" => Ok(Command::Crash(self.at_least_one(name, rest)?)),
            "restart" => Ok(Command::Restart(self.at_least_one(name, rest)?)),
            "heal" => Words::of(rest)?.end().map(|()| Command::Heal),
            "status" | "raft-state" => Ok(Command::Status(self.some(rest)?)),
            "raft-log" => Ok(Command::RaftLog(self.some(rest)?)),
            "log-level" => Ok(Command::LogLevel { is_shown: !rest.eq_ignore_ascii_case("none") }),
            _ => Err(format!("unknown command `{name}`; the commands are {NAMES}")),
        }
    }

    fn add_nodes(&mut self, rest: &str) -> Result<Command, String> {
        let mut words = Words::of(rest)?;
        let count = words.number("COUNT", u64::from(MOST_NODES))?;
        let count = count
            .ok_or("add-nodes needs the number of nodes, such as `add-nodes 3 voters=(1,2,3)`")?;
        let all = u64::from(self.nodes) + count;
        if count == 0 || all > u64::from(MOST_NODES) {
            return Err(format!("there are 1 to {MOST_NODES} nodes; this would make {all}"));
        }
        let (voters, learners) = (words.set("voters")?, words.set("learners")?);
        let (voters, learners) = (voters.unwrap_or_default(), learners.unwrap_or_default());
        if let Some(both) = voters.iter().find(|node| learners.contains(node)) {
            return Err(format!("node {both} cannot be both a voter and a learner"));
        }
        if voters.is_empty() && !learners.is_empty() {
            return Err("there must be a voter, such as `voters=(1,2,3)`".to_owned());
        }
        let index = words.value("index")?.map(|text| number("index", &text, HIGHEST_INDEX));
        let index = index.transpose()?.filter(|index| *index > 0);
        if index.is_some() && voters.is_empty() {
            return Err("a snapshot contains the voters; add `voters=(1,2,3)`".to_owned());
        }
        // An empty log starts with voters only, so learners need a snapshot.
        let index = index.or((!learners.is_empty()).then_some(1));
        let inflight = words.value("inflight")?.map(|text| number("inflight", &text, 1 << 20));
        let inflight = inflight.transpose()?.map(|most| most as usize);
        let _ = words.value("content")?;
        let (checks, asks) = (words.truth("checkquorum")?, words.truth("prevote")?);
        let is_loyal = checks == Some(true) || (checks.is_none() && asks == Some(true));
        words.end()?;
        self.nodes = all as u8;
        let count = count as u8;
        Ok(Command::AddNodes { count, voters, learners, index, inflight, is_loyal, asks })
    }

    fn propose(&self, rest: &str) -> Result<Command, String> {
        let (node, text) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
        let node = self.known(&meant(node))?;
        let text = text.trim();
        let is_quote = |c: char| typed(c) == Some('"');
        let bare = text.strip_prefix(is_quote).and_then(|text| text.strip_suffix(is_quote));
        Ok(Command::Propose { node, text: bare.unwrap_or(text).to_owned() })
    }

    fn change(&self, rest: &str) -> Result<Command, String> {
        let mut words = Words::of(rest)?;
        let is_v1 = words.truth("v1")?;
        let transition = match (is_v1, words.value("transition")?.as_deref()) {
            (Some(true), None) => Transition::Simple,
            (Some(true), Some(_)) => return Err("v1=true cannot have a transition".to_owned()),
            (_, None | Some("auto")) => Transition::Auto,
            (_, Some("implicit" | "joint-implicit")) => Transition::Implicit,
            (_, Some("explicit" | "joint-explicit")) => Transition::Explicit,
            (_, Some(other)) => {
                return Err(format!("transition is auto, implicit or explicit, not `{other}`"));
            }
        };
        let node = words.next().ok_or("propose-conf-change needs a node")?;
        let node = self.known(&node)?;
        let mut command =
            Command::Change { node, transition, changes: Vec::new(), is_named: false };
        while let Some(word) = words.next() {
            let more = changes(&word).ok_or_else(|| no_change(&word))?;
            append(&mut command, more)?;
        }
        words.end()?;
        Ok(command)
    }

    /// Adds a line of changes to the last command.
    pub(super) fn add_changes(&mut self, line: &str) -> Result<(), String> {
        let more = changes(&meant(line)).ok_or_else(|| no_change(line))?;
        if let Some(step) = self.steps.last_mut() {
            append(&mut step.command, more)?;
            step.text.push(line.to_owned());
        }
        Ok(())
    }

    fn deliver(&self, rest: &str) -> Result<Command, String> {
        let mut words = Words::of(rest)?;
        let lost_to = words.set("drop")?.unwrap_or_default();
        let lost_to = self.all_known(lost_to)?;
        let is_bare = words.words.is_empty();
        let which = self.messages(&mut words)?;
        words.end()?;
        // `deliver drop=(3)` alone delivers nothing.
        let which = (!is_bare || lost_to.is_empty()).then_some(which);
        Ok(Command::Deliver { which, lost_to })
    }

    fn messages(&self, words: &mut Words) -> Result<Messages, String> {
        let from = words.value("from")?.map(|text| self.known(&text)).transpose()?;
        let kind = words.value("type")?.map(|text| text.to_ascii_lowercase());
        let mut to = words.set("to")?.unwrap_or_default();
        while let Some(word) = words.next() {
            to.extend(set(&word)?);
        }
        Ok(Messages { from, to: self.all_known(to)?, kind })
    }

    fn transfer(&self, rest: &str) -> Result<Command, String> {
        let mut words = Words::of(rest)?;
        let mut place = |name| words.value(name).map(|named| named.or_else(|| words.next()));
        let needed = "transfer-leadership needs two nodes, such as `from=1 to=2`";
        let (from, to) = (place("from")?.ok_or(needed)?, place("to")?.ok_or(needed)?);
        let command = Command::Transfer { from: self.known(&from)?, to: self.known(&to)? };
        words.end().map(|()| command)
    }

    fn compact(&self, rest: &str) -> Result<Command, String> {
        let mut words = Words::of(rest)?;
        let node = words.next().ok_or("compact needs a node, such as `compact 1 12`")?;
        let node = self.known(&node)?;
        let index = words.value("index")?.or_else(|| words.next());
        let index = index.map(|text| number("the index", &text, u64::MAX)).transpose()?;
        words.end().map(|()| Command::Compact { node, index })
    }

    /// Parses groups in parentheses or separated by bars. Bare nodes are one group.
    fn partition(&self, rest: &str) -> Result<Command, String> {
        let rest = rest.split('#').next().unwrap_or_default();
        let is_listed = rest.contains('(');
        let parts: Vec<&str> = match (is_listed, rest.contains('|')) {
            (true, _) => rest.split(')').collect(),
            (false, true) => rest.split('|').collect(),
            (false, false) => vec![rest],
        };
        let mut groups = Vec::new();
        let mut seen = SortedSet::new();
        for part in parts {
            let part = part.trim_matches(|c: char| c.is_whitespace() || "(),|".contains(c));
            let group = set(part)?;
            if let Some(node) = group.iter().find(|node| !seen.insert(**node)) {
                return Err(format!("node {node} is in more than one part of the network"));
            }
            if !group.is_empty() {
                groups.push(self.all_known(group)?);
            }
        }
        if groups.is_empty() {
            return Err("partition needs the parts of the network, such as `partition (1,2) (3)`"
                .to_owned());
        }
        Ok(Command::Partition(groups))
    }

    fn at_least_one(&self, name: &str, rest: &str) -> Result<Vec<Node>, String> {
        let nodes = self.some(rest)?;
        if nodes.is_empty() {
            Err(format!("{name} needs a node, such as `{name} 1`"))
        } else {
            Ok(nodes)
        }
    }

    /// Parses a list of nodes, which may be empty.
    fn some(&self, rest: &str) -> Result<Vec<Node>, String> {
        self.rest(Words::of(rest)?)
    }

    /// Parses the remaining words as nodes.
    fn rest(&self, mut words: Words) -> Result<Vec<Node>, String> {
        let mut nodes = Vec::new();
        while let Some(word) = words.next() {
            nodes.extend(set(&word)?);
        }
        words.end()?;
        self.all_known(nodes)
    }

    fn known(&self, text: &str) -> Result<Node, String> {
        let node = node(text)?;
        self.all_known(vec![node]).map(|_| node)
    }

    /// Checks that these nodes exist, and removes duplicates.
    fn all_known(&self, mut nodes: Vec<Node>) -> Result<Vec<Node>, String> {
        let mut seen = SortedSet::new();
        nodes.retain(|node| seen.insert(*node));
        match nodes.iter().find(|node| **node > self.nodes) {
            None => Ok(nodes),
            Some(node) if self.nodes == 0 => {
                Err(format!("there is no node {node}; begin with add-nodes"))
            }
            Some(node) => Err(format!("there is no node {node}; the last is {}", self.nodes)),
        }
    }
}

fn append(command: &mut Command, more: Vec<Option<Change>>) -> Result<(), String> {
    let Command::Change { transition, changes, is_named, .. } = command else { return Ok(()) };
    *is_named = true;
    changes.extend(more.into_iter().flatten());
    if *transition == Transition::Simple && changes.len() > 1 {
        return Err("v1=true allows one change; omit it for several".to_owned());
    }
    if changes.len() > LONGEST_LINE {
        return Err(format!("at most {LONGEST_LINE} changes are made at once"));
    }
    Ok(())
}

fn no_change(word: &str) -> String {
    format!(
        "`{word}` is not a change; write v4 (voter), l4 (learner), w4 (witness), r4 (remove) or u4"
    )
}

/// Parses a line of changes; `None` if some word is not one. A change of node 0 and an update (`u`)
/// have no effect.
pub(super) fn changes(line: &str) -> Option<Vec<Option<Change>>> {
    let change = |word: &str| {
        let digits = word.get(1..)?;
        let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        let slot = Slot::new(digits.parse().ok().filter(|_| is_number)?);
        let change = match word.get(..1)? {
            "v" => Some(Change::AddVoter(slot)),
            "l" => Some(Change::AddLearner(slot)),
            "r" => Some(Change::Remove(slot)),
            "w" => Some(Change::AddWitness(slot)),
            "u" => None,
            _ => return None,
        };
        Some(change.filter(|_| slot.number() > 0))
    };
    line.split_whitespace().map(change).collect()
}
