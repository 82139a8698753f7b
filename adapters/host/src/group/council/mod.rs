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
//!
//! - Hosts identify a connection before they read anything else: the listener sends a random number, and the peer signs it.
//!   A client's connection may carry the requests of other client IDs only if these have the same key (`Access::quota_for`).
//!
//! # Memory
//!
//! Everything that a peer can make grow has a share for each peer. With `n` members and a window of `W` positions:
//!
//! | collection | bound | server, n = 4, W = 256 | board, n = 7, W = 16 |
//! |---|---|---|---|
//! | positions | `W`, each with `2n` votes | 153,600 bytes | 13,952 bytes |
//! | view-change messages | `n`, each with `W` claims | 65,920 | 7,728 |
//! | checkpoints | `n` | 224 | 392 |
//! | status messages answered | `n` | 64 | 112 |
//! | requests watched | `REQUESTS` | 57,344 | 896 |
//! | the host's frames | 48 MiB each way for each member, 1.1 MiB for each of 256 connections of clients (16 MiB if several IDs share it) | 570 MiB without shared connections | |
//! | the host's requests beyond those watched | one of each of 4,096 clients, signed and decoded | 128 MiB | |
//! | the host's payloads | `(n + 4)W` of 256 KiB | 512 MiB | |
//! | the host's answers, for clients that ask again | 4 KiB of each of 4,096, and the newest 64 MiB of longer ones | 80 MiB | |
//! | the host's executed requests, by name, with their answers of up to 128 bytes | 64 of each of 4,096 clients | 200 MiB | |
//! | the host's evidence files | 8 about each member | 2 MiB on the disk | |
//! | the host's states | `n + 5`, and one that is being fetched, of at most 256 MiB | with states of 16 MiB: 160 MiB | |
//!
//! `Pbft::held` counts what peers made a member hold, and `Config::most_held` is its bound, `3nW + 3n`. The simulator compares
//! them after every step.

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
use crate::service::queries::checked;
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
    /// Why the client would misread the answer.
    Misread(String),
}

impl<R, A> Said<R, Canonical<A>> {
    fn to<S: Service<Response = R, Answer = A>>(state: &S, query: &S::Query) -> Self {
        match guarded(|| checked::<S>(state.answer(query))) {
            Ok(Ok(answer)) => Self::Read(Canonical(answer)),
            Ok(Err(why)) => Self::Misread(why),
            Err(_) => Self::Panicked,
        }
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
