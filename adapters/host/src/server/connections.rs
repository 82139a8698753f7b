//! The connections that others have opened: how many there may be, for how long, and how each of them ends.

use super::dialer::LinkId;
use super::io::{ConnectionId, Report, Told};
use super::kind::Event;
use super::long::LongRequests;
use super::{Io, Output};
use crate::group::cluster::known::Life;
use crate::group::council::Permit;
use crate::observer::refusals::{Reason, Refusals};
use crate::signing::Speaker;
use crate::sorted::SortedMap;
use crate::tls::{Guest, Identity, Role, is_of_tls};
use crate::wire::connect::LONGEST_STEP;
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::Welcome;
use quorate::id::{GroupId, NodeId, Slot};
use quorate::membership::roster::MemberId;
use quorate::time::{Instant, Span};
use serde::Serialize;
use std::io;
use std::net::SocketAddr;

/// The most connections of a port without signatures, if the process may open enough files.
const CONNECTIONS: usize = 1_024;
/// The least connections that clients leave to members: enough for each member of the largest group, and for some peers that have
/// not sent their hello.
const MEMBERS: usize = 40;
/// The most connections of a port with signatures that have not proved who connects, and the most of clients.
const UNKNOWN: usize = 128;
const SIGNED_CLIENTS: usize = 256;
/// How many connections one client with a key may have. Several programs can use the key.
pub(super) const OF_ONE_CLIENT: usize = 8;

/// How long a peer has to say who it is, to send a long request once it is admitted, and to take some of the bytes that wait for it.
const PATIENCE: Span = Span::secs(5);
/// The same on a port with signatures.
const SIGNED_PATIENCE: Span = Span::secs(2);
/// For how long such a port gives strangers more time after one was too slow.
const LENIENT: Span = Span::secs(60);
/// How long such a port waits for the first byte of TLS if it also allows connections without. A peer without TLS sends nothing before
/// it has got the nonce.
const FIRST_BYTE: Span = Span::millis(500);
/// How long a client without a key may be idle: its machine may have lost power.
const IDLE: Span = Span::secs(600);
/// How long a node that ends lets its peers read what waits.
pub(super) const FAREWELL: Span = Span::secs(1);
/// The pause after a listener has failed, and how long the log says nothing more about that.
const PAUSE: Span = Span::millis(50);
const SILENCE: Span = Span::secs(60);
/// How often the log names a peer that disagrees about TLS on a port with signatures.
const MISMATCHED: Span = Span::secs(5);

const NEVER: Instant = Instant::from_micros(u64::MAX);

/// The other end of a connection.
#[derive(Clone, Copy, Debug)]
pub(super) enum Peer {
    /// It has not said who it is.
    Stranger,
    Client(Option<Role>),
    /// A member of a Raft group.
    Member(Slot, MemberId),
    /// A node with many groups.
    Node(NodeId, Life),
    /// It has signed the nonce.
    Signed(Speaker, Permit),
    /// The server has closed the connection, and the stream still writes what waits.
    Leaving,
}

impl Peer {
    /// Whether a connection of this peer counts against the same limit as one of the other.
    fn is(self, other: Self) -> bool {
        match (self, other) {
            (Self::Stranger, Self::Stranger) | (Self::Client(_), Self::Client(_)) => true,
            (Self::Member(one, _), Self::Member(other, _)) => one == other,
            (Self::Node(node, one), Self::Node(its, other)) => {
                (node, one.slot) == (its, other.slot)
            }
            (Self::Signed(one, _), Self::Signed(other, _)) => one == other,
            _ => false,
        }
    }
}

/// What a listener accepts.
pub(super) struct Port {
    /// The group of all frames. `None` if there are many.
    group: Option<GroupId>,
    is_signed: bool,
    has_tls: bool,
    allows_plain: bool,
    /// The most connections, or with signatures the most strangers; and the most clients.
    most: usize,
    clients: usize,
    open: usize,
    refusals: Refusals,
    lenient_until: Instant,
}

impl Port {
    /// A port on which peers only say who they are. It uses no more than so many files.
    pub(super) fn unsigned(
        group: Option<GroupId>,
        identity: Option<&Identity>,
        files: usize,
    ) -> Self {
        let most = files.clamp(1, CONNECTIONS);
        // An eighth is for members, or more if that is few.
        let clients = most.saturating_sub((most / 8).max(MEMBERS.min(most / 2)));
        let (has_tls, allows_plain) =
            (identity.is_some(), identity.is_some_and(Identity::allows_plain));
        let refusals = Refusals::default();
        Self {
            group,
            is_signed: false,
            has_tls,
            allows_plain,
            most,
            clients,
            open: 0,
            refusals,
            lenient_until: Instant::ORIGIN,
        }
    }

    /// A port on which peers prove it. It uses less than half of so many files, because the node may have another port.
    pub(super) fn signed(group: GroupId, identity: Option<&Identity>, files: usize) -> Self {
        let (most, clients) = ((files / 8).clamp(1, UNKNOWN), (files / 4).clamp(1, SIGNED_CLIENTS));
        Self { is_signed: true, most, clients, ..Self::unsigned(Some(group), identity, files) }
    }

    const fn patience(&self) -> Span {
        if self.is_signed { SIGNED_PATIENCE } else { PATIENCE }
    }
}

struct Connection {
    remote: Option<SocketAddr>,
    guest: Guest,
    peer: Peer,
    /// When it is closed unless the peer sends something.
    silent_at: Instant,
    /// When it is closed unless the peer reads something.
    slow_at: Instant,
    /// When it counts as one without TLS.
    plain_at: Instant,
    /// Whether further signed replies are dropped.
    is_full: bool,
}

impl Connection {
    const fn new(remote: Option<SocketAddr>, peer: Peer, silent_at: Instant) -> Self {
        Self {
            remote,
            guest: Guest::Unknown,
            peer,
            silent_at,
            slow_at: NEVER,
            plain_at: NEVER,
            is_full: false,
        }
    }
}

/// The open connections. Of two on one port, the older has the lower number.
pub(super) struct Connections {
    ports: Vec<Port>,
    open: SortedMap<ConnectionId, Connection>,
    /// The connections of clients with keys that have ended, until the node takes them.
    pub(super) departed: Vec<ConnectionId>,
    long: LongRequests,
    is_closed: bool,
    /// When the listeners go on after a failure, and from when on the log speaks again of a failure, and of a mismatch.
    accept_at: Instant,
    failure_at: Instant,
    mismatch_at: Instant,
}

impl Connections {
    pub(super) fn new(ports: Vec<Port>) -> Self {
        Self {
            ports,
            open: SortedMap::new(),
            departed: Vec::new(),
            long: LongRequests::default(),
            is_closed: false,
            accept_at: NEVER,
            failure_at: Instant::ORIGIN,
            mismatch_at: Instant::ORIGIN,
        }
    }

    /// Ends the pause of the listeners when an earlier run would have.
    pub(super) const fn accept_as(&mut self, earlier: &Self) {
        self.accept_at = earlier.accept_at;
    }

    /// What the first port has refused, how many connections it has, and how many it may have.
    pub(super) fn figures(&self) -> (Refusals, usize, usize) {
        self.ports.first().map(|it| (it.refusals, it.open, it.most)).unwrap_or_default()
    }

    /// What TLS has shown of the other end.
    pub(super) fn guest(&self, id: ConnectionId) -> &Guest {
        self.open.get(&id).map_or(&Guest::Unknown, |it| &it.guest)
    }

    /// Whether a signed reply would be dropped.
    pub(super) fn is_full(&self, id: ConnectionId) -> bool {
        self.open.get(&id).is_none_or(|it| it.is_full)
    }

    /// The connections on the same port that give way to a new one, the oldest first. With signatures, those that the server has
    /// closed are among them, because no other limit counts for these.
    fn strangers(&self, id: ConnectionId, is_signed: bool) -> impl Iterator<Item = ConnectionId> {
        let is_meant =
            move |it| matches!((it, is_signed), (Peer::Stranger, _) | (Peer::Leaving, true));
        self.beside(id).filter(move |it| is_meant(it.1)).map(|it| it.0)
    }

    /// How many more connections the port of this one takes.
    pub(super) fn room(&self, id: ConnectionId) -> usize {
        let Some(port) = id.port().and_then(|it| self.ports.get(it)) else { return 0 };
        let taken = if port.is_signed { self.strangers(id, true).count() } else { port.open };
        port.most.saturating_sub(taken)
    }

    /// How long a stranger has for a step. One that was too slow may be distant, so the next get more, while half of the room is free.
    fn time_to_greet(&self, id: ConnectionId, now: Instant) -> Span {
        let Some(port) = id.port().and_then(|it| self.ports.get(it)) else { return PATIENCE };
        let is_lenient =
            port.is_signed && now < port.lenient_until && self.room(id) > port.most / 2;
        if is_lenient { LONGEST_STEP } else { port.patience() }
    }

    fn port(&mut self, id: ConnectionId) -> Option<&mut Port> {
        self.ports.get_mut(id.port()?)
    }

    /// The connections on the same port as this one.
    fn beside(&self, id: ConnectionId) -> impl Iterator<Item = (ConnectionId, Peer)> + Clone {
        self.open.iter().filter(move |it| it.0.port() == id.port()).map(|(id, it)| (*id, it.peer))
    }

    /// Those of them whose peer counts as this one, the oldest first.
    fn of(&self, id: ConnectionId, peer: Peer) -> impl Iterator<Item = ConnectionId> + Clone {
        self.beside(id).filter(move |it| it.1.is(peer)).map(|it| it.0)
    }

    fn count(&mut self, id: ConnectionId, why: Reason) {
        self.port(id).into_iter().for_each(|port| port.refusals.count(why));
    }
}

impl Io {
    /// Takes the report of a connection that a listener has accepted. Returns what the node must know.
    pub(super) fn hear_accepted(&mut self, id: ConnectionId, report: Report) -> Option<Event> {
        if let Report::Accepted(remote) = report {
            self.enter(id, remote);
            return None;
        }
        let patience = match report {
            Report::Secured(_) => self.connections.time_to_greet(id, self.now.mono),
            _ => self.connections.port(id)?.patience(),
        };
        let it = self.connections.open.get_mut(&id)?;
        match (report, it.peer) {
            (Report::Gone, _) => self.forget(id),
            (Report::Accepted(_) | Report::Connected(_) | Report::Alerted, _) => {}
            (_, Peer::Leaving) => {}
            (Report::Frames(frames), peer) => {
                if let Peer::Client(_) = peer {
                    it.silent_at = self.now.mono.after(IDLE);
                    self.connections.long.arrived(id);
                }
                return Some(Event::Frames(id, peer, frames));
            }
            (Report::Long(length), Peer::Client(_)) if length <= frame::MOST_LONG_REQUEST => {
                self.connections.long.announce(id, length);
            }
            (Report::Long(length), _) => self.fail(id, &frame::Error::Oversize { length }),
            (Report::Secured(guest), _) => {
                (it.guest, it.plain_at, it.silent_at) =
                    (guest, NEVER, self.now.mono.after(patience));
                return Some(Event::Opened(id));
            }
            (Report::Stuck { is_full: true, .. }, Peer::Client(_)) => {
                self.connections.count(id, Reason::Slow);
                self.abort(id);
            }
            (Report::Stuck { has_advanced, is_full }, _) => {
                let slow_at = self.now.mono.after(patience);
                (it.slow_at, it.is_full) =
                    (if has_advanced { slow_at } else { it.slow_at.min(slow_at) }, is_full);
            }
            (Report::Drained, _) => (it.slow_at, it.is_full) = (NEVER, false),
            (Report::Ended(error), _) => self.fail(id, &error),
        }
        None
    }

    /// Lets the streams read the long requests that have room.
    #[inline]
    pub(super) fn admit_long_requests(&mut self) {
        while let Some((id, length)) = self.connections.long.admit() {
            let (group, until) =
                (self.connections.port(id).and_then(|it| it.group), self.after(PATIENCE));
            self.connections.open.entry(id).and_modify(|it| it.silent_at = until);
            self.tell(id, Told::Admit(length, group));
        }
    }

    /// Adds a connection, if there is room. If not, the one that has waited longest for its hello is closed. So strangers keep no
    /// member out.
    fn enter(&mut self, id: ConnectionId, remote: SocketAddr) {
        let (is_full, is_closed) = (self.connections.room(id) == 0, self.connections.is_closed);
        let Some(port) = self.connections.port(id).filter(|_| !is_closed) else {
            return self.tell(id, Told::Abort);
        };
        let Port { group, is_signed, has_tls, allows_plain, .. } = *port;
        if is_full {
            port.refusals.count(Reason::Full);
            let oldest = self.connections.strangers(id, is_signed).next();
            oldest.into_iter().for_each(|it| self.abort(it));
        }
        if is_full && !is_signed {
            // With TLS the answer would take a handshake, for which there is no room either.
            if !has_tls {
                self.answer(id, group.unwrap_or(GroupId::ZERO), &Welcome::Full);
            }
            return self.tell(id, Told::Close);
        }
        let patience = self.connections.time_to_greet(id, self.now.mono);
        let mut it = Connection::new(Some(remote), Peer::Stranger, self.after(patience));
        if is_signed && allows_plain {
            it.plain_at = self.after(FIRST_BYTE);
        }
        self.connections.port(id).into_iter().for_each(|port| port.open += 1);
        self.connections.open.insert(id, it);
        self.tell(id, Told::Expect(Kind::Hello, group));
    }

    /// Records who is at the other end, and lets it send. Returns `false` if there is no room for another such peer.
    ///
    /// A member has one connection. An older one belongs to an earlier run, or its machine has lost power since. A client with a key
    /// loses its own oldest connection first, so no peer takes the connections of others.
    pub(super) fn identify(&mut self, id: ConnectionId, peer: Peer) -> bool {
        let Some(&mut Port { group, clients, .. }) = self.connections.port(id) else {
            return false;
        };
        let (count, oldest) = {
            let mut same = self.connections.of(id, peer);
            (same.clone().count(), same.next())
        };
        let (most, kind, silent_at) = match peer {
            Peer::Client(_) if count >= clients => {
                self.connections.count(id, Reason::Full);
                return false;
            }
            Peer::Client(_) => (clients, Kind::Request, self.now.mono.after(IDLE)),
            Peer::Signed(Speaker::Client(_), _) => (OF_ONE_CLIENT, Kind::Request, NEVER),
            _ => (1, Kind::Member, NEVER),
        };
        let Some(it) = self.connections.open.get_mut(&id).filter(|it| it.peer.is(Peer::Stranger))
        else {
            return false;
        };
        (it.peer, it.silent_at) = (peer, silent_at);
        match peer {
            Peer::Member(slot, _) | Peer::Signed(Speaker::Member(slot), _) => {
                self.wake_link(LinkId::Member(slot))
            }
            Peer::Node(node, _) => self.wake_link(LinkId::Node(node)),
            _ => {}
        }
        oldest.filter(|_| count >= most).into_iter().for_each(|it| self.abort(it));
        self.tell(id, Told::Expect(kind, group));
        if let Peer::Signed(Speaker::Client(_), _) = peer {
            self.limit_signed_clients(id, clients);
        }
        true
    }

    /// If there are too many connections of clients with keys, closes the oldest one of the client that has the most.
    fn limit_signed_clients(&mut self, beside: ConnectionId, most: usize) {
        let mut of_each = SortedMap::new();
        for (id, peer) in self.connections.beside(beside) {
            if let Peer::Signed(Speaker::Client(client), _) = peer {
                of_each.entry(client).or_insert((0, id)).0 += 1;
            }
        }
        if of_each.values().map(|it| it.0).sum::<usize>() > most {
            of_each.into_values().max_by_key(|it| it.0).into_iter().for_each(|it| self.abort(it.1));
        }
    }

    /// Sends the answer to a first frame.
    pub(super) fn answer(&mut self, id: ConnectionId, group: GroupId, answer: &impl Serialize) {
        frame::encode(Kind::Hello, group, answer).into_iter().for_each(|it| self.reply(id, it));
    }

    /// Closes a connection because of an error, and says so in the log unless the peer has just gone.
    pub(super) fn fail(&mut self, id: ConnectionId, error: &frame::Error) {
        let now = self.now.mono;
        let Some(&Connection { remote: Some(from), peer, .. }) = self.connections.open.get(&id)
        else {
            return;
        };
        let Some(port) = self.connections.port(id) else { return };
        let is_stranger = peer.is(Peer::Stranger);
        if port.is_signed {
            let is_mismatch = matches!(error, frame::Error::Forbidden(_))
                || matches!(error, frame::Error::Io(error) if is_of_tls(error));
            if is_stranger && is_mismatch && now >= self.connections.mismatch_at {
                self.connections.mismatch_at = now.after(MISMATCHED);
                self.warn(format!("a connection to the council's port was dropped: {error}"));
            }
            return self.close(id);
        }
        let group = port.group;
        if port.refusals.count_error(now, error, is_stranger) {
            self.warn(format!("connection from {from} dropped: {error}"));
        }
        if let (frame::Error::Group { .. }, true, Some(group)) = (error, is_stranger, group) {
            // The client reads the right group from the header of this frame. Its content does not matter.
            self.answer(id, group, &Welcome::NotAMember);
        }
        self.close(id);
    }

    /// Closes a connection once its peer has read what waits. It may also be one that the server has opened.
    pub(super) fn close(&mut self, id: ConnectionId) {
        let until = self.after(if self.connections.is_closed { FAREWELL } else { PATIENCE });
        let is_dialed = id.port().is_none();
        if is_dialed {
            self.connections.open.insert(id, Connection::new(None, Peer::Stranger, NEVER));
        }
        let Some(it) = self.connections.open.get_mut(&id) else { return };
        let peer = std::mem::replace(&mut it.peer, Peer::Leaving);
        it.slow_at = it.slow_at.min(until);
        self.note_departure(id, peer);
        self.tell(id, Told::Close);
    }

    /// Closes a connection without writing what waits.
    pub(super) fn abort(&mut self, id: ConnectionId) {
        self.forget(id);
        self.tell(id, Told::Abort);
    }

    /// Removes a connection whose stream has ended.
    pub(super) fn forget(&mut self, id: ConnectionId) {
        if let Some(it) = self.connections.open.remove(&id) {
            self.connections.port(id).into_iter().for_each(|port| port.open -= 1);
            self.note_departure(id, it.peer);
        }
    }

    fn note_departure(&mut self, id: ConnectionId, peer: Peer) {
        self.connections.long.forget(id);
        if let Peer::Signed(Speaker::Client(_), _) = peer {
            self.connections.departed.push(id);
        }
    }

    /// Closes the connections of the members for which `is_removed` says so.
    pub(super) fn abort_members(&mut self, is_removed: impl Fn(Slot, MemberId) -> bool) {
        self.abort_peers(&|it| matches!(it, Peer::Member(slot, id) if is_removed(slot, id)));
    }

    /// The same for any peers.
    pub(super) fn abort_peers(&mut self, is_meant: &dyn Fn(Peer) -> bool) {
        let removed = self.connections.open.iter().filter(|it| is_meant(it.1.peer));
        removed.map(|it| *it.0).collect::<Vec<_>>().into_iter().for_each(|it| self.abort(it));
    }

    /// Takes no more frames from any member. A member still gets the answer to its introduction, because it takes a node that does not
    /// answer for an older program.
    pub(super) fn close_members(&mut self) {
        let members =
            self.connections.open.iter().filter(|it| matches!(it.1.peer, Peer::Member(..)));
        Vec::from_iter(members.map(|it| *it.0)).into_iter().for_each(|it| self.close(it));
    }

    /// Closes every connection, and accepts no more. Clients still get the replies that wait.
    pub(super) fn close_connections(&mut self) {
        self.connections.is_closed = true;
        Vec::from_iter(self.connections.open.keys().copied())
            .into_iter()
            .for_each(|it| self.close(it));
    }

    /// Whether the server must hear when this connection has ended.
    pub(super) fn knows(&self, id: ConnectionId) -> bool {
        self.connections.open.contains_key(&id) || id.port().is_none()
    }

    /// Whether no connection is open, and no disk has work.
    pub(super) fn is_quiet(&self) -> bool {
        self.connections.open.is_empty() && self.disks.is_idle()
    }

    pub(super) fn not_accepted(&mut self, error: &io::Error) {
        self.connections.accept_at = self.after(PAUSE);
        if self.now.mono >= self.connections.failure_at {
            self.connections.failure_at = self.now.mono.after(SILENCE);
            self.warn(format!("connections wait, because this node cannot accept them: {error}"));
        }
    }

    /// Handles the timeouts that are due.
    pub(super) fn look_at_connections(&mut self) {
        if self.is_due(self.connections.accept_at) {
            self.connections.accept_at = NEVER;
            self.outputs.push(Output::Accept);
        }
        let times = |(id, it): (&ConnectionId, &Connection)| {
            (*id, it.peer, [it.slow_at, it.silent_at, it.plain_at])
        };
        for (id, peer, [slow_at, silent_at, plain_at]) in
            Vec::from_iter(self.connections.open.iter().map(times))
        {
            if self.is_due(slow_at) {
                self.connections.count(id, Reason::Slow);
                self.abort(id);
            } else if self.is_due(silent_at) {
                if peer.is(Peer::Stranger) {
                    self.connections.count(id, Reason::Silent);
                    let until = self.now.mono.after(LENIENT);
                    self.connections.port(id).into_iter().for_each(|it| it.lenient_until = until);
                }
                self.abort(id);
            } else if self.is_due(plain_at) {
                self.connections.open.entry(id).and_modify(|it| it.plain_at = NEVER);
                self.tell(id, Told::Plain);
            }
        }
    }
}
