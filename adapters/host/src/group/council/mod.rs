//! A member of a Byzantine group without its sockets: the PBFT machine with its keys, its signatures and its
//! disk.
//!
//! The [server](crate::server) uses it in this order:
//!
//! 1. [`open`](crate::start::council::open) recovers the member from its data folder, and [`Member::wake`] starts it.
//! 2. A [`Packet`] that arrives goes to [`Member::sift`], which drops what the machine does not want.
//!    [`check`] verifies the signatures of the rest, on any thread. [`Member::hear`] passes the result to the
//!    machine.
//! 3. At its [deadline](Member::deadline) the member needs [`Member::tick`].
//! 4. Each of these calls returns [`Effect`]s, which the server performs: send, reply, write.
//!    [`Store::perform`](crate::storage::council::Store::perform) does the tasks for the disk in order, and [`Member::done`] takes its reports.
//!
//! [`Caller`](crate::client::signed::Caller) is the client.
//!
//! The [`signing`](crate::signing) module describes in which order signatures are checked, stored and used.

mod beginning;
pub(crate) mod member;
mod monitor;
mod permit;
pub(crate) mod status;
pub(crate) mod wire;

pub(crate) use beginning::{Beginning, state_in};
pub use member::{Effect, Member, PacketRewriter};
pub use monitor::{Monitor, TakeStatus};
pub use permit::Permit;

pub use status::{MemberStatus, MemberSummary, StatusQuestion};
pub use wire::{Heard, Packet, Payload, Understood, check};

use crate::service::Service;
use crate::service::canonical::Canonical;
use crate::service::vitals::guarded;
use quorate::pbft::Output;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Begins the query of a stale read that is not for the council's state, but for the log that the council governs.
pub(crate) const OF_THE_LOG: [u8; 8] = *b"\xffthe log";

/// Whether these bytes of an [`Asked`] are such a read.
pub(crate) fn reads_the_log(asked: &[u8]) -> bool {
    matches!(postcard::take_from_bytes(asked), Ok((Asked::<(), _>::StaleRead(OF_THE_LOG), _)))
}

/// The content of a client's signed request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Asked<C, Q> {
    /// Apply a command, once.
    Command(C),
    /// Answer a query from the state at a position in the order (a linearizable read).
    Read(Q),
    /// Answer a query from the current state of one member, which may be stale.
    StaleRead(Q),
}

impl<C: Serialize, Q: Serialize> Asked<C, Q> {
    /// The bytes that the client signs. `None` if the request cannot be encoded.
    #[must_use]
    pub fn to_bytes(&self) -> Option<Vec<u8>> {
        postcard::to_stdvec(self).ok()
    }
}

/// The content of a member's reply to a client.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Answered<R, A> {
    /// The response to a command.
    Done(R),
    /// The answer to a read.
    Read(A),
}

impl<R: DeserializeOwned, A: DeserializeOwned> Answered<R, A> {
    /// Decodes a reply. `None` if the bytes are no reply.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

/// An [`Answered`], or that the query has panicked. Members need not have the same message for that, so it has none.
#[derive(Serialize, Deserialize)]
pub(crate) enum Said<R, A> {
    Done(R),
    Read(A),
    Panicked,
}

impl<R, A> Said<R, Canonical<A>> {
    fn to<S: Service<Response = R, Answer = A>>(state: &S, query: &S::Query) -> Self {
        guarded(|| Canonical(state.answer(query))).map_or(Self::Panicked, Self::Read)
    }
}

/// Why a member with an empty log does not take part.
pub const LOST_DISK: &str = "the log is empty, but this member has voted before: its disk was lost or exchanged, and \
    it must not go on with its old key. Move its data folder away, make a new key with `quorate council key`, \
    list that key in the files of all members and clients, and restart the members one after the other";

/// The line for the log about an output of PBFT, if operators should know of it.
#[must_use]
pub fn line_of(output: Output) -> Option<String> {
    Some(match output {
        Output::Entered { view, primary } => {
            format!("view {view} begins; member {primary} proposes")
        }
        Output::Left { next } => format!("has left its view and waits for view {next}"),
        Output::Diverged { .. } => {
            "its state differs from that of the group; it fetches the right one".to_owned()
        }
        _ => return None,
    })
}
