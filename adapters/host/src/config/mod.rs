//! A node's configuration file. [`GroupSetup`] says the same in code.
//!
//! ```toml
//! [node]
//! id = 1
//! listen = "127.0.0.1:7001"
//! data = "data/1"              # relative to the folder of this file; ~ is the home folder
//!
//! [[member]]
//! id = 1
//! address = "127.0.0.1:7001"
//!
//! [consensus_group]            # optional, and so is every key in it
//! id = 1                       # default 1
//! replication_factor = 1       # how many voters the group should have; default: the number of members
//! election_timeout_ms = 150    # or: preset = "lan" (150, the default) or "wan" (1000)
//! evict_after_ms = 600000      # remove a voter that was silent for this long; default: never
//! read_lease_drift_ppm = 200000 # turns reads by lease on: see `GroupSetup::read_lease_drift_ppm`; default: off
//! max_command_bytes = 1048576  # the longest command that this node takes from a client; the default, and the most
//! sessions = 8                 # for a group with microcontrollers: see `quorate_host::disk::folder::StateLimits`
//! leases = 16
//!
//! tolerates = "crash"          # or "byzantine": see `quorate_host::group::hybrid`, also for the other keys
//!
//! [tls]                        # optional: see `quorate_host::tls`
//! identity = "node-1.pem"
//!
//! [lease]                      # optional; for a service that holds leases, see `lease_drift`
//! clock_drift_ppm = 1000       # how much the clock of this computer may lose; default 1000
//! ```
//!
//! With a table `[groups]` the node has many groups: see `quorate_host::config::cluster`.
//!
//! `heartbeat_timeout_ms` is the older name of `election_timeout_ms` and still works.
//!
//! Members and clients connect to the same port. If others reach the node at another address than the one
//! that it listens on, `[node]` names that address: `advertise = "HOST:PORT"`.
//!
//! The `[[member]]` tables list the members that found the group. The files of all founders list the same
//! members, in any order: slots are assigned by rising id. A node that joins a group later lists no members,
//! and receives the group's settings when it joins. It may list members, itself included, if it reaches them
//! at other addresses than those that they advertise.
//!
//! Files are read as they are meant: also in UTF-16, with typographic quotes, capital letters in keys, or numbers in
//! quotes (see [`tidy`]).
//!
//! An invalid file is refused before the node starts. The error is one line that names the place and says
//! what to do. A key that is valid but has no effect on this kind of node is named in the log when the node starts.

#![warn(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![warn(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

mod address;
#[doc(hidden)]
pub mod cluster;
mod command_bytes;
pub mod council;
pub mod hybrid;
pub mod hybrid_cluster;
mod kind;
pub(crate) mod member_keys;
pub(crate) mod read_lease;
mod server;
pub mod settings;
mod setup;
mod source;
mod tolerance;
pub(crate) mod unused;
pub(crate) mod values;

pub use address::{address, check_address};
pub use kind::is_of_council;
pub use server::ServerConfig;
pub use setup::{GroupSetup, NodeSetup};
pub(crate) use source::Source;
pub(crate) use tolerance::Tolerance;

use crate::disk::folder::StateLimits;
use crate::text::{plain, tidy};
use crate::tls::Identity;
use quorate::id::Members;
use quorate::limits::SERVER;
use serde::Deserialize;
use std::fmt;
use std::io::Read;
use std::ops::Range;
use std::path::{Path, PathBuf};
use toml::Spanned;
use values::word;

/// The election timeout of the preset `lan`, for members within one site, in milliseconds. The default.
pub const LAN_MS: u64 = 150;
/// The election timeout of the preset `wan`, for members at several sites, in milliseconds.
pub const WAN_MS: u64 = 1_000;
/// The election timeouts that are accepted. With a shorter one, a delay by the operating system's scheduler
/// looks like a dead leader. A longer one was probably meant in another unit.
pub const TIMEOUTS_MS: Range<u64> = 20..60_001;
/// The values of `evict_after_ms` that are accepted: long enough that a short pause evicts no voter, and at
/// most a month.
pub const EVICTIONS_MS: Range<u64> = 1_000..31 * 24 * 3_600_000;

/// The values of `clock_drift_ppm` that are accepted. With more, no lease could ever be used.
pub const LEASE_DRIFTS: Range<u32> = 0..500_001;
/// The value of `clock_drift_ppm` unless the file says otherwise.
const LEASE_DRIFT: u32 = 1_000;

/// The longest file that is read, in bytes.
const MAX_FILE: u64 = 1 << 20;

/// The tables that the file of every Raft node has. It is a part of a [`ServerConfig`], which is all that an application needs.
///
/// ```
/// # use quorate_host::config::Config;
/// let text = "[node]\nid = 4\nlisten = '10.0.0.4:7001'\ndata = 'data'";
/// let config = Config::parse("node.toml", text, "/etc/shop".as_ref())?;
/// assert!(config.node.data.ends_with("shop/data") && config.members.is_empty());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// This node.
    pub node: NodeConfig,
    /// The founders of the group, in the order of the file. Empty if the node joins the group later.
    pub members: Vec<Member>,
    /// The group's settings.
    pub group: GroupConfig,
}

/// The settings of one node: the table `[node]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeConfig {
    /// The node's number: above zero, and one of the members' if the file lists members.
    pub id: u64,
    /// The address to listen on, as `HOST:PORT`.
    pub listen: String,
    /// The address at which others reach the node, if that is not `listen`.
    pub advertise: Option<String>,
    /// The data folder.
    pub data: PathBuf,
}

/// A member of the group: one table `[[member]]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The number of its node.
    pub id: u64,
    /// The address at which members and clients reach it, as `HOST:PORT`.
    pub address: String,
}

/// The settings of the group: the table `[consensus_group]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    /// The group's number, which every frame carries.
    pub id: u64,
    /// How many voters the group should have. `None` if the node joins and takes over the group's value.
    pub replication_factor: Option<u32>,
    /// The election timeout: a follower that hears no leader for this long, plus a random jitter of up to the
    /// same again, starts an election. The file calls it `election_timeout_ms`, or by its older name. `None`
    /// if the node joins and takes over the group's value.
    pub heartbeat_timeout_ms: Option<u64>,
    /// How long a voter may be silent before the leader removes it, as far as the group can do without it.
    /// Each leader uses the value in its own file. `None` means never.
    pub evict_after_ms: Option<u64>,
}

/// Why a configuration was refused: `FILE:LINE: what is wrong; what to do`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The file.
    pub file: String,
    /// The line, unless the file could not be read at all.
    pub line: Option<usize>,
    /// What is wrong, and what to do.
    pub what: String,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.file, self.what),
            None => write!(f, "{}: {}", self.file, self.what),
        }
    }
}

impl std::error::Error for Error {}

impl Config {
    /// Reads a configuration file. A file with `[tls]`, `sessions` or `leases` is refused, because a `Config` has none of
    /// them: use [`settings::load`].
    ///
    /// # Errors
    /// [`Error`], whose text is one line: the place, what is wrong, and what to do.
    pub fn load(path: &Path) -> Result<Self, Error> {
        let (file, text) = read_file(path)?;
        let refused = refuse_tls(&text).and_then(|()| refuse_state_limits(&text));
        refused.map_err(|wrong| wrong.located(&file, &text))?;
        Self::parse(&file, &text, path.parent().unwrap_or(Path::new("")))
    }

    /// Reads a configuration from `text`. Errors name the file `file`, and a relative data folder is resolved
    /// against `folder`. The process remembers the text, so that a node of `quorate-std` or `quorate-tokio` has its `[tls]`.
    ///
    /// # Errors
    /// As [`load`](Config::load).
    pub fn parse(file: &str, text: &str, folder: &Path) -> Result<Self, Error> {
        let text = tidy(text);
        let config = parse_file(&text)
            .and_then(|it| read(&it, folder))
            .map_err(|wrong| wrong.located(file, &text))?;
        Source::new(file, &text, folder).remember(&config.node);
        Ok(config)
    }

    /// The members' numbers, ascending: a number's place in this list is the member's slot.
    #[must_use]
    pub fn member_ids(&self) -> Vec<u64> {
        let mut ids: Vec<u64> = self.members.iter().map(|member| member.id).collect();
        ids.sort_unstable();
        ids
    }
}

/// The file's name, and its text as [`tidy`] returns it.
pub(crate) fn read_file(path: &Path) -> Result<(String, String), Error> {
    let file = path.display().to_string();
    let whole = |what: String| Error { file: file.clone(), line: None, what };
    let mut bytes = Vec::new();
    let opened = std::fs::File::open(path);
    opened.and_then(|f| f.take(MAX_FILE).read_to_end(&mut bytes)).map_err(|error| {
        whole(format!("cannot be read ({error}); give the path of a configuration file"))
    })?;
    if bytes.len() as u64 == MAX_FILE {
        return Err(whole(format!("is longer than {MAX_FILE} bytes; give a TOML file")));
    }
    let plain = plain(&bytes);
    let text = tidy(&String::from_utf8_lossy(&plain));
    // Comments in another encoding do no harm, and `text` has none.
    if let (Err(_), Some(at)) =
        (std::str::from_utf8(&plain), text.find(char::REPLACEMENT_CHARACTER))
    {
        let what = "is not UTF-8 text; save the file as UTF-8, or give a TOML file".to_owned();
        return Err(Wrong { at, what }.located(&file, &text));
    }
    Ok((file, text))
}

/// How much the monotonic clock of this computer may lose, in parts per million, as a configuration file says in
/// `[lease]`. A service that holds leases passes this to its handle (`with_clock_drift`).
///
/// # Errors
/// As [`Config::load`].
pub fn lease_drift(path: &Path) -> Result<u32, Error> {
    let (file, text) = read_file(path)?;
    let read = parse_file(&text).and_then(|file| read_drift(file.lease.as_ref()));
    read.map_err(|wrong| wrong.located(&file, &text))
}

/// The number of the line that follows these bytes, counted from one.
fn line_of_bytes(before: &[u8]) -> usize {
    before.iter().filter(|&&byte| byte == b'\n').count().saturating_add(1)
}

/// What is wrong, and the offset of the byte where it is.
pub(crate) struct Wrong {
    at: usize,
    what: String,
}

impl Wrong {
    pub(crate) fn at_start(what: &str) -> Self {
        Self { at: 0, what: what.to_owned() }
    }

    pub(crate) fn located(self, file: &str, text: &str) -> Error {
        let before = text.as_bytes().get(..self.at).unwrap_or(text.as_bytes());
        Error { file: file.to_owned(), line: Some(line_of_bytes(before)), what: self.what }
    }
}

pub(crate) fn wrong<T>(value: &Spanned<T>, what: impl Into<String>) -> Wrong {
    Wrong { at: value.span().start, what: what.into() }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct File {
    node: Spanned<NodeTable>,
    #[serde(default)]
    pub(crate) member: Vec<Spanned<MemberTable>>,
    /// The clients of critical commands.
    #[serde(default)]
    pub(crate) client: Vec<Spanned<ClientTable>>,
    pub(crate) consensus_group: Option<Spanned<GroupTable>>,
    lease: Option<LeaseTable>,
    tls: Option<TlsTable>,
    /// For a node with many groups: see [`crate::config::cluster`].
    pub(crate) groups: Option<Spanned<GroupsTable>>,
}

impl File {
    /// Whether the file has a table `[tls]`.
    pub(crate) const fn has_tls(&self) -> bool {
        self.tls.is_some()
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct GroupsTable {
    #[serde(default, deserialize_with = "values::optional")]
    pub(crate) election_timeout_ms: Option<Spanned<u64>>,
    #[serde(default, deserialize_with = "values::optional")]
    max_command_bytes: Option<Spanned<usize>>,
    /// [`parse_file`] moves these two into `[consensus_group]`.
    tolerates: Option<Spanned<String>>,
    operator: Option<Spanned<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeTable {
    #[serde(deserialize_with = "values::placed")]
    id: Spanned<u64>,
    listen: Spanned<String>,
    advertise: Option<Spanned<String>>,
    zone: Option<Spanned<String>>,
    data: Spanned<PathBuf>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MemberTable {
    #[serde(deserialize_with = "values::placed")]
    pub(crate) id: Spanned<u64>,
    address: Spanned<String>,
    /// Where the members of a Byzantine-tolerant group and its clients of critical commands connect, and the member's
    /// public key.
    pub(crate) council: Option<Spanned<String>>,
    pub(crate) key: Option<Spanned<String>>,
    /// Whether the member has left such a group. Its table keeps its place.
    #[serde(default)]
    pub(crate) removed: bool,
    /// The zone of a node in a cluster that tolerates lying members.
    zone: Option<Spanned<String>>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClientTable {
    #[serde(deserialize_with = "values::placed")]
    pub(crate) id: Spanned<u64>,
    pub(crate) key: Spanned<String>,
    /// The holder of leases for which the client speaks.
    pub(crate) holder: Option<Spanned<String>>,
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct GroupTable {
    pub(crate) tolerates: Option<Spanned<String>>,
    pub(crate) bft_threshold: Option<Spanned<String>>,
    #[serde(default, deserialize_with = "values::optional")]
    pub(crate) request_timeout_ms: Option<Spanned<u64>>,
    /// The public key that may change the members.
    pub(crate) operator: Option<Spanned<String>>,
    #[serde(default, deserialize_with = "values::optional")]
    id: Option<Spanned<u64>>,
    #[serde(default, deserialize_with = "values::optional")]
    replication_factor: Option<Spanned<usize>>,
    #[serde(default, deserialize_with = "values::optional")]
    election_timeout_ms: Option<Spanned<u64>>,
    /// The older name of `election_timeout_ms`.
    #[serde(default, deserialize_with = "values::optional")]
    heartbeat_timeout_ms: Option<Spanned<u64>>,
    preset: Option<Spanned<String>>,
    #[serde(default, deserialize_with = "values::optional")]
    evict_after_ms: Option<Spanned<u64>>,
    /// For how long a node takes changes without a quorum.
    #[serde(default, deserialize_with = "values::optional")]
    max_divergence_duration_ms: Option<Spanned<u64>>,
    #[serde(default, deserialize_with = "values::optional")]
    read_lease_drift_ppm: Option<Spanned<u32>>,
    #[serde(default, deserialize_with = "values::optional")]
    max_command_bytes: Option<Spanned<usize>>,
    /// How much the state may hold.
    #[serde(default, deserialize_with = "values::optional")]
    sessions: Option<Spanned<u32>>,
    #[serde(default, deserialize_with = "values::optional")]
    leases: Option<Spanned<u32>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TlsTable {
    identity: Spanned<PathBuf>,
    authority: Option<Spanned<PathBuf>>,
    #[serde(default)]
    plain: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LeaseTable {
    #[serde(default, deserialize_with = "values::optional")]
    clock_drift_ppm: Option<Spanned<u32>>,
}

pub(crate) fn parse_file(text: &str) -> Result<File, Wrong> {
    let file = toml::from_str(text).map_err(|error| match refused(text, &error) {
        wrong if kind::names_a_slot(text) => Wrong { what: kind::OF_COUNCIL.to_owned(), ..wrong },
        wrong => wrong,
    });
    file.and_then(hybrid_cluster::with_shared_keys)
}

fn read(file: &File, folder: &Path) -> Result<Config, Wrong> {
    read_drift(file.lease.as_ref())?;
    read_lease::read(file)?;
    command_bytes::read(file)?;
    let members = read_members(file)?;
    let node = read_node(&file.node, &members, folder)?;
    // A group of a cluster may be on fewer nodes than its founders.
    let voters = if file.groups.is_some() { 1 } else { members.len() };
    let group = read_group(file.consensus_group.as_ref(), members.len(), voters)?;
    Ok(Config { node, members, group })
}

/// The keys that have no effect on a node that tolerates only crashes.
pub(crate) fn unused_in(text: &str, folder: &Path) -> Result<Vec<String>, Wrong> {
    let file = parse_file(text)?;
    let data = values::data_folder(file.node.get_ref().data.get_ref(), folder);
    Ok(data.map(|data| unused::in_plain_group(&file, &data)).unwrap_or_default())
}

/// The value of `max_divergence_duration_ms`.
pub(crate) fn divergence_in(text: &str) -> Result<Option<u64>, Wrong> {
    let file = parse_file(text)?;
    let group = file.consensus_group.as_ref().map(Spanned::get_ref);
    Ok(group.and_then(|it| it.max_divergence_duration_ms.as_ref()).map(|it| *it.get_ref()))
}

/// The value of `read_lease_drift_ppm`.
fn read_lease_in(text: &str) -> Result<Option<u32>, Wrong> {
    read_lease::read(&parse_file(text)?)
}

/// The value of `max_command_bytes`.
pub(crate) fn command_bytes_in(text: &str) -> Result<Option<usize>, Wrong> {
    command_bytes::read(&parse_file(text)?)
}

/// The values of `sessions` and `leases`.
pub(crate) fn state_limits_in(text: &str) -> Result<StateLimits, Wrong> {
    read_state_limits(&parse_file(text)?)
}

fn read_state_limits(file: &File) -> Result<StateLimits, Wrong> {
    let Some(group) = file.consensus_group.as_ref().map(Spanned::get_ref) else {
        return Ok(StateLimits::default());
    };
    let read = |key: &str, value: &Option<Spanned<u32>>, most: usize| {
        let Some(value) = value else { return Ok(None) };
        let given = *value.get_ref();
        if given == 0 || given as usize > most {
            return Err(wrong(value, format!("{key} is {given}; give one from 1 to {most}")));
        }
        if group.tolerates.as_ref().is_some_and(|it| word(it.get_ref()) != "crash") {
            let what =
                format!("{key} has no meaning in a group that tolerates lying members; remove it");
            return Err(wrong(value, what));
        }
        Ok(Some(given))
    };
    Ok(StateLimits {
        sessions: read("sessions", &group.sessions, SERVER.sessions)?,
        leases: read("leases", &group.leases, SERVER.leases)?,
    })
}

/// Refuses a file with `sessions` or `leases`.
fn refuse_state_limits(text: &str) -> Result<(), Wrong> {
    let file = parse_file(text)?;
    let group = file.consensus_group.as_ref().map(Spanned::get_ref);
    let given = group.and_then(|it| it.sessions.as_ref().or(it.leases.as_ref()));
    given.map_or(Ok(()), |given| {
        let what = "this program would start the node with other limits; it must read the file with `quorate_host::config::settings::load`";
        Err(wrong(given, what))
    })
}

/// Refuses a file with `[tls]`.
fn refuse_tls(text: &str) -> Result<(), Wrong> {
    let tls = parse_file(text)?.tls;
    tls.map_or(Ok(()), |tls| {
        let what = "this program would start the node without TLS; it must read the file with `quorate_host::config::settings::load`";
        Err(wrong(&tls.identity, what))
    })
}

/// The identity of the node, if the file names one, read from its own files.
pub(crate) fn identity_in(text: &str, folder: &Path) -> Result<Option<Identity>, Wrong> {
    let Some(table) = parse_file(text)?.tls else { return Ok(None) };
    let path = |named: &Spanned<PathBuf>| {
        values::file_path(named.get_ref(), folder).map_err(|what| wrong(named, what))
    };
    let authority = table.authority.as_ref().map(path).transpose()?;
    let identity = Identity::load(&path(&table.identity)?, authority.as_deref());
    let identity = identity.map_err(|error| wrong(&table.identity, error.to_string()))?;
    Ok(Some(if table.plain { identity.allowing_plain() } else { identity }))
}

/// What the parser refuses: its message on one line, followed by what to do.
pub(crate) fn refused(text: &str, error: &toml::de::Error) -> Wrong {
    let at = error.span().map_or(0, |span| span.start);
    if text.trim().is_empty() {
        let what = "the file is empty; begin it with [node], and give that table its keys";
        return Wrong { at, what: what.to_owned() };
    }
    let message = error.message().split_whitespace().collect::<Vec<_>>().join(" ");
    let advice = ADVICE.iter().find(|(part, _)| message.contains(part)).map(|(_, advice)| *advice);
    let advice = advice.unwrap_or_else(|| advice_for(text, at));
    Wrong { at, what: format!("{message}; {advice}") }
}

/// What to do about the messages of the parser that contain these words.
const ADVICE: [(&str, &str); 8] = [
    ("unknown field", "correct its name or remove it"),
    ("missing field", "add it to this table"),
    ("duplicate key", "remove one of the two"),
    ("must be quoted", "put the value in double quotes"),
    ("expected a string", "put the value in double quotes"),
    ("map, expected a sequence", "put its name in two brackets, such as [[member]]"),
    ("invalid type", "give a value of that kind"),
    ("invalid value", "give a value of that kind"),
];

/// What to do about the line at this place, which is no TOML.
fn advice_for(text: &str, at: usize) -> &'static str {
    let before = text.get(..at).unwrap_or_default();
    let begin = before.rfind('\n').map_or(0, |end| end.saturating_add(1));
    let line = text.get(begin..).and_then(|rest| rest.lines().next()).unwrap_or_default();
    match line.split_once('=').map(|(_, value)| value.trim()) {
        Some(value) if value.ends_with(',') => "remove the comma at the end",
        // Such as an address.
        Some(value) if value.contains(':') && !value.contains('"') => {
            "put the value in double quotes"
        }
        _ => "correct the TOML here",
    }
}

fn read_members(file: &File) -> Result<Vec<Member>, Wrong> {
    let mut members: Vec<Member> = Vec::new();
    for table in &file.member {
        let MemberTable { id, address, .. } = table.get_ref();
        if members.len() == Members::MOST {
            let what = format!("more than {} members; remove this one", Members::MOST);
            return Err(wrong(table, what));
        }
        let number = read_id(id)?;
        if members.iter().any(|other| other.id == number) {
            let what = format!("a second member has id {number}; give each member its own");
            return Err(wrong(id, what));
        }
        let address_text = read_address(address)?;
        if members.iter().any(|other| other.address == address_text) {
            let what = format!("a second member is at {address_text}; give each its own address");
            return Err(wrong(address, what));
        }
        members.push(Member { id: number, address: address_text });
    }
    Ok(members)
}

fn read_node(
    table: &Spanned<NodeTable>,
    members: &[Member],
    folder: &Path,
) -> Result<NodeConfig, Wrong> {
    let NodeTable { id, listen, advertise, data, .. } = table.get_ref();
    let number = read_id(id)?;
    if !members.is_empty() && !members.iter().any(|member| member.id == number) {
        let what = format!("node {number} is not among the members; add a [[member]] for it");
        return Err(wrong(id, what));
    }
    let data = values::data_folder(data.get_ref(), folder).map_err(|what| wrong(data, what))?;
    let advertise = advertise.as_ref().map(read_address).transpose()?;
    Ok(NodeConfig { id: number, listen: read_address(listen)?, advertise, data })
}

fn read_group(
    table: Option<&Spanned<GroupTable>>,
    members: usize,
    voters: usize,
) -> Result<GroupConfig, Wrong> {
    let founders = u32::try_from(members).ok().filter(|founders| *founders > 0);
    let default = GroupConfig {
        id: 1,
        replication_factor: founders,
        heartbeat_timeout_ms: founders.map(|_| LAN_MS),
        evict_after_ms: None,
    };
    let Some(table) = table else { return Ok(default) };
    let GroupTable { id, replication_factor, evict_after_ms, .. } = table.get_ref();
    let id = id.as_ref().map_or(Ok(default.id), read_id)?;
    let (least, most) = (voters.max(1), Members::MOST);
    let replication_factor = match replication_factor {
        Some(factor) if !(least..=most).contains(factor.get_ref()) => {
            let what = format!(
                "replication_factor is {}; give one from {least}, for all founders vote, to {most}",
                factor.get_ref()
            );
            return Err(wrong(factor, what));
        }
        Some(factor) => u32::try_from(*factor.get_ref()).ok(),
        None => default.replication_factor,
    };
    let election_timeout = read_election_timeout(table.get_ref())?;
    let heartbeat_timeout_ms = election_timeout.or(default.heartbeat_timeout_ms);
    let evict_after_ms = evict_after_ms.as_ref().map(read_eviction).transpose()?;
    Ok(GroupConfig { id, replication_factor, heartbeat_timeout_ms, evict_after_ms })
}

/// The election timeout in milliseconds, from its key, from the key's older name, or from the preset.
fn read_election_timeout(table: &GroupTable) -> Result<Option<u64>, Wrong> {
    let GroupTable { election_timeout_ms: new, heartbeat_timeout_ms: old, preset, .. } = table;
    if let (Some(new), Some(old)) = (new, old)
        && new.get_ref() != old.get_ref()
    {
        let what = format!(
            "election_timeout_ms is {}, but its older name heartbeat_timeout_ms, which still works, is {}; \
             remove heartbeat_timeout_ms",
            new.get_ref(),
            old.get_ref()
        );
        return Err(wrong(old, what));
    }
    match (new.as_ref().or(old.as_ref()), preset) {
        (Some(_), Some(preset)) => {
            let what = "preset and election_timeout_ms (or its older name heartbeat_timeout_ms) are both given; \
                        keep one of them";
            Err(wrong(preset, what))
        }
        (Some(timeout), None) => read_timeout(timeout).map(Some),
        (None, Some(preset)) => read_preset(preset).map(Some),
        (None, None) => Ok(None),
    }
}

fn read_drift(table: Option<&LeaseTable>) -> Result<u32, Wrong> {
    match table.and_then(|table| table.clock_drift_ppm.as_ref()) {
        Some(drift) if !LEASE_DRIFTS.contains(drift.get_ref()) => {
            let most = LEASE_DRIFTS.end.saturating_sub(1);
            let what = format!("clock_drift_ppm is {}; give one from 0 to {most}", drift.get_ref());
            Err(wrong(drift, what))
        }
        Some(drift) => Ok(*drift.get_ref()),
        None => Ok(LEASE_DRIFT),
    }
}

fn read_id(id: &Spanned<u64>) -> Result<u64, Wrong> {
    match *id.get_ref() {
        0 => Err(wrong(id, "an id is 0; ids start at 1")),
        number => Ok(number),
    }
}

pub(crate) fn read_address(text: &Spanned<String>) -> Result<String, Wrong> {
    address(text.get_ref()).map_err(|what| wrong(text, what))
}

pub(crate) fn read_timeout(timeout: &Spanned<u64>) -> Result<u64, Wrong> {
    read_millis(timeout, "an election timeout", TIMEOUTS_MS)
}

fn read_eviction(silence: &Spanned<u64>) -> Result<u64, Wrong> {
    read_millis(silence, "an evict_after_ms", EVICTIONS_MS)
}

fn read_millis(value: &Spanned<u64>, name: &str, allowed: Range<u64>) -> Result<u64, Wrong> {
    let millis = *value.get_ref();
    if allowed.contains(&millis) {
        return Ok(millis);
    }
    let (least, most) = (allowed.start, allowed.end.saturating_sub(1));
    Err(wrong(value, format!("{name} of {millis} ms; give one from {least} to {most}")))
}

fn read_preset(preset: &Spanned<String>) -> Result<u64, Wrong> {
    match word(preset.get_ref()).as_str() {
        "lan" => Ok(LAN_MS),
        "wan" => Ok(WAN_MS),
        other => Err(wrong(preset, format!("unknown preset `{other}`; write \"lan\" or \"wan\""))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = r#"[node]
id = 2
listen = "0.0.0.0:7002"
data = "data/2"
[[member]]
id = 1
address = "127.0.0.1:7001"
[[member]]
id = 2
address = "[::1]:7002"
[[member]]
id = 3
address = "three.example:7003"
[consensus_group]
id = 9
replication_factor = 3
election_timeout_ms = 300
"#;

    fn parse(text: &str) -> Result<Config, String> {
        Config::parse("n.toml", text, Path::new("/etc/q")).map_err(|error| error.to_string())
    }

    fn group_of(replication_factor: Option<u32>) -> GroupConfig {
        GroupConfig { id: 1, replication_factor, heartbeat_timeout_ms: None, evict_after_ms: None }
    }

    /// The error of the good file once `from` is replaced by `to`.
    fn broken(from: &str, to: &str) -> String {
        let text = GOOD.replacen(from, to, 1);
        assert_ne!(text, GOOD, "`{from}` is in the good file");
        let error = parse(&text).expect_err("a broken file");
        assert!(!error.contains('\n'), "one line: {error}");
        error
    }

    #[test]
    fn a_valid_file_is_read_key_by_key() {
        let config = parse(GOOD).unwrap();
        let data = PathBuf::from("/etc/q/data/2");
        assert_eq!(
            config.node,
            NodeConfig { id: 2, listen: "0.0.0.0:7002".to_owned(), advertise: None, data }
        );
        assert_eq!(config.members.iter().map(|member| member.id).collect::<Vec<_>>(), [1, 2, 3]);
        assert_eq!(config.members[1].address, "[::1]:7002");
        let group = GroupConfig { id: 9, heartbeat_timeout_ms: Some(300), ..group_of(Some(3)) };
        assert_eq!(config.group, group);
    }

    #[test]
    fn the_group_table_is_optional_and_a_preset_sets_the_election_timeout() {
        let (front, _) = GOOD.split_once("[consensus_group]").unwrap();
        let group = GroupConfig { heartbeat_timeout_ms: Some(150), ..group_of(Some(3)) };
        assert_eq!(parse(front).unwrap().group, group);
        let wan = GOOD.replace("election_timeout_ms = 300", "preset = \"wan\"");
        assert_eq!(parse(&wan).unwrap().group.heartbeat_timeout_ms, Some(1_000));
    }

    #[test]
    fn the_election_timeout_may_have_its_older_name() {
        let older = GOOD.replace("election_timeout_ms", "heartbeat_timeout_ms");
        assert_eq!(parse(&older).unwrap(), parse(GOOD).unwrap());
        let both = |older| GOOD.to_owned() + &format!("heartbeat_timeout_ms = {older}\n");
        assert_eq!(parse(&both(300)).unwrap(), parse(GOOD).unwrap());
        let what = "election_timeout_ms is 300, but its older name heartbeat_timeout_ms, which still works, \
                    is 200; remove heartbeat_timeout_ms";
        assert_eq!(parse(&both(200)).unwrap_err(), format!("n.toml:18: {what}"));
    }

    #[test]
    fn slots_do_not_depend_on_the_order_of_the_file() {
        let text = GOOD.replace("id = 1\n", "id = 5\n");
        assert_eq!(parse(&text).unwrap().member_ids(), [2, 3, 5]);
    }

    #[test]
    fn an_absolute_data_folder_is_not_resolved_against_the_file() {
        let config = parse(&GOOD.replace("data/2", "/srv/q")).unwrap();
        assert_eq!(config.node.data, Path::new("/srv/q"));
    }

    #[test]
    fn malformed_toml_names_its_line() {
        let error = broken("listen = ", "listen ");
        assert!(error.starts_with("n.toml:3: ") && error.contains(';'), "{error}");
    }

    #[test]
    fn an_unknown_key_is_refused_in_every_table() {
        for (key, line) in [("data =", 4), ("address =", 7), ("election_timeout_ms =", 17)] {
            let error = broken(key, "colour =");
            assert!(
                error.starts_with(&format!("n.toml:{line}: unknown field `colour`")),
                "{error}"
            );
            assert!(error.ends_with("; correct its name or remove it"), "{error}");
        }
        let error = broken("[consensus_group]", "[group]");
        assert!(error.starts_with("n.toml:14: unknown field `group`"), "{error}");
    }

    #[test]
    fn a_missing_key_and_a_value_of_the_wrong_type_are_refused() {
        let error = broken("listen = \"0.0.0.0:7002\"\n", "");
        assert_eq!(error, "n.toml:1: missing field `listen`; add it to this table");
        let error = broken("id = 2", "id = \"two\"");
        assert!(error.starts_with("n.toml:2: invalid type"), "{error}");
        assert!(broken("id = 2", "id = -2").starts_with("n.toml:2: "));
    }

    #[test]
    fn an_id_of_zero_is_refused() {
        assert_eq!(broken("id = 2", "id = 0"), "n.toml:2: an id is 0; ids start at 1");
        assert_eq!(broken("id = 3", "id = 0"), "n.toml:12: an id is 0; ids start at 1");
        assert_eq!(broken("id = 9", "id = 0"), "n.toml:15: an id is 0; ids start at 1");
    }

    #[test]
    fn a_duplicate_id_or_address_is_refused() {
        let error = broken("id = 3", "id = 1");
        assert_eq!(error, "n.toml:12: a second member has id 1; give each member its own");
        let error = broken("three.example:7003", "127.0.0.1:7001");
        let what = "a second member is at 127.0.0.1:7001; give each its own address";
        assert_eq!(error, format!("n.toml:13: {what}"));
    }

    #[test]
    fn a_node_that_is_not_among_the_listed_members_is_refused() {
        let what = "node 7 is not among the members; add a [[member]] for it";
        assert_eq!(broken("id = 2", "id = 7"), format!("n.toml:2: {what}"));
    }

    #[test]
    fn a_node_that_joins_may_omit_the_members_and_the_group_settings() {
        let (front, _) = GOOD.split_once("[[member]]").unwrap();
        let config = parse(front).unwrap();
        assert!(config.members.is_empty());
        assert_eq!(config.group, group_of(None));
        let told = parse(&format!("{front}[consensus_group]\nreplication_factor = 5\n")).unwrap();
        assert_eq!(told.group.replication_factor, Some(5));
    }

    #[test]
    fn a_replication_factor_below_the_number_of_founders_or_above_32_is_refused() {
        for (factor, line) in [(2, "2; give one from 3"), (33, "33; give one from 3")] {
            let error = broken("replication_factor = 3", &format!("replication_factor = {factor}"));
            let what = format!("replication_factor is {line}, for all founders vote, to 32");
            assert_eq!(error, format!("n.toml:16: {what}"));
        }
    }

    #[test]
    fn a_node_may_advertise_another_address_than_it_listens_on() {
        let text = GOOD.replace("[[member]]\nid = 1", "advertise = \"here:1\"\n[[member]]\nid = 1");
        assert_eq!(parse(&text).unwrap().node.advertise.as_deref(), Some("here:1"));
        let error = parse(&text.replace("here:1", "here")).unwrap_err();
        assert!(error.contains("`here` has no port"), "{error}");
    }

    #[test]
    fn an_address_that_is_not_host_and_port_is_refused() {
        for address in
            ["7001", "localhost", ":7001", "a:0", "a:70000", "::1:7001", "http://a:1", ""]
        {
            let what = check_address(address).unwrap_err();
            assert_eq!(broken("three.example:7003", address), format!("n.toml:13: {what}"));
            assert_eq!(broken("0.0.0.0:7002", address), format!("n.toml:3: {what}"));
        }
    }

    #[test]
    fn a_file_is_read_as_it_is_meant() {
        let good = parse(GOOD).unwrap();
        for (from, to) in [
            (" = ", "\u{a0}=\u{a0}"),
            (" = ", "\t=\t"),
            (" = ", "\u{3000}＝"),
            ("\n", "\r\n"),
            ("\n", " \u{a0}\u{200b}\n"),
            ("\n", "\n\u{feff}\n\t\n"),
            ("id", "Id"),
            ("listen", "Listen"),
            ("[consensus_group]", "[Consensus_Group]"),
            ("[node]", "```toml\n[node]"),
            ("id = 2", "id = \"2\""),
            ("= 300", "= “300”"),
            ("= 300", "= \"300\""),
            ("127.0.0.1:7001", " 127.0.0.1:07001\u{a0}"),
            ("three.example", "Three.Example"),
            ("[::1]", "[0::1]"),
            ("\"three.example:7003\"", "“three.example:7003”"),
            ("\"three.example:7003\"", "„three.example:7003“"),
            ("\"three.example:7003\"", "‘three.example:7003’"),
            ("\"three.example:7003\"", "\"three.example:7003”"),
        ] {
            let text = GOOD.replace(from, to);
            assert_ne!(text, GOOD, "{from}");
            assert_eq!(parse(&text).as_ref(), Ok(&good), "{text}");
        }
        let spaces = parse(&GOOD.replace("data/2", " Data\u{a0}“2” ")).unwrap();
        assert_eq!(
            spaces.node.data,
            Path::new("/etc/q/ Data\u{a0}“2” "),
            "a path keeps its spaces"
        );
        let preset = GOOD.replace("election_timeout_ms = 300", "preset = \"Wan \"");
        assert_eq!(parse(&preset).unwrap().group.heartbeat_timeout_ms, Some(1_000));
    }

    #[test]
    fn a_file_that_has_no_clear_meaning_is_refused_with_the_cause() {
        for text in ["", "\n\n", "# [node]\n", "\u{feff}"] {
            let what = "the file is empty; begin it with [node], and give that table its keys";
            assert_eq!(parse(text), Err(format!("n.toml:1: {what}")));
        }
        for unquoted in ["127.0.0.1:7001", "localhost:7001", "localhost"] {
            let error = broken("\"0.0.0.0:7002\"", unquoted);
            assert!(error.starts_with("n.toml:3: "), "{error}");
            assert!(error.ends_with("; put the value in double quotes"), "{error}");
        }
        for (from, to, advice) in [
            ("id = 9", "id = 9,", "remove the comma at the end"),
            ("id = 9", "id = 9\nid = 9", "remove one of the two"),
            ("\"0.0.0.0:7002\"", "7002", "put the value in double quotes"),
            ("id = 9", "id = \"nine\"", "give a value of that kind"),
        ] {
            let error = broken(from, to);
            assert!(error.ends_with(&format!("; {advice}")), "{error}");
        }
        for same in ["LOCALHOST:7001", "localhost:07001", " localhost:7001"] {
            let text = GOOD.replace("127.0.0.1:7001", "localhost:7001");
            let error = parse(&text.replace("three.example:7003", same)).unwrap_err();
            let what = "a second member is at localhost:7001; give each its own address";
            assert_eq!(error, format!("n.toml:13: {what}"));
        }
    }

    #[test]
    fn an_election_timeout_out_of_range_and_an_unknown_preset_are_refused() {
        for millis in [0, 19, 60_001] {
            let error =
                broken("election_timeout_ms = 300", &format!("election_timeout_ms = {millis}"));
            let what = format!("an election timeout of {millis} ms; give one from 20 to 60000");
            assert_eq!(error, format!("n.toml:17: {what}"));
        }
        let error = broken("election_timeout_ms = 300", "preset = \"moon\"");
        assert_eq!(error, "n.toml:17: unknown preset `moon`; write \"lan\" or \"wan\"");
    }

    #[test]
    fn eviction_is_off_by_default_and_needs_at_least_a_second_of_silence() {
        assert_eq!(parse(GOOD).unwrap().group.evict_after_ms, None);
        let (line, key) = ("election_timeout_ms = 300", "evict_after_ms = ");
        let text = GOOD.replace(line, &format!("{key}600000"));
        assert_eq!(parse(&text).unwrap().group.evict_after_ms, Some(600_000));
        let what = "an evict_after_ms of 999 ms; give one from 1000 to 2678399999";
        assert_eq!(broken(line, &format!("{key}999")), format!("n.toml:17: {what}"));
    }

    #[test]
    fn the_drift_of_a_lease_holders_clock_is_read_from_its_own_table() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("n.toml");
        let drift = |more: &str| {
            std::fs::write(&path, GOOD.to_owned() + more).unwrap();
            lease_drift(&path)
        };
        assert_eq!(drift(""), Ok(1_000));
        assert_eq!(drift("[lease]\nclock_drift_ppm = 90000\n"), Ok(90_000));
        assert!(Config::load(&path).is_ok(), "a node accepts the table too");
        let error = drift("[lease]\nclock_drift_ppm = 500001\n").unwrap_err();
        assert_eq!(error.line, Some(19));
        assert_eq!(error.what, "clock_drift_ppm is 500001; give one from 0 to 500000");
        assert_eq!(Config::load(&path), Err(error));
    }

    #[test]
    fn the_limits_of_the_state_are_read_and_an_impossible_one_is_refused() {
        let of = |text: &str| state_limits_in(text).map_err(|wrong| wrong.what);
        assert_eq!(of(GOOD), Ok(StateLimits::default()));
        let with = |keys: &str| GOOD.replace("id = 9", keys);
        let limits = StateLimits { sessions: Some(8), leases: Some(16) };
        assert_eq!(of(&with("sessions = 8\nleases = 16")), Ok(limits));
        let refused = |keys: &str| of(&with(keys)).unwrap_err();
        assert_eq!(refused("sessions = 0"), "sessions is 0; give one from 1 to 4096");
        assert_eq!(refused("leases = 2000000"), "leases is 2000000; give one from 1 to 16384");
        let among_liars = "tolerates = \"byzantine\"\nsessions = 8";
        assert!(
            refused(among_liars).starts_with("sessions has no meaning in a group that tolerates")
        );
        assert!(refuse_state_limits(&with("leases = 16")).is_err());
        assert!(refuse_state_limits(GOOD).is_ok());
    }

    #[test]
    fn a_preset_beside_an_election_timeout_is_refused() {
        let what = "preset and election_timeout_ms (or its older name heartbeat_timeout_ms) are both given; \
                    keep one of them";
        for name in ["election_timeout_ms", "heartbeat_timeout_ms"] {
            let text =
                GOOD.replace("id = 9", "preset = \"lan\"").replace("election_timeout_ms", name);
            assert_eq!(parse(&text).unwrap_err(), format!("n.toml:15: {what}"));
        }
    }

    #[test]
    fn more_members_than_a_group_holds_are_refused() {
        let (front, _) = GOOD.split_once("[consensus_group]").unwrap();
        let mut text = front.to_owned();
        for id in 4..=33 {
            text += &format!("[[member]]\nid = {id}\naddress = \"h:{id}\"\n");
        }
        assert_eq!(parse(&text).unwrap_err(), "n.toml:101: more than 32 members; remove this one");
    }

    #[test]
    fn an_empty_data_folder_is_refused() {
        let error = broken("data/2", "");
        assert_eq!(error, "n.toml:4: the data folder has no name; give the path of a folder");
    }

    #[test]
    fn a_file_that_cannot_be_read_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("none.toml");
        let error = Config::load(&path).unwrap_err();
        assert_eq!(error.line, None);
        assert!(error.to_string().contains("none.toml: cannot be read ("), "{error}");
        assert!(Config::load(folder.path()).is_err(), "a folder is not a file");
        std::fs::write(&path, b"[node]\nid = \xff\n").unwrap();
        let error = Config::load(&path).unwrap_err();
        assert_eq!(
            (error.line, error.what.as_str()),
            (Some(2), "is not UTF-8 text; save the file as UTF-8, or give a TOML file")
        );
        std::fs::write(&path, GOOD).unwrap();
        let data = folder.path().join("data/2");
        assert_eq!(Config::load(&path).unwrap().node.data, data);
    }
}
