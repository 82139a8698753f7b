//! The configuration of the failure detector, and its checks.

use crate::id::{Incarnation, NodeId};
use crate::limits::PEERS;
use crate::time::Span;
use core::fmt;

/// The configuration of a failure detector.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// This node.
    pub me: NodeId,
    /// This node's incarnation: higher than after every earlier start.
    pub incarnation: Incarnation,
    /// The minimum timeout: the shortest silence after which a peer becomes suspect; at least 1 ms.
    /// It should be two round trips or more, since a peer is pinged after a quarter of it.
    pub timeout: Span,
    /// The maximum timeout of a peer that answers slowly, while this detector's local health is
    /// good.
    pub longest: Span,
    /// The most peers that the detector watches, up to [`PEERS`].
    pub peers: usize,
}

impl Config {
    /// A configuration for a local network: timeouts from 150 ms to 1.2 s.
    #[must_use]
    pub const fn lan(me: NodeId, incarnation: Incarnation) -> Self {
        let (timeout, longest) = (Span::millis(150), Span::millis(1_200));
        Self { me, incarnation, timeout, longest, peers: PEERS }
    }

    /// A configuration for a wide-area network: timeouts from 1 s to 8 s.
    #[must_use]
    pub const fn wan(me: NodeId, incarnation: Incarnation) -> Self {
        let (timeout, longest) = (Span::secs(1), Span::secs(8));
        Self { me, incarnation, timeout, longest, peers: PEERS }
    }

    /// Checks the configuration.
    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        let is_sound = Span::millis(1) <= self.timeout && self.timeout <= self.longest;
        if is_sound { Ok(()) } else { Err(ConfigError::Timeouts) }
    }
}

/// Why a [`Config`] is invalid.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ConfigError {
    /// `timeout` is below a millisecond, or `longest` is below `timeout`.
    Timeouts,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Timeouts => "the timeout must be a millisecond at least, and at most the longest",
        })
    }
}

impl core::error::Error for ConfigError {}
