//! The steps of a handle's request about the members or the leader, in every kind of group.

use super::{Router, of_call, refused};
use crate::client::admin::{self, AdminRequest, left_in, members_in};
use crate::client::members::known::FETCH;
use crate::client::members::{
    FIXED_CLUSTER, FIXED_COUNCIL, KnownMembers, MemberChange, NO_LEADER, NewMember, Step,
};
use crate::client::session::Failure;
use crate::client::signed::Caller;
use crate::config::hybrid::Config;
use crate::service::application::{Application, Hosted};
use crate::signing::Keys;
use crate::wire::protocol::{Member, ReplyBody};
use quorate::group::OPERATOR;
use quorate::id::NodeId;
use std::sync::Arc;
use std::time::Duration;

pub(super) const NO_OPERATOR: &str = "members of the group may lie, so only its operator changes them; call `signed_by` with the key that the \
    configuration has as `operator`";

const BY_DIRECTORY: &str = "nodes of this cluster may lie, so only its directory says which of them have a group, and the council \
    appoints each leader; read and change the directory with `Group::operate` of `quorate-std`, or with `quorate cluster`";

/// One request. The runtime calls [`next`](Self::next) until it is done.
#[derive(Debug)]
pub struct Procedure {
    goal: Goal,
    /// The members of a hybrid group, while the request must follow them.
    known: Option<KnownMembers>,
    nodes: Vec<String>,
    within: Duration,
    /// Whether the runtime does the step that follows a round.
    is_after_round: bool,
    outcome: Option<Result<Vec<Member>, Failure>>,
}

#[derive(Debug)]
enum Goal {
    /// Lists the members, and then hands leadership to this one.
    List(Option<NodeId>),
    Transfer(Vec<Member>, NodeId),
    Join(NewMember),
    Leave(NodeId),
    Change(MemberChange, Arc<Keys>),
}

/// What the runtime does for a [`Procedure`].
#[derive(Debug)]
pub enum Next {
    /// Ask one node, for [`Procedure::hear_answer`].
    Ask {
        /// The node.
        address: String,
        /// The [number](crate::wire::diagnostics::request_under) of the question.
        number: u64,
        /// How long to wait for the answer.
        within: Duration,
    },
    /// Run this request at nodes of the [known group](super::Contact::known), for [`Procedure::hear_reply`].
    Request(Box<AdminRequest>),
    /// Send these bytes as a command of this caller to the council of this group, for [`Procedure::hear_signed`]. Give up if its members
    /// change meanwhile.
    Sign(Box<(Config, Caller, Vec<u8>)>),
    /// Wait for this long.
    Wait(Duration),
    /// The request has ended. Only [`Router::members`] has members in its outcome.
    Done(Result<Vec<Member>, Failure>),
}

impl Router {
    /// Lists the members.
    ///
    /// # Errors
    /// [`Failure::Refused`] in a group with PBFT alone, and in a cluster whose nodes may lie.
    pub fn members(&self) -> Result<Procedure, Failure> {
        self.list(None)
    }

    /// Hands leadership to a member.
    ///
    /// # Errors
    /// As [`members`](Self::members).
    pub fn transfer_leadership(&self, to: NodeId) -> Result<Procedure, Failure> {
        self.list(Some(to))
    }

    /// Adds a member.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the members of the group are fixed, or if the handle may not change them.
    pub fn add_member(&self, new: NewMember) -> Result<Procedure, Failure> {
        self.change(Goal::Join(new.clone()), MemberChange::add(new))
    }

    /// Removes a member.
    ///
    /// # Errors
    /// As [`add_member`](Self::add_member).
    pub fn remove_member(&self, node: NodeId) -> Result<Procedure, Failure> {
        self.change(Goal::Leave(node), MemberChange::remove(node))
    }

    fn list(&self, successor: Option<NodeId>) -> Result<Procedure, Failure> {
        if self.contact.council.is_some() {
            return refused(NO_LEADER);
        } else if self.contact.hybrid_cluster.is_some() {
            return refused(BY_DIRECTORY);
        }
        Ok(self.procedure(Goal::List(successor), self.timeout()))
    }

    fn change(&self, in_raft: Goal, in_hybrid: MemberChange) -> Result<Procedure, Failure> {
        match &self.operator {
            _ if self.contact.council.is_some() => refused(FIXED_COUNCIL),
            _ if self.contact.hybrid_cluster.is_some() => refused(BY_DIRECTORY),
            _ if self.contact.is_cluster => refused(FIXED_CLUSTER),
            _ if self.contact.hybrid.is_none() => Ok(self.procedure(in_raft, self.timeout())),
            None => refused(NO_OPERATOR),
            Some(keys) => {
                self.may_command(OPERATOR)?;
                Ok(self.procedure(Goal::Change(in_hybrid, Arc::clone(keys)), self.signed_timeout()))
            }
        }
    }

    fn procedure(&self, goal: Goal, within: Duration) -> Procedure {
        let known = self.contact.hybrid.clone().map(|config| {
            let mut known = KnownMembers::new(config).sharing(self.contact.known.clone());
            known.catch_up();
            known
        });
        let nodes = self.contact.known.addresses_after(&self.contact.nodes);
        Procedure { goal, known, nodes, within, is_after_round: false, outcome: None }
    }
}

impl Procedure {
    /// How long all steps of a question may take together.
    #[must_use]
    pub(crate) fn longest(&self, elapsed: Duration) -> Duration {
        self.within.saturating_sub(elapsed).min(FETCH)
    }

    /// What to do next, `elapsed` after the request began.
    pub fn next(&mut self, elapsed: Duration) -> Next {
        let next = match self.outcome.take() {
            Some(outcome) => outcome.map(|it| Next::Done(Ok(it))),
            None => self.step(self.within.saturating_sub(elapsed)),
        };
        next.unwrap_or_else(|it| Next::Done(Err(of_call(it, self.within))))
    }

    fn step(&mut self, left: Duration) -> Result<Next, Failure> {
        let Some(known) = &mut self.known else { return self.request(left) };
        let pause = Next::Wait(KnownMembers::PAUSE.min(left));
        let ask = |address, number| Next::Ask {
            address,
            number,
            within: KnownMembers::ATTEMPT.min(left),
        };
        if left.is_zero() {
            return match &self.goal {
                Goal::Change(change, _) if change.may_stay_pending() => {
                    Ok(Next::Done(Ok(Vec::new())))
                }
                Goal::Change(change, _) => Err(change.too_late(known, self.within)),
                _ => Err(known.no_answer(self.within)),
            };
        }
        if std::mem::take(&mut self.is_after_round) {
            return Ok(pause);
        }
        if let Some((address, number)) = known.question() {
            return Ok(ask(address, number));
        }
        let Goal::Change(change, keys) = &mut self.goal else {
            if !known.is_confirmed() {
                return Ok(pause);
            }
            self.nodes = known.members(None).into_iter().map(|it| it.address).collect();
            return self.request(left);
        };
        let next = match change.next(known)? {
            Step::Done => return Ok(Next::Done(Ok(Vec::new()))),
            Step::Wait => return Ok(pause),
            Step::Ask(address, number) => ask(address, number),
            Step::Send(asked) => {
                let config = known.config().clone();
                let caller =
                    Caller::start(&config.council, Arc::clone(keys), OPERATOR, left.into());
                let caller = caller.map_err(|it| Failure::Refused(it.to_string()))?;
                Next::Sign(Box::new((config, caller, asked)))
            }
        };
        self.is_after_round = true;
        Ok(next)
    }

    /// The request to Raft that the goal needs.
    fn request(&self, left: Duration) -> Result<Next, Failure> {
        let request = match &self.goal {
            Goal::List(_) => admin::members(&self.nodes, left),
            Goal::Transfer(members, to) => admin::transfer(&self.nodes, members, *to, left)?,
            Goal::Join(new) => new.request(&self.nodes, left)?,
            Goal::Leave(node) => admin::leave(&self.nodes, *node, left),
            Goal::Change(..) => return Err(Failure::nonsense()),
        };
        Ok(Next::Request(Box::new(request.telling_doubts())))
    }

    /// Takes the answer to [`Next::Ask`], and how long it has taken.
    pub fn hear_answer<A: Application>(&mut self, answer: Option<String>, took: Duration) {
        match (&mut self.goal, &mut self.known) {
            (Goal::Change(change, _), _) if self.is_after_round => {
                change.hear_figures(answer.as_deref());
            }
            (_, Some(known)) => known.hear::<Hosted<A>>(answer, took),
            _ => {}
        }
    }

    /// Takes what `f + 1` members have answered to [`Next::Sign`].
    pub fn hear_signed(&mut self, answer: &[u8]) {
        if let (Goal::Change(change, _), Some(known)) = (&mut self.goal, &self.known) {
            self.outcome = change.hear(known.generation(), answer).err().map(Err);
        }
    }

    /// Takes the outcome of [`Next::Request`].
    pub fn hear_reply(&mut self, reply: Result<ReplyBody<(), ()>, Failure>) {
        let outcome = reply.and_then(|reply| match (&self.goal, reply) {
            (Goal::List(_), reply) => members_in(reply).map(|it| self.believed(it)),
            (Goal::Join(_), ReplyBody::Seated { .. }) => Ok(Vec::new()),
            (Goal::Join(_), _) => Err(Failure::nonsense()),
            (_, reply) => left_in(&reply).map(|()| Vec::new()),
        });
        match (&self.goal, outcome) {
            (Goal::List(Some(to)), Ok(members)) => {
                (self.goal, self.known) = (Goal::Transfer(members, *to), None);
            }
            (_, outcome) => self.outcome = Some(outcome),
        }
    }

    /// Where members may lie, one node says only who leads. A list also has the pending nodes, which have no slot.
    fn believed(&self, said: Vec<Member>) -> Vec<Member> {
        let Some(known) = &self.known else { return said };
        let leader = said.iter().find(|it| it.role == "leader").map(|it| NodeId::new(it.node));
        let pending = known.pending().filter(|_| matches!(self.goal, Goal::List(None)));
        let pending = pending.into_iter().flatten().map(|it| {
            let node = it.node.number();
            let role = "pending".to_owned();
            Member { node, life: None, slot: u8::MAX, address: it.address, role, leaves: false }
        });
        known.members(leader).into_iter().chain(pending).collect()
    }
}
