//! Opens the connections of all clients. [`Lookup`] and [`Race`] decide; this module has their threads and sockets.

use super::stream::Stream;
use super::{Failure, boxed, time_left};
use crate::sockets::outcome;
use crate::workers::lock;
use mio::{Events, Interest, Poll, Token};
use quorate_host::__private::{LONGEST_STEP, LOOKING, Lookup, Race, link_patience};
use quorate_host::clock::Clock;
use quorate_host::disk::transient::{PAUSE, is_passing};
use quorate_host::tls::Identity;
use quorate_host::tls::rustls::pki_types::ServerName;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::sync::{Condvar, LazyLock, Mutex};
use std::thread;
use std::time::{Duration, Instant};

/// The most names that are remembered, and so the most threads that look one up.
const MOST: usize = 256;
/// How often a race asks for more addresses while a look-up runs.
const TICK: Duration = Duration::from_millis(25);
/// The most steps of an exchange.
const STEPS: u32 = 8;

static NAMES: Mutex<BTreeMap<String, Lookup>> = Mutex::new(BTreeMap::new());
static ANSWERED: Condvar = Condvar::new();
static CLOCK: LazyLock<Clock> = LazyLock::new(Clock::default);

/// The time for an exchange with a node. The look-up, TCP, TLS, the hello and each question are one step.
#[derive(Clone, Copy, Debug)]
pub struct Steps {
    /// The time for one step.
    pub each: Duration,
    lookup: Duration,
    /// When the last step ends.
    pub end: Instant,
}

impl Steps {
    /// For a caller that tries again.
    #[must_use]
    pub const fn new(each: Duration, end: Instant) -> Self {
        Self { each, lookup: each, end }
    }

    /// The same with time for all steps.
    #[must_use]
    pub fn of(each: Duration) -> Self {
        Self::within(each, Duration::MAX)
    }

    /// The same, if only so much time is left. One step always has its time.
    #[must_use]
    pub fn within(each: Duration, left: Duration) -> Self {
        Self::new(each, Instant::now() + left.clamp(each, STEPS * each))
    }

    /// For a link of which so many attempts in a row have taken too long.
    #[must_use]
    pub fn of_link(usual: Duration, timeouts: usize) -> Self {
        Self::of(link_patience(usual.into(), timeouts, 1).into())
    }

    /// For a caller that asks once. The longer of the two times is for all steps together, and for the look-up. Of a long time, each
    /// step gets a share.
    ///
    /// # Errors
    /// The clock cannot count that far.
    pub fn once(each: Duration, all: Duration) -> Result<Self, Failure> {
        let each = each.max((all / (2 * STEPS)).min(LONGEST_STEP.into()));
        let lookup = all.max(each);
        let end = Instant::now().checked_add(lookup);
        let end = end.ok_or_else(|| Failure::Refused("the timeout is too long".to_owned()))?;
        Ok(Self { each, lookup, end })
    }

    /// When a step ends that begins now.
    #[must_use]
    pub fn until(self) -> Instant {
        self.after(self.each)
    }

    fn after(self, time: Duration) -> Instant {
        Instant::now().checked_add(time).map_or(self.end, |it| it.min(self.end))
    }
}

/// No address has answered in time.
#[must_use]
pub fn timed_out() -> io::Error {
    io::Error::new(ErrorKind::TimedOut, "timed out connecting")
}

/// See [`Lookup::pass_over`].
pub fn pass_over(address: &str) {
    lock(&NAMES).get_mut(address).into_iter().for_each(Lookup::pass_over);
}

/// Connects to a node whose certificate has this name, over TLS if there is an identity.
pub(crate) fn secured(
    address: &str,
    steps: Steps,
    identity: Option<&Identity>,
    name: ServerName<'static>,
) -> io::Result<Stream> {
    let open = || {
        let stream = tcp(address, steps)?;
        let left = time_left(steps.until()).ok_or_else(timed_out)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(left))?;
        stream.set_write_timeout(Some(left)).map(|()| stream)
    };
    match Stream::connect(open()?, identity, name) {
        // The node may have no TLS yet.
        Err(_) if identity.is_some_and(Identity::allows_plain) => open().map(Stream::plain),
        secured => secured,
    }
}

/// Connects to `HOST:PORT`. Tries again while this process has, for example, too many open files.
///
/// # Errors
/// It names the step that has failed.
pub fn tcp(address: &str, steps: Steps) -> io::Result<TcpStream> {
    let until = steps.until();
    loop {
        let connected = match (address.parse(), time_left(until)) {
            (_, None) => Err(timed_out()),
            (Ok(number), Some(left)) => TcpStream::connect_timeout(&number, left)
                .map_err(|it| if it.kind() == ErrorKind::TimedOut { timed_out() } else { it }),
            (Err(_), _) => race(address, steps),
        };
        match connected {
            Err(error) if is_passing(&error) && time_left(until) > Some(PAUSE) => {
                thread::sleep(PAUSE)
            }
            done => return done,
        }
    }
}

/// Begins a look-up, if one is due. The operating system has no timeout for it, so it has a thread, if the process can start one.
fn look_up(name: &str) -> io::Result<()> {
    let mut all = lock(&NAMES);
    if all.len() >= MOST && !all.contains_key(name) {
        let idle = all.iter().find(|it| !it.1.is_running()).map(|it| it.0.clone());
        all.remove(&idle.ok_or_else(|| io::Error::other(LOOKING))?);
    }
    if all.entry(name.to_owned()).or_default().begin(CLOCK.mono()) {
        drop(all);
        let own = name.to_owned();
        let work = move || {
            let found = own.to_socket_addrs().map(Iterator::collect).map_err(|it| it.to_string());
            lock(&NAMES).entry(own).or_default().end(CLOCK.mono(), found);
            ANSWERED.notify_all();
        };
        if thread::Builder::new().name("resolve".to_owned()).spawn(boxed(work.clone())).is_err() {
            work();
        }
    }
    Ok(())
}

fn race(name: &str, steps: Steps) -> io::Result<TcpStream> {
    let (mut poll, mut events) = (Poll::new()?, Events::with_capacity(8));
    let (mut race, mut until, mut failure) = (Race::default(), steps.after(steps.lookup), None);
    look_up(name)?;
    loop {
        let (all, now) = (lock(&NAMES), CLOCK.mono());
        let lookup = all.get(name);
        race.add(&lookup.map(|it| it.addresses(now)).unwrap_or_default());
        let is_looking = lookup.is_some_and(Lookup::is_running);
        if race.is_lost() {
            if let Some(left) = time_left(until).filter(|_| is_looking) {
                drop(ANSWERED.wait_timeout(all, left.min(TICK)));
                continue;
            }
            return Err(failure.unwrap_or_else(|| match lookup.and_then(Lookup::failure) {
                Some(why) => io::Error::other(format!("{why}: check the name")),
                None => io::Error::new(ErrorKind::TimedOut, LOOKING),
            }));
        }
        drop(all);
        if let Some(address) = race.due(now) {
            match mio::net::TcpStream::connect(address) {
                Ok(mut socket) => {
                    poll.registry().register(&mut socket, Token(0), Interest::WRITABLE)?;
                    race.begun(now, address, socket);
                    until = steps.until();
                }
                Err(error) => failure = Some(error),
            }
            continue;
        }
        let mut ended = None;
        let taken = race.take(|it| {
            ended = outcome(it);
            ended.is_some()
        });
        match taken.zip(ended) {
            Some(((_, socket), Ok(_))) => {
                let stream = TcpStream::from(socket);
                return stream.set_nonblocking(false).map(|()| stream);
            }
            Some((_, Err(error))) => failure = Some(error),
            None => {
                let left = time_left(until).ok_or_else(timed_out)?;
                let left = race.deadline().map_or(left, |it| left.min(it.since(now).into()));
                match poll.poll(&mut events, Some(if is_looking { left.min(TICK) } else { left })) {
                    Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                    _ => {}
                }
            }
        }
    }
}
