//! How a group is founded.

use super::frames::Checksum;
use super::{PublicKey, State};
use crate::bounded::{List, Map};
use crate::codec::{Codec, NoRoom, Sink};
use crate::id::{ClientId, GroupId, Members, NodeId, Slot};
use crate::limits::{
    ARE_IGNORED, COMMAND, FRAME, IS_INLINE, LONG_COMMAND, LONGEST_SNAPSHOT, Limits, MOST,
};
use crate::rules::agreement::Agreement;
use crate::rules::{Policy, RulesNumber};
use crate::time::Span;
use crate::{group, raft};
use core::fmt;

/// The rules with which every group of such members begins.
pub(super) const FIRST_RULES: RulesNumber = RulesNumber::SEVENTH;
/// The most bytes that a frame needs beside its entries, and that an entry weighs beside its command.
const AROUND_ENTRIES: usize = 192;
const AROUND_COMMAND: usize = 128;
/// The bytes of a session with a short response in a snapshot.
const SESSION: usize = 40;
/// The least bytes of a session, and the most that a snapshot has beside its sessions, its roster and the user's state.
const SHORTEST_SESSION: usize = 27;
const AROUND_STATE: usize = 96;
const SMALLEST_FRAME: usize = 384;

pub(super) type Nodes = List<Node, { MOST.members }>;

/// A node, with its public key if members may lie.
///
/// ```
/// # use quorate::{id::NodeId, member::Node};
/// let node = Node::new(NodeId::new(6)).with_key([7; 32]);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Node {
    pub(super) id: NodeId,
    pub(super) key: Option<PublicKey>,
}

crate::impl_codec!(struct Node { id, key });

impl Node {
    /// A node without a key.
    #[must_use]
    pub const fn new(id: NodeId) -> Self {
        Self { id, key: None }
    }

    /// The same node with this key.
    #[must_use]
    pub const fn with_key(self, key: PublicKey) -> Self {
        Self { key: Some(key), ..self }
    }

    /// Its id.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// Its public key, if it has one.
    #[must_use]
    pub const fn key(&self) -> Option<PublicKey> {
        self.key
    }
}

/// A group as it was founded. All its members and clients have the same, also those that come later.
///
/// Only the timeout, the degraded mode, the clients, the contacts, the way of founding, the read lease, the report of applied commands, the policy for upgrades and the limit of the state may differ or change. Members ignore a node that differs in anything else, and refuse
/// such files.
///
/// ```
/// # use quorate::{id::{GroupId, NodeId}, member::{Config, Node}, time::Span};
/// let founders = [1, 2, 3].map(|id| Node::new(NodeId::new(id)));
/// let config = Config::new(GroupId::new(0x8f3a_11c2), founders).with_election_timeout(Span::secs(1));
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "the settings are independent")]
pub struct Config {
    pub(super) group: GroupId,
    /// In the order of their ids, which is that of their slots.
    pub(super) founders: Nodes,
    pub(super) contacts: Nodes,
    pub(super) operator: Option<PublicKey>,
    pub(super) clients: Map<ClientId, PublicKey, { MOST.sessions }>,
    pub(super) timeout: Span,
    pub(super) frame: usize,
    pub(super) degraded: Option<group::degraded::Config>,
    pub(super) founds_explicitly: bool,
    pub(super) clock_drift: Option<u32>,
    pub(super) reports_applied: bool,
    /// Whether every state counts as large. Only the sandbox sets this.
    #[cfg(feature = "alloc")]
    pub(super) is_scaled_down: bool,
    has_long_commands: bool,
    pub(super) is_for_boards: bool,
    limits: Limits,
    upgrades: Policy,
    /// Zero stands for the limit of the founding.
    state_limit: u32,
    /// What a builder method could not take.
    error: Option<ConfigError>,
}

impl Config {
    /// A group of these founders, with an election timeout of 150 ms and frames of 1,232 bytes, or of [`FRAME`] if that is less. Give each founding another id.
    pub fn new(group: GroupId, founders: impl IntoIterator<Item = Node>) -> Self {
        let it = Self {
            group,
            founders: List::new(),
            contacts: List::new(),
            operator: None,
            clients: Map::new(),
            timeout: Span::millis(150),
            frame: FRAME.min(1_232),
            degraded: None,
            founds_explicitly: false,
            clock_drift: None,
            reports_applied: false,
            #[cfg(feature = "alloc")]
            is_scaled_down: false,
            has_long_commands: false,
            is_for_boards: false,
            limits: MOST,
            upgrades: Policy::Raise,
            state_limit: 0,
            error: None,
        }
        .with_contacts(founders);
        Self { founders: it.contacts.clone(), ..it }
    }

    /// Lets founders with empty files wait until one of them gets [`Input::Found`](super::Input::Found). Give it to all founders.
    ///
    /// Without this, such founders begin once they have heard each other. So if all of them lose their files, while the nodes that have
    /// joined are out of reach, they found a second group.
    #[must_use]
    pub const fn with_explicit_founding(mut self) -> Self {
        self.founds_explicitly = true;
        self
    }

    /// The present members, once they are not the founders any more. A client or a node that joins asks these, and believes their keys.
    #[must_use]
    pub fn with_contacts(mut self, members: impl IntoIterator<Item = Node>) -> Self {
        self.contacts.clear();
        let mut insert = |node: Node| {
            let place = self.contacts.binary_search_by_key(&node.id, |it| it.id);
            place.is_err_and(|at| self.contacts.insert(at, node).is_ok())
        };
        if !members.into_iter().all(&mut insert) || self.contacts.is_empty() {
            self.error = Some(ConfigError::Nodes);
        }
        self
    }

    /// The key that may add and remove the members of a [`Hybrid`](super::Hybrid) group. Without one they never change.
    /// Give it at the founding, because it cannot be added or changed later.
    #[must_use]
    pub const fn with_operator(mut self, key: PublicKey) -> Self {
        self.operator = Some(key);
        self
    }

    /// Lets a client send critical commands. One [`Client`](super::Client) uses an id at a time, and a later client may get it with another key.
    ///
    /// Ids begin at 1, and end below the backend's sessions minus [`Limits::members`]: by default at 4,063.
    #[must_use]
    pub fn with_client(mut self, id: ClientId, key: PublicKey) -> Self {
        if id == ClientId::ZERO || self.clients.insert(id, key) != Ok(None) {
            self.error = Some(ConfigError::Clients);
        }
        self
    }

    /// After how long a silence followers elect another leader: from 10 ms to 60 s, and 1 s for a WAN. All other timeouts follow from it.
    #[must_use]
    pub const fn with_election_timeout(mut self, timeout: Span) -> Self {
        self.timeout = timeout;
        self
    }

    /// The most bytes of a frame, a request and an answer, from 384 to [`FRAME`]. Longer messages between members travel in several frames.
    #[must_use]
    pub const fn with_frame_size(mut self, bytes: usize) -> Self {
        self.frame = bytes;
        self
    }

    /// The preset for hosts that send over TCP or other streams: frames of [`FRAME`] bytes, and commands and responses that fill them.
    /// Choose it at the founding, because it cannot change later.
    #[must_use]
    pub const fn for_streams(mut self) -> Self {
        self.has_long_commands = true;
        self.with_frame_size(FRAME)
    }

    /// The preset for a group that has or will have members without an allocator. From its founding on, every member undoes a command
    /// after which the state would not fit [`Limits::snapshot`], less a sixteenth. That takes a clone of the state for each command.
    ///
    /// Without it, boards do so only once the group has raised its rules. Choose it at the founding, because it cannot change later.
    #[must_use]
    pub const fn for_boards(mut self) -> Self {
        self.is_for_boards = true;
        self
    }

    /// Lets a leader answer reads without messages, for nearly an election timeout after a quorum has answered it. Only
    /// [`Raft`](super::Raft) members can do that.
    ///
    /// `drift` is how far the monotonic clocks of two members can drift apart, in parts per million: at most 200 for quartz. All members
    /// must have the same election timeout. If either is untrue, or a clock stands still while its machine sleeps, a read can be stale.
    #[must_use]
    pub const fn with_read_lease(mut self, drift: u32) -> Self {
        self.clock_drift = Some(drift);
        self
    }

    /// Lets a member report [the commands that it applies](super::Member::applied_commands).
    #[cfg(feature = "alloc")]
    #[must_use]
    pub const fn with_applied_commands(mut self) -> Self {
        self.reports_applied = true;
        self
    }

    /// When a [`Merging`](super::Merging) member takes changes without a quorum, and how many. With the default `after` of 2 s it waits at
    /// least four election timeouts. By default it takes changes for 30 s and up to 1 MiB. The interval of the exchange is at least
    /// two fifths of the election timeout.
    #[must_use]
    pub const fn with_degraded(mut self, degraded: group::degraded::Config) -> Self {
        self.degraded = Some(degraded);
        self
    }

    /// Lower limits than [those of the backend](MOST). Messages and chunks are also cut to fit a frame.
    #[must_use]
    pub const fn with_limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// Asks for more bytes of the state than the [`Limits::snapshot`] of the founding, up to [those of the backend](MOST). The members
    /// [raise](Self::with_upgrades) the group's limit to the most that all of them ask for. It never falls.
    ///
    /// Once a member has found the state above its limit, it takes no command that [grows](crate::StateMachine::shrinks_state) the state.
    /// The commands before that may pass the limit, so give the files room for a longer snapshot.
    #[must_use]
    pub fn with_state_limit(mut self, bytes: usize) -> Self {
        self.state_limit = bytes.try_into().unwrap_or(u32::MAX).max(1);
        self
    }

    /// When this member agrees to raise the group's [rules number](crate::rules) and [version](crate::StateMachine::newest_version).
    /// By default it does so once all members have the newer program. No member can return to an older one afterwards.
    #[must_use]
    pub const fn with_upgrades(mut self, policy: Policy) -> Self {
        self.upgrades = policy;
        self
    }

    /// The founders, in the order of their ids.
    #[must_use]
    pub fn founders(&self) -> &[Node] {
        &self.founders
    }

    /// See [`with_election_timeout`](Self::with_election_timeout).
    #[must_use]
    pub const fn election_timeout(&self) -> Span {
        self.timeout
    }

    /// The most bytes of a command's encoding: 320 fewer than a frame has, and at most [`COMMAND`] unless the group is [for streams](Self::for_streams). A critical one has at most 8 KiB.
    #[must_use]
    #[inline]
    pub fn longest_command(&self) -> usize {
        let most = if self.has_long_commands { LONG_COMMAND } else { COMMAND };
        (self.limits().batch_bytes as usize).saturating_sub(AROUND_COMMAND).min(most)
    }

    #[cfg_attr(feature = "alloc", inline)]
    pub(super) fn limits(&self) -> Limits {
        let room = self.frame.saturating_sub(AROUND_ENTRIES);
        let batch_bytes = self.limits.batch_bytes.min(room.try_into().unwrap_or(u32::MAX));
        Limits { batch_bytes, chunk: self.limits.chunk.min(room), ..self.limits }
    }

    /// The part in upgrades of the member in this slot. A snapshot has so many bytes for each member.
    pub(super) fn agreement<S: State, P: Clone>(
        &self,
        me: Slot,
        each_member: usize,
    ) -> Agreement<P> {
        let is_higher = self.state_limit as usize > self.limits.snapshot;
        let agreement = Agreement::new(me, self.upgrades)
            .of_version(S::newest_version())
            .with_state_limit(if is_higher { self.state_limit } else { 0 });
        self.add_ceiling(agreement, each_member)
    }

    pub(super) fn founding_slots(&self) -> Members {
        Members::first(self.founders.len())
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let limits = self.limits();
        let has_room = self.longest_command() >= 48
            && limits.batch_bytes <= limits.uncommitted_bytes.min(limits.window_bytes);
        let is_raise = (limits.snapshot..=MOST.snapshot).contains(&(self.state_limit as usize));
        let checks = [
            (self.state_limit == 0 || is_raise, ConfigError::StateLimit),
            (limits.sessions.saturating_mul(SESSION) <= limits.snapshot, ConfigError::Snapshot),
            (self.founders.len() <= limits.members, ConfigError::Nodes),
            ((SMALLEST_FRAME..=FRAME).contains(&self.frame), ConfigError::FrameSize),
            ((Span::millis(10)..=Span::secs(60)).contains(&self.timeout), ConfigError::Timeout),
            (limits.within() == limits && has_room, ConfigError::Limits),
        ];
        self.error.or(checks.iter().find(|it| !it.0).map(|it| it.1)).map_or(Ok(()), Err)
    }

    /// Refuses to found a group that its sessions alone would make too large, or whose roster could outgrow the reserve. No command could
    /// shrink those. A group that exists has got along so far, so its files still open.
    pub(super) fn check_founding(
        &self,
        state: usize,
        each_member: usize,
    ) -> Result<(), ConfigError> {
        let limits = self.limits();
        let sessions = limits.sessions.saturating_mul(SHORTEST_SESSION);
        let fixed = state.saturating_add(AROUND_STATE).saturating_add(sessions);
        let with = |members: usize| fixed.saturating_add(members.saturating_mul(each_member));
        let fits = with(self.founders.len()) <= limits.snapshot
            && with(limits.members) <= LONGEST_SNAPSHOT
            && self.has_room_for_first_state(state, each_member);
        if fits { Ok(()) } else { Err(ConfigError::Snapshot) }
    }

    /// Refuses nodes without a key of their own.
    pub(super) fn check_keys(&self) -> Result<(), ConfigError> {
        let differ = |all: &Nodes| {
            all.iter().all(|one| {
                one.key.is_some() && all.iter().filter(|it| it.key == one.key).count() == 1
            })
        };
        if !(differ(&self.founders) && differ(&self.contacts)) {
            Err(ConfigError::Keys)
        } else if self.contacts.len() < 4 {
            // One liar among fewer would be believed.
            Err(ConfigError::Hybrid(group::ConfigError::TooFewMembers))
        } else {
            Ok(())
        }
    }

    /// Writes what must be the same everywhere.
    pub(super) fn encode_shared(&self, sink: &mut dyn Sink) -> Result<(), NoRoom> {
        let Limits {
            members,
            runs,
            configurations,
            entries,
            batch,
            batch_bytes,
            sessions,
            snapshot,
            chunk,
            ..
        } = self.limits();
        (self.group, FIRST_RULES, self.operator, batch_bytes).encode(sink)?;
        [
            members,
            runs,
            configurations,
            entries,
            batch,
            sessions,
            snapshot,
            chunk,
            self.frame,
            self.longest_command(),
        ]
        .map(|it| it as u64)
        .encode(sink)?;
        self.founders.encode(sink)?;
        // Other groups keep the fingerprint that they have always had.
        if self.is_for_boards { sink.put(b"boards") } else { Ok(()) }
    }

    /// The checksum of that. It names the group in each frame and request.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut sum = Checksum::NEW;
        let _ = self.encode_shared(&mut sum);
        sum.0
    }
}

/// Refuses an inline capacity below `least`.
pub(super) const fn require(
    variable: &'static str,
    chosen: usize,
    least: usize,
) -> Result<(), ConfigError> {
    if IS_INLINE && chosen < least {
        Err(ConfigError::Capacity { variable, least })
    } else {
        Ok(())
    }
}

/// Stops the build of a firmware that would have a server's limits. It is generic, so only programs with a member or client are checked.
#[expect(clippy::extra_unused_type_parameters, reason = "see above")]
pub(super) const fn check_backend<T>() {
    const {
        assert!(
            !ARE_IGNORED,
            "quorate ignores the limits of `heapless`, because a crate turns `alloc` on; see `cargo tree -e features -i quorate`"
        );
    };
}

/// The slot of a node in a list by slots.
pub(super) fn slot_among(nodes: &[Node], id: NodeId) -> Option<Slot> {
    nodes.iter().position(|it| it.id == id)?.try_into().ok().map(Slot::new)
}

/// Why a [`Config`] is invalid, or does not suit the modes of a member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ConfigError {
    /// There is no founder or contact, there are too many, or two have one id.
    Nodes,
    /// A client's id is outside its range or used twice.
    Clients,
    /// See [`Config::with_frame_size`].
    FrameSize,
    /// See [`Config::with_election_timeout`].
    Timeout,
    /// A limit is beyond those of the backend, or leaves no room for a command.
    Limits,
    /// The first state, the sessions and the members would fill a snapshot.
    Snapshot,
    /// A node of a hybrid group has no key of its own, or the member has another key than the group lists.
    Keys,
    /// A setting has no effect with these modes.
    Unused,
    /// Without an allocator: a [capacity](crate::limits) is too low for these modes or keys.
    #[non_exhaustive]
    Capacity {
        /// The variable that chooses it when the program is built.
        variable: &'static str,
        /// The lowest value that will do.
        least: usize,
    },
    /// Raft refuses the configuration.
    Raft(raft::ConfigError),
    /// The configuration does not suit a group whose members may lie.
    Hybrid(group::ConfigError),
    /// See [`Config::with_state_limit`].
    StateLimit,
    /// A pool of clients would have no requests, more than the group has sessions, or unsuitable ids.
    Pool,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nodes => "name from one to `Limits::members` founders and contacts, each with an id of its own",
            Self::Clients => "give each client an id of its own from 1 on; added to `Limits::members`, it must stay below `limits::MOST.sessions`",
            Self::FrameSize => return write!(f, "choose a frame size from {SMALLEST_FRAME} to {FRAME} bytes"),
            Self::Timeout => "choose an election timeout from 10 ms to 60 s",
            Self::Limits => "use limits that `Limits::within` leaves unchanged, whose `batch_bytes` are at least 176 and at most the other limits of bytes",
            Self::Snapshot => "a snapshot needs room for the first state, 40 bytes for each session, and 49 for each member; raise `snapshot`, or lower `sessions` or `members`",
            Self::StateLimit => return write!(f, "choose a limit of the state from the `snapshot` of the founding to {} bytes", MOST.snapshot),
            Self::Pool => "give a pool from one to `Limits::sessions` requests, and at most as many ids as `limits::MOST.sessions`, at least one, all different and none the operator's",
            Self::Keys => "give each node a key of its own with `Node::with_key`, and start each member with the key that the group lists for it",
            Self::Unused => "only `Hybrid` members use keys, clients and an operator, only `Raft` ones a read lease, and only `Merging` ones a degraded mode; remove the setting, or choose that mode",
            Self::Capacity { variable, least } => return write!(f, "build the program with {variable}={least} or more"),
            Self::Raft(error) => return error.fmt(f),
            Self::Hybrid(error) => return error.fmt(f),
        })
    }
}

impl core::error::Error for ConfigError {}
