//! Commands for the directory that would do harm at this moment. The directory cannot know: its state does not say which nodes
//! run.

use super::directory::Command;
use super::driver::Driver;
use super::state::{OneOf, RequestOf};
use crate::service::Service;
use crate::wire::protocol::Ask;
use quorate::id::NodeId;
use quorate::membership::detector::Verdict;
use quorate::replica::Request::Command as Submitted;

/// Why a request must not be submitted.
pub(super) enum Objection {
    /// It may be possible a moment later.
    Now(String),
    /// It is wrong.
    Ever(String),
}

impl<S: Service> Driver<S> {
    /// Why a request to the directory must not be submitted.
    pub(super) fn objection(&self, request: &RequestOf<S>) -> Option<Objection> {
        match &request.ask {
            Ask::Submit(Submitted {
                command: OneOf::Directory(Command::Replace(node)), ..
            }) => self.objection_to_replacing(*node),
            Ask::Submit(Submitted {
                command: OneOf::Directory(Command::Create { .. }), ..
            }) => self.objection_to_creating(),
            _ => None,
        }
    }

    fn runs(&self, node: NodeId) -> bool {
        node == self.settings.me || self.node.detector().verdict(node) == Some(Verdict::Alive)
    }

    /// The data folder of a replaced node is refused for ever, so it must be lost already. Nodes are replaced one after the
    /// other: each needs the others to take part.
    fn objection_to_replacing(&self, node: NodeId) -> Option<Objection> {
        if !self.settings.nodes.iter().any(|it| it.node == node) {
            let why = format!("there is no node {node}; the configuration files list the nodes");
            return Some(Objection::Ever(why));
        }
        if self.runs(node) {
            // Perhaps the failure detector has not noticed yet that it does not.
            let why = format!("node {node} runs with its data, so there is nothing to replace");
            return Some(Objection::Now(why));
        }
        let former = self.settings.replaced.iter().find(|it| **it != node && !self.runs(**it))?;
        let why = format!("node {former} was replaced and does not run yet; start it first");
        Some(Objection::Now(why))
    }

    /// A group begins with the members that have the first slots. If most of these were replaced, it would never get a leader.
    fn objection_to_creating(&self) -> Option<Objection> {
        let count = self.settings.nodes.len();
        let founders = self.settings.slots().filter(|(slot, _)| slot.position() < count).count();
        let why = "most nodes were replaced since the first start, and new groups would get no leader; create them in a new set of \
                   nodes";
        (founders <= count / 2).then(|| Objection::Ever(why.to_owned()))
    }
}
