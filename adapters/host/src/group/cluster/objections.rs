//! Commands for the directory that would do harm at this moment. The directory cannot know: its state does not say which nodes
//! run.

use super::directory::{Command, Directory};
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

    pub(super) fn runs(&self, node: NodeId) -> bool {
        node == self.settings.me || self.node.detector().verdict(node) == Some(Verdict::Alive)
    }

    /// The data folder of a replaced node is refused for ever, so it must be lost already.
    fn objection_to_replacing(&self, node: NodeId) -> Option<Objection> {
        if !self.settings.nodes.iter().any(|it| it.node == node) {
            let why = format!("there is no node {node}; the configuration files list the nodes");
            return Some(Objection::Ever(why));
        }
        // Perhaps the failure detector has not noticed yet that it does not.
        let why = || format!("node {node} runs with its data, so there is nothing to replace");
        self.runs(node).then(|| Objection::Now(why()))
    }

    /// Below rules 5 a group begins with the members that have the first slots. If most of these were replaced, it would never get a
    /// leader.
    fn objection_to_creating(&self) -> Option<Objection> {
        if self.directory().is_some_and(Directory::has_present_founders) {
            return None;
        }
        let count = self.settings.nodes.len();
        let founders = self.settings.slots().filter(|(slot, _)| slot.position() < count).count();
        let why = "most nodes were replaced since the first start, so new groups need rules 5; `quorate status --group 0` shows which node \
                   holds them back";
        (founders <= count / 2).then(|| Objection::Now(why.to_owned()))
    }
}
