//! The handshake of nodes with many groups: each says which data folder it has, and the other compares that with what it
//! [remembers](Known).
//!
//! No message goes either way until the meeting is durable. Otherwise a restart would let the other node return with older data.
//! A copy meets no node before it has passed its [trial](crate::group::trial).

mod frames;
mod links;
mod listed;

pub(in crate::server) use frames::hello_in;

use crate::config::cluster::Config;
use crate::disk::origin::IF_NEWEST;
use crate::group::Stopped;
use crate::group::cluster::HAS_MOVED;
use crate::group::cluster::directory::DIRECTORY;
use crate::group::cluster::known::{
    Answer, FORMAT, Hello, Known, Life, Meaning, ON_TRIAL, Refusal,
};
use crate::group::cluster::refusals::{Check, Refusals};
use crate::group::cluster::view::View;
use crate::group::cluster::wire::NODES;
use crate::group::trial::{PASSED, Trial};
use crate::server::Io;
use crate::server::connections::Peer;
use crate::server::dialer::{Attempt, Failure, Greeting, LinkId, Verdict};
use crate::server::io::ConnectionId;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::shared_log::Task;
use crate::wire::connect::longest_pause;
use crate::wire::frame::{self, Kind};
use crate::wire::introduction::FirstFrame;
use crate::wire::protocol::Welcome;
use frames::{Card, FOLLOWS, Said};
use links::Link;
use quorate::id::{GroupId, NodeId};
use quorate::time::Instant;

/// What a node that wants to join says of one without a membership.
const TAKES_NONE: &str = "it takes no new node until it is part of a cluster with rules 6, which `quorate status --group 0` shows";

/// A meeting that waits for the disk.
#[derive(Clone, Copy)]
enum Meeting {
    Accepted(ConnectionId, Life),
    Dialed(Attempt),
}

/// The only founder of a cluster, with an empty data folder, first waits for nodes that have joined it before.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::server) enum Solitude {
    Waits(Instant),
    /// One of them has connected.
    IsKnown,
    /// None has, or this is another kind of start.
    Over,
}

/// What a node remembers of the others, and its links to them.
pub(in crate::server) struct Nodes {
    me: NodeId,
    life: Life,
    founders: Vec<NodeId>,
    pub(in crate::server) known: Known,
    links: SortedMap<LinkId, Link>,
    /// Whether the node was told to join.
    joins: bool,
    /// While its data folder is empty: the identity that each other founder has, and how many of them its membership lists.
    identities: SortedMap<NodeId, (u64, usize)>,
    /// The nodes that say that this data folder is no longer part of the cluster.
    dismissed_by: SortedSet<NodeId>,
    /// How many records of `known` were made, how many are durable, and how many must be for all meetings.
    written: u64,
    durable: u64,
    needed: u64,
    /// The newest meeting with each node in each direction.
    meetings: SortedMap<(NodeId, bool), (u64, Meeting)>,
    /// The nodes that know of fewer replacements than this one. The answer to their next hello lists them.
    behind: SortedSet<NodeId>,
    /// Set until a copy has passed it, and the nodes whose last hello from this one only asked.
    trial: Option<Trial>,
    asked: SortedSet<NodeId>,
    /// Whether the operator vouches for the data folder.
    accept_copy: bool,
    refusals: Refusals,
    /// The nodes that have accepted this one, until it takes part.
    pub(in crate::server) accepted_by: SortedSet<NodeId>,
    /// The addresses at which a cluster that has begun anew looks for another one. Empty once it has found none at any of them.
    rivals: Vec<String>,
    pub(in crate::server) solitude: Solitude,
    /// Why the node must end.
    pub(in crate::server) end: Option<Stopped>,
}

impl Nodes {
    pub(in crate::server) fn open(
        io: &mut Io,
        config: &Config,
        view: &mut View,
        known: Known,
        life: Life,
    ) -> Self {
        let would_found =
            !known.takes_part && config.join.is_empty() && view.membership().is_none();
        let pause = longest_pause(&view.description().address);
        let mut it = Self {
            solitude: if would_found && view.others().is_empty() {
                Solitude::Waits(io.now.mono.after(pause))
            } else {
                Solitude::Over
            },
            me: view.me,
            life,
            founders: view.stored.founders.clone(),
            joins: !config.join.is_empty(),
            identities: SortedMap::new(),
            dismissed_by: SortedSet::new(),
            trial: known.copy.is_some().then(Trial::default),
            asked: SortedSet::new(),
            accept_copy: config.accept_copy,
            refusals: Refusals::default(),
            known,
            links: SortedMap::new(),
            written: 0,
            durable: 0,
            needed: 0,
            meetings: SortedMap::new(),
            behind: SortedSet::new(),
            accepted_by: SortedSet::new(),
            rivals: Vec::new(),
            end: None,
        };
        it.follow(io, view);
        it.search(io, config.join.clone());
        it
    }

    fn hello(&self, view: &View, to: NodeId) -> Hello {
        Hello::new(self.me, self.life, to, view.stored.founders.clone())
    }

    /// Writes down what is remembered. It becomes durable before whatever is written afterwards.
    pub(in crate::server) fn save(&mut self, io: &mut Io) {
        let waiting = &mut io.disks.shared.waiting;
        // A record replaces the one just before it, so hellos make the queue of a slow disk no longer.
        if waiting.pop_if(|it| matches!(it, Task::Known(_))).is_none() {
            self.written += 1;
        }
        waiting.push(Task::Known(self.known.encode()));
    }

    /// Compares the life of another node with what is remembered. Returns whether there is something new to be recorded.
    fn check(known: &mut Known, view: &View, node: NodeId, life: Life) -> Result<bool, Refusal> {
        match view.membership().map(|it| it.nodes.get(&node)) {
            None => known.meet(&view.stored.founders, node, life),
            Some(Some(it)) if (it.incarnation, it.slot) == (Some(life.incarnation), life.slot) => {
                known.meet_in_slot(node, life)
            }
            Some(it) => Err(it
                .and_then(|it| it.incarnation)
                .map_or(Refusal::OtherSlot(Vec::new()), Refusal::Lost)),
        }
    }

    /// Checks another node. The meeting goes on when it is durable.
    fn meet(
        &mut self,
        io: &mut Io,
        view: &View,
        (node, life): (NodeId, Life),
        meeting: Meeting,
    ) -> Result<(), Refusal> {
        if Self::check(&mut self.known, view, node, life)? {
            self.save(io);
            self.needed = self.written;
        }
        self.meetings.insert((node, matches!(meeting, Meeting::Dialed(_))), (self.needed, meeting));
        Ok(())
    }

    /// So many more records are durable. Finishes the meetings that have waited for them.
    pub(in crate::server) fn finish(&mut self, io: &mut Io, view: &mut View, durable: u64) {
        self.durable += durable;
        for (key @ (node, _), (needed, meeting)) in std::mem::take(&mut self.meetings) {
            match meeting {
                _ if needed > self.durable => drop(self.meetings.insert(key, (needed, meeting))),
                Meeting::Accepted(id, life) if io.identify(id, Peer::Node(node, life)) => {
                    self.answer(io, view, id, Answer::Accepted(self.life));
                }
                Meeting::Dialed(attempt) if io.accept_link(attempt) => {
                    self.reach(view, node);
                    self.accepted_by.insert(node);
                }
                Meeting::Accepted(..) | Meeting::Dialed(_) => {}
            }
        }
    }

    /// A node of another cluster may have connected to this one while its data folder was empty. The node at the address in the
    /// file counts for more than such a meeting. Nodes that take part forget nothing, and a lost folder needs their consent too.
    fn forget_stranger(&mut self, node: NodeId, life: &Life) {
        let is_stranger = |it: &Life| it.slot == life.slot && it.incarnation != life.incarnation;
        if !self.known.takes_part && self.known.nodes.get(&node).is_some_and(is_stranger) {
            self.known.nodes.remove(&node);
        }
    }

    /// Answers the first frame of a client, or of a node of a single group.
    pub(in crate::server) fn welcome(
        &self,
        io: &mut Io,
        id: ConnectionId,
        group: GroupId,
        first: &FirstFrame,
    ) -> Result<(), frame::Error> {
        match first {
            FirstFrame::Client => return welcome_client(io, id, group, self.me),
            FirstFrame::Member { .. } => io.answer(id, group, &Welcome::NotAMember),
            // A question that nodes with many groups do not answer.
            _ => {}
        }
        io.close(id);
        Ok(())
    }

    /// Answers the hello of another node.
    pub(in crate::server) fn admit(
        &mut self,
        io: &mut Io,
        view: &mut View,
        id: ConnectionId,
        (mut hello, card): (Hello, Option<Card>),
    ) -> Result<(), frame::Error> {
        io.connections.guest(id).check_node(DIRECTORY, hello.from)?;
        let only_asks = hello.format == ON_TRIAL || hello.to == NodeId::ZERO;
        hello.format = if hello.format == ON_TRIAL { FORMAT } else { hello.format };
        let meets = !only_asks && self.trial.is_none();
        let checked = match card {
            None if view.membership().is_none() && view.is_founder => {
                self.hello(view, self.me).check(&hello)
            }
            card => self.check_listed(io, view, &hello, card),
        };
        let peer = (hello.from, hello.life);
        match checked.and_then(|()| {
            if self.behind.remove(&hello.from) && view.membership().is_none() {
                Err(Refusal::OtherSlot(self.known.replaced.clone()))
            } else if meets {
                self.meet(io, view, peer, Meeting::Accepted(id, hello.life))
            } else {
                Self::check(&mut self.known.clone(), view, peer.0, peer.1).map(drop)
            }
        }) {
            Ok(()) if meets => return Ok(()),
            Ok(()) if only_asks => self.answer(io, view, id, Answer::Accepted(self.life)),
            // An answer would tell the run of this copy. The other node tries again.
            Ok(()) => {}
            // The other node logs it.
            Err(refusal) => self.answer(io, view, id, Answer::Refused(refusal)),
        }
        io.close(id);
        Ok(())
    }

    /// Introduces this node, and decides by the answer.
    pub(in crate::server) fn greet(
        &mut self,
        io: &mut Io,
        view: &mut View,
        attempt: Attempt,
        greeting: Greeting<'_>,
    ) -> Verdict {
        let to = if let LinkId::Node(to) = attempt.link { to } else { NodeId::ZERO };
        let said = match greeting {
            Greeting::Opened(_) => {
                let mut hello = self.hello(view, to);
                self.asked.remove(&to);
                if self.trial.is_some() {
                    hello.format = ON_TRIAL;
                    self.asked.insert(to);
                }
                match self.card(view, to) {
                    Some(card) => io.answer(attempt.connection, NODES, &(hello, card)),
                    None => io.answer(attempt.connection, NODES, &hello),
                }
                return Verdict::Await(Kind::Hello);
            }
            Greeting::Frame(body) => frame::decode(body),
            Greeting::Broke(error) => Err(error),
        };
        let answer = match said {
            Ok(Said::Refused(Refusal::Format(FOLLOWS))) => return Verdict::Await(Kind::Reply),
            Ok(Said::Listed(listing)) => self.read_listing(view, *listing),
            Ok(Said::Refused(Refusal::Lost(theirs))) if view.membership().is_some() => {
                Err(Self::unlisted(view, to, theirs))
            }
            Ok(Said::Refused(_)) if to == NodeId::ZERO => {
                Err(Failure::Refused(TAKES_NONE.to_owned()))
            }
            Ok(Said::Accepted(life)) => Ok(Answer::Accepted(life)),
            Ok(Said::Refused(refusal)) => Ok(Answer::Refused(refusal)),
            Err(error) => Err(Failure::Broke(error)),
        };
        match answer {
            Ok(_) if to == NodeId::ZERO => {
                self.links.remove(&LinkId::Search);
                Verdict::End
            }
            Ok(answer) => self.follow_answer(io, view, (attempt, to), answer),
            Err(failure) => Verdict::Next(failure),
        }
    }

    fn follow_answer(
        &mut self,
        io: &mut Io,
        view: &View,
        (attempt, to): (Attempt, NodeId),
        answer: Answer,
    ) -> Verdict {
        match &answer {
            Answer::Accepted(life) => {
                self.refusals.accepted_by(to);
                self.forget_stranger(to, life);
            }
            Answer::Refused(Refusal::OtherSlot(_)) if view.membership().is_some() => {
                return Verdict::Next(Failure::SILENT);
            }
            Answer::Refused(Refusal::OtherSlot(theirs))
                if theirs.len() < self.known.replaced.len() =>
            {
                self.behind.insert(to);
            }
            Answer::Refused(_) => {}
        }
        Verdict::Next(match answer {
            // The consent of a node that the copy would refuse does not count: the copy would wait for it after the trial.
            Answer::Accepted(life) if self.asked.contains(&to) => {
                match Self::check(&mut self.known.clone(), view, to, life) {
                    Ok(_) => {
                        self.consent(io, view, to);
                        Failure::SILENT
                    }
                    Err(refusal) => Failure::Refused(refusal.explain(to)),
                }
            }
            Answer::Refused(Refusal::Format(FORMAT)) if self.asked.contains(&to) => {
                let why = "its program is older, and cannot check a copy of a data folder";
                Failure::Refused(format!("{why}; upgrade it or, {IF_NEWEST}"))
            }
            Answer::Accepted(life) => {
                match self.meet(io, view, (to, life), Meeting::Dialed(attempt)) {
                    Ok(()) => return Verdict::Hold,
                    Err(refusal) => Failure::Refused(refusal.explain(to)),
                }
            }
            Answer::Refused(refusal) => match self.refused_by(io, view, to, &refusal) {
                Meaning::TryAgain(why) => Failure::Refused(why),
                Meaning::Moved => {
                    self.end.get_or_insert(Stopped(HAS_MOVED.to_owned()));
                    return Verdict::End;
                }
                Meaning::Over(why) => {
                    self.end = Some(Stopped::for_good(why));
                    return Verdict::End;
                }
            },
        })
    }

    /// Another node would accept this copy.
    fn consent(&mut self, io: &mut Io, view: &View, by: NodeId) {
        self.trial.iter_mut().for_each(|it| it.consent(by, io.now.mono));
        if self.trial_needs(io, view).is_some_and(|it| it.is_empty()) {
            self.trial = None;
            self.known.copy.iter().for_each(|it| io.warn(format!("{} {PASSED}", it.display())));
        }
    }

    /// The nodes whose consent this copy lacks. `None` if it is not on trial.
    pub(in crate::server) fn trial_needs(&self, io: &Io, view: &View) -> Option<Vec<NodeId>> {
        Some(self.trial.as_ref()?.missing(view.others().into_iter(), io.now.mono))
    }

    /// What it means that another node has refused this one. What must be remembered of it is on its way to the disk.
    fn refused_by(&mut self, io: &mut Io, view: &View, by: NodeId, refusal: &Refusal) -> Meaning {
        let check = match self.trial {
            _ if self.accept_copy => Check::Off,
            Some(_) => Check::UnderWay,
            None => Check::AtNextStart,
        };
        let before = self.known.clone();
        let meaning =
            self.refusals.hear(&mut self.known, (&view.nodes(), self.me), (by, refusal), check);
        if self.known != before {
            self.save(io);
        }
        meaning
    }

    /// The node has all that the others had, so its data folder is no longer in doubt.
    pub(in crate::server) fn end_doubt(&mut self, io: &mut Io) {
        if self.end.is_none() && self.known.refused.take().is_some() {
            self.save(io);
        }
    }

    /// Takes into account that the directory has replaced nodes. If this node is among them, it must end.
    pub(in crate::server) fn replaced(&mut self, io: &mut Io, nodes: &[NodeId]) {
        let word = Refusal::OtherSlot(nodes.to_vec());
        if let Meaning::Over(why) = self.known.refused_by(&self.founders, self.me, &word) {
            (self.end, self.known.refused) = (Some(Stopped::for_good(&why)), Some(why));
        }
        self.known.replaced = nodes.to_vec();
        self.save(io);
    }
}

/// Answers the first frame of a client at the node `me` of a cluster.
pub(in crate::server) fn welcome_client(
    io: &mut Io,
    id: ConnectionId,
    group: GroupId,
    me: NodeId,
) -> Result<(), frame::Error> {
    let guest = io.connections.guest(id);
    // The role in all groups. One in a single group is looked up for each request.
    let role = guest.role(DIRECTORY);
    if role.is_none() && guest.role(group).is_none() {
        let why = format!("its certificate gives it no role in group {group}, nor in group 0");
        return Err(frame::Error::Forbidden(why));
    }
    if io.identify(id, Peer::Client(role)) {
        io.answer(id, group, &Welcome::Here { node: me });
    } else {
        io.answer(id, group, &Welcome::Full);
        io.close(id);
    }
    Ok(())
}
