//! A complete runtime on one mio loop: `cargo run -p quorate-std --example own_runtime -- node.toml`.
//!
//! It runs a node of any kind, with TLS if the file has `[tls]`, in one group with nodes of `quorate serve`. `docs/own-runtime.md`
//! explains it.
//!
//! It starts one thread for each job, where `quorate-std` keeps its threads. It does not call `Server::extend` before a job that
//! `may_grow`, which lets more writes share an fsync. It has no handler for signals and no HTTP port. It cannot join a running group:
//! use `quorate serve --join` for the node's first start.

use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token, Waker};
use quorate_host::clock::Clock;
use quorate_host::config::ServerConfig;
use quorate_host::server::{Builder, ConnectionId, Input, Listener, Output, Server};
use quorate_host::service::{data::Beside, lease};
use quorate_host::stream::Stream;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use std::{env, mem, thread};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result<()> {
    let file = env::args().nth(1).ok_or("give the configuration file of a node")?;
    let (clock, state) = (Clock::default(), || Beside::new(lease::table()));
    let now = clock.now();
    let opened = match ServerConfig::load(file.as_ref())? {
        ServerConfig::Raft(it, more) => Builder::raft(it, more, state()).mergeable().open(now),
        ServerConfig::Hybrid(it, more) => {
            let state = Beside::new(lease::custody(it.holders.iter().copied())?);
            Builder::hybrid(*it, more, state).mergeable().open(now)
        }
        ServerConfig::Council(it, more) => Builder::council(it, more, lease::table()).open(now),
        ServerConfig::Cluster(it) => Builder::cluster(it, state).open(now),
        _ => return Err("this example does not know that kind of node".into()),
    };
    run(opened?, clock, &AtomicBool::new(false))
}

/// The connections, and what the server must know. The token of a connection is its number.
struct Sockets {
    poll: Poll,
    open: BTreeMap<ConnectionId, (Stream, TcpStream)>,
    inputs: Vec<Input>,
}

impl Sockets {
    fn add(&mut self, mut stream: Stream, tcp: io::Result<TcpStream>) {
        let (id, both) = (stream.id(), Interest::READABLE | Interest::WRITABLE);
        let (registry, token) = (self.poll.registry(), Token(id.number() as usize));
        match tcp.and_then(|mut it| registry.register(&mut it, token, both).map(|()| it)) {
            Ok(tcp) => {
                stream.configure(&tcp);
                self.open.insert(id, (stream, tcp));
            }
            Err(error) => stream.connected(Err(error), &mut self.inputs),
        }
    }
}

/// Runs a server of any state machine until it stops. Another thread asks for that by `stop`, which the next step notices.
pub(crate) fn run(opened: (Server, Vec<Listener>), clock: Clock, stop: &AtomicBool) -> Result<()> {
    let (mut server, wanted) = opened;
    let mut net = Sockets { poll: Poll::new()?, open: BTreeMap::new(), inputs: Vec::new() };
    let waker = Arc::new(Waker::new(net.poll.registry(), Token(0))?);
    let mut listeners = Vec::new();
    for listener in wanted {
        let socket = std::net::TcpListener::bind(listener.address())?;
        socket.set_nonblocking(true)?;
        let mut socket = TcpListener::from_std(socket);
        net.poll.registry().register(&mut socket, Token(1), Interest::READABLE)?;
        listeners.push((listener, socket));
    }
    let ((done, results), mut events) = (mpsc::channel(), Events::with_capacity(1_024));
    let (mut outputs, mut ready, mut may_accept) = (Vec::new(), BTreeSet::new(), true);
    loop {
        // 1. Step the server, and do what it says.
        net.inputs.extend(stop.swap(false, Ordering::Relaxed).then(Input::stop));
        server.step(clock.now(), net.inputs.drain(..).chain(results.try_iter()), &mut outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Connect(dial) => {
                    let tcp = TcpStream::connect(dial.address());
                    net.add(Stream::dialed(*dial), tcp);
                }
                Output::Order(id, order) => {
                    net.open.entry(id).and_modify(|(stream, _)| stream.obey(order));
                    ready.insert(id);
                }
                Output::Run(job) => {
                    let (done, waker) = (done.clone(), Arc::clone(&waker));
                    thread::Builder::new().spawn(move || (done.send(job.run()), waker.wake()))?;
                }
                Output::Accept => may_accept = true,
                Output::Log(line) => line.log(),
                Output::Stopped(how) => return Ok(how?),
                _ => {}
            }
        }

        // 2. Wait for a socket, for a job, or for the deadline.
        let wait = server.deadline().map(|at| Duration::from(at.since(clock.now().mono)));
        let is_busy = !ready.is_empty() || !net.inputs.is_empty();
        let waited = net.poll.poll(&mut events, if is_busy { Some(Duration::ZERO) } else { wait });
        waited.or_else(|it| if it.kind() == ErrorKind::Interrupted { Ok(()) } else { Err(it) })?;
        for id in events.iter().map(|it| ConnectionId::new(it.token().0 as u64)) {
            if let Some((stream, tcp)) = net.open.get_mut(&id).filter(|it| it.0.is_connecting()) {
                let failure = tcp.take_error().unwrap_or_else(Some);
                stream.connected(failure.map_or_else(|| tcp.local_addr(), Err), &mut net.inputs);
            }
            ready.insert(id);
        }

        // 3. Move bytes, and accept connections.
        for id in mem::take(&mut ready) {
            let Some((stream, tcp)) = net.open.get_mut(&id) else { continue };
            ready.extend(stream.exchange(tcp, &mut net.inputs).then_some(id));
        }
        net.open.retain(|_, (stream, _)| !stream.is_over());
        for (listener, socket) in &mut listeners {
            while may_accept {
                match socket.accept() {
                    Ok((tcp, remote)) => {
                        let stream = Stream::accepted(listener, remote, &mut net.inputs);
                        net.add(stream, Ok(tcp));
                    }
                    Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                    Err(error) => {
                        net.inputs.push(Input::not_accepted(error));
                        may_accept = false;
                    }
                }
            }
        }
    }
}
