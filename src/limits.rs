//! Upper bounds for everything that a machine keeps.
//!
//! There are two tables: [`SERVER`] with the feature `alloc`, and [`BOARD`] (for microcontrollers) without
//! it. The table in use caps every collection at compile time. A [`Limits`] value in a configuration can
//! lower the caps at run time, so that tests can run with the board's limits on either backend.
//!
//! A board rarely needs all of [`BOARD`]. Environment variables change its limits when the crate is built, for example in the
//! section `[env]` of the firmware's `.cargo/config.toml`:
//!
//! | variable | changes | from, to |
//! |---|---|---|
//! | `QUORATE_MEMBERS` | [`Limits::members`] | 1 to 32 |
//! | `QUORATE_ENTRIES` | [`Limits::entries`]; the batch and the window are at most as large. A [`Group`](crate::group::Group) [needs](Limits::entries_for_group) 56 | 16 to 65,536 |
//! | `QUORATE_WINDOW` | [`WINDOW`](crate::group::WINDOW), usually an eighth of the entries; every request of a council has room for it | 6 to 256 |
//! | `QUORATE_RUNS` | [`Limits::runs`]; with more, a hybrid group takes a snapshot at fewer openings | 16 to 1,024 |
//! | `QUORATE_SESSIONS` | [`Limits::sessions`] | 1 to 4,096 |
//! | `QUORATE_LEASES` | [`Limits::leases`] and [`Limits::lease_events`] | 1 to 16,384 |
//! | `QUORATE_SNAPSHOT` | [`Limits::snapshot`], in bytes; a replica holds two | what a full table of leases needs, to 1,048,576 |
//! | `QUORATE_NAME` | [`Name::LONGEST`](crate::lease::Name::LONGEST), without an allocator only | 1 to 47 |
//! | `QUORATE_BATCH` | [`Limits::batch`] | 3 to 16 |
//! | `QUORATE_COMMAND` | [`COMMAND`] | 48 to 512 |
//! | `QUORATE_PROPOSALS` | [`PROPOSALS`] | 0 to 16 |
//! | `QUORATE_QUERIES` | [`QUERIES`] | 0 to 16 |
//! | `QUORATE_FRAME` | [`FRAME`] | 384 to 1,232 |
//! | `QUORATE_SLOTS` | [`SLOTS`]; a hybrid group uses 4 | 4 to 16 |
//! | `QUORATE_REQUESTS` | [`REQUESTS`] | 4 to 16 |
//! | `QUORATE_PROOF` | the bytes of a [proof](crate::member::Keys::Proof), usually 64 | 1 to 512 |
//! | `QUORATE_PAYLOAD` | the bytes of the signed requests that PBFT orders together, usually twice the least | 189 + a proof + 56 for each place of the window, or 44 + a proof + a command if that is more, to 65,536 |
//! | `QUORATE_DOCUMENT` | [`DOCUMENT`] | 256 to 65,536 |
//! | `QUORATE_VALUES` | [`VALUES`]; half of them are kept for changes of other members | 8 to 4,096 |
//! | `QUORATE_PART` | [`PART`]; to merge, at least the members | 2 to the values |
//! | `QUORATE_ACTORS` | [`ACTORS`]; to merge, more than the members, and with successors three for each member | 4 to 256 |
//! | `QUORATE_TEXT` | [`TEXT`] | 1 to 1,024 |
//!
//! A value that is no number or outside its range stops the build. Sessions, leases, names, requests, the window and the limits of documents must be
//! the same for all members of a group. A [`Member`](crate::member::Member) ignores others whose capacities differ, and
//! [says](crate::member::ConfigError::Capacity) which one is too low for its modes.
//!
//! If any crate of a build turns `alloc` on, the limits are those of a server, whatever these variables say. Choose the feature
//! `inline-only` instead of `heapless` to make that a compile error. It is not checked together with `arbitrary`, which needs `std`.
//! On a target without an operating system, a `Member` or its client with both `heapless` and `alloc` is always a compile error.
//!
//! **Rejected designs**
//!
//! - *Capacities as type parameters.* They spread through every signature and cannot be inferred.

use crate::machine::Refused;

/// How much a machine may hold.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Limits {
    /// Members of a group.
    pub members: usize,
    /// Runs in the log: stretches of consecutive entries of the same term. A group survives one leader fewer
    /// than this in a row that commits nothing. After that, a member whose log has an entry of each of them
    /// has no room left to become the leader. If no other member has these entries, and a majority needs this
    /// member's vote, no leader can be elected. To make this unlikely, each term as leader without a commit
    /// doubles the member's next election timeout, up to 32 times the configured one.
    pub runs: usize,
    /// Configuration changes in the log after its start.
    pub configurations: usize,
    /// Entries in the log after its start. With the value of [`SERVER`], a large state has [a longer log](LOG_ENTRIES).
    pub entries: usize,
    /// Entries in one append message. The log is compacted when it is half full, so keep `runs + batch` within half of `entries`. Otherwise
    /// it may refuse a whole batch until smaller ones have filled that half.
    pub batch: usize,
    /// Entries sent to one follower that it has not acknowledged yet.
    pub window: usize,
    /// Bytes of the entries in one append message. An entry that is larger is sent alone. A request that is
    /// larger is refused.
    pub batch_bytes: u32,
    /// Bytes of the entries sent to one follower that it has not acknowledged yet. The last message may
    /// exceed it.
    pub window_bytes: u32,
    /// Bytes of the leader's entries that are not committed yet. Beyond it, requests are refused
    /// (backpressure).
    pub uncommitted_bytes: u32,
    /// Client sessions. Each keeps the client's last response.
    pub sessions: usize,
    /// Bytes of a snapshot: the state, the sessions with their responses, and the roster. A [reserve](SNAPSHOT_RESERVE) may come on top.
    pub snapshot: usize,
    /// Bytes of a snapshot in one message.
    pub chunk: usize,
    /// Leases in a table. With the feature `alloc` it can be raised, up to [`LEASES`]. All members of a group
    /// must use the same.
    pub leases: usize,
    /// Changes that a lease table keeps for its watchers.
    pub lease_events: usize,
}

/// The limits for servers, used with the feature `alloc`.
pub const SERVER: Limits = Limits {
    members: 32,
    runs: 1_024,
    configurations: 64,
    entries: 65_536,
    batch: 1_024,
    window: 8_192,
    batch_bytes: 1 << 20,
    window_bytes: 16 << 20,
    uncommitted_bytes: 64 << 20,
    sessions: 4_096,
    snapshot: 256 << 20,
    chunk: 256 << 10,
    leases: 16_384,
    lease_events: 4_096,
};

/// The limits for microcontrollers, used without the feature `alloc`. Environment variables [change](self) them at build time.
pub const BOARD: Limits = Limits {
    members: MEMBERS,
    runs: chosen(option_env!("QUORATE_RUNS"), 16, 16, 1_024),
    configurations: 4,
    entries: ENTRIES,
    batch: chosen(option_env!("QUORATE_BATCH"), 8, 3, 16),
    window: if ENTRIES < 32 { ENTRIES } else { 32 },
    batch_bytes: 1 << 10,
    window_bytes: 4 << 10,
    uncommitted_bytes: 8 << 10,
    sessions: SESSIONS,
    snapshot: chosen(option_env!("QUORATE_SNAPSHOT"), SNAPSHOT, FULL, 1 << 20),
    chunk: 256,
    leases: BOARD_LEASES,
    lease_events: BOARD_LEASES,
};
const MEMBERS: usize = chosen(option_env!("QUORATE_MEMBERS"), 7, 1, 32);
// With fewer, a few leaders in a row that commit nothing would fill the log.
const ENTRIES: usize = chosen(option_env!("QUORATE_ENTRIES"), 64, 16, 65_536);
const SESSIONS: usize = chosen(option_env!("QUORATE_SESSIONS"), 8, 1, 4_096);
const BOARD_LEASES: usize = chosen(option_env!("QUORATE_LEASES"), 16, 1, 16_384);
const BOARD_NAME: usize = chosen(option_env!("QUORATE_NAME"), 47, 1, 47);

/// The most bytes of a snapshot with this many sessions, members and leases: the position and the configuration, then each session
/// with the longest answer, each member of the roster, and each lease. If a snapshot did not fit, the log would stay full.
const FULL: usize =
    77 + SESSIONS * (BOARD_NAME + 43) + MEMBERS * 49 + BOARD_LEASES * (2 * BOARD_NAME + 42);
const SNAPSHOT: usize = if FULL < 4 << 10 { 4 << 10 } else { FULL };

/// The most bytes of a lease's name.
#[cfg(feature = "alloc")]
pub(crate) const NAME: usize = 47;
/// The most bytes of a lease's name.
#[cfg(not(feature = "alloc"))]
pub(crate) const NAME: usize = BOARD_NAME;

/// A limit from the environment of the build, or the usual one.
const fn chosen(text: Option<&str>, usual: usize, least: usize, most: usize) -> usize {
    let Some(text) = text else { return usual };
    let (mut digits, mut value) = (text.as_bytes(), 0_usize);
    assert!(!digits.is_empty(), "a limit QUORATE_... in the environment is empty");
    while let [digit, rest @ ..] = digits {
        assert!(digit.is_ascii_digit(), "a limit QUORATE_... in the environment is not a number");
        value = value.saturating_mul(10).saturating_add(digit.wrapping_sub(b'0') as usize);
        assert!(value <= most, "a limit QUORATE_... in the environment is too high");
        digits = rest;
    }
    assert!(least <= value, "a limit QUORATE_... in the environment is too low");
    value
}

/// The limits of the backend in use.
#[cfg(feature = "alloc")]
pub const MOST: Limits = SERVER;
/// The limits of the backend in use.
#[cfg(not(feature = "alloc"))]
pub const MOST: Limits = BOARD;

/// How many times the [`Limits::snapshot`] of the backend a snapshot may have if its replica has a reserve. See [`Replica::with_reserve`](crate::replica::Replica::with_reserve).
pub const SNAPSHOT_RESERVE: usize = if cfg!(feature = "alloc") { 4 } else { 1 };

/// The most bytes of any snapshot.
pub(crate) const LONGEST_SNAPSHOT: usize = MOST.snapshot * SNAPSHOT_RESERVE;

/// A leader refuses commands while the entries of its log [weigh](crate::StateMachine::weight) so many bytes. Snapshots shorten the log
/// long before, unless the state is too large for one.
pub const LOG_BYTES: u64 = 1 << 30;

/// The most entries of any log. From [rules 8](crate::rules) on, a log with the [`Limits::entries`] of [`SERVER`] may have one entry for
/// each 64 bytes of its snapshot. See [the length of the log](crate::replica::Replica#the-length-of-the-log).
pub const LOG_ENTRIES: usize = by_backend(SERVER.snapshot / 64, BOARD.entries);

/// The most leases that any table can be configured for.
#[cfg(feature = "alloc")]
pub const LEASES: usize = 1 << 20;
/// The most leases that any table can be configured for.
#[cfg(not(feature = "alloc"))]
pub const LEASES: usize = BOARD.leases;

/// The most groups on one node.
#[cfg(feature = "alloc")]
pub const GROUPS: usize = 16_384;
/// The most groups on one node.
#[cfg(not(feature = "alloc"))]
pub const GROUPS: usize = 4;

/// The most other nodes that a node's failure detector monitors, for all of its groups together.
#[cfg(feature = "alloc")]
pub const PEERS: usize = 32;
/// The most other nodes that a node's failure detector monitors, for all of its groups together.
#[cfg(not(feature = "alloc"))]
pub const PEERS: usize = 7;

/// The most other nodes in a node's gossip table, including those that are down or have left.
#[cfg(feature = "alloc")]
pub const NODES: usize = 1_024;
/// The most other nodes in a node's gossip table, including those that are down or have left.
#[cfg(not(feature = "alloc"))]
pub const NODES: usize = 32;

/// The most node records that one gossip message carries.
#[cfg(feature = "alloc")]
pub const UPDATES: usize = 12;
/// The most node records that one gossip message carries.
#[cfg(not(feature = "alloc"))]
pub const UPDATES: usize = 4;

/// The most log positions after the stable checkpoint that a Byzantine group works on at once.
#[cfg(feature = "alloc")]
pub const SLOTS: usize = 256;
/// The most log positions after the stable checkpoint that a Byzantine group works on at once.
#[cfg(not(feature = "alloc"))]
pub const SLOTS: usize = chosen(option_env!("QUORATE_SLOTS"), 16, 4, 16);

/// The most client requests that a member of a Byzantine group monitors with a timer.
#[cfg(feature = "alloc")]
pub const REQUESTS: usize = 1_024;
/// The most client requests that a member of a Byzantine group monitors with a timer.
#[cfg(not(feature = "alloc"))]
pub const REQUESTS: usize = chosen(option_env!("QUORATE_REQUESTS"), 16, 4, 16);

/// The most removals that a [document](crate::crdt::Document) remembers, and its most values before rules 3.
#[cfg(feature = "alloc")]
pub const VALUES: usize = 65_536;
/// The most removals that a [document](crate::crdt::Document) remembers, and its most values before rules 3.
#[cfg(not(feature = "alloc"))]
pub const VALUES: usize = chosen(option_env!("QUORATE_VALUES"), 64, 8, 4_096);

/// The most bytes of the values in a [document](crate::crdt::Document) before rules 3. Half of it is the limit of a new one.
#[cfg(feature = "alloc")]
pub const DOCUMENT: usize = 8 << 20;
/// The most bytes of the values in a [document](crate::crdt::Document) before rules 3. Half of it is the limit of a new one.
#[cfg(not(feature = "alloc"))]
pub const DOCUMENT: usize = chosen(option_env!("QUORATE_DOCUMENT"), 2 << 10, 256, 64 << 10);

/// The highest [limit](crate::crdt::Document::set_limit) of a document, in bytes. With what others have changed at the same time, a
/// document can have a little more than twice as many.
pub const LARGEST_DOCUMENT: usize = if cfg!(feature = "alloc") { 32 << 20 } else { DOCUMENT / 2 };

/// The most values in a document with rules 3. On a server its bytes run out first.
pub(crate) const HELD: usize = if cfg!(feature = "alloc") { 1 << 22 } else { VALUES };

/// The most values, and the most removals, in one [part](crate::crdt::Delta) of a document. One change can remove that
/// many values.
#[cfg(feature = "alloc")]
pub const PART: usize = 4_096;
/// The most values, and the most removals, in one [part](crate::crdt::Delta) of a document. One change can remove that
/// many values.
#[cfg(not(feature = "alloc"))]
pub const PART: usize = chosen(option_env!("QUORATE_PART"), 8, 2, VALUES);

/// The most bytes in a [text](crate::data::Text).
#[cfg(feature = "alloc")]
pub const TEXT: usize = 1_024;
/// The most bytes in a [text](crate::data::Text).
#[cfg(not(feature = "alloc"))]
pub const TEXT: usize = chosen(option_env!("QUORATE_TEXT"), 47, 1, 1_024);

/// The most [actors](crate::crdt::Actor) that have changed one document.
#[cfg(feature = "alloc")]
pub const ACTORS: usize = 256;
/// The most [actors](crate::crdt::Actor) that have changed one document.
#[cfg(not(feature = "alloc"))]
pub const ACTORS: usize = chosen(option_env!("QUORATE_ACTORS"), 16, 4, 256);

/// The most bytes of a command of a [`Member`](crate::member::Member), unless its group is [for streams](crate::member::Config::for_streams). Without an allocator, `QUORATE_COMMAND` chooses it, from 48 to 512.
pub const COMMAND: usize =
    by_backend(64 << 10, chosen(option_env!("QUORATE_COMMAND"), 128, 48, 512));

/// The most bytes of a command in any group.
pub(crate) const LONG_COMMAND: usize = by_backend(FRAME, COMMAND);

/// The most [proposals](crate::member::Member::propose) that a member has under way. Without an allocator, `QUORATE_PROPOSALS` chooses it.
/// It is zero by default there, so a board that proposes nothing pays nothing.
pub const PROPOSALS: usize = by_backend(16_384, chosen(option_env!("QUORATE_PROPOSALS"), 0, 0, 16));
pub(crate) const MAY_PROPOSE: bool = PROPOSALS != 0;

/// The most linearizable [queries](crate::member::client#queries) that wait at a member. Without an allocator, `QUORATE_QUERIES` chooses it.
/// It is zero by default there, and such a board neither sends nor answers any query. Otherwise a hybrid member has room for a second state.
pub const QUERIES: usize = by_backend(8_192, chosen(option_env!("QUORATE_QUERIES"), 0, 0, 16));
pub(crate) const MAY_QUERY: bool = QUERIES != 0;

/// The most bytes of a frame of a [`Member`](crate::member::Member).
pub const FRAME: usize =
    by_backend(1 << 20, chosen(option_env!("QUORATE_FRAME"), 1_232, 384, 1_232));

/// The most bytes of a proof without an allocator.
pub(crate) const PROOF: usize = chosen(option_env!("QUORATE_PROOF"), 64, 1, 512);

/// How many uncommitted proposals a member of a hybrid group can report.
pub(crate) const REPORTED: usize =
    by_backend(256, chosen(option_env!("QUORATE_WINDOW"), USUAL_WINDOW, 6, 256));
const USUAL_WINDOW: usize = if ENTRIES < 8 * 256 { ENTRIES / 8 } else { 256 };

/// The most bytes of such a report with its notes, without an allocator.
const REPORT: usize = 96 + 56 * (REPORTED + 1);

/// The most bytes of a decree: a report, or a critical command.
pub(crate) const DECREE: usize = by_backend((8 << 10) + 64 * REPORTED, larger(REPORT, COMMAND + 7));
const SIGNED_DECREE: usize = 37 + DECREE + PROOF;

/// The most bytes of the signed requests at one position of a council.
#[cfg(feature = "alloc")]
pub(crate) const PAYLOAD: usize = 256 << 10;
#[cfg(not(feature = "alloc"))]
pub(crate) const PAYLOAD: usize =
    chosen(option_env!("QUORATE_PAYLOAD"), 2 * SIGNED_DECREE, SIGNED_DECREE, 64 << 10);
const _: () = assert!(SIGNED_DECREE <= PAYLOAD);

/// The most bytes of a council's state. A liar can make a member store so much of a wrong state. Without an allocator, 64 of them are for
/// what a raise of the rules adds.
pub(crate) const COUNCIL_STATE: usize =
    by_backend(256 << 20, council_state((BOARD.batch - 1) / 2) + 64);

/// The bytes of a council's state on a board, if its opening has so many commands: the fixed fields, the answers, the seats, the commands
/// of the queue and of the opening, and one report fewer than end an epoch.
#[expect(clippy::arithmetic_side_effects, reason = "only constants use it")]
const fn council_state(commands: usize) -> usize {
    512 + 42 * SESSIONS
        + 48 * MEMBERS
        + (REQUESTS + commands) * (COMMAND + 22)
        + (MEMBERS - 1 - (MEMBERS - 1) / 3) * REPORT
}

/// The most bytes of a message of a member with Raft alone. The longest are a merge, and the list of the members.
pub(crate) const RAFT_MESSAGE: usize =
    by_backend(16 << 20, larger(2 * DOCUMENT, 256 + 64 * MEMBERS));

/// The most bytes of a hybrid member's message, if a new-view message has the view changes of so many members. Each of these has a
/// checkpoint and four values that all have signed.
#[expect(clippy::arithmetic_side_effects, reason = "only constants use it")]
const fn message(changes: usize) -> usize {
    let new_view = 32 + PROOF + changes * (320 + PROOF + 5 * MEMBERS * PROOF);
    let other = larger(2 * council_state(BOARD.batch / 2), PAYLOAD + PROOF + 128);
    by_backend(RAFT_MESSAGE, larger(RAFT_MESSAGE, larger(new_view, other)))
}

/// The most bytes of any message that travels in several frames. Files and frames name this capacity, so it must never change.
pub(crate) const MESSAGE: usize = message(MEMBERS);

/// The most bytes that a hybrid member puts together from frames. A correct primary begins its view with the view changes of exactly a
/// quorum. If a liar's message is longer, no board enters its view.
pub(crate) const GATHERED: usize = message(crate::quorum::byzantine(MEMBERS));

/// The most bytes of a state in one message of a board.
pub(crate) const BOARD_CHUNK: usize = MESSAGE / 2;

/// Whether collections are inline.
pub(crate) const IS_INLINE: bool = !cfg!(feature = "alloc");

/// Whether a firmware has asked for the limits of a board, and has got those of a server.
pub(crate) const ARE_IGNORED: bool =
    cfg!(all(target_os = "none", feature = "heapless", feature = "alloc"));

pub(crate) const fn larger(one: usize, other: usize) -> usize {
    if one > other { one } else { other }
}

/// A count that matters only where collections are inline. On the heap, the rules of the collection's owner bound it.
pub(crate) const fn inline(count: usize) -> usize {
    if cfg!(feature = "alloc") { usize::MAX } else { count }
}

/// One capacity for servers, and another for boards.
pub(crate) const fn by_backend(server: usize, board: usize) -> usize {
    if cfg!(feature = "alloc") { server } else { board }
}

/// The most seed addresses at which a node's gossip looks for other nodes.
pub const SEEDS: usize = 4;

impl Limits {
    /// These limits, lowered to the backend's (`leases` to [`LEASES`]) and raised to the least that the protocols need to make
    /// progress.
    #[must_use]
    pub const fn within(self) -> Self {
        const fn clamp(value: usize, least: usize, most: usize) -> usize {
            if value < least {
                least
            } else if value > most {
                most
            } else {
                value
            }
        }
        const fn clamp_bytes(value: u32, most: u32) -> u32 {
            if value < most { value } else { most }
        }
        Self {
            members: clamp(self.members, 1, MOST.members),
            runs: clamp(self.runs, 2, MOST.runs),
            configurations: clamp(self.configurations, 2, MOST.configurations),
            entries: clamp(self.entries, 4, MOST.entries),
            batch: clamp(self.batch, 1, MOST.batch),
            window: clamp(self.window, 1, MOST.window),
            batch_bytes: clamp_bytes(self.batch_bytes, MOST.batch_bytes),
            window_bytes: clamp_bytes(self.window_bytes, MOST.window_bytes),
            uncommitted_bytes: clamp_bytes(self.uncommitted_bytes, MOST.uncommitted_bytes),
            sessions: clamp(self.sessions, 1, MOST.sessions),
            snapshot: clamp(self.snapshot, 64, MOST.snapshot),
            chunk: clamp(self.chunk, 1, MOST.chunk),
            leases: clamp(self.leases, 1, LEASES),
            lease_events: clamp(self.lease_events, 1, MOST.lease_events),
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        MOST
    }
}

/// The limit that a request would exceed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub enum Limit {
    /// [`Limits::entries`] or [`LOG_BYTES`]: the log is full of entries that are not applied or not compacted yet.
    Entries,
    /// [`Limits::configurations`]: a snapshot must first remove older changes from the log.
    Configurations,
    /// [`Limits::batch`]: more requests at once than one append message carries.
    Batch,
    /// [`Limits::batch_bytes`]: a request is larger than the entries of one append message may be.
    BatchBytes,
    /// [`Limits::uncommitted_bytes`]: earlier requests must be committed first.
    UncommittedBytes,
    /// The client already has a request in progress, and may have only one.
    Requests,
    /// [`PEERS`]: more nodes than a failure detector can monitor.
    Peers,
    /// [`GROUPS`]: remove a group first.
    Groups,
    /// [`SEEDS`]: give fewer addresses.
    Seeds,
    /// [`SLOTS`]: earlier proposals must be executed, and a checkpoint must become stable, first.
    Slots,
    /// [`REQUESTS`]: earlier requests must be executed first.
    Watched,
}

impl core::fmt::Display for Limit {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        core::fmt::Display::fmt(&Refused::from(*self), f)
    }
}

impl core::error::Error for Limit {}

impl From<Limit> for Refused {
    fn from(limit: Limit) -> Self {
        Self::Full(limit)
    }
}

const _: () = assert!(SERVER.members <= crate::id::Members::MOST);
const _: () = assert!(BOARD.batch <= BOARD.window && SERVER.batch <= SERVER.window);
const _: () = assert!(BOARD.window <= BOARD.entries && SERVER.window <= SERVER.entries);
