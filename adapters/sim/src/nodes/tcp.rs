//! Simulated TCP. Bytes arrive late, in pieces and in order. A connection takes only so many that were not read.
//!
//! Across a partition nothing arrives, and nothing is lost: the sender tries again. A connection that a node or an office has opened breaks after
//! [`SILENCE`], as with the settings of `Stream::configure`. A machine that loses power closes nothing, so the other end is reset only
//! when it sends again.

use super::coverage::ServerMark;
use super::deployment::{Deployment, Due};
use crate::swarm::hash::fold;
use crate::swarm::oracle::Verdict;
use quorate_host::server::ConnectionId;
use quorate_host::sorted::SortedMap;
use quorate_host::wire::socket;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::{IpAddr, SocketAddr};

/// In microseconds, as are the next two.
const SILENCE: u64 = socket::SILENCE.as_micros() as u64;
/// The pause before the first packet of a connection is sent again.
const KNOCK: u64 = 1_000_000;
/// The shortest and the longest pause before bytes are sent again.
const RESEND: (u64, u64) = (200_000, 2_000_000);
/// Into how many segments a congestion window is cut, so that both links of a way are busy at once.
const SEGMENTS: u64 = 4;

/// One end of a connection. Side 0 has opened it.
#[derive(Clone, Copy, Debug)]
pub(super) struct End {
    pub(super) connection: u64,
    side: usize,
}

impl End {
    pub(super) const fn dialing(connection: u64) -> Self {
        Self { connection, side: 0 }
    }

    const fn other(self) -> Self {
        Self { side: 1 - self.side, ..self }
    }
}

/// Who has the socket.
#[derive(Clone, Copy, Debug)]
pub(super) enum Owner {
    /// The process with this number.
    Node(u64, ConnectionId),
    /// The [office](super::offices) with this number.
    Office(usize, ConnectionId),
    /// Another client, or the operator.
    Line,
}

/// What happens on a connection.
#[derive(Clone, Copy, Debug)]
pub(super) enum Packet {
    /// The first packet arrives at the listener.
    Knock,
    /// Its answer arrives.
    Answer(Result<(), ErrorKind>),
    /// The bytes of this end arrive, up to this many since the first. The end of the stream counts as one more.
    Bytes(u64),
    /// So many bytes of this end reach the link of the other machine. They end at `count`.
    Segment { count: u64, bytes: u64 },
    /// This end sends again what has not arrived.
    Resend,
    /// This end may write again.
    Room,
    /// This end breaks.
    Break(ErrorKind),
}

#[derive(Default)]
struct Side {
    /// `None` before it is accepted, and after it is closed.
    owner: Option<Owner>,
    is_open: bool,
    /// What it has written and what has not arrived yet.
    flying: VecDeque<u8>,
    /// How many bytes it has written, and for how many a packet is under way.
    written: u64,
    sent: u64,
    /// On a link with a bandwidth: how many of them have left the socket. The end of the stream counts as one more.
    launched: Option<u64>,
    /// Since when its packets get no answer, and whether it will send them again.
    stalled: Option<u64>,
    resends: bool,
    is_blocked: bool,
    received: VecDeque<u8>,
    has_received_all: bool,
    error: Option<ErrorKind>,
}

pub(super) struct Connection {
    sides: [Side; 2],
    from: IpAddr,
    to: SocketAddr,
    /// The only node that may accept it. A client checks the identity of its group, which the simulator does for it.
    only: Option<usize>,
    /// The most bytes in each direction that were written and not read.
    window: usize,
}

pub(super) type Connections = SortedMap<u64, Connection>;

impl Connection {
    /// This side, and the other one.
    fn both(&mut self, end: End) -> (&mut Side, &mut Side) {
        let [first, second] = &mut self.sides;
        if end.side == 0 { (first, second) } else { (second, first) }
    }

    /// The machine of this end, and that of the other one.
    const fn way(&self, end: End) -> (IpAddr, IpAddr) {
        if end.side == 0 { (self.from, self.to.ip()) } else { (self.to.ip(), self.from) }
    }

    /// Whether it was refused, or has broken for the side that has opened it.
    pub(super) const fn has_failed(&self) -> bool {
        self.sides[0].error.is_some()
    }

    /// Whether the node that has accepted it has closed it.
    pub(super) const fn is_dismissed(&self) -> bool {
        self.sides[1].is_open && self.sides[1].owner.is_none()
    }
}

/// A socket that does not block.
pub(super) struct Socket<'a> {
    own: &'a mut Side,
    /// How many more bytes it takes.
    room: usize,
    hash: &'a mut u64,
}

impl Read for Socket<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match (self.own.is_open && !self.own.received.is_empty(), self.own.error) {
            (true, _) => self.own.received.read(into),
            (false, Some(error)) => Err(error.into()),
            (false, None) if self.own.is_open && self.own.has_received_all => Ok(0),
            (false, None) => Err(ErrorKind::WouldBlock.into()),
        }
    }
}

impl Write for Socket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.own.error.map_or(Ok(()), Err)?;
        if self.room == 0 || !self.own.is_open {
            self.own.is_blocked = self.own.is_open;
            return Err(ErrorKind::WouldBlock.into());
        }
        let before = self.room;
        for slice in slices {
            let taken = &slice[..slice.len().min(self.room)];
            self.own.flying.extend(taken);
            *self.hash = fold(*self.hash, &taken);
            self.room -= taken.len();
        }
        self.own.written += (before - self.room) as u64;
        Ok(before - self.room)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Deployment {
    /// Begins to connect.
    pub(super) fn dial(
        &mut self,
        owner: Owner,
        (from, to): (IpAddr, SocketAddr),
        only: Option<usize>,
        window: usize,
    ) -> End {
        let end = End::dialing(self.world.queue.number());
        let sides = [Side { owner: Some(owner), ..Side::default() }, Side::default()];
        self.connections.insert(end.connection, Connection { sides, from, to, only, window });
        self.send(end, Packet::Knock);
        end
    }

    fn send(&mut self, end: End, packet: Packet) {
        self.send_after(0, end, packet);
    }

    fn send_after(&mut self, wait: u64, end: End, packet: Packet) {
        let way = self.connections.get(&end.connection).map(|it| it.way(end));
        let latency = way.map_or(0, |(from, to)| self.latency(from, to));
        let delay = self.about(self.settings.network);
        self.world.after(wait + latency + delay, Due::Packet(end, packet));
    }

    /// Gives the link as much of what this end has written as the congestion window allows. Returns false if no link of the way has a
    /// bandwidth.
    fn launch(&mut self, end: End) -> bool {
        let Some((from, to)) = self.connections.get(&end.connection).map(|it| it.way(end)) else {
            return false;
        };
        let Some(window) = self.congestion_window(from, to) else { return false };
        while let Some(connection) = self.connections.get_mut(&end.connection) {
            let (own, _) = connection.both(end);
            let arrived = own.written - own.flying.len() as u64;
            let launched = own.launched.unwrap_or(arrived);
            let all = own.written + u64::from(own.owner.is_none());
            let count = all.min(arrived + window).min(launched + window / SEGMENTS);
            if count <= launched || own.error.is_some() {
                break;
            }
            own.launched = Some(count);
            let bytes = count - launched;
            let wait = self.time_to_leave(from, bytes);
            self.send_after(wait, end, Packet::Segment { count, bytes });
        }
        true
    }

    /// Lets the owner of a socket read and write, and sends what it has written.
    pub(super) fn with_socket<T>(
        &mut self,
        end: End,
        act: impl FnOnce(&mut Socket<'_>) -> T,
    ) -> Option<T> {
        let connection = self.connections.get_mut(&end.connection)?;
        let window = connection.window;
        let (own, other) = connection.both(end);
        let (unread, was_blocked) = (own.received.len(), own.is_blocked);
        let room = window.saturating_sub(own.flying.len() + other.received.len());
        let result = act(&mut Socket { own, room, hash: &mut self.world.hash });
        let has_made_room = own.received.len() < unread && std::mem::take(&mut other.is_blocked);
        let (before, written) = (std::mem::replace(&mut own.sent, own.written), own.written);
        if own.is_blocked && !was_blocked {
            self.marks.note(ServerMark::Blocked);
        }
        if has_made_room {
            self.send(end.other(), Packet::Room);
        }
        if written > before && !self.launch(end) {
            if self.world.rng.below(8) == 0 {
                let piece = self.world.rng.below(written - before);
                self.send(end, Packet::Bytes(before + piece));
            }
            self.send(end, Packet::Bytes(written));
        }
        Some(result)
    }

    /// Closes a socket. What was written still arrives, unless the machine has lost power.
    pub(super) fn close(&mut self, end: End, has_lost_power: bool) {
        let Some(connection) = self.connections.get_mut(&end.connection) else { return };
        let (own, other) = connection.both(end);
        own.owner = None;
        let (last, asks) = (
            own.written + 1,
            end.side == 1 && matches!(other.owner, Some(Owner::Node(..) | Owner::Office(..))),
        );
        if other.owner.is_none() {
            self.connections.remove(&end.connection);
        } else if has_lost_power || own.error.is_some() {
            (own.error, own.received) = (Some(ErrorKind::ConnectionAborted), VecDeque::new());
            own.flying.clear();
            self.send(end.other(), Packet::Room);
            if asks {
                self.world
                    .after(SILENCE, Due::Packet(end.other(), Packet::Break(ErrorKind::TimedOut)));
            }
        } else if !self.launch(end) {
            self.send(end, Packet::Bytes(last));
        }
    }

    /// Resets one of the connections, as a router may.
    pub(super) fn reset_any(&mut self) {
        let nth = self.world.rng.below(self.connections.len() as u64) as usize;
        let Some(end) = self.connections.keys().nth(nth).copied().map(End::dialing) else { return };
        self.marks.note(ServerMark::Reset);
        self.send(end, Packet::Break(ErrorKind::ConnectionReset));
        self.send(end.other(), Packet::Break(ErrorKind::ConnectionReset));
    }

    pub(super) fn deliver(&mut self, end: End, packet: Packet) -> Verdict {
        let Some(connection) = self.connections.get_mut(&end.connection) else { return Ok(()) };
        let local = SocketAddr::new(connection.from, end.connection as u16 | 1 << 15);
        let (_, to) = connection.way(end);
        let (own, _) = connection.both(end);
        match packet {
            Packet::Knock => {
                self.knock(end, local);
                Ok(())
            }
            Packet::Answer(answer) => {
                (own.is_open, own.error) = (answer.is_ok(), own.error.or(answer.err()));
                let local = answer.map(|()| local).map_err(Into::into);
                match own.owner {
                    Some(Owner::Node(process, id)) => self.connected(process, id, local),
                    Some(Owner::Office(office, id)) => self.offices.connected(office, id, local),
                    Some(Owner::Line) | None => {}
                }
                self.wake(end)
            }
            Packet::Bytes(count) => self.arrive(end, count),
            Packet::Segment { count, bytes } => {
                let delay = self.time_to_enter(to, bytes);
                self.world.after(delay, Due::Packet(end, Packet::Bytes(count)));
                Ok(())
            }
            Packet::Resend => {
                own.resends = false;
                let all = own.written + u64::from(own.owner.is_none());
                let count = own.launched.unwrap_or(all);
                self.arrive(end, count)
            }
            Packet::Room => {
                own.is_blocked = false;
                self.wake(end)
            }
            Packet::Break(error) => {
                own.error.get_or_insert(error);
                own.flying.clear();
                self.wake(end)
            }
        }
    }

    fn knock(&mut self, end: End, remote: SocketAddr) {
        let Some(&Connection { from, to, only, .. }) = self.connections.get(&end.connection) else {
            return;
        };
        let machine = self.nodes.iter().position(|it| it.address.ip() == to.ip());
        // Where no machine is, a router may say so.
        if !self.world.splits.connects(from, to.ip())
            || machine.is_none() && self.world.rng.below(4) == 0
        {
            return self.world.after(KNOCK, Due::Packet(end, Packet::Knock));
        }
        let machine = machine.filter(|at| only.is_none_or(|it| it == *at));
        let owner = machine.and_then(|at| self.accept(at, to, remote, end.other()));
        self.connections.entry(end.connection).and_modify(|it| {
            (it.sides[1].owner, it.sides[1].is_open) = (owner, owner.is_some());
        });
        self.send(end, Packet::Answer(owner.map(drop).ok_or(ErrorKind::ConnectionRefused)));
    }

    fn arrive(&mut self, end: End, count: u64) -> Verdict {
        let Some(&Connection { from, to, .. }) = self.connections.get(&end.connection) else {
            return Ok(());
        };
        let (now, is_cut) = (self.world.now, !self.world.splits.connects(from, to.ip()));
        let Some(connection) = self.connections.get_mut(&end.connection) else { return Ok(()) };
        let (own, other) = connection.both(end);
        if own.error.is_some() {
            return Ok(());
        }
        if is_cut {
            let silence = now - *own.stalled.get_or_insert(now);
            if silence >= SILENCE
                && end.side == 0
                && matches!(own.owner, Some(Owner::Node(..) | Owner::Office(..)))
            {
                self.marks.note(ServerMark::TimedOut);
                return self.deliver(end, Packet::Break(ErrorKind::TimedOut));
            }
            if !std::mem::replace(&mut own.resends, true) {
                let pause = (silence / 2).clamp(RESEND.0, RESEND.1);
                self.world.after(pause, Due::Packet(end, Packet::Resend));
            }
            return Ok(());
        }
        own.stalled = None;
        if other.owner.is_none() || other.error.is_some() {
            self.send(end, Packet::Break(ErrorKind::ConnectionReset));
            return Ok(());
        }
        let arrived = own.written - own.flying.len() as u64;
        let new = count.min(own.written).saturating_sub(arrived) as usize;
        other.received.extend(&own.flying.make_contiguous()[..new]);
        own.flying.drain(..new);
        if count > own.written {
            other.has_received_all = true;
            // A socket that is closed with unread bytes resets its connection.
            other.error = (!own.received.is_empty()).then_some(ErrorKind::ConnectionReset);
        }
        self.launch(end);
        self.wake(end.other())
    }

    /// Tells the owner of a socket that it is ready.
    fn wake(&mut self, end: End) -> Verdict {
        match self.connections.get(&end.connection).and_then(|it| it.sides[end.side].owner) {
            Some(Owner::Node(process, id)) => self.note_ready(process, id),
            Some(Owner::Office(office, _)) => self.offices.wake(office, self.world.now),
            Some(Owner::Line) => return self.serve_line(end.connection),
            None => {}
        }
        Ok(())
    }
}
