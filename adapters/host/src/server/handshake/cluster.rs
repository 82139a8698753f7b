//! The handshake of nodes with many groups: each says which data folder it has, and the other compares that with what it
//! [remembers](Known).
//!
//! No message goes either way until the meeting is durable. Otherwise a restart would let the other node return with older data.
//! A copy meets no node before it has passed its [trial](crate::group::trial).

use super::roster::{PATIENCE, PAUSE};
use crate::config::cluster::Config;
use crate::disk::origin::IF_NEWEST;
use crate::group::Stopped;
use crate::group::cluster::HAS_MOVED;
use crate::group::cluster::directory::DIRECTORY;
use crate::group::cluster::known::{
    Answer, FORMAT, Hello, Known, Life, Meaning, ON_TRIAL, Refusal,
};
use crate::group::cluster::refusals::{Check, Refusals};
use crate::group::cluster::wire::{First, NODES};
use crate::group::trial::{PASSED, Trial};
use crate::server::Io;
use crate::server::connections::Peer;
use crate::server::dialer::{Attempt, Failure, Greeting, LinkId, Miss, Target, Verdict};
use crate::server::io::ConnectionId;
use crate::storage::shared_log::Task;
use crate::tls::one_node;
use crate::wire::frame::{self, Kind};
use crate::wire::introduction::FirstFrame;
use crate::wire::protocol::Welcome;
use quorate::id::NodeId;
use quorate::time::Span;
use std::collections::{BTreeMap, BTreeSet};

/// The pause after another node has refused this one.
const REFUSED: Span = Span::millis(250);

/// A meeting that waits for the disk.
#[derive(Clone, Copy)]
enum Meeting {
    Accepted(ConnectionId, Life),
    Dialed(Attempt),
}

/// What a node remembers of the others, and its links to them.
pub(in crate::server) struct Nodes {
    me: NodeId,
    life: Life,
    all: Vec<NodeId>,
    pub(in crate::server) known: Known,
    /// The address of each other node, and what the log has said about it.
    links: BTreeMap<NodeId, (String, Option<String>)>,
    /// How many records of `known` were made, how many are durable, and how many must be for all meetings.
    written: u64,
    durable: u64,
    needed: u64,
    /// The newest meeting with each node in each direction.
    meetings: BTreeMap<(NodeId, bool), (u64, Meeting)>,
    /// The nodes that know of fewer replacements than this one. The answer to their next hello lists them.
    behind: BTreeSet<NodeId>,
    /// Set until a copy has passed it, and the nodes whose last hello from this one only asked.
    trial: Option<Trial>,
    asked: BTreeSet<NodeId>,
    /// Whether the operator vouches for the data folder.
    accept_copy: bool,
    refusals: Refusals,
    /// The nodes that have accepted this one, until the node takes them.
    pub(in crate::server) accepted_by: Vec<NodeId>,
    /// Why the node must end.
    pub(in crate::server) end: Option<Stopped>,
}

impl Nodes {
    pub(in crate::server) fn open(io: &mut Io, config: &Config, known: Known, life: Life) -> Self {
        let (me, mut links) = (NodeId::new(config.node.id), BTreeMap::new());
        for other in config.nodes.iter().filter(|it| it.node != me) {
            let (address, name) = (other.address.clone(), one_node(DIRECTORY, other.node));
            links.insert(other.node, (address.clone(), None));
            io.open_link(
                LinkId::Node(other.node),
                Target { address, name, group: NODES, patience: PATIENCE, pause: PAUSE },
            );
        }
        let (all, meetings) = (config.nodes.iter().map(|it| it.node).collect(), BTreeMap::new());
        Self {
            me,
            life,
            all,
            trial: known.copy.is_some().then(Trial::default),
            asked: BTreeSet::new(),
            accept_copy: config.accept_copy,
            refusals: Refusals::default(),
            known,
            links,
            written: 0,
            durable: 0,
            needed: 0,
            meetings,
            behind: BTreeSet::new(),
            accepted_by: Vec::new(),
            end: None,
        }
    }

    fn hello(&self, to: NodeId) -> Hello {
        Hello::new(self.me, self.life, to, self.all.clone())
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

    /// Checks another node. The meeting goes on when it is durable.
    fn meet(
        &mut self,
        io: &mut Io,
        (node, life): (NodeId, Life),
        meeting: Meeting,
    ) -> Result<(), Refusal> {
        if self.known.meet(&self.all, node, life)? {
            self.save(io);
            self.needed = self.written;
        }
        self.meetings.insert((node, matches!(meeting, Meeting::Dialed(_))), (self.needed, meeting));
        Ok(())
    }

    /// So many more records are durable. Finishes the meetings that have waited for them.
    pub(in crate::server) fn finish(&mut self, io: &mut Io, durable: u64) {
        self.durable += durable;
        self.meetings.retain(|&(node, _), &mut (needed, meeting)| {
            match meeting {
                _ if needed > self.durable => return true,
                Meeting::Accepted(id, life) if io.identify(id, Peer::Node(node, life)) => {
                    io.answer(id, NODES, &Answer::Accepted(self.life));
                }
                Meeting::Dialed(attempt) if io.accept_link(attempt) => {
                    self.links.entry(node).and_modify(|it| it.1 = None);
                    self.accepted_by.push(node);
                }
                Meeting::Accepted(..) | Meeting::Dialed(_) => {}
            }
            false
        });
    }

    /// A node of another cluster may have connected to this one while its data folder was empty. The node at the address in the
    /// file counts for more than such a meeting. Nodes that take part forget nothing, and a lost folder needs their consent too.
    fn forget_stranger(&mut self, node: NodeId, life: &Life) {
        let is_stranger = |it: &Life| it.slot == life.slot && it.incarnation != life.incarnation;
        if !self.known.takes_part && self.known.nodes.get(&node).is_some_and(is_stranger) {
            self.known.nodes.remove(&node);
        }
    }

    /// Answers the first frame of a connection.
    pub(in crate::server) fn admit(
        &mut self,
        io: &mut Io,
        id: ConnectionId,
        first: First,
    ) -> Result<(), frame::Error> {
        let guest = io.connections.guest(id);
        // The role in all groups. One in a single group is looked up for each request.
        let role = guest.role(DIRECTORY);
        match &first {
            First::Node(hello) => guest.check_node(DIRECTORY, hello.from)?,
            First::Other(group, FirstFrame::Client)
                if role.is_none() && guest.role(*group).is_none() =>
            {
                let why =
                    format!("its certificate gives it no role in group {group}, nor in group 0");
                return Err(frame::Error::Forbidden(why));
            }
            First::Other(..) => {}
        }
        match first {
            First::Node(mut hello) => {
                let only_asks = hello.format == ON_TRIAL;
                hello.format = if only_asks { FORMAT } else { hello.format };
                let meets = !only_asks && self.trial.is_none();
                let checked = self.hello(self.me).check(&hello);
                match checked.and_then(|()| {
                    if self.behind.remove(&hello.from) {
                        Err(Refusal::OtherSlot(self.known.replaced.clone()))
                    } else if meets {
                        self.meet(io, (hello.from, hello.life), Meeting::Accepted(id, hello.life))
                    } else {
                        self.known.clone().meet(&self.all, hello.from, hello.life).map(drop)
                    }
                }) {
                    Ok(()) if meets => return Ok(()),
                    Ok(()) if only_asks => io.answer(id, NODES, &Answer::Accepted(self.life)),
                    // An answer would tell the run of this copy. The other node tries again.
                    Ok(()) => {}
                    // The other node logs it.
                    Err(refusal) => io.answer(id, NODES, &Answer::Refused(refusal)),
                }
            }
            First::Other(group, FirstFrame::Client) if io.identify(id, Peer::Client(role)) => {
                io.answer(id, group, &Welcome::Here { node: self.me });
                return Ok(());
            }
            First::Other(group, FirstFrame::Client) => io.answer(id, group, &Welcome::Full),
            // A member of a single group.
            First::Other(group, FirstFrame::Member { .. }) => {
                io.answer(id, group, &Welcome::NotAMember)
            }
            // A question that nodes with many groups do not answer.
            First::Other(..) => {}
        }
        io.close(id);
        Ok(())
    }

    /// Introduces this node, and decides by the answer.
    pub(in crate::server) fn greet(
        &mut self,
        io: &mut Io,
        attempt: Attempt,
        greeting: Greeting<'_>,
    ) -> Verdict {
        let LinkId::Node(to) = attempt.link else { return Verdict::End };
        let answer = match greeting {
            Greeting::Opened(_) => {
                let mut hello = self.hello(to);
                self.asked.remove(&to);
                if self.trial.is_some() {
                    hello.format = ON_TRIAL;
                    self.asked.insert(to);
                }
                io.answer(attempt.connection, NODES, &hello);
                return Verdict::Await(Kind::Hello);
            }
            Greeting::Frame(body) => frame::decode(body),
            Greeting::Broke(error) => Err(error),
        };
        match &answer {
            Ok(Answer::Accepted(life)) => {
                self.refusals.accepted_by(to);
                self.forget_stranger(to, life);
            }
            Ok(Answer::Refused(Refusal::OtherSlot(theirs)))
                if theirs.len() < self.known.replaced.len() =>
            {
                self.behind.insert(to);
            }
            _ => {}
        }
        Verdict::Next(match answer {
            // The consent of a node that the copy would refuse does not count: the copy would wait for it after the trial.
            Ok(Answer::Accepted(life)) if self.asked.contains(&to) => {
                match self.known.clone().meet(&self.all, to, life) {
                    Ok(_) => {
                        self.consent(io, to);
                        Failure::SILENT
                    }
                    Err(refusal) => Failure::Refused(refusal.explain(to)),
                }
            }
            Ok(Answer::Refused(Refusal::Format(FORMAT))) if self.asked.contains(&to) => {
                let why = "its program is older, and cannot check a copy of a data folder";
                Failure::Refused(format!("{why}; upgrade it or, {IF_NEWEST}"))
            }
            Ok(Answer::Accepted(life)) => match self.meet(io, (to, life), Meeting::Dialed(attempt))
            {
                Ok(()) => return Verdict::Hold,
                Err(refusal) => Failure::Refused(refusal.explain(to)),
            },
            Ok(Answer::Refused(refusal)) => match self.refused_by(io, to, &refusal) {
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
            Err(error) => Failure::Broke(error),
        })
    }

    /// Another node would accept this copy.
    fn consent(&mut self, io: &mut Io, by: NodeId) {
        self.trial.iter_mut().for_each(|it| it.consent(by, io.now.mono));
        if self.trial_needs(io).is_some_and(|it| it.is_empty()) {
            self.trial = None;
            self.known.copy.iter().for_each(|it| io.warn(format!("{} {PASSED}", it.display())));
        }
    }

    /// The nodes whose consent this copy lacks. `None` if it is not on trial.
    pub(in crate::server) fn trial_needs(&self, io: &Io) -> Option<Vec<NodeId>> {
        Some(self.trial.as_ref()?.missing(self.links.keys().copied(), io.now.mono))
    }

    /// What it means that another node has refused this one. What must be remembered of it is on its way to the disk.
    fn refused_by(&mut self, io: &mut Io, by: NodeId, refusal: &Refusal) -> Meaning {
        let check = match self.trial {
            _ if self.accept_copy => Check::Off,
            Some(_) => Check::UnderWay,
            None => Check::AtNextStart,
        };
        let before = self.known.clone();
        let meaning =
            self.refusals.hear(&mut self.known, (&self.all, self.me), (by, refusal), check);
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
        if let Meaning::Over(why) = self.known.refused_by(&self.all, self.me, &word) {
            (self.end, self.known.refused) = (Some(Stopped::for_good(&why)), Some(why));
        }
        self.known.replaced = nodes.to_vec();
        self.save(io);
    }

    /// Logs why another node refuses this one, once for each reason.
    pub(in crate::server) fn miss(&mut self, io: &mut Io, link: LinkId, why: Miss) {
        let (LinkId::Node(node), Miss::Failed(failure)) = (link, why) else { return };
        let Some((address, reported)) = self.links.get_mut(&node) else { return };
        if let Some(why) = failure.lasting().filter(|it| reported.as_ref() != Some(it)) {
            io.warn(format!("node {node} at {address}: {why}"));
            *reported = Some(why);
        }
        if reported.is_some() {
            io.pause_link(link, REFUSED);
        }
    }
}
