//! Asks other nodes for a newer generation, and fetches it.

use super::Generation;
use super::answers::{PART, Present};
use crate::config::hybrid::Config;
use crate::service::Service;
use crate::sorted::SortedMap;
use crate::text::unhex;
use crate::wire::diagnostics;
use quorate::codec::Codec;
use quorate::id::{Members, Slot};
use quorate::quorum;

/// The most parts that a node fetches.
pub(super) const PARTS: u64 = 256;
/// The most nodes that a client asks.
const ASKED: usize = 2 * Members::MOST;

/// Asks the other nodes, one after the other, whether there is a newer generation.
///
/// A node leaves its council for a newer one only if `f + 1` members of the newer one say that they take part in it. At least
/// one of them is correct, and has the entries with which the present epoch began. Before that, a removed member may be the
/// only one that has them, and only the older council is connected to it.
#[derive(Debug)]
pub struct Search {
    /// The nodes, each with its slot if that is known.
    nodes: Vec<(String, Option<Slot>)>,
    /// In which generation each node takes part, as it says.
    said: SortedMap<Slot, u32>,
    /// How many nodes to ask without a pause, because one has spoken of a newer generation.
    hurries: usize,
    /// The newest generation that is known.
    known: Option<u32>,
    /// For a node without one: the newest generation of which it is proved to be no member. It does not fetch that one again.
    outside: Option<u32>,
    seeker: Seeker,
    /// Whether the signatures in a proof may have paths. The node passes its proofs on.
    pub(crate) takes_paths: bool,
    /// The node that is asked, how many parts it has sent, and these parts.
    at: usize,
    parts: u64,
    length: usize,
    bytes: Vec<u8>,
    /// The last newer generation that was proved, and that the node does not enter: it is no member, or too few take part.
    passed: Option<Box<Generation>>,
    /// The length of the last proof of the known generation that the node at each place has sent, and the last such proof.
    compared: SortedMap<usize, usize>,
    copy: Option<Box<Generation>>,
}

/// Who searches.
#[derive(Clone, Copy, Debug)]
enum Seeker {
    Node,
    /// Its file may lack members, so only the charter can say which slot it has.
    Newcomer,
    /// A newcomer that also enters a group whose charter lists no nodes, if its file [suits](Present::suits) the node that is asked, and the proof.
    ByFile {
        suits: bool,
    },
    /// It takes every newer generation that is proved.
    Client,
}

impl Search {
    /// As [`new`](Self::new). It asks the node at this random place first.
    pub(crate) fn beginning_at(config: &Config, known: Option<u32>, place: u64) -> Self {
        let ids = config.ids();
        let slot_of = |id: u64| {
            let place = ids.iter().position(|it| *it == id)?;
            u8::try_from(place).ok().map(Slot::new)
        };
        let others = config.node.members.iter();
        let others = others.filter(|it| it.id != config.node.node.id && !it.address.is_empty());
        let nodes: Vec<_> = others.map(|it| (it.address.clone(), slot_of(it.id))).collect();
        let at = usize::try_from(place).unwrap_or_default();
        let at = at.checked_rem(nodes.len()).unwrap_or(0);
        let (said, bytes) = (SortedMap::new(), Vec::new());
        Self {
            nodes,
            said,
            hurries: 0,
            known,
            outside: None,
            seeker: Seeker::Node,
            takes_paths: false,
            at,
            parts: 0,
            length: 0,
            bytes,
            passed: None,
            compared: SortedMap::new(),
            copy: None,
        }
    }

    /// The search of a client that knows this generation. It asks the node of `config` first.
    pub(crate) fn of_client(config: &Config, known: u32) -> Self {
        let mut search =
            Self { seeker: Seeker::Client, ..Self::beginning_at(config, Some(known), 0) };
        let own = config.node.members.iter().find(|it| it.id == config.node.node.id);
        let own = own.filter(|it| !it.address.is_empty()).map(|it| (it.address.clone(), None));
        search.nodes.splice(..0, own);
        search
    }

    /// The same search for a node that waits until the charter lists it. It asks this node first.
    pub(crate) fn of_newcomer(mut self, address: String) -> Self {
        self.nodes.retain(|it| it.0 != address);
        self.nodes.insert(0, (address, None));
        Self { at: 0, seeker: Seeker::Newcomer, ..self }
    }

    /// The same search of a newcomer, which also asks these nodes, and may have its slot from its file.
    pub(crate) fn by_file(mut self, addresses: Vec<String>) -> Self {
        self.ask_also(addresses);
        Self { at: 0, seeker: Seeker::ByFile { suits: false }, ..self }
    }

    /// At the end of a round: goes on with those of these nodes that it has not asked, as far as there is room.
    pub(crate) fn ask_also(&mut self, addresses: Vec<String>) {
        let asked = self.nodes.len();
        for address in addresses {
            if self.nodes.len() < ASKED && self.nodes.iter().all(|it| it.0 != address) {
                self.nodes.push((address, None));
                self.at = asked;
            }
        }
    }

    /// How many nodes it asks.
    pub(crate) const fn nodes(&self) -> usize {
        self.nodes.len()
    }

    /// The same search among these nodes.
    #[must_use]
    pub fn among(mut self, addresses: Vec<String>) -> Self {
        (self.nodes, self.at) = (addresses.into_iter().map(|it| (it, None)).collect(), 0);
        self
    }

    /// Which node to ask next, under which [number](diagnostics::request_under).
    #[must_use]
    pub fn next(&self) -> (&str, u64) {
        let address = self.nodes.get(self.at).map_or("", |it| &it.0);
        (address, diagnostics::GENERATION.saturating_sub(self.parts))
    }

    /// Whether to ask on at once. Otherwise pause before the next question.
    #[must_use]
    pub const fn is_fetching(&self) -> bool {
        self.parts > 0 || self.hurries > 0
    }

    /// Takes the answer. Returns a newer generation to which this node belongs, once one is found and proved.
    pub fn hear<S: Service<Command: Codec>>(
        &mut self,
        config: &Config,
        answer: Option<String>,
    ) -> Option<Generation> {
        if let (Seeker::ByFile { suits }, 0) = (&mut self.seeker, self.parts) {
            *suits = answer.as_deref().is_some_and(|it| Present::suits(it, config));
        }
        let has_more = answer.is_some_and(|it| self.take(&it));
        if has_more && self.bytes.len() < self.length {
            return None;
        }
        let bytes = std::mem::take(&mut self.bytes);
        let mut found = Generation::from_bytes(&bytes)
            .filter(|it| has_more && (self.takes_paths || !it.has_paths()));
        if let Some(copy) = found.take_if(|it| Some(it.number) == self.known) {
            self.compared.insert(self.at, bytes.len());
            self.copy = Some(Box::new(copy));
        }
        (self.parts, self.length) = (0, 0);
        let has_hurried = self.hurries > 0;
        self.hurries = self.hurries.saturating_sub(1);
        self.at = self.at.saturating_add(1).checked_rem(self.nodes.len()).unwrap_or(0);
        let found = found.filter(|it| Some(it.number) > self.known.or(self.outside))?;
        let found = found.proved::<S>(config, self.known)?;
        let needs_seats = match self.seeker {
            Seeker::Client => return Some(found),
            Seeker::Node => false,
            Seeker::Newcomer => true,
            Seeker::ByFile { suits } => !suits || !found.has_slots_of(config),
        };
        if needs_seats && found.rules::<S>()?.charter().seats().is_empty() {
            return None;
        }
        // If the file lacks a member, the node says so when it starts.
        let next = found.config::<S>(config).ok();
        if !found.members.contains(next.as_ref().unwrap_or(config).council.me) {
            if self.known.is_none() {
                // The node that a newcomer asks may leave before it is added.
                next.iter().for_each(|it| self.meet(it));
                self.outside = Some(found.number);
            }
            self.passed = Some(Box::new(found));
            return None;
        }
        next.iter().for_each(|it| self.meet(it));
        if self.known.is_none() || self.is_confirmed(&found) {
            return Some(found);
        }
        // A pause follows each round, because the others may be down for long.
        if !has_hurried {
            self.hurries = self.nodes.len();
        }
        self.passed = Some(Box::new(found));
        None
    }

    /// A newer generation that is proved, and that [`hear`](Self::hear) has not returned.
    pub(crate) const fn take_passed(&mut self) -> Option<Box<Generation>> {
        self.passed.take()
    }

    /// What another node has sent as its proof of the known generation. Nothing in it is checked.
    pub(crate) const fn take_copy(&mut self) -> Option<Box<Generation>> {
        self.copy.take()
    }

    /// Asks the members of a generation too. Those that this node has known may all have left.
    fn meet(&mut self, config: &Config) {
        let ids = config.ids();
        for slot in config.council.members.iter().map(|it| Slot::new(it.slot)) {
            let id = ids.get(slot.position());
            let Some(node) = config.node.members.iter().find(|it| Some(&it.id) == id) else {
                continue;
            };
            let entry = (node.address.clone(), Some(slot));
            if slot != config.council.me && !self.nodes.contains(&entry) {
                // The file has given this slot to a node that the group never had.
                self.nodes.iter_mut().for_each(|it| it.1 = it.1.filter(|it| *it != slot));
                self.said.remove(&slot);
                match self.nodes.iter_mut().find(|it| it.0 == entry.0) {
                    Some(known) => *known = entry,
                    None => self.nodes.push(entry),
                }
            }
        }
    }

    /// Whether enough members of a generation say that they take part in it.
    fn is_confirmed(&self, found: &Generation) -> bool {
        let is_there = |it: &(&Slot, &u32)| found.members.contains(*it.0) && *it.1 >= found.number;
        self.said.iter().filter(is_there).count() > quorum::liars(found.members.len())
    }

    /// Takes a part. Returns whether it was the expected one.
    pub(super) fn take(&mut self, answer: &str) -> bool {
        if self.parts == 0 {
            let Some(present) = Present::read(answer) else { return false };
            if let Some((_, Some(slot))) = self.nodes.get(self.at) {
                self.said.insert(*slot, present.generation);
            }
            (self.parts, self.length) = (1, present.length);
            let is_newer =
                self.known.or(self.outside).is_none_or(|known| present.generation > known);
            // The node from which this one has its proof may have left earlier generations out.
            let may_repair = matches!(self.seeker, Seeker::Node)
                && present.generation > 1
                && self.known == Some(present.generation)
                && self.compared.get(&self.at) != Some(&self.length);
            return (is_newer || may_repair)
                && self.length > 0
                && self.length.div_ceil(PART) as u64 <= PARTS;
        }
        let Some(part) = unhex(answer) else { return false };
        let expected = PART.min(self.length.saturating_sub(self.bytes.len()));
        self.parts = self.parts.saturating_add(1);
        self.bytes.extend_from_slice(&part);
        part.len() == expected
    }
}
