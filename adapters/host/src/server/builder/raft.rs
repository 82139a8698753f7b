//! Recovers the node of a single Raft group.

use super::{Choices, Opened, command_limit, io, server, unusable};
use crate::client::group::Contact;
use crate::config::Config;
use crate::config::settings::Settings;
use crate::disk::log::Options;
use crate::group::degraded::Degradable;
use crate::group::raft::driver::Driver;
use crate::group::raft::freezing::Freezing;
use crate::group::raft::jobs::Working;
use crate::group::raft::member::Participant;
use crate::group::raft::outputs::Outputs;
use crate::server::Io;
use crate::server::connections::Port;
use crate::server::disks::Disks;
use crate::server::kind::raft::RaftNode;
use crate::service::Service;
use crate::start::{self, StartError};
use crate::storage::database::refuse_database;
use crate::storage::platform::Platform;
use crate::storage::store::OpenError;
use quorate::id::GroupId;
use quorate::replica::Replica;
use quorate::time::Now;

pub(super) fn open<S: Service, P: Platform>(
    choices: Choices<S, P>,
    platform: &P,
    now: Now,
    (config, settings): (&Config, Settings),
    state: S,
) -> Opened {
    choices.check(true, true)?;
    refuse_database(platform, &config.node.data).map_err(StartError::Open)?;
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
pub(super) fn open_with<S: Service, P: Platform, M: Working<S>>(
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
    // A replay has the limits that the recording names.
    let inner = if choices.recorder.is_none() { inner.with_reserve() } else { inner };
    let inner = machine(inner, book.me().incarnation.number()).map_err(StartError::Open)?;
    let core = Degradable { inner, alone: alone.transpose().map_err(StartError::Open)? };
    let contact = Contact {
        known: choices.known,
        ..Contact::of(&book, &config.node, group, identity.cloned())
    };
    let driver = Driver::new(config, core, book).recorded_by(choices.recorder).with_syncs(syncs);
    let promised = start::raft::promised(platform, data).map_err(StartError::Open)?;
    let driver = driver.with_read_lease(now.mono, settings.read_lease_drift_ppm, promised);
    let mut driver = driver.with_settings(&settings).reading_short_form();
    driver.probe();
    let node = RaftNode::new(
        group,
        Participant::new(group, driver, Outputs::new(record)),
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
