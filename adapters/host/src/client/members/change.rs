//! The operator's request to add a member to a hybrid group, or to remove one.

use super::listing::{is_full, key_at, seat, seats, slot_for, was_member};
use super::new::Applicant;
use super::{KnownMembers, NewMember};
use crate::client::session::Failure;
use crate::config;
use crate::config::hybrid::Config;
use crate::group::council::{Answered, Asked};
use crate::group::hybrid::seating::REUSING;
use crate::group::hybrid::waiting::{Pending, Waiting};
use crate::group::hybrid::{Decided, Epoch, Present};
use crate::group::running::Prospect;
use crate::signing::{LogHash, MOST_COMMAND, PublicKey};
use crate::wire::diagnostics::{FIGURES, WAITING};
use crate::wire::protocol::Member;
use quorate::StateMachine as _;
use quorate::group::{Answer, Charter, Decree, OPERATOR, Seat};
use quorate::id::{Members, NodeId, Slot};
use quorate::quorum;
use quorate::rules::RulesNumber;
use std::time::Duration;

/// After so many questions in a row without an answer, a new node counts as one that does not run yet.
const UNANSWERED: u8 = 8;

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
    /// How many questions in a row it has not answered, and whether it has answered any.
    unanswered: u8,
    has_answered: bool,
    /// What the last request was.
    request: Request,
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
    Silent,
    Waits(Waiting),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Request {
    /// It changes the members at once.
    Change,
    /// It makes the node pending.
    Expect,
    /// It takes a pending node off the list, and has done so if this is `true`.
    Dismiss(bool),
    /// The same for a node that is not pending, which an earlier request may have taken off the list; and whether the group denies that.
    Recall(bool),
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

pub(super) fn refused<T>(why: impl Into<String>) -> Result<T, Failure> {
    Err(Failure::Refused(why.into()))
}

pub(super) fn taken<T>(node: NodeId) -> Result<T, Failure> {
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

    /// Adds a node. It is complete when a correct member has the new generation. From rules 8 on it is also complete if the node does not
    /// run, and is pending.
    #[must_use]
    pub fn add(new: NewMember) -> Self {
        Self { new: Some(new.clone()), ..Self::remove(new.node()) }
    }

    /// Removes a member or a pending node. It is complete when the group no longer needs that node.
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
            unanswered: 0,
            has_answered: false,
            request: Request::Change,
            lack: None,
            noted_in: None,
            is_forced: false,
            may_use_files: false,
        }
    }

    /// Whether the group has taken the new node as pending, and has not admitted it.
    pub(crate) fn is_pending(&self) -> bool {
        self.request == Request::Expect && self.noted_in.is_some()
    }

    /// Whether the change is complete with that, because the node replaces none and has not been seen to run.
    pub(crate) fn may_stay_pending(&self) -> bool {
        self.is_pending() && !self.has_answered && self.replaces.is_none()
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
        if self.request == Request::Dismiss(true) {
            return Ok(Step::Done);
        } else if !known.is_confirmed() {
            return Ok(Step::Wait);
        } else if self.noted_in == Some(known.generation()) {
            return self.await_admission(&newcomer);
        }
        self.noted_in = None;
        let member = known.members(None).into_iter().find(|it| it.node == self.node.number());
        match (self.new.clone().map(|it| it.0), member) {
            (Some(Applicant::Raft(..)), _) => refused(
                "the group tolerates lying members, and the new node only crashes; give it `tolerates = \"byzantine\"` and a key",
            ),
            (Some(Applicant::Hybrid { address, council, key, .. }), Some(member))
                if key_at(known.config(), Slot::new(member.slot)) == Some(key) =>
            {
                self.after_addition(known, &member, [&address, &council])
            }
            (Some(Applicant::Hybrid { address, council, key, .. }), _) => {
                self.addition(known, &newcomer, [&address, &council], &key)
            }
            (None, member) => self.removal(known, member.map(|it| Slot::new(it.slot))),
        }
    }

    /// The council has taken the request. A node that runs is about to be admitted, and a predecessor leaves only then.
    fn await_admission(&mut self, newcomer: &Newcomer) -> Result<Step, Failure> {
        if !self.may_stay_pending() {
            return Ok(Step::Wait);
        } else if self.unanswered >= UNANSWERED && !matches!(newcomer, Newcomer::Waits(_)) {
            return Ok(Step::Done);
        }
        self.ask_newcomer()
    }

    fn ask_newcomer(&mut self) -> Result<Step, Failure> {
        let Some(NewMember(Applicant::Hybrid { address, .. })) = &self.new else {
            return Ok(Step::Wait);
        };
        let address = config::address(address).map_err(Failure::Refused)?;
        self.newcomer = Newcomer::Asked;
        Ok(Step::Ask(address, WAITING))
    }

    /// The new node is a member.
    fn after_addition(
        &mut self,
        known: &KnownMembers,
        member: &Member,
        addresses: [&String; 2],
    ) -> Result<Step, Failure> {
        let council = known.config().council.address(Slot::new(member.slot));
        let has = [member.address.as_str(), council.unwrap_or_default()];
        if self.sent_in.is_none()
            && addresses.map(|it| config::address(it).unwrap_or_default()) != has
        {
            return refused(format!(
                "node {} is a member at {}, and keeps these addresses; remove it, and add a node with a new id",
                self.node,
                has.join(" and ")
            ));
        }
        // Another request may have added the node, and left the one that it replaces.
        let stays = self.predecessor(known).map(|it| it.0);
        let Some(old) = stays else { return Ok(Step::Done) };
        let Self { is_forced, may_use_files, .. } = *self;
        *self = Self { is_forced, may_use_files, ..Self::remove(old) };
        self.next(known)
    }

    /// The node that the new one replaces, while it is a member.
    fn predecessor(&self, known: &KnownMembers) -> Option<(NodeId, Slot)> {
        let old = self.replaces?;
        let member = known.members(None).into_iter().find(|it| it.node == old.number())?;
        Some((old, Slot::new(member.slot)))
    }

    fn addition(
        &mut self,
        known: &KnownMembers,
        newcomer: &Newcomer,
        addresses: [&String; 2],
        key: &PublicKey,
    ) -> Result<Step, Failure> {
        let config = known.config();
        let node = self.node;
        let present = known.slots();
        let (replaces, left) = self.predecessor(known).unzip();
        let staying = present.minus(left.into_iter().collect());
        let [address, council] = addresses.map(|it| config::address(it).map_err(Failure::Refused));
        let new = seat(node, *key.bytes(), [&address?, &council?])?;
        let pending = known.pending();
        if pending.as_ref().is_some_and(|it| it.contains(&Pending::new(&new, replaces))) {
            (self.request, self.noted_in) = (Request::Expect, Some(known.generation()));
            return Ok(Step::Wait);
        }
        let slot = slot_for(config, (present, staying), node, addresses, key)?;
        let members = staying.with(slot);
        let by_files = self.goes_by_files(known, (present, members), Some((slot, key)));
        // The files would let the node count at once, so it must run.
        let is_absent = self.unanswered >= UNANSWERED;
        let expects = pending.is_some() && (!by_files || is_absent);
        let decree = if expects {
            let founders = if config.is_seated { 0 } else { slot.position() };
            let seats = seats(config, (present, founders), Some((slot, new.clone())))?;
            Decree::Expect { seats, replaces }
        } else if by_files {
            Decree::Change { members }
        } else {
            let count = present.with(slot).iter().last().map_or(0, |it| it.position() + 1);
            let seats = seats(config, (present, count), Some((slot, new.clone())))?;
            Decree::Seat { generation: known.generation(), members, seats }
        };
        let is_reusing = !expects && is_full(config, node);
        if let Some(step) = self.await_rules(known, &decree, is_reusing) {
            return Ok(step);
        }
        match newcomer {
            Newcomer::Waits(said) => {
                if let Some(step) = self.check_newcomer(known, said, &new, (members, expects))? {
                    return Ok(step);
                }
            }
            Newcomer::Silent if expects => {}
            // Below rules 8 a node that does not run counts at once, so the others must be a quorum.
            Newcomer::Silent
                if pending.is_none() && self.has_quorum(known, members, Some(&new)) =>
            {
                return self.send(known, decree);
            }
            _ => {
                self.has_quorum(known, members, pending.is_none().then_some(&new));
                return self.ask_newcomer();
            }
        }
        if self.has_quorum(known, members, None) {
            self.send(known, decree)
        } else {
            Ok(Step::Wait)
        }
    }

    fn removal(&mut self, known: &KnownMembers, slot: Option<Slot>) -> Result<Step, Failure> {
        let config = known.config();
        let node = self.node;
        let present = known.slots();
        let Some(slot) = slot else {
            let was_found = self.sent_in.is_some() && !matches!(self.request, Request::Recall(_));
            // A group that has changed by its files does not say who has left it.
            let is_in_files = !config.is_seated
                && known.generation() > 0
                && config.ids().contains(&node.number());
            return if known.pending().is_some_and(|all| all.iter().any(|it| it.node == node)) {
                self.send(known, Decree::Dismiss { node })
            } else if was_found || was_member(config, node) || is_in_files {
                Ok(if known.is_settled() { Step::Done } else { Step::Wait })
            } else if known.pending().is_some() && self.request != Request::Recall(true) {
                let step = self.send(known, Decree::Dismiss { node });
                self.request = Request::Recall(false);
                step
            } else {
                refused(format!("node {node} is no member; `members` lists them"))
            };
        };
        let members = present.without(slot);
        if quorum::liars(members.len()) == 0 {
            let least = "a group that tolerates lying members has at least four";
            let Some(next) = known.pending().and_then(|it| it.first().map(|it| it.node)) else {
                return refused(format!("{least}; add another node before you remove node {node}"));
            };
            // The caller may just have started it.
            self.lack = Some(format!(
                "{least}, and node {next} is still pending; start it before you remove node {node}"
            ));
            return Ok(Step::Wait);
        }
        let decree = if self.goes_by_files(known, (present, members), None) {
            Decree::Change { members }
        } else {
            let count = present.iter().last().map_or(0, |it| it.position() + 1);
            let seats = seats(config, (present, count), None)?;
            Decree::Seat { generation: known.generation(), members, seats }
        };
        match self.await_rules(known, &decree, false) {
            Some(step) => Ok(step),
            None if self.has_quorum(known, members, None) => self.send(known, decree),
            None => Ok(Step::Wait),
        }
    }

    /// The next question, until a member has said that the group has the rules for this decree.
    fn await_rules(
        &mut self,
        known: &KnownMembers,
        decree: &Decree<u8>,
        is_reusing: bool,
    ) -> Option<Step> {
        let needs =
            if is_reusing { REUSING } else { Charter::<_, LogHash>::rules_needed_by(decree) };
        let is_known = known.pending().is_some() || self.rules >= Some(needs.number());
        self.needs = (!is_known).then_some(needs);
        self.needs?;
        self.questions = self.questions.wrapping_add(1);
        let all = known.members(None);
        let asked = self.questions.checked_rem(all.len()).and_then(|it| all.get(it));
        Some(asked.map_or(Step::Wait, |it| Step::Ask(it.address.clone(), FIGURES)))
    }

    fn send(&mut self, known: &KnownMembers, decree: Decree<u8>) -> Result<Step, Failure> {
        self.request = match decree {
            Decree::Expect { .. } => Request::Expect,
            Decree::Dismiss { .. } => Request::Dismiss(false),
            _ => Request::Change,
        };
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
        (present, next): (Members, Members),
        new: Option<(Slot, &PublicKey)>,
    ) -> bool {
        if !self.may_use_files || known.config().is_seated {
            return false;
        }
        let Some((slot, key)) = new else { return known.generation() > 0 };
        let has_it = |member: &Member| {
            let answer = known.confirmation_of(member);
            answer.map_or(Some(false), |it| Present::has_in(it, slot, self.node.number(), key))
        };
        let staying =
            known.members(None).into_iter().filter(|it| next.contains(Slot::new(it.slot)));
        let said = Vec::from_iter(staying.filter_map(|it| has_it(&it)));
        !said.contains(&false) && said.len() > quorum::liars(present.len())
    }

    /// Checks that the node which waits is the new one. Returns what to do first, if it would not believe that it was added, or would
    /// count at once and not hear of it.
    fn check_newcomer(
        &mut self,
        known: &KnownMembers,
        said: &Waiting,
        new: &Seat,
        (next, expects): (Members, bool),
    ) -> Result<Option<Step>, Failure> {
        let node = new.node;
        let key = PublicKey::new(new.key);
        let [address, _] = new.addresses();
        if (said.node, said.key) != (node, key) {
            return refused(format!(
                "node {} with the key {} waits at {address}, and not node {node} with the key {key}; add what `NewMember::of` returns \
                 for its configuration, or give its file to the program",
                said.node, said.key
            ));
        }
        if let Some(own) = said.other_council(new) {
            return refused(format!(
                "node {node} has {own} as its address for PBFT, and not {}; give its own file to the program",
                new.addresses()[1]
            ));
        }
        let (running, _) = staying(known, next);
        let keys = Vec::from_iter(
            running.iter().filter_map(|it| key_at(known.config(), Slot::new(it.slot))),
        );
        if said.believes(known.generation(), &keys) {
            if expects || self.is_forced || !said.is_cut_off() {
                return Ok(None);
            }
            self.lack = Some(format!(
                "node {node} runs, but no member has answered it, so it would not learn that it was added; check its --join, the \
                 addresses in its configuration, its certificate and its network"
            ));
            return self.ask_newcomer().map(Some);
        }
        let why = format!(
            "node {node} trusts too few of the members that run, so it would not believe that it was added; give its configuration the \
             keys of the present members"
        );
        if known.generation() == 0 {
            return refused(why);
        }
        // It may still be checking the proofs of the earlier changes.
        self.lack = Some(why);
        self.ask_newcomer().map(Some)
    }

    /// Whether a quorum of the next members is known to run, without the new node if that is `absent`. Otherwise the group would stop, and
    /// could decide no further change.
    fn has_quorum(&mut self, known: &KnownMembers, next: Members, absent: Option<&Seat>) -> bool {
        let (running, silent) = staying(known, next);
        let new = if absent.is_some() { Members::NONE } else { next.minus(known.slots()) };
        let running = new.and(running.iter().map(|it| Slot::new(it.slot)).collect());
        if self.is_forced || Prospect::among_liars(next, running).has_quorum() {
            return true;
        }
        let silent =
            silent.iter().map(|it| it.address.as_str()).chain(absent.map(|it| it.addresses()[0]));
        let (with, advice) = match self.new {
            Some(_) => ("with", "start those first, and a new node with `Node::join` or --join"),
            None => ("without", "start or remove those first"),
        };
        self.lack = Some(format!(
            "{with} node {} the group would have no quorum, because the nodes at {} do not answer; {advice}",
            self.node,
            Vec::from_iter(silent).join(", ")
        ));
        false
    }

    /// Takes the answer to [`Step::Ask`].
    pub fn hear_figures(&mut self, answer: Option<&str>) {
        if matches!(self.newcomer, Newcomer::Asked) {
            let said = answer.and_then(Waiting::read);
            self.unanswered = if said.is_some() { 0 } else { self.unanswered.saturating_add(1) };
            self.has_answered |= said.is_some();
            self.newcomer = said.map_or(Newcomer::Silent, Newcomer::Waits);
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
        match (self.request, answer) {
            (Request::Dismiss(_) | Request::Recall(_), Answer::Noted) => {
                self.request = Request::Dismiss(true);
            }
            (Request::Recall(_), _) => self.request = Request::Recall(true),
            // The node is being admitted, and is then removed as a member.
            (Request::Dismiss(_), Answer::Overtaken) | (_, Answer::Noted) => {
                self.noted_in = Some(generation)
            }
            (Request::Dismiss(_), Answer::Taken) | (_, Answer::Overtaken) => {}
            // The group has begun to list its nodes.
            (Request::Change, Answer::Taken) if std::mem::take(&mut self.may_use_files) => {}
            (_, Answer::Taken) => return taken(self.node),
            (Request::Expect, Answer::Full) => {
                return refused(
                    "too many nodes are pending; start them, or remove them. `quorate status` names them",
                );
            }
            (_, other) => return refused(format!("the group refused the change: {other:?}")),
        }
        Ok(())
    }

    /// The failure when the time is over.
    #[must_use]
    pub fn too_late(&self, known: &KnownMembers, within: Duration) -> Failure {
        match self.needs.zip(self.rules) {
            _ if self.is_pending() => Failure::Unknown { within },
            // A request has no effect in a later generation, and only a change that has not happened can lack a quorum.
            _ if self.sent_in.is_some_and(|it| self.lack.is_none() || it == known.generation()) => {
                Failure::Unknown { within }
            }
            Some((needs, rules)) => Failure::Refused(format!(
                "the group has rules {rules}, and this change needs rules {needs}; start or upgrade every member. `quorate status` \
                 shows which one holds the number back. If that one is lost, restart the others with --force-rules"
            )),
            None => self.lack.clone().map_or_else(|| known.no_answer(within), Failure::Refused),
        }
    }
}

/// Those of the present members that are among the `next` ones: first those that have answered in the last round, then the others.
fn staying(known: &KnownMembers, next: Members) -> (Vec<Member>, Vec<Member>) {
    let stay = known.members(None).into_iter().filter(|it| next.contains(Slot::new(it.slot)));
    stay.partition(|it| known.has_confirmed(it))
}
