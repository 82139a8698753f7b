//! Opens the data folder of a node with many groups, and recovers the groups.

pub use crate::group::cluster::settings::{LIMITS, Settings};

use crate::clock::random;
use crate::config::cluster::Config;
use crate::disk::folder::{self, Folder, Identity};
use crate::disk::log::{self, Options};
use crate::disk::origin::IF_NEWEST;
use crate::disk::{self, Disk, RealDisk};
use crate::group::cluster::directory::DIRECTORY;
use crate::group::cluster::driver::Driver;
use crate::group::cluster::floors::Floors;
use crate::group::cluster::known::{Known, Life};
use crate::group::cluster::rules::Raising;
use crate::group::cluster::state::State;
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::storage::platform::{Os, Platform};
use crate::storage::shared_log::{SharedLog, options};
use crate::storage::store::{OpenError, in_log};
use crate::wire::introduction::Run;
use quorate::hlc;
use quorate::id::{Incarnation, NodeId, Slot};
use quorate::limits::Limits;
use quorate::membership::detector;
use quorate::node::{self, Node};
use quorate::time::Now;
use std::fmt;

/// The group in the identity of a folder with many groups. No single group has this number.
const FOLDER: u64 = 0;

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
}

/// Opens the data folder of a node. If it is empty, the node begins there. `state` makes the state of each new group.
///
/// # Errors
/// [`OpenError`]; no group was changed.
pub fn open<S: Service>(
    config: &Config,
    now: Now,
    state: impl Fn() -> S + Send + 'static,
) -> Result<Opened<S>, OpenError> {
    refuse_tls(config)?;
    open_in(&Os, config, now, state, |line| line.log())
}

/// A host that opens the node itself would run it without its certificate.
fn refuse_tls(config: &Config) -> Result<(), OpenError> {
    let why =
        "this program would start the node without TLS; it must start it with `Builder::cluster`";
    config.identity.as_ref().map_or(Ok(()), |_| Err(OpenError::Groups(why.to_owned())))
}

/// Like [`open`], on any platform. `log` takes the lines for the operator.
pub(crate) fn open_in<S: Service, P: Platform>(
    platform: &P,
    config: &Config,
    now: Now,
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
    let mut opened = recover(config, disks, chosen, now, state)?;
    let (is_copy, name) = (platform.check_copy(data, config.accept_copy), data.display());
    if opened.known.refused.take_if(|_| config.accept_copy).is_some() {
        warn(&format!(
            "another node has called {name} an older copy; it is used because of --accept-copy"
        ));
    }
    if is_copy || opened.known.refused.is_some() {
        let waits = "so this node takes part only after every other node has accepted it";
        warn(&match is_copy {
            true => format!("{name} is a copy, {waits}; {IF_NEWEST}"),
            false => format!(
                "another node has called {name} an older copy, {waits}; if that node belongs to a copy of this cluster, stop it, and start this one \
                 once with --accept-copy"
            ),
        });
        opened.known.copy = Some(data.clone());
        let others = opened.driver.frames.keys().copied();
        opened.driver.floors = Some(Floors::new(data.clone(), opened.life.run.number, others));
    }
    Ok(opened)
}

/// Like [`open`], on disks of the caller: the folder, and the disk with its log.
///
/// # Errors
/// As [`open`].
pub fn open_on<S: Service, D: Disk>(
    config: &Config,
    disks: (Folder<D>, D, Options),
    now: Now,
    state: impl Fn() -> S + Send + 'static,
) -> Result<Opened<S, D>, OpenError> {
    refuse_tls(config)?;
    let opened = recover(config, disks, (LIMITS, [random(), random()]), now, state)?;
    // The caller runs no trial.
    opened.known.refused.clone().map_or(Ok(opened), |why| Err(OpenError::Groups(why)))
}

fn recover<S: Service, D: Disk>(
    config: &Config,
    (mut folder, disk, options): (Folder<D>, D, Options),
    (limits, [seed, run]): (Limits, [u64; 2]),
    now: Now,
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
    if known.takes_part {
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
    let mut settings = Settings {
        me,
        nodes: config.nodes.clone(),
        replaced: Vec::new(),
        slots: Vec::new(),
        election_timeout: config.election_timeout,
        limits,
        seed,
        unused: config.unused.clone(),
        boot: contents.boot,
        state: Box::new(state),
    };
    settings.replace(&known.replaced);
    let slot = settings.slots().find(|it| it.1 == me).map_or(Slot::new(u8::MAX), |it| it.0);
    let life = Life {
        slot,
        incarnation: Incarnation::new(folder.incarnation()),
        run: Run { starts: contents.boot, number: run },
        last: contents.length,
    };
    let mut node = Node::new(node_config(config, life.start()))
        .map_err(|error| OpenError::Groups(error.to_string()))?;
    let mut groups = contents.groups;
    groups.entry(DIRECTORY).or_default();
    for (group, image) in groups {
        settings.open(&mut node, group, image)?;
    }
    check_clock(&node, now)?;
    let driver = Driver::new(node, settings, life.last, Raising::new(slot, config.rules));
    Ok(Opened { driver, log, known, life, folder })
}

fn node_config(config: &Config, incarnation: Incarnation) -> node::Config {
    let timeout = config.election_timeout;
    // An idle node does little else than ping the others, four times in each timeout of the detector. After that timeout an
    // election takes one or two election timeouts. All nodes must suspect another one at the same time: one that does so
    // earlier asks for votes while the others still keep their promise to the old leader.
    let silence = timeout.times(2);
    node::Config {
        detector: detector::Config {
            me: NodeId::new(config.node.id),
            incarnation,
            timeout: silence,
            longest: silence.times(8),
            peers: quorate::limits::PEERS,
        },
        // A third of the heartbeat interval.
        grain: timeout.divided(9),
    }
}

/// Refuses a clock that is behind the newest entry of a log.
fn check_clock<S: Service>(node: &Node<State<S>>, now: Now) -> Result<(), OpenError> {
    let most = hlc::Config::default().max_offset;
    let ahead = node.groups().filter_map(|group| node.group(group)?.clock().ahead_by(now));
    match ahead.max().filter(|ahead| *ahead > most) {
        Some(behind) => Err(OpenError::Clock { behind }),
        None => Ok(()),
    }
}
