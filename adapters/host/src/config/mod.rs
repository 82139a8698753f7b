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
//!
//! A file may have what editors make of it: UTF-16, no-break spaces, typographic quotes, capital letters in keys, and numbers in quotes.
//!
//! In `data`, a leading `~` means the home folder. There is one exception: if a folder with the name `~` stands beside the file and holds a node's
//! data, the node keeps using it. Write `./~` to name such a folder.

#![warn(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![warn(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

mod address;
#[doc(hidden)]
pub mod cluster;
mod command_bytes;
pub mod council;
mod error;
pub(crate) mod founders;
pub mod hybrid;
pub mod hybrid_cluster;
pub(crate) mod kind;
pub(crate) mod member_keys;
pub(crate) mod read_lease;
mod schema;
mod server;
pub mod settings;
mod setup;
mod source;
mod tolerance;
pub(crate) mod unused;
mod validation;
pub(crate) mod values;

pub use address::{address, check_address};
pub use error::Error;
pub(crate) use error::{Wrong, refused, wrong};
pub use kind::is_of_council;
pub(crate) use schema::{ClientTable, File, GroupTable, GroupsTable, MemberTable, parse_file};
pub use server::ServerConfig;
pub use setup::{GroupSetup, NodeSetup};
pub(crate) use source::Source;
pub(crate) use tolerance::Tolerance;
pub(crate) use validation::{read_address, read_timeout};

use crate::disk::folder::StateLimits;
use crate::text::{plain, tidy};
use crate::tls::Identity;
use std::io::Read;
use std::ops::Range;
use std::path::{Path, PathBuf};
use toml::Spanned;
use validation::{read_drift, read_state_limits};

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

impl Config {
    /// Reads a configuration file. A file with `[tls]`, `sessions` or `leases` is refused, because a `Config` has none of
    /// them: use [`settings::load`].
    ///
    /// # Errors
    /// [`Error`], whose text is one line: the place, what is wrong, and what to do.
    pub fn load(path: &Path) -> Result<Self, Error> {
        load_with(path, |file, text, folder| {
            let refused = refuse_tls(text).and_then(|()| refuse_state_limits(text));
            refused.map_err(|wrong| wrong.located(file, text))?;
            Self::parse(file, text, folder)
        })
    }

    /// Reads a configuration from `text`. Errors name the file `file`, and a relative data folder is resolved
    /// against `folder`. The process remembers the text, so that a node of `quorate-std` or `quorate-tokio` has its `[tls]`.
    ///
    /// # Errors
    /// As [`load`](Config::load).
    pub fn parse(file: &str, text: &str, folder: &Path) -> Result<Self, Error> {
        parse_with(file, text, folder, |config, _, _| Ok(config))
    }

    /// The members' numbers, ascending: a number's place in this list is the member's slot.
    #[must_use]
    pub fn member_ids(&self) -> Vec<u64> {
        let mut ids: Vec<u64> = self.members.iter().map(|member| member.id).collect();
        ids.sort_unstable();
        ids
    }
}

/// Reads a file, and gives `parse` its name, its text and its folder.
fn load_with<T>(
    path: &Path,
    parse: impl FnOnce(&str, &str, &Path) -> Result<T, Error>,
) -> Result<T, Error> {
    let (file, text) = read_file(path)?;
    parse(&file, &text, path.parent().unwrap_or(Path::new("")))
}

/// Reads what the file of every Raft node has. `read` adds what one kind of node has beside it, from the tables and the tidy text.
fn parse_with<T>(
    file: &str,
    text: &str,
    folder: &Path,
    read: impl FnOnce(Config, &File, &str) -> Result<T, Wrong>,
) -> Result<T, Error> {
    let text = tidy(text);
    let all = parse_file(&text).and_then(|tables| {
        let config = validation::read(&tables, folder)?;
        Source::new(file, &text, folder).remember(&config.node);
        read(config, &tables, &text)
    });
    all.map_err(|wrong| wrong.located(file, &text))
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

#[cfg(test)]
mod tests;
