//! The connections that this node opens. A *link* keeps one connection to another node open.
//!
//! A link resolves the name, and lets its addresses [race](Race). On each winner it lets the node's handshake decide. If none is accepted, or the
//! connection is lost, the link drops the frames that wait, pauses, and begins again. The protocol sends again what matters. The pauses grow while
//! the other node is away, until that connects to this one. A node that answers is asked at a steady pace: the checks for rivals and copies count on that.

use super::io::{Bytes, ConnectionId, Dial, Happened, Lane, Report, Told};
use super::kind::Node;
use super::{Io, Output};
use crate::sorted::SortedMap;
use crate::tls::rustls::pki_types::ServerName;
use crate::tls::{Identity, is_of_tls};
use crate::wire::connect::{Lookup, Race, backoff, link_patience};
use crate::wire::frame::{self, Kind};
use quorate::id::{GroupId, NodeId, Slot};
use quorate::time::{Instant, Span};
use std::fmt;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;

/// How long an attempt to connect may take at first, and how long the other end may take no bytes.
const PATIENCE: Span = Span::secs(2);
/// The most frames that wait for a connection, and the most bytes in them.
const FRAMES: usize = 1_024;
const BYTES: usize = 32 << 20;
/// The most names whose addresses are remembered.
const NAMES: usize = 4_096;

/// Whom a link leads to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum LinkId {
    Member(Slot),
    /// A node with many groups, or one that is only asked how its group stands.
    Node(NodeId),
    /// The node that is asked whether the members have changed, and the pending one that is asked for its key.
    Search,
    Pending,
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
    /// The attempts to connect end then.
    Racing(Instant),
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

impl Stage {
    fn timed_out(self) -> Report {
        let why = match self {
            Self::Connects => "timed out connecting",
            Self::Secures(_) => "timed out in the handshake",
            Self::Greets => "timed out waiting for its hello",
        };
        Report::Ended(frame::Error::Io(io::Error::new(ErrorKind::TimedOut, why)))
    }
}

struct Link {
    target: Target,
    state: State,
    race: Race<ConnectionId>,
    /// The address that the other node has given, if the name does not stand for it.
    given: Option<SocketAddr>,
    /// Since when no node has answered, and when the last attempt failed.
    failing: Option<(Instant, Instant)>,
    /// When the last attempt began.
    began: Instant,
    /// The failure that says most, of those since the name was resolved.
    failure: Option<Failure>,
    waiting: Vec<Bytes>,
    waiting_bytes: usize,
    /// Whether so many bytes wait for the socket that further bulk data is dropped.
    is_full: bool,
    /// How long an attempt to connect usually has.
    to_connect: Span,
    /// Whether the usual times have sufficed. Then timeouts suggest a cut, whose end short attempts notice sooner.
    is_near: bool,
}

impl Link {
    fn has(&self, connection: ConnectionId) -> bool {
        match self.state {
            State::Paused(_) => false,
            State::Resolving(id) | State::Open(id, _) => id == connection,
            State::Racing(_) => self.race.running().any(|it| *it == connection),
            State::Trying { attempt, .. } => attempt.connection == connection,
        }
    }

    /// No attempt begins before this time.
    fn rests_until(&self) -> Instant {
        let Some((since, last)) = self.failing else { return Instant::ORIGIN };
        self.began.after(backoff(last.since(since)))
    }
}

type Resolve = Arc<dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync>;

/// All links of a node.
pub(super) struct Links {
    all: SortedMap<LinkId, Link>,
    identity: Option<Identity>,
    resolve: Resolve,
    /// The last answers of the name server.
    names: SortedMap<String, Lookup>,
    /// How many steps have taken too long at each address. A search opens a new link for each question.
    timeouts: SortedMap<String, usize>,
    last: ConnectionId,
}

impl Links {
    pub(super) const fn new(identity: Option<Identity>, resolve: Resolve) -> Self {
        Self {
            all: SortedMap::new(),
            identity,
            resolve,
            names: SortedMap::new(),
            timeouts: SortedMap::new(),
            last: ConnectionId::first(None),
        }
    }

    /// Uses none of the numbers that an earlier run has given, and keeps the addresses that it had. No link may have taken a step yet.
    pub(super) fn go_on_from(&mut self, earlier: &mut Self) {
        self.last = earlier.last;
        self.names = std::mem::take(&mut earlier.names);
        self.names.values_mut().for_each(Lookup::expire);
    }

    /// Whether bulk data for this link would be dropped.
    pub(super) fn is_full(&self, id: LinkId) -> bool {
        let open = self.all.get(&id).filter(|it| matches!(it.state, State::Open(..)));
        open.is_none_or(|it| it.is_full)
    }

    /// How long a step of this link may take now.
    fn patience(&self, id: LinkId, usual: fn(&Link) -> Span) -> Span {
        let Some(link) = self.all.get(&id) else { return PATIENCE };
        let timeouts = self.timeouts.get(&link.target.address).copied().unwrap_or(0);
        link_patience(usual(link), timeouts, if link.is_near { 32 } else { 2 })
    }

    fn count_timeout(&mut self, id: LinkId) {
        let Some(link) = self.all.get(&id) else { return };
        if self.timeouts.len() >= NAMES {
            self.timeouts.clear();
        }
        *self.timeouts.entry(link.target.address.clone()).or_default() += 1;
    }

    /// Lets the next attempt take as long to connect as for an answer, because its failure counts as proof that no node is there.
    pub(super) fn insist(&mut self, id: LinkId) {
        self.all.entry(id).and_modify(|it| it.to_connect = it.target.patience);
    }

    fn with(&mut self, connection: ConnectionId) -> Option<(LinkId, &mut Link)> {
        self.all.iter_mut().find(|it| it.1.has(connection)).map(|(id, it)| (*id, it))
    }
}

impl Io {
    /// Adds a link, in the place of one with the same name.
    pub(super) fn open_link(&mut self, id: LinkId, target: Target) {
        // A link that has just failed goes on with another address, and no sooner.
        let failing =
            self.links.all.get(&id).and_then(|it| it.failing).filter(|it| it.1 == self.now.mono);
        self.close_link(id);
        let link = Link {
            target,
            state: State::Paused(self.after(Span::ZERO)),
            race: Race::default(),
            given: None,
            failing,
            began: self.now.mono,
            failure: None,
            waiting: Vec::new(),
            waiting_bytes: 0,
            is_full: false,
            to_connect: PATIENCE,
            is_near: false,
        };
        self.links.all.insert(id, link);
    }

    /// Removes a link. An open connection still writes what was sent.
    pub(super) fn close_link(&mut self, id: LinkId) {
        self.suspend_race(id);
        match self.links.all.remove(&id).map(|it| it.state) {
            Some(State::Open(connection, _)) => self.close(connection),
            Some(State::Trying { attempt, .. }) => self.tell(attempt.connection, Told::Abort),
            _ => {}
        }
    }

    fn suspend_race(&mut self, id: LinkId) {
        let running = self.links.all.get_mut(&id).map(|it| it.race.suspend());
        running.into_iter().flatten().for_each(|it| self.tell(it, Told::Abort));
    }

    /// The other node has connected to this one, so the link returns to its shortest pause.
    pub(super) fn wake_link(&mut self, id: LinkId) {
        let Some(link) = self.links.all.get_mut(&id) else { return };
        self.links.names.get_mut(&link.target.address).into_iter().for_each(Lookup::expire);
        if link.failing.take().is_some() {
            self.after(Span::ZERO);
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
                State::Paused(until) if self.is_due(until) => {
                    let rested = self.links.all.get(&id).map_or(until, Link::rests_until);
                    if self.is_due(rested) {
                        self.resolve(node, id);
                    }
                }
                State::Racing(until) if self.is_due(until) => {
                    self.links.count_timeout(id);
                    let running =
                        self.links.all.get(&id).into_iter().flat_map(|it| it.race.running());
                    for connection in Vec::from_iter(running.copied()) {
                        self.hear_dialed(node, connection, Stage::Connects.timed_out());
                    }
                }
                State::Racing(_) => self.try_next(node, id),
                State::Trying { attempt, stage, until, .. } if self.is_due(until) => {
                    self.links.count_timeout(id);
                    self.hear_dialed(node, attempt.connection, stage.timed_out());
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
        (link.state, link.began) = (State::Resolving(lookup), self.now.mono);
        let last = self.links.names.get(&link.target.address);
        let is_known = last.is_some_and(|it| !it.is_due(self.now.mono));
        if is_known || link.target.address.parse::<SocketAddr>().is_ok() {
            return self.begin_race(node, id);
        }
        let (resolve, name) = (Arc::clone(&self.links.resolve), link.target.address.clone());
        self.run(move || Happened::Resolved(lookup, resolve(&name)));
    }

    /// Takes the answer of the name server.
    pub(super) fn resolved(
        &mut self,
        node: &mut dyn Node,
        lookup: ConnectionId,
        found: io::Result<Vec<SocketAddr>>,
    ) {
        let Some((id, link)) = self.links.with(lookup) else { return };
        let name = link.target.address.clone();
        if self.links.names.len() >= NAMES {
            self.links.names.clear();
        }
        let mut last = self.links.names.remove(&name).unwrap_or_default();
        last.begin(self.now.mono);
        last.end(self.now.mono, found.map_err(|it| it.to_string()));
        self.links.names.insert(name, last);
        self.begin_race(node, id);
    }

    /// Tries the addresses that the name last stood for, and then the one that the other node has given.
    fn begin_race(&mut self, node: &mut dyn Node, id: LinkId) {
        let Some(link) = self.links.all.get_mut(&id) else { return };
        let last = self.links.names.get(&link.target.address);
        let mut named = last.map(|it| it.addresses(self.now.mono)).unwrap_or_default();
        named.extend(link.target.address.parse::<SocketAddr>());
        let failure = last.and_then(Lookup::failure);
        link.given = node.given_address(id).filter(|it| failure.is_some() || !named.contains(it));
        link.race = Race::default();
        link.race.add(&named);
        link.race.add(link.given.as_slice());
        link.failure = failure.map(|it| Failure::Unresolved(io::Error::other(it)));
        self.try_next(node, id);
    }

    /// Goes on with the race.
    fn try_next(&mut self, node: &mut dyn Node, id: LinkId) {
        let patience = self.links.patience(id, |it| it.to_connect);
        let (now, Some(link)) = (self.now.mono, self.links.all.get_mut(&id)) else { return };
        if link.race.is_lost() {
            let unknown = || Failure::Broke(frame::Error::Io(ErrorKind::AddrNotAvailable.into()));
            let failure = link.failure.take().unwrap_or_else(unknown);
            return self.miss(node, id, Miss::Failed(failure));
        }
        let due = link.race.due(now).map(|it| (self.links.last.advance(), it));
        if let Some((connection, address)) = due {
            link.race.begun(now, address, connection);
            link.state = State::Racing(now.after(patience));
        }
        let next = link.race.deadline().map_or(PATIENCE, |it| it.since(now));
        self.after(next);
        due.into_iter().for_each(|it| self.dial(id, it, false));
    }

    /// Connects to the address of an attempt once more.
    fn redial(&mut self, attempt: Attempt, is_plain: bool) {
        self.tell(attempt.connection, Told::Abort);
        let patience = self.links.patience(attempt.link, |it| it.to_connect);
        let (connection, until) = (self.links.last.advance(), self.after(patience));
        let Some(link) = self.links.all.get_mut(&attempt.link) else { return };
        let attempt = Attempt { connection, ..attempt };
        link.state = State::Trying { attempt, stage: Stage::Connects, is_plain, until };
        self.dial(attempt.link, (connection, attempt.address), is_plain);
    }

    fn dial(
        &mut self,
        id: LinkId,
        (connection, address): (ConnectionId, SocketAddr),
        is_plain: bool,
    ) {
        let Some(link) = self.links.all.get(&id) else { return };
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
        let now = self.now.mono;
        link.to_connect = PATIENCE;
        link.failing = Some((link.failing.map_or(now, |it| it.0), now));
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
        // A proxy may accept connections for a node that is away.
        link.failing = link.failing.filter(|_| !matches!(report, Report::Frames(_)));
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
            (&mut State::Racing(until), Report::Connected(_) | Report::Ended(_)) => {
                let Some((address, _)) = link.race.take(|it| *it == connection) else { return };
                let (has_moved, stage) = (link.given == Some(address), Stage::Connects);
                let attempt = Attempt { link: id, connection, address, has_moved };
                if matches!(report, Report::Connected(_)) {
                    link.state = State::Trying { attempt, stage, is_plain: false, until };
                    self.suspend_race(id);
                }
                (attempt, stage, false)
            }
            (State::Paused(_) | State::Resolving(_) | State::Racing(_), _) => return,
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
                return self.redial(attempt, true);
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
        let patience = self.links.patience(attempt.link, |it| it.target.patience);
        let Some(link) = self.links.all.get_mut(&attempt.link) else { return };
        let group = link.target.group;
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
            Verdict::Again => self.redial(attempt, false),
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
        let is_near = self.links.patience(attempt.link, |_| PATIENCE) == PATIENCE;
        let Some((_, link)) = self.links.with(attempt.connection) else { return false };
        (link.state, link.waiting_bytes) = (State::Open(attempt.connection, None), 0);
        let waiting = std::mem::take(&mut link.waiting);
        link.is_near = is_near;
        let address = link.target.address.clone();
        self.links.timeouts.remove(&address);
        // So the stream notices when the other node closes the connection.
        self.tell(attempt.connection, Told::Expect(Kind::Hello, None));
        waiting
            .into_iter()
            .for_each(|it| self.tell(attempt.connection, Told::Send(it, Lane::Message)));
        true
    }
}
