//! What the runtimes of members and clients share, beside the [member](crate::group::council::Member) and the [caller](crate::client::signed::Caller):
//! which connections are allowed and how much may wait on them, the threads that check signatures, and the lines for the
//! log. The sockets themselves are the runtime's.
//!
//! A connection between two members has one direction. The process that opens it sends, and has a queue for each member
//! in [`Links`]. The process that accepts it does this:
//!
//! 1. It registers the connection in [`Connections`], which may close older ones.
//! 2. It sends a [`nonce`](crate::signing::nonce) in a frame of the kind [`Hello`](crate::wire::frame::Kind::Hello), and reads
//!    the peer's signed [`Hello`](crate::signing::Hello) within [`PATIENCE`].
//! 3. [`Access::identify`] returns who the peer is, with its [`Quota`].
//! 4. Every packet takes a [`Reservation`] from that quota, which is dropped when the packet was handled. If the quota is
//!    full, the packet is dropped, and the next one is read after [`BACKPRESSURE`].
//!
//! Clients connect in the same way, and get their replies on that connection through a [`SendQueue`].

mod access;
mod checking;
mod clients;
mod connections;
mod link_health;

pub use crate::client::links::{
    Links, PATIENCE, PAUSE, Quota, Reservation, SHARERS, SendQueue, Waiting, join,
};
pub use crate::group::council::{LOST_DISK, Monitor, TakeStatus, line_of};
pub use crate::logging::{Logger, logger};
pub use crate::start::council::StartError;
pub use access::{Access, quota_for_replies};
pub use checking::{Checking, Valid, checking};
pub use clients::Clients;
pub use connections::{Connections, End};
pub use link_health::LinkHealth;

use super::writing::Take;
use crate::storage::council::{Done, Store, Task};
use crate::storage::store::DiskFailed;
use std::time::{Duration, Instant};

/// The pause before the next read from a sender whose quota is full.
pub const BACKPRESSURE: Duration = Duration::from_millis(1);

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
