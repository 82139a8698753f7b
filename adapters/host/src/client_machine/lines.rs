//! The connections of a machine. A *line* is one connection, from the look-up of its name until its last user leaves it.

use super::dial::{Dial, Ending, Handshake, Opened, Progress, Target};
use super::multiplex::{Multiplexer, Pending, Reply};
use super::names::{Numeric, pass_over};
use super::seats::Seat;
use super::steps::Steps;
use super::wires::Wires;
use super::{AgentId, Party};
use crate::client::session::Sought;
use crate::server::io::{Report, Told};
use crate::server::{ConnectionId, Output};
use crate::sorted::{SortedMap, SortedSet};
use crate::tls::Identity;
use crate::wire::frame::{self, Frames, Kind};
use quorate::id::{GroupId, NodeId};
use quorate::time::{Instant, Span};
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::mem;

/// A line ends if its node takes no byte for so long. A shared one gets no further request if its node answers none for so long.
/// TCP may need minutes to notice a cut.
const PATIENCE: Span = Span::secs(10);
/// A line that seeks one of the nodes behind an address waits so long before it connects. The sessions that seek meanwhile share it, so
/// their number does not multiply the connections.
const SEEKING: Span = Span::millis(20);
/// So many bytes of one step go to the stream in one piece.
const TOGETHER: usize = 64 << 10;

/// Names a line. No number is used twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct LineId(u64);

impl LineId {
    pub(super) const FIRST: Self = Self(0);
}

/// With which sessions a session shares its connections.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Sharing {
    /// With all. For commands that need a quorum.
    All,
    /// Never with another such session of its group. Answers to reads may be long, and a change without a quorum may need a new connection.
    OtherGroups,
    Nobody,
}

/// The line that a session wants.
#[derive(Clone, Copy)]
pub(super) struct Wish<'a> {
    pub(super) address: &'a str,
    pub(super) group: GroupId,
    pub(super) sharing: Sharing,
    /// The node, if the address may lead to several.
    pub(super) node: Option<Sought>,
}

/// What a user of a line learns.
pub(super) enum Event<'a> {
    /// The line has opened, or takes bytes again.
    Ready,
    /// The line no longer exists. Its only user may take the reason.
    Ended(&'a mut Ending),
    /// The body of a frame, on a line that is not shared.
    Frame(&'a [u8]),
    Reply(Reply<'a>),
}

pub(super) enum News {
    Ready,
    Ended(Ending),
    Frames(Frames),
    /// Each has its own [receiver](Lines::receiver).
    Replies(Frames),
}

pub(super) struct Notice {
    pub(super) line: LineId,
    pub(super) users: Vec<Party>,
    pub(super) news: News,
}

/// How far a line is.
#[derive(Clone, Copy)]
pub(super) enum Readiness {
    /// Each step of its handshake has so long.
    Opens(Span),
    /// Its socket takes no bytes. A caller that waits until the socket takes bytes again keeps the queue before it short.
    Stuck,
    /// This node has welcomed the client.
    Ready(Option<NodeId>),
    Gone,
}

struct Open {
    connection: ConnectionId,
    node: Option<NodeId>,
    unsent: Vec<u8>,
    /// When it ends, unless the socket takes more bytes.
    stuck_until: Option<Instant>,
    /// When the first request after the last reply was sent, if the line is shared.
    asked_at: Option<Instant>,
}

enum State {
    Dials(Box<Dial>),
    Open(Open),
}

struct Shared {
    awaited: Multiplexer<Party>,
    /// The groups that have had a session with [`Sharing::OtherGroups`].
    taken: SortedSet<GroupId>,
}

struct Line {
    target: Target,
    state: State,
    users: SortedSet<Party>,
    shared: Option<Shared>,
}

impl Line {
    fn deadline(&self) -> Option<Instant> {
        match &self.state {
            State::Dials(dial) => Some(dial.deadline()),
            State::Open(open) => open.stuck_until,
        }
    }

    fn leads_to(&self, now: Instant, wish: Wish<'_>) -> bool {
        self.target.address == wish.address && self.suits(now, wish.node)
    }

    fn suits(&self, now: Instant, sought: Option<Sought>) -> bool {
        let State::Open(open) = &self.state else { return true };
        open.asked_at.is_none_or(|at| now.since(at) < PATIENCE)
            && sought.is_none_or(|it| open.node.is_some_and(|node| it.is(node)))
    }

    fn has_room(&self, wish: Wish<'_>) -> bool {
        self.shared.as_ref().is_some_and(|it| match wish.sharing {
            Sharing::All => true,
            Sharing::OtherGroups => !it.taken.contains(&wish.group),
            Sharing::Nobody => false,
        })
    }
}

pub(super) struct Lines {
    all: SortedMap<LineId, Line>,
    /// Those that open or are stuck, and so have a deadline.
    timed: SortedSet<LineId>,
    /// Those that have unsent bytes.
    written: Vec<LineId>,
    notices: VecDeque<Notice>,
    wires: Wires,
    last: LineId,
}

impl Lines {
    pub(super) const fn new(identity: Option<Identity>, numeric: Numeric) -> Self {
        Self {
            all: SortedMap::new(),
            timed: SortedSet::new(),
            written: Vec::new(),
            notices: VecDeque::new(),
            wires: Wires::new(identity, numeric),
            last: LineId::FIRST,
        }
    }

    /// Begins a line that is not shared.
    pub(super) fn open(
        &mut self,
        now: Instant,
        user: Party,
        target: Target,
        steps: Steps,
    ) -> LineId {
        self.open_at(now, now, user, target, steps)
    }

    fn open_at(
        &mut self,
        now: Instant,
        begins: Instant,
        user: Party,
        target: Target,
        steps: Steps,
    ) -> LineId {
        self.last.0 += 1;
        let state = State::Dials(Box::new(Dial::new(begins, steps)));
        let users = SortedSet::from_iter([user]);
        self.all.insert(self.last, Line { target, state, users, shared: None });
        self.timed.insert(self.last);
        self.look_at(now, self.last);
        self.last
    }

    /// Lets a session use a line that is open or opens, or else a new one.
    pub(super) fn join(
        &mut self,
        now: Instant,
        user: Party,
        wish: Wish<'_>,
        steps: Steps,
    ) -> LineId {
        let found = self.all.iter().find(|it| it.1.has_room(wish) && it.1.leads_to(now, wish));
        let id = found.map(|it| *it.0).unwrap_or_else(|| {
            let address = wish.address.to_owned();
            let target = Target { address, group: wish.group, handshake: Handshake::Client };
            let begins = wish.node.map_or(now, |_| now.after(SEEKING));
            self.open_at(now, begins, user, target, steps)
        });
        let Some(line) = self.all.get_mut(&id).filter(|_| wish.sharing != Sharing::Nobody) else {
            return id;
        };
        line.users.insert(user);
        let new = || Shared { awaited: Multiplexer::new(), taken: SortedSet::new() };
        let shared = line.shared.get_or_insert_with(new);
        shared.taken.extend((wish.sharing == Sharing::OtherGroups).then_some(wish.group));
        if let State::Dials(dial) = &mut line.state {
            dial.steps = dial.steps.or(steps);
        }
        id
    }

    /// Moves a session that shares with all to the oldest line that leads to the same node as its own. Otherwise each search for a leader
    /// behind a load balancer would leave a connection behind.
    pub(super) fn move_to_twin(&mut self, now: Instant, id: LineId, user: Party) -> LineId {
        let Some(Line { target, state: State::Open(open), .. }) = self.all.get(&id) else {
            return id;
        };
        let address = &target.address.clone();
        let wish = Wish {
            address,
            group: target.group,
            sharing: Sharing::All,
            node: open.node.map(Sought::Node),
        };
        let is_twin = |it: &(&LineId, &mut Line)| {
            matches!(it.1.state, State::Open(_)) && it.1.has_room(wish) && it.1.leads_to(now, wish)
        };
        let Some((&twin, line)) = self.all.iter_mut().find(is_twin).filter(|it| *it.0 != id) else {
            return id;
        };
        line.users.insert(user);
        self.leave(id, user);
        twin
    }

    /// Whether a session may stay on its line for the next request.
    pub(super) fn suits(
        &self,
        now: Instant,
        id: LineId,
        address: Option<&str>,
        sought: Option<Sought>,
    ) -> bool {
        let has_address = |line: &&Line| address.is_none_or(|it| it == line.target.address);
        self.all.get(&id).filter(has_address).is_some_and(|it| it.suits(now, sought))
    }

    pub(super) fn readiness(&self, id: LineId) -> Readiness {
        match self.all.get(&id).map(|it| &it.state) {
            Some(State::Dials(dial)) => Readiness::Opens(dial.steps.each),
            Some(State::Open(open)) if open.stuck_until.is_some() => Readiness::Stuck,
            Some(State::Open(open)) => Readiness::Ready(open.node),
            None => Readiness::Gone,
        }
    }

    /// The line is closed when its last user has left.
    pub(super) fn leave(&mut self, id: LineId, user: Party) {
        let Some(line) = self.all.get_mut(&id) else { return };
        line.users.remove(&user);
        if line.users.is_empty() {
            self.remove(id);
        }
    }

    pub(super) fn leave_all(&mut self, agent: AgentId) {
        let first = Party { agent, part: 0 };
        let last = Party { agent, part: usize::MAX };
        let mut left = Vec::new();
        for (id, line) in self.all.iter_mut() {
            let before = left.len();
            left.extend(line.users.range(first..=last).map(|user| (*id, *user)));
            if let Some(shared) = line.shared.as_mut().filter(|_| left.len() > before) {
                shared.awaited.forget_all(|it| it.agent == agent);
            }
        }
        left.into_iter().for_each(|(id, user)| self.leave(id, user));
    }

    /// Sends whole frames on an open line that is not shared.
    pub(super) fn send(&mut self, id: LineId, frames: &[u8]) {
        self.write(id, |open, _| open.unsent.extend_from_slice(frames));
    }

    /// Sends the frames of a session on its line.
    pub(super) fn request(&mut self, now: Instant, user: Party, frames: &Frames, seat: &mut Seat) {
        self.write(seat.line, |open, shared| {
            let Some(Shared { awaited, .. }) = shared else {
                return open.unsent.extend_from_slice(&frames.0);
            };
            open.asked_at.get_or_insert(now);
            for (group, body) in frames.iter() {
                // The session has encoded these frames, so none is refused.
                let sent = awaited.request(group, body, user, &mut open.unsent).ok();
                sent.and_then(|it| seat.note_sent(it))
                    .into_iter()
                    .for_each(|it| awaited.forget(it));
            }
        });
    }

    fn write(&mut self, id: LineId, write: impl FnOnce(&mut Open, Option<&mut Shared>)) {
        let Some(Line { state: State::Open(open), shared, .. }) = self.all.get_mut(&id) else {
            return;
        };
        if open.unsent.is_empty() {
            self.written.push(id);
        }
        write(open, shared.as_mut());
        if open.unsent.len() >= TOGETHER {
            self.wires.send(open.connection, mem::take(&mut open.unsent));
        }
    }

    /// Drops the reply to a request, if it still comes.
    pub(super) fn forget(&mut self, id: LineId, request: Pending) {
        let shared = self.all.get_mut(&id).and_then(|it| it.shared.as_mut());
        shared.into_iter().for_each(|it| it.awaited.forget(request));
    }

    /// Says what an open line reads from now on. `None` reads nothing.
    pub(super) fn expect(&mut self, id: LineId, kind: Option<Kind>) {
        if let Some(Line { state: State::Open(open), target, shared, .. }) = self.all.get(&id) {
            let group = shared.is_none().then_some(target.group);
            self.wires
                .tell(open.connection, kind.map_or(Told::Pause, |it| Told::Expect(it, group)));
        }
    }

    /// Who awaits a reply on a shared line.
    pub(super) fn receiver<'a>(
        &mut self,
        id: LineId,
        group: GroupId,
        body: &'a [u8],
    ) -> Option<(Party, Reply<'a>)> {
        match Reply::read(body) {
            Ok(reply) => self.all.get_mut(&id)?.shared.as_mut()?.awaited.reply(group, reply),
            Err(error) => {
                self.end(id, Ending::Lost(error));
                None
            }
        }
    }

    pub(super) fn hear(&mut self, now: Instant, connection: ConnectionId, report: Report) {
        let Some(id) = self.wires.owner(connection) else { return };
        let Some(line) = self.all.get_mut(&id) else { return };
        let open = match &mut line.state {
            State::Open(open) => open,
            State::Dials(dial) => {
                self.wires.dialing = id;
                let progress = dial.hear(now, connection, report, &line.target, &mut self.wires);
                return self.follow(id, progress);
            }
        };
        match report {
            Report::Frames(frames) if line.shared.is_some() => {
                open.asked_at = None;
                let news = News::Replies(frames);
                self.notices.push_back(Notice { line: id, users: Vec::new(), news });
            }
            Report::Frames(frames) => self.notify(id, News::Frames(frames)),
            Report::Stuck { has_advanced, .. } => {
                let running = open.stuck_until.filter(|_| !has_advanced);
                open.stuck_until = Some(running.unwrap_or(now.after(PATIENCE)));
                self.timed.insert(id);
            }
            Report::Drained => {
                open.stuck_until = None;
                self.timed.remove(&id);
                self.notify(id, News::Ready);
            }
            Report::Alerted => self.end(id, Ending::Alerted),
            Report::Ended(error) => self.end(id, Ending::Lost(error)),
            Report::Gone => self.end(id, Ending::Lost(frame::Error::Closed)),
            _ => {}
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.timed.iter().filter_map(|it| self.all.get(it)?.deadline()).min()
    }

    pub(super) fn is_awaited(&self) -> bool {
        !self.timed.is_empty()
    }

    pub(super) fn tick(&mut self, now: Instant) {
        Vec::from_iter(self.timed.iter().copied()).into_iter().for_each(|it| self.look_at(now, it));
    }

    fn look_at(&mut self, now: Instant, id: LineId) {
        let is_due = |it: &&mut Line| it.deadline().is_some_and(|at| at <= now);
        let Some(line) = self.all.get_mut(&id).filter(is_due) else { return };
        let State::Dials(dial) = &mut line.state else {
            return self.end(id, Ending::Lost(io::Error::from(ErrorKind::TimedOut).into()));
        };
        self.wires.dialing = id;
        let progress = dial.tick(now, &line.target, &mut self.wires);
        self.follow(id, progress);
    }

    fn follow(&mut self, id: LineId, progress: Progress) {
        let Some((line, outcome)) = self.all.get_mut(&id).zip(progress) else { return };
        match outcome {
            Ok(Opened { connection, node }) => {
                let unsent = Vec::new();
                let open = Open { connection, node, unsent, stuck_until: None, asked_at: None };
                line.state = State::Open(open);
                if matches!(line.target.handshake, Handshake::Client | Handshake::Signed(_)) {
                    self.expect(id, Some(Kind::Reply));
                }
                self.timed.remove(&id);
                self.notify(id, News::Ready);
            }
            Err(ending) => {
                pass_over(&line.target.address);
                self.end(id, ending);
            }
        }
    }

    /// Ends a line, and tells its users.
    pub(super) fn end(&mut self, id: LineId, ending: Ending) {
        self.notify(id, News::Ended(ending));
        self.remove(id);
    }

    fn remove(&mut self, id: LineId) {
        self.timed.remove(&id);
        match self.all.remove(&id).map(|it| it.state) {
            Some(State::Dials(mut dial)) => dial.abort(&mut self.wires),
            Some(State::Open(open)) => self.wires.abort(open.connection),
            None => {}
        }
    }

    fn notify(&mut self, id: LineId, news: News) {
        let Some(line) = self.all.get(&id) else { return };
        let users = line.users.iter().copied().collect();
        self.notices.push_back(Notice { line: id, users, news });
    }

    pub(super) fn next_notice(&mut self) -> Option<Notice> {
        self.notices.pop_front()
    }

    /// Ends a step.
    pub(super) fn flush(&mut self, outputs: &mut Vec<Output>) {
        for id in self.written.drain(..) {
            if let Some(Line { state: State::Open(open), .. }) = self.all.get_mut(&id)
                && !open.unsent.is_empty()
            {
                self.wires.send(open.connection, mem::take(&mut open.unsent));
            }
        }
        outputs.append(&mut self.wires.outputs);
    }
}
