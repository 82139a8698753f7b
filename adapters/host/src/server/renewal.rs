//! Lets a node go on by itself when it must be recovered anew: a hybrid node whose members have changed, and a node with many groups
//! that takes the place of another one or must be checked by the others, and a founder that is told to begin.
//!
//! The node ends as it would for good: it completes its writes, closes its connections and frees its data folder. Then a job recovers
//! it. The runtime keeps its listeners, and the server counts its connections on. So the runtime notices nothing.

use super::io::{Happened, Job};
use super::{Output, Phase, Server};
use crate::group::Stopped;
use crate::group::cluster::HAS_MOVED;
use crate::group::hybrid::MEMBERS_CHANGED;
use crate::logging::{Level, Line};
use crate::start::{StartError, lasting::Lasting as _};
use quorate::time::Now;
use std::any::Any;

/// Why a founder that has waited ends.
pub(super) const FOUNDED: &str = "the operator has founded the group, so this node begins";

/// What a node passes on to its next run, beside its data folder.
pub(super) type Leftover = Option<Box<dyn Any + Send>>;

/// Recovers a node anew.
pub(super) type Recover = Box<dyn FnOnce(Now, Leftover) -> Result<Server, StartError> + Send>;

/// Whether a node goes on by itself.
#[derive(Default)]
pub(super) struct Renewal {
    /// `None` if the node's owner starts it again.
    pub(super) recover: Option<Recover>,
    /// Whether the node was asked to stop.
    pub(super) is_stopped: bool,
}

/// Whether a node ends only to be recovered anew.
pub(super) fn goes_on(why: &Stopped) -> bool {
    [MEMBERS_CHANGED, HAS_MOVED, FOUNDED].contains(&why.0.as_str())
}

impl Server {
    /// The node has ended, and its data folder is free.
    pub(super) fn finish(&mut self, how: Result<(), Stopped>, out: &mut Vec<Output>) {
        let Some(recover) = self.renewal.recover.take_if(|_| how.as_ref().is_err_and(goes_on))
        else {
            return out.push(Output::Stopped(how));
        };
        if self.renewal.is_stopped {
            return out.push(Output::Stopped(Ok(())));
        }
        let line = match &how {
            Err(why) if why.0 != MEMBERS_CHANGED => &why.0,
            _ => {
                "the members of the group have changed; this node recovers itself with the new ones"
            }
        };
        out.push(Output::Log(Line::new(Level::Info, line)));
        let (now, leftover) = (self.io.now, self.node.leftover());
        self.phase = Phase::Recovers;
        out.push(Output::Run(Job::new(move || {
            Happened::Recovered(Box::new(recover(now, leftover)))
        })));
    }

    /// Takes the result of the recovery.
    pub(super) fn renew(&mut self, recovered: Result<Self, StartError>) {
        match recovered {
            _ if !matches!(self.phase, Phase::Recovers) => {}
            Ok(_) if self.renewal.is_stopped => self.phase = Phase::Ends(Ok(())),
            Ok(mut next) => {
                next.io.now = self.io.now;
                next.learner = next.learner.or(self.learner.take());
                next.io.links.go_on_from(&mut self.io.links);
                next.io.connections.accept_as(&self.io.connections);
                next.io.outputs.splice(..0, self.io.outputs.drain(..));
                *self = next;
            }
            Err(error) => {
                let why = format!(
                    "the node cannot go on after its founding or a change of the members: {error}"
                );
                let why = if error.lasts() { Stopped::for_good(why) } else { Stopped(why) };
                self.phase = Phase::Ends(Err(why));
            }
        }
    }
}
