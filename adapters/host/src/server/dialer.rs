//! The connections that this node opens. A *link* keeps one connection to another node open.
//!
//! A link resolves the name, and tries one address after the other. On each it lets the node's handshake decide. If none is accepted,
//! or the connection is lost, the link drops the frames that wait, pauses, and begins again. The protocol sends again what matters.

use super::io::{Bytes, ConnectionId, Dial, Happened, Lane, Report, Told};
use super::kind::Node;
use super::{Io, Output};
use crate::sorted::SortedMap;
use crate::tls::rustls::pki_types::ServerName;
use crate::tls::{Identity, is_of_tls};
use crate::wire::frame::{self, Kind};
use quorate::id::{GroupId, NodeId, Slot};
use quorate::time::{Instant, Span};
use std::collections::VecDeque;
use std::fmt;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;

/// How long an attempt to connect may take, and how long the other end may take no bytes.
const PATIENCE: Span = Span::secs(2);
/// The most frames that wait for a connection, and the most bytes in them.
const FRAMES: usize = 1_024;
const BYTES: usize = 32 << 20;

/// Whom a link leads to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum LinkId {
    Member(Slot),
    /// A node with many groups, or one that is only asked how its group stands.
    Node(NodeId),
    /// The node that is asked whether the members have changed.
    Search,
}

/// The other end of a link.
pub(super) struct Target {
    /// As `HOST:PORT`.
    pub(super) address: String,
    /// The name in its certificate.
    pub(super) name: ServerName<'static>,
    pub(super) group: GroupId,
    /// How long it has for each answer in the handshake.
    pub(super) patience: Span,
    /// The pause before the link begins again.
    pub(super) pause: Span,
}

/// One try of one address.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    pub(super) link: LinkId,
    pub(super) connection: ConnectionId,
    pub(super) address: SocketAddr,
    /// Whether this is not an address of the name, but the one that the other node has given.
    pub(super) has_moved: bool,
}

/// What has happened in a handshake.
pub(super) enum Greeting<'a> {
    /// The connection is open. This end has that address.
    Opened(SocketAddr),
    /// The body of the frame that was expected.
    Frame(&'a [u8]),
    Broke(frame::Error),
}

/// How a handshake goes on.
pub(super) enum Verdict {
    /// Wait for one frame of this kind.
    Await(Kind),
    /// The node will call [`accept_link`](Io::accept_link).
    Hold,
    Accept,
    /// Connect to the same address again.
    Again,
    /// Try the next address.
    Next(Failure),
    /// Remove the link.
    End,
}

/// Why an attempt has failed.
#[derive(Debug)]
pub(super) enum Failure {
    Unresolved(io::Error),
    Broke(frame::Error),
    /// One end has refused the other, for this reason.
    Refused(String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unresolved(error) => error.fmt(f),
            Self::Broke(error) => error.fmt(f),
            Self::Refused(why) => f.write_str(why),
        }
    }
}

impl Failure {
    /// The other node is not there, or busy.
    pub(super) const SILENT: Self = Self::Broke(frame::Error::Closed);

    /// The reason, if it may not go away by itself.
    pub(super) fn lasting(&self) -> Option<String> {
        match self {
            Self::Broke(frame::Error::Io(error)) if !is_of_tls(error) => None,
            Self::Broke(frame::Error::Closed) => None,
            _ => Some(self.to_string()),
        }
    }
}

/// Why a link has no connection.
pub(super) enum Miss {
    /// No address was accepted.
    Failed(Failure),
    /// The connection has ended.
    Lost(io::Error),
}

#[derive(Clone, Copy)]
enum State {
    Paused(Instant),
    Resolving(ConnectionId),
    Trying {
        attempt: Attempt,
        stage: Stage,
        is_plain: bool,
        until: Instant,
    },
    /// With the time at which the connection ends unless it takes some bytes.
    Open(ConnectionId, Option<Instant>),
}

#[derive(Clone, Copy)]
enum Stage {
    Connects,
    /// This end has that address.
    Secures(SocketAddr),
    Greets,
}

struct Link {
    target: Target,
    state: State,
    /// The addresses that are left, and whether each was given by the other node.
    rest: VecDeque<(SocketAddr, bool)>,
    /// The failure that says most, of those since the name was resolved.
    failure: Option<Failure>,
    waiting: Vec<Bytes>,
    waiting_bytes: usize,
    /// Whether further bulk data is dropped.
    is_full: bool,
}

impl Link {
    const fn connection(&self) -> Option<ConnectionId> {
        match self.state {
            State::Paused(_) => None,
            State::Resolving(id) | State::Open(id, _) => Some(id),
            State::Trying { attempt, .. } => Some(attempt.connection),
        }
    }
}

type Resolve = Arc<dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync>;

/// All links of a node.
pub(super) struct Links {
    all: SortedMap<LinkId, Link>,
    identity: Option<Identity>,
    resolve: Resolve,
    last: ConnectionId,
}

impl Links {
    pub(super) const fn new(identity: Option<Identity>, resolve: Resolve) -> Self {
        Self { all: SortedMap::new(), identity, resolve, last: ConnectionId::first(None) }
    }

    /// Uses none of the numbers that an earlier run has given. No link may have taken a step yet.
    pub(super) const fn count_on_from(&mut self, earlier: &Self) {
        self.last = earlier.last;
    }

    /// Whether bulk data for this link would be dropped.
    pub(super) fn is_full(&self, id: LinkId) -> bool {
        self.all.get(&id).is_none_or(|it| it.is_full || !matches!(it.state, State::Open(..)))
    }

    fn with(&mut self, connection: ConnectionId) -> Option<(LinkId, &mut Link)> {
        self.all
            .iter_mut()
            .find(|it| it.1.connection() == Some(connection))
            .map(|(id, it)| (*id, it))
    }
}

impl Io {
    /// Adds a link, in the place of one with the same name.
    pub(super) fn open_link(&mut self, id: LinkId, target: Target) {
        self.close_link(id);
        let (state, rest, waiting) =
            (State::Paused(self.after(Span::ZERO)), VecDeque::new(), Vec::new());
        let link =
            Link { target, state, rest, failure: None, waiting, waiting_bytes: 0, is_full: false };
        self.links.all.insert(id, link);
    }

    /// Removes a link. An open connection still writes what was sent.
    pub(super) fn close_link(&mut self, id: LinkId) {
        match self.links.all.remove(&id).map(|it| it.state) {
            Some(State::Open(connection, _)) => self.close(connection),
            Some(State::Trying { attempt, .. }) => self.tell(attempt.connection, Told::Abort),
            _ => {}
        }
    }

    pub(super) fn close_links(&mut self) {
        while let Some(&id) = self.links.all.keys().next() {
            self.close_link(id);
        }
    }

    /// Sends a frame to another node. It may be lost.
    pub(super) fn send(&mut self, to: LinkId, frame: Bytes, lane: Lane) {
        let Some(link) = self.links.all.get_mut(&to) else { return };
        if let State::Open(connection, _) = link.state {
            return self.tell(connection, Told::Send(frame, lane));
        }
        let bytes = link.waiting_bytes + frame.as_ref().len();
        if lane != Lane::Bulk && link.waiting.len() < FRAMES && bytes <= BYTES {
            link.waiting_bytes = bytes;
            link.waiting.push(frame);
        }
    }

    /// Handles the timeouts that are due.
    pub(super) fn look_at_links(&mut self, node: &mut dyn Node) {
        for (id, state) in Vec::from_iter(self.links.all.iter().map(|(id, it)| (*id, it.state))) {
            match state {
                State::Paused(until) if self.is_due(until) => self.resolve(node, id),
                State::Trying { attempt, until, .. } if self.is_due(until) => {
                    let error = frame::Error::Io(ErrorKind::TimedOut.into());
                    self.hear_dialed(node, attempt.connection, Report::Ended(error));
                }
                State::Open(_, Some(until)) if self.is_due(until) => {
                    self.miss(node, id, Miss::Lost(ErrorKind::WouldBlock.into()));
                }
                _ => {}
            }
        }
    }

    fn resolve(&mut self, node: &mut dyn Node, id: LinkId) {
        let Some(link) = self.links.all.get_mut(&id) else { return };
        let lookup = self.links.last.advance();
        link.state = State::Resolving(lookup);
        if let Ok(address) = link.target.address.parse() {
            return self.resolved(node, lookup, Ok(vec![address]));
        }
        let (resolve, name) = (Arc::clone(&self.links.resolve), link.target.address.clone());
        self.run(move || Happened::Resolved(lookup, resolve(&name)));
    }

    /// Tries the addresses that the name stands for now, and then the one that the other node has given.
    pub(super) fn resolved(
        &mut self,
        node: &mut dyn Node,
        lookup: ConnectionId,
        found: io::Result<Vec<SocketAddr>>,
    ) {
        let Some((id, link)) = self.links.with(lookup) else { return };
        link.rest = found.iter().flatten().map(|it| (*it, false)).collect();
        let given = node.given_address(id).filter(|it| !link.rest.contains(&(*it, false)));
        link.rest.extend(given.map(|it| (it, true)));
        link.failure = found.err().map(Failure::Unresolved);
        self.try_next(node, id);
    }

    fn try_next(&mut self, node: &mut dyn Node, id: LinkId) {
        let Some(link) = self.links.all.get_mut(&id) else { return };
        match link.rest.pop_front() {
            Some(address) => self.dial(id, address, false),
            None => {
                let unknown =
                    || Failure::Broke(frame::Error::Io(ErrorKind::AddrNotAvailable.into()));
                let failure = link.failure.take().unwrap_or_else(unknown);
                self.miss(node, id, Miss::Failed(failure));
            }
        }
    }

    fn dial(&mut self, id: LinkId, (address, has_moved): (SocketAddr, bool), is_plain: bool) {
        let (connection, until) = (self.links.last.advance(), self.after(PATIENCE));
        let Some(link) = self.links.all.get_mut(&id) else { return };
        let attempt = Attempt { link: id, connection, address, has_moved };
        link.state = State::Trying { attempt, stage: Stage::Connects, is_plain, until };
        let identity = self.links.identity.clone().filter(|_| !is_plain);
        let tls = identity.map(|it| (it, link.target.name.clone()));
        self.outputs.push(Output::Connect(Box::new(Dial { connection, address, tls })));
    }

    /// Pauses a link that has no connection, and tells the node.
    fn miss(&mut self, node: &mut dyn Node, id: LinkId, why: Miss) {
        let Some(pause) = self.links.all.get(&id).map(|it| it.target.pause) else { return };
        let until = self.after(pause);
        let Some(link) = self.links.all.get_mut(&id) else { return };
        (link.waiting, link.waiting_bytes, link.is_full) = (Vec::new(), 0, false);
        if let State::Open(connection, _) = std::mem::replace(&mut link.state, State::Paused(until))
        {
            self.tell(connection, Told::Abort);
        }
        node.miss(self, id, why);
    }

    /// Makes a link that has just failed pause for longer.
    pub(super) fn pause_link(&mut self, id: LinkId, pause: Span) {
        if let Some(Link { state: State::Paused(until), .. }) = self.links.all.get_mut(&id) {
            *until = self.now.mono.after(pause);
        }
    }

    /// Takes the report of a connection that this node has opened.
    pub(super) fn hear_dialed(
        &mut self,
        node: &mut dyn Node,
        connection: ConnectionId,
        report: Report,
    ) {
        let may_be_plain = self.links.identity.as_ref().is_some_and(Identity::allows_plain);
        let Some((id, link)) = self.links.with(connection) else {
            if matches!(report, Report::Gone) {
                self.forget(connection);
            }
            return;
        };
        let lost = |error| match error {
            frame::Error::Io(error) => Miss::Lost(error),
            _ => Miss::Lost(ErrorKind::ConnectionReset.into()),
        };
        let (attempt, stage, is_plain) = match (&mut link.state, &report) {
            (State::Open(_, until), &Report::Stuck { has_advanced, is_full }) => {
                *until = until.filter(|_| !has_advanced).or(Some(self.now.mono.after(PATIENCE)));
                return link.is_full = is_full;
            }
            (State::Open(_, until), Report::Drained) => {
                return (*until, link.is_full) = (None, false);
            }
            // The other node sends nothing after the handshake.
            (State::Open(..), _) => {
                let error =
                    if let Report::Ended(error) = report { error } else { frame::Error::Closed };
                return self.miss(node, id, lost(error));
            }
            (&mut State::Trying { attempt, stage, is_plain, .. }, _) => (attempt, stage, is_plain),
            (State::Paused(_) | State::Resolving(_), _) => return,
        };
        let verdict = match (stage, report) {
            (Stage::Connects, Report::Connected(local)) => {
                return self.expect(attempt, Stage::Secures(local), Kind::Hello);
            }
            (Stage::Secures(local), Report::Secured(_)) => {
                node.greet(self, attempt, Greeting::Opened(local))
            }
            (Stage::Greets, Report::Frames(frames)) => {
                let body = frames.iter().next().map_or(&[][..], |it| it.1);
                node.greet(self, attempt, Greeting::Frame(body))
            }
            // The other node may have no TLS yet.
            (Stage::Secures(_), Report::Ended(_)) if may_be_plain && !is_plain => {
                self.tell(connection, Told::Abort);
                return self.dial(id, (attempt.address, attempt.has_moved), true);
            }
            (Stage::Greets, Report::Ended(error)) => {
                node.greet(self, attempt, Greeting::Broke(error))
            }
            (_, Report::Ended(error)) => Verdict::Next(Failure::Broke(error)),
            _ => return,
        };
        self.follow(node, attempt, verdict);
    }

    /// Gives the other node time for its next frame.
    fn expect(&mut self, attempt: Attempt, next: Stage, kind: Kind) {
        let Some(link) = self.links.all.get_mut(&attempt.link) else { return };
        let Target { group, patience, .. } = link.target;
        if let State::Trying { stage, until, .. } = &mut link.state {
            (*stage, *until) = (next, self.now.mono.after(patience));
        }
        self.tell(attempt.connection, Told::Expect(kind, Some(group)));
    }

    fn follow(&mut self, node: &mut dyn Node, attempt: Attempt, verdict: Verdict) {
        match verdict {
            Verdict::Await(kind) => self.expect(attempt, Stage::Greets, kind),
            Verdict::Hold => {}
            Verdict::Accept => drop(self.accept_link(attempt)),
            Verdict::End => self.close_link(attempt.link),
            Verdict::Again => {
                self.tell(attempt.connection, Told::Abort);
                self.dial(attempt.link, (attempt.address, attempt.has_moved), false);
            }
            Verdict::Next(failure) => {
                // A close lets TLS say what was wrong.
                self.close(attempt.connection);
                let Some(link) = self.links.all.get_mut(&attempt.link) else { return };
                if failure.lasting().is_some()
                    || link.failure.as_ref().is_none_or(|it| it.lasting().is_none())
                {
                    link.failure = Some(failure);
                }
                self.try_next(node, attempt.link);
            }
        }
    }

    /// Lets the frames of a link use this connection. Returns `false` if the attempt is over.
    pub(super) fn accept_link(&mut self, attempt: Attempt) -> bool {
        let Some((_, link)) = self.links.with(attempt.connection) else { return false };
        (link.state, link.waiting_bytes) = (State::Open(attempt.connection, None), 0);
        let waiting = std::mem::take(&mut link.waiting);
        // So the stream notices when the other node closes the connection.
        self.tell(attempt.connection, Told::Expect(Kind::Hello, None));
        waiting
            .into_iter()
            .for_each(|it| self.tell(attempt.connection, Told::Send(it, Lane::Message)));
        true
    }
}
