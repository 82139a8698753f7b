//! Requests to a group about itself (its members, joining, leaving, who leads), without sockets. Asks one node after the
//! other until one answers. If a node names the leader, asks the leader next.

use super::session::{CLOSED, Cause, Failure, SILENT};
use crate::wire::introduction::Description;
use crate::wire::protocol::{Ask, Member, ReplyBody, Request, no_node};
use crate::wire::transfer::Transfer;
use crate::wire::{connect, frame};
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::membership::roster::Unfit;
use std::time::Duration;

/// The pause before a node is asked again.
const PAUSE: Duration = Duration::from_millis(50);
/// How long to wait for each step of one node, at first, before asking another.
const ATTEMPT: Duration = Duration::from_secs(1);

/// A request about the group, which is sent until a node answers. Sending it twice must do no harm.
#[derive(Debug)]
pub struct AdminRequest {
    ask: Ask<(), ()>,
    within: Duration,
    /// The nodes that were given, then those that others named: [`Members::MOST`] at most.
    nodes: Vec<Node>,
    /// How many nodes were given.
    given: usize,
    /// The node that is asked next, and whether there is a pause before.
    place: usize,
    /// The node to ask next, if the one that another node has named does not answer.
    resume: Option<usize>,
    pauses: bool,
    /// How many attempts have taken too long.
    timeouts: usize,
    /// Whether the group has accepted a request to leave, so that the node is leaving.
    is_leaving: bool,
    /// Whether the node that is being asked has just said who it is.
    is_reached: bool,
    /// Whether a node that runs has left the outcome of this request open.
    has_lost_answer: bool,
    /// Whether a node may have taken the request. `None` unless the request [tells that](Self::telling_doubts).
    is_in_doubt: Option<bool>,
    outcome: Option<Result<ReplyBody<(), ()>, Failure>>,
    /// The identity of the group, from the first node that told one.
    identity: Option<u64>,
    /// The node that is to lead, if the request is about that.
    transfer: Option<(NodeId, Transfer)>,
}

#[derive(Debug)]
struct Node {
    address: String,
    /// What happened when it was last asked, to follow its address in an error message.
    why: Cause,
    /// Whether it serves another group or another protocol, so that asking again is useless.
    is_misfit: bool,
}

impl Node {
    fn new(address: String) -> Self {
        Self { address, why: Cause::not_asked(), is_misfit: false }
    }
}

/// What the host does next.
#[derive(Debug)]
pub enum Next {
    /// Ask a node, and pass the [answer](crate::client::session::answer_to) to [`AdminRequest::hear`].
    Ask {
        /// The node's address.
        address: String,
        /// The request.
        ask: Ask<(), ()>,
        /// How long to wait for the answer.
        within: Duration,
    },
    /// Wait for this long.
    Wait(Duration),
    /// The request has ended.
    Done(Result<ReplyBody<(), ()>, Failure>),
}

impl AdminRequest {
    /// A request to these nodes, and to others that they name. It ends `within` that time.
    #[must_use]
    pub fn new(nodes: &[String], ask: Ask<(), ()>, within: Duration) -> Self {
        let nodes: Vec<_> = nodes.iter().cloned().map(Node::new).collect();
        let given = nodes.len();
        let (place, resume, pauses, is_leaving, outcome) = (0, None, false, false, None);
        let (identity, transfer) = (None, None);
        Self {
            ask,
            within,
            nodes,
            given,
            place,
            resume,
            pauses,
            timeouts: 0,
            is_leaving,
            is_reached: false,
            has_lost_answer: false,
            is_in_doubt: None,
            outcome,
            identity,
            transfer,
        }
    }

    /// Lets a change end with [`Failure::Unknown`] if its time is over, and a node may have taken it.
    pub(super) fn telling_doubts(self) -> Self {
        Self { is_in_doubt: self.is_change().then_some(false), ..self }
    }

    /// What to do next, `elapsed` after the request began.
    pub fn next(&mut self, elapsed: Duration) -> Next {
        if let Some(outcome) = self.outcome.take() {
            return Next::Done(outcome);
        }
        let left = self.within.saturating_sub(elapsed);
        match self.nodes.get(self.place).filter(|_| !left.is_zero()) {
            None => Next::Done(Err(self.too_late())),
            Some(_) if std::mem::take(&mut self.pauses) => Next::Wait(PAUSE.min(left)),
            Some(node) => Next::Ask {
                address: node.address.clone(),
                ask: self.ask.clone(),
                within: left
                    .min(connect::patience(ATTEMPT.into(), self.timeouts, self.nodes.len()).into()),
            },
        }
    }

    /// The time for the whole request. Within that, the host may give each step of an attempt the time of [`Next::Ask`].
    #[must_use]
    pub(crate) const fn timeout(&self) -> Duration {
        self.within
    }

    /// The frame to send for [`Next::Ask`].
    ///
    /// # Errors
    /// As [`frame::encode`].
    pub fn frame(&self, group: GroupId, ask: Ask<(), ()>) -> Result<Vec<u8>, frame::Error> {
        let number = self.transfer.map_or(1, |(_, transfer)| transfer.number());
        frame::encode(frame::Kind::Request, group, &Request { number, ask })
    }

    /// Whether this request changes the group. Then the host first asks each node who it is, and passes the answer
    /// to [`check`](Self::check).
    #[must_use]
    pub fn is_change(&self) -> bool {
        matches!(self.ask, Ask::Join { .. } | Ask::Leave { .. }) || self.transfer.is_some()
    }

    /// Checks that the node that is asked next belongs to the same group as those before: a member may have moved,
    /// and a node of another group with the same number may have its former address.
    ///
    /// # Errors
    /// The answer to pass to [`hear`](Self::hear), instead of asking the node.
    pub fn check(&mut self, node: &Description) -> Result<(), Failure> {
        match (self.identity, node.identity.filter(|_| node.is_founded)) {
            (Some(known), Some(other)) if known != other => {
                let node = node.node.node;
                let address = self.nodes.get(self.place).map_or("", |it| &it.address);
                Err(Failure::Refused(format!(
                    "{address} is node {node} of another group with the same number"
                )))
            }
            (known, other) => {
                (self.identity, self.is_reached) = (known.or(other), true);
                Ok(())
            }
        }
    }

    /// Handles the answer of the node that was asked last.
    pub fn hear(&mut self, said: Result<ReplyBody<(), ()>, Failure>) {
        let after = self.resume.take().unwrap_or(self.place.saturating_add(1));
        let mut next = after % self.nodes.len().max(1);
        let mut is_misfit = false;
        let may_be_taken = match &said {
            Ok(body) => matches!(body, ReplyBody::Unknown | ReplyBody::Leaving),
            Err(Failure::NoAnswer { nodes, .. }) => {
                nodes.iter().any(|it| [SILENT, CLOSED].contains(&it.1.as_str()))
            }
            Err(_) => false,
        };
        self.is_in_doubt = self.is_in_doubt.map(|it| it || may_be_taken);
        self.has_lost_answer |= std::mem::take(&mut self.is_reached)
            && matches!(said, Ok(ReplyBody::Unknown) | Err(Failure::NoAnswer { .. }));
        let why = match said {
            Ok(ReplyBody::NotLeader { leader: Some((id, address)) }) => {
                self.resume = Some(next);
                next = self.place_of(address).unwrap_or(next);
                format!("says that node {id} leads")
            }
            Ok(ReplyBody::NotLeader { leader: None }) => "knows no leader".to_owned(),
            Ok(ReplyBody::Unknown) => "no longer leads".to_owned(),
            Ok(ReplyBody::Busy(text)) => format!("is busy: {text}"),
            Ok(ReplyBody::Leaving) if self.transfer.is_some() => {
                self.transfer.iter_mut().for_each(|(_, transfer)| transfer.has_begun = true);
                next = self.place;
                "is handing leadership over".to_owned()
            }
            // The program of this node does not know the request.
            Ok(ReplyBody::Status(status)) if self.transfer.is_some() => {
                let node = NodeId::new(status.node);
                if status.role != "leader" {
                    "does not lead".to_owned()
                } else if self.transfer.is_some_and(|(successor, _)| successor == node) {
                    return self.end(Ok(ReplyBody::Left));
                } else {
                    return self.end(Err(Failure::Refused(format!(
                        "node {node} leads, and its program does not know this request; upgrade it: SIGTERM makes it \
                         hand leadership to a voter of its choice"
                    ))));
                }
            }
            Ok(ReplyBody::Leaving) => {
                (self.is_leaving, next) = (true, self.place);
                "is still needed by the group".to_owned()
            }
            Ok(ReplyBody::Rejected(text)) if self.has_left(&text) => {
                return self.end(Ok(ReplyBody::Left));
            }
            Ok(ReplyBody::Rejected(text)) => return self.end(Err(Failure::Refused(text))),
            Ok(answer) => return self.end(Ok(answer)),
            Err(Failure::NoAnswer { nodes, .. }) => {
                nodes.into_iter().map(|(_, why)| why).collect::<Vec<_>>().join(", ")
            }
            Err(failure) => {
                is_misfit = true;
                failure.to_string()
            }
        };
        self.timeouts += usize::from(crate::tls::is_timeout(&why));
        if let Some(node) = self.nodes.get_mut(self.place) {
            node.why.note(why);
            node.is_misfit = is_misfit;
        }
        if self.nodes.iter().all(|node| node.is_misfit) {
            let each: Vec<_> = self.nodes.iter().map(|node| node.why.to_string()).collect();
            return self.end(Err(Failure::Refused(each.join("; "))));
        }
        self.pauses = next <= self.place || next >= self.given;
        self.place = next;
    }

    /// Whether a refusal means that an earlier attempt has removed the node, so that the group no longer knows it.
    fn has_left(&self, refusal: &str) -> bool {
        let Ask::Leave { node } = self.ask else { return false };
        let is_unknown = refusal == Unfit::NotHere.to_string() || refusal == no_node(node);
        (self.is_leaving || self.has_lost_answer) && is_unknown
    }

    fn end(&mut self, outcome: Result<ReplyBody<(), ()>, Failure>) {
        self.outcome = Some(outcome);
    }

    fn place_of(&mut self, address: String) -> Option<usize> {
        let known = self.nodes.iter().position(|node| node.address == address);
        let has_room = self.nodes.len() < Members::MOST;
        known.or_else(|| {
            has_room.then(|| {
                self.nodes.push(Node::new(address));
                self.nodes.len().saturating_sub(1)
            })
        })
    }

    fn too_late(&self) -> Failure {
        let within = self.within;
        if self.is_leaving || self.is_in_doubt == Some(true) {
            return Failure::Unknown { within };
        }
        let nodes = self.nodes.iter().map(|node| (node.address.clone(), node.why.to_string()));
        Failure::NoAnswer { within, nodes: nodes.collect() }
    }
}

/// Asks for the members, as the first node that answers knows them.
#[must_use]
pub fn members(nodes: &[String], within: Duration) -> AdminRequest {
    AdminRequest::new(nodes, Ask::Members, within)
}

/// The members in an answer to [`members`].
///
/// # Errors
/// [`Failure::Refused`], if it is another kind of answer.
pub fn members_in(answer: ReplyBody<(), ()>) -> Result<Vec<Member>, Failure> {
    match answer {
        ReplyBody::Members(members) => Ok(members),
        _ => Err(Failure::nonsense()),
    }
}

/// Asks that a node leaves the group, until it has left. If the node is leaving but has not left in time, the
/// request fails with [`Failure::Unknown`].
#[must_use]
pub fn leave(nodes: &[String], node: NodeId, within: Duration) -> AdminRequest {
    AdminRequest::new(nodes, Ask::Leave { node }, within)
}

/// Asks the leader to hand leadership to a node, until that node leads. `members` is the answer to [`members`]. The host must
/// send [`AdminRequest::frame`], and checks the answer with [`left_in`].
///
/// # Errors
/// [`Failure::Refused`], if the node is not among the members, or is leaving.
pub fn transfer(
    nodes: &[String],
    members: &[Member],
    node: NodeId,
    within: Duration,
) -> Result<AdminRequest, Failure> {
    // A node that has lost its disk has two slots until its former incarnation is removed.
    let newest = members.iter().filter(|it| it.node == node.number()).max_by_key(|it| it.life);
    let Some(successor) = newest.filter(|it| !it.leaves) else {
        let what = if newest.is_some() { "is leaving" } else { "is no member of" };
        let why = format!("node {node} {what} the group; `quorate members` shows the voters");
        return Err(Failure::Refused(why));
    };
    let mut request = AdminRequest::new(nodes, Ask::Status, within);
    // A follower with an older program does not say where the leader is.
    for member in members {
        request.place_of(member.address.clone());
    }
    request.transfer = Some((node, Transfer { to: Slot::new(successor.slot), has_begun: false }));
    Ok(request)
}

/// Checks the answer to [`leave`] or [`transfer`].
///
/// # Errors
/// [`Failure::Refused`], if it is another kind of answer.
pub fn left_in(answer: &ReplyBody<(), ()>) -> Result<(), Failure> {
    match answer {
        ReplyBody::Left => Ok(()),
        _ => Err(Failure::nonsense()),
    }
}

#[cfg(test)]
mod tests;
