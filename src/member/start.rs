//! How one member starts.

#[cfg(feature = "alloc")]
use super::backup::Source;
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
    #[cfg(feature = "alloc")]
    pub(super) backup: Option<Source>,
}

impl<S> Start<S> {
    /// For the member on this node. A node that is no founder joins the group. `state` is the state before the first command, the same at
    /// all members and at each start. `random` must be drawn anew for each start.
    #[inline(always)]
    pub fn new(config: &Config, node: NodeId, state: S, random: u64) -> Self {
        Self {
            config: config.clone(),
            node,
            state,
            random,
            keys: None,
            #[cfg(feature = "alloc")]
            backup: None,
        }
    }

    /// The same for a [`Hybrid`](super::Hybrid) member with these keys.
    #[inline(always)]
    pub fn with_keys<K: Keys>(self, keys: K) -> Start<S, K> {
        Start {
            config: self.config,
            node: self.node,
            state: self.state,
            random: self.random,
            keys: Some(keys),
            #[cfg(feature = "alloc")]
            backup: self.backup,
        }
    }
}

#[cfg(feature = "alloc")]
impl<S, K> Start<S, K> {
    /// The same for a founder of a new group, which begins with the state in a [backup](super::Member::backup).
    ///
    /// 1. Stop the former group. If a quorum of it runs, both groups answer commands and grant leases.
    /// 2. Make a [`Config`] with [`with_explicit_founding`](Config::with_explicit_founding), and with a `GroupId` that no group has had.
    ///    The nodes, keys and limits may be the former ones or others. Members and clients of the two groups ignore each other.
    /// 3. Start **every founder** with empty files, the same backup and the same floor. Give one of them [`Input::Found`](super::Input::Found).
    /// 4. Give the clients the new `Config`.
    ///
    /// `former` is the `Config` of the group that wrote the backup. A [`Hybrid`](super::Hybrid) member believes the backup if `f + 1`
    /// of its [contacts](Config::with_contacts) have signed, so these must be the members at that time. Name no node whose key may have leaked.
    ///
    /// `floor` is the highest fencing token that any resource has seen, or 0 if none checks tokens. The new tokens are far above both the
    /// floor and the backup's. The group's time goes on from the backup's, so each lease in it lasts at least as long as it had left.
    /// The new group does not know later leases.
    ///
    /// Give the backup at each start until the group is founded. Later starts may give the same backup and floor, or none. A state above
    /// the new [limit](Config::with_state_limit) is restored, and then takes only commands that shrink it. A limit that the former
    /// group had raised stays.
    ///
    /// ```
    /// # use quorate::{id::{GroupId, NodeId}, lease::Table, member::*, time::Now};
    /// # fn example(now: Now, former: &Config, backup: Vec<u8>, state: Table, random: u64) -> Result<(), RecoverError> {
    /// let config = Config::new(GroupId::new(8), [4, 5, 6].map(|id| Node::new(NodeId::new(id)))).with_explicit_founding();
    /// let start = Start::new(&config, NodeId::new(4), state, random).from_backup(backup, former, 90_210);
    /// let member = Member::<Raft<_>>::recover(now, start, [&[], &[]])?;
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn from_backup(self, backup: alloc::vec::Vec<u8>, former: &Config, floor: u64) -> Self {
        Self { backup: Some(Source { bytes: backup, former: former.clone(), floor }), ..self }
    }
}
