//! What the clients of a [pool](super::pool) have learned about the members. Without it, each client that was idle would wait for a dead
//! leader, and would know no present member once all were replaced.

use super::{Client, Context, Output};
use crate::bounded::List;
use crate::id::{Index, NodeId};
use crate::limits::MOST;
use crate::member::hybrid::Trust;
use crate::member::{Keys, State};
use crate::time::Now;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Hints {
    /// The member to ask first.
    pub(super) server: Option<NodeId>,
    /// The nodes of the client with the newest list of the members, and how new that list is.
    pub(super) nodes: List<NodeId, { MOST.members }>,
    pub(super) nodes_as_of: Index,
    /// The newest members of a hybrid group to which a client has followed the signed ends.
    trust: Option<Trust>,
}

impl Hints {
    pub(super) fn learn_from<S: State, K>(&mut self, client: &Client<S, K>) {
        if client.normal.nodes_as_of() > self.nodes_as_of {
            self.nodes_as_of = client.normal.nodes_as_of();
            self.nodes = List::first_of(client.normal.nodes().iter().copied());
        }
        let known = self.trust.as_ref().map_or(0, |it| it.generation);
        if let Some(it) = client.signing.as_ref().filter(|it| it.chain.trust.generation > known) {
            self.trust = Some(it.chain.trust.clone());
        }
    }
}

impl<S: State, K: Keys> Client<S, K> {
    /// Whether a client with keys would ask for later members now, if it had a request.
    pub(super) fn is_look_due(&self, now: Now) -> bool {
        let Some(signing) = &self.signing else { return false };
        signing.chain.deadline(&self.own).is_none_or(|at| at <= now.mono)
    }

    /// Asks for later members as at the beginning of a request.
    pub(super) fn look_for_members(&mut self, now: Now, out: &mut dyn FnMut(Output<S::Response>)) {
        let Some(signing) = &mut self.signing else { return };
        signing.chain.hurry(&self.own);
        signing.chain.settle(self.normal.nodes(), &mut Context { now, own: &self.own, out });
    }

    /// Call this only between two requests.
    pub(super) fn take_hints(&mut self, now: Now, hints: &Hints) {
        // An idle client sends nothing.
        let out = &mut drop;
        if let Some(trust) = hints.trust.as_ref().filter(|it| it.nodes != self.own.config.contacts)
        {
            if let Some(signing) = &mut self.signing {
                signing.chain.trust = trust.clone();
            }
            self.own.config.contacts = trust.nodes.clone();
            self.follow_contacts(now, out);
        }
        self.normal.take_hints(hints, &mut Context { now, own: &self.own, out });
    }
}
