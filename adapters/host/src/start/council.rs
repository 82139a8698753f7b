//! Recovers a council's member from its data folder.

use crate::config::council::{Config, ConfigError};
use crate::config::settings::Settings;
use crate::disk::log::{self, Log, Options};
use crate::disk::snapshot::Snapshots;
use crate::disk::{self, Disk};
use crate::group::council::Beginning;
use crate::group::council::member::{Member, SIZES, Seen};
use crate::group::council::wire::recall;
use crate::group::hybrid;
use crate::observer::Durations;
use crate::service::{Service, rules};
use crate::signing::{
    FormerKeys, Keys, Paths, PublicKey, Rejected, Roots, Signer, Verifier, payload_digest,
    state_digest,
};
use crate::storage::council::{Entry, LoggedStates, OpenError, Proof, Store, Stored};
use crate::storage::platform::{Os, Platform, read_file};
use crate::storage::records::{Outbox, SEEN};
use crate::storage::{evidence, steady_file};
use quorate::__private::council::{CouncilMember, ReplayError};
use quorate::council::{self, Council};
use quorate::hlc;
use quorate::id::{Index, Slot};
use quorate::pbft::{Checkpoint, Write};
use quorate::quorum;
use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The length of a log segment. Short, because the log often begins again.
const SEGMENT: u64 = 4 << 20;

/// Recovers a member from its data folder, or creates one there.
///
/// # Errors
/// [`OpenError`]. The member's votes and certificates are still on the disk.
pub fn open<S: Service>(config: &Config, state: S) -> Result<(Member<S>, Store), OpenError> {
    open_with(config, &Settings::default(), state)
}

/// Like [`open`], with [`Settings::accept_copy`] and [`Settings::keys`].
///
/// # Errors
/// As [`open`].
pub fn open_with<S: Service>(
    config: &Config,
    settings: &Settings,
    state: S,
) -> Result<(Member<S>, Store), OpenError> {
    let records = Outbox::Folder(config.data.clone());
    let state = rules::at_first(state);
    open_after(&Os, config, None, (settings.accept_copy, records), settings.keys.clone(), state)
}

/// Like [`open`], on any platform, for a council that may continue another one. A group with PBFT alone has no `beginning`.
/// `state` has the rules number with which the council has begun.
pub(crate) fn open_after<S: Service, P: Platform>(
    platform: &P,
    config: &Config,
    beginning: Option<Beginning>,
    (accept_copy, records): (bool, Outbox),
    keys: Option<Keys>,
    state: S,
) -> Result<(Member<S>, Store<P::Disk>), OpenError> {
    let data = &config.data;
    let lock = platform
        .lock(data)
        .map_err(|why| OpenError::Folder(format!("{}: {why}", data.display())))?;
    // Members that may lie cannot vouch for a copy.
    if platform.check_copy(data, accept_copy) {
        return Err(OpenError::Copied(data.clone()));
    }
    platform.check_signatures();
    let keys =
        keys.map_or_else(|| platform.keys(&data.join("key")), Ok).map_err(OpenError::Keys)?;
    let beginning = beginning.map_or_else(|| alone(platform, data), Ok).map_err(unusable)?;
    let folder = match beginning.generation {
        0 => data.clone(),
        generation => data.join(generation.to_string()),
    };
    let disk = |name| platform.open(&folder.join(name)).map_err(unusable);
    let disks = (disk("log")?, disk("states")?);
    let options =
        Options { segment_bytes: platform.segment_bytes(SEGMENT), salt: platform.random() };
    let (member, store) = recover(config, beginning, keys, disks, options, state)?;
    let convicted = evidence::accused(platform, data, &member.verifier());
    let member = member.with_convicted(convicted).with_seen(seen(platform, config));
    Ok((member.with_records(records), Store { _lock: lock, ..store }))
}

fn unusable(error: disk::Error) -> OpenError {
    OpenError::Folder(error.to_string())
}

/// The beginning of a group with PBFT alone.
fn alone(platform: &impl Platform, data: &Path) -> Result<Beginning, disk::Error> {
    let is_new = !platform.has(&data.join("log"))?;
    let has_steady_clock = steady_file::open(platform, data, is_new)?;
    Ok(Beginning { has_steady_clock, ..Beginning::default() })
}

/// The messages that the member has kept of the others. It goes on without those that cannot be read.
fn seen(platform: &impl Platform, config: &Config) -> Vec<Seen> {
    /// The most bytes that are read of a file. Every message is shorter.
    const MOST: u64 = 1_024;
    let folder = config.data.join(SEEN);
    let disk = platform.has(&folder).unwrap_or(false).then(|| platform.open(&folder));
    let Some(Ok(disk)) = disk else { return Vec::new() };
    let read =
        |slot: Slot| postcard::from_bytes(&read_file(&disk, &slot.to_string(), MOST).ok()?).ok();
    config.machine(0).members.iter().filter_map(read).collect()
}

/// Like [`open`], with the disks and the key given by the caller: a simulator, for example.
///
/// # Errors
/// [`OpenError`]. The member's votes and certificates are still on the disk.
pub fn open_on<S: Service, D: Disk>(
    config: &Config,
    keys: Keys,
    log: D,
    states: D,
    state: S,
) -> Result<(Member<S>, Store<D>), OpenError> {
    let is_new = log.list().map_err(unusable)?.is_empty();
    let has_steady_clock = steady_file::open_on(&states, is_new).map_err(unusable)?;
    let beginning = Beginning { has_steady_clock, ..Beginning::default() };
    let options = Options { segment_bytes: SEGMENT, salt: config.salt() };
    recover(config, beginning, keys, (log, states), options, rules::at_first(state))
}

/// Like [`open_on`], for a member that an older program has begun, with log segments of this length. A simulator would spend most of its time
/// filling long ones with zeros.
#[doc(hidden)]
pub fn open_with_segments<S: Service, D: Disk>(
    config: &Config,
    keys: Keys,
    disks: (D, D),
    segment_bytes: u64,
    state: S,
) -> Result<(Member<S>, Store<D>), OpenError> {
    let options = Options { segment_bytes, salt: config.salt() };
    recover(config, Beginning::default(), keys, disks, options, rules::at_first(state))
}

fn recover<S: Service, D: Disk>(
    config: &Config,
    beginning: Beginning,
    keys: Keys,
    (log, states): (D, D),
    options: Options,
    state: S,
) -> Result<(Member<S>, Store<D>), OpenError> {
    config.roll().map_err(OpenError::Roll)?;
    let states = Snapshots::open(states).map_err(OpenError::State)?;
    let (mut entries, mut logged, mut is_readable) = (Vec::new(), LoggedStates::default(), true);
    let (log, _) = Log::open(log, options, |record| {
        let (log::Record::Base(bytes) | log::Record::Batch(bytes)) = record;
        is_readable = is_readable && logged.read(bytes, &mut entries).is_ok();
    })
    .map_err(OpenError::Log)?;
    if !is_readable {
        return Err(OpenError::Record);
    }
    let mut all = read_states(&states)?;
    all.retain(|it| it.0.index >= logged.from);
    all.extend(logged.all.iter().cloned());
    let (stored, syncs) = (Stored { boot: log.boots(), entries, states: all }, Arc::default());
    let member = recover_from(
        config,
        beginning,
        (keys, Arc::default(), Paths::Never),
        (stored, Arc::clone(&syncs)),
        state,
    )?;
    let appends = Arc::clone(&member.host.appends);
    Ok((member, Store { log, states, logged, appends, base: None, syncs, _lock: None }))
}

/// Recovers a member from what its disk holds. `state` has the rules number with which the council has begun.
pub(super) fn recover_from<S: Service>(
    config: &Config,
    beginning: Beginning,
    (keys, roots, paths): (Keys, Arc<Roots>, Paths),
    (Stored { boot, entries, states }, syncs): (Stored, Arc<Durations>),
    state: S,
) -> Result<Member<S>, OpenError> {
    let roll = config.roll().map_err(OpenError::Roll)?;
    let scope = config.scope(&roll);
    let is_log_empty = entries.is_empty();
    let mut pbft = config.machine(boot);
    if let Some((floor, _)) = &beginning.floor {
        pbft.floor = *floor;
    }
    let mut verifier = Verifier::new(roll.clone().sharing(&roots), scope, &pbft);
    // The log has a path only if the node has allowed that before.
    (verifier.roots, verifier.paths) = (Arc::clone(&roots), Paths::Always);
    for keys in former_keys(&entries, &verifier.member_keys(), config.window)? {
        verifier.accept_former_keys(keys).map_err(OpenError::Roll)?;
    }
    let mut signer = Signer::new(keys, &roll, scope, pbft.me).map_err(OpenError::NotMine)?;
    signer.roots = roots;
    let clock = hlc::Config { max_offset: pbft.max_offset, reserve: None };
    let setup = council::Config { pbft, clock, epoch: scope.epoch, depth: config.depth };
    let mut council = Council::new(setup, state).map_err(OpenError::Machine)?;
    if beginning.has_steady_clock {
        council = council.with_steady_clock();
    }
    let mut core = CouncilMember::new(council, SIZES).map_err(|error| {
        OpenError::Config(ConfigError(format!("request_timeout_ms is too short: {error}")))
    })?;
    for entry in entries {
        match entry {
            Entry::Payload(at, bytes) => {
                recall::<S>(&verifier, &bytes).map_err(|_| OpenError::Record)?;
                core.replay_payload(payload_digest(&bytes), at, &bytes)
                    .map_err(|_| OpenError::Record)?;
            }
            Entry::Executed(requests) => {
                requests.into_iter().for_each(|it| core.replay_executed(it))
            }
            Entry::Keys { .. } => {}
            // The store that writes these has resolved them.
            Entry::State(..) | Entry::Image(_) => return Err(OpenError::Record),
            Entry::Write(write, proof) => {
                let record = match proof {
                    Proof::None => (write, None, None),
                    Proof::Some(mut it) => {
                        signer.complete(&write, &mut it);
                        (write, Some(it), None)
                    }
                    Proof::NewView(it) => (write, None, Some(*it)),
                };
                core.replay(record, &signer, &verifier).map_err(explain)?;
            }
        }
    }
    core.resume(beginning.floor.into_iter().chain(states)).map_err(|_| OpenError::Record)?;
    verifier.paths = paths;
    Ok(Member::new(core, (signer, verifier), is_log_empty, syncs))
}

/// The keys from before replacements of members that still count in certificates.
///
/// A replaced member counts as one that lies until a checkpoint is stable beyond all positions for which its
/// former key may have voted, because its new disk does not have these votes. So no more than `f` members can be
/// replaced until then.
fn former_keys(
    entries: &[Entry],
    now: &[(Slot, PublicKey)],
    window: u32,
) -> Result<Vec<FormerKeys>, OpenError> {
    let keys = entries.iter().rev().find_map(|it| match it {
        Entry::Keys { members, former } => Some((members, former)),
        _ => None,
    });
    let Some((members, former)) = keys else { return Ok(Vec::new()) };
    let mut former = former.clone();
    if members != now {
        let last = entries.iter().map(|it| match it {
            Entry::Write(Write::Accepted { index, .. }, _) => *index,
            Entry::Write(Write::Prepared(it), _) => it.index,
            Entry::Write(Write::Stable(it), _) => it.checkpoint.index,
            _ => Index::ZERO,
        });
        let until = last.max().unwrap_or_default().plus(u64::from(window));
        former.push(FormerKeys { members: members.clone(), until });
    }
    let is_new = |it: &&(Slot, PublicKey)| former.iter().any(|old| !old.members.contains(it));
    let replaced = now.iter().filter(is_new).count();
    let most = quorum::liars(now.len());
    if replaced > most || former.iter().any(|it| it.members.len() != now.len()) {
        let why = format!(
            "{replaced} members have other keys than before, or there are more or fewer members; replace at most \
             {most} at a time, and the next one when {window} more requests were answered"
        );
        return Err(OpenError::Config(ConfigError(why)));
    }
    Ok(former)
}

/// The states on the disk with their checkpoints, the oldest first.
fn read_states<D: Disk>(states: &Snapshots<D>) -> Result<Vec<(Checkpoint, Vec<u8>)>, OpenError> {
    let read = |key| {
        let content = states.load(key).map_err(OpenError::State)?;
        let state: (Checkpoint, Vec<u8>) =
            postcard::from_bytes(&content).map_err(|_| OpenError::Record)?;
        let is_it = state_digest(&state.1) == state.0.state;
        if is_it { Ok(state) } else { Err(OpenError::Record) }
    };
    states.list().map_err(OpenError::State)?.into_iter().map(read).collect()
}

fn explain(error: ReplayError) -> OpenError {
    let why = match error {
        ReplayError::Window => {
            "the window is smaller than before the restart; set it to its former size"
        }
        ReplayError::Proof(Rejected::Forged(_)) => {
            "the log was written with other keys of the members, which it does not contain; start this member once with the former keys, \
             then replace a key"
        }
        ReplayError::Proof(_) => return OpenError::Record,
    };
    OpenError::Config(ConfigError(why.to_owned()))
}

/// Why a member did not start.
#[derive(Debug)]
#[non_exhaustive]
pub enum StartError {
    /// The member's data folder, keys, log or state cannot be used.
    Open(OpenError),
    /// The node of a group that tolerates lying members cannot be recovered.
    Hybrid(crate::group::hybrid::StartError),
    /// The member cannot listen on its address.
    Listen(String, io::Error),
    /// A thread cannot be started.
    Threads(io::Error),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Open(error) => error.fmt(f),
            Self::Hybrid(error) => error.fmt(f),
            Self::Listen(address, error) => write!(f, "cannot listen on {address}: {error}"),
            Self::Threads(error) => write!(
                f,
                "cannot start a thread: {error}; raise the limit on the tasks of this user or container"
            ),
        }
    }
}

impl std::error::Error for StartError {}

#[doc(hidden)]
impl From<super::StartError> for StartError {
    fn from(error: super::StartError) -> Self {
        use super::StartError as Any;
        match error {
            Any::Council(error) => Self::Open(error),
            Any::Hybrid(error) => Self::Hybrid(error),
            Any::Open(error) => Self::Hybrid(hybrid::StartError::Node(error)),
            Any::Settings(error) => Self::Hybrid(hybrid::StartError::Settings(error)),
            Any::Listen { address, error } => Self::Listen(address, error),
            Any::Threads(error) => Self::Threads(error),
            Any::Join(error) => Self::Open(OpenError::Config(ConfigError(error.to_string()))),
            Any::Unsupported(what) => Self::Open(OpenError::Config(ConfigError(what.to_owned()))),
        }
    }
}
