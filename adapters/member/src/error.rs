//! Why a call has failed.

use quorate::Refused;
use quorate::id::NodeId;
use quorate::member::client::{Outcome, Refusal};
use quorate::member::{BackupError, ConfigError, NotFounded, RecoverError, Stop};
use std::sync::Arc;
use std::{fmt, io};

/// Why a call has failed. A command has no effect, unless the error is [`Unknown`](Self::Unknown) or [`ResponseTooLong`](Self::ResponseTooLong).
///
/// `Debug` writes the same as `Display`, because `main` prints its error with `Debug`.
///
/// ```
/// # use quorate_member::Error;
/// fn may_repeat(error: &Error) -> bool {
///     !matches!(error, Error::Unknown | Error::ResponseTooLong)
/// }
/// ```
#[derive(Clone)]
#[non_exhaustive]
pub enum Error {
    /// The call may have taken effect, or may still do so.
    Unknown,
    /// The command has taken effect, but its response does not fit into a frame.
    ResponseTooLong,
    /// The group has refused the call, or had no quorum for it in time.
    Refused(Refusal),
    /// The member does not take this call.
    Invalid(Refused),
    /// Too many calls wait, or the member has too many followers. [`limits`](crate::limits) has the numbers.
    Busy,
    /// The member was shut down, or its runtime.
    ShutDown,
    /// The loop has ended with a panic, for example in the state machine.
    Panicked,
    /// The member was removed from its group.
    Left,
    /// The member has stopped for this reason.
    Stopped(Stop),
    /// The [`Storage`](crate::Storage) has failed. A member that was running has stopped.
    Storage(Arc<io::Error>),
    /// The [`Transport`](crate::Transport) has not started.
    Transport(Arc<io::Error>),
    /// The operating system has not given another thread.
    Thread(Arc<io::Error>),
    /// The configuration, the files or a backup do not allow this start.
    Start(RecoverError),
    /// The group cannot be founded.
    NotFounded(NotFounded),
    /// The member has no backup.
    Backup(BackupError),
    /// The group has not certified a state for a backup in time.
    NotCertified,
    /// The successor does not lead.
    NotTransferred,
    /// [`Builder::open`](crate::Builder::open) has found no files.
    Empty,
    /// A founding or a joining has found files.
    NotEmpty,
    /// This node is no founder, so it cannot found the group.
    NoFounder(NodeId),
    /// This node is a founder, so it cannot join the group.
    Founder(NodeId),
    /// The group is a hybrid one, and the transport does not [authenticate](crate::Transport::authenticates).
    Unauthenticated,
    /// Only the operator's client changes the members of a hybrid group.
    NeedsOperator,
    /// The client lacks the keys for this request.
    NeedsKeys,
    /// The table `[consensus_group]` has this mistake.
    Setting(String),
}

impl Error {
    pub(crate) fn storage(error: io::Error) -> Self {
        Self::Storage(Arc::new(error))
    }

    /// Why a loop is dropped: by a panic in it, or with its runtime.
    pub(crate) fn of_dropped_loop() -> Self {
        if std::thread::panicking() { Self::Panicked } else { Self::ShutDown }
    }

    pub(crate) fn thread(error: io::Error) -> Self {
        Self::Thread(Arc::new(error))
    }
}

/// The response to a command or a query that a quorum has handled.
pub(crate) fn response<R>(outcome: Outcome<R>) -> Result<R, Error> {
    match outcome {
        Outcome::Done(response) => Ok(response),
        Outcome::Refused(why) => Err(Error::Refused(why)),
        Outcome::ResponseTooLong => Err(Error::ResponseTooLong),
        _ => Err(Error::Unknown),
    }
}

/// Adds what was being done to the text of an error.
pub(crate) fn context(what: impl fmt::Display, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{what}: {error}"))
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown => f.write_str("the call may have taken effect, or may still do so; read the state or the status to find out"),
            Self::ResponseTooLong => f.write_str("the command has taken effect, but its response does not fit into a frame; use shorter responses, or found the group with `Config::for_streams`"),
            Self::Refused(why) => why.fmt(f),
            Self::Invalid(Refused::NotLeader { .. }) => f.write_str("this member does not lead; ask the one that its status names"),
            Self::Invalid(why) => why.fmt(f),
            Self::Busy => f.write_str("too many calls wait, or the member has too many followers; wait for some calls or drop some followers, and call again"),
            Self::ShutDown => f.write_str("the member or the client was shut down; start it again"),
            Self::Panicked => f.write_str("the loop has ended with a panic; mend the code that its message names, and open the member again"),
            Self::Left => f.write_str("this member was removed from its group; ask another member"),
            Self::Stopped(why) => write!(f, "the member has stopped: {why}"),
            Self::Storage(error) => write!(f, "the member does not run, because its storage has failed: {error}; if its files are whole, remove the cause and open the member again"),
            Self::Transport(error) => write!(f, "the transport has not started: {error}"),
            Self::Thread(error) => write!(f, "cannot start a thread: {error}; raise the limit of processes"),
            Self::Start(why) => why.fmt(f),
            Self::NotFounded(why) => why.fmt(f),
            Self::Backup(why) => why.fmt(f),
            Self::NotCertified => f.write_str("the group has certified no state in time; check that a quorum runs, and ask again"),
            Self::NotTransferred => f.write_str("the successor has not become the leader; check that it runs and has caught up, and ask again"),
            Self::Empty => f.write_str("the storage is empty; check its path; at the first start call `found` or `join`; if this node has lost its files, replace it by one with a new id"),
            Self::NotEmpty => f.write_str("the storage has a member's files already; call `open`; if a founding was interrupted at all founders, delete their files and found the group again"),
            Self::NoFounder(node) => write!(f, "node {node} is no founder in the `Config`; call `join` for it"),
            Self::Founder(node) => write!(f, "node {node} is a founder in the `Config`; call `found` for a new group, or let the node join with a new id"),
            Self::Unauthenticated => f.write_str("over this transport one Byzantine member could speak for all; use `Tcp::with_tls`, or call `trusting_the_network` if the network itself authenticates the nodes"),
            Self::NeedsOperator => f.write_str("only the operator changes the members of a hybrid group; send the request with a client that signs `as_operator`"),
            Self::NeedsKeys => f.write_str("this client cannot sign the request; build it `with_keys` for critical commands and certified queries, or `as_operator` for changes of the members"),
            Self::Setting(mistake) => f.write_str(mistake),
        }
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}

impl From<RecoverError> for Error {
    fn from(error: RecoverError) -> Self {
        Self::Start(error)
    }
}

impl From<ConfigError> for Error {
    fn from(error: ConfigError) -> Self {
        Self::Start(error.into())
    }
}
