//! What this crate keeps at most. The member's own limits are in [`quorate::limits`].

use std::time::Duration;

/// The most bytes of a frame. A longer one ends its connection.
pub const FRAME: usize = quorate::limits::FRAME;

/// The most calls that a loop has not seen yet, and the most of one kind that wait in it. Further ones fail with [`Error::Busy`](crate::Error::Busy).
pub const CALLS: usize = 1 << 16;

/// The most [deliveries](crate::Inbox::deliver) that a loop has not seen yet. TCP has at most two for each connection.
pub const DELIVERIES: usize = 1 << 12;

/// The most commands that wait for a [`Follower`](crate::Follower). One that lags further gets the state instead.
pub const LAG: usize = 1 << 16;

/// The most [`Follower`](crate::Follower)s of a member.
pub const FOLLOWERS: usize = 1 << 10;

/// The most clients that are connected to a member over TCP. It closes further connections after their greeting.
pub const CLIENTS: usize = 1 << 10;

/// The same for nodes, each of which has one such connection.
pub const NODES: usize = 256;

/// The most connections that have not greeted yet. A further one ends the oldest, so idle sockets keep no member out.
pub const GREETINGS: usize = 256;

/// While so many bytes wait for a connection, further frames for it are dropped. The protocols repeat them.
pub const BACKLOG: usize = 16 << 20;

/// A connection ends if it has brought no byte for this time, has taken none, or has not greeted. An idle one carries four bytes a second.
pub const SILENCE: Duration = Duration::from_secs(5);
