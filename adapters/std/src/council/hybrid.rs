//! A node of a group that tolerates lying members, on std threads: it adds sockets, timers and threads to
//! `quorate_host::group::hybrid`.
//!
//! One thread steps the node and its member of the council. Two write: one the node's log, one that of the council. The
//! members connect as those of a council do, with one connection in each direction. Clients of normal commands connect to
//! the node's own address, as in every group.

use super::links::{self, Links};
use super::net::{Inbox, Server};
use super::{Logger, StartError, spawn, take_from};
use crate::accept::{self, Shared};
use crate::ask::Asker;
use crate::clients::{Mailbox, Serving};
use crate::listening;
use crate::node::Stop;
use quorate::codec::Codec;
use quorate::group::Mergeable;
use quorate::id::{ClientId, GroupId, Slot};
use quorate_host::client::links::{Reservation, SendQueue};
use quorate_host::clock::Clock;
use quorate_host::config::hybrid::Config;
use quorate_host::config::settings::Settings;
use quorate_host::connections::ConnectionTable;
use quorate_host::council::runtime::{self, checking};
use quorate_host::group::Stopped;
use quorate_host::group::degraded::DegradedCore;
use quorate_host::group::hybrid::{self, GroupCore, GroupHolder, Packet, Rules, Search};
use quorate_host::group::raft::driver;
use quorate_host::hybrid::{Channels, Event, EventLoop};
use quorate_host::server::ServerContext;
use quorate_host::service::Service;
use quorate_host::signing::Request;
use quorate_host::start::hybrid::{Opened, open_with};
use quorate_host::storage::divergence::Aside;
use quorate_host::storage::store::OpenError;
use quorate_host::wire::frame::Kind;
use quorate_host::work::{self, AT_ONCE, EVENTS};
use quorate_host::writing;
use std::fmt;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, channel, sync_channel};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

pub use quorate_host::group::hybrid::PacketRewriter;

/// How long to wait between two questions whether this node has missed a change of the members.
const BETWEEN_QUESTIONS: Duration = Duration::from_secs(5);
/// How long to wait for an answer.
const WITHIN: Duration = Duration::from_secs(2);

/// Puts events into the queue of the thread that steps the node.
struct Events<S: Service<Command: Codec>>(SyncSender<Event<S>>);

impl<S: Service<Command: Codec>> Clone for Events<S> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<S: Service<Command: Codec>> accept::Events<S> for Events<S> {
    fn put(&self, events: impl IntoIterator<Item = work::Event<S>>) -> bool {
        events.into_iter().all(|event| self.0.send(Event::Node(event)).is_ok())
    }
}

impl<S: Service<Command: Codec>> Inbox for Events<S> {
    type Packet = Packet<S::Command>;

    fn packet(&self, from: Slot, packet: Self::Packet, reservation: Reservation) -> bool {
        self.0.send(Event::Packet(from, packet, reservation)).is_ok()
    }

    fn requests(&self, requests: Vec<(Request, Reservation)>) -> bool {
        requests.into_iter().all(|(it, reservation)| {
            self.0.send(Event::Request(it.client, it, reservation)).is_ok()
        })
    }

    fn opened(&self, connection: u64, client: ClientId, replies: SendQueue) -> bool {
        self.0.send(Event::Opened(connection, client, replies)).is_ok()
    }

    fn closed(&self, connection: u64) {
        let _ = self.0.send(Event::Closed(connection));
    }

    fn note(&self, line: String) {
        let _ = self.0.send(Event::Note(line));
    }
}

/// A running node.
pub struct Node {
    address: SocketAddr,
    stop: Stop,
    stepping: JoinHandle<Result<(), Stopped>>,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Node({})", self.address)
    }
}

impl Node {
    /// Starts a node from its data folder. If that contains only a key, the node begins there.
    ///
    /// # Errors
    /// [`StartError`]. Then no thread is running.
    pub fn start<S: Service<Command: Codec>>(
        config: &Config,
        settings: Settings,
        state: S,
        rewriter: Option<PacketRewriter<S::Command>>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        let settings = config.complete(settings).map_err(StartError::Hybrid)?;
        let config = config.clone().without_merging();
        Self::start_core(&config, settings, state, rewriter, logger, |core, _| Ok(core))
    }

    /// Starts a node as [`start`](Self::start) does. Without a quorum it answers clients that
    /// [accept](quorate_host::wire::degraded) old states, and takes changes that the group merges later.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub fn start_mergeable<S: Service<Command: Codec> + Mergeable>(
        config: &Config,
        settings: Settings,
        state: S,
        rewriter: Option<PacketRewriter<S::Command>>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        let settings = config.complete(settings).map_err(StartError::Hybrid)?;
        let degraded = settings.degraded;
        Self::start_core(config, settings, state, rewriter, logger, |core, wake| {
            let opened = Aside::open(&config.node.node.data, wake).map_err(OpenError::Aside)?;
            Ok(DegradedCore::new(core, degraded, opened))
        })
    }

    /// Starts a node whose machine `core` makes of the group, and of a function that makes the event loop take a turn.
    fn start_core<S: Service<Command: Codec>, M: GroupHolder<S> + 'static>(
        config: &Config,
        settings: Settings,
        state: S,
        rewriter: Option<PacketRewriter<S::Command>>,
        logger: Logger,
        make: impl FnOnce(GroupCore<S>, Box<dyn Fn() + Send>) -> Result<M, OpenError>,
    ) -> Result<Self, StartError> {
        let clock = Clock::default();
        let Opened { core, store, book, council, config, generation, .. } =
            open_with(config, &settings, state, clock.now()).map_err(StartError::Hybrid)?;
        let Settings { identity, rules, pulse, .. } = settings;
        let config = &config;
        let (council, council_store) = (council.0.with_rules_policy(rules), council.1);
        let listen = &config.node.node.listen;
        let failed = |error| StartError::Listen(listen.clone(), error);
        let (listener, closer) = listening::listen(listen).map_err(failed)?;
        let address = listener.address().map_err(failed)?;
        let (events, inbox) = sync_channel(EVENTS);
        let events = Events(events);
        let waking = events.clone();
        let wake = Box::new(move || {
            // If the queue is full, the event loop takes a turn anyway.
            let tick = Event::Node(work::Event::Driver(driver::Event::Tick));
            let _ = waking.0.try_send(tick);
        });
        let core = make(core, wake);
        let core = core.map_err(|error| StartError::Hybrid(hybrid::StartError::Node(error)))?;
        let server = Server::start(&config.council, identity.clone(), council.verifier(), &events)?;
        // Declared after the server, so that an early return drops the inbox first. The server waits for its threads.
        let inbox = inbox;

        let syncs = store.syncs();
        let (node_tasks, waiting) = channel();
        let told = events.clone();
        let writing = spawn("disk", move || {
            writing::run(store, take_from(waiting), |done| {
                let _ = told.0.send(Event::Node(work::Event::of_disk(done)));
            });
        })?;
        let (tasks, waiting) = channel();
        let told = events.clone();
        let deciding = spawn("council disk", move || {
            runtime::write(council_store, take_from(waiting), |done| {
                let _ = told.0.send(Event::Disk(done));
            });
        })?;

        let context = ServerContext {
            door: Arc::new(ConnectionTable::beside_council()),
            ..ServerContext::new(GroupId::new(config.node.group.id), book.clone())
        };
        let connections = Arc::clone(&context.door);
        let asker = Asker::new(identity.clone());
        let clients = Serving::start::<S>(context.group, Arc::clone(&connections), events.clone());
        let clients = clients.map_err(StartError::Threads)?;
        let mailbox = clients.mailbox();
        let shared = Shared {
            server: context.clone(),
            identity,
            events: events.clone(),
            mailbox: Arc::clone(&mailbox),
        };
        let accepting = spawn("accept clients", move || accept::run::<S, _>(shared, &listener))?;

        let checked = events.clone();
        let pool = checking::<Rules<S>>(&config.council, council.verifier(), move |valid| {
            for (from, heard, reservation) in valid {
                let _ = checked.0.send(Event::Heard(from, heard, reservation));
            }
        });
        let pool = pool.map_err(StartError::Threads)?;
        let signer = council.signer();
        let greet: links::Greet = Arc::new(move |to, nonce| signer.hello(to, nonce));
        let ignored: links::Opened = Arc::new(|_| {}); // The other member sends nothing on this connection.
        let notes = events.clone();
        let report: links::Report = Arc::new(move |line| notes.note(line));
        let others = config.council.machine(0).members.without(config.council.me);
        let Links { queues, threads } = Links::start(
            &config.council,
            asker.identity(),
            others,
            Kind::Member,
            &greet,
            &ignored,
            Some(&report),
        )?;

        let channels = Channels {
            node_disk: Box::new(move |task| node_tasks.send(task).is_ok()),
            council_disk: Box::new(move |task| tasks.send(task).is_ok()),
            links: queues,
            checking: pool,
            server: context,
        };
        let member = EventLoop::new(config, (core, book), council, channels, rewriter, logger)
            .with_syncs(syncs)
            .with_pulse(pulse);
        // Dropped in this order, also after a panic: the other threads end when their events are refused.
        let is_running = Arc::new(());
        search(config.clone(), asker, generation, events.clone(), Arc::downgrade(&is_running))?;
        let running = (inbox, member, threads, server, is_running);
        let stepping = spawn("step", move || {
            let mut running = running;
            let ended = run(&mut running.1, clock, &running.0, &mailbox);
            drop(running);
            connections.close();
            drop(closer);
            clients.end();
            let _ = (accepting.join(), writing.join(), deciding.join());
            ended
        })?;
        let stop = Stop::new(move || drop(events.0.send(Event::Node(work::Event::Stop))));
        Ok(Self { address, stop, stepping })
    }

    /// The address on which the node listens for clients of normal commands.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Asks the node to stop. [`wait`](Node::wait) returns when it has stopped.
    pub fn stop(&self) {
        self.stop.stop();
    }

    /// A handle that can stop the node while another thread is in [`wait`](Node::wait).
    #[must_use]
    pub fn stopper(&self) -> Stop {
        self.stop.clone()
    }

    /// Waits until the node has stopped.
    ///
    /// # Errors
    /// [`Stopped`] if the node stopped because of an error, such as a failed disk.
    pub fn wait(self) -> Result<(), Stopped> {
        self.stepping.join().unwrap_or_else(|_| Err(Stopped("the node has panicked".to_owned())))
    }
}

/// Starts a thread that asks the other nodes from time to time whether this node has missed a change of the members. It
/// ends some time after the node.
fn search<S: Service<Command: Codec>>(
    config: Config,
    asker: Asker,
    generation: u32,
    events: Events<S>,
    node: Weak<()>,
) -> Result<(), StartError> {
    let group = GroupId::new(config.node.group.id);
    let run = move || {
        let mut search = Search::new(&config, Some(generation));
        while node.strong_count() > 0 {
            if !search.is_fetching() {
                thread::sleep(BETWEEN_QUESTIONS);
            }
            let (address, number) = search.next();
            let answer = asker.answer(address, group, WITHIN, number).ok().flatten();
            if let Some(found) = search.hear::<S>(&config, answer) {
                return drop(events.0.send(Event::Found(Box::new(found))));
            }
        }
    };
    spawn("members", run).map(drop)
}

/// Handles events and deadlines until the node has stopped.
fn run<S: Service<Command: Codec>, M: GroupHolder<S>>(
    member: &mut EventLoop<S, M>,
    clock: Clock,
    inbox: &Receiver<Event<S>>,
    mailbox: &Mailbox,
) -> Result<(), Stopped> {
    member.wake(clock)?;
    loop {
        let wait = member.deadline().map(|at| at.since(clock.now().mono));
        let first = match inbox.recv_timeout(wait.map_or(Duration::from_secs(60), Duration::from)) {
            Ok(event) => Some(event),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        };
        let more = inbox.try_iter().take(AT_ONCE);
        let goes_on = member.turn(clock, first.into_iter().chain(more))?;
        mailbox.ring();
        if !goes_on {
            return Ok(());
        }
    }
}
