//! The messages and requests that wait in the groups of a node, and how much of them a turn handles.
//!
//! Messages finish work that has begun, while each request and each timer causes more messages. So messages come first, and a node
//! that is behind with them takes few requests and timers. Under overload, the requests then wait, and their groups stay quiesced.
//! If the messages waited instead, for longer than the election timeout, all groups would hold elections.

use super::Io;
use super::clients::reply;
use super::directory::DIRECTORY;
use super::driver::{Driver, WAITING, WAITING_IN_ALL};
use super::state::{CommandOf, RequestOf, State};
use super::throttle::Throttle;
use crate::group::raft_member::Reading;
use crate::service::Service;
use crate::service::size::{WAITING_BYTES, weight_of};
use crate::wire::frame::MOST_REQUEST;
use crate::wire::protocol::{Ask, MemberMessage, ReplyBody};
use quorate::Machine as _;
use quorate::id::{GroupId, Incarnation, NodeId};
use quorate::node::Turns;
use quorate::time::{Instant, Span};
use std::collections::VecDeque;

/// While so many reads wait in the directory, the node holds no long command for a group that it does not know.
const UNKNOWN_GROUPS: usize = 16;
/// The most commands that wait for a database whose backlog is full. So slow groups leave room for the requests of the others.
const PARKED: usize = 64;
/// What a group may spend in a turn: a message or a request costs one, and each entry that a message has costs another.
const QUANTUM: u64 = 64;
/// What all groups together may spend on messages before the clock is read again, and the same on requests.
const WORK: u64 = 2_048;
/// About how much work with messages follows from the requests of one group's turn, and from one timer.
const AFTER_REQUESTS: u64 = 8;
const AFTER_TIMER: u64 = 4;
/// Requests count for more while a timer is late by a whole heartbeat interval, because each group that they wake needs heartbeats too.
const AFTER_LATE_REQUESTS: u64 = 8 * AFTER_REQUESTS;
/// So much of that work is caused in a turn however far the node is behind, unless the [`Throttle`] allows less. A flood of messages then stops nothing.
const LEAST: u64 = WORK / 4;
/// After a turn with so many messages, a node is *busy* for so long. Its leaders then send no message only to report a commit, so
/// followers learn of that up to a heartbeat later.
const BUSY: usize = 64;
const BUSY_FOR: Span = Span::millis(20);

/// A message of another node.
pub(super) struct Arrived<S: Service> {
    pub(super) from: NodeId,
    pub(super) incarnation: Incarnation,
    /// The epoch of the group's placement, as the sender knows it.
    pub(super) epoch: u64,
    pub(super) message: MemberMessage<CommandOf<S>>,
}

/// What waits in one group.
pub(super) struct Queues<S: Service> {
    messages: VecDeque<Arrived<S>>,
    /// Each with its connection.
    requests: VecDeque<(u64, RequestOf<S>)>,
    /// The weight of the commands among them.
    bytes: u64,
    /// Whether they take no turn until the group's database has room.
    is_parked: bool,
}

impl<S: Service> Default for Queues<S> {
    fn default() -> Self {
        Self { messages: VecDeque::new(), requests: VecDeque::new(), bytes: 0, is_parked: false }
    }
}

impl<S: Service> Queues<S> {
    /// Frees the buffers that a burst has left.
    pub(super) fn shrink(&mut self) {
        self.messages.shrink_to_fit();
        self.requests.shrink_to_fit();
    }
}

/// What waits in all groups.
#[derive(Default)]
pub(super) struct Backlog {
    messages: Waiting,
    requests: Waiting,
    busy_until: Instant,
    pub(super) throttle: Throttle,
}

struct Waiting {
    turns: Turns,
    count: usize,
}

impl Default for Waiting {
    fn default() -> Self {
        Self { turns: Turns::new(QUANTUM), count: 0 }
    }
}

impl Waiting {
    /// Counts one more for a group in which so many wait. Returns whether there is room for it.
    fn add(&mut self, group: GroupId, in_group: usize) -> bool {
        let fits = in_group < WAITING
            && self.count < WAITING_IN_ALL
            && (in_group > 0 || self.turns.wait(group).is_ok());
        self.count += usize::from(fits);
        fits
    }
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.messages.turns.is_empty() && self.requests.turns.is_empty()
    }

    /// Forgets what waits in a group that is closed, and returns its requests.
    pub(super) fn remove<S: Service>(
        &mut self,
        queues: Queues<S>,
    ) -> VecDeque<(u64, RequestOf<S>)> {
        self.messages.count -= queues.messages.len();
        self.requests.count -= queues.requests.len();
        queues.requests
    }
}

impl<S: Service> Driver<S> {
    /// Puts a message into the queue of its group. If that is full, the message is lost.
    pub(super) fn queue_message(&mut self, group: GroupId, arrived: Arrived<S>, io: &mut impl Io) {
        match self.groups.get_mut(&group).map(|it| &mut it.queues.messages) {
            Some(queue) if self.backlog.messages.add(group, queue.len()) => {
                queue.push_back(arrived)
            }
            Some(_) => {}
            None => self.receive(group, &arrived, false, io),
        }
    }

    /// Puts a request into the queue of its group, or answers it.
    pub(super) fn queue_request(
        &mut self,
        group: GroupId,
        connection: u64,
        request: RequestOf<S>,
        io: &mut impl Io,
    ) {
        let bytes = match &request.ask {
            Ask::Submit(it) => weight_of::<State<S>>(it),
            _ => 0,
        };
        if let Some(it) = self.groups.get_mut(&group).map(|it| &mut it.queues) {
            if it.is_parked && !matches!(request.ask, Ask::Submit(_)) {
                return self.answer(group, (connection, request.number), request.ask, io);
            }
            let all = it.bytes.saturating_add(bytes);
            let has_share = !it.is_parked || it.requests.len() < PARKED;
            if all <= WAITING_BYTES
                && has_share
                && self.backlog.requests.add(group, it.requests.len())
            {
                it.bytes = all;
                return it.requests.push_back((connection, request));
            }
        } else if self.is_elsewhere(group) {
            return self.answer_without_replica(
                group,
                (connection, request.number),
                &request.ask,
                io,
            );
        } else if bytes <= MOST_REQUEST as u64
            || self.groups.get(&DIRECTORY).is_some_and(|it| it.clients.reads() < UNKNOWN_GROUPS)
        {
            let lookup = Reading::Lookup(group, Box::new(request.ask));
            self.read(DIRECTORY, (connection, request.number), lookup, io);
            // At once, because only a few long commands may wait there.
            return self.begin_reads(io);
        }
        let why = "the group has too many requests; try again later".to_owned();
        reply::<S>(group, (connection, request.number), ReplyBody::Busy(why), io);
    }

    /// Lets the first commands of a group wait for its database, and refuses the others.
    fn park(&mut self, group: GroupId, io: &mut impl Io) {
        let Some(it) = self.groups.get_mut(&group).map(|it| &mut it.queues) else { return };
        let all = std::mem::take(&mut it.requests);
        (it.is_parked, it.bytes) = (true, 0);
        self.backlog.requests.count -= all.len();
        all.into_iter().for_each(|(connection, it)| self.queue_request(group, connection, it, io));
    }

    /// Lets requests take turns again that have waited for a database, if that has room.
    pub(super) fn wake_requests(&mut self, group: GroupId) {
        if let Some(it) = self.groups.get_mut(&group).filter(|it| it.queues.is_parked)
            && self.databases.room(&self.node, group) > 0
        {
            it.queues.is_parked = self.backlog.requests.turns.wait(group).is_err();
        }
    }

    /// Lets the groups that have something to do take turns. Returns how many timers may be handled after that.
    pub(super) fn work(&mut self, io: &mut impl Io) -> u64 {
        self.backlog.throttle.begin(self.now.mono, self.settings.election_timeout);
        if self.backlog.messages.count >= BUSY {
            self.backlog.busy_until = self.now.mono.after(BUSY_FOR);
        }
        self.node.defer_commits(self.now.mono < self.backlog.busy_until);
        let mut left = WORK;
        while let Some((group, budget)) = self.backlog.messages.turns.turn().filter(|_| left > 0) {
            let (spent, has_more) = self.take_messages(group, budget, io);
            self.backlog.messages.turns.spent(group, spent, has_more);
            left = left.saturating_sub(spent.max(1));
        }
        let most = if left > 0 { WORK } else { LEAST };
        let room = self.backlog.throttle.share_of(WORK).min(most);
        let mut left = WORK;
        let missed = self.now.mono.before(self.settings.heartbeat());
        let is_late = self.node.deadline().is_some_and(|at| at < missed);
        for _ in 0..room.div_ceil(if is_late { AFTER_LATE_REQUESTS } else { AFTER_REQUESTS }) {
            let Some((group, budget)) = self.backlog.requests.turns.turn().filter(|_| left > 0)
            else {
                break;
            };
            let (spent, has_more) = self.take_requests(group, budget, io);
            self.backlog.requests.turns.spent(group, spent, has_more);
            left = left.saturating_sub(spent);
        }
        // Beside a dead node the groups cannot quiesce, so they need their heartbeats even after the requests have ended.
        let least = if self.silent.is_empty() { 0 } else { self.backlog.throttle.least_timers() };
        least.clamp(room / AFTER_TIMER, most / AFTER_TIMER)
    }

    /// Returns the cost, and whether messages are left.
    fn take_messages(&mut self, group: GroupId, budget: u64, io: &mut impl Io) -> (u64, bool) {
        let mut spent = 0;
        while spent < budget {
            let Some(it) = self.groups.get_mut(&group) else { return (spent, false) };
            let Some(arrived) = it.queues.messages.pop_front() else { return (spent, false) };
            let (is_current, is_last) =
                (it.epoch == Some(arrived.epoch), it.queues.messages.is_empty());
            self.backlog.messages.count -= 1;
            self.backlog.throttle.count(1);
            // The node may have been replaced while its message waited.
            if self.is_present(arrived.from, arrived.incarnation) {
                self.receive(group, &arrived, is_current, io);
            }
            spent += 1 + arrived.message.entries.len() as u64;
            if is_last {
                return (spent, false);
            }
        }
        (spent, true)
    }

    /// Returns the cost, and whether requests are left. Commands that follow each other become one batch.
    fn take_requests(&mut self, group: GroupId, budget: u64, io: &mut impl Io) -> (u64, bool) {
        let mut spent = 0;
        while let Some(it) = self.groups.get_mut(&group).filter(|it| !it.queues.requests.is_empty())
        {
            if spent >= budget {
                return (spent, true);
            }
            let room = self.databases.room(&self.node, group) as u64;
            if room == 0
                && it.queues.requests.front().is_some_and(|it| matches!(it.1.ask, Ask::Submit(_)))
            {
                self.park(group, io);
                return (spent, false);
            }
            let (most, mut batch) =
                ((budget - spent).min(self.settings.limits.batch as u64).min(room), Vec::new());
            while (batch.len() as u64) < most
                && matches!(
                    it.queues.requests.front(),
                    Some((_, RequestOf::<S> { ask: Ask::Submit(_), .. }))
                )
                && let Some((from, RequestOf::<S> { number, ask: Ask::Submit(submitted) })) =
                    it.queues.requests.pop_front()
            {
                it.queues.bytes = it.queues.bytes.saturating_sub(weight_of::<State<S>>(&submitted));
                it.clients.submits((from, number), &submitted);
                batch.push(submitted);
            }
            let count = batch.len().max(1);
            self.backlog.requests.count -= count;
            spent += count as u64;
            if !batch.is_empty() {
                self.submit(group, &batch, io);
            } else if let Some((connection, request)) = it.queues.requests.pop_front() {
                self.answer(group, (connection, request.number), request.ask, io);
            }
        }
        (spent, false)
    }
}
