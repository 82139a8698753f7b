//! The normal commands that wait for the replica.
//!
//! A leader takes only so many commands into its log at once as the group commits without delay. Otherwise one long write or a full link
//! would hold its heartbeats back. The other commands wait here, which costs less than to refuse them and to hear them again. The leader
//! tells a client whose command has waited for an election timeout, so the client does not repeat it. It tells none earlier, because a client
//! that was told is slow to notice the leader's crash.
//!
//! The [proposals](super::proposals) of members wait in the same queue. Clients, followers and the leader's own host each have a share of it.

use super::encoded::{Command, Encoded};
use super::growth::{Room, Trials};
use super::mode::Context;
use super::proposals::Heard;
use super::reads::Reads;
use super::requests::{Caller, Reply};
use super::transfer::Transfer;
use super::wall_clock::WallClockWatch;
use super::{Mode, State};
use crate::bounded::{List, Ring};
use crate::id::{ClientId, Index};
use crate::limits::{
    COMMAND, IS_INLINE, LOG_ENTRIES, Limit, MAY_PROPOSE, MOST, PROPOSALS, by_backend,
};
use crate::machine::Refused;
use crate::pace::Window;
use crate::replica::{self, Outcome, Replica, Request, client_behind};
use crate::time::Instant;

/// For how many bytes of the window a request counts, whatever its length.
const WEIGHT: usize = 64;
/// A request that has waited for so many election timeouts is refused. Its client waits for 16.
const LONGEST_WAIT: u64 = 12;
/// The most requests that wait: those of followers, and a batch each of clients and of the leader's own host. On a board they share one batch.
const QUEUE: usize = by_backend(PROPOSALS + 2 * MOST.batch, MOST.batch);
/// The most proposals of the leader's own host that wait. On a board it leaves half of the queue to the others.
const OWN_SHARE: usize = by_backend(MOST.batch, MOST.batch.div_ceil(2));
/// The most requests that are in the log and not applied. A board has few clients, so a longer log needs no more places.
const LOGGED: usize = by_backend(LOG_ENTRIES, 16);

/// A client, with its session and the number of its command. The request to open a session has the number zero.
type Waiter = (Caller, ClientId, u64);

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Waiting {
    /// The requests that are not in the log yet, their clients, and when they have arrived.
    held: List<Request<Command>, QUEUE>,
    callers: List<Waiter, QUEUE>,
    arrivals: List<Instant, QUEUE>,
    /// How many of the first have clients that were told to wait.
    told: usize,
    /// Whether the replica is taking the first of them.
    is_submitting: bool,
    /// Whether a proposal was dropped that those in the queue may follow.
    has_gap: bool,
    /// Whether a command that is longer than [`COMMAND`] may wait, for the log or in it.
    pub(super) has_long: bool,
    logged: Ring<(Index, Waiter), LOGGED>,
    window: Window,
    #[cfg(feature = "alloc")]
    pub(super) commits: super::commits::Commits,
    pub(super) reads: Reads,
    /// What a leader has said in this step about this member's proposals.
    pub(super) heard: List<Heard, { MAY_PROPOSE as usize }>,
    pub(super) transfer: Option<Transfer>,
    #[cfg(feature = "alloc")]
    pub(super) backup: Option<super::backup::Asked>,
    pub(super) trials: Trials,
    pub(super) wall_clock: WallClockWatch,
}

impl Waiting {
    /// How many requests are not in the log yet.
    pub(super) fn held_count(&self) -> usize {
        self.held.len()
    }

    /// How many requests may be in the log and not applied.
    fn most_logged(&self) -> usize {
        if IS_INLINE { LOGGED } else { self.window.bytes() as usize / WEIGHT }
    }

    fn room(&self) -> usize {
        self.most_logged().saturating_sub(self.logged.len())
    }

    /// When a step is due for what waits here.
    #[cfg_attr(
        not(feature = "alloc"),
        expect(clippy::unused_self, reason = "a board delays nothing")
    )]
    pub(super) const fn deadline(&self) -> Option<Instant> {
        #[cfg(feature = "alloc")]
        return self.commits.deadline();
        #[cfg(not(feature = "alloc"))]
        None
    }

    /// How many more proposals of followers can wait.
    pub(super) fn room_for_followers(&self) -> usize {
        by_backend(PROPOSALS, QUEUE).saturating_sub(self.held.len())
    }

    /// How many more proposals of this member can wait, of at most so many.
    pub(super) fn room_for_own(&self, session: ClientId, most: usize) -> usize {
        self.rest_of_share(most.min(OWN_SHARE), |it| it.1 == session)
    }

    #[inline]
    fn has_room_for_client(&self) -> bool {
        self.held.len() < MOST.batch
            || self.rest_of_share(MOST.batch, |it| it.0 != Caller::PROPOSER) > 0
    }

    /// How many more requests can wait, of a kind that has this share of the queue.
    fn rest_of_share(&self, share: usize, is_of_kind: impl Fn(&Waiter) -> bool) -> usize {
        let taken = self.callers.iter().filter(|it| is_of_kind(it)).count();
        share.saturating_sub(taken).min(QUEUE.saturating_sub(self.held.len()))
    }

    /// The number of a session's last command that waits here, for the log or in it.
    pub(super) fn last_of(&self, session: ClientId) -> Option<u64> {
        let logged = (0..self.logged.len()).rev().filter_map(|at| self.logged.get(at));
        let mut all = self.callers.iter().rev().chain(logged.map(|it| &it.1));
        all.find(|it| it.1 == session).map(|it| it.2)
    }

    fn forget_first(&mut self, count: usize) {
        self.callers.drop_front(count);
        self.arrivals.drop_front(count);
        self.told = self.told.saturating_sub(count);
    }

    /// Drops all proposals of the queue, and their members offer them again. If one entered the log, its session would never apply the
    /// earlier one that is lost.
    #[cold]
    fn close_gap(&mut self, held: &mut List<Request<Command>, QUEUE>) {
        let is_client = |it: &Waiter| it.0 != Caller::PROPOSER;
        let mut stay = self.callers.iter().chain(self.callers.iter()).map(is_client);
        held.retain(|_| stay.next() == Some(true));
        self.arrivals.retain(|_| stay.next() == Some(true));
        self.told = self.callers.iter().take(self.told).filter(|it| is_client(it)).count();
        self.callers.retain(is_client);
    }

    /// The requests that the replica gets next, of at most so many.
    #[inline]
    fn next_batch<'a>(
        &mut self,
        held: &'a mut List<Request<Command>, QUEUE>,
        most: usize,
    ) -> Option<&'a [Request<Command>]> {
        if MAY_PROPOSE && core::mem::take(&mut self.has_gap) {
            self.close_gap(held);
        }
        held.get(..held.len().min(most).min(self.room()))
    }
}

impl Context<'_> {
    #[inline]
    pub(super) fn hold(&mut self, from: Caller, request: Request<Command>) {
        let (client, sequence) = match request {
            Request::Open { client } => (client, 0),
            Request::Command { client, sequence, .. } => (client, sequence),
        };
        if let Request::Command { command: Command::Whole(bytes), .. } = &request
            && !IS_INLINE
            && bytes.len() > COMMAND
        {
            self.waiting.has_long = true;
        }
        if client_behind(client).is_some() {
            // The replica would refuse the requests of other clients with it.
            self.reply(from, Reply::Rejected);
        } else if !(from == Caller::PROPOSER || self.waiting.has_room_for_client())
            || self.waiting.held.push(request).is_err()
            || self.waiting.callers.push((from, client, sequence)).is_err()
            || self.waiting.arrivals.push(self.now.mono).is_err()
        {
            self.reply(from, Reply::Busy);
        }
    }

    /// Tells the clients that would soon repeat their requests to wait. `is_long` says that even a short queue takes long.
    #[inline]
    fn announce_delay(&mut self, is_long: bool) {
        while (is_long || self.waiting.held.len() > self.waiting.most_logged())
            && let Some(&(to, ..)) = self.waiting.callers.get(self.waiting.told)
            && let Some(&arrival) = self.waiting.arrivals.get(self.waiting.told)
            && self.now.mono.since(arrival) >= self.own.config.timeout
        {
            self.waiting.told = self.waiting.told.saturating_add(1);
            self.reply(to, Reply::Crowded);
        }
    }

    #[inline]
    fn refuse_overdue(&mut self) {
        let longest = self.own.config.timeout.times(LONGEST_WAIT);
        let is_overdue = |it: &&Instant| self.now.mono.since(**it) >= longest;
        let count = self.waiting.arrivals.iter().take_while(is_overdue).count();
        if count > 0 {
            self.send_back(count);
        }
    }

    /// Removes the first commands while they would grow the state. Their senders learn the reason when they repeat them.
    #[cold]
    fn refuse_growth<S: State>(&mut self, replica: &Replica<Encoded<S>>) {
        loop {
            let mut held = core::mem::take(&mut self.waiting.held);
            let first = self.waiting.next_batch(&mut held, 1).and_then(<[_]>::first).cloned();
            self.waiting.held = held;
            let Some(Request::Command { client, sequence, command: Command::Whole(bytes) }) = first
            else {
                return;
            };
            let is_repeated = sequence <= replica.last_sequence(client);
            if is_repeated || self.room_for_normal(replica, client, &bytes) == Room::Enough {
                return;
            }
            self.send_back(1);
        }
    }

    fn send_back(&mut self, count: usize) {
        self.refuse_first(count, Reply::Busy);
        self.waiting.held.drop_front(count);
        self.waiting.forget_first(count);
    }

    fn refuse_first(&mut self, count: usize, reply: Reply) {
        let callers = core::mem::take(&mut self.waiting.callers);
        for (to, ..) in callers.iter().take(count) {
            self.waiting.has_gap |= *to == Caller::PROPOSER && count < callers.len();
            self.reply(*to, reply);
        }
        self.waiting.callers = callers;
    }

    /// Submits the requests that wait, as far as there is room. Those that arrive during a sync share one proposal. Returns whether there were any.
    #[inline]
    pub(super) fn submit(&mut self, mode: &mut impl Mode) -> bool {
        !self.waiting.held.is_empty() && self.submit_held(mode)
    }

    fn submit_held(&mut self, mode: &mut impl Mode) -> bool {
        self.refuse_overdue();
        let mut most = self.room_in_reserve(mode.replica());
        if most > 0 && self.must_check_again(mode.replica()) {
            self.refuse_growth(mode.replica());
        }
        if self.waiting.held.is_empty()
            || self.waiting.room().min(most) == 0
            || (self.journal.is_syncing() && mode.replica().raft().leads())
        {
            self.announce_delay(mode.replica().awaits_ceiling());
            return false;
        }
        let mut held = core::mem::take(&mut self.waiting.held);
        let mut batch = self.own.config.limits().batch;
        while let Some(requests @ [_, ..]) =
            self.waiting.next_batch(&mut held, batch.min(most).min(mode.room()))
        {
            let count = requests.len();
            self.waiting.is_submitting = true;
            if let Err(refused) = mode.feed(replica::Input::Submit { requests }, self) {
                let is_logged = !core::mem::take(&mut self.waiting.is_submitting);
                let reply = match refused {
                    // A later part of the step has failed.
                    _ if is_logged => Reply::Unknown,
                    // The next commit makes room. If the batch left the queue, shorter ones could take that room for ever.
                    Refused::Full(Limit::UncommittedBytes) => break,
                    // The log may be too empty for a snapshot, and so never have room for the whole batch.
                    Refused::Full(Limit::Entries) if count > 1 => {
                        batch = count / 2;
                        continue;
                    }
                    Refused::NotLeader { leader } => {
                        Reply::NotLeader(leader.and_then(|it| mode.node_at(it)))
                    }
                    _ => Reply::Busy,
                };
                self.refuse_first(count, reply);
            }
            self.waiting.is_submitting = false;
            self.waiting.forget_first(count);
            held.drop_front(count);
            most = most.saturating_sub(count);
        }
        self.waiting.held = held;
        true
    }

    /// Handles an output of the replica that concerns clients.
    pub(super) fn follow<S: State>(
        &mut self,
        replica: &Replica<Encoded<S>>,
        output: replica::Output,
    ) {
        let Waiting { callers, is_submitting, logged, window, .. } = &mut *self.waiting;
        match output {
            replica::Output::Submitted { first, count } if core::mem::take(is_submitting) => {
                window.sent(self.now.mono, first.index.number());
                // `next_batch` has taken no more than there is room for.
                callers
                    .iter()
                    .zip(0..count)
                    .for_each(|(it, nth)| _ = logged.push((first.index.plus(nth.into()), *it)));
            }
            replica::Output::Applied { index } => {
                self.measure(index);
                while let Some(&(_, (to, client, sequence))) =
                    self.waiting.logged.get(0).filter(|it| it.0 <= index)
                {
                    self.waiting.logged.pop_front();
                    if to == Caller::PROPOSER {
                        continue;
                    }
                    match replica.outcome(client, sequence) {
                        Outcome::Done(response) => self.respond(to, response.clone()),
                        Outcome::Opened => self.reply(to, Reply::Opened),
                        Outcome::Superseded => self.reply(to, Reply::Superseded),
                        Outcome::NoSession => self.reply(to, Reply::NoSession),
                    }
                }
                if self.waiting.has_long {
                    self.waiting.has_long = !self.waiting.callers.is_empty()
                        || index < replica.raft().log().last().index;
                }
            }
            replica::Output::Following { .. } => self.give_up(),
            other => self.follow_reads(replica, other),
        }
    }

    /// Tells the window that the entries up to this one are applied.
    fn measure(&mut self, index: Index) {
        if IS_INLINE || self.waiting.logged.is_empty() {
            return;
        }
        // A heartbeat waits behind only a part of this queue, so it may be twice as long as that of a link.
        let timeout = self.own.config.timeout.times(2);
        let waiting = &mut *self.waiting;
        // Entries may wait at a follower for the sync of earlier ones, which holds no heartbeat back.
        let now = waiting.window.discount(self.now.mono, self.journal.sync_time());
        if !waiting.held.is_empty() {
            let count = waiting.logged.iter().take_while(|it| it.0 <= index).count();
            waiting.window.delivered(now, count.saturating_mul(WEIGHT) as u64, timeout);
        }
        waiting.window.answered(now, index.number(), timeout);
    }

    /// Ends all that the replica has begun. The clients ask the next leader.
    pub(super) fn give_up(&mut self) {
        if !self.waiting.logged.is_empty() {
            self.waiting.window.lost();
        }
        while let Some((_, (to, ..))) = self.waiting.logged.pop_front() {
            self.waiting.has_gap |= to == Caller::PROPOSER && !self.waiting.callers.is_empty();
            self.reply(to, Reply::Unknown);
        }
        self.give_up_reads();
    }
}
