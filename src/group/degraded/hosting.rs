//! What a [`Member`](crate::member::Member) and a server share around [`Degraded`]. None of it is public API.

use super::{Config, Degraded, Input, Output};
use crate::id::ClientId;
use crate::machine::{Outbox, Refused};
use crate::mergeable::Mergeable;
use crate::replica::{Replica, Request};
use crate::state_machine::StateMachine;
use crate::time::{Now, Span, Wall};

/// From so many bytes on, a state is not encoded to find out that it is far from its limit.
const LARGE: usize = 1 << 20;

/// The configuration for a group with this election timeout. It keeps an `after` that is not the default.
#[must_use]
pub fn paced(mut config: Config, timeout: Span) -> Config {
    if config.after == Config::new().after {
        config.after = config.after.max(timeout.times(4));
    }
    // More questions would fill the queue of a slow member, and a merge would be given up before it is committed.
    config.exchange.interval = config.exchange.interval.max(timeout.times(2).divided(5));
    config
}

/// How near a snapshot of a state is to its limit.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub(super) limit: usize,
    /// At least so many more bytes fit. `None` if the state is too large.
    pub(super) left: Option<usize>,
    /// The group undoes a merge that adds more bytes than these.
    pub(super) below_ceiling: usize,
    /// The most sessions.
    pub(super) sessions: usize,
}

/// A replica of any state.
pub trait Measured {
    /// May encode the state.
    fn size(&self) -> Size;

    /// The time by which a change without a quorum is compared with those of the log.
    fn date_of_change(&self, now: Now) -> Wall;
}

impl<S: StateMachine> Measured for Replica<S> {
    fn size(&self) -> Size {
        let limits = &self.raft().config().limits;
        let limit = self.state_limit();
        let last = self.raft().snapshot().map_or(0, |it| it.size as usize);
        let log = usize::try_from(self.log_bytes()).unwrap_or(usize::MAX);
        let left = if last >= LARGE && last.saturating_add(log) <= limit / 2 {
            Some(limit / 2)
        } else {
            self.snapshot_size().and_then(|it| limit.checked_sub(it))
        };
        let below_ceiling = self.state().room_below_ceiling();
        Size { limit, left, below_ceiling, sessions: limits.sessions }
    }

    fn date_of_change(&self, now: Now) -> Wall {
        Self::date_of_change(self, now)
    }
}

/// What a host knows in a step beside its [`Input`].
#[derive(Clone, Copy, Default)]
pub struct Beside<'a> {
    /// Without it, a merge may take any room in a snapshot.
    pub(crate) replica: Option<&'a dyn Measured>,
    /// The least bytes for which a client's command counts.
    pub(crate) weight: usize,
    /// For a host that submits a merge command in pieces: the bytes of those that wait in the state, and whether it is still at the last
    /// [`Output::Merge`].
    pub(crate) pieces: usize,
    pub(crate) is_submitting: bool,
    /// At most so many members are not the first owners of their slots. Without a number, all may be.
    pub(crate) successors: Option<usize>,
}

/// A step of the machine beside this replica.
///
/// # Errors
/// As [`Machine::step`](crate::Machine::step).
pub fn step<S: Mergeable, X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
    degraded: &mut Degraded<S>,
    now: Now,
    input: Input<'_, S>,
    replica: &dyn Measured,
    out: &mut X,
) -> Result<(), Refused> {
    degraded.step_beside(now, input, &Beside { replica: Some(replica), ..Beside::default() }, out)
}

/// What has no room for the changes of a member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Obstacle {
    /// The log's document would have too many values, bytes or actors.
    Document,
    /// The state would outgrow its limit.
    Snapshot,
}

/// Why a member has kept its changes from the leader when that last asked for them.
#[must_use]
pub fn obstacle<S: Mergeable>(degraded: &Degraded<S>) -> Option<Obstacle> {
    degraded.copy.as_ref()?.obstacle
}

/// The session in which a leader submits merges.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Session {
    client: ClientId,
    sequence: u64,
}

impl Session {
    /// `random` must be drawn anew for each start.
    #[must_use]
    pub const fn new(random: u64) -> Self {
        // Sessions with higher numbers belong to critical commands.
        Self { client: ClientId::new(random >> 2), sequence: 0 }
    }

    pub(crate) const fn client(&self) -> ClientId {
        self.client
    }

    /// The request that comes before each merge, because other clients may have displaced the session.
    #[must_use]
    pub const fn open<C>(&self) -> Request<C> {
        Request::Open { client: self.client }
    }

    /// The request for the next command.
    pub const fn request<C>(&mut self, command: C) -> Request<C> {
        self.sequence = self.sequence.saturating_add(1);
        Request::Command { client: self.client, sequence: self.sequence, command }
    }
}
