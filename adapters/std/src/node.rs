//! A node: starts the threads and the event loop.

use crate::accept::{self, Shared};
use crate::clients::{Mailbox, Serving};
use crate::link;
use crate::listening;
use crate::outlet::outlet;
use crate::turns::{Next, Turns};
use quorate::group::Mergeable;
use quorate::replica::Replica;
use quorate_host::client::links::Put;
use quorate_host::clock::Clock;
use quorate_host::config::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::degraded::DegradedCore;
use quorate_host::group::raft::driver::{self, Core, Driver};
use quorate_host::group::raft::record::Ends;
use quorate_host::logging::tell;
use quorate_host::observer::recording::file::recorder;
use quorate_host::server::ServerContext;
use quorate_host::service::Service;
use quorate_host::storage::divergence::Aside;
use quorate_host::storage::store::{self, OpenError};
use quorate_host::tls::Identity;
use quorate_host::work::{Event, FRAMES, Link, Wires, Work};
use quorate_host::writing::{self, Take};
use std::fmt;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, channel};
use std::thread::{self, JoinHandle};

pub use quorate_host::group::Stopped;
pub use quorate_host::start::StartError;

/// A running node.
#[derive(Debug)]
pub struct Node {
    address: SocketAddr,
    stop: Stop,
    stepping: JoinHandle<Result<(), Stopped>>,
}

/// Asks a node to stop.
#[derive(Clone)]
pub struct Stop(Arc<dyn Fn() + Send + Sync>);

impl fmt::Debug for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Stop")
    }
}

impl Stop {
    pub(crate) fn new(stop: impl Fn() + Send + Sync + 'static) -> Self {
        Self(Arc::new(stop))
    }

    /// Asks the node to stop, as [`Node::stop`] does.
    pub fn stop(&self) {
        (self.0)();
    }
}

impl Node {
    /// Starts a node from its data folder. If the folder is empty, the node begins there. If `config` was read from a file with
    /// `[tls]`, the node has that certificate.
    ///
    /// # Errors
    /// [`StartError`]. Then nothing on the disk was changed, and no thread is running.
    pub fn start<S: Service>(config: &Config, state: S) -> Result<Self, StartError> {
        Self::start_recorded(config, state, None)
    }

    /// Starts a node as [`start`](Node::start) does, and records its inputs in `file`, if there is one. If
    /// the file cannot be written, the node prints one line to standard error and works without a recording.
    /// An existing recording is renamed to `FILE.old`. See [`recording`](quorate_host::observer::recording).
    ///
    /// # Errors
    /// As [`start`](Node::start).
    pub fn start_recorded<S: Service>(
        config: &Config,
        state: S,
        file: Option<&Path>,
    ) -> Result<Self, StartError> {
        Self::start_with(config, &Settings::default(), state, file)
    }

    /// Starts a node as [`start_recorded`](Node::start_recorded) does, with all settings of its file. Those for a group without
    /// a quorum have no effect here, and the log says so.
    ///
    /// # Errors
    /// As [`start`](Node::start).
    pub fn start_with<S: Service>(
        config: &Config,
        settings: &Settings,
        state: S,
        file: Option<&Path>,
    ) -> Result<Self, StartError> {
        let settings = settings.clone().complete(config).map_err(StartError::Settings)?;
        let settings = settings.without_merging(config);
        Self::start_core(config, &settings, state, file, |replica, _| Ok(replica))
    }

    /// Starts a node as [`start_with`](Node::start_with) does. Without a quorum it answers clients that
    /// [accept](quorate_host::wire::degraded) old states, and takes changes that the group merges later.
    ///
    /// # Errors
    /// As [`start`](Node::start).
    pub fn start_mergeable<S: Service + Mergeable>(
        config: &Config,
        settings: Settings,
        state: S,
        file: Option<&Path>,
    ) -> Result<Self, StartError> {
        let settings = settings.complete(config).map_err(StartError::Settings)?;
        let degraded = settings.degraded;
        Self::start_core(config, &settings, state, file, |replica, wake| {
            let opened = Aside::open(&config.node.data, wake).map_err(OpenError::Aside)?;
            Ok(DegradedCore::new(replica, degraded, opened))
        })
    }

    /// Starts a node whose machine `core` makes of the replica, and of a function that makes the event loop take a turn.
    fn start_core<S: Service, M: Core<S> + 'static>(
        config: &Config,
        settings: &Settings,
        state: S,
        file: Option<&Path>,
        core: impl FnOnce(Replica<S>, Box<dyn Fn() + Send>) -> Result<M, OpenError>,
    ) -> Result<Self, StartError> {
        let (clock, identity) = (Clock::default(), settings.identity.clone());
        let mut recorder = file.map(recorder);
        let opened = store::open_with(config, settings, state, clock.now(), recorder.as_mut());
        let (replica, store) = opened.map_err(StartError::Open)?;
        let listen = |error| StartError::Listen { address: config.node.listen.clone(), error };
        let (listener, closer) = listening::listen(&config.node.listen).map_err(listen)?;
        let address = listener.address().map_err(listen)?;

        let events = Arc::new(Turns::new());
        let (tasks, waiting) = channel();
        let (book, syncs) = (store.book().clone(), store.syncs());
        let server = ServerContext::of_node(config, &replica, book.clone());
        let waking = events.clone();
        let wake = Box::new(move || waking.nudge(Event::Driver(driver::Event::Tick)));
        let core = core(replica, wake).map_err(StartError::Open)?;
        let disk_events = events.clone();
        let writing = spawn("disk", move || {
            let take = |how| match how {
                Take::Wait => waiting.recv().ok(),
                Take::Look => waiting.try_recv().ok(),
            };
            writing::run(store, take, |done| {
                disk_events.bring([Event::of_disk(done)]);
            });
        })?;
        let connections = Arc::clone(&server.door);
        let (linking, context, shown) = (events.clone(), server.clone(), identity.clone());
        let wires = Wires {
            tasks: Box::new(move |task| tasks.send(task).is_ok()),
            link: Box::new(move |ends| link(ends, context.clone(), shown.clone(), linking.clone())),
            house: server.clone(),
        };
        let clients = Serving::start::<S>(server.group, Arc::clone(&connections), events.clone());
        let clients = clients.map_err(StartError::Threads)?;
        let mailbox = clients.mailbox();
        let shared =
            Shared { server, identity, events: events.clone(), mailbox: Arc::clone(&mailbox) };
        let accepting = spawn("accept", move || accept::run(shared, &listener))?;
        let (stopping, turns) = (events.clone(), events.clone());
        let stop = Stop::new(move || stopping.post(Event::Stop));
        let driver = Driver::new(config, core, book).recorded_by(recorder).with_syncs(syncs);
        let driver = driver.with_settings(settings).reading_short_form();
        let mut work = Work::new(driver, wires);
        let all = Arc::clone(&connections);
        let stepping = spawn("step", move || {
            let ended = turns.run(move |events| turn(&mut work, clock, events, &mailbox));
            all.close();
            drop(closer);
            clients.end();
            let _ = (accepting.join(), writing.join());
            ended
        });
        let stepping = stepping.inspect_err(|_| {
            let _ = events.close();
            connections.close();
        })?;
        Ok(Self { address, stop, stepping })
    }

    /// The address on which the node listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Asks the node to stop. [`wait`](Node::wait) returns when it has stopped. A leader first hands
    /// leadership over, for which it takes four election timeouts at most.
    pub fn stop(&self) {
        self.stop.stop();
    }

    /// A handle that can stop the node while another thread is in [`wait`](Node::wait).
    #[must_use]
    pub fn stopper(&self) -> Stop {
        self.stop.clone()
    }

    /// Waits until the node has stopped. Then its port and its data folder are free.
    ///
    /// # Errors
    /// [`Stopped`] if the node stopped because of an error, such as a failed disk.
    pub fn wait(self) -> Result<(), Stopped> {
        self.stepping.join().unwrap_or_else(|_| Err(Stopped("the node has panicked".to_owned())))
    }
}

pub(crate) fn spawn<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<JoinHandle<T>, StartError> {
    thread::Builder::new().name(name.to_owned()).spawn(boxed(work)).map_err(StartError::Threads)
}

/// The work of a thread as a trait object, so that the code that starts a thread is not compiled for each closure.
pub(crate) fn boxed<T>(work: impl FnOnce() -> T + Send + 'static) -> Box<dyn FnOnce() -> T + Send> {
    Box::new(work)
}

/// A function that puts values into a channel without waiting, and returns false if the channel is full.
pub(crate) fn put<T: Send + 'static>(to: SyncSender<T>) -> Put<T> {
    Box::new(move |value| to.try_send(value).is_ok())
}

/// Starts the thread that sends to another member.
fn link<S: Service>(
    ends: Ends,
    server: ServerContext,
    identity: Option<Identity>,
    events: Arc<Turns<Event<S>>>,
) -> Option<Link> {
    let (frames, outgoing) = outlet::<Arc<[u8]>>(FRAMES, |frame| frame);
    let (to, gone) = (ends.to, move |why| events.post(Event::Gone(why)));
    match spawn("link", move || link::run(&server, identity.as_ref(), &ends, &outgoing, gone)) {
        Ok(_) => Some(Box::new(move |frame| frames.send(frame))),
        Err(error) => {
            tell(format_args!("node {to}: {error}"));
            None
        }
    }
}

/// Handles events, and the deadline if it has passed.
fn turn<S: Service, M: Core<S>>(
    work: &mut Work<S, M>,
    clock: Clock,
    events: &mut Vec<Event<S>>,
    mailbox: &Mailbox,
) -> Next {
    let goes_on = work.turn(clock.now(), events.drain(..));
    mailbox.ring();
    match goes_on {
        Ok(true) => Next::Continue(work.deadline().map(|at| clock.at(at))),
        ended => Next::Break(ended.map(drop)),
    }
}
