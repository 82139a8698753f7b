//! Why a request or a connection failed, in words for a person.

use crate::disk::transient::is_passing;
use crate::wire::frame;
use crate::wire::protocol::Welcome;
use quorate::id::{GroupId, NodeId};
use std::time::Duration;
use std::{fmt, io};

/// Why a request failed. The text is one line that says what is wrong and what to do.
///
/// ```
/// # use quorate_host::client::session::Failure;
/// fn advice(failure: &Failure) -> &'static str {
///     match failure {
///         Failure::NoAnswer { .. } => "it had no effect, so send it again",
///         Failure::Refused(_) => "it had no effect, and the text says why",
///         _ => "it may have taken effect, so read the state before you send it again",
///     }
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Failure {
    /// No node accepted the request in time. It had no effect.
    NoAnswer {
        /// The timeout.
        within: Duration,
        /// The address of each node, and what happened when it was last asked.
        nodes: Vec<(String, String)>,
    },
    /// A node accepted the request, but its outcome did not become known in time. The request took effect
    /// once or not at all.
    Unknown {
        /// The timeout.
        within: Duration,
    },
    /// The request is invalid, or the nodes belong to another group. It had no effect.
    Refused(String),
    /// The command has taken effect, and serde cannot decode its response.
    ResponseLost,
}

impl Failure {
    /// A node has sent an answer of the wrong kind.
    #[must_use]
    pub fn nonsense() -> Self {
        Self::Refused(
            "a node sent an unexpected answer; use the same version as the node".to_owned(),
        )
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ResponseLost => f.write_str(crate::service::codec::RESPONSE_LOST),
            Self::NoAnswer { within, nodes } => {
                write!(f, "no answer within {within:?}: ")?;
                for (address, why) in nodes {
                    write!(f, "{address} {why}; ")?;
                }
                f.write_str("check that most nodes run and reach each other, or wait longer")
            }
            Self::Unknown { within } => write!(
                f,
                "the outcome was not known within {within:?}: the request may have taken effect or not; \
                 read the state before you repeat it"
            ),
            Self::Refused(why) => f.write_str(why),
        }
    }
}

impl std::error::Error for Failure {}

/// Why there is no connection to a node. The text follows the node's address in a sentence.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Trouble {
    /// What happened.
    pub text: String,
    /// Whether it is useless to try again, because the node does not belong to this group.
    pub is_lasting: bool,
}

/// What is said of a node that may have got a request.
pub(in crate::client) const SILENT: &str = "did not answer";
pub(in crate::client) const CLOSED: &str = "closed the connection";

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the node {}", self.text)
    }
}

impl std::error::Error for Trouble {}

impl Trouble {
    /// The node did not answer in time.
    #[must_use]
    pub fn silence() -> Self {
        Self::passing(SILENT)
    }

    /// The connection could not be opened.
    #[must_use]
    pub fn unreachable(error: &io::Error) -> Self {
        Self::passing(unreachable_for(error))
    }

    /// The connection failed before the node sent its [`Welcome`].
    #[must_use]
    pub fn unwelcomed(error: &frame::Error, group: GroupId) -> Self {
        match error {
            // A node that does not serve the group may close the connection without an answer.
            frame::Error::Closed => Self::passing(format!(
                "hung up at once, as a node does that does not serve group {group}, or that demands TLS (--identity)"
            )),
            frame::Error::Io(_) => Self::passing(describe(error)),
            _ => Self::lasting(describe(error)),
        }
    }

    /// The connection was lost.
    #[must_use]
    pub fn lost(error: &frame::Error) -> Self {
        Self::passing(describe(error))
    }

    pub(crate) fn passing(text: impl Into<String>) -> Self {
        Self { text: text.into(), is_lasting: false }
    }

    pub(crate) fn lasting(text: impl Into<String>) -> Self {
        Self { text: text.into(), is_lasting: true }
    }
}

/// The number of the node that has accepted this client.
///
/// # Errors
/// [`Trouble`], if the node has refused it.
pub fn welcomed(welcome: &Welcome) -> Result<NodeId, Trouble> {
    match welcome {
        Welcome::Here { node } => Ok(*node),
        Welcome::Full => Err(Trouble::passing("has no room for a connection")),
        _ => Err(Trouble::lasting("takes this client for a member")),
    }
}

fn describe(error: &frame::Error) -> String {
    match error {
        frame::Error::Closed => CLOSED.to_owned(),
        frame::Error::Io(error) => unreachable_for(error),
        frame::Error::Version { theirs } => {
            format!("speaks version {theirs} and this program version {}", frame::VERSION)
        }
        frame::Error::Group { theirs } => format!("serves group {theirs}"),
        other => format!("is not understood ({other})"),
    }
}

fn unreachable_for(error: &io::Error) -> String {
    match error.raw_os_error() {
        // For example, this process has too many open files.
        Some(_) if is_passing(error) => {
            format!("was not reached, because of this computer: {error}")
        }
        Some(_) => format!("cannot be reached ({})", error.kind()),
        None => format!("cannot be reached ({error})"), // The host name could not be resolved.
    }
}
