//! Which members take part, and the proof of it.
//!
//! PBFT decides which nodes belong to the group. Each change ends the council and begins the next *generation* of it, with the new
//! members, from the last state of the old one. That state says who they are, or else the configuration file does. A node that
//! finds out about a new generation writes it down and ends with [`MEMBERS_CHANGED`]. Then it is recovered anew.
//!
//! A generation is believed if more trusted members have signed the last checkpoint than may lie. A node trusts the members of its
//! own generation, or those in its file, and then those of each generation that it believes. A generation keeps the earlier ones for
//! that. So a node that joins, or that was away, can get it from any other node ([`Search`]).

use super::{Rules, StartError, seating};
use crate::config::council::Config as CouncilConfig;
use crate::config::hybrid::{Config, as_client};
use crate::group::council::{self, Beginning};
use crate::service::Service;
use crate::signing::{PublicKey, Roll, SignedStable, Verifier, state_digest};
use crate::storage::records::Record;
use crate::text::{hex, unhex};
use crate::wire::diagnostics;
use crate::wire::generation::group_of;
use quorate::codec::Codec;
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::limits::Limits;
use quorate::quorum;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Why a node has stopped that must be started again: the members of its group have changed.
pub const MEMBERS_CHANGED: &str = "the members of the group have changed; start the node again";

/// How many bytes of a generation one answer contains.
const PART: usize = 64 << 10;
/// The most parts that a node fetches.
const PARTS: u64 = 256;
/// The most earlier generations that one keeps. A group that lists its members has fewer.
const EARLIER: usize = 2 * Members::MOST;
/// The most nodes that a client asks.
const ASKED: usize = 2 * Members::MOST;

/// The members that take part.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Generation {
    number: u32,
    members: Members,
    /// None for the members that founded the group.
    end: Option<End>,
    /// The generations that lead to this one, the oldest first.
    #[serde(skip)]
    earlier: Vec<Self>,
}

/// A state of a council with its signatures. In a generation it is the end of the council before.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct End {
    pub(super) members: Vec<(Slot, PublicKey)>,
    pub(super) stable: SignedStable,
    pub(super) state: Vec<u8>,
}

/// The keys of the members in a configuration, and how many of them may lie.
pub(super) fn trusted_in(config: &Config) -> (Vec<PublicKey>, usize) {
    let members = &config.council.members;
    (members.iter().filter_map(|it| it.key.parse().ok()).collect(), quorum::liars(members.len()))
}

impl End {
    /// Whether more than `liars` of these keys have signed the state, in the council of this number.
    pub(super) fn is_signed_by(&self, council: GroupId, keys: &[PublicKey], liars: usize) -> bool {
        let Self { members, stable, state } = self;
        // A signature covers the slots of all members, so the key alone says who has signed.
        let known: Members =
            members.iter().filter(|it| keys.contains(&it.1)).map(|it| it.0).collect();
        let Ok(roll) = Roll::new(members) else { return false };
        let (machine, scope) = (
            quorate::pbft::Config::lan(Slot::new(0), roll.members(), 0),
            roll.scope(council, 1, 0),
        );
        stable.stable.signers.shared(known).len() > liars
            && Verifier::new(roll, scope, &machine).stable(stable.clone(), true).is_ok()
            && state_digest(state) == stable.stable.checkpoint.state
    }

    /// The charter in the state.
    pub(super) fn rules<S: Service<Command: Codec>>(&self, members: Members) -> Option<Rules<S>> {
        council::state_in(
            self.stable.stable.checkpoint,
            &self.state,
            Rules::<S>::new(members, &Limits::default()),
        )
    }
}

impl Generation {
    /// The first generation: all members in the file.
    pub(crate) fn first(config: &Config) -> Self {
        let members = config.council.members.iter().map(|it| Slot::new(it.slot)).collect();
        Self { number: 0, members, end: None, earlier: Vec::new() }
    }

    /// How often the members have changed.
    #[must_use]
    pub const fn number(&self) -> u32 {
        self.number
    }

    /// The members.
    #[must_use]
    pub const fn members(&self) -> Members {
        self.members
    }

    /// What writes this generation down.
    pub(crate) fn record(&self) -> Record {
        Record::Generation(self.number, self.to_bytes())
    }

    /// The generation that follows the one of this council, if that has ended.
    pub(super) fn after<S: Service<Command: Codec>>(
        council: &council::Member<Rules<S>>,
    ) -> Option<Self> {
        let (stable, state) = council.last_state()?;
        let charter = council.council().state().charter();
        let members = council.verifier().member_keys();
        let end = End { members, stable: stable.clone(), state: state.to_vec() };
        let (number, members) = (charter.generation(), charter.members());
        Some(Self { number, members, end: Some(end), earlier: Vec::new() })
    }

    /// Whether correct members have signed this, by the keys in the node's file or by those of the generations between.
    #[must_use]
    pub fn is_proved<S: Service<Command: Codec>>(&self, config: &Config) -> bool {
        self.clone().proved::<S>(config, None).is_some()
    }

    /// This generation with those earlier ones that prove it, if it is proved. `known` is the generation of `config`. A node
    /// without one also keeps those before the first that it can check, for nodes that trust earlier members.
    pub(super) fn proved<S: Service<Command: Codec>>(
        mut self,
        config: &Config,
        known: Option<u32>,
    ) -> Option<Self> {
        let (mut trusted, mut last) = (None, known.unwrap_or(0));
        for link in std::mem::take(&mut self.earlier) {
            if !(last.saturating_add(1)..self.number).contains(&link.number) {
                continue;
            }
            if link.is_signed::<S>(trusted.as_ref().unwrap_or(config))
                && let Ok(next) = link.config::<S>(trusted.as_ref().unwrap_or(config))
            {
                trusted = Some(next);
            } else if known.is_some() || trusted.is_some() {
                continue;
            }
            last = link.number;
            self.earlier.push(link);
        }
        let is_signed = trusted.iter().chain([config]).any(|it| self.is_signed::<S>(it));
        is_signed.then_some(self)
    }

    /// Whether more of the members in `config` have signed this than may lie.
    fn is_signed<S: Service<Command: Codec>>(&self, config: &Config) -> bool {
        let (keys, liars) = trusted_in(config);
        self.is_signed_by::<S>(GroupId::new(config.node.group.id), &keys, liars)
    }

    /// Whether more than `liars` of these keys have signed this.
    fn is_signed_by<S: Service<Command: Codec>>(
        &self,
        group: GroupId,
        keys: &[PublicKey],
        liars: usize,
    ) -> bool {
        let Some((end, before)) = self.end.as_ref().zip(self.number.checked_sub(1)) else {
            return false;
        };
        end.is_signed_by(group_of(group, before), keys, liars)
            && self.rules::<S>().is_some_and(|it| {
                (it.charter().generation(), it.charter().members()) == (self.number, self.members)
            })
    }

    /// The state with which the council of this generation begins.
    fn rules<S: Service<Command: Codec>>(&self) -> Option<Rules<S>> {
        self.end.as_ref()?.rules(self.members)
    }

    /// The configuration in this generation, from that of a file or of an earlier generation.
    pub(crate) fn config<S: Service<Command: Codec>>(
        &self,
        config: &Config,
    ) -> Result<Config, StartError> {
        let rules = self.rules::<S>();
        let seats = rules.as_ref().map_or(&[][..], |it| it.charter().seats());
        seating::config_in(config, (self.number, self.members), seats)
    }

    /// The bytes on the disk and on the wire. The earlier generations follow this one, where older programs do not look.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        // Encoding into memory cannot fail.
        let bytes = match self.earlier.as_slice() {
            [] => postcard::to_stdvec(self),
            earlier => postcard::to_stdvec(&(self, earlier)),
        };
        bytes.unwrap_or_default()
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (mut it, rest) = postcard::take_from_bytes::<Self>(bytes).ok()?;
        if !rest.is_empty() {
            let (count, mut rest) = postcard::take_from_bytes::<usize>(rest).ok()?;
            for _ in 0..Some(count).filter(|it| *it <= EARLIER)? {
                let link;
                (link, rest) = postcard::take_from_bytes(rest).ok()?;
                it.earlier.push(link);
            }
        }
        Some(it)
    }

    /// The same generation, which also keeps `before` and what that keeps, as far as there is room.
    pub(super) fn following(mut self, before: &Self) -> Self {
        let mut last = before.clone();
        let mut all = std::mem::take(&mut last.earlier);
        all.extend(last.end.is_some().then_some(last));
        all.extend(self.earlier.drain(..).filter(|it| it.number > before.number));
        all.retain(|it| it.number < self.number);
        self.keeping(all)
    }

    /// The same generation with the earlier ones of `other` that it lacks, or that a liar has forged. `None` if there are none.
    /// The charter lists the keys of all nodes that were ever members, so a node can check generations from before its time.
    pub(super) fn repaired<S: Service<Command: Codec>>(
        &self,
        group: GroupId,
        other: Self,
    ) -> Option<Self> {
        let keys = Vec::from_iter(
            self.rules::<S>()?.charter().seats().iter().map(|it| PublicKey::new(it.key)),
        );
        let is_genuine = |link: &Self| {
            let signers = link.end.as_ref().map_or(&[][..], |it| &it.members);
            let liars = quorum::liars(signers.len().max(self.members.len()));
            signers.iter().all(|it| keys.contains(&it.1))
                && link.is_signed_by::<S>(group, &keys, liars)
        };
        let mut all = BTreeMap::from_iter(self.earlier.iter().map(|it| (it.number, it.clone())));
        // A small council has fewer signers than a later one has liars. Then the members with which it has ended must vouch for it.
        let mut next = self;
        let mut good = Vec::new();
        for link in other.earlier.iter().rev().filter(|it| it.number < self.number) {
            let members = Vec::from_iter(next.end.iter().flat_map(|it| &it.members).map(|it| it.1));
            let is_vouched = |it: &Self| {
                it.number.checked_add(1) == Some(next.number)
                    && it.is_signed_by::<S>(group, &members, quorum::liars(members.len()))
            };
            let held = self.earlier.iter().find(|it| it.number == link.number);
            let found = held.into_iter().chain([link]).find(|it| is_genuine(it) || is_vouched(it));
            next = found.unwrap_or(next);
            good.extend(found);
        }
        all.extend(good.into_iter().map(|it| (it.number, it.clone())));
        Some(self.clone().keeping(all.into_values().collect())).filter(|it| it != self)
    }

    /// The same generation with the newest of these earlier ones, as far as there is room.
    fn keeping(mut self, mut all: Vec<Self>) -> Self {
        self.earlier = all.split_off(all.len().saturating_sub(EARLIER));
        while !self.earlier.is_empty() && self.to_bytes().len().div_ceil(PART) as u64 > PARTS {
            self.earlier.remove(0);
        }
        self
    }

    /// The packets by which a member of the council before learns how that has ended.
    pub(super) fn end_of_council(&self) -> Vec<council::Packet> {
        let Some(End { stable, state, .. }) = self.end.clone() else { return Vec::new() };
        let state = council::Packet::State(stable.stable.checkpoint, state);
        vec![council::Packet::Stable(stable), state]
    }

    pub(crate) fn beginning(&self) -> Beginning {
        let floor = self.end.as_ref().map(|it| (it.stable.stable.checkpoint, it.state.clone()));
        Beginning { generation: self.number, floor }
    }
}

/// The configuration of the council with these members, which is the one after so many others.
///
/// # Errors
/// [`StartError::Members`] if the file lacks a member, and [`StartError::Removed`] if it lacks the key of a removed one.
pub fn council_of(
    config: &Config,
    number: u32,
    members: Members,
) -> Result<CouncilConfig, StartError> {
    let mut council = config.council.clone();
    council.group = group_of(council.group, number);
    council.members.retain(|it| members.contains(Slot::new(it.slot)));
    let mut missing = members.minus(council.members.iter().map(|it| Slot::new(it.slot)).collect());
    for member in &config.removed {
        let slot = Slot::new(member.slot);
        if missing.contains(slot) {
            missing = missing.without(slot);
            council.clients.push(as_client(member));
            council.members.push(member.clone());
        }
    }
    let ids = config.node.member_ids();
    match missing.iter().next().map(|slot| ids.get(slot.position())) {
        None => Ok(council),
        Some(Some(id)) => Err(StartError::Removed(NodeId::new(*id))),
        Some(None) => Err(StartError::Members(missing)),
    }
}

/// The configuration of the council as it is now, from what nodes have answered under [`diagnostics::GENERATION`]. None if fewer
/// of them say the same than one correct node needs.
#[must_use]
pub fn present_council(config: &Config, answers: &[Present]) -> Option<CouncilConfig> {
    let most = quorum::liars(config.council.members.len());
    let is_sure = |it: &&Present| {
        let same =
            |other: &&Present| (other.generation, other.members) == (it.generation, it.members);
        answers.iter().filter(same).count() > most
    };
    let newest = answers.iter().filter(is_sure).max()?;
    council_of(config, newest.generation, newest.members).ok()
}

/// What a node says of the present members: how often they have changed, and who they are.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub struct Present {
    /// How often the members have changed.
    pub generation: u32,
    /// The members.
    pub members: Members,
    /// The length of the proof.
    length: usize,
}

impl Present {
    /// Reads the answer to a request under the number [`diagnostics::GENERATION`].
    #[must_use]
    pub fn read(answer: &str) -> Option<Self> {
        let mut words = answer.split(' ');
        let generation = words.next()?.parse().ok()?;
        let members = Members::from_bits(words.next()?.parse().ok()?);
        Some(Self { generation, members, length: words.next()?.parse().ok()? })
    }

    /// The slots and ids of the members, as the node that gives the same answer has them. Older programs name none.
    pub(crate) fn ids_in(answer: &str) -> impl Iterator<Item = (Slot, u64)> {
        answer.split(' ').skip(3).take(Members::MOST).filter_map(|word| {
            let (slot, id) = word.split_once(':')?;
            Some((Slot::new(slot.parse().ok()?), id.parse().ok()?))
        })
    }
}

/// What a node answers to others that ask for the generation: first its number and length, then its parts.
pub(super) struct Answers {
    number: u32,
    members: Members,
    bytes: Vec<u8>,
    /// The words for [`Present::ids_in`].
    ids: Vec<String>,
}

impl Answers {
    /// `nodes` has the id at each slot.
    pub(super) fn new(generation: &Generation, nodes: &[u64]) -> Self {
        let word = |slot: Slot| Some(format!("{}:{}", slot.number(), nodes.get(slot.position())?));
        let (bytes, ids) =
            (generation.to_bytes(), generation.members.iter().filter_map(word).collect());
        Self { number: generation.number, members: generation.members, bytes, ids }
    }

    /// Answers with another generation. No slot changes its id.
    pub(super) fn replace(&mut self, generation: &Generation) {
        (self.number, self.members, self.bytes) =
            (generation.number, generation.members, generation.to_bytes());
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn answer(&self, request: u64) -> Option<String> {
        match diagnostics::GENERATION.checked_sub(request)? {
            0 => Some(format!(
                "{} {} {} {}",
                self.number,
                self.members.bits(),
                self.bytes.len(),
                self.ids.join(" ")
            )),
            nth => {
                let part = self.bytes.chunks(PART).nth(usize::try_from(nth).ok()?.checked_sub(1)?);
                part.map(hex)
            }
        }
    }
}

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
    said: BTreeMap<Slot, u32>,
    /// How many nodes to ask without a pause, because one has spoken of a newer generation.
    hurries: usize,
    /// The newest generation that is known.
    known: Option<u32>,
    seeker: Seeker,
    /// The node that is asked, how many parts it has sent, and these parts.
    at: usize,
    parts: u64,
    length: usize,
    bytes: Vec<u8>,
    /// The last newer generation that was proved, and that the node does not enter: it is no member, or too few take part.
    passed: Option<Box<Generation>>,
    /// The length of the last proof of the known generation that the node at each place has sent, and the last such proof.
    compared: BTreeMap<usize, usize>,
    copy: Option<Box<Generation>>,
}

/// Who searches.
#[derive(Clone, Copy, Debug)]
enum Seeker {
    Node,
    /// Its file may lack members, so only the charter can say which slot it has.
    Newcomer,
    /// It takes every newer generation that is proved.
    Client,
}

impl Search {
    /// As [`new`](Self::new). It asks the node at this random place first.
    pub(crate) fn beginning_at(config: &Config, known: Option<u32>, place: u64) -> Self {
        let ids = config.node.member_ids();
        let slot_of = |id: u64| {
            let place = ids.iter().position(|it| *it == id)?;
            u8::try_from(place).ok().map(Slot::new)
        };
        let others = config.node.members.iter();
        let others = others.filter(|it| it.id != config.node.node.id && !it.address.is_empty());
        let nodes: Vec<_> = others.map(|it| (it.address.clone(), slot_of(it.id))).collect();
        let at = usize::try_from(place).unwrap_or_default();
        let at = at.checked_rem(nodes.len()).unwrap_or(0);
        let (said, bytes) = (BTreeMap::new(), Vec::new());
        Self {
            nodes,
            said,
            hurries: 0,
            known,
            seeker: Seeker::Node,
            at,
            parts: 0,
            length: 0,
            bytes,
            passed: None,
            compared: BTreeMap::new(),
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
        let has_more = answer.is_some_and(|it| self.take(&it));
        if has_more && self.bytes.len() < self.length {
            return None;
        }
        let bytes = std::mem::take(&mut self.bytes);
        let mut found = Generation::from_bytes(&bytes).filter(|_| has_more);
        if let Some(copy) = found.take_if(|it| Some(it.number) == self.known) {
            self.compared.insert(self.at, bytes.len());
            self.copy = Some(Box::new(copy));
        }
        (self.parts, self.length) = (0, 0);
        let has_hurried = self.hurries > 0;
        self.hurries = self.hurries.saturating_sub(1);
        self.at = self.at.saturating_add(1).checked_rem(self.nodes.len()).unwrap_or(0);
        let found = found.filter(|it| self.known.is_none_or(|known| it.number > known))?;
        let found = found.proved::<S>(config, self.known)?;
        match self.seeker {
            Seeker::Client => return Some(found),
            Seeker::Newcomer if found.rules::<S>()?.charter().seats().is_empty() => return None,
            Seeker::Node | Seeker::Newcomer => {}
        }
        // If the file lacks a member, the node says so when it starts.
        let next = found.config::<S>(config).ok();
        if !found.members.contains(next.as_ref().unwrap_or(config).council.me) {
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
        let ids = config.node.member_ids();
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
                self.nodes.push(entry);
            }
        }
    }

    /// Whether enough members of a generation say that they take part in it.
    fn is_confirmed(&self, found: &Generation) -> bool {
        let is_there = |it: &(&Slot, &u32)| found.members.contains(*it.0) && *it.1 >= found.number;
        self.said.iter().filter(is_there).count() > quorum::liars(found.members.len())
    }

    /// Takes a part. Returns whether it was the expected one.
    fn take(&mut self, answer: &str) -> bool {
        if self.parts == 0 {
            let Some(present) = Present::read(answer) else { return false };
            if let Some((_, Some(slot))) = self.nodes.get(self.at) {
                self.said.insert(*slot, present.generation);
            }
            (self.parts, self.length) = (1, present.length);
            let is_newer = self.known.is_none_or(|known| present.generation > known);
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
