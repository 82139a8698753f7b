//! Recovers a replica from its data folder, or creates one there.

use super::error::{OpenError, in_log, in_snapshots};
use super::setup::{membership_of, replica_config};
use super::{Contents, Disks, Store};
use crate::config::settings::Settings;
use crate::config::{Config, Source, unused};
use crate::disk::folder::{Folder, Identity, StateLimits};
use crate::disk::log::{self, Log, Options};
use crate::disk::{Disk, RealDisk, origin};
use crate::logging::{Level, Line};
use crate::observer::recording::{Head, Recorder};
use crate::service::{Service, rules};
use crate::storage::backup::positions;
use crate::storage::platform::{Os, Platform};
use crate::storage::{files, group_file};
use crate::wire::protocol::LogWrite;
use quorate::id::{Index, NodeId, Slot};
use quorate::limits::Limits;
use quorate::raft::{Snapshot, Write};
use quorate::replica::{self, Replica};
use quorate::time::Now;
use serde::de::DeserializeOwned;

/// Recovers a node's replica from its data folder, or creates one there. Logs the keys of its file that have no effect on a node
/// without [`Settings`].
///
/// # Errors
/// [`OpenError`]; nothing on the disk was changed.
pub fn open<S: Service>(
    config: &Config,
    state: S,
    now: Now,
) -> Result<(Replica<S>, Store), OpenError> {
    open_recorded(config, state, now, None)
}

/// Like [`open`], and begins a recording of this run of the node.
///
/// # Errors
/// As [`open`].
pub fn open_recorded<S: Service>(
    config: &Config,
    state: S,
    now: Now,
    recorder: Option<&mut Recorder>,
) -> Result<(Replica<S>, Store), OpenError> {
    refuse_explicit_founding(config, false)?;
    if let Some(file) = Source::of(config).and_then(|it| it.tables()) {
        let lines = unused::in_plain_group(&file, &config.node.data);
        for line in lines.into_iter().chain(unused::without_settings(&file)) {
            Line::new(Level::Warn, line).by(NodeId::new(config.node.id)).log();
        }
    }
    open_to_run(config, (disks_of(&Os, config, None)?, false), state, now, recorder)
}

/// Like [`open_recorded`], with the limits of the group's state that the settings have. `state` must have the same.
///
/// # Errors
/// As [`open`].
pub fn open_with<S: Service>(
    config: &Config,
    settings: &Settings,
    state: S,
    now: Now,
    recorder: Option<&mut Recorder>,
) -> Result<(Replica<S>, Store), OpenError> {
    refuse_explicit_founding(config, settings.explicit_founding)?;
    let disks = disks_of(&Os, config, Some(settings.state))?;
    open_to_run(config, (disks, settings.accept_copy), state, now, recorder)
}

fn refuse_explicit_founding(config: &Config, is_set: bool) -> Result<(), OpenError> {
    if is_set || Source::of(config).is_some_and(|it| it.has_explicit_founding()) {
        return Err(OpenError::Groups(crate::config::founders::NEEDS_SERVER.to_owned()));
    }
    Ok(())
}

/// Like [`open_on`], with the checks that need a real folder and a real clock.
fn open_to_run<S: Service>(
    config: &Config,
    (disks, accept_copy): (Disks<RealDisk>, bool),
    state: S,
    now: Now,
    recorder: Option<&mut Recorder>,
) -> Result<(Replica<S>, Store), OpenError> {
    let data = &config.node.data;
    let (replica, store) = open_on(config, disks, state, now, recorder)?;
    positions::warn(&replica, now, data);
    // A copy opens. The record of the group keeps its node from voting.
    origin::check(data, accept_copy);
    Ok((replica, store))
}

/// The disks of a node's data folder. Without `limits`, those count with which the node has begun.
pub(crate) fn disks_of<P: Platform>(
    platform: &P,
    config: &Config,
    limits: Option<StateLimits>,
) -> Result<Disks<P::Disk>, OpenError> {
    disks_at(platform, (config, None), limits)
}

/// The same, with the seat that a new folder records.
fn disks_at<P: Platform>(
    platform: &P,
    (config, seat): (&Config, Option<(Slot, Index)>),
    limits: Option<StateLimits>,
) -> Result<Disks<P::Disk>, OpenError> {
    let (data, identity) =
        (&config.node.data, Identity { group: config.group.id, node: config.node.id });
    let mut folder = platform.data_folder(data, identity).map_err(OpenError::Folder)?;
    // `Context::of_node` reads this file later, and returns no error.
    group_file::read(folder.root()).map_err(|error| OpenError::Folder(error.into()))?;
    membership_of(config, &mut folder, seat)?;
    if let Some(limits) = limits {
        folder.expect_limits(limits).map_err(OpenError::Folder)?;
    }
    let disk =
        |name| platform.open(&data.join(name)).map_err(|error| OpenError::Folder(error.into()));
    // In this order: a folder with snapshots is not a new one.
    let log = disk("log")?;
    folder.expect_log(&log).map_err(OpenError::Folder)?;
    let snapshots = disk("snapshots")?;
    let segment_bytes = platform.segment_bytes(Options::default().segment_bytes);
    let options = Options { segment_bytes, salt: platform.random() };
    let limits = folder.limits().and(platform.limits(Limits::default()));
    Ok(Disks { folder, log, snapshots, options, limits, seed: platform.random() })
}

/// Like [`open`], on disks of the caller: simulated ones, for example.
///
/// # Errors
/// As [`open`].
pub fn open_on<S: Service, D: Disk>(
    config: &Config,
    disks: Disks<D>,
    state: S,
    _now: Now,
    recorder: Option<&mut Recorder>,
) -> Result<(Replica<S>, Store<D>), OpenError> {
    let settings = (disks.limits, disks.seed);
    let (mut store, contents) = Store::read::<LogWrite<S::Command>>(config, disks)?;
    let replica = recover(config, &mut store, contents, settings, state, recorder)?;
    Ok((replica, store))
}

/// Recovers a replica from what its data folder holds.
fn recover<S: Service, D: Disk>(
    config: &Config,
    store: &mut Store<D>,
    contents: Contents<LogWrite<S::Command>>,
    (limits, seed): (Limits, u64),
    state: S,
    mut recorder: Option<&mut Recorder>,
) -> Result<Replica<S>, OpenError> {
    let membership = store.folder.membership().ok_or(OpenError::NotJoined)?;
    let Contents { boot, snapshot, writes } = contents;
    let named = snapshot.as_ref().map(|(snapshot, bytes)| (*snapshot, &bytes[..]));
    let mut setup = replica_config(config, membership, limits, seed);
    setup.raft.boot = boot;
    if let Some(recorder) = &mut recorder {
        recorder.head(head_of::<S>(config, &setup), named);
    }
    let mut replica =
        Replica::recover(setup, rules::at_first(state), named).map_err(OpenError::Recover)?;
    replica.reuse_founders_slots();
    for (write, entries) in writes {
        if let Some(recorder) = &mut recorder {
            recorder.write(&write, &entries);
        }
        replica.replay(&write, &entries).map_err(OpenError::Recover)?;
    }
    store.book.follow(&replica, true);
    if let Some(recorder) = recorder {
        recorder.begin(&replica);
    }
    Ok(replica)
}

/// What the data folder of such a node holds.
pub(crate) struct AmongLiars<S: Service, D: Disk> {
    pub(crate) replica: Replica<S>,
    pub(crate) store: Store<D>,
    /// The newest snapshot, if the log does not begin at it.
    pub(crate) newest: Option<Vec<u8>>,
}

/// Like [`open`], for a group whose members may lie. Such a node has snapshots that are not certified yet. It recovers
/// from the one at which its log begins.
pub(crate) fn open_among_liars<S: Service, P: Platform>(
    platform: &P,
    (config, seat): (&Config, Option<(Slot, Index)>),
    state: S,
) -> Result<AmongLiars<S, P::Disk>, OpenError> {
    let disks = disks_at(platform, (config, seat), None)?;
    let (limits, seed) = (disks.limits, disks.seed);
    let (mut store, mut contents) = Store::read::<LogWrite<S::Command>>(config, disks)?;
    store.has_uncertified = true;
    let newest = contents.snapshot.take();
    let base = contents.writes.iter().find_map(|(write, _)| match write {
        Write::Rebase { base, .. } => Some(base.snapshot),
        _ => None,
    });
    contents.snapshot = match base {
        Some(snapshot) => {
            let bytes = store
                .snapshots
                .load(files::key_of(&snapshot))
                .map_err(|it| in_snapshots(store.folder.path(), it))?;
            Some((snapshot, bytes))
        }
        None => None,
    };
    let replica = recover(config, &mut store, contents, (limits, seed), state, None)?;
    let newest = newest.filter(|it| Some(it.0) != base).map(|it| it.1);
    Ok(AmongLiars { replica, store, newest })
}

/// The snapshot after which a log continues, from the record that began it.
pub(in crate::storage) fn base_of(record: &[u8]) -> Option<Snapshot> {
    // A record is a list of writes with their entries. The first is the rebase.
    match postcard::take_from_bytes::<(usize, Write)>(record).ok()?.0.1 {
        Write::Rebase { base, .. } => Some(base.snapshot),
        _ => None,
    }
}

/// Opens the log of a data folder, and decodes the writes in it.
pub(crate) fn open_log<W: DeserializeOwned, D: Disk>(
    folder: &mut Folder<D>,
    disk: D,
    options: Options,
) -> Result<(Log<D>, Vec<W>), OpenError> {
    folder.expect_log(&disk).map_err(OpenError::Folder)?;
    let mut writes = Ok(Vec::new());
    let (log, _) = Log::open(disk, options, |record| {
        let (log::Record::Base(bytes) | log::Record::Batch(bytes)) = record;
        if let Ok(known) = &mut writes {
            match crate::wire::frame::decode::<Vec<W>>(bytes) {
                Ok(more) => known.extend(more),
                Err(_) => writes = Err(OpenError::Record),
            }
        }
    })
    .map_err(|error| OpenError::Log(in_log(&folder.path().join("log"), error)))?;
    folder.record_log().map_err(OpenError::Folder)?;
    Ok((log, writes?))
}

/// The first record of a recording.
fn head_of<S: Service>(config: &Config, setup: &replica::Config) -> Head {
    Head {
        program: env!("CARGO_PKG_VERSION").to_owned(),
        kind: S::KIND.to_owned(),
        group: config.group.id,
        node: config.node.id,
        members: config.member_ids(),
        setup: setup.clone(),
    }
}
