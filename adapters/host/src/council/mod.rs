//! A member of a Byzantine group without its sockets: the PBFT machine with its keys, its signatures and its
//! disk.
//!
//! A runtime uses it in this order:
//!
//! 1. [`open`] recovers the member from its data folder, and [`Member::wake`] starts it.
//! 2. A [`Packet`] that arrives goes to [`Member::sift`], which drops what the machine does not want.
//!    [`check`] verifies the signatures of the rest, on any thread. [`Member::hear`] passes the result to the
//!    machine.
//! 3. At its [deadline](Member::deadline) the member needs [`Member::tick`].
//! 4. Each of these calls returns [`Effect`]s, which the runtime performs: send, reply, write.
//!    [`Store::perform`] does the tasks for the disk in order, and [`Member::done`] takes its reports.
//!
//! [`Caller`] is the client. [`runtime`] contains what all runtimes need beside these.
//!
//! The [`signing`](crate::signing) module describes in which order signatures are checked, stored and used.

mod caller;
pub mod config;
mod identities;
mod member;
mod new_mark;
pub mod runtime;
mod status;
mod store;
mod wire;

pub use caller::{Call, Caller};
pub use identities::{NoAnswer, identities};
pub use member::{Done, Effect, Member};
pub(crate) use new_mark::NewMark;

/// The former name of [`Member`].
#[deprecated(note = "renamed to `Member`")]
pub type Seat<S> = Member<S>;
pub use status::{MemberStatus, MemberSummary, StatusQuestion};
pub(crate) use store::{Beginning, open_after, state_in};
pub use store::{OpenError, Store, Task, open, open_on, open_with, open_with_segments};
pub use wire::{Heard, Packet, Payload, Understood, check};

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
