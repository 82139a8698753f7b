//! What the operator does with a cluster whose nodes may lie. Each procedure may be interrupted and run again.

mod addresses;
mod clients;
pub(crate) mod lives;
mod moves;
mod nodes;

use super::lane::endpoints;
use super::plan::{Nodes, plan};
use super::{Client, Endpoint, Transport};
use crate::client::group::SignedRequest;
use crate::client::session::Failure;
use crate::config::hybrid_cluster::LEAST;
use crate::group::hybrid_cluster::annex::Amendment;
use crate::group::hybrid_cluster::directory::{
    Command, DIRECTORY, Directory, HIGHEST, MOST, Node, Placement, Response,
};
use crate::group::hybrid_cluster::site::addresses;
use crate::group::hybrid_cluster::wire::{Standing, ToNode};
use crate::service::Service;
use crate::wire::diagnostics::FIGURES;
use quorate::codec::Codec;
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::rules::RulesNumber;
use quorate::time::{Instant, Span};
use quorate::{StateMachine as _, quorum};
use std::collections::BTreeMap;

/// The pause between two looks at the groups, at least and for each group, and how long a node has for its answer.
const PAUSE: Span = Span::millis(100);
const FOR_EACH: Span = Span::millis(2);
const ATTEMPT: Span = Span::secs(1);
/// How many groups, and how many nodes, one command names. So it fits into a signed request.
const GROUPS: usize = 1_000;
const NODES: usize = 16;

/// What the nodes have said about each group.
#[doc(hidden)]
pub type Standings = BTreeMap<GroupId, BTreeMap<Slot, Standing>>;

/// The operator of a cluster.
#[derive(Debug)]
pub struct Operator<'a, S, T> {
    client: &'a mut Client<S>,
    transport: &'a mut T,
    /// How long each step may take. A procedure has no limit while its steps succeed.
    within: Span,
    has_readdressed: bool,
    is_forced: bool,
}

fn refused<T>(why: impl Into<String>) -> Result<T, Failure> {
    Err(Failure::Refused(why.into()))
}

/// Whether a quorum of these members is ready in this generation.
fn is_ready(
    said: &BTreeMap<Slot, Standing>,
    placement: &Placement,
    (generation, members): (u32, Members),
) -> bool {
    let has_it =
        |it: &Slot| said.get(it).is_some_and(|it| it.is_ready && it.generation >= Some(generation));
    placement.nodes_at(members).iter().filter(has_it).count() >= quorum::correct(members.len())
}

impl<'a, S: Service<Command: Codec>, T: Transport<S>> Operator<'a, S, T> {
    /// Changes need a client that is [the operator's](Client::of_operator).
    #[doc(hidden)]
    pub const fn new(client: &'a mut Client<S>, transport: &'a mut T, within: Span) -> Self {
        Self { client, transport, within, has_readdressed: false, is_forced: false }
    }

    /// Lets the next procedures finish a move, or change the nodes, although a group is left without a quorum that runs.
    pub const fn force(&mut self) -> &mut Self {
        self.is_forced = true;
        self
    }

    fn after(&self, span: Span) -> Instant {
        self.transport.now().mono.after(span)
    }

    /// Waits until this is true, but not beyond that time.
    fn wait(&mut self, until: Instant, is_done: impl Fn(&Client<S>) -> bool) -> bool {
        while !is_done(self.client) && self.transport.now().mono < until {
            self.client.wait(self.transport, until);
        }
        is_done(self.client)
    }

    fn pause(&mut self, span: Span) {
        self.wait(self.after(span), |_| false);
    }

    fn late<R>(&self, what: &str, why: &str) -> Result<R, Failure> {
        Err(Failure::NoAnswer {
            within: self.within.into(),
            nodes: vec![(what.to_owned(), why.to_owned())],
        })
    }

    /// Reads the directory. It shows every change that was answered before.
    ///
    /// # Errors
    /// [`Failure::NoAnswer`] if the directory has no quorum.
    pub fn directory(&mut self) -> Result<Directory, Failure> {
        // A read that has begun in this microsecond may be older than the last change.
        self.pause(Span::micros(1));
        let now = self.transport.now();
        self.client.read_again(now);
        let is_read = self.wait(self.after(self.within), |it| it.reading.current >= Some(now.mono));
        match self.client.directory.clone().filter(|_| is_read) {
            Some(directory) => Ok(directory),
            None => self.late("the directory", "has no quorum, or its nodes do not know this key; `quorate status --group 0` shows which nodes run"),
        }
    }

    /// Asks the node at this address about the directory.
    fn question(&mut self, address: &str, number: u64) -> Option<String> {
        let port = self.client.endpoint_at(address);
        self.client.question = port.as_ref().map(|it| (it.key, number, None));
        port.into_iter().for_each(|it| self.client.send(it, DIRECTORY, &ToNode::Question(number)));
        self.wait(self.after(ATTEMPT), |it| it.question.as_ref().is_some_and(|it| it.2.is_some()));
        self.client.question.take()?.2?
    }

    /// Waits until a node says that the directory has these rules. Before, the nodes drop a command that needs them.
    fn await_rules(&mut self, needed: RulesNumber) -> Result<(), Failure> {
        let until = self.after(self.within);
        for member in self.client.nodes.members(None).iter().cycle() {
            let said = self
                .question(&member.address, FIGURES)
                .and_then(|it| it.strip_prefix("rules ")?.parse().ok());
            if said >= Some(needed.number()) {
                return Ok(());
            } else if self.transport.now().mono >= until {
                break;
            }
            self.pause(PAUSE);
        }
        refused(format!(
            "this needs rules {needed}; `quorate status --group 0` shows which node holds them back. If that one is lost or lies, restart the others with --force-rules"
        ))
    }

    fn command(&mut self, command: Command) -> Result<u32, Failure> {
        let needed = Directory::rules_needed_by(&command);
        if needed > RulesNumber::FIRST {
            self.await_rules(needed)?;
        }
        let request = SignedRequest::critical::<Directory>(command)?;
        let ticket = self.client.ask_as(
            self.transport.now(),
            self.client.in_directory(),
            (request.kind, request.asked),
            self.within,
        );
        match (request.read)(self.client.finish(self.transport, ticket)?)? {
            Response::Done { changed } => Ok(changed),
            Response::WasRemoved(group) => refused(format!(
                "group {group} was removed, and its number is never used again; choose other numbers"
            )),
            Response::TooMany => refused(format!(
                "there would be more than {MOST} groups; remove some, or use other nodes"
            )),
            _ => refused(
                "the directory has refused the change; compare the ids and keys in this file with those in the files of the nodes",
            ),
        }
    }

    /// Changes the annex, or else is refused for this reason.
    fn amend(&mut self, amendment: Amendment, why: &str) -> Result<(), Failure> {
        if self.command(Command::Amend(amendment))? > 0 { Ok(()) } else { refused(why) }
    }

    /// Asks each member of the directory once who the members are.
    fn round(&mut self) {
        self.wait(self.after(self.within), |it| it.round.is_none());
        self.client.ask_for_nodes(self.transport.now());
        self.wait(self.after(self.within), |it| it.round.is_none());
    }

    /// That of the file. If the file names none, the number of replicas that most groups have.
    fn replication_factor(&self, directory: &Directory) -> u8 {
        let file = &self.client.config;
        if file.names_factor || usize::from(file.replication_factor) != LEAST {
            return file.replication_factor;
        }
        let mut groups_with = [0_usize; Members::MOST];
        for it in directory.groups.values() {
            groups_with.get_mut(it.members.len()).into_iter().for_each(|it| *it += 1);
        }
        (0..)
            .zip(groups_with)
            .filter(|it| it.1 > 0)
            .max_by_key(|it| it.1)
            .map_or(file.replication_factor, |it| it.0)
    }

    /// Lets the directory list its present members. Returns it, and which of them answer.
    fn survey(&mut self) -> Result<(Directory, Nodes), Failure> {
        let until = self.after(self.within);
        self.round();
        while !self.client.nodes.is_confirmed() {
            if self.transport.now().mono >= until {
                return Err(self.client.nodes.no_answer(self.within.into()));
            }
            self.pause(PAUSE);
            self.round();
        }
        let (is_first, directory) = (self.client.directory.is_none(), self.directory()?);
        if is_first
            && endpoints(&self.client.nodes.config().council)
                .values()
                .any(|it| self.client.other_address(it).is_some())
        {
            // The round has missed a node that has moved.
            return self.survey();
        }
        let known = &self.client.nodes;
        let (mut ports, members) = (endpoints(&known.config().council), known.members(None));
        let staying: Members = ports.keys().copied().collect();
        let answering = members
            .iter()
            .filter(|it| known.has_confirmed(it))
            .map(|it| Slot::new(it.slot))
            .collect();
        let listed = members.into_iter().filter_map(|it| {
            let (slot, Endpoint { address, key }) = ports.remove_entry(&Slot::new(it.slot))?;
            let before = directory.nodes.get(&slot).filter(|before| before.id.number() == it.node);
            let zone = self
                .client
                .config
                .zones
                .get(&it.node)
                .or(before.map(|it| &it.zone))
                .cloned()
                .unwrap_or_default();
            // An old file must not take a change of addresses back.
            let addresses = before.map_or([it.address, address], |it| it.addresses.clone());
            let node = Node { id: NodeId::new(it.node), key, addresses, zone };
            (before != Some(&node)).then_some((slot, node))
        });
        let (listed, nodes) = (
            Vec::from_iter(listed),
            Nodes { staying, answering, replication_factor: self.replication_factor(&directory) },
        );
        let is_reusing = listed
            .iter()
            .any(|(slot, node)| directory.nodes.get(slot).is_some_and(|it| it.id != node.id));
        let list = if is_reusing { Command::ListAgain } else { Command::List };
        listed.chunks(NODES).try_for_each(|it| self.command(list(it.to_vec())).map(drop))?;
        Ok((if listed.is_empty() { directory } else { self.directory()? }, nodes))
    }

    /// Asks those of these nodes that have a replica how these groups stand. A node that is silent for a second is left out.
    #[doc(hidden)]
    pub fn standings(
        &mut self,
        directory: &Directory,
        groups: impl Iterator<Item = GroupId>,
        nodes: Members,
    ) -> Standings {
        let mut asked = Vec::new();
        for group in groups {
            let seated = directory
                .groups
                .get(&group)
                .map_or(nodes, |it| it.nodes_at(it.seated()).shared(nodes));
            for (slot, node) in directory.nodes.iter().filter(|it| seated.contains(*it.0)) {
                let port = Endpoint {
                    address: addresses(&self.client.config, directory, node)[1].to_owned(),
                    key: node.key,
                };
                self.client.standings.insert((group, node.key), None);
                self.client.send(port, group, &ToNode::Standing);
                asked.push((group, *slot, node.key));
            }
        }
        self.wait(self.after(ATTEMPT), |it| it.standings.values().all(Option::is_some));
        let (said, mut all) = (std::mem::take(&mut self.client.standings), Standings::new());
        for (group, slot, key) in asked {
            all.entry(group)
                .or_default()
                .extend(said.get(&(group, key)).copied().flatten().map(|it| (slot, it)));
        }
        all
    }

    /// Waits until every node has all its replicas ready.
    ///
    /// # Errors
    /// [`Failure::NoAnswer`] if no further group becomes ready in time.
    #[doc(hidden)]
    pub fn await_all(&mut self) -> Result<(), Failure> {
        let directory = self.directory()?;
        let all = (&directory, directory.nodes.keys().copied().collect(), self.within);
        let late =
            self.await_groups(all, directory.groups.keys().copied().collect(), |said, it| {
                it.nodes_at(it.members)
                    .iter()
                    .all(|node| said.get(&node).is_some_and(|it| it.is_ready))
            });
        self.stuck(&late, "has a member that is not ready")
    }

    /// Waits until `is_done` holds for each of these groups, as long as it does for one more in time. Returns the others. It asks
    /// the `nodes` that are known to answer, and after a while all: a survey misses a node that is slow, and a liar may be among the rest.
    fn await_groups(
        &mut self,
        (directory, mut nodes, within): (&Directory, Members, Span),
        mut groups: Vec<GroupId>,
        is_done: impl Fn(&BTreeMap<Slot, Standing>, &Placement) -> bool,
    ) -> Vec<GroupId> {
        let (mut until, all_from) = (self.after(within), self.after(ATTEMPT.times(2)));
        loop {
            if self.transport.now().mono >= all_from {
                nodes = directory.nodes.keys().copied().collect();
            }
            let (said, before) =
                (self.standings(directory, groups.iter().copied(), nodes), groups.len());
            groups.retain(|it| {
                !said
                    .get(it)
                    .zip(directory.groups.get(it))
                    .is_some_and(|(said, placement)| is_done(said, placement))
            });
            until = if groups.len() < before { self.after(within) } else { until };
            if groups.is_empty() || self.transport.now().mono >= until {
                return groups;
            }
            self.pause(PAUSE.max(FOR_EACH.times(groups.len() as u64)));
        }
    }

    fn stuck(&self, groups: &[GroupId], why: &str) -> Result<(), Failure> {
        let Some(first) = groups.first() else { return Ok(()) };
        let what = if groups.len() == 1 {
            format!("group {first}")
        } else {
            format!("group {first}, and {} more", groups.len() - 1)
        };
        self.late(
            &what,
            &format!("{why}; start the nodes that are down, and run the command again"),
        )
    }

    /// Creates the groups from the first to the last number, and waits until they take commands. Returns how many are new.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn create(&mut self, first: GroupId, last: GroupId) -> Result<u32, Failure> {
        if first == DIRECTORY || last.number() > HIGHEST || first > last {
            return refused(format!(
                "where nodes may lie, groups have the numbers from 1 to {HIGHEST}; choose others"
            ));
        }
        let (mut directory, mut nodes) = self.survey()?;
        if nodes.answering != nodes.staying {
            // A node that is just starting would get no replica.
            self.pause(ATTEMPT);
            (directory, nodes) = self.survey()?;
        }
        let all = Vec::from_iter((first.number()..=last.number()).map(GroupId::new));
        let new =
            Vec::from_iter(all.iter().copied().filter(|it| !directory.groups.contains_key(it)));
        if let Some(group) = new.iter().find(|it| directory.removed.contains(it)) {
            return refused(format!(
                "group {group} was removed, and its number is never used again; choose other numbers"
            ));
        } else if directory.groups.len() + new.len() > MOST {
            return refused(format!(
                "there would be more than {MOST} groups; remove some, or use other nodes"
            ));
        }
        let founded = plan(&directory, nodes, &new).0;
        let created = founded
            .chunks(GROUPS)
            .map(|it| self.command(Command::Create(it.to_vec())))
            .sum::<Result<u32, _>>()?;
        let directory = self.directory()?;
        let late =
            self.await_groups((&directory, nodes.answering, self.within), all, |said, it| {
                is_ready(said, it, (it.generation, it.members))
            });
        self.stuck(
            &late,
            "exists, but has no quorum, or the files of its nodes list different clients",
        )
        .map(|()| created)
    }

    /// Removes the groups from the first to the last number, with their data. Returns how many there were.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn remove(&mut self, first: GroupId, last: GroupId) -> Result<u32, Failure> {
        self.command(Command::Remove(first, last))
    }
}
