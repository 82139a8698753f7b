//! Opens the data folder of a node with many groups, and recovers the groups.

pub use crate::group::cluster::settings::{LIMITS, Settings};

use crate::clock::random;
use crate::config::cluster::Config;
use crate::config::founders::NEEDS_SERVER;
use crate::disk::folder::{self, Folder, Identity};
use crate::disk::log::{self, Options};
use crate::disk::origin::IF_NEWEST;
use crate::disk::{self, Disk, RealDisk};
use crate::group::cluster::directory::DIRECTORY;
use crate::group::cluster::driver::Driver;
use crate::group::cluster::floors::Floors;
use crate::group::cluster::hints;
use crate::group::cluster::known::{Known, Life};
use crate::group::cluster::refounding::Refounding;
use crate::group::cluster::rules::Raising;
use crate::group::cluster::view::{Stored, View};
use crate::group::log_budget::{BUDGET, LogBudget};
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::storage::asides;
use crate::storage::platform::{Os, Platform};
use crate::storage::shared_log::{SharedLog, options};
use crate::storage::store::{OpenError, in_log};
use crate::wire::introduction::Run;
use quorate::id::{Incarnation, Members, NodeId, Slot};
use quorate::limits::Limits;
use quorate::membership::detector;
use quorate::node::{self, Node};
use quorate::raft::Raft;
use quorate::time::{Now, Span};
use std::fmt;

/// The group in the identity of a folder with many groups. No single group has this number.
pub(super) const FOLDER: u64 = 0;

/// What to do with a node that lost a part of its data.
const REMEDY: &str = "the node no longer knows what it promised to its groups; \
    empty its data folder, start it, and run: quorate group replace NODE";

/// A node that was opened.
#[non_exhaustive]
pub struct Opened<S: Service, D: Disk = RealDisk> {
    /// Feeds the node.
    pub driver: Driver<S>,
    /// The log of all groups.
    pub log: SharedLog<D>,
    /// What the node remembers of the others.
    pub known: Known,
    /// What the node says about itself.
    pub life: Life,
    /// Holds the lock on the folder.
    pub folder: Folder<D>,
    /// The records beside the groups.
    pub(crate) asides: asides::Records,
}

/// Opens the data folder of a node. If it is empty, the node begins there. `state` makes the state of each new group.
///
/// # Errors
/// [`OpenError`]; no group was changed.
pub fn open<S: Service>(
    config: &Config,
    _: Now,
    state: impl Fn() -> S + Send + 'static,
) -> Result<Opened<S>, OpenError> {
    refuse_tls(config)?;
    if config.explicit_founding {
        return Err(OpenError::Groups(NEEDS_SERVER.to_owned()));
    }
    open_in(&Os, (config, false), state, |line| line.log())
}

/// A host that opens the node itself would run it without its certificate.
fn refuse_tls(config: &Config) -> Result<(), OpenError> {
    let why =
        "this program would start the node without TLS; it must start it with `Builder::cluster`";
    config.identity.as_ref().map_or(Ok(()), |_| Err(OpenError::Groups(why.to_owned())))
}

/// Like [`open`], on any platform, and for a server or another host. `log` takes the lines for the operator.
pub(crate) fn open_in<S: Service, P: Platform>(
    platform: &P,
    (config, is_server): (&Config, bool),
    state: impl Fn() -> S + Send + 'static,
    mut log: impl FnMut(Line),
) -> Result<Opened<S, P::Disk>, OpenError> {
    let mut warn = |line: &str| log(Line::new(Level::Warn, line).by(NodeId::new(config.node.id)));
    config.unused.iter().for_each(|line| warn(line));
    let identity = Identity { group: FOLDER, node: config.node.id };
    let folder = platform.data_folder(&config.node.data, identity).map_err(|error| match error {
        folder::Error::OtherIdentity { folder, found, .. } if found.group != FOLDER => {
            OpenError::Groups(format!(
                "{folder} belongs to {found}, which is a single group; give this node a folder of its own"
            ))
        }
        error => OpenError::Folder(error),
    })?;
    let (data, failed) = (&config.node.data, |error: disk::Error| OpenError::Folder(error.into()));
    let disk = platform.open(&data.join("log")).map_err(failed)?;
    let segment_bytes = platform.segment_bytes(options().segment_bytes);
    let disks = (folder, disk, Options { segment_bytes, salt: platform.random() });
    let chosen = (platform.limits(LIMITS), [platform.random(), platform.random()]);
    let mut opened = recover((config, is_server), disks, chosen, state)?;
    opened.driver.log_budget = LogBudget::new(platform.log_budget(BUDGET));
    let is_new = !opened.known.takes_part && !opened.driver.has_entries();
    if config.explicit_founding && is_new && opened.driver.view.is_founder && config.join.is_empty()
    {
        super::founding::require_act(platform, data)?;
    }
    let (is_copy, name) = (platform.check_copy(data, config.accept_copy), data.display());
    if opened.known.refused.take_if(|_| config.accept_copy).is_some() {
        warn(&format!(
            "another node has called {name} an older copy; it is used because of --accept-copy"
        ));
    }
    if is_copy || opened.known.refused.is_some() {
        refuse_only_voter(&opened.driver, &name)?;
        let waits = "so this node takes part only after every other node has accepted it";
        warn(&match is_copy {
            true => format!("{name} is a copy, {waits}; {IF_NEWEST}"),
            false => format!(
                "another node has called {name} an older copy, {waits}; if that node belongs to a copy of this cluster, stop it, and start this one \
                 once with --accept-copy"
            ),
        });
        opened.known.copy = Some(data.clone());
        let others = opened.driver.view.others();
        opened.driver.floors = Some(Floors::new(data.clone(), opened.life.run.number, &others));
    }
    opened.driver.refounding = Refounding::recover(&opened.asides, opened.driver.floors.is_some());
    if is_copy || config.accept_copy {
        opened.driver.view.mark_copy(opened.life.run.number);
    }
    Ok(opened)
}

/// No other node can tell whether a copy has all entries of a group in which only this node votes.
fn refuse_only_voter<S: Service>(
    driver: &Driver<S>,
    name: &impl fmt::Display,
) -> Result<(), OpenError> {
    let is_alone = |raft: &Raft| raft.configuration().voters() == Members::only(raft.config().me);
    let mut groups = driver.node().groups().filter(|_| !driver.view.others().is_empty());
    let Some(group) =
        groups.find(|it| driver.node().group(*it).is_some_and(|it| is_alone(it.raft())))
    else {
        return Ok(());
    };
    Err(OpenError::Groups(format!(
        "{name} is a copy, and no other node can check it, because only this one has group {group}; put the original back or, {IF_NEWEST}"
    )))
}

/// Like [`open`], on disks of the caller: the folder, and the disk with its log.
///
/// # Errors
/// As [`open`].
pub fn open_on<S: Service, D: Disk>(
    config: &Config,
    disks: (Folder<D>, D, Options),
    _: Now,
    state: impl Fn() -> S + Send + 'static,
) -> Result<Opened<S, D>, OpenError> {
    refuse_tls(config)?;
    let opened = recover((config, false), disks, (LIMITS, [random(), random()]), state)?;
    // The caller runs no trial.
    opened.known.refused.clone().map_or(Ok(opened), |why| Err(OpenError::Groups(why)))
}

pub(super) fn recover<S: Service, D: Disk>(
    (config, is_server): (&Config, bool),
    (mut folder, disk, options): (Folder<D>, D, Options),
    (limits, [seed, run]): (Limits, [u64; 2]),
    state: impl Fn() -> S + Send + 'static,
) -> Result<Opened<S, D>, OpenError> {
    let lost = |error: &dyn fmt::Display| OpenError::Groups(format!("{error}: {REMEDY}"));
    folder.expect_log(&disk).map_err(|error| match error {
        folder::Error::NoLog { folder } => {
            lost(&format_args!("the log in {folder}/log is missing"))
        }
        error => OpenError::Folder(error),
    })?;
    let (log, contents) = SharedLog::open(disk, options).map_err(|error| match error {
        OpenError::Log(why @ (log::Error::Missing { .. } | log::Error::Corrupt { .. })) => {
            lost(&in_log(&folder.path().join("log"), why))
        }
        _ => error,
    })?;
    folder.record_log().map_err(OpenError::Folder)?;
    let known = contents.known.map(|bytes| postcard::from_bytes(&bytes));
    let mut known: Known = known.transpose().map_err(|_| OpenError::Record)?.unwrap_or_default();
    known.own = Some(Incarnation::new(folder.incarnation()));
    let me = NodeId::new(config.node.id);
    known.review(me).map_err(OpenError::Groups)?;
    let stored = contents.view.map(|bytes| postcard::from_bytes(&bytes));
    let stored: Stored = stored.transpose().map_err(|_| OpenError::Record)?.unwrap_or_default();
    let view = View::new(config, Incarnation::new(folder.incarnation()), stored, known.takes_part);
    check_role(config, &view, known.takes_part, is_server)?;
    if known.takes_part && view.membership().is_none() {
        // The slots and the votes of all groups follow from this list.
        let mut former: Vec<_> = known.nodes.keys().copied().chain([me]).collect();
        former.sort_unstable();
        if !config.nodes.iter().map(|it| it.node).eq(former.iter().copied()) {
            let former: Vec<_> = former.iter().map(ToString::to_string).collect();
            return Err(OpenError::Groups(format!(
                "the groups of this node belong to the nodes {}; list exactly these in its configuration file",
                former.join(", ")
            )));
        }
    }
    known.takes_part |= view.membership().is_some();
    let inherited = view.membership().filter(|_| config.inherits_timeout);
    let election_timeout =
        inherited.map_or(config.election_timeout, |it| Span::millis(it.election_timeout_ms));
    let mut settings = Settings {
        me,
        nodes: view.stored.founders.clone(),
        replication_factor: config.replication_factor,
        evict_after: config.evict_after,
        replaced: Vec::new(),
        slots: Vec::new(),
        election_timeout,
        limits,
        seed,
        unused: config.unused.clone(),
        boot: contents.boot,
        has_jobs: is_server,
        state: Box::new(state),
    };
    settings.replace(&known.replaced);
    let founded = settings.slots().find(|it| it.1 == me).map_or(Slot::new(u8::MAX), |it| it.0);
    let slot = view.record(me).map_or(founded, |it| it.slot);
    let life = Life {
        slot,
        incarnation: Incarnation::new(folder.incarnation()),
        run: Run { starts: contents.boot, number: run },
        last: contents.length,
    };
    let mut node = Node::new(node_config(me, election_timeout, life.start()))
        .map_err(|error| OpenError::Groups(error.to_string()))?;
    let mut groups = contents.groups;
    for (group, entry) in hints::applied_in(&contents.asides) {
        groups.entry(group).and_modify(|it| it.applied = entry);
    }
    if let Some(map) = view.map() {
        for (group, placement) in &map.groups {
            let image = groups.remove(group).unwrap_or_default();
            settings.open_placed(&mut node, (*group, placement, &map.membership), image)?;
        }
    } else if view.is_founder {
        groups.entry(DIRECTORY).or_default();
        for (group, image) in groups {
            settings.open(&mut node, group, image)?;
        }
    }
    let driver =
        Driver::new(node, settings, (view, life), Raising::new(slot, config.rules, is_server));
    Ok(Opened { driver, log, known, life, folder, asides: contents.asides })
}

/// Refuses a node that can neither found a cluster nor join one, and a host that cannot follow a map.
fn check_role(
    config: &Config,
    view: &View,
    takes_part: bool,
    is_server: bool,
) -> Result<(), OpenError> {
    let why = match view.membership() {
        None if view.is_founder || takes_part => return Ok(()),
        None if config.join.is_empty() => return Err(OpenError::NotJoined),
        _ if is_server => return Ok(()),
        _ => {
            "this program cannot run a node of a cluster whose nodes change; it must start it with `Builder::cluster`"
        }
    };
    Err(OpenError::Groups(why.to_owned()))
}

fn node_config(me: NodeId, timeout: Span, incarnation: Incarnation) -> node::Config {
    // An idle node does little else than ping the others, four times in each timeout of the detector. After that timeout an
    // election takes one or two election timeouts. All nodes must suspect another one at the same time: one that does so
    // earlier asks for votes while the others still keep their promise to the old leader.
    let silence = timeout.times(2);
    node::Config {
        detector: detector::Config {
            me,
            incarnation,
            timeout: silence,
            longest: silence.times(8),
            peers: quorate::limits::PEERS,
        },
        // A third of the heartbeat interval.
        grain: timeout.divided(9),
    }
}
