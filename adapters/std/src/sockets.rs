//! The sockets of a node, and which of them are to be served next.

use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Registry, Token};
use quorate_host::server::{ConnectionId, Dial, Input, Listener, Order};
use quorate_host::start::StartError;
use quorate_host::stream::Stream;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::mem;
use std::net::SocketAddr;

/// The most connections that are accepted before the server decides about them.
const NEWCOMERS: usize = 16;
/// The most clients that are read before a step.
const CLIENTS: usize = 256;
const MARK: usize = 1 << (usize::BITS - 1);

/// A socket that makes no system call to find out that nothing has arrived.
pub(crate) struct Socket {
    pub(crate) tcp: TcpStream,
    pub(crate) is_readable: bool,
    /// Whether it has refused bytes.
    pub(crate) is_full: bool,
    /// Whether the other end has closed it. No further event says so.
    is_shut: bool,
}

impl Socket {
    pub(crate) const fn new(tcp: TcpStream) -> Self {
        Self { tcp, is_readable: true, is_full: false, is_shut: false }
    }
}

impl Read for Socket {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if !self.is_readable {
            return Err(ErrorKind::WouldBlock.into());
        }
        let read = self.tcp.read(to);
        self.is_readable = match &read {
            Ok(count) => *count == to.len() || self.is_shut,
            Err(error) => error.kind() != ErrorKind::WouldBlock,
        };
        read
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.tcp.write(bytes).inspect_err(|_| self.is_full = true)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.tcp.write_vectored(slices).inspect_err(|_| self.is_full = true)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// How an attempt to connect has ended: with the address of this end. `None` while it goes on, because an event may be spurious.
pub(crate) fn outcome(tcp: &TcpStream) -> Option<io::Result<SocketAddr>> {
    let peer = tcp.peer_addr();
    match tcp.take_error().unwrap_or_else(Some).map_or(peer, Err) {
        Err(error) if error.kind() == ErrorKind::NotConnected => None,
        peer => Some(peer.and_then(|_| tcp.local_addr())),
    }
}

/// The token of a connection: the low bits of its number, and a mark that sets it apart from the listeners and the waker.
const fn token_of(id: ConnectionId) -> Token {
    Token(id.number() as usize | MARK)
}

struct Connection {
    socket: Socket,
    stream: Stream,
    /// Whether it is in the queue of those that are ready, and among those with new orders.
    is_ready: bool,
    is_ordered: bool,
}

/// The listeners and the connections. The token of a listener is its place.
pub(crate) struct Sockets {
    registry: Registry,
    /// Each with whether connections may wait there.
    listeners: Vec<(Listener, TcpListener, bool)>,
    pub(crate) may_accept: bool,
    connections: BTreeMap<ConnectionId, Connection>,
    /// The connections that are ready, and those with new orders: of clients, and of members.
    ready: [VecDeque<ConnectionId>; 2],
    ordered: [VecDeque<ConnectionId>; 2],
}

impl Sockets {
    /// Listens. Also returns the address of the first listener.
    pub(crate) fn listen(
        registry: Registry,
        wanted: Vec<Listener>,
    ) -> Result<(Self, SocketAddr), StartError> {
        let (mut listeners, mut first) = (Vec::new(), None);
        for (place, listener) in wanted.into_iter().enumerate() {
            let bound = std::net::TcpListener::bind(listener.address()).and_then(|socket| {
                quorate_host::__private::widen_backlog(&socket);
                socket.set_nonblocking(true)?;
                first = first.or(Some(socket.local_addr()?));
                let mut socket = TcpListener::from_std(socket);
                registry.register(&mut socket, Token(place), Interest::READABLE).map(|()| socket)
            });
            let socket = bound.map_err(|error| StartError::Listen {
                address: listener.address().to_owned(),
                error,
            })?;
            listeners.push((listener, socket, true));
        }
        let (connections, ready, ordered) = Default::default();
        let sockets = Self { registry, listeners, may_accept: true, connections, ready, ordered };
        Ok((sockets, first.unwrap_or(([0, 0, 0, 0], 0).into())))
    }

    /// Whether something can be served without waiting.
    pub(crate) fn has_work(&self) -> bool {
        self.ready.iter().any(|it| !it.is_empty())
            || self.may_accept && self.listeners.iter().any(|it| it.2)
    }

    /// How many connections have new orders.
    pub(crate) fn ordered(&self) -> usize {
        self.ordered.iter().map(VecDeque::len).sum()
    }

    /// Notes which sockets are ready.
    pub(crate) fn wake(&mut self, events: &Events, inputs: &mut Vec<Input>) {
        for event in events {
            let id = match usize::BITS {
                64 => Some(ConnectionId::new((event.token().0 & !MARK) as u64)),
                _ => self.connections.keys().copied().rfind(|it| token_of(*it) == event.token()),
            };
            let Some((id, it)) = id.and_then(|id| Some((id, self.connections.get_mut(&id)?)))
            else {
                self.listeners.get_mut(event.token().0).into_iter().for_each(|it| it.2 = true);
                continue;
            };
            it.socket.is_shut |= event.is_read_closed() || event.is_error();
            it.socket.is_readable |= event.is_readable() || it.socket.is_shut;
            if it.stream.is_connecting() {
                let Some(outcome) = outcome(&it.socket.tcp) else { continue };
                it.stream.connected(outcome, inputs);
            }
            if !mem::replace(&mut it.is_ready, true) {
                self.ready[usize::from(it.stream.is_of_member())].push_back(id);
            }
        }
    }

    /// Serves the sockets that are ready: all of members, and a share of the others.
    pub(crate) fn read(&mut self, inputs: &mut Vec<Input>) {
        for (of_members, most) in [(1, usize::MAX), (0, CLIENTS)] {
            for _ in 0..self.ready[of_members].len().min(most) {
                let next = self.ready[of_members].pop_front();
                next.into_iter().for_each(|id| self.exchange(id, |it| &mut it.is_ready, inputs));
            }
        }
        (0..self.listeners.len()).for_each(|place| self.accept(place, inputs));
    }

    /// Serves the connections that have new orders, those of members first.
    pub(crate) fn write(&mut self, inputs: &mut Vec<Input>) {
        while let Some(id) = self.ordered[1].pop_front().or_else(|| self.ordered[0].pop_front()) {
            self.exchange(id, |it| &mut it.is_ordered, inputs);
        }
    }

    fn exchange(
        &mut self,
        id: ConnectionId,
        mark: fn(&mut Connection) -> &mut bool,
        inputs: &mut Vec<Input>,
    ) {
        let Some(it) = self.connections.get_mut(&id) else { return };
        *mark(it) = false;
        if it.stream.exchange(&mut it.socket, inputs) && !mem::replace(&mut it.is_ready, true) {
            self.ready[usize::from(it.stream.is_of_member())].push_back(id);
        }
        if it.stream.is_over() {
            // A child process may still have the socket, so closing it is not enough.
            let _ = self.registry.deregister(&mut it.socket.tcp);
            self.connections.remove(&id);
        }
    }

    pub(crate) fn obey(&mut self, id: ConnectionId, order: Order) {
        let Some(it) = self.connections.get_mut(&id) else { return };
        it.stream.obey(order);
        if !mem::replace(&mut it.is_ordered, true) {
            self.ordered[usize::from(it.stream.is_of_member())].push_back(id);
        }
    }

    pub(crate) fn dial(&mut self, dial: Dial, inputs: &mut Vec<Input>) {
        let tcp = TcpStream::connect(dial.address());
        self.add(Stream::dialed(dial), tcp, inputs);
    }

    fn accept(&mut self, place: usize, inputs: &mut Vec<Input>) {
        for _ in 0..NEWCOMERS {
            let next = self.listeners.get_mut(place).filter(|it| it.2 && self.may_accept);
            let Some((listener, socket, may_have_more)) = next else { return };
            match socket.accept() {
                Ok((tcp, remote)) => {
                    let stream = Stream::accepted(listener, remote, inputs);
                    self.add(stream, Ok(tcp), inputs);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => *may_have_more = false,
                Err(error) => {
                    self.may_accept = false;
                    inputs.push(Input::not_accepted(error));
                }
            }
        }
    }

    fn add(&mut self, mut stream: Stream, tcp: io::Result<TcpStream>, inputs: &mut Vec<Input>) {
        let (token, both) = (token_of(stream.id()), Interest::READABLE | Interest::WRITABLE);
        match tcp.and_then(|mut tcp| self.registry.register(&mut tcp, token, both).map(|()| tcp)) {
            Ok(tcp) => {
                stream.configure(&tcp);
                let socket = Socket::new(tcp);
                self.connections.insert(
                    stream.id(),
                    Connection { socket, stream, is_ready: false, is_ordered: false },
                );
            }
            Err(error) => stream.connected(Err(error), inputs),
        }
    }
}
