//! How the operator tells the cluster that a node has moved.

use super::{ATTEMPT, Endpoint, Operator, PAUSE, Transport};
use crate::client::session::Failure;
use crate::group::hybrid_cluster::annex::Amendment;
use crate::group::hybrid_cluster::directory::{Command, DIRECTORY, Directory};
use crate::group::hybrid_cluster::site::addresses;
use crate::group::hybrid_cluster::wire::ToNode;
use crate::service::Service;
use crate::wire::diagnostics::WAITING;
use quorate::StateMachine as _;
use quorate::codec::Codec;
use quorate::id::{Members, NodeId};

impl<S: Service<Command: Codec>, T: Transport<S>> Operator<'_, S, T> {
    /// Whether [`add_node`](Self::add_node) has changed the addresses of a member.
    pub(crate) const fn has_readdressed(&self) -> bool {
        self.has_readdressed
    }

    /// Lists the addresses in a member's own file, and returns whether they are new. Those in other files may work only on their machines.
    pub(super) fn readdress(
        &mut self,
        (directory, members): (&Directory, Members),
        id: NodeId,
    ) -> Result<bool, Failure> {
        let file = &self.client.config;
        let listed = directory.nodes.iter().find(|it| it.1.id == id && members.contains(*it.0));
        let Some((&slot, node)) = listed.filter(|_| file.directory.node.node.id == id.number())
        else {
            return Ok(false);
        };
        let new = addresses(file, directory, node).map(str::to_owned);
        if new == node.addresses {
            return Ok(false);
        }
        if !self.answers(&Endpoint { address: new[1].clone(), key: node.key }) {
            let why = format!(
                "does not answer at the address {}; start it there, or give its present file",
                new[1]
            );
            return self.late(&format!("node {id}"), &why);
        }
        let amendment = Amendment::Addresses(slot, new);
        // The others do not reach the node, so it may be the one that holds the rules back.
        self.await_rules(Directory::rules_needed_by(&Command::Amend(amendment.clone()))).map_err(|it| match it {
            Failure::Refused(why) => Failure::Refused(format!("{why}. If it is node {id}, first run it at its former addresses until the rules have risen")),
            other => other,
        })?;
        self.amend(amendment, "the node has left; add it anew")?;
        self.has_readdressed = true;
        let directory = self.directory()?;
        if self.await_version(&directory, Members::only(slot)).is_empty() {
            return Ok(true);
        }
        self.late(
            &format!("node {id}"),
            "has its new address, but the others do not reach it; if their files have a third address for it, correct these and restart them",
        )
    }

    /// Whether a node answers at just this address.
    fn answers(&mut self, port: &Endpoint) -> bool {
        let until = self.after(self.within);
        let mut has_answered = false;
        self.client.question = Some((port.key, WAITING, None));
        while !has_answered && self.transport.now().mono < until {
            self.client.send_only(port.clone(), DIRECTORY, &ToNode::Question(WAITING));
            has_answered = self.wait(self.after(ATTEMPT), |it| {
                it.question.as_ref().is_some_and(|it| it.2.is_some())
            });
        }
        self.client.question = None;
        has_answered
    }

    /// Waits until these nodes have stored this state of the directory. Returns those that have not.
    pub(super) fn await_version(&mut self, directory: &Directory, mut nodes: Members) -> Members {
        let until = self.after(self.within);
        loop {
            let said =
                self.standings(directory, [DIRECTORY].into_iter(), nodes).into_values().flatten();
            nodes = nodes.minus(
                said.filter(|it| it.1.version >= directory.version).map(|it| it.0).collect(),
            );
            if nodes.is_empty() || self.transport.now().mono >= until {
                return nodes;
            }
            self.pause(PAUSE);
        }
    }
}
