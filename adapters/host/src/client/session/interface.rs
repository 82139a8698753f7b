//! What a session and its host pass to each other.

use super::failure::{Failure, Trouble};
use crate::service::Service;
use crate::wire::protocol;

/// A client's request.
#[derive(Clone, Debug)]
pub enum Work<C, Q> {
    /// A command, to be applied once.
    Command(C),
    /// A linearizable read.
    Query(Q),
}

/// The result of a request.
#[derive(Debug)]
pub enum Said<R, A> {
    /// The response to a command.
    Response(R),
    /// The answer to a query.
    Answer(A),
}

/// A request to a service.
pub type WorkOf<S> = Work<<S as quorate::StateMachine>::Command, <S as Service>::Query>;

/// The result of a request to a service.
pub type SaidOf<S> = Said<<S as quorate::StateMachine>::Response, <S as Service>::Answer>;

/// A reply of a service, as it is sent.
pub type ReplyOf<S> =
    protocol::Reply<<S as quorate::StateMachine>::Response, <S as Service>::Answer>;

/// What the host does next. A node is given as its place in the list of [addresses](super::Asking::address).
#[derive(Debug)]
pub enum Next<T> {
    /// Send a frame to a node, and connect to it first if necessary. Then wait for its reply as for
    /// [`Next::Hear`].
    Send {
        /// The node.
        node: u8,
        /// The frame.
        frame: Vec<u8>,
    },
    /// Wait for a reply from this node until [`Asking::deadline`](super::Asking::deadline).
    Hear {
        /// The node.
        node: u8,
    },
    /// The request has ended.
    Done(Result<T, Failure>),
}

/// What the host received from a node.
#[derive(Debug)]
pub enum Heard<T> {
    /// A reply.
    Reply(T),
    /// The host could not connect, so the node has certainly not received the request.
    NotReached(Trouble),
    /// The connection was lost. The node may have received the request.
    Lost(Trouble),
    /// Nothing until the deadline.
    Nothing,
}

impl<R, A> Said<R, A> {
    /// The response to a command.
    ///
    /// # Errors
    /// [`Failure::Refused`], if this is an answer to a query.
    pub fn response(self) -> Result<R, Failure> {
        match self {
            Self::Response(response) => Ok(response),
            Self::Answer(_) => Err(Failure::nonsense()),
        }
    }

    /// The answer to a query.
    ///
    /// # Errors
    /// [`Failure::Refused`], if this is a response to a command.
    pub fn answer(self) -> Result<A, Failure> {
        match self {
            Self::Answer(answer) => Ok(answer),
            Self::Response(_) => Err(Failure::nonsense()),
        }
    }
}
