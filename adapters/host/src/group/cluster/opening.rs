//! Opens the data folder of a node with many groups, and recovers the groups.

use super::directory::{DIRECTORY, Directory};
use super::driver::Driver;
use super::floors::Floors;
use super::known::{Known, Life};
use super::rules::Raising;
use super::state::{CommandOf, State};
use super::{copy, slots};
use crate::clock::random;
use crate::config::cluster::{Config, Place};
use crate::disk::folder::{self, Folder, Identity};
use crate::disk::log::{self, Options};
use crate::disk::origin::{self, IF_NEWEST};
use crate::disk::{Disk, RealDisk};
use crate::logging::{Level, Line};
use crate::service::{Service, rules};
use crate::storage::shared_log::{Image, SharedLog, options};
use crate::storage::store::{OpenError, in_log};
use crate::wire::introduction::Run;
use crate::wire::protocol::LogWrite;
use quorate::hlc;
use quorate::id::{GroupId, Incarnation, Index, Members, NodeId, Slot};
use quorate::limits::Limits;
use quorate::membership::{detector, roster};
use quorate::node::{self, Node};
use quorate::raft;
use quorate::replica::{self, Replica};
use quorate::time::{Now, Span};
use std::fmt;

/// The limits of each group. They are lower than those of a single group, because the memory of a node is divided among
/// its groups. A group makes a snapshot when its log has half of the entries.
pub const LIMITS: Limits = Limits {
    runs: 64,
    configurations: 8,
    entries: 2_048,
    batch: 256,
    window: 1_024,
    sessions: 1_024,
    ..quorate::limits::SERVER
};

/// The group in the identity of a folder with many groups. No single group has this number.
const FOLDER: u64 = 0;

/// What to do with a node that lost a part of its data.
const REMEDY: &str = "the node no longer knows what it promised to its groups; \
    empty its data folder, start it, and run: quorate group replace NODE";

/// What the groups of a node have in common.
pub struct Settings<S> {
    pub(super) me: NodeId,
    /// All nodes, in the order of the configuration file.
    pub(super) nodes: Vec<Place>,
    /// The nodes that were replaced, in order.
    pub(super) replaced: Vec<NodeId>,
    /// The nodes by their slots.
    slots: Vec<Option<NodeId>>,
    pub(super) election_timeout: Span,
    pub(super) limits: Limits,
    /// The lines about the keys of the file that have no effect.
    pub(super) unused: Vec<String>,
    boot: u64,
    state: Box<dyn Fn() -> S + Send>,
}

impl<S> fmt::Debug for Settings<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings").field("me", &self.me).finish_non_exhaustive()
    }
}

impl<S: Service> Settings<S> {
    /// The nodes by their slots.
    pub(super) fn slots(&self) -> impl Iterator<Item = (Slot, NodeId)> + Clone {
        (0..).map(Slot::new).zip(&self.slots).filter_map(|(slot, node)| Some((slot, (*node)?)))
    }

    /// The slots for [`Node::open`] and [`Node::assign_slots`].
    pub(super) fn assignment(&self) -> &[Option<NodeId>] {
        &self.slots
    }

    /// The node that has a slot.
    pub(super) fn place(&self, slot: Slot) -> Option<&Place> {
        let node = (*self.slots.get(slot.position())?)?;
        self.nodes.iter().find(|it| it.node == node)
    }

    /// Takes into account that nodes were replaced.
    pub(super) fn replace(&mut self, replaced: &[NodeId]) {
        let nodes: Vec<_> = self.nodes.iter().map(|it| it.node).collect();
        self.slots = slots(&nodes, replaced);
        self.replaced = replaced.to_vec();
    }

    /// Opens a group: one that begins, or one from the log.
    pub(super) fn open(
        &self,
        node: &mut Node<State<S>>,
        group: GroupId,
        image: Option<Image>,
    ) -> Result<(), OpenError> {
        let replica = self.recover(group, image.unwrap_or_default())?;
        node.open(group, replica, self.assignment())
            .map_err(|refused| OpenError::Groups(refused.to_string()))
    }

    fn recover(&self, group: GroupId, image: Image) -> Result<Replica<State<S>>, OpenError> {
        let me = self.slots().find(|it| it.1 == self.me).map_or(Slot::new(u8::MAX), |it| it.0);
        let config = replica::Config {
            raft: raft::Config {
                me,
                voters: Members::first(self.nodes.len()),
                since: Index::ZERO,
                boot: self.boot,
                seed: random(),
                election_timeout: self.election_timeout,
                // A group that gets a command every 100 ms would otherwise send as many heartbeats as appends.
                heartbeat: self.election_timeout.divided(3),
                clock_drift: None,
                promotion_lag: Some(self.limits.batch as u32),
                rests: true,
                limits: self.limits,
            },
            clock: hlc::Config::default(),
            roster: roster::Config::default(),
        };
        let state = match group {
            DIRECTORY => State::Directory(Directory::default()),
            _ => State::Service(rules::at_first((self.state)())),
        };
        let Image { snapshot, records } = image;
        let snapshot = snapshot.as_ref().map(|(snapshot, bytes)| (*snapshot, &bytes[..]));
        let mut replica = Replica::recover(config, state, snapshot).map_err(OpenError::Recover)?;
        for record in records {
            let writes: Vec<LogWrite<CommandOf<S>>> =
                postcard::from_bytes(&record).map_err(|_| OpenError::Record)?;
            for (write, entries) in writes {
                replica.replay(&write, &entries).map_err(OpenError::Recover)?;
            }
        }
        Ok(replica)
    }
}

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
/// [`OpenError`]; nothing on the disk was changed.
pub fn open<S: Service>(
    config: &Config,
    now: Now,
    state: impl Fn() -> S + Send + 'static,
) -> Result<Opened<S>, OpenError> {
    for line in &config.unused {
        Line::new(Level::Warn, line).by(NodeId::new(config.node.id)).log();
    }
    let identity = Identity { group: FOLDER, node: config.node.id };
    let folder = Folder::open(&config.node.data, identity).map_err(|error| match error {
        folder::Error::OtherIdentity { folder, found, .. } if found.group != FOLDER => {
            OpenError::Groups(format!(
                "{folder} belongs to {found}, which is a single group; give this node a folder of its own"
            ))
        }
        error => OpenError::Folder(error),
    })?;
    let disk = folder.disk("log").map_err(|error| OpenError::Folder(error.into()))?;
    let mut opened = open_on(config, (folder, disk, options()), now, state)?;
    let data = &config.node.data;
    if origin::check(data, config.accept_copy) {
        opened.life.last = copy::last_when_found(data, opened.life)?;
        let line = format!(
            "{} is a copy, so this node takes part only after every other node has accepted it; {IF_NEWEST}",
            data.display()
        );
        Line::new(Level::Warn, line).by(NodeId::new(config.node.id)).log();
        opened.known.copy = Some(data.clone());
        let others = opened.driver.frames.keys().copied();
        opened.driver.floors = Some(Floors::new(data.clone(), opened.life.run.number, others));
    } else {
        copy::forget(data);
    }
    Ok(opened)
}

/// Like [`open`], on disks of the caller: the folder, and the disk with its log.
///
/// # Errors
/// As [`open`].
pub fn open_on<S: Service, D: Disk>(
    config: &Config,
    (mut folder, disk, options): (Folder<D>, D, Options),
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
    if let Some(why) = &known.refused {
        return Err(OpenError::Groups(why.clone()));
    }
    let me = NodeId::new(config.node.id);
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
        limits: LIMITS,
        unused: config.unused.clone(),
        boot: contents.boot,
        state: Box::new(state),
    };
    settings.replace(&known.replaced);
    let slot = settings.slots().find(|it| it.1 == me).map_or(Slot::new(u8::MAX), |it| it.0);
    let life = Life {
        slot,
        incarnation: Incarnation::new(folder.incarnation()),
        run: Run { starts: contents.boot, number: random() },
        last: contents.last,
    };
    let mut node = Node::new(node_config(config, life.start()))
        .map_err(|error| OpenError::Groups(error.to_string()))?;
    let mut groups = contents.groups;
    groups.entry(DIRECTORY).or_default();
    for (group, image) in groups {
        settings.open(&mut node, group, Some(image))?;
    }
    check_clock(&node, now)?;
    let driver = Driver::new(node, settings, contents.last, Raising::new(slot, config.rules));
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
