//! Which members take part, and the proof of it.
//!
//! PBFT decides which nodes belong to the group. Each change ends the council and begins the next *generation* of it, with the new
//! members, from the last state of the old one. That state says who they are, or else the configuration file does. A node that
//! finds out about a new generation writes it down and ends with [`MEMBERS_CHANGED`]. Then it is recovered anew.
//!
//! A generation is believed if more trusted members have signed the last checkpoint than may lie. A node trusts the members of its
//! own generation, or those in its file, and then those of each generation that it believes. A generation keeps the earlier ones for
//! that. So a node that joins, or that was away, can get it from any other node ([`Search`]).

mod answers;
mod search;

pub(crate) use answers::Answers;
pub use answers::{Present, present_council};
pub use search::Search;

use super::{Rules, StartError, seating};
use crate::config::council::Config as CouncilConfig;
use crate::config::hybrid::{Config, as_client};
use crate::group::council::{self, Beginning};
use crate::service::Service;
use crate::signing::{Paths, PublicKey, Roll, SignedStable, Verifier, state_digest};
use crate::sorted::SortedMap;
use crate::storage::records::Record;
use crate::wire::generation::group_of;
use answers::PART;
use quorate::__private::certificates::Path;
use quorate::StateMachine as _;
use quorate::codec::Codec;
use quorate::id::{GroupId, Index, Members, NodeId, Slot};
use quorate::limits::Limits;
use quorate::quorum;
use search::PARTS;
use serde::{Deserialize, Serialize};

/// Why a node has stopped that must be started again: the members of its group have changed.
pub const MEMBERS_CHANGED: &str = "the members of the group have changed; start the node again";
/// The most earlier generations that one keeps, and the most that a program without rules 7 reads. A file whose members had all left before
/// the first of them can check none of them.
const EARLIER: usize = 256;
const EARLIER_BEFORE_7: usize = 2 * Members::MOST;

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
        let mut verifier = Verifier::new(roll, scope, &machine);
        verifier.paths = Paths::Always;
        stable.vouches_for(state_digest(state), stable.stable.signers.shared(known).len(), liars)
            && verifier.stable(stable.clone(), true).is_ok()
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

    /// The same in a group that counts from this number.
    pub(crate) fn numbered(self, number: u32) -> Self {
        Self { number, ..self }
    }

    /// Whether its members have founded the group.
    pub(crate) const fn is_first(&self) -> bool {
        self.end.is_none()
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

    /// Whether a signature in it has a path, which programs without rules 7 cannot read.
    fn has_paths(&self) -> bool {
        let ends = self.earlier.iter().chain([self]).flat_map(|it| &it.end);
        ends.flat_map(|it| it.stable.certificate.signatures.iter()).any(|it| Path::of(it).is_some())
    }

    /// What writes this generation down.
    pub(crate) fn record(&self) -> Record {
        Record::Generation(self.number, self.to_bytes())
    }

    /// The generation that follows the one of this council, if that has ended.
    pub(super) fn after<S: Service<Command: Codec>>(
        council: &council::Member<Rules<S>>,
    ) -> Option<Self> {
        let (stable, state) = council.core.last_state()?;
        let charter = council.council().state().charter();
        let members = council.verifier().member_keys();
        let end =
            End { members, stable: council.signer().completed(stable), state: state.to_vec() };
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

    /// Whether this slot is a member, and no other key has taken it.
    pub(super) fn has<S: Service<Command: Codec>>(&self, slot: Slot, key: &PublicKey) -> bool {
        let listed = || Some(self.rules::<S>()?.charter().seats().get(slot.position())?.key);
        self.members.contains(slot) && listed().is_none_or(|it| it == *key.bytes())
    }

    /// Whether a file has the members that signed this at their slots, as far as it has a key there.
    fn has_slots_of(&self, config: &Config) -> bool {
        self.end.iter().flat_map(|it| &it.members).all(|(slot, key)| {
            let table = config.council.members.iter().find(|it| it.slot == slot.number());
            table.and_then(|it| it.key.parse().ok()).is_none_or(|it: PublicKey| it == *key)
        })
    }

    /// The [`since`](quorate::raft::Config::since) of a member that begins in this generation. If its seat may have had another owner, the
    /// changes that both take without a quorum need different actors.
    pub(crate) fn since<S: Service<Command: Codec>>(&self) -> Index {
        let rules = self.rules::<S>().filter(|it| {
            it.rules_number() >= Some(seating::REUSING) && it.charter().seats().is_full()
        });
        rules.map_or(Index::ZERO, |it| it.charter().opening().end.entry.index)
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
    pub(super) fn following<S: Service<Command: Codec>>(mut self, before: &Self) -> Self {
        let mut last = before.clone();
        let mut all = std::mem::take(&mut last.earlier);
        all.extend(last.end.is_some().then_some(last));
        all.extend(self.earlier.drain(..).filter(|it| it.number > before.number));
        all.retain(|it| it.number < self.number);
        self.keeping::<S>(all)
    }

    /// The same generation with the earlier ones of `other` that it lacks, or that a liar has forged. `None` if there are none.
    /// The charter lists the keys of former members too, so a node can check generations from before its time.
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
        let mut all = SortedMap::from_iter(self.earlier.iter().map(|it| (it.number, it.clone())));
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
        Some(self.clone().keeping::<S>(all.into_values().collect())).filter(|it| it != self)
    }

    /// The same generation with the newest of these earlier ones, as far as there is room.
    fn keeping<S: Service<Command: Codec>>(mut self, mut all: Vec<Self>) -> Self {
        let is_new = self.rules::<S>().and_then(|it| it.rules_number()) >= Some(seating::REUSING);
        self.earlier = all.split_off(all.len().saturating_sub(if is_new {
            EARLIER
        } else {
            EARLIER_BEFORE_7
        }));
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

    pub(crate) fn beginning(&self, has_steady_clock: bool) -> Beginning {
        let floor = self.end.as_ref().map(|it| (it.stable.stable.checkpoint, it.state.clone()));
        Beginning { generation: self.number, floor, has_steady_clock }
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
    let ids = config.ids();
    match missing.iter().next().map(|slot| ids.get(slot.position())) {
        None => Ok(council),
        Some(Some(id)) => Err(StartError::Removed(NodeId::new(*id))),
        Some(None) => Err(StartError::Members(missing)),
    }
}
