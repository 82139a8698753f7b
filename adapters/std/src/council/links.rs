//! The connections that this process opens: one to each member, with a thread that sends on it.

use super::{StartError, handshake, spawn};
use crate::outlet::{Backlog, outlet};
use crate::stream::Stream;
use quorate::id::{GroupId, Members, Slot};
use quorate_host::client::links::{PATIENCE, PAUSE, Waiting, join};
use quorate_host::config::council::Config;
use quorate_host::council::runtime::{self, LinkHealth};
use quorate_host::signing::Hello;
use quorate_host::stream::break_when_cut;
use quorate_host::tls::{Identity, any_member};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::work::FRAMES;
use serde::Serialize;
use std::io::{self, Write as _};
use std::net::{Shutdown, TcpStream, ToSocketAddrs as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Makes the signed hello that answers the nonce of a member.
pub(super) type Greet = Arc<dyn Fn(Slot, u64) -> Hello + Send + Sync>;
/// Is called for each new connection.
pub(super) type Opened = Arc<dyn Fn(&Arc<Stream>) + Send + Sync>;

/// Takes a line for the log.
pub(super) type Report = Arc<dyn Fn(String) + Send + Sync>;

/// The links to the members. The fields are dropped in this order, and then the threads end.
pub(super) struct Links {
    pub(super) queues: quorate_host::client::links::Links,
    pub(super) threads: Threads,
}

/// The threads that send. Drop their queues before this value, which waits for them.
#[derive(Default)]
pub(super) struct Threads {
    links: Vec<JoinHandle<()>>,
    is_over: Arc<AtomicBool>,
}

impl Links {
    pub(super) fn start(
        config: &Config,
        identity: Option<&Identity>,
        to: Members,
        kind: Kind,
        greet: &Greet,
        opened: &Opened,
        report: Option<&Report>,
    ) -> Result<Self, StartError> {
        let mut it = Self {
            queues: quorate_host::client::links::Links::new(kind, config.group),
            threads: Threads::default(),
        };
        for to in to.iter() {
            let Some(address) = config.address(to).map(str::to_owned) else { continue };
            // Room for both quotas of the queue.
            let (frames, waiting) = outlet::<Waiting>(2 * FRAMES, |frame| &frame.0);
            let (group, is_over) = (config.group, Arc::clone(&it.threads.is_over));
            let (greet, opened) = (Arc::clone(greet), Arc::clone(opened));
            let (report, health) = (report.map(Arc::clone), LinkHealth::new(to, address.clone()));
            let (identity, stream) = (identity.cloned(), None);
            let link = Link {
                address,
                group,
                identity,
                to,
                greet,
                opened,
                is_over,
                stream,
                report,
                health,
            };
            it.threads.links.push(spawn("link", move || link.run(&waiting))?);
            it.queues.add(to, Box::new(move |frame| frames.send(frame)));
        }
        Ok(it)
    }

    /// Sends a packet to each of these members.
    pub(super) fn send<T: Serialize>(&self, to: Members, what: &T, is_bulk: bool) {
        self.queues.send(to, what, is_bulk);
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
        self.links.drain(..).for_each(|it| drop(it.join()));
    }
}

/// The link to one member.
struct Link {
    address: String,
    group: GroupId,
    identity: Option<Identity>,
    to: Slot,
    greet: Greet,
    opened: Opened,
    is_over: Arc<AtomicBool>,
    stream: Option<Arc<Stream>>,
    /// None for a client, which has no log.
    report: Option<Report>,
    health: LinkHealth,
}

impl Link {
    /// Sends frames until the links are dropped, whether the member can be reached or not.
    fn run(mut self, waiting: &Backlog<Waiting>) {
        // A connection that the member may still refuse is not lent, because each write must look at it first.
        while let Ok((first, written)) =
            waiting.next(self.stream.as_ref().filter(|_| !self.is_watched()), Duration::MAX)
        {
            if self.is_over.load(Ordering::Relaxed) {
                return;
            }
            let (frames, _reservations) = join(first, || waiting.behind());
            // If the member has restarted, the old connection is closed. Then the frames go over a new one.
            let was_open = self.stream.is_some();
            let is_sent = self.write(&frames[written..]) || (was_open && self.write(&frames));
            if !is_sent {
                // The frames that waited meanwhile are outdated.
                thread::sleep(PAUSE);
                waiting.discard(Duration::ZERO);
            }
        }
    }

    fn write(&mut self, frame: &[u8]) -> bool {
        if self.is_refused() {
            let line = self.health.refused();
            self.report(line);
            self.close();
            return false;
        }
        if self.stream.is_none() && !self.is_over.load(Ordering::Relaxed) {
            match self.connect() {
                Ok(stream) => {
                    self.health.opened();
                    self.stream = Some(stream);
                }
                Err(error) => {
                    let line = self.health.failed(&error);
                    self.report(line);
                }
            }
        }
        let mut rest = frame;
        while let (Some(stream), false) = (&mut self.stream, rest.is_empty()) {
            match (&**stream).write(rest) {
                // A member that reads slowly must not keep this thread running after the links are dropped.
                Ok(length) if length > 0 && !self.is_over.load(Ordering::Relaxed) => {
                    rest = rest.get(length..).unwrap_or_default();
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                _ => self.close(),
            }
        }
        if self.stream.as_deref().is_some_and(|mut it| it.flush().is_err()) {
            self.close();
        }
        if self.stream.is_some() {
            let line = self.health.sent();
            self.report(line);
        }
        self.stream.is_some()
    }

    const fn is_watched(&self) -> bool {
        self.report.is_some() && self.health.is_new()
    }

    /// Whether the member has closed a new connection, on which it never sends anything.
    fn is_refused(&mut self) -> bool {
        let Some(stream) = self.stream.as_ref().filter(|_| self.is_watched()) else { return false };
        let peek = || {
            let stream = stream.tcp();
            stream.set_nonblocking(true)?;
            let peeked = stream.peek(&mut [0]);
            stream.set_nonblocking(false)?;
            peeked
        };
        let is_closed = match peek() {
            Ok(length) => length == 0,
            // Any other error: the member has closed the connection before it read all frames.
            Err(error) => error.kind() != io::ErrorKind::WouldBlock,
        };
        if !is_closed {
            self.health.lasted();
        }
        is_closed
    }

    fn report(&self, line: Option<String>) {
        if let (Some(report), Some(line)) = (&self.report, line) {
            report(line);
        }
    }

    /// Opens a connection, and proves who connects.
    fn connect(&self) -> Result<Arc<Stream>, frame::Error> {
        let mut last = io::Error::from(io::ErrorKind::AddrNotAvailable);
        for address in self.address.to_socket_addrs()? {
            let open = || {
                let stream = TcpStream::connect_timeout(&address, PATIENCE)?;
                stream.set_nodelay(true)?;
                break_when_cut(&stream);
                stream.set_write_timeout(Some(PATIENCE))?;
                stream.set_read_timeout(Some(PATIENCE)).map(|()| stream)
            };
            match open() {
                Ok(stream) => {
                    let identity = self.identity.as_ref();
                    let stream =
                        match Stream::connect(stream, identity, any_member(identity, self.group)) {
                            // The other member may have no TLS yet.
                            Err(_) if identity.is_some_and(Identity::allows_plain) => {
                                Stream::plain(open()?)
                            }
                            secured => secured?,
                        };
                    let until = Instant::now() + PATIENCE;
                    let nonce = handshake::read(&stream, Kind::Hello, self.group, until)?;
                    let hello = (self.greet)(self.to, nonce);
                    (&stream).write_all(&frame::encode(Kind::Hello, self.group, &hello)?)?;
                    let stream = Arc::new(stream);
                    (self.opened)(&stream);
                    return Ok(stream);
                }
                Err(error) => last = error,
            }
        }
        Err(last.into())
    }

    fn close(&mut self) {
        // A thread may still read from the connection.
        self.stream.take().map(|it| it.tcp().shutdown(Shutdown::Both));
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.close();
    }
}
