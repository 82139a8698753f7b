//! How a node with many groups raises the [rules number](crate::service::rules): first that of the directory, then those of the
//! groups that it leads.

use super::Io;
use super::directory::{DIRECTORY, Directory};
use super::driver::Driver;
use super::state::{OneOf, State};
use super::view::View;
use super::wire::encode_beside;
use crate::group::agreement::{self, Agreement, Group, Message};
use crate::observer::rules_line;
use crate::service::Service;
use crate::service::rules::{Edition, Policy, raise_command, raise_requests};
use crate::sorted::SortedSet;
use quorate::StateMachine as _;
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::node::Node;
use quorate::replica;
use quorate::rules::RulesNumber;
use quorate::time::{Instant, Span};

/// The number that every cluster with a map has. Only the replicas of the directory know whether it has a higher one.
pub(super) const OF_A_MAP: RulesNumber =
    RulesNumber::new(super::map::RULES).expect("this program knows them");

/// These rules change only the directory, and programs that know no later ones leave the groups at [`OF_A_MAP`]. So do all others, or they would
/// raise groups while a node keeps its rules.
const OF_THE_DIRECTORY: RulesNumber =
    RulesNumber::new(super::refounding::RULES).expect("this program knows them");

/// How many groups a node raises at once, and the pause before the next ones. Each raise wakes a group that may be idle.
const AT_ONCE: usize = 64;
const PAUSE: Span = Span::millis(20);

/// What a node keeps for that.
pub(crate) struct Raising {
    pub(super) agreement: Agreement,
    /// The slot and the policy with which this node has started.
    pub(super) start: (Slot, Policy),
    /// The groups that this node may lead and whose number may be lower than that of the directory.
    behind: SortedSet<GroupId>,
    next_at: Instant,
    /// What the agreement has last been told: the version of the membership, and whether this node has a replica of the directory.
    basis: Option<(u64, bool)>,
}

impl Raising {
    /// A host that makes its own handshakes cannot follow a map, so it agrees only to the rules before.
    pub(crate) fn new(me: Slot, policy: Policy, is_server: bool) -> Self {
        let most = RulesNumber::new(super::map::RULES - 1).filter(|_| !is_server);
        let agreement = Agreement::new(me, policy).up_to(most.unwrap_or(RulesNumber::NEWEST));
        Self {
            agreement,
            start: (me, policy),
            behind: SortedSet::new(),
            next_at: Instant::ORIGIN,
            basis: None,
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let next_at = (!self.behind.is_empty()).then_some(self.next_at);
        self.agreement.deadline().into_iter().chain(next_at).min()
    }

    /// This node has become the leader of a group, which an earlier leader may not have raised.
    pub(super) fn leads(&mut self, group: GroupId) {
        self.behind.insert(group);
    }
}

/// The number that the groups should have. A node with a map may have no replica of the directory, or one that is still receiving its log.
pub(super) fn of_cluster<S: Service>(node: &Node<State<S>>, view: &View) -> Option<RulesNumber> {
    let of_directory = node.group(DIRECTORY).and_then(|it| it.state().rules_number());
    view.membership().and(Some(OF_A_MAP)).max(of_directory.map(of_groups))
}

/// The number of the other groups, if the directory has this one.
fn of_groups(of_directory: RulesNumber) -> RulesNumber {
    if of_directory == OF_THE_DIRECTORY { OF_A_MAP } else { of_directory }
}

impl<S: Service> Driver<S> {
    /// The nodes that must agree, each with its slot in the agreement.
    fn agreeing(&self) -> Vec<(Slot, NodeId)> {
        match self.view.membership() {
            Some(it) => (0..).map(Slot::new).zip(it.present().map(|it| it.0)).collect(),
            None => self.settings.slots().collect(),
        }
    }

    /// These nodes, for an agreement about what follows this edition.
    pub(super) fn nodes_with(&self, edition: Edition) -> Group {
        let members: Members = self.agreeing().into_iter().map(|it| it.0).collect();
        let quorum = (members.len() / 2).saturating_add(1);
        let round = agreement::round(self.settings.election_timeout);
        Group { edition, members, voters: members, quorum, round }
    }

    pub(super) fn agrees_as(&self, node: NodeId) -> Option<Slot> {
        self.agreeing().into_iter().find(|it| it.1 == node).map(|it| it.0)
    }

    /// The number of a group, as far as this node knows it.
    fn rules_of(&self, group: GroupId) -> Option<RulesNumber> {
        let own = self.node.group(group).and_then(|it| it.state().rules_number());
        own.max(of_cluster(&self.node, &self.view).filter(|_| group == DIRECTORY))
    }

    /// The figures about the rules number of a group.
    pub(super) fn rules_figures(&self, group: GroupId) -> Vec<(String, u64)> {
        let all = self.agreeing();
        let name = |slot| all.iter().find(|it| it.0 == slot).map_or(0, |it| it.1.number());
        let of_version = self.version_figures(group, &name);
        let Some(number) = self.rules_of(group).map(Edition::from) else { return of_version };
        let mut it = self.raising.agreement.standing(number);
        if self.directory().is_none() {
            if self.view.membership().is_some() {
                // No node holds these rules back any more.
                it = Agreement::new(Slot::new(0), Policy::Raise).standing(number);
            }
            it.known = it.known.min(OF_A_MAP.into()).max(number);
        } else if group != DIRECTORY {
            it.known.rules = of_groups(it.known.rules).max(number.rules);
        }
        [agreement::figures(it, &name), of_version].concat()
    }

    /// Handles another node's message about the rules number.
    pub(super) fn hear_rules(&mut self, from: NodeId, bytes: &[u8]) {
        let Some(message) = agreement::decode(bytes) else { return };
        let Some(slot) = self.agrees_as(from) else { return };
        let answer = self.raising.agreement.hear(self.now.mono, slot, message, &|_, _| true);
        answer.into_iter().for_each(|it| self.send_rules(|to| to == from, it));
    }

    fn send_rules(&mut self, is_receiver: impl Fn(NodeId) -> bool, message: Message) {
        let item = encode_beside(agreement::encode(message));
        let receivers = self.frames.iter_mut().filter(|(node, _)| is_receiver(**node));
        receivers.for_each(|(_, frames)| frames.push(&item));
    }

    /// Takes the steps that are due.
    pub(super) fn follow_rules(&mut self, io: &mut impl Io) {
        let Some(rules) = of_cluster(&self.node, &self.view) else { return };
        let of_directory =
            self.directory().and_then(Directory::rules_number).map(|it| it.max(rules));
        let basis = self.view.membership().map(|it| (it.version, of_directory.is_some()));
        if std::mem::replace(&mut self.raising.basis, basis) != basis
            && let Some(me) = self.agrees_as(self.view.me)
        {
            self.raising.agreement.renumber(me);
            self.applications.agreement.renumber(me);
            self.raising.behind.extend(self.groups.keys());
        }
        if let Some(rules) =
            of_directory.filter(|it| !self.raising.agreement.is_settled((*it).into()))
        {
            self.agree(rules, io);
        }
        if self.raising.behind.is_empty() || self.now.mono < self.raising.next_at {
            return;
        }
        self.raising.next_at = self.now.mono.after(PAUSE);
        let mut left = AT_ONCE;
        for group in std::mem::take(&mut self.raising.behind) {
            let Some(replica) = self.node.group(group) else { continue };
            let version = self.vitals(group).map(|it| it.version);
            let own = replica.state().rules_number();
            // An earlier leader may have known a higher number.
            let to = Edition::new(
                own.map_or(rules, |it| it.max(rules)),
                version.map_or(1, |it| it.max(self.applications.version)),
            );
            let is_behind =
                own.is_some_and(|it| it < rules) || version.is_some_and(|it| it < to.version);
            if !is_behind || !replica.raft().leads() {
                continue;
            }
            if left > 0 && self.takes_commands(group) && self.raise(group, to, io) {
                left = left.saturating_sub(1);
            } else {
                self.raising.behind.insert(group);
            }
        }
    }

    /// Agrees with the other nodes on the number of the directory, which has this one.
    fn agree(&mut self, rules: RulesNumber, io: &mut impl Io) {
        let group = self.nodes_with(rules.into());
        let settled = self.raising.agreement.settle(self.now.mono, group, &|_| None);
        settled.messages.iter().for_each(|it| self.send_rules(|_| true, *it));
        if let Some(to) = settled.risen {
            io.log(&rules_line(to.number()).by(self.settings.me));
            self.raising.behind.extend(self.groups.keys());
        }
        if self.takes_commands(DIRECTORY)
            && let Some(raise) = self.raising.agreement.take_raise(1)
        {
            // If the directory refuses, the next round tries again.
            self.raise(DIRECTORY, raise.to, io);
        }
    }

    /// Submits the command that raises the number of a group. Returns whether the log has taken it.
    fn raise(&mut self, group: GroupId, to: Edition, io: &mut impl Io) -> bool {
        let last = |it: &Self| it.node.group(group).map(|it| it.raft().log().last());
        let command = match self.node.group(group).map(replica::Replica::state) {
            Some(State::Directory(_)) => raise_command::<Directory>(to).map(OneOf::Directory),
            _ => raise_command::<S>(to).map(OneOf::Service),
        };
        let Some(command) = command else { return true };
        let (before, requests) = (last(self), raise_requests(to, command));
        self.submit(group, &requests, io);
        last(self) != before
    }
}
