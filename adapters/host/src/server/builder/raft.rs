//! Recovers the node of a single Raft group, whose state is in memory or in a database.

use super::{Builder, Choices, NOT_JOINING, Opened, command_limit, io, server, unusable};
use crate::client::group::Contact;
use crate::client::session::KnownGroup;
use crate::config::settings::Settings;
use crate::config::{Config, ServerConfig};
use crate::disk::log::Options;
use crate::group::degraded::Degradable;
use crate::group::raft::database::WithDatabase;
use crate::group::raft::driver::Driver;
use crate::group::raft::freezing::Freezing;
use crate::group::raft::jobs::Working;
use crate::group::raft::member::Member;
use crate::group::raft::outputs::Outputs;
use crate::server::Io;
use crate::server::connections::Port;
use crate::server::disks::Disks;
use crate::server::kind::raft::RaftNode;
use crate::service::Service;
use crate::service::application::Hosted;
use crate::service::database::{Database, Error, OnDisk};
use crate::start::{self, StartError};
use crate::storage::database::{self, Worker, spool};
use crate::storage::platform::Platform;
use crate::storage::store::OpenError;
use quorate::id::GroupId;
use quorate::replica::Replica;
use quorate::replica::detached::Detached;
use quorate::time::Now;
use std::num::NonZeroU64;
use std::path::Path;

/// The default of [`Builder::transfer_rate`].
const TRANSFER_RATE: u64 = 1 << 30;

impl<D: Database, P: Platform> Builder<Hosted<OnDisk<D>>, P> {
    /// The node of a single Raft group whose state is a [`Database`]. When the node starts, `open` gets a subfolder of its data folder,
    /// which exists and is empty the first time.
    #[must_use]
    pub fn database(
        config: ServerConfig,
        open: impl FnOnce(&Path) -> Result<D, Error> + Send + 'static,
    ) -> Self {
        Self::new(move |choices, platform, now| {
            let refusal = match config {
                _ if choices.merge.is_some() => {
                    "a database takes no changes without a quorum; leave out `mergeable`"
                }
                _ if choices.recorder.is_some() => {
                    "a node with a database cannot be recorded; leave out `record`"
                }
                _ if choices.member.is_some() => NOT_JOINING,
                ServerConfig::Raft(config, settings) => {
                    return with_database(choices, platform, now, (&config, settings), open);
                }
                _ => {
                    "only a single group that tolerates crashes has a database; give the configuration of one"
                }
            };
            Err(StartError::Unsupported(refusal))
        })
    }

    /// How many bytes a second the node sends at most of its state, to other nodes and for backups together. The default is 1 GiB. Set it
    /// below the speed of the network, so that heartbeats and commands keep their share.
    #[must_use]
    pub const fn transfer_rate(mut self, bytes_a_second: NonZeroU64) -> Self {
        self.choices.transfer_rate = Some(bytes_a_second);
        self
    }
}

fn with_database<D: Database, P: Platform>(
    choices: Choices<Hosted<OnDisk<D>>, P>,
    platform: &P,
    now: Now,
    (config, settings): (&Config, Settings),
    open: impl FnOnce(&Path) -> Result<D, Error>,
) -> Opened {
    let (data, rate) =
        (&config.node.data, choices.transfer_rate.map_or(TRANSFER_RATE, NonZeroU64::get));
    open_with(
        choices,
        platform,
        now,
        (config, settings),
        Hosted::new(false),
        |replica, incarnation| {
            let (folder, sessions) =
                (data.join(database::FOLDER), replica.raft().config().limits.sessions);
            platform.open(&folder).map_err(unusable)?;
            let worker = open(&folder)
                .and_then(|it| Worker::open(it, incarnation, sessions))
                .map_err(OpenError::Database)?;
            let machine = Detached::new(replica, worker.progress().1)
                .map_err(|it| OpenError::Database(format!("{it}; remove the node from its group, empty its data folder, and let it join again").into()))?;
            let spool = spool::open(platform, data.join(spool::FOLDER)).map_err(unusable)?;
            Ok(WithDatabase::new(machine, GroupId::new(config.group.id), worker, spool, rate))
        },
    )
}

pub(super) fn open<S: Service, P: Platform>(
    choices: Choices<S, P>,
    platform: &P,
    now: Now,
    (config, settings): (&Config, Settings),
    state: S,
) -> Opened {
    choices.check(true, true)?;
    if platform.has(&config.node.data.join(database::FOLDER)).unwrap_or(false) {
        return Err(StartError::Unsupported(
            "the data folder is that of a node with a database; start the program that wrote it",
        ));
    }
    // A replay must take each snapshot in the same step, and so must a service that gives no copy.
    let freezes = choices.recorder.is_none() && state.frozen().is_some();
    open_with(choices, platform, now, (config, settings), state, |replica, _| {
        let replica = if freezes { replica.freezing() } else { replica };
        Ok(Freezing {
            replica,
            platform: platform.clone(),
            folder: config.node.data.join("snapshots"),
            has_job: false,
        })
    })
}

/// `machine` wraps the replica. It gets the incarnation of the data folder.
fn open_with<S: Service, P: Platform, M: Working<S>>(
    mut choices: Choices<S, P>,
    platform: &P,
    now: Now,
    (config, settings): (&Config, Settings),
    state: S,
    machine: impl FnOnce(Replica<S>, u64) -> Result<M, OpenError>,
) -> Opened {
    let mut settings = settings.complete(config).map_err(StartError::Settings)?;
    start::raft::check_read_lease(platform, &settings)?;
    let commands = command_limit(settings.max_command_bytes.take())?;
    let settings =
        if choices.merge.is_some() { settings } else { settings.without_merging(config) };
    let (data, group, identity) =
        (&config.node.data, GroupId::new(config.group.id), settings.identity.as_ref());
    let opened =
        start::raft::open(platform, (config, &settings), state, now, choices.recorder.as_mut());
    let (inner, store, record) = opened.map_err(StartError::Open)?;
    let (book, syncs) = (store.book().clone(), store.syncs());
    let mut disks =
        Disks::new(platform, data, data).map_err(|it| StartError::Open(unusable(it)))?;
    disks.add_log(store);
    disks.prepare(platform, data, Options::default());
    let alone = choices
        .merge
        .map(|(merge, _)| merge(platform, (data, settings.degraded), &inner, &mut disks));
    let inner = machine(inner, book.me().incarnation.number()).map_err(StartError::Open)?;
    let core = Degradable { inner, alone: alone.transpose().map_err(StartError::Open)? };
    let contact = Contact {
        known: KnownGroup::of_own_node(),
        ..Contact::of(&book, group, identity.cloned())
    };
    let driver = Driver::new(config, core, book).recorded_by(choices.recorder).with_syncs(syncs);
    let promised = start::raft::promised(platform, data).map_err(StartError::Open)?;
    let driver = driver.with_read_lease(now.mono, settings.read_lease_drift_ppm, promised);
    let mut driver = driver.with_settings(&settings).reading_short_form();
    driver.probe();
    let node = RaftNode::new(
        group,
        Member::new(group, driver, Outputs::new(record)),
        contact.known.clone(),
    );
    let ports = vec![Port::unsigned(Some(group), identity, platform.connections())];
    server(
        Box::new(node),
        Io { commands, ..io(platform, now, identity, ports, disks) },
        &[&config.node.listen],
        contact,
        settings.pulse.clone(),
    )
}
