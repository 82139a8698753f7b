//! The one machine that runs every kind of node.
//!
//! A [`Server`] takes frames, the results of jobs and the time. It owns all handshakes, timeouts, limits and retries, and no socket,
//! file, thread or clock. A *runtime* moves bytes between sockets and [`Stream`](crate::stream::Stream)s, runs [`Job`]s, and keeps time:
//!
//! 1. [`Builder::open`] recovers the node. The runtime listens on its [`Listener`]s.
//! 2. The runtime waits for a socket, for the result of a job, or for [`Server::deadline`].
//! 3. It passes all [`Input`]s to [`Server::step`], and does what the [`Output`]s say, until one says that the node has stopped.
//!
//! `quorate-std`, `quorate-tokio` and the simulator are such runtimes. The example `own_runtime` of `quorate-std` is a complete one.
//!
//! **Rejected designs**
//!
//! - *Syncing on the thread that reads a socket.* One client gets a tenth more answers. But a leader whose disk hangs would go on sending
//!   heartbeats and serve no client.

pub(crate) mod builder;
mod connections;
mod dialer;
mod disks;
mod handshake;
pub(crate) mod io;
mod joining;
mod kind;
mod long;
mod renewal;
mod unreadable;
mod verification;

#[doc(hidden)]
pub use crate::client::group::Contact;
pub use crate::group::{Stopped, cluster::HAS_MOVED, hybrid::MEMBERS_CHANGED};
pub use crate::start::StartError;
pub use builder::Builder;
pub use io::{ConnectionId, Dial, Input, Job, Listener, Order, Output};
pub use joining::Applicant;
#[doc(hidden)]
pub use kind::hybrid_cluster::Liar;

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::legacy::exports::server::{
    Ends, FirstAnswer, HANDSHAKE, IDLE, NoLink, PAUSE, REPLIES, Received, SILENCE, ServerContext,
    SharedBook, Surroundings, break_when_cut, linked,
};

use crate::clock::Pulse;
use crate::logging::{Level, Line};
use crate::service::application::shape::Learner;
use crate::service::size::CommandLimit;
use crate::storage::clock_file::ClockWatch;
use crate::storage::records::Record;
use connections::{Connections, FAREWELL};
use dialer::Links;
use disks::Disks;
use io::{Bytes, Happened, Lane, Report, Told};
use kind::{Event, Node};
use quorate::time::{Instant, Now, Span};
use std::{fmt, mem};

/// The longest time between two looks at the connections.
const LOOK: Span = Span::secs(1);
/// How many bytes of inputs may wait while a promise is written. Beyond that, a connection that reports something is closed.
const DEFERRED: usize = 64 << 20;
/// How many bytes the shortest of them counts as.
const LEAST: usize = 1 << 10;
/// How long a promise takes before the log says that the node waits for it.
const STALL: Span = Span::secs(5);

/// A node of any kind, without its sockets, threads and clock.
///
/// ```
/// use quorate_host::clock::Clock;
/// use quorate_host::config::{Config, settings::Settings};
/// use quorate_host::server::{Builder, Input, Output};
/// use quorate_host::service::lease::table;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let folder = tempfile::tempdir()?;
/// let file = "[node]\nid = 1\nlisten = '127.0.0.1:7001'\ndata = 'data'\n[[member]]\nid = 1\naddress = '127.0.0.1:7001'";
/// let (config, clock) = (Config::parse("node.toml", file, folder.path())?, Clock::default());
/// let (mut server, listeners) = Builder::raft(config, Settings::default(), table()).open(clock.now())?;
/// assert_eq!(listeners[0].address(), "127.0.0.1:7001");
///
/// // A runtime without sockets, which only stops the node.
/// let (mut inputs, mut outputs) = (vec![Input::stop()], Vec::new());
/// loop {
///     server.step(clock.now(), inputs.drain(..), &mut outputs);
///     for output in outputs.drain(..) {
///         match output {
///             Output::Run(job) => inputs.push(job.run()),
///             Output::Stopped(how) => return Ok(how?),
///             _ => {}
///         }
///     }
/// }
/// # }
/// ```
pub struct Server {
    node: Box<dyn Node>,
    io: Io,
    phase: Phase,
    /// Set while a promise is on its way to the disk. The inputs wait, and the outputs too. So a node says nothing that a restart
    /// could make it forget.
    deferred: Option<Deferred>,
    pulse: Option<(Pulse, Instant)>,
    contact: Contact,
    renewal: renewal::Renewal,
    /// Set if the shapes of the application have a gap.
    learner: Option<Box<Learner>>,
}

/// The inputs that wait for a promise.
#[derive(Default)]
struct Deferred {
    waiting: Vec<Happened>,
    /// How many bytes they count as, and how many of them are new connections.
    weight: usize,
    newcomers: usize,
    /// The connections whose reports were dropped in this step. Aborting them says nothing, so only these orders do not wait.
    dropped: Vec<ConnectionId>,
    /// When to log that the node waits. `None` once that is done.
    warn_at: Option<Instant>,
}

enum Phase {
    Runs,
    /// It waits until its writes are durable, and its clients have their replies.
    Ends(Result<(), Stopped>),
    /// A job [recovers](renewal) it anew. Meanwhile it closes each new connection.
    Recovers,
    Over,
}

/// What all kinds of node have in common.
struct Io {
    now: Now,
    outputs: Vec<Output>,
    /// When the next timeout of a connection may be due.
    look_at: Instant,
    connections: Connections,
    links: Links,
    disks: Disks,
    clock: ClockWatch,
    /// The longest command that clients may send.
    commands: CommandLimit,
}

impl Io {
    /// Makes the server look at its connections at this time, and returns it.
    fn after(&mut self, span: Span) -> Instant {
        let at = self.now.mono.after(span);
        self.look_at = self.look_at.min(at);
        at
    }

    /// Whether this time has come. If not, the server looks again then.
    fn is_due(&mut self, at: Instant) -> bool {
        let is_due = at <= self.now.mono;
        self.look_at = if is_due { self.look_at } else { self.look_at.min(at) };
        is_due
    }

    fn tell(&mut self, connection: ConnectionId, what: Told) {
        self.outputs.push(Output::Order(connection, Order(what)));
    }

    /// Sends the answer to a first frame, or a reply. The stream drops it if the connection has ended.
    fn reply(&mut self, connection: ConnectionId, frame: Vec<u8>) {
        self.tell(connection, Told::Send(Bytes::Own(frame), Lane::Reply));
    }

    fn run(&mut self, work: impl FnOnce() -> Happened + Send + 'static) {
        self.outputs.push(Output::Run(Job::new(work)));
    }

    /// Logs a line that an operator should look at.
    fn warn(&mut self, line: String) {
        self.outputs.push(Output::Log(Line::new(Level::Warn, line)));
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").finish_non_exhaustive()
    }
}

impl Server {
    /// Takes all inputs that wait, and the passing of time. Appends to `out` what the runtime must do.
    ///
    /// [Reads by lease](crate::config::GroupSetup::read_lease_drift_ppm) need two things of `now`: the runtime has read it after the
    /// bytes of these inputs, and its monotonic part counts the time in which the computer was suspended, as
    /// [`Clock`](crate::clock::Clock) does.
    pub fn step(
        &mut self,
        now: Now,
        inputs: impl IntoIterator<Item = Input>,
        out: &mut Vec<Output>,
    ) {
        if matches!(self.phase, Phase::Over) {
            return;
        }
        self.io.now = now;
        inputs.into_iter().for_each(|input| self.take(input.0));
        self.settle(out);
    }

    /// Adds to a job of this server what has come up since it was output. A runtime may call this just before it runs the job. Then more
    /// writes share one sync.
    pub fn extend(&mut self, job: &mut Job) {
        if let Some(job) = job.as_log().filter(|_| !self.io.disks.has_promise()) {
            job.tasks.append(&mut self.io.disks.log.waiting);
        }
    }

    /// When to call [`step`](Self::step) even if nothing happens.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let own = self.io.look_at;
        if let Some(deferred) = &self.deferred {
            return deferred.warn_at;
        }
        match self.phase {
            Phase::Runs => Some(self.node.deadline().map_or(own, |at| at.min(own))),
            Phase::Ends(_) | Phase::Recovers => Some(own),
            Phase::Over => None,
        }
    }

    /// What clients in this process need to reach the node's group.
    #[doc(hidden)]
    #[must_use]
    pub const fn contact(&self) -> &Contact {
        &self.contact
    }

    /// The node's Raft member of its only group, or of the directory, for simulators and tests.
    #[doc(hidden)]
    #[must_use]
    pub fn raft(&self) -> Option<&quorate::raft::Raft> {
        self.node.raft()
    }

    /// The Raft member that a node of a cluster has in one of its groups, for simulators and tests.
    #[doc(hidden)]
    #[must_use]
    pub fn raft_in(&self, group: quorate::id::GroupId) -> Option<&quorate::raft::Raft> {
        self.node.raft_in(group)
    }

    /// The state that a node with many hybrid groups has in one of them, for simulators and tests.
    #[doc(hidden)]
    #[must_use]
    pub fn state_in<S: 'static>(&self, group: quorate::id::GroupId) -> Option<&S> {
        self.node.state_in(group)?.downcast_ref()
    }

    /// The replica of a Raft node whose state is an `S`, for simulators and tests.
    #[doc(hidden)]
    #[must_use]
    pub fn replica<S: crate::service::Service>(&self) -> Option<&quorate::replica::Replica<S>> {
        self.node.replica()?.downcast_ref()
    }

    /// The last entry in the state of a Raft node, for simulators and tests.
    #[doc(hidden)]
    #[must_use]
    pub fn applied(&self) -> Option<quorate::id::Index> {
        self.node.applied()
    }

    fn take(&mut self, happened: Happened) {
        self.renewal.is_stopped |= matches!(happened, Happened::Stop);
        let event = match happened {
            Happened::Written(written) => return self.take_written(written),
            Happened::Panicked { was_awaited } => {
                self.io.disks.lost += usize::from(was_awaited);
                return self.abandon(Stopped("the node has panicked".to_owned()));
            }
            Happened::Nothing => return,
            Happened::Recovered(next) => return self.renew(*next),
            _ if self.deferred.is_some() => return self.defer(happened),
            Happened::Stream(id, report) if id.port().is_some() => {
                self.io.hear_accepted(id, report)
            }
            Happened::Stream(id, report) => {
                return self.io.hear_dialed(&mut *self.node, id, report);
            }
            Happened::Resolved(id, found) => return self.io.resolved(&mut *self.node, id, found),
            Happened::NotAccepted(error) => return self.io.not_accepted(&error),
            Happened::Durable(durable) => Some(Event::Durable(durable)),
            Happened::Verified(batch) | Happened::Signed(batch) => Some(Event::Verified(batch)),
            Happened::Status(take) => Some(Event::Status(take)),
            Happened::Stop => Some(Event::Stop),
        };
        match (event, &self.phase) {
            (Some(event), Phase::Runs) => self.node.take(&mut self.io, event),
            (Some(Event::Durable(durable)), Phase::Ends(Ok(()))) => {
                durable.failure().into_iter().for_each(|it| self.io.warn(Stopped::from(it).0));
            }
            // A recovery would read what the failed write has left in memory, and take it for durable.
            (Some(Event::Durable(durable)), Phase::Ends(Err(why))) if renewal::goes_on(why) => {
                if let Some(failed) = durable.failure() {
                    self.phase = Phase::Ends(Err(failed.into()));
                }
            }
            _ => {}
        }
    }

    fn take_written(&mut self, written: disks::Written) {
        match self.io.written(written) {
            Ok(Some(durable)) if durable.is_folder_gone() => {
                self.abandon(Stopped::for_good(crate::disk::GONE));
            }
            Ok(durable) => durable.into_iter().for_each(|it| self.take(Happened::Durable(it))),
            Err(failed) => self.abandon(failed.into()),
        }
        if !self.io.disks.has_promise() {
            self.resume();
        }
    }

    /// Takes the inputs that have waited.
    fn resume(&mut self) {
        let Some(Deferred { waiting, dropped, .. }) = self.deferred.take() else { return };
        dropped.into_iter().for_each(|id| self.io.tell(id, Told::Abort));
        if matches!(self.phase, Phase::Ends(_)) {
            // The last replies leave only now, so the time to read them begins now.
            self.io.look_at = self.io.now.mono.after(FAREWELL);
        }
        waiting.into_iter().for_each(|it| self.take(it));
    }

    fn defer(&mut self, happened: Happened) {
        let Some(it) = &mut self.deferred else { return };
        it.weight += match &happened {
            // Without this report the server would keep the connection.
            Happened::Stream(id, Report::Gone) if self.io.knows(*id) => 0,
            Happened::Stream(id, _) if it.weight > DEFERRED => return it.dropped.push(*id),
            Happened::Stream(id, Report::Accepted(_)) => {
                if it.newcomers >= self.io.connections.room(*id) {
                    return it.dropped.push(*id);
                }
                it.newcomers += 1;
                LEAST
            }
            Happened::Stream(_, Report::Frames(frames)) => frames.0.len().max(LEAST),
            _ => LEAST,
        };
        it.waiting.push(happened);
    }

    fn settle(&mut self, out: &mut Vec<Output>) {
        if self.deferred.is_none() {
            if self.io.look_at <= self.io.now.mono {
                self.look();
            }
            if matches!(self.phase, Phase::Runs) {
                // This comes first, because the records of a hybrid member refer to it.
                if let Some(reading) = self.io.clock.follow(self.io.now) {
                    self.io.disks.records.waiting.push(Record::Clock(reading));
                }
                self.io.admit_long_requests();
                match self.node.settle(&mut self.io) {
                    Ok(true) => {}
                    how => self.end(how.map(drop)),
                }
                // As a promise, this is durable before the reply to the command that has shown it.
                if let Some(shapes) = self.learner.as_mut().and_then(|it| it.news()) {
                    self.io.disks.records.waiting.push(Record::Shapes(Box::new(shapes.clone())));
                }
            }
        }
        self.io.disks.write_records(self.io.now.mono, out);
        if self.io.disks.has_promise() {
            return self.await_promise(out);
        }
        self.io.disks.write_logs(self.io.now.mono, out);
        out.append(&mut self.io.outputs);
        if matches!(self.phase, Phase::Ends(_))
            && self.io.is_quiet()
            && let Phase::Ends(how) = mem::replace(&mut self.phase, Phase::Over)
        {
            self.io.disks = Disks::default();
            self.finish(how, out);
        }
    }

    #[cold]
    fn await_promise(&mut self, out: &mut Vec<Output>) {
        let now = self.io.now.mono;
        let new = || Deferred { warn_at: Some(now.after(STALL)), ..Deferred::default() };
        let it = self.deferred.get_or_insert_with(new);
        out.extend(it.dropped.drain(..).map(|id| Output::Order(id, Order(Told::Abort))));
        if it.warn_at.take_if(|at| *at <= now).is_some() {
            let line = "the node answers nobody until its disk has finished a write in the data folder; check the disk";
            out.push(Output::Log(Line::new(Level::Warn, line)));
        }
    }

    /// Handles the timeouts of the connections, and shows that the node is alive.
    #[cold]
    fn look(&mut self) {
        self.io.look_at = self.io.now.mono.after(LOOK);
        self.io.look_at_connections();
        self.io.look_at_links(&mut *self.node);
        if let Some((pulse, at)) = &mut self.pulse
            && self.io.is_due(*at)
        {
            *at = self.io.after(LOOK);
            let pulse = pulse.clone();
            self.io.run(move || {
                pulse.beat();
                Happened::Nothing
            });
        }
    }

    fn end(&mut self, how: Result<(), Stopped>) {
        self.phase = Phase::Ends(how);
        self.node.close(&mut self.io);
        self.io.close_links();
        self.io.close_connections();
    }

    /// Ends the node without another word: what it was about to say may rest on a record that was not written.
    fn abandon(&mut self, why: Stopped) {
        self.io.outputs.retain(|it| !matches!(it, Output::Order(_, Order(Told::Send(..)))));
        self.io.disks.give_up();
        self.phase = Phase::Ends(Err(why));
        self.io.close_links();
        self.io.close_connections();
        self.resume();
    }
}
