//! Makes the server of a node with many hybrid groups.

use super::{Choices, Opened, command_limit, io, refuse_read_lease, server, unusable};
use crate::client::group::Contact;
use crate::config::{self, hybrid_cluster::Config, settings::Settings};
use crate::group::hybrid;
use crate::group::hybrid_cluster::directory::DIRECTORY;
use crate::server::Io;
use crate::server::connections::Port;
use crate::server::disks::Disks;
use crate::server::kind::hybrid_cluster::{HybridClusterNode, RecipeFor};
use crate::service::Service;
use crate::start::{self, StartError};
use crate::storage::clock_file::ClockWatch;
use crate::storage::platform::Platform;
use crate::storage::{divergence, shared_log};
use quorate::codec::Codec;
use quorate::id::GroupId;
use quorate::time::Now;

pub(super) fn open<S: Service<Command: Codec>, P: Platform>(
    mut choices: Choices<S, P>,
    platform: &P,
    now: Now,
    (mut config, settings): (Config, Settings),
    state: Box<dyn Fn() -> S + Send + Sync>,
) -> Opened {
    let unclear =
        |_| StartError::Unsupported("`joining` needs the address of a node, as HOST:PORT");
    let join = choices.member.take().map(|it| config::address(&it).map_err(unclear)).transpose()?;
    choices.check(true, false)?;
    refuse_read_lease(&settings)?;
    let settings = config.directory.complete(settings).map_err(StartError::Hybrid)?;
    if choices.merge.is_none() {
        config.directory = config.directory.without_merging();
    }
    let clock = ClockWatch::open(platform, &config.directory.council.data, choices.boot, now);
    let opened = start::hybrid_cluster::open(platform, &config, &settings, clock)
        .map_err(StartError::Hybrid)?;
    let (file, identity, files) =
        (&config.directory, settings.identity.as_ref(), platform.connections());
    let (node, council) = (&file.node.node, &file.council);
    let failed = |it| StartError::Hybrid(hybrid::StartError::Node(unusable(it)));
    let mut disks = Disks::new(platform, &council.data, &node.data).map_err(failed)?;
    disks.add_shared(
        platform.clone(),
        (opened.log, node.data.join(divergence::FOLDER)),
        opened.folder,
    );
    disks.prepare(platform, &node.data, shared_log::options());
    // Each port has half of the files.
    let ports =
        vec![Port::unsigned(None, identity, files / 2), Port::signed(DIRECTORY, identity, files)];
    let mut io = Io {
        clock,
        commands: command_limit(settings.max_command_bytes)?,
        ..io(platform, now, identity, ports, disks)
    };
    let mut nodes = Vec::from_iter(&file.node.members);
    nodes.sort_by_key(|it| it.id != node.id);
    let contact = Contact::new(
        nodes.into_iter().map(|it| it.address.clone()).collect(),
        GroupId::new(1),
        identity.cloned(),
    );
    let contact = Contact { is_cluster: true, hybrid_cluster: Some(config.clone()), ..contact };
    let (own, recipe) = (
        (opened.own, [(); 4].map(|()| platform.random())),
        RecipeFor { state, merges: choices.merge.map(|it| it.1) },
    );
    let it = HybridClusterNode::open(
        &mut io,
        (config.clone(), join),
        own,
        (opened.directory, opened.records),
        (recipe, choices.cluster_liar),
    );
    server(
        Box::new(it.map_err(StartError::Hybrid)?),
        io,
        &[&node.listen, &council.listen],
        contact,
        settings.pulse.clone(),
    )
}
