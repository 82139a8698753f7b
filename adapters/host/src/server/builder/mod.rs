//! Recovers a node of any kind from its data folder, and makes its server.

mod application;
mod cluster;
mod database;
mod founding;
mod hybrid_cluster;
mod pbft;
mod raft;

use super::connections::{Connections, Port};
use super::dialer::Links;
use super::disks::Disks;
use super::handshake::signed::Signed;
use super::handshake::signed_links::SignedLinks;
use super::kind::Node;
use super::kind::challenges::Challenges;
use super::kind::council::CouncilLog;
use super::kind::hybrid::{HybridNode, Inheritance};
use super::kind::newcomer::Newcomer;
use super::renewal::Renewal;
use super::{ConnectionId, Io, Listener, Phase, Server};
use crate::client::group::Contact;
use crate::client::session::KnownGroup;
use crate::clock::Pulse;
use crate::config::settings::Settings;
use crate::config::{self, Config, ServerConfig};
use crate::disk::{self, log::Options};
use crate::group::council;
use crate::group::degraded::{Degradable, DocumentMerges, Merger, Merges, Merging};
use crate::group::hybrid::served::{Recovered, ServedMember};
use crate::group::hybrid::{self, Lifecycle, Search};
use crate::group::raft::driver::Driver;
use crate::logging::Logger;
use crate::observer::recording::Recorder;
use crate::service::Service;
use crate::service::size::CommandLimit;
use crate::signing::words::Names;
use crate::start::{self, StartError};
use crate::storage::clock_file::{Boot, ClockWatch};
use crate::storage::divergence;
use crate::storage::platform::{Os, Platform};
use crate::storage::records::Outbox;
use crate::storage::store::OpenError;
use crate::tls::Identity;
use quorate::__private::merging::paced;
use quorate::codec::Codec;
use quorate::group::{Mergeable, degraded};
use quorate::id::GroupId;
use quorate::replica::Replica;
use quorate::time::{Instant, Now};
use std::fmt;
use std::path::Path;
use std::sync::Arc;

const NOT_JOINING: &str = "only a hybrid node joins while it runs; leave out `joining`. A Raft node joins before it starts, with `Node::join`";

type Opened = Result<(Server, Vec<Listener>), StartError>;
type Merged<S> = Result<Box<dyn Merging<S>>, OpenError>;
type Merge<S, P> = fn(&P, (&Path, degraded::Config), &Replica<S>, &mut Disks) -> Merged<S>;
/// What a single group needs to take changes without a quorum, and what a cluster needs.
type Mergers<S, P> = (Merge<S, P>, fn() -> Box<dyn Merges<S>>);
type Reopen<S, P> = Box<dyn FnMut(Choices<S, P>, &P, Now) -> Opened + Send>;
type Open<S, P> = Box<dyn FnOnce(Choices<S, P>, &P, Now) -> Opened + Send>;

/// Says what a node runs. Pass it to `Node::run` of `quorate-tokio` or `quorate-std`, or [open](Self::open) it for a runtime of your own.
///
/// [`application`](Self::application) is for an [`Application`](crate::service::application::Application), on every kind of node.
/// [`raft_application`](Self::raft_application) is for one on a single Raft group, and compiles much faster. For the lease table and any
/// other [`Service`] there is one function for each kind, so a program contains only the kinds that it runs.
///
/// ```
/// # use quorate_host::service::application::{Application, Hosted};
/// # use quorate_host::{config::GroupSetup, server::Builder};
/// fn second_of_three<A: Application>() -> Result<Builder<Hosted<A>>, Box<dyn std::error::Error>> {
///     let group = GroupSetup::new().member(1, "a:7000").member(2, "b:7000").member(3, "c:7000");
///     Ok(Builder::application(group.node(2, "/var/lib/shop").build()?))
/// }
/// ```
pub struct Builder<S: Service, P = Os> {
    open: Open<S, P>,
    choices: Choices<S, P>,
    /// Set for the kinds of node that may wait for a founding.
    config: Option<Box<ServerConfig>>,
}

/// What the methods of the builder have added.
struct Choices<S: Service, P> {
    merge: Option<Mergers<S, P>>,
    recorder: Option<Recorder>,
    logger: Option<Logger>,
    council_liar: Option<council::PacketRewriter>,
    hybrid_liar: Option<hybrid::PacketRewriter<S::Command>>,
    cluster_liar: Option<super::Liar>,
    /// What the run before has left to a hybrid node.
    accepted: hybrid::AllAccepted,
    /// The address of a member, if the node is no founder.
    member: Option<String>,
    /// The nodes of [`joining_through`].
    through: Vec<String>,
    transfer_rate: Option<std::num::NonZeroU64>,
    /// Set if the state measures time.
    boot: Option<Boot>,
    /// What the clients in the process of a Raft node know of its group.
    known: KnownGroup,
}

impl<S: Service, P> fmt::Debug for Builder<S, P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder").finish_non_exhaustive()
    }
}

impl<S: Service> Builder<S> {
    /// Recovers the node from its data folder, and locks the folder. If the folder is empty, the node begins there. This blocks.
    ///
    /// # Errors
    /// [`StartError`].
    pub fn open(self, now: Now) -> Result<(Server, Vec<Listener>), StartError> {
        self.open_on(&Os, now)
    }
}

impl<S: Service, P: Platform> Builder<S, P> {
    /// Says that a hybrid node founds no group. Until it is a member it serves no client, and asks the node at this address and those in
    /// its configuration whether the operator has added it. From then on this has no effect.
    ///
    /// The configuration lists the node itself, and the founders or the present members. The node trusts their keys, and not the
    /// node that it asks. This is also for a [node with many such groups](Self::hybrid_cluster).
    #[must_use]
    pub fn joining(mut self, member: &str) -> Self {
        self.choices.member = Some(member.to_owned());
        self
    }

    fn new(open: impl FnOnce(Choices<S, P>, &P, Now) -> Opened + Send + 'static) -> Self {
        let choices = Choices {
            merge: None,
            recorder: None,
            logger: None,
            council_liar: None,
            hybrid_liar: None,
            cluster_liar: None,
            accepted: hybrid::AllAccepted::new(),
            member: None,
            through: Vec::new(),
            transfer_rate: None,
            boot: None,
            known: KnownGroup::of_own_node(),
        };
        Self { open: Box::new(open), choices, config: None }
    }

    /// A node that [goes on](super::renewal) by itself. `open` recovers it for each run.
    fn renewing(open: impl FnMut(Choices<S, P>, &P, Now) -> Opened + Send + 'static) -> Self {
        Self::new(move |choices, platform, now| renewing(choices, platform, now, Box::new(open)))
    }

    /// A node of a group that tolerates crashes. If `config` was read from a file with `[tls]`, the node has that certificate.
    #[must_use]
    pub fn raft(config: Config, settings: Settings, state: S) -> Self {
        let whole = ServerConfig::Raft(config.clone(), settings.clone());
        Self::new(move |choices, platform, now| {
            raft::open(choices, platform, now, (&config, settings), state)
        })
        .founded_as(whole)
    }

    /// A node of a group that tolerates lying members: Raft orders its normal commands, and PBFT its critical ones. When the members
    /// change, it stops with `server::MEMBERS_CHANGED`, and must be started again.
    #[must_use]
    pub fn hybrid(config: config::hybrid::Config, settings: Settings, state: S) -> Self
    where
        S::Command: Codec,
    {
        let whole = ServerConfig::Hybrid(Box::new(config.clone()), settings.clone());
        Self::new(move |choices, platform, now| {
            hybrid(choices, platform, now, (config, settings), state)
        })
        .founded_as(whole)
    }

    /// A member of a group with PBFT alone. Of the settings it uses the identity, the keys, the policy for the rules number, the pulse and
    /// `accept_copy`.
    #[must_use]
    pub fn council(config: config::council::Config, settings: Settings, state: S) -> Self {
        Self::new(move |choices, platform, now| {
            pbft::open(choices, platform, now, (&config, settings), state)
        })
    }

    /// A node with many groups. `state` makes the state of each new group, and must be the same on all nodes. A node that takes the
    /// place of one that lost its data stops with `server::HAS_MOVED`, and must be started again. So does one that has just joined, and
    /// one whose data folder another node calls an older copy.
    #[must_use]
    pub fn cluster(
        config: config::cluster::Config,
        state: impl Fn() -> S + Send + 'static,
    ) -> Self {
        let whole = ServerConfig::Cluster(config.clone());
        Self::new(move |choices, platform, now| {
            cluster::open(choices, platform, now, &config, state)
        })
        .founded_as(whole)
    }

    /// A node with many groups, each with Raft and PBFT. `state` makes the state of each new group, and must be the same on all nodes.
    /// When the members of a group change, the node goes on by itself.
    #[must_use]
    pub fn hybrid_cluster(
        config: config::hybrid_cluster::Config,
        settings: Settings,
        state: impl Fn() -> S + Send + Sync + 'static,
    ) -> Self
    where
        S::Command: Codec,
    {
        let whole = ServerConfig::HybridCluster(Box::new(config.clone()), settings.clone());
        Self::new(move |choices, platform, now| {
            hybrid_cluster::open(choices, platform, now, (config, settings), Box::new(state))
        })
        .founded_as(whole)
    }

    /// Makes a node with many hybrid groups lie, for demonstrations and tests.
    #[doc(hidden)]
    #[must_use]
    pub fn lying_in_all_groups(mut self, liar: Option<super::Liar>) -> Self {
        self.choices.cluster_liar = liar;
        self
    }

    /// Without a quorum the node answers clients that accept old states, and takes changes that the group
    /// merges later. For every kind of node but a council.
    #[must_use]
    pub fn mergeable(mut self) -> Self
    where
        S: Mergeable,
    {
        let single: Merge<S, P> = |platform, (data, config), replica, disks| {
            let (store, tasks, document) =
                divergence::open(platform, data).map_err(OpenError::Aside)?;
            disks.add_divergence(store);
            let config = paced(config, replica.raft().config().election_timeout);
            Ok(Box::new(Merger::new(replica.into(), config, (tasks, document), platform.random())))
        };
        self.choices.merge = Some((single, || Box::new(DocumentMerges)));
        self
    }

    /// [Records](crate::observer::recording) the inputs of the replica, if there is a recorder. For Raft nodes.
    #[must_use]
    pub fn record(mut self, recorder: impl Into<Option<Recorder>>) -> Self {
        self.choices.recorder = recorder.into();
        self
    }

    /// Makes a council's member lie, for demonstrations and tests.
    #[doc(hidden)]
    #[must_use]
    pub fn lying_in_council(mut self, rewriter: Option<council::PacketRewriter>) -> Self {
        self.choices.council_liar = rewriter;
        self
    }

    /// Makes a hybrid node lie, for demonstrations and tests.
    #[doc(hidden)]
    #[must_use]
    pub fn lying_in_hybrid(mut self, rewriter: Option<hybrid::PacketRewriter<S::Command>>) -> Self {
        self.choices.hybrid_liar = rewriter;
        self
    }

    /// Passes the lines about the council to this function, and not to the runtime.
    #[doc(hidden)]
    #[must_use]
    pub fn logging_to(mut self, logger: Logger) -> Self {
        self.choices.logger = Some(logger);
        self
    }

    /// As [`open`](Builder::open), with other disks and random numbers than those of the operating system.
    ///
    /// # Errors
    /// [`StartError`].
    pub fn open_on(self, platform: &P, now: Now) -> Result<(Server, Vec<Listener>), StartError> {
        let boot = S::MEASURES_TIME.then(|| Boot::of(platform, now)).flatten();
        let choices = Choices { boot, ..self.choices };
        match self.config {
            Some(config) => founding::open(&config, self.open, choices, platform, now),
            None => (self.open)(choices, platform, now),
        }
    }
}

impl<S: Service, P> Choices<S, P> {
    /// Refuses what only other kinds of node can do.
    fn check(&self, merges: bool, records: bool) -> Result<(), StartError> {
        let what = match (self.merge.is_some() && !merges, self.recorder.is_some() && !records) {
            _ if S::IS_DETACHED => crate::service::database::HAS_NO_STATE,
            (true, _) => "a council takes no changes without a quorum; leave out `mergeable`",
            (_, true) => {
                "only a node of a group that tolerates crashes can be recorded; leave out `record`"
            }
            _ if self.member.is_some() => NOT_JOINING,
            _ => return Ok(()),
        };
        Err(StartError::Unsupported(what))
    }
}

/// Opens a node, and tells its server how to do that again.
fn renewing<S: Service, P: Platform>(
    choices: Choices<S, P>,
    platform: &P,
    now: Now,
    mut open: Reopen<S, P>,
) -> Opened {
    let mut next = Choices {
        recorder: None,
        logger: None,
        council_liar: None,
        hybrid_liar: None,
        cluster_liar: None,
        accepted: hybrid::AllAccepted::new(),
        member: None,
        through: Vec::new(),
        known: choices.known.clone(),
        ..choices
    };
    let (mut server, listeners) = open(choices, platform, now)?;
    let platform = platform.clone();
    server.renewal.recover = Some(Box::new(move |now, leftover| {
        if let Some(left) = leftover.and_then(|it| it.downcast::<Inheritance<S>>().ok()) {
            (next.logger, next.hybrid_liar, next.accepted) =
                (left.logger, left.liar, left.accepted);
        }
        renewing(next, &platform, now, open).map(|it| it.0)
    }));
    Ok((server, listeners))
}

/// The parts that every server has.
fn io<P: Platform>(
    platform: &P,
    now: Now,
    identity: Option<&Identity>,
    ports: Vec<Port>,
    disks: Disks,
) -> Io {
    let platform = platform.clone();
    let links = Links::new(identity.cloned(), Arc::new(move |name| platform.resolve(name)));
    Io {
        now,
        outputs: Vec::new(),
        look_at: Instant::ORIGIN,
        connections: Connections::new(ports),
        links,
        disks,
        clock: ClockWatch::default(),
        commands: CommandLimit::HIGHEST,
    }
}

fn command_limit(setting: Option<usize>) -> Result<CommandLimit, StartError> {
    let what = "`max_command_bytes` is outside of its range; give one from 1024 to 1048576";
    CommandLimit::of(setting).ok_or(StartError::Unsupported(what))
}

fn server(
    node: Box<dyn Node>,
    io: Io,
    addresses: &[&String],
    contact: Contact,
    pulse: Option<Pulse>,
) -> Opened {
    let listener = |(place, address): (usize, &&String)| Listener {
        address: (*address).clone(),
        identity: contact.identity.clone(),
        last: ConnectionId::first(Some(place)),
    };
    let listeners = addresses.iter().enumerate().map(listener).collect();
    let pulse = pulse.map(|it| (it, Instant::ORIGIN));
    let (phase, renewal) = (Phase::Runs, Renewal::default());
    Ok((
        Server { node, io, phase, deferred: None, pulse, contact, renewal, learner: None },
        listeners,
    ))
}

const fn refuse_read_lease(settings: &Settings) -> Result<(), StartError> {
    match settings.read_lease_drift_ppm {
        Some(_) => Err(StartError::Unsupported(config::read_lease::NOT_AMONG_LIARS)),
        None => Ok(()),
    }
}

fn unusable(error: disk::Error) -> OpenError {
    OpenError::Folder(error.into())
}

fn hybrid<S: Service<Command: Codec>, P: Platform>(
    mut choices: Choices<S, P>,
    platform: &P,
    now: Now,
    (config, settings): (config::hybrid::Config, Settings),
    state: S,
) -> Opened {
    if let Some(member) = choices.member.take()
        && start::hybrid::newest_generation(platform, &config)
            .map_err(StartError::Hybrid)?
            .is_none()
    {
        let settings = config.complete(settings).map_err(StartError::Hybrid)?;
        return newcomer(choices, platform, now, (config, settings), member);
    }
    choices.check(true, false)?;
    refuse_read_lease(&settings)?;
    let settings = config.complete(settings).map_err(StartError::Hybrid)?;
    let commands = command_limit(settings.max_command_bytes)?;
    let mut config = if choices.merge.is_some() { config } else { config.without_merging() };
    config.keys.clone_from(&settings.keys);
    let clock = ClockWatch::open(platform, &config.council.data, choices.boot, now);
    let opened = start::hybrid::open_on(
        platform,
        &config,
        (settings.accept_copy, Outbox::Queue(Vec::new())),
        state,
        (now, &clock),
    );
    let start::hybrid::Opened {
        core: inner,
        store,
        book,
        council,
        config,
        generation,
        held_back,
        present,
    } = opened.map_err(StartError::Hybrid)?;
    let (data, group, identity) =
        (&config.node.node.data, GroupId::new(config.node.group.id), settings.identity.as_ref());
    let failed = |error| StartError::Hybrid(hybrid::StartError::Node(error));
    let (syncs, mut disks) = (
        store.syncs(),
        Disks::new(platform, &config.council.data, data).map_err(|it| failed(unusable(it)))?,
    );
    disks.add_log(store);
    disks.add_council(council.1);
    disks.prepare(platform, data, Options::default());
    let alone = choices.merge.map(|(merge, _)| {
        merge(platform, (data, settings.degraded), inner.group().replica(), &mut disks)
    });
    let core = Degradable { alone: alone.transpose().map_err(failed)?, inner };
    let contact = Contact {
        hybrid: Some(config.clone()),
        ..Contact::of(&book, &config.node.node, group, identity.cloned())
    };

    let members = Names(config.ids());
    let mut recovered = Recovered {
        config: &config,
        names: &members,
        driver: Driver::new(&config.node, core, book).with_syncs(syncs),
        council: council
            .0
            .with_rules_policy(settings.rules)
            .with_probe(config.council.data.clone()),
        lifecycle: Lifecycle::new(held_back, clock).in_generation(present),
        accepted: choices.accepted,
    };
    recovered.driver.probe();
    let served = ServedMember::start(now, recovered, None);
    let member = &served.member;

    // Each port has half of the files.
    let files = platform.connections();
    let ports = vec![
        Port::unsigned(Some(group), identity, files / 2),
        Port::signed(config.council.group, identity, files),
    ];
    let mut io = Io { clock, commands, ..io(platform, now, identity, ports, disks) };
    let secret = [(); 4].map(|()| platform.random());
    let port = Signed::new(&config.council, identity.cloned(), member.verifier(), secret);
    let links = SignedLinks::open(&mut io, &config.council, identity, member.signer());
    let log = CouncilLog {
        name: format!("node {}", config.node.node.id),
        members,
        logger: choices.logger,
    };
    let search = Search::beginning_at(&config, Some(generation), platform.random());
    let search = (config.clone(), search, Challenges::new(group, secret));
    let node = HybridNode::new(&io, served, (port, links, log), search, choices.hybrid_liar);
    server(
        Box::new(node),
        io,
        &[&config.node.node.listen, &config.council.listen],
        contact,
        settings.pulse.clone(),
    )
}

/// [`Builder::joining`] through any of these nodes. A single hybrid node then also joins a group that takes its slots from its files.
#[must_use]
pub fn joining_through<S: Service>(mut builder: Builder<S>, nodes: &[String]) -> Builder<S> {
    (builder.choices.member, builder.choices.through) = (nodes.first().cloned(), nodes.to_vec());
    builder
}

fn newcomer<S: Service<Command: Codec>, P: Platform>(
    choices: Choices<S, P>,
    platform: &P,
    now: Now,
    (config, settings): (config::hybrid::Config, Settings),
    member: String,
) -> Opened {
    choices.check(true, false)?;
    refuse_read_lease(&settings)?;
    let unclear = "`joining` needs the address of a member, as HOST:PORT";
    let member = config::address(&member).map_err(|_| StartError::Unsupported(unclear))?;
    let (data, group, identity) =
        (&config.council.data, GroupId::new(config.node.group.id), settings.identity.as_ref());
    let failed = |it| StartError::Hybrid(hybrid::StartError::Node(unusable(it)));
    let disks = Disks::new(platform, data, data).map_err(failed)?;
    let keys = start::hybrid::own_keys(platform, &config, &settings).map_err(StartError::Hybrid)?;
    let files = platform.connections();
    let ports = vec![
        Port::unsigned(Some(group), identity, files / 2),
        Port::signed(group, identity, files),
    ];
    let own_first = |it: &&config::Member| it.id != config.node.node.id;
    let mut nodes = Vec::from_iter(&config.node.members);
    nodes.sort_by_key(own_first);
    let mut nodes = Vec::from_iter(nodes.into_iter().map(|it| it.address.clone()));
    nodes.extend(Some(member.clone()).filter(|it| !nodes.contains(it)));
    let contact =
        Contact { hybrid: Some(config.clone()), ..Contact::new(nodes, group, identity.cloned()) };
    let search =
        Search::beginning_at(&config, None, 0).of_newcomer(member).by_file(choices.through);
    let left = Inheritance::<S> {
        logger: choices.logger,
        liar: choices.hybrid_liar,
        accepted: choices.accepted,
    };
    server(
        Box::new(Newcomer::new(now.mono, (config.clone(), keys), search, left)),
        io(platform, now, identity, ports, disks),
        &[&config.node.node.listen, &config.council.listen],
        contact,
        settings.pulse.clone(),
    )
}
