//! The sockets of a client machine. A client has few, so they are polled without the files that a node's registry takes.

use crate::sockets::{Socket, outcome};
use mio::net::TcpStream;
use quorate_host::server::{ConnectionId, Dial, Input, Order};
use quorate_host::stream::Stream;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use std::io::Read as _;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

/// Not every system can wait for longer.
const LONGEST: Duration = Duration::from_secs(3_600);
/// How often the sockets are read to find out whether one has ended.
const LOOKS: usize = 4;

struct Connection {
    socket: Socket,
    stream: Stream,
    /// Whether the stream has something to do.
    is_ready: bool,
}

impl Connection {
    fn interest(&self) -> PollFlags {
        let mut flags = PollFlags::empty();
        flags.set(PollFlags::IN, !self.socket.is_readable);
        flags.set(PollFlags::OUT, self.socket.is_full || self.stream.is_connecting());
        flags
    }
}

/// The two ends of a socket by which another thread ends a wait.
struct Bell {
    rung: Arc<UnixStream>,
    heard: UnixStream,
}

#[derive(Default)]
pub(super) struct Sockets {
    connections: Vec<Connection>,
    bell: Option<Bell>,
}

impl Sockets {
    /// A byte on this socket ends a wait. `None` while the process can open no more files.
    pub(super) fn bell(&mut self) -> Option<Arc<UnixStream>> {
        if self.bell.is_none() {
            let (rung, heard) = UnixStream::pair().ok()?;
            rung.set_nonblocking(true).and(heard.set_nonblocking(true)).ok()?;
            self.bell = Some(Bell { rung: Arc::new(rung), heard });
        }
        self.bell.as_ref().map(|it| Arc::clone(&it.rung))
    }

    /// Waits until a socket is ready, and for so long at most.
    pub(super) fn wait(&mut self, longest: Duration, inputs: &mut Vec<Input>) {
        let has_work = self.connections.iter().any(|it| it.is_ready);
        let wait = if has_work { Duration::ZERO } else { longest.min(LONGEST) };
        let is_watched = |it: &Connection| !it.interest().is_empty();
        let watched = self.connections.iter().filter(|it| is_watched(it));
        let sockets = watched.map(|it| PollFd::new(&it.socket.tcp, it.interest()));
        let bell = self.bell.iter().map(|it| PollFd::new(&it.heard, PollFlags::IN));
        let mut all = Vec::from_iter(bell.chain(sockets));
        if poll(&mut all, wait.try_into().ok().as_ref()).is_err_and(|it| it != Errno::INTR) {
            // The system lacks memory.
            thread::sleep(wait.min(Duration::from_millis(1)));
        }
        let mut found = Vec::from_iter(all.iter().map(PollFd::revents)).into_iter();
        if let Some(bell) = &mut self.bell
            && found.next().is_some_and(|it| !it.is_empty())
        {
            drop(bell.heard.read(&mut [0; 64]));
        }
        let watched = self.connections.iter_mut().filter(|it| is_watched(it));
        for (it, flags) in watched.zip(found).filter(|it| !it.1.is_empty()) {
            it.is_ready = true;
            it.socket.is_readable |= flags != PollFlags::OUT;
            if it.stream.is_connecting()
                && let Some(outcome) = outcome(&it.socket.tcp)
            {
                it.stream.connected(outcome, inputs);
            }
        }
    }

    /// Takes what has arrived, without waiting. A request must not be sent on a connection that has ended, and late replies may come before
    /// that end.
    pub(super) fn catch_up(&mut self, inputs: &mut Vec<Input>) {
        for _ in 0..LOOKS {
            let before = inputs.len();
            self.wait(Duration::ZERO, inputs);
            self.exchange(inputs);
            if inputs.len() == before {
                return;
            }
        }
    }

    /// Serves the connections that are ready, or have new orders.
    pub(super) fn exchange(&mut self, inputs: &mut Vec<Input>) {
        for it in self.connections.iter_mut().filter(|it| it.is_ready) {
            it.socket.is_full = false;
            it.is_ready = it.stream.exchange(&mut it.socket, inputs);
        }
        self.connections.retain(|it| !it.stream.is_over());
    }

    pub(super) fn obey(&mut self, id: ConnectionId, order: Order) {
        if let Some(it) = self.connections.iter_mut().find(|it| it.stream.id() == id) {
            it.stream.obey(order);
            it.is_ready = true;
        }
    }

    pub(super) fn dial(&mut self, dial: Dial, inputs: &mut Vec<Input>) {
        let tcp = TcpStream::connect(dial.address());
        let mut stream = Stream::dialed(dial);
        match tcp {
            Ok(tcp) => {
                stream.configure(&tcp);
                self.connections.push(Connection {
                    socket: Socket::new(tcp),
                    stream,
                    is_ready: false,
                });
            }
            Err(error) => stream.connected(Err(error), inputs),
        }
    }
}
