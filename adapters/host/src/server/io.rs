//! What goes into a server, and what comes out. A runtime only passes these values on, so most of them show no content.
//!
//! | output | what the runtime does | what goes back as input |
//! |---|---|---|
//! | `Connect(dial)` | opens a TCP connection, and makes a `Stream::dialed` for it | what `Stream::connected` adds |
//! | `Order(id, order)` | passes the order to that connection's `Stream::obey`, if it still exists | |
//! | `Run(job)` | runs the job on a thread that may block | the result of `Job::run` |
//! | `Accept` | accepts connections again, after it has reported `Input::not_accepted` | what `Stream::accepted` adds |
//! | `Log(line)` | logs the line | |
//! | `Stopped(how)` | closes its listeners, and ends | |

use super::disks::{Durable, LogJob, Written};
use crate::group::Stopped;
use crate::group::council::TakeStatus;
use crate::logging::Line;
use crate::start::StartError;
use crate::tls::rustls::pki_types::ServerName;
use crate::tls::{Guest, Identity};
use crate::wire::frame::{self, Frames, Kind};
use quorate::id::GroupId;
use std::any::Any;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::{fmt, io};

/// Names one connection of a server. No number is used twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ConnectionId(pub(crate) u64);

impl ConnectionId {
    /// The lowest two bits say who has numbered the connection: the listener at this place, or the server for `DIALED`.
    const SOURCES: u64 = 4;
    const DIALED: usize = 3;

    /// The number, which is at least 4. So a runtime has the lower ones for its listeners and its waker.
    #[must_use]
    pub const fn number(self) -> u64 {
        self.0
    }

    /// The connection with this number.
    #[must_use]
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    pub(crate) const fn first(port: Option<usize>) -> Self {
        Self(match port {
            Some(port) => port as u64,
            None => Self::DIALED as u64,
        })
    }

    /// Counts on, and returns the next number of the same source.
    pub(crate) const fn advance(&mut self) -> Self {
        self.0 = self.0.wrapping_add(Self::SOURCES);
        *self
    }

    /// The place of the listener that has accepted the connection. `None` if the server has opened it.
    #[inline]
    pub(super) fn port(self) -> Option<usize> {
        Some((self.0 % Self::SOURCES) as usize).filter(|it| *it != Self::DIALED)
    }
}

/// Something that has happened. Most inputs come from a [`Stream`](crate::stream::Stream) or from [`Job::run`].
pub struct Input(pub(crate) Happened);

pub(crate) enum Happened {
    Stream(ConnectionId, Report),
    NotAccepted(io::Error),
    Resolved(ConnectionId, io::Result<Vec<SocketAddr>>),
    Written(Written),
    /// A report of a disk whose writer is back already.
    Durable(Durable),
    /// The result of a job that checks signatures.
    Verified(Box<dyn Any + Send>),
    /// That of a job that makes some.
    Signed(Box<dyn Any + Send>),
    /// The next run of a node that goes on by itself.
    Recovered(Box<Result<super::Server, StartError>>),
    /// A job has panicked. `was_awaited` if it was one for which a node that ends would wait.
    Panicked {
        was_awaited: bool,
    },
    Nothing,
    Status(TakeStatus),
    Stop,
}

impl Input {
    /// Asks the node to stop. A leader first hands leadership over, for which it takes four election timeouts at most.
    #[must_use]
    pub const fn stop() -> Self {
        Self(Happened::Stop)
    }

    /// A listener has failed to accept a connection, for example because too many files are open. Accept no more until
    /// [`Output::Accept`].
    #[must_use]
    pub const fn not_accepted(error: io::Error) -> Self {
        Self(Happened::NotAccepted(error))
    }

    /// Asks the member of a council for its status, for `Node::monitor` of a runtime. Other nodes drop `take`.
    #[must_use]
    pub fn status(take: TakeStatus) -> Self {
        Self(Happened::Status(take))
    }
}

impl fmt::Debug for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Happened::Stream(id, report) => write!(f, "Input({id:?}, {report:?})"),
            Happened::Signed(_) => f.write_str("Input(Signed)"),
            _ => f.write_str("Input"),
        }
    }
}

/// What a stream says. Its last report is `Gone`.
#[derive(Debug)]
pub(crate) enum Report {
    /// A listener has accepted the connection from this address.
    Accepted(SocketAddr),
    /// The connection that the server has asked for is open. This end has that address.
    Connected(SocketAddr),
    /// The handshake of TLS is over, or there is none.
    Secured(Guest),
    Frames(Frames),
    /// The next request has a body of this length, which its kind does not allow. The stream reads no more until it is admitted.
    Long(usize),
    /// The socket takes no more bytes for now.
    Stuck {
        has_advanced: bool,
        is_full: bool,
    },
    /// It has taken all that waited.
    Drained,
    /// The other end has sent an alert of TLS in the place of its hello, and has hung up. `Ended` follows.
    Alerted,
    /// Nothing more is read. What is sent may still arrive.
    Ended(frame::Error),
    Gone,
}

/// What a runtime must do. Only the orders for one connection must keep their order.
#[derive(Debug)]
#[non_exhaustive]
pub enum Output {
    /// Open a TCP connection to [`Dial::address`], and serve it with [`Stream::dialed`](crate::stream::Stream::dialed).
    Connect(Box<Dial>),
    /// Pass this to [`Stream::obey`](crate::stream::Stream::obey), if the connection still exists.
    Order(ConnectionId, Order),
    /// Run this on a thread that may block, beside all other jobs. Its result is an input.
    Run(Job),
    /// Accept connections again, after [`Input::not_accepted`].
    Accept,
    /// [Log](Line::log) this.
    Log(Line),
    /// The node has stopped, and its data folder is free. Close the listeners. This is the last output.
    Stopped(Result<(), Stopped>),
}

/// An address on which the runtime must listen.
#[derive(Debug)]
pub struct Listener {
    pub(crate) address: String,
    pub(crate) identity: Option<Identity>,
    pub(crate) last: ConnectionId,
}

impl Listener {
    /// The address, as `HOST:PORT`.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }
}

/// A connection that the runtime must open.
#[derive(Debug)]
pub struct Dial {
    pub(crate) connection: ConnectionId,
    pub(crate) address: SocketAddr,
    /// The certificate of this node, and the name that the other end must have.
    pub(crate) tls: Option<(Identity, ServerName<'static>)>,
}

impl Dial {
    /// The other end.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }
}

/// What the server tells a stream.
#[derive(Debug)]
pub struct Order(pub(crate) Told);

#[derive(Debug)]
pub(crate) enum Told {
    /// Read frames of this kind, and of this group if there is one. After a hello the stream waits for the next such order.
    Expect(Kind, Option<GroupId>),
    /// Read the long request, and then requests as before. The next report of frames has that one alone.
    Admit(usize, Option<GroupId>),
    /// Read nothing for now.
    Pause,
    /// If no byte has arrived yet, the other end has no TLS.
    Plain,
    Send(Bytes, Lane),
    /// Read nothing more, write what waits, and end.
    Close,
    /// End at once.
    Abort,
}

/// One or more frames.
#[derive(Clone, Debug)]
pub(crate) enum Bytes {
    Own(Vec<u8>),
    Shared(Arc<[u8]>),
}

impl AsRef<[u8]> for Bytes {
    fn as_ref(&self) -> &[u8] {
        match self {
            Self::Own(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }
}

/// Which limit counts for a frame that waits to be written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lane {
    /// It is never dropped. A client that lets too many wait is disconnected.
    Reply,
    /// A signed reply. Its client asks again if it is dropped.
    Signed,
    /// A message for a member. The protocol sends again what matters.
    Message,
    /// Long data that a member has asked for. It has a limit of its own, so that it displaces no vote.
    Bulk,
    /// A request of a client. It is never dropped: the client sends no more while the socket is stuck.
    Request,
}

/// Work that blocks or takes long: writing to a disk, resolving a name, checking signatures.
pub struct Job {
    work: Work,
    /// Whether a node that ends waits for it.
    pub(super) is_awaited: bool,
}

enum Work {
    Fixed(Box<dyn FnOnce() -> Happened + Send>),
    Log(LogJob),
}

impl Job {
    pub(crate) fn new(work: impl FnOnce() -> Happened + Send + 'static) -> Self {
        Self { work: Work::Fixed(Box::new(work)), is_awaited: false }
    }

    pub(super) const fn of_log(job: LogJob) -> Self {
        Self { work: Work::Log(job), is_awaited: true }
    }

    pub(super) const fn as_log(&mut self) -> Option<&mut LogJob> {
        if let Work::Log(job) = &mut self.work { Some(job) } else { None }
    }

    /// Whether [`Server::extend`](super::Server::extend) is worth a call, because writes have lately waited for each other.
    #[must_use]
    pub const fn may_grow(&self) -> bool {
        matches!(self.work, Work::Log(LogJob { may_grow: true, .. }))
    }

    /// Does the work, on any thread. A job that panics stops the node.
    #[must_use = "the server waits for the result"]
    pub fn run(self) -> Input {
        let panicked = Happened::Panicked { was_awaited: self.is_awaited };
        let work = || match self.work {
            Work::Fixed(work) => work(),
            Work::Log(job) => job.run(),
        };
        Input(catch_unwind(AssertUnwindSafe(work)).unwrap_or(panicked))
    }
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Job")
    }
}
