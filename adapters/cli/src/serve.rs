//! `quorate serve`: a node of any kind that keeps leases.

use crate::arguments::Runtime;
use crate::council::{State, asking::no_answer_from, hybrid_liar};
use crate::files::in_folder;
use crate::recover::{self, naming_folder};
use crate::running::{self, End};
use crate::supervised::Ended;
use crate::verdict::Failure;
use crate::{http, join, log, merge, signals};
use quorate::id::GroupId;
use quorate_host::__private::joining_through;
use quorate_host::clock::Pulse;
use quorate_host::config::settings::{self, Settings};
use quorate_host::config::{self, Config, ServerConfig};
use quorate_host::disk::folder::StateLimits;
use quorate_host::group::cluster::directory::DIRECTORY;
use quorate_host::group::{Stopped, cluster, hybrid};
use quorate_host::observer::recording::file::recorder;
use quorate_host::server::Builder;
use quorate_host::service::data::Beside;
use quorate_host::service::rules::Policy;
use quorate_host::service::{Service, lease};
use quorate_host::start::{StartError, hybrid::has_entered};
use quorate_host::storage::store::address_of;
use quorate_std::ask::Asker;
use std::fmt::Display;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// How long a new node waits for its own name, and the pause between two look-ups. Caches often keep a miss for 30 s.
const UNLISTED: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(500);

/// What the command line says.
#[derive(Clone, Copy)]
pub(crate) struct Flags<'a> {
    pub(crate) record: Option<&'a Path>,
    pub(crate) http: Option<&'a str>,
    pub(crate) join: &'a [String],
    pub(crate) timeout: Duration,
    pub(crate) runtime: Runtime,
    pub(crate) rules: Policy,
    pub(crate) accept_copy: bool,
    pub(crate) lie_after: Option<u32>,
}

/// Runs the node until it stops by itself or the process gets SIGTERM or SIGINT. After a signal, a leader
/// first hands leadership over. SIGKILL loses nothing either: what was acknowledged is on the disk.
pub(crate) fn run(file: &Path, flags: Flags<'_>) -> Result<(), Ended> {
    let mut node = Node::load(file, flags)?;
    // Ends when this function returns.
    let _http = node.answer_http()?;
    node.with_name(Node::prepare)?;
    let end = loop {
        let was_newcomer = node.is_newcomer();
        match node.with_name(Node::run_once)?.unwrap_or(Ok(End::Signal)) {
            Ok(end) => break end,
            Err(Stopped(why)) if was_newcomer && why == hybrid::MEMBERS_CHANGED => {
                log::info(format!(
                    "node {} is a member of group {}",
                    node.config.node.id, node.config.group.id
                ));
            }
            Err(stopped) => {
                log::info(node.why_again(&stopped).ok_or_else(|| Ended::logged(stopped))?)
            }
        }
        // The operator's word is for one start.
        node.settings.accept_copy = false;
    };
    let (id, group) = (node.config.node.id, node.config.group.id);
    let farewell = match (end, &node.kind) {
        (End::Late, _) => return Err(node.not_admitted().into()),
        (End::Signal, _) | (_, Kind::Hybrid(_) | Kind::HybridCluster(_)) => {
            log::info(format!("{} has ended", node.name()));
            return Ok(());
        }
        (End::Left, Kind::Raft) => format!("node {id} has left group {group} and stops"),
        (End::Left, Kind::Cluster(_)) => format!(
            "node {id} has left its cluster and stops; to join again, it needs an empty data folder and --join"
        ),
    };
    merge::after_leaving(file, node.settings.identity.as_ref());
    log::info(farewell);
    Ok(())
}

/// A node as its file and the command line describe it.
struct Node<'a> {
    config: Config,
    settings: Settings,
    kind: Kind,
    flags: Flags<'a>,
}

/// What only some nodes have in their file.
enum Kind {
    Raft,
    Hybrid(Box<config::hybrid::Config>),
    Cluster(Box<config::cluster::Config>),
    HybridCluster(Box<config::hybrid_cluster::Config>),
}

fn usage(error: impl Display) -> Failure {
    Failure::Usage(error.to_string())
}

impl<'a> Node<'a> {
    /// Reads the file, and refuses the flags that this kind of node cannot follow.
    fn load(file: &Path, flags: Flags<'a>) -> Result<Self, Failure> {
        let (config, mut settings) = settings::load(file).map_err(usage)?;
        (settings.rules, settings.accept_copy) = (flags.rules, flags.accept_copy);
        if flags.rules == Policy::Force && settings.state != StateLimits::default() {
            return Err(usage(
                "a group with `sessions` or `leases` in its configuration keeps rules 1, because of its boards; leave out --force-rules",
            ));
        }
        let kind = match ServerConfig::load(file).map_err(usage)? {
            ServerConfig::Cluster(it) => Kind::Cluster(Box::new(it)),
            ServerConfig::HybridCluster(it, _) => Kind::HybridCluster(it),
            ServerConfig::Hybrid(it, _) => Kind::Hybrid(it),
            _ => Kind::Raft,
        };
        match (&kind, flags.record) {
            (Kind::Raft, _) | (_, None) => Ok(Self { config, settings, kind, flags }),
            (Kind::Cluster(_) | Kind::HybridCluster(_), _) => {
                Err(usage("a node with [groups] cannot be recorded; leave out --record"))
            }
            (Kind::Hybrid(_), _) => Err(usage(
                "a node of a group with `tolerates = \"byzantine\"` cannot be recorded; leave out --record",
            )),
        }
    }

    fn name(&self) -> String {
        match self.kind {
            Kind::Cluster(_) | Kind::HybridCluster(_) => format!("node {}", self.config.node.id),
            _ => format!("node {} of group {}", self.config.node.id, self.config.group.id),
        }
    }

    fn answer_http(&mut self) -> Result<Option<http::Server>, Failure> {
        let Some(address) = self.flags.http else { return Ok(None) };
        let group = match self.kind {
            Kind::Cluster(_) | Kind::HybridCluster(_) => DIRECTORY,
            _ => GroupId::new(self.config.group.id),
        };
        let pulse = self.settings.pulse.insert(Pulse::default());
        http::start((&self.config, group), self.settings.identity.as_ref(), address, pulse)
            .map(Some)
    }

    /// Repeats a step of the start that lacks only the node's own name: a name server lists a container after it has started.
    /// `None` after a signal.
    fn with_name<T>(&self, step: fn(&Self) -> Result<T, Ended>) -> Result<Option<T>, Ended> {
        let node = &self.config.node;
        let name = node.advertise.as_ref().unwrap_or(&node.listen);
        let (unlisted, mut since) = (format!("cannot find {name}: "), None);
        loop {
            let ended = match step(self) {
                Ok(done) => return Ok(Some(done)),
                Err(ended) => ended,
            };
            if !matches!(&ended.failure, Failure::Usage(it) | Failure::Refused(it) if it.contains(&unlisted))
            {
                return Err(ended);
            }
            let since = since.get_or_insert_with(|| {
                log::info(format!(
                    "{} waits up to {UNLISTED:?} until the name server knows its address {name}",
                    self.name()
                ));
                Instant::now()
            });
            loop {
                thread::sleep(PAUSE);
                if signals::is_stopped() {
                    return Ok(None);
                } else if since.elapsed() > UNLISTED {
                    return Err(ended);
                } else if address_of(node).is_ok() {
                    break;
                }
            }
        }
    }

    /// Does what comes before the first start. Only a node of a single Raft group joins before it runs.
    fn prepare(&self) -> Result<(), Ended> {
        let (asker, Flags { join, timeout, .. }) =
            (Asker::new(self.settings.identity.clone()).patient(self.flags.timeout), self.flags);
        if matches!(self.kind, Kind::Raft) {
            if !join.is_empty() {
                join::join(&self.config, &asker, join, timeout)?;
            }
            recover::before_start(&self.config)?;
        }
        Ok(())
    }

    /// Starts the node, and waits until it ends.
    fn run_once(&self) -> Result<Result<End, Stopped>, Ended> {
        let settings = self.settings.clone();
        match &self.kind {
            Kind::Raft => {
                let state = Beside::new(lease::table_within(settings.state));
                let builder = Builder::raft(self.config.clone(), settings, state).mergeable();
                self.run_built(builder.record(self.flags.record.map(recorder)))
            }
            Kind::Hybrid(config) => {
                let state: State =
                    Beside::new(lease::custody(config.holders.iter().copied()).map_err(usage)?);
                let liar = self
                    .flags
                    .lie_after
                    .map(|after| hybrid_liar::start(config, after))
                    .transpose()?;
                let builder = Builder::hybrid(*config.clone(), settings, state)
                    .mergeable()
                    .lying_in_hybrid(liar);
                self.run_built(joining_through(builder, self.flags.join))
            }
            Kind::HybridCluster(config) => {
                let liar = self
                    .flags
                    .lie_after
                    .map(|after| hybrid_liar::in_all_groups(&config.directory, after))
                    .transpose()?;
                // The holders come from the log of each group.
                let state = || -> State {
                    Beside::new(lease::custody([]).expect("a table without holders is valid"))
                };
                let builder = Builder::hybrid_cluster(*config.clone(), settings, state)
                    .mergeable()
                    .lying_in_all_groups(liar);
                self.run_built(
                    self.flags.join.first().into_iter().fold(builder, |it, node| it.joining(node)),
                )
            }
            Kind::Cluster(config) => {
                let mut config = *config.clone();
                (config.rules, config.accept_copy) = (settings.rules, settings.accept_copy);
                (config.identity, config.pulse) = (settings.identity, settings.pulse);
                config.join = self.flags.join.to_vec();
                self.run_built(Builder::cluster(config, || Beside::new(lease::table())).mergeable())
            }
        }
    }

    fn run_built<S: Service>(&self, builder: Builder<S>) -> Result<Result<End, Stopped>, Ended> {
        let limit = self.is_newcomer().then_some(self.flags.timeout);
        let does = if limit.is_some() { "waits to become a member, at" } else { "listens on" };
        let started = |address, _| log::info(format!("{} {does} {address}", self.name()));
        running::run(builder, (self.flags.runtime, limit), started)
            .map_err(|error| Ended::by(&error, self.not_started(&error)))
    }

    /// Whether this is a node of a single hybrid group that is still to be added. If its folder cannot be read, its start says so.
    fn is_newcomer(&self) -> bool {
        let Kind::Hybrid(config) = &self.kind else { return false };
        !self.flags.join.is_empty() && has_entered(config).is_ok_and(|it| !it)
    }

    fn not_admitted(&self) -> Failure {
        let line = "this node is no member yet; add it with `quorate node add`, and start it again or with a longer --timeout";
        let asker = Asker::new(self.settings.identity.clone());
        no_answer_from(self.flags.join.iter(), GroupId::new(self.config.group.id), &asker, line)
    }

    fn not_started(&self, error: &StartError) -> Failure {
        let mut lines = vec![naming_folder(error, &self.config.node.data)];
        match (&self.kind, error) {
            (Kind::Hybrid(config), StartError::Hybrid(error)) => {
                let data = &config.council.data;
                return Failure::Refused(in_folder(error, data.parent().unwrap_or(data)));
            }
            (Kind::Hybrid(_) | Kind::HybridCluster(_), _) => {
                return Failure::Refused(error.to_string());
            }
            // The node was perhaps meant to be of another kind.
            (Kind::Raft, _) => lines.extend(self.settings.unused.iter().cloned()),
            (Kind::Cluster(_), _) => {}
        }
        let line = lines.join(". Also, ");
        if error.is_usage() { Failure::Usage(line) } else { Failure::Refused(line) }
    }

    /// The line for the log, if the node has stopped only to start again.
    fn why_again(&self, Stopped(why): &Stopped) -> Option<String> {
        match why.as_str() {
            hybrid::MEMBERS_CHANGED => Some(format!("node {}: the members of the group have changed", self.config.node.id)),
            cluster::HAS_MOVED if self.flags.join.is_empty() => Some(why.clone()),
            cluster::HAS_MOVED => {
                Some("the node starts again, because its cluster has admitted it, or because its data folder is in doubt".to_owned())
            }
            _ => None,
        }
    }
}
