//! A node of a group that tolerates lying members. Raft orders its normal commands, and PBFT its critical ones.
//!
//! ```no_run
//! use quorate::lease::{Command, Name};
//! use quorate::time::Span;
//! use quorate_host::{quorate_host::config::hybrid::Config, lease::table, settings::Settings, signing::Keys};
//! use quorate_tokio::hybrid::Node;
//! use std::path::Path;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let file = Path::new("node.toml");
//! let config = Config::load(file)?.ok_or("the group has no `tolerates = \"byzantine\"`")?;
//! let log = Box::new(|line: &str| eprintln!("{line}"));
//! let node = Node::start(&config, Settings::load(file)?, table(), None, log).await?;
//!
//! let acquire = |scope: &str| -> Result<Command, Box<dyn std::error::Error>> {
//!     Ok(Command::Acquire { scope: Name::new(scope)?, holder: Name::new("ann")?, duration: Span::secs(10) })
//! };
//! // Clone the handles into every task that needs them.
//! let normal = node.handle();
//! println!("{:?}", normal.propose(acquire("door")?).await?);
//! // The key of a [[client]] in the configuration.
//! let critical = node.critical(Keys::open(Path::new("ann.key"))?)?;
//! println!("{:?}", critical.propose(acquire("safe")?).await?);
//!
//! node.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`Config`] shows the configuration file. Nodes on threads and nodes on tokio can form one group.
//!
//! One task steps the node and its member of the council. Two threads write to the disks: one the node's log, one that of
//! the council. Other threads check signatures. Each connection has a task. All queues are bounded, as for
//! [other nodes](crate), and each member and client has its own quota for packets that wait.

mod accept;
mod critical;
pub(crate) mod links;

pub use critical::CriticalHandle;
pub use quorate_host::config::hybrid::Config;
pub use quorate_host::group::hybrid::PacketRewriter;
pub use quorate_host::logging::Logger;
pub use quorate_host::start::council::StartError;

use crate::ask::Asker;
use crate::disk::Disk;
use crate::handle::Handle;
use crate::node::{ROOM, WITHIN, addresses, outcome};
use crate::task::boxed;
use links::{Greet, Owner};
use quorate::codec::Codec;
use quorate::group::Mergeable;
use quorate::id::GroupId;
use quorate::time::Span;
use quorate_host::client::session::Failure;
use quorate_host::clock::Clock;
use quorate_host::config::settings::Settings;
use quorate_host::connections::ConnectionTable;
use quorate_host::council::runtime::{self, Access, checking};
use quorate_host::group::degraded::DegradedCore;
use quorate_host::group::hybrid::{self, GroupCore, GroupHolder, Rules, Search};
use quorate_host::group::raft::driver;
use quorate_host::group::{Stopped, council};
use quorate_host::hybrid::{Channels, Event, EventLoop};
use quorate_host::server::ServerContext;
use quorate_host::service::Service;
use quorate_host::signing::Keys;
use quorate_host::start::hybrid::{Opened, open_with};
use quorate_host::storage::council::Done;
use quorate_host::storage::divergence::Aside;
use quorate_host::storage::store::{self, DiskFailed, OpenError};
use quorate_host::tls::Identity;
use quorate_host::work::{self, AT_ONCE, EVENTS};
use quorate_host::writing;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::select;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, sleep_until};

/// How long to wait between two questions whether this node has missed a change of the members.
const BETWEEN_QUESTIONS: Duration = Duration::from_secs(5);
/// How many lines for the log may wait.
const LINES: usize = 64;
/// How many tasks may wait for the council's disk before the node takes no new events.
const DECISIONS: usize = 256;

/// The timeout for commands of a node's own critical handle. It is long enough for several changes of PBFT's primary,
/// each of which may take twice as long as the one before.
const CRITICAL_WITHIN: Duration = Duration::from_secs(30);

/// A running node. Dropping it shuts the node down in the background.
#[derive(Debug)]
pub struct Node<S: Service> {
    address: SocketAddr,
    handle: Handle<S>,
    config: Config,
    identity: Option<Identity>,
    /// How the node has ended. None while it runs.
    ended: watch::Receiver<Option<Result<(), Stopped>>>,
    /// Dropping this asks the node to stop.
    stay: oneshot::Sender<()>,
}

impl<S: Service<Command: Codec>> Node<S> {
    /// Starts a node from its data folder. If that contains only a key, the node begins there. The logger takes lines about
    /// the other members and the council. A rewriter makes a lying member, for demonstrations and tests.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn start(
        config: &Config,
        settings: Settings,
        state: S,
        rewriter: Option<PacketRewriter<S::Command>>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        let settings = config.complete(settings).map_err(StartError::Hybrid)?;
        let config = config.clone().without_merging();
        Self::start_core(&config, settings, state, rewriter, logger, |core, _| Ok(core)).await
    }

    /// Starts a node as [`start`](Self::start) does. Without a quorum it answers requests that
    /// [accept](Handle::propose_anyway) old states, and takes changes that the group merges later.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub async fn start_mergeable(
        config: &Config,
        settings: Settings,
        state: S,
        rewriter: Option<PacketRewriter<S::Command>>,
        logger: Logger,
    ) -> Result<Self, StartError>
    where
        S: Mergeable,
    {
        let settings = config.complete(settings).map_err(StartError::Hybrid)?;
        let degraded = settings.degraded;
        Self::start_core(config, settings, state, rewriter, logger, |core, wake| {
            let opened = Aside::open(&config.node.node.data, wake).map_err(OpenError::Aside)?;
            Ok(DegradedCore::new(core, degraded, opened))
        })
        .await
    }

    /// Starts a node whose machine `make` makes of the group, and of a function that makes the event loop take a turn.
    async fn start_core<M: GroupHolder<S> + 'static>(
        config: &Config,
        settings: Settings,
        state: S,
        rewriter: Option<PacketRewriter<S::Command>>,
        logger: Logger,
        make: impl FnOnce(GroupCore<S>, Box<dyn Fn() + Send>) -> Result<M, OpenError>,
    ) -> Result<Self, StartError> {
        let (clock, opened_with) = (Clock::default(), config.clone());
        let Settings { identity, rules, pulse, .. } = settings.clone();
        let opening =
            spawn_blocking(move || open_with(&opened_with, &settings, state, clock.now()));
        let opened = opening.await.map_err(|error| StartError::Threads(error.into()))?;
        let Opened { core, store, book, council, config, generation, .. } =
            opened.map_err(StartError::Hybrid)?;
        let (council, council_store) = (council.0.with_rules_policy(rules), council.1);
        let (listener, address) = listen(&config.node.node.listen).await?;
        let (council_listener, _) = listen(&config.council.listen).await?;
        let nodes = addresses(&book);
        let group = GroupId::new(config.node.group.id);
        let handle = Handle::secured(&nodes, group, WITHIN, identity.clone());
        let handle =
            handle.map_err(|error| StartError::Threads(io::Error::other(error.to_string())))?;

        let syncs = store.syncs();
        let disk = Disk::start("disk", AT_ONCE, move |ends| {
            let (take, mut report) = ends.split();
            writing::run(store, take, |done| report(work::Event::of_disk(done)));
        });
        let council_disk = Disk::start("council disk", AT_ONCE, move |ends| {
            let (take, report) = ends.split();
            runtime::write(council_store, take, report);
        });
        let disks = Disks {
            node: disk.map_err(StartError::Threads)?,
            council: council_disk.map_err(StartError::Threads)?,
        };
        let (requests, normal) = mpsc::channel(EVENTS);
        let (events, packets) = mpsc::channel(EVENTS);
        let (log, lines) = mpsc::channel(LINES);
        let waking = events.clone();
        let wake = Box::new(move || {
            // If the queue is full, the event loop takes a turn anyway.
            let tick = Event::Node(work::Event::Driver(driver::Event::Tick));
            let _ = waking.try_send(tick);
        });
        let core = make(core, wake);
        let core = core.map_err(|error| StartError::Hybrid(hybrid::StartError::Node(error)))?;
        let checked = events.clone();
        let checking = checking::<Rules<S>>(&config.council, council.verifier(), move |valid| {
            for (from, heard, reservation) in valid {
                let _ = checked.blocking_send(Event::Heard(from, heard, reservation));
            }
        });
        let checking = checking.map_err(StartError::Threads)?;
        let server = ServerContext {
            door: Arc::new(ConnectionTable::beside_council()),
            ..ServerContext::new(group, book.clone())
        };
        let asker = Asker::new(identity.clone());
        let searching = search(config.clone(), asker, generation, events.clone());
        let searching = JoinSet::from_iter([searching]);
        let (stay, asked) = oneshot::channel();
        let (ending, accepted) = oneshot::channel();
        let shared = crate::accept::Shared {
            server: server.clone(),
            identity: identity.clone(),
            events: requests,
        };
        let accepting =
            tokio::spawn(boxed(crate::accept::run(Arc::new(shared), listener, accepted)));
        let (council_ending, accepted) = oneshot::channel();
        let access = Access::new(&config.council, council.verifier());
        let shared = accept::Shared::new(access, identity.clone(), events, log.clone());
        let council_accepting =
            tokio::spawn(boxed(accept::run(shared, council_listener, accepted)));

        let signer = council.signer();
        let greet: Greet = Arc::new(move |to, nonce| signer.hello(to, nonce));
        let others = config.council.machine(0).members.without(config.council.me);
        let (links, sending) =
            links::start(&config.council, identity.as_ref(), others, &greet, &Owner::Member(log));
        let channels = Channels {
            node_disk: disks.node.tasks(),
            council_disk: disks.council.tasks(),
            links,
            checking,
            server,
        };
        let member = EventLoop::new(&config, (core, book), council, channels, rewriter, logger)
            .with_syncs(syncs)
            .with_pulse(pulse);
        let running =
            Running { normal, packets, lines, member, _sending: sending, _searching: searching };
        let (end, ended) = watch::channel(None);
        tokio::spawn(boxed(async move {
            let (outcome, disks) = running.run(clock, disks, asked).await;
            drop((ending, council_ending)); // All replies are in the queues of their connections by now.
            let _ = (accepting.await, council_accepting.await);
            disks.node.end().await;
            disks.council.end().await;
            end.send_replace(Some(outcome));
        }));
        Ok(Self { address, handle, config, identity, ended, stay })
    }

    /// The address on which the node listens for clients of normal commands.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// A handle for normal commands and reads. It sends a request to this node first.
    #[must_use]
    pub fn handle(&self) -> Handle<S> {
        self.handle.clone()
    }

    /// A handle for critical commands of the client whose keys these are. Call this on a tokio runtime.
    ///
    /// # Errors
    /// As [`CriticalHandle::new`].
    pub fn critical(&self, keys: Keys) -> Result<CriticalHandle<S>, Failure> {
        CriticalHandle::secured(&self.config, self.identity.as_ref(), keys, CRITICAL_WITHIN)
    }

    /// Waits until the node ends by itself.
    ///
    /// # Errors
    /// [`Stopped`] if the node ended because of an error, such as a failed disk.
    pub async fn ended(&self) -> Result<(), Stopped> {
        outcome(self.ended.clone()).await
    }

    /// Stops the node. A leader first hands leadership over, for which it takes four election timeouts at most.
    /// Pending writes are completed, and clients of normal commands get the replies that wait. Then the ports and the data
    /// folder are free.
    ///
    /// # Errors
    /// [`Stopped`] if the node had already ended because of an error.
    pub async fn shutdown(self) -> Result<(), Stopped> {
        let Self { ended, stay, .. } = self;
        drop(stay);
        outcome(ended).await
    }
}

async fn listen(address: &str) -> Result<(TcpListener, SocketAddr), StartError> {
    let failed = |error| StartError::Listen(address.to_owned(), error);
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok((listener, address))
}

/// The threads that write.
struct Disks<S: Service> {
    node: Disk<store::Task, work::Event<S>>,
    council: Disk<quorate_host::storage::council::Task, Result<Done, DiskFailed>>,
}

/// The member with its queues. The fields are dropped in this order, also when the runtime shuts down: the member waits
/// for the threads that check signatures, and these end when their events are refused.
struct Running<S: Service<Command: Codec>, M> {
    /// From clients of normal commands.
    normal: mpsc::Receiver<work::Event<S>>,
    /// From other members and clients of critical commands.
    packets: mpsc::Receiver<Event<S>>,
    lines: mpsc::Receiver<String>,
    member: EventLoop<S, M>,
    /// The tasks that send to other members, which end when this is dropped.
    _sending: JoinSet<()>,
    /// The task that searches for a change of the members.
    _searching: JoinSet<()>,
}

/// Asks the other nodes from time to time whether this node has missed a change of the members.
async fn search<S: Service<Command: Codec>>(
    config: Config,
    asker: Asker,
    generation: u32,
    events: mpsc::Sender<Event<S>>,
) {
    let mut search = Search::new(&config, Some(generation));
    let group = GroupId::new(config.node.group.id);
    loop {
        if !search.is_fetching() {
            sleep(BETWEEN_QUESTIONS).await;
        }
        let (address, number) = search.next();
        let answer = asker.answer(address, group, WITHIN, number).await;
        if let Some(found) = search.hear::<S>(&config, answer) {
            return drop(events.send(Event::Found(Box::new(found))).await);
        }
    }
}

impl<S: Service<Command: Codec>, M: GroupHolder<S> + 'static> Running<S, M> {
    async fn run(
        mut self,
        clock: Clock,
        mut disks: Disks<S>,
        asked: oneshot::Receiver<()>,
    ) -> (Result<(), Stopped>, Disks<S>) {
        let outcome = self.turn_until_end(clock, &mut disks, asked).await;
        let _ = spawn_blocking(move || drop(self)).await;
        (outcome, disks)
    }

    /// Handles events and deadlines until the node has stopped.
    async fn turn_until_end(
        &mut self,
        clock: Clock,
        disks: &mut Disks<S>,
        mut asked: oneshot::Receiver<()>,
    ) -> Result<(), Stopped> {
        let (mut batch, mut is_asked) = (Vec::new(), false);
        self.member.wake(clock)?;
        loop {
            let far = clock.now().mono.after(Span::secs(60));
            let until = clock.at(self.member.deadline().unwrap_or(far));
            let may_take = disks.node.room() >= ROOM && disks.council.waiting() < DECISIONS;
            select! {
                biased;
                _ = &mut asked, if !is_asked => {
                    is_asked = true;
                    batch.push(Event::Node(work::Event::Stop));
                }
                Some(done) = disks.node.done.recv() => batch.push(Event::Node(done)),
                Some(done) = disks.council.done.recv() => batch.push(Event::Disk(done)),
                Some(line) = self.lines.recv() => batch.push(Event::Note(line)),
                Some(event) = self.packets.recv(), if may_take => batch.push(event),
                Some(event) = self.normal.recv(), if may_take => batch.push(Event::Node(event)),
                () = sleep_until(until.into()) => {}
            }
            let done = std::iter::from_fn(|| disks.node.done.try_recv().ok());
            batch.extend(done.take(AT_ONCE).map(Event::Node));
            let done = std::iter::from_fn(|| disks.council.done.try_recv().ok());
            batch.extend(done.take(AT_ONCE).map(Event::Disk));
            let most = if may_take { AT_ONCE } else { 0 };
            batch.extend(std::iter::from_fn(|| self.packets.try_recv().ok()).take(most));
            let events = std::iter::from_fn(|| self.normal.try_recv().ok());
            batch.extend(events.take(most).map(Event::Node));
            if !self.member.turn(clock, batch.drain(..))? {
                return Ok(());
            }
        }
    }
}
