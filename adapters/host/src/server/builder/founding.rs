//! Lets a founder with an empty data folder wait for the explicit founding, before anything of its own kind is opened.

use super::{Builder, Choices, Open, Opened, io, server, unusable};
use crate::client::group::Contact;
use crate::config::ServerConfig;
use crate::config::founders::Founders;
use crate::config::settings::Settings;
use crate::disk::folder::{self, IDENTITY, PREPARED};
use crate::disk::{self, Disk as _};
use crate::server::connections::Port;
use crate::server::disks::Disks;
use crate::server::kind::unfounded::Unfounded;
use crate::service::Service;
use crate::start::StartError;
use crate::storage::platform::Platform;
use crate::storage::small_value::MEMBERS;
use crate::wire::founding::{Waiting, run_of};
use quorate::__private::founding::Stage;
use quorate::id::{GroupId, NodeId};
use quorate::time::Now;

impl<S: Service, P: Platform> Builder<S, P> {
    /// The same node, which waits if this configuration says so.
    pub(super) fn founded_as(mut self, config: ServerConfig) -> Self {
        self.config = Some(Box::new(config));
        self
    }
}

/// Opens the node, or one that waits in its place.
pub(super) fn open<S: Service, P: Platform>(
    config: &ServerConfig,
    open: Open<S, P>,
    choices: Choices<S, P>,
    platform: &P,
    now: Now,
) -> Opened {
    let joins = choices.member.is_some()
        || matches!(config, ServerConfig::Cluster(it) if !it.join.is_empty());
    let is_founder =
        |it: &Founders| it.all.iter().any(|founder| founder.node.number() == it.node.id);
    let Some(founders) =
        Founders::of(config).filter(|it| it.is_explicit && is_founder(it) && !joins)
    else {
        return open(choices, platform, now);
    };
    let stage =
        stage_of(platform, config, &founders).map_err(|it| StartError::Open(unusable(it)))?;
    if stage == Stage::Begun {
        return open(choices, platform, now);
    }
    let me = Waiting {
        node: NodeId::new(founders.node.id),
        founders: founders.digest(),
        is_prepared: stage == Stage::Prepared,
        run: run_of(platform.random()),
    };
    let settings = settings_of(config)?;
    let mut contact = contact_of(config, &founders, &settings);
    if matches!(config, ServerConfig::Raft(..)) {
        contact.known = choices.known.clone();
    }
    let identity = settings.identity.as_ref();
    let mut ports = vec![Port::unsigned(
        (!contact.is_cluster).then_some(founders.group),
        identity,
        platform.connections(),
    )];
    let mut addresses = vec![&founders.node.listen];
    if let Some(council) = council_of(config) {
        ports.push(Port::signed(council.group, identity, platform.connections()));
        addresses.push(&council.listen);
    }
    let data = &founders.node.data;
    let disks = Disks::new(platform, data, data).map_err(|it| StartError::Open(unusable(it)))?;
    let node = Unfounded::new(founders.group, me, advice_if_lost(config));
    let io = io(platform, now, identity, ports, disks);
    let (mut server, listeners) =
        server(Box::new(node), io, &addresses, contact, settings.pulse.clone())?;
    let platform = platform.clone();
    server.renewal.recover =
        Some(Box::new(move |now, _| open(choices, &platform, now).map(|it| it.0)));
    Ok((server, listeners))
}

fn council_of(config: &ServerConfig) -> Option<&crate::config::council::Config> {
    match config {
        ServerConfig::Hybrid(it, _) => Some(&it.council),
        ServerConfig::HybridCluster(it, _) => Some(&it.directory.council),
        _ => None,
    }
}

/// A folder with anything unexpected counts as begun, because the start of the node says what is wrong with it.
fn stage_of(
    platform: &impl Platform,
    config: &ServerConfig,
    founders: &Founders,
) -> Result<Stage, disk::Error> {
    let data = &founders.node.data;
    let of_council = council_of(config)
        .into_iter()
        .flat_map(|it| ["log", "restored", MEMBERS].map(|name| it.data.join(name)));
    for folder in of_council.chain([data.join("log")]) {
        if platform.has(&folder)? {
            return Ok(Stage::Begun);
        }
    }
    let names = if platform.has(data)? { platform.open(data)?.list()? } else { Vec::new() };
    let has = |name: &str| names.iter().any(|it| it == name);
    let is_unused = if has(IDENTITY) && matches!(config, ServerConfig::Raft(..)) {
        // A request to join has failed.
        let identity = folder::Identity { group: founders.group.number(), node: founders.node.id };
        platform.data_folder(data, identity).is_ok_and(|it| it.membership().is_none())
    } else {
        names.iter().all(|it| folder::is_ours_or_empty(it))
    };
    Ok(match (is_unused, has(PREPARED)) {
        (false, _) => Stage::Begun,
        (true, true) => Stage::Prepared,
        (true, false) => Stage::Blank,
    })
}

/// The settings with the node's certificate.
fn settings_of(config: &ServerConfig) -> Result<Settings, StartError> {
    match config {
        ServerConfig::Raft(it, settings) => {
            settings.clone().complete(it).map_err(StartError::Settings)
        }
        ServerConfig::Hybrid(it, settings) => {
            it.complete(settings.clone()).map_err(StartError::Hybrid)
        }
        ServerConfig::HybridCluster(it, settings) => {
            it.directory.complete(settings.clone()).map_err(StartError::Hybrid)
        }
        ServerConfig::Cluster(it) => Ok(Settings {
            identity: it.identity.clone(),
            pulse: it.pulse.clone(),
            ..Settings::default()
        }),
        ServerConfig::Council(_, settings) => Ok(settings.clone()),
    }
}

fn contact_of(config: &ServerConfig, founders: &Founders, settings: &Settings) -> Contact {
    let mut all = Vec::from_iter(&founders.all);
    all.sort_by_key(|it| it.node.number() != founders.node.id);
    let nodes = all.into_iter().map(|it| it.address.clone()).collect();
    let group = if founders.group == GroupId::ZERO { GroupId::new(1) } else { founders.group };
    Contact::new(nodes, group, settings.identity.clone()).of_kind(config.clone())
}

const fn advice_if_lost(config: &ServerConfig) -> &'static str {
    match config {
        ServerConfig::Raft(..) => "stop it, run `quorate node replace ID`, and start it again",
        ServerConfig::Cluster(_) => {
            "start it with --join and the address of another node, and run `quorate node replace ID`"
        }
        _ => "start a node with a new id and a new key, and run `quorate node replace OLD NEW`",
    }
}
