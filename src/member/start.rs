//! How one member starts.

use super::{Config, Keys, NoKeys};
use crate::id::NodeId;

/// What one member needs for one start, beside its files.
///
/// ```
/// # use quorate::{id::NodeId, member::{Config, Keys, Start}};
/// fn start<S, K: Keys>(config: &Config, first_state: S, keys: K, random: u64) -> Start<S, K> {
///     Start::new(config, NodeId::new(1), first_state, random).with_keys(keys)
/// }
/// ```
pub struct Start<S, K = NoKeys> {
    pub(super) config: Config,
    pub(super) node: NodeId,
    pub(super) state: S,
    pub(super) random: u64,
    pub(super) keys: Option<K>,
}

impl<S> Start<S> {
    /// For the member on this node. A node that is no founder joins the group. `state` is the state before the first command, the same at
    /// all members and at each start. `random` must be drawn anew for each start.
    #[inline(always)]
    pub fn new(config: &Config, node: NodeId, state: S, random: u64) -> Self {
        Self { config: config.clone(), node, state, random, keys: None }
    }

    /// The same for a [`Hybrid`](super::Hybrid) member with these keys.
    #[inline(always)]
    pub fn with_keys<K: Keys>(self, keys: K) -> Start<S, K> {
        let Self { config, node, state, random, .. } = self;
        Start { config, node, state, random, keys: Some(keys) }
    }
}
