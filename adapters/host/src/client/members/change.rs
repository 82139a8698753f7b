//! The operator's request to add a member to a hybrid group, or to remove one.

use super::new::Applicant;
use super::{KnownMembers, NewMember};
use crate::client::session::Failure;
use crate::config::hybrid::Config;
use crate::config::{self, council};
use crate::group::council::{Answered, Asked};
use crate::group::hybrid::seating::REUSING;
use crate::group::hybrid::{Decided, Epoch, Present};
use crate::group::running::Prospect;
use crate::signing::words::Names;
use crate::signing::{LogHash, MOST_COMMAND, PublicKey};
use crate::wire::diagnostics::{FIGURES, WAITING};
use crate::wire::protocol::Member;
use quorate::StateMachine as _;
use quorate::group::{Answer, Charter, Decree, OPERATOR, Seat, Seats};
use quorate::id::{Members, NodeId, Slot};
use quorate::quorum;
use quorate::rules::RulesNumber;
use std::time::Duration;

/// One change. The runtime calls [`next`](Self::next) after each round of its [`KnownMembers`].
///
/// A request names the generation that it changes. So it may be sent again, and of two operators neither undoes the other's change.
#[doc(hidden)]
#[derive(Debug)]
pub struct MemberChange {
    node: NodeId,
    /// `None` if the node is removed.
    new: Option<NewMember>,
    /// A member that leaves in the step that adds the node. The group then needs no larger quorum in between.
    pub(crate) replaces: Option<NodeId>,
    /// How many questions for the rules number were asked, the highest answer, and the number that the request needs.
    questions: usize,
    rules: Option<u8>,
    needs: Option<RulesNumber>,
    /// The last generation in which a request may have taken effect.
    sent_in: Option<u32>,
    /// What the new node has said since the last round.
    newcomer: Newcomer,
    /// Why the group would have no quorum after the change, if the last round has shown that.
    lack: Option<String>,
    /// The generation whose council has taken the request.
    noted_in: Option<u32>,
    /// Whether the group may be left without a quorum that runs.
    pub(crate) is_forced: bool,
    /// Whether the change may [go by the files](Self::goes_by_files).
    pub(super) may_use_files: bool,
}

#[derive(Debug)]
enum Newcomer {
    Unknown,
    Asked,
    /// It waits to be added, with this id and key.
    Waits(NodeId, PublicKey, Trust),
}

/// Whom a new node believes.
#[derive(Debug)]
struct Trust {
    /// The newest generation whose proof it has checked, or zero.
    proved: u32,
    /// The keys of the other members in its configuration.
    keys: Vec<PublicKey>,
}

impl Trust {
    /// Whether the node will believe the change that these members sign.
    fn covers(&self, known: &KnownMembers, signers: &[Member]) -> bool {
        let keys = signers.iter().filter_map(|it| key_at(known.config(), Slot::new(it.slot)));
        let may_lie = quorum::liars(self.keys.len().saturating_add(1));
        (self.proved > 0 && self.proved == known.generation())
            || keys.filter(|it| self.keys.contains(it)).count() > may_lie
    }
}

/// What the runtime does before the next round.
#[doc(hidden)]
#[derive(Debug)]
pub enum Step {
    /// Ask this node under this number, for [`MemberChange::hear_figures`].
    Ask(String, u64),
    /// Sign this as the operator and send it to the council, for [`MemberChange::hear`]. Give up if the members change meanwhile.
    Send(Vec<u8>),
    /// Pause.
    Wait,
    /// The change is complete.
    Done,
}

fn refused<T>(why: impl Into<String>) -> Result<T, Failure> {
    Err(Failure::Refused(why.into()))
}

fn taken<T>(node: NodeId) -> Result<T, Failure> {
    refused(format!(
        "the group has had a node with an id as high as {node}, or lists other ids than this program; a new node needs an id above all \
         that were ever members"
    ))
}

impl MemberChange {
    /// Whether this is the key of the group's operator.
    #[must_use]
    pub fn is_operator(config: &Config, key: &PublicKey) -> bool {
        let mut clients = config.council.clients.iter();
        clients.any(|it| {
            it.id == OPERATOR.number() && it.key.parse().is_ok_and(|it: PublicKey| it == *key)
        })
    }

    /// Adds a node. It is complete when a correct member has the new generation.
    #[must_use]
    pub fn add(new: NewMember) -> Self {
        Self { new: Some(new.clone()), ..Self::remove(new.node()) }
    }

    /// Removes a member. It is complete when the group no longer needs that node.
    #[must_use]
    pub const fn remove(node: NodeId) -> Self {
        Self {
            node,
            new: None,
            replaces: None,
            questions: 0,
            rules: None,
            needs: None,
            sent_in: None,
            newcomer: Newcomer::Unknown,
            lack: None,
            noted_in: None,
            is_forced: false,
            may_use_files: false,
        }
    }

    /// What to do next.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the change is not possible.
    pub fn next(&mut self, known: &KnownMembers) -> Result<Step, Failure> {
        let newcomer = std::mem::replace(&mut self.newcomer, Newcomer::Unknown);
        self.lack = None;
        if let Some(ids) = known.other_ids().filter(|_| self.sent_in.is_none()) {
            let ids = Vec::from_iter(ids.iter().map(u64::to_string)).join(", ");
            return refused(format!(
                "the members have the ids {ids}, and this program's configuration has others; correct it, and keep the nodes that \
                 were removed in it"
            ));
        }
        if !known.is_confirmed() || self.noted_in == Some(known.generation()) {
            return Ok(Step::Wait);
        }
        let (all, node) = (known.members(None), self.node);
        let present: Members = all.iter().map(|it| Slot::new(it.slot)).collect();
        let slot = all.iter().find(|it| it.node == node.number()).map(|it| Slot::new(it.slot));
        let mut config = known.config().clone();
        let members = match (self.new.as_ref().map(|it| &it.0), slot) {
            (Some(Applicant::Raft(..)), _) => {
                return refused(
                    "the group tolerates lying members, and the new node only crashes; give it `tolerates = \"byzantine\"` and a key",
                );
            }
            (Some(Applicant::Hybrid { address, council, key, .. }), Some(slot))
                if key_at(&config, slot) == Some(*key) =>
            {
                let own = all.iter().find(|it| it.node == node.number());
                let has = [own.map(|it| it.address.as_str()), config.council.address(slot)];
                let has = has.map(Option::unwrap_or_default);
                let asked = [address, council].map(|it| config::address(it).unwrap_or_default());
                if self.sent_in.is_none() && asked != has {
                    return refused(format!(
                        "node {node} is a member at {}, and keeps these addresses; remove it, and add a node with a new id",
                        has.join(" and ")
                    ));
                }
                // Another request may have added the node, and left the one that it replaces.
                let stays =
                    self.replaces.filter(|old| all.iter().any(|it| it.node == old.number()));
                let Some(old) = stays else { return Ok(Step::Done) };
                let Self { is_forced, may_use_files, .. } = *self;
                *self = Self { is_forced, may_use_files, ..Self::remove(old) };
                return self.next(known);
            }
            (Some(Applicant::Hybrid { address, council, key, .. }), _) => {
                let staying = all.iter().filter(|it| Some(NodeId::new(it.node)) != self.replaces);
                let staying: Members = staying.map(|it| Slot::new(it.slot)).collect();
                staying.with(list(&mut config, present, node, [address, council], key)?)
            }
            (None, None) if self.sent_in.is_some() || was_member(&config, node) => {
                return Ok(if known.is_settled() { Step::Done } else { Step::Wait });
            }
            (None, None) => {
                return refused(format!("node {node} is no member; `members` lists them"));
            }
            (None, Some(_)) if quorum::liars(all.len().saturating_sub(1)) == 0 => {
                return refused(format!(
                    "a group that tolerates lying members has at least four; add another node before you remove node {node}"
                ));
            }
            (None, Some(slot)) => present.without(slot),
        };
        let decree = if self.goes_by_files(known, &config, (present, members)) {
            Decree::<u8>::Change { members }
        } else {
            let seats = seats(&config, present.and(members))?;
            Decree::Seat { generation: known.generation(), members, seats }
        };
        let is_reusing = self.new.is_some() && is_full(known.config(), node);
        let needs =
            if is_reusing { REUSING } else { Charter::<_, LogHash>::rules_needed_by(&decree) };
        self.needs = Some(needs).filter(|it| self.rules < Some(it.number()));
        if self.needs.is_some() {
            self.questions = self.questions.wrapping_add(1);
            let asked = self.questions.checked_rem(all.len()).and_then(|it| all.get(it));
            return Ok(asked.map_or(Step::Wait, |it| Step::Ask(it.address.clone(), FIGURES)));
        }
        if let Some(step) = self.await_quorum(known, &newcomer, (present, members))? {
            return Ok(step);
        }
        let asked = Asked::<_, ()>::Command(decree).to_bytes();
        let Some(asked) = asked.filter(|it| it.len() <= MOST_COMMAND) else {
            return refused(
                "the addresses of the members do not fit into one command; use shorter host names",
            );
        };
        self.sent_in = Some(known.generation());
        Ok(Step::Send(asked))
    }

    /// Whether to name only slots, for which each member finds the nodes in its file. The command of version 0.1.1 can add no node to a
    /// group that lists its nodes. So a group stays without that list while its operator puts each new node into all files.
    ///
    /// A removal goes the way of the change before it. If it is the first change it lists the nodes, so that files may leave that one out.
    fn goes_by_files(
        &self,
        known: &KnownMembers,
        config: &Config,
        (present, next): (Members, Members),
    ) -> bool {
        if !self.may_use_files || known.config().is_seated {
            return false;
        }
        let Some(slot) = next.minus(present).iter().next() else { return known.generation() > 0 };
        let Some(key) = key_at(config, slot) else { return false };
        let has_it = |member: &Member| {
            let answer = known.confirmation_of(member);
            answer.map_or(Some(false), |it| Present::has_in(it, slot, self.node.number(), &key))
        };
        let staying =
            known.members(None).into_iter().filter(|it| next.contains(Slot::new(it.slot)));
        let said = Vec::from_iter(staying.filter_map(|it| has_it(&it)));
        !said.contains(&false) && said.len() > quorum::liars(present.len())
    }

    /// What to do first, unless a quorum of the next members is known to run. Without one the group would stop, and could decide no
    /// further change.
    fn await_quorum(
        &mut self,
        known: &KnownMembers,
        newcomer: &Newcomer,
        (present, next): (Members, Members),
    ) -> Result<Option<Step>, Failure> {
        let (node, mut stay) = (self.node, known.members(None));
        stay.retain(|it| next.contains(Slot::new(it.slot)));
        let may_fail = quorum::liars(next.len());
        let (running, silent): (Vec<_>, Vec<_>) =
            stay.into_iter().partition(|it| known.has_confirmed(it));
        let mut silent = Vec::from_iter(silent.into_iter().map(|it| it.address));
        let mut step = Step::Wait;
        if let Some(NewMember(Applicant::Hybrid { address, key, .. })) = &self.new {
            let address = config::address(address).map_err(Failure::Refused)?;
            match newcomer {
                Newcomer::Waits(id, has, trust) if (*id, has) == (node, key) => {
                    if silent.len() == may_fail && !trust.covers(known, &running) {
                        let why = format!(
                            "the group would need node {node} at once, and that node trusts too few of the members that run; give \
                             its configuration the keys of the present members"
                        );
                        if known.generation() == 0 {
                            return refused(why);
                        }
                        // It may still be checking the proofs of the earlier changes.
                        (self.newcomer, self.lack) = (Newcomer::Asked, Some(why));
                        return Ok(Some(Step::Ask(address, WAITING)));
                    }
                }
                Newcomer::Waits(id, has, _) => {
                    return refused(format!(
                        "node {id} with the key {has} waits at {address}, and not node {node} with the key {key}; add what \
                         `NewMember::of` returns for its configuration, or give its file to the program"
                    ));
                }
                Newcomer::Unknown | Newcomer::Asked => {
                    silent.push(address.clone());
                    step = Step::Ask(address, WAITING);
                }
            }
        }
        let waiting =
            if matches!(step, Step::Ask(..)) { Members::NONE } else { next.minus(present) };
        let running = waiting.and(running.iter().map(|it| Slot::new(it.slot)).collect());
        if self.is_forced || Prospect::among_liars(next, running).has_quorum() {
            return Ok(None);
        }
        if matches!(step, Step::Ask(..)) {
            self.newcomer = Newcomer::Asked;
        }
        let (with, advice) = match self.new {
            Some(_) => ("with", "start those first, and a new node with `Node::join` or --join"),
            None => ("without", "start or remove those first"),
        };
        self.lack = Some(format!(
            "{with} node {node} the group would have no quorum, because the nodes at {} do not answer; {advice}",
            silent.join(", ")
        ));
        Ok(Some(step))
    }

    /// Takes the answer to [`Step::Ask`].
    pub fn hear_figures(&mut self, answer: Option<&str>) {
        if matches!(self.newcomer, Newcomer::Asked) {
            let waits = answer.map(|it| it.split(' ')).and_then(|mut words| {
                let (proved, id) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
                let mut keys = words.take(Members::MOST).map_while(|it| it.parse().ok());
                let key = keys.next()?;
                Some(Newcomer::Waits(NodeId::new(id), key, Trust { proved, keys: keys.collect() }))
            });
            self.newcomer = waits.unwrap_or(Newcomer::Unknown);
            return;
        }
        let said =
            answer.and_then(|it| it.lines().find_map(|it| it.strip_prefix("rules ")?.parse().ok()));
        self.rules = self.rules.max(said);
    }

    /// Takes what `f + 1` members have answered to [`Step::Send`] in this generation.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the council has refused the change.
    pub fn hear(&mut self, generation: u32, answer: &[u8]) -> Result<(), Failure> {
        let Some(Answered::<Decided<()>, Epoch>::Done(Decided::Said(answer))) =
            Answered::from_bytes(answer)
        else {
            return Err(Failure::nonsense());
        };
        self.take(generation, answer)
    }

    pub(super) fn take(&mut self, generation: u32, answer: Answer) -> Result<(), Failure> {
        match answer {
            Answer::Noted => self.noted_in = Some(generation),
            Answer::Overtaken => {}
            // The group has begun to list its nodes.
            Answer::Taken if std::mem::take(&mut self.may_use_files) => {}
            Answer::Taken => return taken(self.node),
            other => return refused(format!("the group refused the change: {other:?}")),
        }
        Ok(())
    }

    /// The failure when the time is over.
    #[must_use]
    pub fn too_late(&self, known: &KnownMembers, within: Duration) -> Failure {
        match self.needs.zip(self.rules) {
            // A request has no effect in a later generation, and only a change that has not happened can lack a quorum.
            _ if self.sent_in.is_some_and(|it| self.lack.is_none() || it == known.generation()) => {
                Failure::Unknown { within }
            }
            Some((needs, rules)) => Failure::Refused(format!(
                "the group has rules {rules}, and this change needs rules {needs}; start or upgrade every member. `quorate status` \
                 shows which one holds the number back"
            )),
            None => self.lack.clone().map_or_else(|| known.no_answer(within), Failure::Refused),
        }
    }
}

/// A node that was removed keeps its id in a configuration, and has no address.
fn was_member(config: &Config, node: NodeId) -> bool {
    config.node.members.iter().any(|it| it.id == node.number() && it.address.is_empty())
}

/// Whether every seat has had an owner before this node.
fn is_full(config: &Config, node: NodeId) -> bool {
    config.ids().get(..Members::MOST).is_some_and(|ids| ids.iter().all(|it| *it < node.number()))
}

fn key_at(config: &Config, slot: Slot) -> Option<PublicKey> {
    config.council.members.iter().find(|it| it.slot == slot.number())?.key.parse().ok()
}

/// Puts a new node into a configuration, and returns its slot. A member that could not start with it would stop the group.
fn list(
    config: &mut Config,
    present: Members,
    node: NodeId,
    addresses: [&String; 2],
    key: &PublicKey,
) -> Result<Slot, Failure> {
    let (id, ids) = (node.number(), config.ids());
    let highest = present.iter().filter_map(|it| ids.get(it.position())).max();
    if let Some(highest) = highest.filter(|it| **it >= id) {
        return refused(format!(
            "node {highest} is a member, so a new one needs a higher id than that; {id} is not"
        ));
    }
    let [address, council] = addresses.map(|it| config::address(it).map_err(Failure::Refused));
    let (address, council) = (address?, council?);
    let slot = if is_full(config, node) {
        // That of the oldest former member.
        let free = Members::first(Members::MOST)
            .minus(present)
            .iter()
            .min_by_key(|it| ids.get(it.position()));
        let Some(slot) = free else {
            return refused(format!(
                "the group has {} members, which is the most; remove one first",
                Members::MOST
            ));
        };
        slot.number()
    } else if !ids.is_sorted() || (ids.len() >= Members::MOST && was_member(config, node)) {
        return taken(node);
    } else {
        ids.iter().filter(|it| **it < id).count() as u8
    };
    let by_slot = ids.iter().take(Members::MOST).filter(|it| **it < id);
    let by_slot = by_slot
        .filter_map(|id| config.node.members.iter().find(|it| it.id == *id))
        .cloned()
        .collect();
    (config.node.members, config.is_seated) = (by_slot, true);
    let is_member = |id| present.iter().any(|it| ids.get(it.position()) == Some(&id));
    let nodes = config.node.members.iter().filter(|it| is_member(it.id)).map(|it| &it.address);
    let mut used = nodes.chain(config.council.members.iter().map(|it| &it.address));
    if address == council || used.any(|it| [&address, &council].contains(&it)) {
        return refused(format!(
            "node {id} needs two addresses that no member has; {address} and {council} are not"
        ));
    }
    match config.node.members.get_mut(usize::from(slot)) {
        Some(former) => *former = config::Member { id, address },
        None => config.node.members.push(config::Member { id, address }),
    }
    config.council.members.push(council::Member { slot, address: council, key: key.to_string() });
    // The node of this configuration may have been removed.
    config.council.me = Slot::new(slot);
    let names = Names(config.ids());
    config.council.check().map_err(|it| Failure::Refused(names.in_line(&it.0)))?;
    Ok(Slot::new(slot))
}

/// The nodes of a configuration, up to the last of these members.
fn seats(config: &Config, members: Members) -> Result<Seats, Failure> {
    let (mut seats, last) = (Seats::new(), members.iter().last().map_or(0, Slot::number));
    for (slot, id) in (0..=last).map(Slot::new).zip(config.ids()) {
        let node =
            config.node.members.iter().find(|it| it.id == id).filter(|_| members.contains(slot));
        let addresses = [node.map(|it| it.address.as_str()), config.council.address(slot)];
        let key = key_at(config, slot).map_or([0; 32], |it| *it.bytes());
        let seat = Seat::new(NodeId::new(id), key, addresses.map(Option::unwrap_or_default));
        if seat.is_none_or(|it| seats.push(it).is_err()) {
            return refused(format!(
                "an address of node {id} is too long; a host name has at most 253 bytes"
            ));
        }
    }
    Ok(seats)
}
