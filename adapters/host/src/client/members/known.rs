//! The members of a hybrid group, as a client knows them. It believes only a change that members have signed whom it trusts.

use crate::client::session::{Failure, KnownGroup};
use crate::config::hybrid::Config;
use crate::group::hybrid::waiting::Pending;
use crate::group::hybrid::{Present, Search, council_of};
use crate::service::Service;
use crate::sorted::{SortedMap, SortedSet};
use crate::wire::diagnostics::GENERATION;
use crate::wire::generation::generation_of;
use crate::wire::protocol::Member;
use quorate::codec::Codec;
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::quorum;
use std::time::Duration;

/// How long one node may take for all parts of its proof. Otherwise a liar could make a round last for minutes.
pub const FETCH: Duration = Duration::from_secs(5);

/// Follows the changes of the members. In each *round* the runtime asks all nodes, one after the other.
#[doc(hidden)]
#[derive(Debug)]
pub struct KnownMembers {
    /// The members whose signatures prove a change.
    trusted: Config,
    /// The same without nodes that wait to be added, if the members have never changed and the configuration has such nodes.
    founders: Option<Config>,
    search: Search,
    /// How many nodes this round has asked.
    asked: usize,
    /// How long the node that is asked has taken for its answers.
    took: Duration,
    /// The addresses of the nodes that have said in this round that they have this generation, with the members that they named.
    said: SortedMap<String, Said>,
    /// What the other clients of the same handle know.
    shared: KnownGroup,
}

/// The members that a node has named, and their ids if one differs from that in the configuration.
#[derive(Debug)]
struct Said {
    members: Members,
    other_ids: Option<Vec<u64>>,
    /// The whole answer.
    words: String,
}

fn slots_of(config: &Config) -> Members {
    config.council.members.iter().map(|it| Slot::new(it.slot)).collect()
}

impl KnownMembers {
    /// How long to wait for each step of one node.
    pub const ATTEMPT: Duration = Duration::from_secs(1);
    /// The pause between two rounds, and how long a request waits before the first.
    pub const PAUSE: Duration = Duration::from_millis(250);

    /// Begins with the members in a configuration.
    #[must_use]
    pub fn new(config: Config) -> Self {
        let known = generation_of(GroupId::new(config.node.group.id), config.council.group);
        let search = Search::of_client(&config, known);
        let (took, said) = (Duration::ZERO, SortedMap::new());
        Self {
            trusted: config,
            founders: None,
            search,
            asked: 0,
            took,
            said,
            shared: KnownGroup::default(),
        }
    }

    /// Exchanges the changes that it finds with the other clients that have this value. If too few members answer, it also asks the
    /// nodes that those clients know. So a handle goes on when all members in its configuration have left.
    #[must_use]
    pub fn sharing(self, shared: KnownGroup) -> Self {
        Self { shared, ..self }
    }

    /// Begins anew with the newest members that the other clients have found.
    pub(crate) fn catch_up(&mut self) -> bool {
        let newer = self.shared.proved_after(self.generation());
        newer.map(|it| *self = Self::new(it).sharing(self.shared.clone())).is_some()
    }

    /// The configuration with the newest members that are known.
    #[must_use]
    pub fn config(&self) -> &Config {
        self.founders.as_ref().unwrap_or(&self.trusted)
    }

    /// How often the members have changed.
    #[must_use]
    pub fn generation(&self) -> u32 {
        generation_of(GroupId::new(self.trusted.node.group.id), self.trusted.council.group)
    }

    /// Which node to ask next, under which [number](crate::wire::diagnostics::request_under). `None` ends a round.
    pub fn question(&mut self) -> Option<(String, u64)> {
        if self.asked >= self.search.nodes() && !self.is_confirmed() {
            self.search.ask_also(self.shared.addresses_after(&[]));
        }
        if self.asked >= self.search.nodes() {
            self.asked = 0;
            return None;
        }
        let (address, number) = self.search.next();
        if self.asked == 0 {
            self.said.clear();
        }
        Some((address.to_owned(), number))
    }

    /// Takes the answer, and how long it has taken. If it proves a change, the round begins anew with the new members.
    pub fn hear<S: Service<Command: Codec>>(&mut self, answer: Option<String>, took: Duration) {
        if self.catch_up() {
            return;
        }
        let (address, number) = self.search.next();
        // A liar can name any number of other addresses.
        let counts = number == GENERATION
            && self.trusted.node.members.iter().any(|it| it.address == address);
        let present = answer.as_deref().filter(|_| counts).and_then(Present::read);
        if let Some(present) = present.filter(|it| it.generation == self.generation()) {
            let named = Vec::from_iter(answer.iter().flat_map(|it| Present::ids_in(it)));
            let ids = self.trusted.ids();
            let differs = named.iter().any(|(slot, id)| {
                present.members.contains(*slot) && ids.get(slot.position()) != Some(id)
            });
            let other_ids = differs.then(|| named.into_iter().map(|it| it.1).collect());
            let members = present.members;
            let words = answer.clone().unwrap_or_default();
            self.said.insert(address.to_owned(), Said { members, other_ids, words });
            self.note_founders(present.members);
        }
        self.took = if number == GENERATION { took } else { self.took.saturating_add(took) };
        let found = self.search.hear::<S>(&self.trusted, answer.filter(|_| self.took < FETCH));
        match found.and_then(|it| it.config::<S>(&self.trusted).ok()) {
            Some(config) => {
                *self = Self::new(config).sharing(self.shared.clone());
                self.shared.note_proved(self.generation(), &self.trusted);
            }
            None => self.asked += usize::from(!self.search.is_fetching()),
        }
    }

    /// Takes these as the founders, if a correct node has named them. No signature says who they are.
    fn note_founders(&mut self, members: Members) {
        let (all, said) = (slots_of(&self.trusted), self.said.values());
        if self.generation() == 0
            && members != slots_of(self.config())
            && members.minus(all).is_empty()
            && said.filter(|it| it.members == members).count() > quorum::liars(all.len())
            && let Ok(council) = council_of(&self.trusted, 0, members)
        {
            self.founders = Some(Config { council, ..self.trusted.clone() });
        }
    }

    /// The members. The one that is `leader` has that role.
    #[must_use]
    pub fn members(&self, leader: Option<NodeId>) -> Vec<Member> {
        let (config, ids) = (self.config(), self.trusted.ids());
        let member = |slot: u8| {
            let node = *ids.get(usize::from(slot))?;
            let address = config.node.members.iter().find(|it| it.id == node)?.address.clone();
            let role =
                if leader == Some(NodeId::new(node)) { "leader" } else { "voter" }.to_owned();
            Some(Member { node, life: None, slot, address, role, leaves: false })
        };
        let mut all =
            Vec::from_iter(config.council.members.iter().filter_map(|it| member(it.slot)));
        all.sort_by_key(|it| it.slot);
        all
    }

    /// Their slots.
    pub(super) fn slots(&self) -> Members {
        self.members(None).iter().map(|it| Slot::new(it.slot)).collect()
    }

    /// Whether this member has said in the last round that these are the members.
    pub(crate) fn has_confirmed(&self, member: &Member) -> bool {
        self.confirmation_of(member).is_some()
    }

    /// The answer with which it has said so.
    pub(super) fn confirmation_of(&self, member: &Member) -> Option<&str> {
        let is_same = |it: &&Said| it.members == slots_of(self.config()) && it.other_ids.is_none();
        self.said.get(&member.address).filter(is_same).map(|it| it.words.as_str())
    }

    /// The ids of the members, if a correct one has named others than the configuration has. No signature covers them until the
    /// first change lists them, and a member that finds itself under another id cannot go on.
    pub(super) fn other_ids(&self) -> Option<&[u64]> {
        let all = || self.said.values().filter_map(|it| it.other_ids.as_deref());
        let liars = quorum::liars(self.config().council.members.len());
        all().find(|ids| all().filter(|it| it == ids).count() > liars)
    }

    /// The nodes that a correct member has named as pending in the last round. `None` unless one has said that the group has rules 8.
    pub(crate) fn pending(&self) -> Option<Vec<Pending>> {
        let members = self.members(None);
        let named = |it| self.confirmation_of(it).and_then(Pending::named_in);
        let lists = Vec::from_iter(members.iter().filter_map(named));
        let liars = quorum::liars(members.len());
        let mut all = Vec::new();
        for it in lists.iter().flatten() {
            if !all.contains(it) && lists.iter().filter(|list| list.contains(it)).count() > liars {
                all.push(it.clone());
            }
        }
        all.retain(|it| members.iter().all(|member| member.node != it.node.number()));
        (lists.len() > liars).then_some(all)
    }

    /// A successor may have the address of its predecessor, and its answer counts once.
    fn confirmations(&self) -> usize {
        let confirming = self.members(None).into_iter().filter(|it| self.has_confirmed(it));
        SortedSet::from_iter(confirming.map(|it| it.address)).len()
    }

    /// Whether a correct member has said in the last round that these are the members.
    #[must_use]
    pub fn is_confirmed(&self) -> bool {
        self.confirmations() > quorum::liars(self.config().council.members.len())
    }

    /// Whether a quorum has said so. Then no removed member is needed any more.
    pub(super) fn is_settled(&self) -> bool {
        self.confirmations() >= quorum::correct(self.config().council.members.len())
    }

    /// The failure of a request for which too few members have answered.
    #[must_use]
    pub fn no_answer(&self, within: Duration) -> Failure {
        let said = |it: Member| {
            let what = match self.said.contains_key(&it.address) {
                _ if self.has_confirmed(&it) => "has answered",
                true => "has named other members than this configuration has",
                false => "has not said who the members are, or has not proved it",
            };
            (it.address, what.to_owned())
        };
        let mut nodes = Vec::from_iter(self.members(None).into_iter().map(said));
        if self.said.is_empty() {
            nodes.push((
                "the configuration".to_owned(),
                "must list the present members, if these have all left".to_owned(),
            ));
        }
        Failure::NoAnswer { within, nodes }
    }
}
