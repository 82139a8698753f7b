//! What happens beside the calls: for logs and metrics.

use crate::queue::lock;
use crate::{Error, Peer};
use quorate::id::NodeId;
use quorate::member::Output;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{fmt, io};

/// So many warnings are remembered, and one of those is reported again only after this time.
const WARNINGS: usize = 32;
const REPETITION: Duration = Duration::from_secs(60);

/// Something for a log. [`Builder::with_events`](crate::Builder::with_events) takes a function for these. With the feature `tracing`, they
/// go there too. An equal warning comes once a minute.
///
/// ```
/// # use quorate_member::Event;
/// fn log(event: &Event<'_>) {
///     if event.is_warning() {
///         eprintln!("{event}");
///     }
/// }
/// ```
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Event<'a> {
    /// An output of the member that belongs to no call, such as [`Output::Event`] or [`Output::Evidence`].
    Member(&'a Output),
    /// The member has ended, for another reason than a shutdown.
    Ended(&'a Error),
    /// A connection to a node has failed. The transport tries again while it has frames for that node.
    Unreachable {
        /// The node.
        node: NodeId,
        /// Its address.
        address: &'a str,
        /// The reason.
        error: &'a io::Error,
    },
    /// A connection from elsewhere was refused or ended, or could not be accepted.
    Rejected {
        /// The other end, if it is known.
        from: Option<SocketAddr>,
        /// The reason.
        error: &'a io::Error,
    },
    /// Frames were dropped, because a connection does not take them fast enough.
    Congested(Peer),
    /// Frames were dropped, because the transport has no address of this node.
    NoAddress(NodeId),
}

impl Event<'_> {
    /// Whether an operator should look at it.
    #[must_use]
    pub const fn is_warning(&self) -> bool {
        use quorate::Event::*;
        match self {
            Self::Member(Output::Event(event)) => matches!(
                event,
                Stopped { .. }
                    | Equivocated { .. }
                    | Misled { .. }
                    | StateLarge { .. }
                    | StateTooLarge { .. }
                    | StatesDiffer { .. }
                    | WallClockDiffers { .. }
                    | TooSlow { .. }
            ),
            Self::Member(Output::Status(_)) | Self::Ended(Error::Left) => false,
            Self::Member(Output::Founded(outcome)) => {
                !matches!(outcome, Ok(()) | Err(quorate::member::NotFounded::Exists))
            }
            _ => true,
        }
    }
}

impl fmt::Display for Event<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use quorate::member::NotFounded;
        match self {
            Self::Member(Output::Event(event)) => write!(f, "{event:?}"),
            Self::Ended(why) => why.fmt(f),
            Self::Member(Output::Status(status)) => write!(f, "the member's status is {status:?}"),
            Self::Member(Output::Founded(Ok(()) | Err(NotFounded::Exists))) => {
                f.write_str("the group is founded")
            }
            Self::Member(Output::Founded(Err(
                NotFounded::Silent(node) | NotFounded::Restarted(node),
            ))) => write!(f, "the founding waits for node {node}; start all founders"),
            Self::Member(Output::Founded(Err(why))) => why.fmt(f),
            Self::Member(Output::Foreign(node)) => write!(
                f,
                "node {node} has another `Config` or other modes; give all members the same"
            ),
            Self::Member(Output::Evidence { by, .. }) => write!(
                f,
                "node {by} has signed two statements that contradict each other; replace it"
            ),
            Self::Member(Output::Orphaned(count)) => write!(
                f,
                "the group can no longer merge {count} values; `Member::orphans` has them"
            ),
            Self::Member(other) => write!(f, "{other:?}"),
            Self::Unreachable { node, address, error } => {
                write!(f, "cannot reach node {node} at {address}: {error}")
            }
            Self::Rejected { from: Some(from), error } => {
                write!(f, "ended a connection from {}: {error}", from.ip())
            }
            Self::Rejected { from: None, error } => {
                write!(f, "cannot accept a connection: {error}")
            }
            Self::Congested(peer) => write!(
                f,
                "{peer} does not take its frames fast enough, so some are dropped and repeated"
            ),
            Self::NoAddress(node) => {
                write!(f, "no address of node {node} is known; give it to `Addresses::set`")
            }
        }
    }
}

pub(crate) type Listener = Box<dyn Fn(&Event<'_>) + Send + Sync>;

/// Passes events on, and remembers the last warnings.
pub(crate) struct Observer {
    pub(crate) node: Option<NodeId>,
    listener: Option<Listener>,
    warnings: Mutex<VecDeque<Warning>>,
}

struct Warning {
    text: String,
    at: Instant,
}

impl Observer {
    pub(crate) fn new(node: Option<NodeId>, listener: Option<Listener>) -> Self {
        Self { node, listener, warnings: Mutex::default() }
    }

    pub(crate) fn report(&self, event: &Event<'_>) {
        // Evidence has more than its text.
        let is_unique = matches!(event, Event::Member(Output::Evidence { .. }));
        if event.is_warning() && !self.remember(event.to_string()) && !is_unique {
            return;
        }
        #[cfg(feature = "tracing")]
        trace(self.node.map(NodeId::number), event);
        if let Some(listener) = &self.listener {
            listener(event);
        }
    }

    /// Returns whether the warning is news.
    fn remember(&self, text: String) -> bool {
        let mut all = lock(&self.warnings);
        all.retain(|it| it.at.elapsed() < REPETITION);
        if all.iter().any(|it| it.text == text) {
            return false;
        }
        if all.len() == WARNINGS {
            all.pop_front();
        }
        all.push_back(Warning { text, at: Instant::now() });
        true
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let all = lock(&self.warnings);
        all.iter().filter(|it| it.at.elapsed() < REPETITION).map(|it| it.text.clone()).collect()
    }
}

#[cfg(feature = "tracing")]
fn trace(node: Option<u64>, event: &Event<'_>) {
    use quorate::Event::{Elected, Installed, RulesRaised, SteppedDown};
    match event {
        _ if event.is_warning() => tracing::warn!(node, "{event}"),
        Event::Member(
            Output::Status(_)
            | Output::Founded(_)
            | Output::Event(
                Elected { .. } | SteppedDown { .. } | Installed { .. } | RulesRaised { .. },
            ),
        ) => tracing::info!(node, "{event}"),
        _ => tracing::debug!(node, "{event}"),
    }
}
