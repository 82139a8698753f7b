//! The connections that a client opens: one to each member, with a thread that sends on it.

use super::{StartError, handshake, spawn};
use crate::client::connect::{Steps, pass_over, secured};
use crate::client::outlet::{Backlog, outlet};
use crate::client::stream::Stream;
use quorate::id::{GroupId, Members, Slot};
use quorate_host::__private::backoff;
use quorate_host::client::links::{PATIENCE, PAUSE, Waiting, join};
use quorate_host::config::council::Config;
use quorate_host::signing::Hello;
use quorate_host::tls::{Identity, any_member};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::socket::break_when_cut;
use serde::Serialize;
use std::io::{self, Write as _};
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Makes the signed hello that answers the nonce of a member.
pub(super) type Greet = Arc<dyn Fn(Slot, u64) -> Hello + Send + Sync>;
/// Is called for each new connection.
pub(super) type Opened = Arc<dyn Fn(&Arc<Stream>) + Send + Sync>;

/// The most frames that wait for a member. Their quotas allow no more.
const FRAMES: usize = 2_048;

/// The links to the members. The fields are dropped in this order, and then the threads end.
pub(super) struct Links {
    pub(super) queues: quorate_host::client::links::Links,
    pub(super) threads: Threads,
}

/// The threads that send. Drop their queues before this value, which waits for them.
#[derive(Default)]
pub(super) struct Threads {
    /// Each says whether it makes a long attempt to connect, for which a drop does not wait.
    links: Vec<(JoinHandle<()>, Arc<AtomicBool>)>,
    is_over: Arc<AtomicBool>,
}

impl Links {
    pub(super) fn start(
        config: &Config,
        identity: Option<&Identity>,
        to: Members,
        greet: &Greet,
        opened: &Opened,
    ) -> Result<Self, StartError> {
        let members = to.iter().filter_map(|to| Some((to, config.address(to)?.to_owned())));
        Self::to(config.group, identity, members, greet, opened)
    }

    /// The links to these addresses, whose frames name this group.
    pub(super) fn to(
        group: GroupId,
        identity: Option<&Identity>,
        members: impl Iterator<Item = (Slot, String)>,
        greet: &Greet,
        opened: &Opened,
    ) -> Result<Self, StartError> {
        let mut it = Self {
            queues: quorate_host::client::links::Links::new(Kind::Request, group),
            threads: Threads::default(),
        };
        for (to, address) in members {
            let (frames, waiting) = outlet::<Waiting>(FRAMES, |frame| &frame.0);
            let is_over = Arc::clone(&it.threads.is_over);
            let (greet, opened) = (Arc::clone(greet), Arc::clone(opened));
            let (identity, stream) = (identity.cloned(), None);
            let is_slow = Arc::default();
            let link = Link {
                address,
                group,
                identity,
                to,
                greet,
                opened,
                is_over,
                is_slow: Arc::clone(&is_slow),
                timeouts: 0,
                stream,
            };
            it.threads.links.push((spawn("link", move || link.run(&waiting))?, is_slow));
            it.queues.add(to, Box::new(move |frame| frames.send(frame)));
        }
        Ok(it)
    }

    /// Sends a packet to each of these members.
    pub(super) fn send<T: Serialize>(&self, to: Members, what: &T, is_bulk: bool) {
        self.queues.send(to, what, is_bulk);
    }
}

impl Threads {
    /// A drop then tells the threads to end, and does not wait for them.
    pub(super) fn detach(&mut self) {
        self.links.clear();
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
        let prompt = self.links.drain(..).filter(|it| !it.1.load(Ordering::Relaxed));
        prompt.for_each(|it| drop(it.0.join()));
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
    is_slow: Arc<AtomicBool>,
    timeouts: usize,
    stream: Option<Arc<Stream>>,
}

impl Link {
    /// Sends frames until the links are dropped, whether the member can be reached or not.
    fn run(mut self, waiting: &Backlog<Waiting>) {
        let mut failing: Option<Instant> = None;
        while let Ok((first, written)) = waiting.next(self.stream.as_ref(), Duration::MAX) {
            if self.is_over.load(Ordering::Relaxed) {
                return;
            }
            let (frames, _reservations) = join(first, || waiting.behind());
            // If the member has restarted, the old connection is closed. Then the frames go over a new one.
            let was_open = self.stream.is_some();
            let is_sent = self.write(&frames[written..]) || (was_open && self.write(&frames));
            failing = (!is_sent).then(|| failing.unwrap_or_else(Instant::now));
            if let Some(since) = failing {
                // The frames that waited meanwhile are outdated.
                thread::sleep(PAUSE.max(backoff(since.elapsed().into()).into()));
                waiting.discard(Duration::ZERO);
            }
        }
    }

    fn write(&mut self, frame: &[u8]) -> bool {
        if self.stream.is_none() && !self.is_over.load(Ordering::Relaxed) {
            let (began, steps) = (Instant::now(), Steps::of_link(PATIENCE, self.timeouts));
            self.is_slow.store(steps.each > PATIENCE, Ordering::Relaxed);
            self.stream = self.connect(steps).inspect_err(|_| pass_over(&self.address)).ok();
            self.is_slow.store(false, Ordering::Relaxed);
            self.timeouts = match self.stream {
                Some(_) => 0,
                None => self.timeouts + usize::from(began.elapsed() >= steps.each),
            };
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
        self.stream.is_some()
    }

    /// Opens a connection, and proves who connects.
    fn connect(&self, steps: Steps) -> Result<Arc<Stream>, frame::Error> {
        let identity = self.identity.as_ref();
        let stream = secured(&self.address, steps, identity, any_member(identity, self.group))?;
        break_when_cut(stream.tcp());
        let nonce = handshake::read(&stream, Kind::Hello, self.group, steps.until())?;
        let hello = (self.greet)(self.to, nonce);
        (&stream).write_all(&frame::encode(Kind::Hello, self.group, &hello)?)?;
        let stream = Arc::new(stream);
        (self.opened)(&stream);
        Ok(stream)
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
