//! The members of a hybrid group, as a client knows them. It believes only a change that members have signed whom it trusts.

use crate::client::session::Failure;
use crate::config::hybrid::Config;
use crate::group::hybrid::{Present, Search};
use crate::service::Service;
use crate::wire::diagnostics::GENERATION;
use crate::wire::generation::generation_of;
use crate::wire::protocol::Member;
use quorate::codec::Codec;
use quorate::id::{GroupId, NodeId};
use quorate::quorum;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long one node may take for all parts of its proof. Otherwise a liar could make a round last for minutes.
const FETCH: Duration = Duration::from_secs(5);

/// Follows the changes of the members. In each *round* the runtime asks all nodes, one after the other.
#[doc(hidden)]
#[derive(Debug)]
pub struct KnownMembers {
    config: Config,
    search: Search,
    /// How many nodes this round has asked.
    asked: usize,
    /// How long the node that is asked has taken for its answers.
    took: Duration,
    /// The addresses of the nodes that have said in this round that they have this generation or a later one.
    confirmed: BTreeSet<String>,
}

impl KnownMembers {
    /// How long to wait for one node.
    pub const ATTEMPT: Duration = Duration::from_secs(1);
    /// The pause between two rounds, and how long a request waits before the first.
    pub const PAUSE: Duration = Duration::from_millis(250);

    /// Begins with the members in a configuration.
    #[must_use]
    pub fn new(config: Config) -> Self {
        let known = generation_of(GroupId::new(config.node.group.id), config.council.group);
        let search = Search::of_client(&config, known);
        Self { config, search, asked: 0, took: Duration::ZERO, confirmed: BTreeSet::new() }
    }

    /// The configuration with the newest members that are known.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// How often the members have changed.
    #[must_use]
    pub fn generation(&self) -> u32 {
        generation_of(GroupId::new(self.config.node.group.id), self.config.council.group)
    }

    /// Which node to ask next, under which [number](crate::wire::diagnostics::request_under). `None` ends a round.
    pub fn question(&mut self) -> Option<(String, u64)> {
        if self.asked >= self.search.nodes() {
            self.asked = 0;
            return None;
        }
        let (address, number) = self.search.next();
        if self.asked == 0 {
            self.confirmed.clear();
        }
        Some((address.to_owned(), number))
    }

    /// Takes the answer, and how long it has taken. If it proves a change, the round begins anew with the new members.
    pub fn hear<S: Service<Command: Codec>>(&mut self, answer: Option<String>, took: Duration) {
        let (address, number) = self.search.next();
        let present = answer.as_deref().filter(|_| number == GENERATION).and_then(Present::read);
        if present.is_some_and(|it| it.generation >= self.generation()) {
            self.confirmed.insert(address.to_owned());
        }
        self.took = if number == GENERATION { took } else { self.took.saturating_add(took) };
        let found = self.search.hear::<S>(&self.config, answer.filter(|_| self.took < FETCH));
        match found.and_then(|it| it.config::<S>(&self.config).ok()) {
            Some(config) => *self = Self::new(config),
            None => self.asked += usize::from(!self.search.is_fetching()),
        }
    }

    /// The members. The one that is `leader` has that role.
    #[must_use]
    pub fn members(&self, leader: Option<NodeId>) -> Vec<Member> {
        let ids = self.config.node.member_ids();
        let member = |slot: u8| {
            let node = *ids.get(usize::from(slot))?;
            let address = self.config.node.members.iter().find(|it| it.id == node)?.address.clone();
            let role =
                if leader == Some(NodeId::new(node)) { "leader" } else { "voter" }.to_owned();
            Some(Member { node, life: None, slot, address, role, leaves: false })
        };
        let mut all =
            Vec::from_iter(self.config.council.members.iter().filter_map(|it| member(it.slot)));
        all.sort_by_key(|it| it.slot);
        all
    }

    fn confirmations(&self) -> usize {
        self.members(None).iter().filter(|it| self.confirmed.contains(&it.address)).count()
    }

    /// Whether a correct member has said in the last round that these are the members.
    #[must_use]
    pub fn is_confirmed(&self) -> bool {
        self.confirmations() > quorum::liars(self.config.council.members.len())
    }

    /// Whether a quorum has said so. Then no removed member is needed any more.
    pub(super) fn is_settled(&self) -> bool {
        self.confirmations() >= quorum::correct(self.config.council.members.len())
    }

    /// The failure of a request for which too few members have answered.
    #[must_use]
    pub fn no_answer(&self, within: Duration) -> Failure {
        let said = |it: Member| {
            let has = self.confirmed.contains(&it.address);
            (
                it.address,
                if has { "has answered" } else { "has not said who the members are" }.to_owned(),
            )
        };
        Failure::NoAnswer { within, nodes: self.members(None).into_iter().map(said).collect() }
    }
}
