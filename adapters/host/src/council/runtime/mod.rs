//! What the runtimes of members and clients share, beside the [member](super::Member) and the [caller](super::Caller):
//! which connections are allowed and how much may wait on them, the threads that check signatures, and the lines for the
//! log. The sockets themselves are the runtime's.
//!
//! A connection between two members has one direction. The process that opens it sends, and has a queue for each member
//! in [`Links`]. The process that accepts it does this:
//!
//! 1. It registers the connection in [`Connections`], which may close older ones.
//! 2. It sends a [`nonce`](crate::signing::nonce) in a frame of the kind [`Hello`](crate::frame::Kind::Hello), and reads
//!    the peer's signed [`Hello`](crate::signing::Hello) within [`PATIENCE`].
//! 3. [`Access::identify_with`] returns who the peer is, with its [`Quota`], if the [`Permit`] of its certificate fits.
//! 4. Every packet takes a [`Reservation`] from that quota, which is dropped when the packet was handled. If the quota is
//!    full, the packet is dropped, and the next one is read after [`BACKPRESSURE`].
//!
//! Clients connect in the same way, and get their replies on that connection through a [`SendQueue`]. A connection ends
//! with the first request that [`Access::allows`] refuses.

mod access;
mod checking;
mod clients;
mod connections;
mod links;
mod monitor;
mod permit;
mod quota;

pub use access::{Access, SHARERS, quota_for_replies};
pub use checking::{Checking, Valid, checking};
pub use clients::Clients;
pub use connections::{Connections, End};
pub use links::{LinkHealth, Links};
pub use monitor::{Monitor, TakeStatus};
pub use permit::Permit;
pub use quota::{Quota, Reservation, SendQueue, Waiting, join};

use super::{Done, OpenError, Store, Task};
use crate::console::{Level, Line};
use crate::store::DiskFailed;
use crate::writing::Take;
use quorate::pbft::Output;
use std::fmt;
use std::io;
use std::time::{Duration, Instant};

/// The timeout of a connection attempt, a handshake and a write.
pub const PATIENCE: Duration = Duration::from_secs(2);
/// How long a member that also allows connections without TLS waits for the first byte of a handshake. A peer without TLS sends
/// nothing before it has got the nonce, for which it waits for [`PATIENCE`].
#[doc(hidden)]
pub const FIRST_BYTE: Duration = Duration::from_millis(500);
/// The pause before the next attempt after a failed connection.
pub const PAUSE: Duration = Duration::from_millis(100);
/// The pause before the next read from a sender whose quota is full.
pub const BACKPRESSURE: Duration = Duration::from_millis(1);
/// How many packets from one sender, or for one receiver, may wait, however short they are.
const PACKETS: usize = 1_024;

/// Why a member with an empty log does not take part.
pub const LOST_DISK: &str = "the log is empty, but this member has voted before: its disk was lost or exchanged, and \
    it must not go on with its old key. Move its data folder away, make a new key with `quorate council key`, \
    list that key in the files of all members and clients, and restart the members one after the other";

/// Takes the log lines of a member.
pub type Logger = Box<dyn FnMut(&str) + Send>;

/// Why a member did not start.
#[derive(Debug)]
#[non_exhaustive]
pub enum StartError {
    /// The member's data folder, keys, log or state cannot be used.
    Open(OpenError),
    /// The node of a group that tolerates lying members cannot be recovered.
    Hybrid(crate::hybrid::StartError),
    /// The member cannot listen on its address.
    Listen(String, io::Error),
    /// A thread cannot be started.
    Threads(io::Error),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Open(error) => error.fmt(f),
            Self::Hybrid(error) => error.fmt(f),
            Self::Listen(address, error) => write!(f, "cannot listen on {address}: {error}"),
            Self::Threads(error) => write!(f, "cannot start a thread: {error}"),
        }
    }
}

impl std::error::Error for StartError {}

/// Runs the thread that writes to the member's disk: performs tasks until none can come any more or the disk fails, and
/// reports what has become durable. Tasks that wait at the same time share one sync.
pub fn write(
    mut store: Store,
    mut take: impl FnMut(Take) -> Option<Task>,
    mut report: impl FnMut(Result<Done, DiskFailed>),
) {
    while let Some(first) = take(Take::Wait) {
        let more = std::iter::from_fn(|| take(Take::Look));
        let began = Instant::now();
        let performed = store.perform(std::iter::once(first).chain(more));
        store.syncs().add(began.elapsed().into());
        match performed {
            Ok(done) => done.into_iter().for_each(|it| report(Ok(it))),
            Err(failed) => return report(Err(failed)),
        }
    }
}

/// A logger that passes the lines of a member to the log of the program. `name` stands before each.
#[must_use]
pub fn logger(name: String) -> Logger {
    Box::new(move |line| {
        // All other lines are about something that an operator should look at.
        let is_normal =
            line.starts_with("view ") || line.ends_with("the primary has led for its full turn");
        let level = if is_normal { Level::Info } else { Level::Warn };
        Line::new(level, format!("{name}: {line}")).log();
    })
}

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
