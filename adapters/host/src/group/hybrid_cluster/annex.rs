//! What the directory holds from rules 7 on: the clients of all groups, the addresses that nodes have left, and the restored groups.
//!
//! A group that is restored begins its next *life*, in four steps of the operator. [`Stage`](Amendment::Stage) brings the first state.
//! [`Restore`](Amendment::Restore) ends the former replicas, [`Open`](Amendment::Open) starts the new ones, and
//! [`Settle`](Amendment::Settle) drops the state.

use super::directory::{Directory, Node, Placement, Response};
use crate::config::hybrid_cluster::CLERK;
use crate::config::{council, hybrid};
use crate::signing::{PublicKey, state_digest};
use quorate::id::{ClientId, Digest, GroupId, Index, Members, Slot};
use quorate::lease::Name;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The most clients, with those that are locked out. It leaves room in each group for those of the files.
pub(crate) const CLIENTS: usize = 2_048;
/// The most bytes of first states that the directory holds at a time.
pub(crate) const STATES: usize = 32 << 20;
/// How many former addresses of a node it remembers.
const FORMER: usize = 16;
/// How many generations each life has.
const GENERATIONS: u32 = 1 << 20;

/// How often a group was restored before this generation. It is below 4,096.
pub(crate) const fn life_of(generation: u32) -> u32 {
    generation / GENERATIONS
}

impl Placement {
    /// The generation with which its present life began.
    pub(crate) const fn first_generation(&self) -> u32 {
        life_of(self.generation) * GENERATIONS
    }

    /// That of its next life. No earlier council of the group has signed under it, or under a later one (K7).
    pub(crate) const fn next_life(&self) -> Option<u32> {
        self.first_generation().checked_add(GENERATIONS)
    }
}

/// How a restored group has begun.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Life {
    /// The digest of the backup, and the position after which the new log begins.
    pub(crate) source: Digest,
    pub(crate) at: Index,
    /// The first state of its council.
    pub(crate) charter: Vec<u8>,
    /// The nodes that may still run a replica of an earlier life.
    pub(crate) former: Members,
}

impl Life {
    /// Whether its replicas may start: no former one can grant a lease beside them (K8).
    pub(crate) const fn is_open(&self) -> bool {
        self.former.is_empty()
    }
}

/// A change of the annex. One that names a generation changes nothing in another life.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Amendment {
    /// A client has this key and this holder. Without a key it is locked out.
    Client(ClientId, Option<PublicKey>, Option<Name>),
    /// A node has these addresses.
    Addresses(Slot, [String; 2]),
    /// The bytes of a first state from this offset on.
    Stage(u32, Vec<u8>),
    /// The group leaves this generation, and begins with the staged state, which has this digest.
    Restore { group: GroupId, generation: u32, founders: Members, state: Digest, life: Life },
    /// The former replicas have ended.
    Open(GroupId, u32),
    /// The group has certified a later state.
    Settle(GroupId, u32),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Annex {
    /// They count instead of those in the files.
    pub(crate) clients: BTreeMap<ClientId, (Option<PublicKey>, Option<Name>)>,
    /// The addresses that the node with each key has left, the newest first.
    pub(crate) left: BTreeMap<PublicKey, Vec<String>>,
    pub(crate) lives: BTreeMap<GroupId, Life>,
    /// The first states of the restored groups that have not settled.
    pub(crate) states: BTreeMap<GroupId, Vec<u8>>,
    pub(crate) staged: Vec<u8>,
}

impl Directory {
    pub(super) fn amend(&mut self, amendment: &Amendment) -> Response {
        self.try_amend(amendment)
            .map_or(Response::Done { changed: 0 }, |()| Response::Done { changed: 1 })
    }

    fn try_amend(&mut self, amendment: &Amendment) -> Option<()> {
        let annex = &mut self.annex;
        match *amendment {
            Amendment::Client(client, key, holder) => {
                let has_room = annex.clients.len() < CLIENTS || annex.clients.contains_key(&client);
                (has_room && ClientId::ZERO < client && client < CLERK).then_some(())?;
                annex.clients.insert(client, (key, holder));
            }
            Amendment::Addresses(slot, ref addresses) => {
                annex.left.retain(|key, _| self.nodes.values().any(|it| it.key == *key));
                let node = self.nodes.get_mut(&slot)?;
                let left = annex.left.entry(node.key).or_default();
                left.splice(..0, std::mem::replace(&mut node.addresses, addresses.clone()));
                left.retain(|it| !addresses.contains(it));
                left.truncate(FORMER);
            }
            Amendment::Stage(offset, ref bytes) => {
                annex.staged.truncate(offset as usize);
                let all = annex.states.values().chain([&annex.staged, bytes]);
                (all.map(Vec::len).sum::<usize>() <= STATES).then_some(())?;
                annex.staged.extend(bytes);
            }
            Amendment::Restore { group, generation, founders, state, ref life } => {
                let before = self.groups.get(&group).filter(|it| it.generation == generation)?;
                let earlier = self.annex.lives.get(&group).map_or(Members::NONE, |it| it.former);
                let former = before.nodes_at(before.seated()).and(earlier);
                (self.may_found(founders) && state_digest(&self.annex.staged) == state)
                    .then_some(())?;
                let next = Placement {
                    generation: before.next_life()?,
                    ..Placement::founded(group, founders)
                };
                self.groups.insert(group, next);
                self.annex.lives.insert(group, Life { former, ..life.clone() });
                self.annex.states.insert(group, std::mem::take(&mut self.annex.staged));
            }
            Amendment::Open(group, generation) | Amendment::Settle(group, generation)
                if life_of(self.groups.get(&group)?.generation) != life_of(generation) =>
            {
                return None;
            }
            Amendment::Open(group, _) => annex.lives.get_mut(&group)?.former = Members::NONE,
            Amendment::Settle(group, _) => drop(annex.states.remove(&group)),
        }
        Some(())
    }

    /// The seats of a group, how it was last restored, and whether that is finished.
    pub(crate) fn about(&self, group: GroupId) -> (Option<&Placement>, Option<&Life>, bool) {
        (
            self.groups.get(&group),
            self.annex.lives.get(&group),
            !self.annex.states.contains_key(&group),
        )
    }

    /// The address of a node that a file gives, unless the node has left it. Then it is the one that is `listed`.
    pub(crate) fn unless_left<'a>(&self, node: &Node, given: &'a str, listed: &'a str) -> &'a str {
        let has_left =
            self.annex.left.get(&node.key).is_some_and(|it| it.iter().any(|it| it == given));
        if has_left { listed } else { given }
    }

    /// Replaces the addresses that nodes have left, in the configuration of the directory.
    pub(crate) fn give_addresses(&self, config: &mut hybrid::Config) {
        for node in self.nodes.values() {
            let first = config.node.members.iter_mut().find(|it| it.id == node.id.number());
            let second =
                config.council.members.iter_mut().find(|it| it.key.parse().ok() == Some(node.key));
            let both = [first.map(|it| &mut it.address), second.map(|it| &mut it.address)];
            for (given, listed) in both.into_iter().zip(&node.addresses) {
                given
                    .into_iter()
                    .for_each(|it| *it = self.unless_left(node, it, listed).to_owned());
            }
        }
    }

    /// Replaces the clients of a file by those that the operator has listed.
    pub(crate) fn give_clients(&self, config: &mut hybrid::Config) {
        let all = &self.annex.clients;
        config.council.clients.retain(|it| !all.contains_key(&ClientId::new(it.id)));
        config.holders.retain(|it| !all.contains_key(&it.0));
        config.of_cluster = all.keys().copied().collect();
        for (client, (key, holder)) in all {
            let table =
                |key: PublicKey| council::Client { id: client.number(), key: key.to_string() };
            config.council.clients.extend(key.map(table));
            config.holders.extend(holder.map(|it| (*client, it)));
        }
    }
}
