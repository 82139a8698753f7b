//! What the operator does with a cluster whose nodes may lie. Each procedure may be interrupted and run again.

use super::lane::endpoints;
use super::plan::{Nodes, plan};
use super::{Client, Endpoint, Transport};
use crate::client::group::{SignedRequest, of_call};
use crate::client::members::{KnownMembers, MemberChange, NewMember, Step};
use crate::client::session::Failure;
use crate::config::hybrid_cluster::{LEAST, seat_id};
use crate::group::council::{Answered, Asked};
use crate::group::hybrid::{Decided, Epoch};
use crate::group::hybrid_cluster::directory::{
    Command, DIRECTORY, Directory, HIGHEST, MOST, Node, Placement, Response,
};
use crate::group::hybrid_cluster::site::addresses;
use crate::group::hybrid_cluster::wire::{Standing, ToNode};
use crate::service::Service;
use quorate::client::broadcast::Kind;
use quorate::codec::Codec;
use quorate::group::{Answer, Decree, Seat, Seats};
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::quorum;
use quorate::time::{Instant, Span};
use std::collections::BTreeMap;

/// The pause between two looks at the groups, at least and for each group, and how long a node has for its answer.
const PAUSE: Span = Span::millis(100);
const FOR_EACH: Span = Span::millis(2);
const ATTEMPT: Span = Span::secs(1);
/// How long a move waits for changes that a node has taken without a quorum. The node may lie about them.
const MERGING: Span = Span::secs(3);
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
        Self { client, transport, within }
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

    fn command(&mut self, command: Command) -> Result<u32, Failure> {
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

    /// Asks each member of the directory once who the members are.
    fn round(&mut self) {
        self.wait(self.after(self.within), |it| it.round.is_none());
        self.client.ask_for_nodes(self.transport.now());
        self.wait(self.after(self.within), |it| it.round.is_none());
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
        let (directory, known) = (self.directory()?, &self.client.nodes);
        let (mut ports, members) = (endpoints(&known.config().council), known.members(None));
        let staying: Members = ports.keys().copied().collect();
        let answering = members
            .iter()
            .filter(|it| known.has_confirmed(it))
            .map(|it| Slot::new(it.slot))
            .collect();
        let listed = members.into_iter().filter_map(|it| {
            let (slot, Endpoint { address, key }) = ports.remove_entry(&Slot::new(it.slot))?;
            let before = directory.nodes.get(&slot);
            let zone = self
                .client
                .config
                .zones
                .get(&it.node)
                .or(before.map(|it| &it.zone))
                .cloned()
                .unwrap_or_default();
            let node =
                Node { id: NodeId::new(it.node), key, addresses: [it.address, address], zone };
            (before != Some(&node)).then_some((slot, node))
        });
        let (listed, nodes) = (
            Vec::from_iter(listed),
            Nodes { staying, answering, replication_factor: self.client.config.replication_factor },
        );
        listed
            .chunks(NODES)
            .try_for_each(|it| self.command(Command::List(it.to_vec())).map(drop))?;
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
                    address: addresses(&self.client.config, node)[1].to_owned(),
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
        let (directory, nodes) = self.survey()?;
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

    /// Moves replicas until each node has its share. `tell` takes the number of moves so far, which is also the result.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn balance(&mut self, tell: &mut dyn FnMut(usize)) -> Result<usize, Failure> {
        self.move_replicas(None, tell)
    }

    fn move_replicas(
        &mut self,
        leaver: Option<NodeId>,
        tell: &mut dyn FnMut(usize),
    ) -> Result<usize, Failure> {
        let (mut moved, mut stuck_at) = (0, None);
        loop {
            let (mut directory, mut nodes) = self.survey()?;
            let leaving: Members = directory
                .nodes
                .iter()
                .filter(|it| Some(it.1.id) == leaver)
                .map(|it| *it.0)
                .collect();
            nodes.staying = nodes.staying.minus(leaving);
            if directory.groups.values().all(|it| it.next.is_none()) {
                let moves = plan(&directory, nodes, &[]).1;
                if moves.is_empty() {
                    let has_it = |it: &(&GroupId, &Placement)| {
                        !it.1.nodes_at(it.1.members).shared(leaving).is_empty()
                    };
                    let left =
                        Vec::from_iter(directory.groups.iter().filter(has_it).map(|it| *it.0));
                    // A survey ends before the slowest node has answered.
                    let until = *stuck_at.get_or_insert(self.after(self.within));
                    if !left.is_empty() && self.transport.now().mono < until {
                        self.pause(ATTEMPT);
                        continue;
                    }
                    let why = "cannot move, because too few nodes answer, or because it has used all its 32 seats";
                    return self.stuck(&left, why).map(|()| moved);
                }
                stuck_at = None;
                let groups = Vec::from_iter(moves.iter().map(|it| it.group));
                self.await_groups(
                    (&directory, nodes.answering, MERGING),
                    groups.clone(),
                    |said, _| said.values().all(|it| !it.has_unmerged),
                );
                // A member that is still catching up would be missing from the next quorum.
                let has_quorum =
                    |said: &_, it: &Placement| is_ready(said, it, (it.generation, it.members));
                let late = self.await_groups(
                    (&directory, nodes.answering, self.within),
                    groups,
                    has_quorum,
                );
                self.stuck(&late, "has no quorum")?;
                self.command(Command::Move(moves))?;
                directory = self.directory()?;
            }
            moved += self.finish_moves(&directory, nodes.answering)?;
            tell(moved);
        }
    }

    /// Changes the members of each group whose move is under way, and tells the directory. Returns how many there were.
    fn finish_moves(
        &mut self,
        directory: &Directory,
        answering: Members,
    ) -> Result<usize, Failure> {
        let (now, mut tickets) = (self.transport.now(), Vec::new());
        for (group, placement) in &directory.groups {
            let Some(members) = placement.next else { continue };
            let decree = Decree::<u8>::Seat {
                generation: placement.generation,
                members,
                seats: seats(directory, placement)?,
            };
            let asked = Asked::<_, ()>::Command(decree).to_bytes().unwrap_or_default();
            tickets
                .push((*group, self.client.ask(now, *group, (Kind::Command, asked), self.within)));
        }
        let mut refusal = Ok(());
        for (group, ticket) in &tickets {
            // The standings say whether a request without an answer has taken effect.
            let answer = self
                .client
                .finish(self.transport, *ticket)
                .ok()
                .and_then(|it| Answered::<Decided<()>, Epoch>::from_bytes(&it.answer));
            if let Some(Answered::Done(Decided::Said(answer))) = answer
                && !matches!(answer, Answer::Noted | Answer::Overtaken)
            {
                refusal = refused(format!(
                    "group {group} has refused its new members ({answer:?}); check `operator` in the files of its nodes"
                ));
            }
        }
        refusal?;
        let groups = Vec::from_iter(tickets.iter().map(|it| it.0));
        // Until a quorum of the next members holds their first opening, the node that goes may be the only correct one that has it.
        let has_moved = |said: &_, it: &Placement| {
            it.next.is_some_and(|next| is_ready(said, it, (it.generation + 1, next)))
        };
        let late =
            self.await_groups((directory, answering, self.within), groups.clone(), has_moved);
        let done = groups
            .iter()
            .filter(|it| !late.contains(it))
            .filter_map(|it| Some((*it, directory.groups.get(it)?.generation)));
        let done = Vec::from_iter(done);
        done.chunks(GROUPS)
            .try_for_each(|it| self.command(Command::Finish(it.to_vec())).map(drop))?;
        self.stuck(&late, "has not changed its members").map(|()| done.len())
    }

    /// Changes the members of the directory.
    fn change(&mut self, mut change: MemberChange) -> Result<(), Failure> {
        let until = self.after(self.within);
        while self.transport.now().mono < until {
            self.round();
            match change.next(&self.client.nodes)? {
                Step::Done => return Ok(()),
                Step::Wait => self.pause(KnownMembers::PAUSE.into()),
                Step::Ask(address, number) => {
                    let port = self.client.endpoint_at(&address);
                    self.client.question = port.as_ref().map(|it| (it.key, number, None));
                    port.into_iter()
                        .for_each(|it| self.client.send(it, DIRECTORY, &ToNode::Question(number)));
                    self.wait(self.after(ATTEMPT), |it| {
                        it.question.as_ref().is_some_and(|it| it.2.is_some())
                    });
                    let answer = self.client.question.take().and_then(|it| it.2).flatten();
                    change.hear_figures(answer.as_deref());
                    self.pause(if answer.is_some() { Span::ZERO } else { PAUSE });
                }
                Step::Send(asked) => {
                    let (now, generation) = (self.transport.now(), self.client.nodes.generation());
                    let ticket = self.client.ask(
                        now,
                        DIRECTORY,
                        (Kind::Command, asked),
                        until.since(now.mono),
                    );
                    match self.client.finish(self.transport, ticket) {
                        Ok(it) => change.hear(generation, &it.answer)?,
                        Err(failure @ Failure::Refused(_)) => return Err(failure),
                        Err(_) => {}
                    }
                }
            }
        }
        Err(of_call(change.too_late(&self.client.nodes, self.within.into()), self.within.into()))
    }

    /// Adds the node that the file lists with this id, and gives it its share, as [`balance`](Self::balance) does.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn add_node(
        &mut self,
        node: NodeId,
        tell: &mut dyn FnMut(usize),
    ) -> Result<usize, Failure> {
        let listed =
            self.client.config.directory.node.members.iter().find(|it| it.id == node.number());
        let Some((address, port)) =
            listed.and_then(|it| Some((&it.address, self.client.endpoint_at(&it.address)?)))
        else {
            return refused(format!(
                "the file has no [[member]] with the id {node}; give the file of the new node"
            ));
        };
        self.change(MemberChange::add(NewMember::hybrid(node, address, &port.address, port.key)))?;
        // The plan gives replicas only to a node that answers.
        let until = self.after(self.within);
        loop {
            self.round();
            let known = &self.client.nodes;
            if known
                .members(None)
                .iter()
                .any(|it| it.node == node.number() && known.has_confirmed(it))
            {
                return self.balance(tell);
            } else if self.transport.now().mono >= until {
                return self.late(&format!("node {node}"), "is added, but does not take part; start it with --join, and run the command again");
            }
            self.pause(PAUSE);
        }
    }

    /// Moves all replicas of a node to others, and then removes it from the directory. The node need not run.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn remove_node(
        &mut self,
        node: NodeId,
        tell: &mut dyn FnMut(usize),
    ) -> Result<usize, Failure> {
        let (directory, nodes) = self.survey()?;
        let is_member =
            nodes.staying.iter().any(|it| directory.nodes.get(&it).is_some_and(|it| it.id == node));
        let needed =
            if directory.groups.is_empty() { LEAST } else { nodes.replication_factor.into() };
        if is_member && nodes.staying.len() <= needed {
            return refused(format!(
                "fewer than {needed} nodes would stay; add another node first, or lower `replication_factor`, to {LEAST} at least"
            ));
        }
        let moved = if is_member { self.move_replicas(Some(node), tell)? } else { 0 };
        self.change(MemberChange::remove(node)).map(|()| moved)
    }
}

/// The seats of a group, as its charter lists them. The directory has the addresses.
fn seats(directory: &Directory, placement: &Placement) -> Result<Seats, Failure> {
    let mut all = Seats::new();
    for (slot, node) in (0..).map(Slot::new).zip(&placement.seats) {
        let seat = directory
            .nodes
            .get(node)
            .and_then(|it| Seat::new(NodeId::new(seat_id(slot)), *it.key.bytes(), ["", ""]));
        seat.and_then(|it| all.push(it).ok()).ok_or_else(Failure::nonsense)?;
    }
    Ok(all)
}
