//! A node: starts the tasks and runs the one that steps the replica.

use crate::accept::{self, Shared};
use crate::disk::{Disk, put};
use crate::handle::Handle;
use crate::link;
use crate::task::boxed;
use quorate::group::Mergeable;
use quorate::id::GroupId;
use quorate::replica::Replica;
use quorate_host::client::session::KnownGroup;
use quorate_host::clock::Clock;
use quorate_host::config::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::Stopped;
use quorate_host::group::degraded::DegradedCore;
use quorate_host::group::raft::driver::{self, Core, Driver};
use quorate_host::group::raft::record::Ends;
use quorate_host::observer::recording::Recorder;
use quorate_host::server::ServerContext;
use quorate_host::service::Service;
use quorate_host::start::StartError;
use quorate_host::storage::divergence::Aside;
use quorate_host::storage::store::{self, OpenError, Task};
use quorate_host::tls::Identity;
use quorate_host::wire::address_book::{Book, written};
use quorate_host::work::{AT_ONCE, EVENTS, Event, FRAMES, Link, Wires, Work};
use quorate_host::writing;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::select;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::spawn_blocking;
use tokio::time::sleep_until;

/// How many more tasks must fit into the disk's queue before the node takes new events. One batch of events
/// causes no more than that.
pub(crate) const ROOM: usize = 4 * AT_ONCE;
/// The timeout for requests of a node's own handle. It is long enough for several elections.
pub(crate) const WITHIN: Duration = Duration::from_secs(10);

/// A running node. Dropping it shuts the node down in the background.
#[derive(Debug)]
pub struct Node<S: Service> {
    address: SocketAddr,
    handle: Handle<S>,
    /// How the node has ended. None while it runs.
    ended: watch::Receiver<Option<Result<(), Stopped>>>,
    /// Dropping this asks the node to stop.
    stay: oneshot::Sender<()>,
}

impl<S: Service> Node<S> {
    /// Starts a node from its data folder. If the folder is empty, the node begins there. If `config` was read from a file with
    /// `[tls]`, the node has that certificate.
    ///
    /// # Errors
    /// [`StartError`]. Then nothing on the disk was changed.
    pub async fn start(config: &Config, state: S) -> Result<Self, StartError> {
        Self::start_recorded(config, state, None).await
    }

    /// Starts a node as [`start`](Node::start) does, and records its inputs, if there is a recorder. See
    /// [`recording`](quorate_host::observer::recording).
    ///
    /// # Errors
    /// As [`start`](Node::start).
    pub async fn start_recorded(
        config: &Config,
        state: S,
        recorder: Option<Recorder>,
    ) -> Result<Self, StartError> {
        Self::start_with(config, &Settings::default(), state, recorder).await
    }

    /// Starts a node as [`start_recorded`](Node::start_recorded) does, with all settings of its file. Those for a group without
    /// a quorum have no effect here, and the log says so.
    ///
    /// # Errors
    /// As [`start`](Node::start).
    pub async fn start_with(
        config: &Config,
        settings: &Settings,
        state: S,
        recorder: Option<Recorder>,
    ) -> Result<Self, StartError> {
        let settings = settings.clone().complete(config).map_err(StartError::Settings)?;
        let settings = settings.without_merging(config);
        Self::start_core(config, &settings, state, recorder, |replica, _| Ok(replica)).await
    }

    /// Starts a node as [`start_with`](Node::start_with) does. Without a quorum it answers requests that
    /// [accept](Handle::propose_anyway) old states, and takes changes that the group merges later.
    ///
    /// # Errors
    /// As [`start`](Node::start).
    pub async fn start_mergeable(
        config: &Config,
        settings: Settings,
        state: S,
        recorder: Option<Recorder>,
    ) -> Result<Self, StartError>
    where
        S: Mergeable,
    {
        let settings = settings.complete(config).map_err(StartError::Settings)?;
        let degraded = settings.degraded;
        Self::start_core(config, &settings, state, recorder, |replica, wake| {
            let opened = Aside::open(&config.node.data, wake).map_err(OpenError::Aside)?;
            Ok(DegradedCore::new(replica, degraded, opened))
        })
        .await
    }

    /// Starts a node whose machine `core` makes of the replica, and of a function that makes the event loop take a turn.
    async fn start_core<M: Core<S> + 'static>(
        config: &Config,
        settings: &Settings,
        state: S,
        mut recorder: Option<Recorder>,
        core: impl FnOnce(Replica<S>, Box<dyn Fn() + Send>) -> Result<M, OpenError>,
    ) -> Result<Self, StartError> {
        let identity = settings.identity.clone();
        let (clock, opened_with) = (Clock::default(), (config.clone(), settings.clone()));
        let opening = spawn_blocking(move || {
            let (config, settings) = &opened_with;
            let opened = store::open_with(config, settings, state, clock.now(), recorder.as_mut());
            opened.map(|(replica, store)| (replica, store, recorder))
        });
        let opened = opening.await.map_err(|error| StartError::Threads(error.into()))?;
        let (replica, store, recorder) = opened.map_err(StartError::Open)?;
        let listen = |error| StartError::Listen { address: config.node.listen.clone(), error };
        let listener = TcpListener::bind(&config.node.listen).await.map_err(listen)?;
        let address = listener.local_addr().map_err(listen)?;

        let (events, inbox) = mpsc::channel(EVENTS);
        let group = GroupId::new(config.group.id);
        let (book, syncs) = (store.book().clone(), store.syncs());
        let server = ServerContext::of_node(config, &replica, book.clone());
        let waking = events.clone();
        let wake = Box::new(move || {
            // If the queue is full, the event loop takes a turn anyway.
            let _ = waking.try_send(Event::Driver(driver::Event::Tick));
        });
        let core = core(replica, wake).map_err(StartError::Open)?;
        let nodes = addresses(&book);
        let disk = Disk::start("disk", AT_ONCE, move |ends| {
            let (take, mut report) = ends.split();
            writing::run(store, take, |done| report(Event::of_disk(done)));
        });
        let disk = disk.map_err(StartError::Threads)?;
        let (linking, context, shown) = (events.clone(), server.clone(), identity.clone());
        let wires = Wires {
            tasks: disk.tasks(),
            link: Box::new(move |ends| {
                Some(link(ends, context.clone(), shown.clone(), linking.clone()))
            }),
            house: server.clone(),
        };
        let (stay, asked) = oneshot::channel();
        let (ending, accepted) = oneshot::channel();
        let known = KnownGroup::of_node(&server);
        let shared = Arc::new(Shared { server, identity: identity.clone(), events });
        let accepting = tokio::spawn(boxed(accept::run(shared, listener, accepted)));
        let driver = Driver::new(config, core, book).recorded_by(recorder).with_syncs(syncs);
        let driver = driver.with_settings(settings).reading_short_form();
        let work = Work::new(driver, wires);
        let (end, ended) = watch::channel(None);
        tokio::spawn(boxed(async move {
            let (outcome, disk) = run(work, clock, inbox, disk, asked).await;
            drop(ending); // All replies are in the queues of their connections by now.
            let _ = accepting.await;
            disk.end().await;
            end.send_replace(Some(outcome));
        }));
        let handle = Handle::sharing(&nodes, group, WITHIN, identity, known);
        let handle = handle.map_err(|error| StartError::Threads(io::Error::other(error)))?;
        Ok(Self { address, handle, ended, stay })
    }

    /// The address on which the node listens.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// A handle for the node's group. It sends a request to this node first.
    #[must_use]
    pub fn handle(&self) -> Handle<S> {
        self.handle.clone()
    }

    /// Waits until the node ends by itself, because it has left its group.
    ///
    /// # Errors
    /// [`Stopped`] if the node ended because of an error, such as a failed disk.
    pub async fn ended(&self) -> Result<(), Stopped> {
        outcome(self.ended.clone()).await
    }

    /// Stops the node. A leader first hands leadership over, for which it takes four election timeouts at most.
    /// Pending writes are completed, and clients get the replies that wait. Then the port and the data folder
    /// are free.
    ///
    /// # Errors
    /// [`Stopped`] if the node had already ended because of an error.
    pub async fn shutdown(self) -> Result<(), Stopped> {
        let Self { ended, stay, .. } = self;
        drop(stay);
        outcome(ended).await
    }
}

pub(crate) async fn outcome(
    mut ended: watch::Receiver<Option<Result<(), Stopped>>>,
) -> Result<(), Stopped> {
    let panicked = || Err(Stopped("the node has panicked".to_owned()));
    let outcome = ended.wait_for(Option::is_some).await;
    outcome.map_or_else(|_| panicked(), |outcome| outcome.clone().unwrap_or_else(panicked))
}

/// The addresses of all members, this node's own first.
pub(crate) fn addresses(book: &Book) -> Vec<String> {
    let others = book.others().map(|(_, entry)| entry.address.clone());
    std::iter::once(written(book.address())).chain(others).collect()
}

/// Starts the task that sends to another member. It ends when the returned function is dropped.
fn link<S: Service>(
    ends: Ends,
    server: ServerContext,
    identity: Option<Identity>,
    events: mpsc::Sender<Event<S>>,
) -> Link {
    let (frames, outgoing) = mpsc::channel(FRAMES);
    tokio::spawn(boxed(async move {
        if let Some(gone) = link::run(server, identity, ends, outgoing).await {
            let _ = events.send(Event::Gone(gone)).await;
        }
    }));
    put(frames)
}

/// Handles events and deadlines until the node has stopped.
async fn run<S: Service, M: Core<S>>(
    mut work: Work<S, M>,
    clock: Clock,
    mut inbox: mpsc::Receiver<Event<S>>,
    mut disk: Disk<Task, Event<S>>,
    mut asked: oneshot::Receiver<()>,
) -> (Result<(), Stopped>, Disk<Task, Event<S>>) {
    let (mut batch, mut is_asked) = (Vec::new(), false);
    loop {
        let far = clock.now().mono.after(quorate::time::Span::secs(60));
        let until = clock.at(work.deadline().unwrap_or(far));
        let may_take = disk.room() >= ROOM;
        select! {
            biased;
            _ = &mut asked, if !is_asked => {
                is_asked = true;
                batch.push(Event::Stop);
            }
            Some(done) = disk.done.recv() => batch.push(done),
            Some(event) = inbox.recv(), if may_take => batch.push(event),
            () = sleep_until(until.into()) => {}
        }
        let done = std::iter::from_fn(|| disk.done.try_recv().ok());
        batch.extend(done.take(AT_ONCE));
        let events = std::iter::from_fn(|| inbox.try_recv().ok());
        batch.extend(events.take(if may_take { AT_ONCE } else { 0 }));
        match work.turn(clock.now(), batch.drain(..)) {
            Ok(true) => {}
            Ok(false) => return (Ok(()), disk),
            Err(stopped) => return (Err(stopped), disk),
        }
    }
}
