//! How the operator adds, removes and replaces nodes.

use super::moves::{Aim, SURVEYS};
use super::{Operator, PAUSE, Transport, refused};
use crate::client::group::of_call;
use crate::client::members::{KnownMembers, MemberChange, NewMember, Step};
use crate::client::session::Failure;
use crate::config::hybrid_cluster::LEAST;
use crate::group::hybrid_cluster::directory::DIRECTORY;
use crate::service::Service;
use quorate::client::broadcast::Kind;
use quorate::codec::Codec;
use quorate::id::NodeId;
use quorate::time::Span;

impl<S: Service<Command: Codec>, T: Transport<S>> Operator<'_, S, T> {
    /// Changes the members of the directory.
    fn change(&mut self, mut change: MemberChange) -> Result<(), Failure> {
        let until = self.after(self.within);
        change.is_forced = self.is_forced;
        while self.transport.now().mono < until {
            self.round();
            match change.next(&self.client.nodes)? {
                Step::Done => return Ok(()),
                Step::Wait => self.pause(KnownMembers::PAUSE.into()),
                Step::Ask(address, number) => {
                    let answer = self.question(&address, number);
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
        if change.is_pending() {
            return self.late("the new node", "is pending; start it with --join and with the listed key, and run the command again");
        }
        Err(of_call(change.too_late(&self.client.nodes, self.within.into()), self.within.into()))
    }

    /// Adds the node that the file lists with this id, and gives it its share, as [`balance`](Self::balance) does. If it is a member
    /// and the file is its own, the cluster takes its addresses from there.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn add_node(
        &mut self,
        node: NodeId,
        tell: &mut dyn FnMut(usize),
    ) -> Result<usize, Failure> {
        self.admit(node, None)?;
        self.move_replicas(Aim { leaver: None, newcomer: Some(node) }, tell)
    }

    /// Adds the node `new`, which the file lists, gives it the replicas of `old`, and removes that one. So each replica moves once. The
    /// old node need not run.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn replace_node(
        &mut self,
        old: NodeId,
        new: NodeId,
        tell: &mut dyn FnMut(usize),
    ) -> Result<usize, Failure> {
        let (directory, nodes) = self.survey()?;
        let is_member = |node| directory.slots_of(Some(node)).shared(nodes.staying).len() == 1;
        if old == new {
            return refused(format!(
                "node {old} cannot replace itself; give the new node an id above all others, and a new key"
            ));
        } else if !is_member(old) && !is_member(new) {
            return refused(format!(
                "node {old} is no member; `quorate cluster show` lists the nodes"
            ));
        }
        // With a silent node and a new one, the directory would need all others for its quorum. One that runs stays until its replicas have moved.
        let replaces = self.is_silent(old)?.then_some(old);
        self.admit(new, replaces)?;
        self.dismiss(old, Some(new), tell)
    }

    /// Whether a member of the directory misses several surveys.
    fn is_silent(&mut self, node: NodeId) -> Result<bool, Failure> {
        for _ in 0..SURVEYS {
            let (directory, nodes) = self.survey()?;
            if directory
                .slots_of(Some(node))
                .shared(nodes.staying.minus(nodes.answering))
                .is_empty()
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Makes a node a member of the directory, and waits until it takes part. The node that it `replaces` leaves in the same step.
    fn admit(&mut self, node: NodeId, replaces: Option<NodeId>) -> Result<(), Failure> {
        let file = &self.client.config.directory;
        let listed = file.node.members.iter().find(|it| it.id == node.number());
        // A predecessor may have the same address.
        let slot = file.ids().iter().position(|it| *it == node.number());
        let table = file.council.members.iter().find(|it| Some(usize::from(it.slot)) == slot);
        let Some((address, (council, key))) = listed
            .map(|it| &it.address)
            .zip(table.and_then(|it| Some((&it.address, it.key.parse().ok()?))))
        else {
            return refused(format!(
                "the file has no [[member]] with the id {node}; give the file of the new node"
            ));
        };
        let new = NewMember::hybrid(node, address, council, key);
        let (directory, nodes) = self.survey()?;
        if self.readdress((&directory, nodes.staying), node)? {
            return Ok(());
        }
        // The charter compares only the keys of present members, and the directory could not list this node.
        if let Some(other) = directory.nodes.values().find(|it| it.key == key && it.id != node) {
            return refused(format!(
                "node {node} has the key of node {}; give it a new one, made by `quorate council key`",
                other.id
            ));
        }
        let mut change = MemberChange::add(new);
        change.replaces = replaces;
        self.change(change)?;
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
                return Ok(());
            } else if self.transport.now().mono >= until {
                return self.late(&format!("node {node}"), "is added or pending, but does not take part; start it with --join, and run the command again");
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
        self.dismiss(node, None, tell)
    }

    fn dismiss(
        &mut self,
        node: NodeId,
        newcomer: Option<NodeId>,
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
        let is_listed = !directory.slots_of(Some(node)).is_empty();
        let moved = if is_listed {
            self.move_replicas(Aim { leaver: Some(node), newcomer }, tell)?
        } else {
            0
        };
        self.change(MemberChange::remove(node)).map(|()| moved)
    }
}
