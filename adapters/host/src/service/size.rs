//! How long the requests of clients may be, and the words of each refusal.
//!
//! Each node applies its own `max_command_bytes` to the commands that clients send to it, also while it does not lead. So give all nodes the same. A member takes every entry
//! that its leader has accepted, so you can change the value node by node, and lower it while the log has longer commands.
//!
//! The setting does not count for signed requests, and a Byzantine group has no such key. Correct members must agree on which requests are valid,
//! and each holds a window of batches for every member that may lie. In a hybrid group, store long data with a normal
//! command, and sign its hash.
//!
//! A type that implements `StateMachine` itself must override `weight` for commands above 16,000 bytes, because Raft fills its messages by
//! that function. A node refuses such a command unless it weighs from half of its size to 1 MiB. An `Application` needs nothing.
//!
//! | where commands are | at most | when that is reached |
//! |---|---|---|
//! | a connection that has not sent its hello | 1 KiB | it is closed |
//! | requests above 16,000 bytes that a node is reading, of all clients together | 8 MiB | further ones wait in their sockets, in order. A client has 5 s once it is its turn. Short requests of other connections do not wait |
//! | in front of the log of a group | 16 MiB | the client is asked to try again |
//! | in the leader's log, and not committed | 64 MiB | the same |
//! | on their way to one follower | 16 MiB | the leader waits for it |
//! | in the log, and applied | 64 MiB, or 16 MiB for each of many groups; the size of the last snapshot, if that is more; at least 32 MiB near the limit of the state; twice as much while a follower receives a snapshot | the node takes a snapshot. A hybrid group ends two epochs for that |

use super::Service;
use crate::wire::frame::{self, MOST_REQUEST};
use crate::wire::protocol::Ask;
use postcard::ser_flavors::Size;
use quorate::StateMachine;
use quorate::limits::SERVER;
use quorate::replica::{Replica, Request};
use std::ops::RangeInclusive;

/// The default of the setting `max_command_bytes`, and its highest value: what one message between members carries.
///
/// ```
/// assert_eq!(quorate_host::service::MAX_COMMAND_BYTES, 1 << 20);
/// ```
pub const MAX_COMMAND_BYTES: usize = SERVER.batch_bytes as usize;

/// The values of the setting. Every command of the lease service is shorter than the lowest.
pub(crate) const ALLOWED: RangeInclusive<usize> = 1_024..=MAX_COMMAND_BYTES;

/// How many bytes of commands may wait in front of one group's log. Further clients are asked to try again.
pub(crate) const WAITING_BYTES: u64 = 16 << 20;

/// What a request counts for that limit.
pub(crate) fn weight_of<S: StateMachine>(request: &Request<S::Command>) -> u64 {
    match request {
        Request::Command { command, .. } => S::weight(command).min(MAX_COMMAND_BYTES as u64),
        Request::Open { .. } => 0,
    }
}

/// The setting of one node. It counts for the clients of that node only: a member takes every entry that its leader has accepted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommandLimit(usize);

impl CommandLimit {
    pub(crate) const HIGHEST: Self = Self(MAX_COMMAND_BYTES);

    /// `None` if the setting is outside of its range.
    pub(crate) fn of(setting: Option<usize>) -> Option<Self> {
        Some(setting.unwrap_or(MAX_COMMAND_BYTES)).filter(|it| ALLOWED.contains(it)).map(Self)
    }

    /// Why a command is too long.
    pub(crate) fn refuse_command<S: Service>(self, command: &S::Command) -> Option<String> {
        // A command that cannot be encoded is refused when its frame is made.
        let size = postcard::serialize_with_flavor(command, Size::default()).ok()?;
        let (size, limit) = (size.saturating_sub(S::WRAPPING), self.0);
        if size > limit {
            let raise = if limit < MAX_COMMAND_BYTES {
                ", or raise that setting on every node"
            } else {
                ""
            };
            return Some(format!(
                "the command has {size} bytes, and `max_command_bytes` allows {limit}; send a smaller one{raise}"
            ));
        }
        if size <= MOST_REQUEST {
            return None;
        }
        // Raft fills its messages by the weights. With wrong ones the leader could accept entries that it cannot replicate.
        let (weight, least) = (S::weight(command), size as u64 / 2);
        (!(least..=MAX_COMMAND_BYTES as u64).contains(&weight)).then(|| {
            format!(
                "the command has {size} bytes, and `StateMachine::weight` says {weight}; a command above {MOST_REQUEST} bytes must \
                 weigh from half of its size to {MAX_COMMAND_BYTES}, so let that function return the size of the encoding"
            )
        })
    }

    /// Whether a request of this length needs no further look.
    #[inline]
    pub(crate) fn is_short(self, length: usize) -> bool {
        length <= self.0.min(MOST_REQUEST)
    }

    /// Why a node refuses a request of this length. `command` is the one in it, if it has one of the service.
    #[cold]
    pub(crate) fn refuse<S: Service>(
        self,
        length: usize,
        command: Option<&S::Command>,
    ) -> Option<String> {
        match command {
            Some(command) => self.refuse_command::<S>(command),
            None => (length > MOST_REQUEST).then(|| unsendable(&frame::Error::TooLarge { length })),
        }
    }
}

/// The command in a request.
pub(crate) const fn command_in<C, Q>(ask: &Ask<C, Q>) -> Option<&C> {
    if let Ask::Submit(Request::Command { command, .. }) = ask { Some(command) } else { None }
}

/// Why a request has no frame, although its command, if it has one, is within the limit.
pub(crate) fn unsendable(error: &frame::Error) -> String {
    match error {
        frame::Error::TooLarge { length } => format!(
            "the request has {length} bytes, and one with a query may have {MOST_REQUEST}, whatever `max_command_bytes` is; send a \
             smaller one"
        ),
        _ => "the request cannot be encoded; use only types that the crate `postcard` supports"
            .to_owned(),
    }
}

/// The longest command that counts as one that shrinks a state, if the state machine does not say.
const SHORT: usize = 128;

/// Why a leader refuses a command while it can make no snapshot.
pub(crate) fn no_snapshot(encoding: Result<(), String>) -> String {
    match encoding {
        Err(why) => format!(
            "no snapshot can replace the group's log, because {why}; then restart the nodes with the corrected program"
        ),
        Ok(()) => "the group's state is larger than its limit of 256 MiB, or cannot be encoded; remove something from it with a command \
                   that the function `shrinks` names, and try again".to_owned(),
    }
}

/// Whether a replica whose state is too large must refuse a command. `shrinks` is [`Service::shrinks`]. Commands that may add something
/// get only a part of the reserve and of the log, so there is always room for those that do not.
#[cold]
pub(crate) fn is_refused_for_size<S: StateMachine>(
    replica: &Replica<S>,
    command: &impl serde::Serialize,
    shrinks: Option<bool>,
) -> bool {
    let raft = replica.raft();
    let used = raft.log().last().index.above(raft.log().start().index);
    let has_room = used < quorate::__private::usual_entries(replica) as u64 / 4 * 3
        && raft.snapshot().is_none_or(|it| (it.size as usize) < 2 * replica.state_limit());
    let is_short = || {
        postcard::serialize_with_flavor(command, Size::default()).is_ok_and(|it: usize| it <= SHORT)
    };
    !shrinks.unwrap_or_else(|| has_room && is_short())
}

/// The figures of the size of a state in memory.
pub(crate) fn figures<S: StateMachine>(
    replica: &Replica<S>,
) -> impl Iterator<Item = (&'static str, u64)> {
    let all = [
        ("state_bytes", replica.raft().snapshot().map_or(0, |it| it.size.into())),
        ("state_limit_bytes", replica.state_limit() as u64),
        ("state_too_large", replica.is_too_large().into()),
    ];
    all.into_iter().filter(|_| !replica.state().is_detached())
}
