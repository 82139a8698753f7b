//! A request that accepts an answer without a quorum, after the usual one has failed.
//! [`Asking::begin_anyway`](crate::client::session::Asking::begin_anyway) does not wait for that.
//!
//! The client first asks the group as usual. Only if that had no effect, it asks one node after the other for an answer of its
//! own. It must not ask another node once one may have taken a change: the change could take effect twice.

use super::session::{Failure, ReplyOf, Said, SaidOf, Trouble, Work, WorkOf};
use crate::clock::random;
use crate::service::Service;
use crate::service::size::{CommandLimit, unsendable};
use crate::wire::degraded::{accepting, age_in};
use crate::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate::id::{ClientId, GroupId};
use quorate::replica;
use quorate::time::Span;
use std::time::Duration;

/// An answer, and how long ago the node that gave it last knew of a quorum. None if the group has one.
pub type Aged<T> = (T, Option<Span>);

/// A request to the nodes of a group that have no quorum.
#[derive(Debug)]
pub struct Anyway {
    frame: Vec<u8>,
    is_change: bool,
    within: Duration,
    refusals: Vec<(String, String)>,
}

impl Anyway {
    /// The request, after the usual one has failed with `failure`.
    ///
    /// # Errors
    /// `failure`, if the usual request may have taken effect, or if this one is too large.
    pub fn after<S: Service>(
        failure: Failure,
        group: GroupId,
        work: WorkOf<S>,
    ) -> Result<Self, Failure> {
        let Failure::NoAnswer { within, .. } = failure else { return Err(failure) };
        if let Work::Command(command) = &work
            && let Some(why) = CommandLimit::HIGHEST.refuse_command::<S>(command)
        {
            return Err(Failure::Refused(why));
        }
        let is_change = matches!(work, Work::Command(_));
        let ask = match work {
            Work::Command(command) => {
                let client = ClientId::new(random() >> 2);
                Ask::Submit(replica::Request::Command { client, sequence: 1, command })
            }
            Work::Query(query) => Ask::Query(query),
        };
        let request = Request { number: accepting(1), ask };
        let frame = request.encode(group).map_err(|error| Failure::Refused(unsendable(&error)))?;
        Ok(Self { frame, is_change, within, refusals: Vec::new() })
    }

    /// The frame to send to each node.
    #[must_use]
    pub fn frame(&self) -> &[u8] {
        &self.frame
    }

    /// Handles the reply of a node. Returns the answer, if this is one, and its age, unless the group has a quorum again.
    ///
    /// # Errors
    /// [`Failure::Unknown`] if the node may have taken a change.
    pub fn hear<S: Service>(
        &mut self,
        address: &str,
        reply: ReplyOf<S>,
    ) -> Result<Option<Aged<SaidOf<S>>>, Failure> {
        let Reply { number, body } = reply;
        let said = match body {
            ReplyBody::Done(response) => Said::Response(response),
            ReplyBody::Answer(answer) => Said::Answer(answer),
            ReplyBody::Busy(why) | ReplyBody::Rejected(why) => {
                self.refusals.push((address.to_owned(), why));
                return Ok(None);
            }
            // It has stopped to lead meanwhile, or its answer was too long.
            ReplyBody::Unknown => return self.lost(address).map(|()| None),
            _ => {
                let why = "belongs to a group that has a quorum, or cannot answer without one";
                self.refusals.push((address.to_owned(), why.to_owned()));
                return Ok(None);
            }
        };
        Ok(Some((said, age_in(number))))
    }

    /// Records that a node could not be asked.
    pub fn not_reached(&mut self, address: &str, trouble: Trouble) {
        self.refusals.push((address.to_owned(), trouble.text));
    }

    /// Records that a node has received the request and has not answered.
    ///
    /// # Errors
    /// [`Failure::Unknown`] if it may have taken a change.
    pub fn lost(&mut self, address: &str) -> Result<(), Failure> {
        self.refusals.push((address.to_owned(), "did not answer".to_owned()));
        if self.is_change { Err(Failure::Unknown { within: self.within }) } else { Ok(()) }
    }

    /// Why no node has answered.
    #[must_use]
    pub fn failure(self) -> Failure {
        Failure::NoAnswer { within: self.within, nodes: self.refusals }
    }
}
