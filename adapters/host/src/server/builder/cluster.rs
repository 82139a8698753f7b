//! Recovers the node of a cluster.

use super::{Choices, Opened, command_limit, io, server, unusable};
use crate::client::group::Contact;
use crate::config::cluster::Config;
use crate::group::cluster::anew::former_nodes;
use crate::group::cluster::directory::DIRECTORY;
use crate::group::cluster::driver::Driver;
use crate::observer::health::Health;
use crate::server::Output;
use crate::server::connections::Port;
use crate::server::disks::Disks;
use crate::server::handshake::cluster::Nodes;
use crate::server::kind::cluster::ClusterNode;
use crate::service::Service;
use crate::start::{self, StartError};
use crate::storage::database::refuse_database;
use crate::storage::platform::Platform;
use crate::storage::store::OpenError;
use crate::storage::{divergence, shared_log};
use quorate::id::{GroupId, NodeId};
use quorate::time::Now;

/// A node whose states are in memory.
pub(super) fn open<S: Service, P: Platform>(
    choices: Choices<S, P>,
    platform: &P,
    now: Now,
    config: &Config,
    state: impl Fn() -> S + Send + 'static,
) -> Opened {
    choices.check(true, false)?;
    refuse_database(platform, &config.node.data).map_err(StartError::Open)?;
    open_with(choices, platform, now, config, state, |_, _| Ok(()))
}

/// `prepare` gets the driver before its first turn, and the incarnation of the data folder.
pub(super) fn open_with<S: Service, P: Platform>(
    choices: Choices<S, P>,
    platform: &P,
    now: Now,
    config: &Config,
    state: impl Fn() -> S + Send + 'static,
    prepare: impl FnOnce(&mut Driver<S>, u64) -> Result<(), OpenError>,
) -> Opened {
    let commands = command_limit(config.max_command_bytes)?;
    let config = &if choices.merge.is_some() { config.clone() } else { config.without_merging() };
    let (data, me, mut lines) = (&config.node.data, NodeId::new(config.node.id), Vec::new());
    let opened = start::cluster::open_in(platform, (config, true), state, |line| {
        lines.push(Output::Log(line))
    });
    let start::cluster::Opened { mut driver, log, known, life, folder, asides } =
        opened.map_err(StartError::Open)?;
    prepare(&mut driver, folder.incarnation()).map_err(StartError::Open)?;
    let former = former_nodes(&asides).into_iter().map(|it| it.1);
    if let Some((_, merges)) = choices.merge {
        let merged = driver.merge_with(merges(), config.max_divergence_duration, asides);
        merged.map_err(|it| StartError::Open(OpenError::Aside(it)))?;
    }
    let mut disks =
        Disks::new(platform, data, data).map_err(|it| StartError::Open(unusable(it)))?;
    disks.add_shared(platform.clone(), (log, data.join(divergence::FOLDER)), folder);
    disks.prepare(platform, data, shared_log::options());
    driver.health = Health::new(data.clone());
    driver.health.probe();
    let identity = config.identity.as_ref();
    identity.inspect(|it| it.watch(DIRECTORY, Some(me)));
    let port = Port::unsigned(None, identity, platform.connections());
    let mut io = io(platform, now, identity, vec![port], disks);
    io.outputs = lines;
    io.commands = commands;
    let addresses = [me].into_iter().chain(driver.view.others()).map(|it| driver.view.address(it));
    let contact = Contact::new(addresses.collect(), GroupId::new(1), identity.cloned());
    let mut nodes = Nodes::open(&mut io, config, &mut driver.view, known, life);
    if driver.is_anew() {
        let others = config.nodes.iter().filter(|it| it.node != me);
        nodes.seek_rivals(&mut io, others.map(|it| it.address.clone()).chain(former).collect());
    }
    let node = ClusterNode::new(now.mono, driver, nodes, life);
    server(
        Box::new(node),
        io,
        &[&config.node.listen],
        Contact { is_cluster: true, ..contact },
        config.pulse.clone(),
    )
}
