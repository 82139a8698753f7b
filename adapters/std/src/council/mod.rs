//! A member of a Byzantine group on std threads: it adds sockets, timers and threads to
//! `quorate_host::group::council`.
//!
//! One thread steps the member, one writes to the disk, some check signatures, one for each other member
//! sends to it, one accepts connections, and one reads each connection. The thread that steps checks a few signatures itself
//! while no others wait. [`client`] is for programs that send
//! requests.

pub mod client;
mod handshake;
pub mod hybrid;
mod links;
mod net;
mod requests;
pub mod status;

use crate::node::{Stop, boxed};
use links::Links;
use net::Server;
use quorate::id::{ClientId, GroupId, Members};
use quorate::pbft::Output;
use quorate::time::{Instant, Now};
use quorate_host::client::links::{Reservation, SendQueue};
use quorate_host::clock::Clock;
use quorate_host::config::council::Config;
use quorate_host::config::settings::Settings;
use quorate_host::council::runtime::{self, Checking, Clients, Valid, checking};
use quorate_host::group::Stopped;
use quorate_host::group::council::{
    Effect, LOST_DISK, Member, Monitor, Packet, TakeStatus, line_of,
};
use quorate_host::observer::EventLog;
use quorate_host::service::Service;
use quorate_host::signing::Speaker;
use quorate_host::start::council::open_with;
use quorate_host::storage::council::{Done, Task};
use quorate_host::storage::evidence::EvidenceFolder;
use quorate_host::storage::store::DiskFailed;
use quorate_host::tls::Identity;
use quorate_host::wire::frame::Kind;
use quorate_host::writing::Take;
use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, channel, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use std::{fmt, iter};

pub use quorate_host::logging::Logger;
pub use quorate_host::start::council::StartError;

/// How many tasks may wait for the disk. When the queue is full, the member waits too. Otherwise the queue
/// would grow without bound while the other members are faster than this disk.
const TASKS: usize = 256;
/// The most events that are handled before their effects are performed.
const AT_ONCE: usize = 64;

/// An event for the thread that steps the member. The quotas of the senders bound how many packets wait.
enum Event<S: Service> {
    /// Packets have arrived. Their signatures are not checked yet.
    Packets(Vec<(Speaker, Packet, Reservation)>),
    /// Packets have valid signatures.
    Heard(Vec<Valid<S>>),
    /// A client has connected. The queue is for its replies.
    Opened(u64, ClientId, SendQueue),
    /// A client's connection has ended.
    Closed(u64),
    /// A line for the log.
    Note(String),
    /// The disk has finished a task, or failed.
    Disk(Result<Done, DiskFailed>),
    /// Somebody in this process asks for the status.
    Status(TakeStatus),
    /// The host asks the member to stop.
    Stop,
}

/// Replaces each packet that a member sends by any number of others: makes a faulty member for demonstrations
/// and tests.
pub type PacketRewriter =
    Box<dyn FnMut(Members, Arc<Packet>) -> Vec<(Members, Arc<Packet>)> + Send>;

/// The former name of [`PacketRewriter`].
#[deprecated(note = "renamed to `PacketRewriter`")]
pub type Tongue = PacketRewriter;

/// The former name of [`Logger`].
#[deprecated(note = "renamed to `Logger`")]
pub type Tell = Logger;

/// A running member.
pub struct Node {
    address: SocketAddr,
    stop: Stop,
    monitor: Monitor,
    stepping: JoinHandle<Result<(), Stopped>>,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Node({})", self.address)
    }
}

impl Node {
    /// Starts a member from its data folder. If the folder contains only a key, the member begins there.
    ///
    /// # Errors
    /// [`StartError`]. Then no thread is running.
    pub fn start<S: Service>(
        config: &Config,
        state: S,
        rewriter: Option<PacketRewriter>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        Self::start_secured(config, None, state, rewriter, logger)
    }

    /// Starts a member as [`start`](Self::start) does. With an identity, all connections have TLS.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub fn start_secured<S: Service>(
        config: &Config,
        identity: Option<&Identity>,
        state: S,
        rewriter: Option<PacketRewriter>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        let mut settings = Settings::default();
        settings.identity = identity.cloned();
        Self::start_with(config, &settings, state, rewriter, logger)
    }

    /// Starts a member as [`start`](Self::start) does, with the identity, the policy for the rules number and `accept_copy` that the
    /// settings have. The other settings have no meaning for a council.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub fn start_with<S: Service>(
        config: &Config,
        settings: &Settings,
        state: S,
        rewriter: Option<PacketRewriter>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        let (member, store) = open_with(config, settings, state).map_err(StartError::Open)?;
        let (member, identity) =
            (member.with_rules_policy(settings.rules), settings.identity.as_ref());
        identity.inspect(|it| it.watch(config.group, None));
        let (events, inbox) = channel();
        let server = Server::start(config, identity.cloned(), member.verifier(), &events)?;
        // Declared after the server, so that an early return drops the inbox first. The server waits for its
        // threads, and some of these wait until the reply queues in the inbox are dropped.
        let inbox = inbox;
        let address = server.address();
        let (tasks, waiting) = sync_channel(TASKS);
        let disk_events = events.clone();
        let writing = spawn("disk", move || {
            runtime::write(store, take_from(waiting), |done| {
                let _ = disk_events.send(Event::Disk(done));
            });
        })?;
        let checked = events.clone();
        let pool = checking::<S>(config, member.verifier(), move |valid| {
            let _ = checked.send(Event::Heard(valid));
        });
        let pool = pool.map_err(StartError::Threads)?;
        let others = config.machine(0).members.without(config.me);
        let signer = member.signer();
        let greet: links::Greet = Arc::new(move |to, nonce| signer.hello(to, nonce));
        // The other member sends nothing on this connection.
        let ignored: links::Opened = Arc::new(|_| {});
        let notes = Mutex::new(events.clone());
        let report: links::Report = Arc::new(move |line| {
            let notes = notes.lock().unwrap_or_else(PoisonError::into_inner);
            let _ = notes.send(Event::Note(line));
        });
        let links =
            Links::start(config, identity, others, Kind::Member, &greet, &ignored, Some(&report))?;
        let (stop, asking) = (events.clone(), events.clone());
        let monitor = Monitor::new(move |take| asking.send(Event::Status(take)).is_ok());
        let (group, clients) = (config.group, Clients::default());
        let events = EventLog::default();
        let evidence = EvidenceFolder::new(&config.data, member.verifier());
        let work =
            Work { member, group, links, tasks, rewriter, logger, events, clients, evidence };
        let stepping = spawn("step", move || {
            let ended = work.run(&inbox, &pool);
            // First, so that the other threads end when they send an event.
            drop(inbox);
            drop(server);
            drop(pool);
            let _ = writing.join();
            ended
        })?;
        let stop = Stop::new(move || drop(stop.send(Event::Stop)));
        Ok(Self { address, stop, monitor, stepping })
    }

    /// The address on which the member listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// A handle that asks the member for its status, also while another thread is in [`wait`](Node::wait).
    #[must_use]
    pub fn monitor(&self) -> Monitor {
        self.monitor.clone()
    }

    /// Asks the member to stop. [`wait`](Node::wait) returns when it has stopped.
    pub fn stop(&self) {
        self.stop.stop();
    }

    /// A handle that can stop the member while another thread is in [`wait`](Node::wait).
    #[must_use]
    pub fn stopper(&self) -> Stop {
        self.stop.clone()
    }

    /// Waits until the member has stopped.
    ///
    /// # Errors
    /// [`Stopped`] if the member stopped because of an error, such as a failed disk.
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

/// A function with which a thread that writes to a disk takes its tasks.
fn take_from<T>(waiting: Receiver<T>) -> impl FnMut(Take) -> Option<T> {
    move |how| match how {
        Take::Wait => waiting.recv().ok(),
        Take::Look => waiting.try_recv().ok(),
    }
}

/// The member, with the queues to the disk, the other members and the clients.
struct Work<S: Service> {
    member: Member<S>,
    group: GroupId,
    links: Links,
    tasks: SyncSender<Task>,
    rewriter: Option<PacketRewriter>,
    logger: Logger,
    events: EventLog,
    clients: Clients,
    evidence: EvidenceFolder,
}

impl<S: Service> Work<S> {
    fn run(mut self, inbox: &Receiver<Event<S>>, pool: &Checking) -> Result<(), Stopped> {
        let clock = Clock::default();
        let (mut effects, mut must_stop) = (Vec::new(), false);
        self.member.wake(clock.now(), &mut effects);
        loop {
            self.perform(clock.now().mono, &mut effects);
            if self.member.has_lost_disk() {
                return Err(Stopped(LOST_DISK.to_owned()));
            }
            if let Some(why) = self.member.council().pbft().stopped() {
                return Err(Stopped::of_machine("the member", why));
            }
            if must_stop {
                return Ok(());
            }
            let wait = self.member.deadline().map(|at| at.since(clock.now().mono));
            let wait = wait.map_or(Duration::from_secs(60), Duration::from);
            match inbox.recv_timeout(wait) {
                Ok(first) => {
                    let events = iter::once(first).chain(inbox.try_iter()).take(AT_ONCE).collect();
                    must_stop = self.take(clock.now(), events, pool, &mut effects).is_break();
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            }
            let now = clock.now();
            if self.member.deadline().is_some_and(|at| at <= now.mono) {
                self.member.tick(now, &mut effects);
            }
        }
    }

    /// Handles the events that have waited together. Breaks if the member must stop; the caller then performs the effects so far.
    fn take(
        &mut self,
        now: Now,
        events: Vec<Event<S>>,
        pool: &Checking,
        effects: &mut Vec<Effect>,
    ) -> ControlFlow<()> {
        let is_busy = events.len() >= AT_ONCE;
        let (mut arrived, mut checked) = (Vec::new(), Vec::new());
        for event in events {
            match event {
                Event::Packets(packets) => arrived.extend(packets),
                Event::Heard(valid) => checked.extend(valid),
                Event::Opened(connection, client, replies) => {
                    self.clients.opened(connection, client, replies);
                }
                Event::Closed(connection) => self.clients.closed(connection),
                Event::Note(line) => (self.logger)(&line),
                Event::Disk(Ok(done)) => self.member.done(now, done, effects),
                Event::Disk(Err(failed)) => {
                    (self.logger)(&format!("the disk has failed: {failed}"));
                    self.member.disk_failed(now, effects);
                    return ControlFlow::Break(());
                }
                Event::Status(take) => take(self.member.check(now, effects)),
                Event::Stop => return ControlFlow::Break(()),
            }
        }
        if !checked.is_empty() {
            let heard = checked.into_iter().map(|(from, heard, _reservation)| (from, heard));
            self.member.hear_all(now, heard, effects);
        }
        self.perform(now.mono, effects);
        // Last, because a vote needs no check if the others have completed a quorum.
        let wanted = |(who, packet, reservation): (Speaker, _, _)| {
            Some((who, (self.member.sift(who.slot(), packet)?, reservation)))
        };
        let wanted: Vec<_> = arrived.into_iter().filter_map(wanted).collect();
        // The pool has room: its limit for each sender is that of the sender's quota.
        match wanted.is_empty() {
            true => {}
            // This thread checks nothing while more events wait, or one sender could delay those of all others.
            false if is_busy => pool.offer_all(wanted),
            false => pool.offer_or_do(wanted),
        }
        ControlFlow::Continue(())
    }

    fn perform(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let mut replies = Vec::new();
        for effect in effects.drain(..) {
            match effect {
                Effect::Send(to, packet) => {
                    let packets = match &mut self.rewriter {
                        Some(rewriter) => rewriter(to, packet),
                        None => vec![(to, packet)],
                    };
                    for (to, packet) in packets {
                        self.links.send(to, &*packet, packet.is_bulk());
                    }
                }
                Effect::Reply(reply) => replies.push(reply),
                // If the disk's thread has ended, it has already reported its failure.
                Effect::Disk(task) => drop(self.tasks.send(task)),
                Effect::Accuse(accusation) => {
                    (self.logger)(&format!("member {} is proved to lie", accusation.by()));
                    self.evidence.keep(&accusation);
                }
                // The event says why.
                Effect::Told(Output::Left { .. }) => {}
                Effect::Told(output) => line_of(output).iter().for_each(|it| (self.logger)(it)),
                Effect::Event(event) => {
                    let line = self.events.take(now, event, |slot| format!("member {slot}"));
                    line.iter().for_each(|it| (self.logger)(&it.text));
                }
            }
        }
        self.clients.reply(self.group, &replies);
    }
}
