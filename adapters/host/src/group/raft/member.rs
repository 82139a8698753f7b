//! A node's member of a Raft group: the driver, and the rules that say when the member may take part and when it must end.

use super::driver::{Core, Driver, Event, Io};
use super::record::{Founding, Gone, GroupRecord};
use crate::config::hybrid;
use crate::group::Stopped;
use crate::logging::{Level, Line};
use crate::observer::Observed;
use crate::service::Service;
use crate::service::application::shape::Interface;
use crate::storage::store::{DiskFailed, Done};
use crate::wire::address_book::{Book, address_of};
use crate::wire::diagnostics::IDENTITY;
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Ask, Reply, Request};
use crate::wire::report::{KeyHashes, Report};
use quorate::__private::gate::{CHECK, Quarantine, RECORD};
use quorate::codec::digest;
use quorate::id::{EntryId, GroupId, NodeId};
use quorate::raft::Message;
use quorate::replica::Output;
use quorate::time::{Instant, Now};
use std::ops::DerefMut;

/// What a member needs beside the effects of its driver.
pub(crate) trait Host: Io {
    /// What the node knows of its group.
    fn record(&mut self) -> impl DerefMut<Target = GroupRecord>;
    /// Connects to the nodes that the record wants to hear from, and to no other nodes that are no members.
    fn inquire(&mut self, book: &Book);
    /// Connects anew to all members, because this node has something else to say about itself.
    fn reconnect(&mut self, book: &Book);
    /// Closes the connections that members have opened to this node.
    fn close_incoming(&mut self);
    /// Drops the frames for members that this turn has output. While the log is empty, a host sends them only after the turn.
    fn recall(&mut self);
}

/// What has happened since the last turn.
pub(crate) struct Inbox<S: Service> {
    pub(crate) events: Vec<Event<S>>,
    /// Set if other members say that this node is no longer a member.
    pub(crate) gone: Option<Gone>,
    failure: Option<DiskFailed>,
}

impl<S: Service> Inbox<S> {
    pub(crate) const fn new() -> Self {
        Self { events: Vec::new(), gone: None, failure: None }
    }

    /// Adds a report of the disk.
    pub(crate) fn written(&mut self, report: Result<Vec<Done>, DiskFailed>) {
        match report {
            Ok(done) => self.events.extend(done.into_iter().map(Event::Disk)),
            Err(failed) => {
                self.events.push(Event::DiskFailed);
                self.failure = Some(failed);
            }
        }
    }
}

/// A member with its host.
pub(crate) struct Participant<S: Service, M, H> {
    pub(crate) driver: Driver<S, M>,
    pub(crate) host: H,
    group: GroupId,
    /// Set while the node waits for the answers of others, as a founder does: when to check them. Until then
    /// the replica receives no tick and no message, so it votes for no member and elects none.
    asks: Option<Instant>,
    /// Set if the replica receives messages meanwhile, but no request for a vote from a log that is older than this entry.
    follows: Option<EntryId>,
    quarantine: Quarantine,
    /// When the record of the group is next updated.
    record_at: Instant,
    keys: KeyHashes,
    /// Set while the host lets the replica's deadline wait.
    pub(crate) defers_tick: bool,
}

impl<S: Service, M: Core<S>, H: Host> Participant<S, M, H> {
    /// The member of a node that starts.
    pub(crate) fn new(group: GroupId, mut driver: Driver<S, M>, mut host: H) -> Self {
        if host.record().gate.is_used() {
            driver.compare_first_entries();
        }
        host.members(driver.book());
        let asks = host.record().asks().then_some(Instant::ORIGIN);
        let (follows, quarantine, record_at) = (None, Quarantine::Begins, Instant::ORIGIN);
        Self {
            driver,
            host,
            group,
            asks,
            follows,
            quarantine,
            record_at,
            keys: KeyHashes::new(),
            defers_tick: false,
        }
    }

    /// Tells clients the keys of the members as the identity of a group that tolerates lying members.
    pub(crate) fn identified_by_keys(self, config: &hybrid::Config) -> Self {
        self.identified_as(config, &config.ids())
    }

    /// The same with the id of the node at each slot.
    pub(crate) fn identified_as(mut self, config: &hybrid::Config, ids: &[u64]) -> Self {
        for member in &config.council.members {
            let hash = digest(member.key.trim().to_lowercase().as_bytes());
            self.keys.extend(ids.get(usize::from(member.slot)).map(|id| (NodeId::new(*id), hash)));
        }
        self
    }

    /// Lets the machine take a step of its own, and performs its outputs.
    pub(crate) fn step_core<T>(&mut self, step: impl FnOnce(&mut M, &mut Vec<Output>) -> T) -> T {
        self.driver.step_core(&mut self.host, step)
    }

    /// As [`step_core`](Self::step_core), for a step with events.
    pub(crate) fn step_observed<T>(
        &mut self,
        now: Now,
        step: impl FnOnce(&mut M, &mut Observed<'_>) -> T,
    ) -> T {
        self.driver.step_observed(now, &mut self.host, step)
    }

    /// When to call [`turn`](Self::turn) even if nothing happens.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.asks.or_else(|| self.driver.deadline())
    }

    /// What the node tells a client about its group. `None` if it keeps no identity.
    pub(crate) fn report(&mut self) -> Option<Report> {
        let last = self.driver.replica().raft().log().last().index;
        self.host.record().report(self.driver.book(), &self.keys, last)
    }

    /// Handles all events that wait, and sends a tick to the replica if its deadline has passed. Returns `false` once the node has
    /// left its group, or was asked to stop and may.
    pub(crate) fn turn(&mut self, now: Now, inbox: &mut Inbox<S>) -> Result<bool, Stopped> {
        let goes_on = self.handle(now, inbox);
        if goes_on != Ok(true)
            && let Some(line) = self.driver.core().farewell()
        {
            self.host.log(&Line::new(Level::Warn, line).by(self.driver.book().me().node));
        }
        goes_on
    }

    fn handle(&mut self, now: Now, inbox: &mut Inbox<S>) -> Result<bool, Stopped> {
        // Another member may have said in an earlier run that this node must not run.
        if (self.quarantine == Quarantine::Begins || inbox.gone.is_some())
            && let Some(why) = self.host.record().outdated()
        {
            return Err(Stopped::for_good(why));
        }
        self.found(now)?;
        match inbox.gone {
            None => {}
            Some(Gone::Left) => return Ok(false),
            Some(Gone::Outlived(by)) => {
                let why =
                    format!("a later incarnation of this node ({by}) is a member; the node stops");
                return Err(Stopped::for_good(why));
            }
        }
        let has_left_identity = self.close_former_connections();
        let may_listen = self.may_listen(now) && !has_left_identity;
        let events = &mut inbox.events;
        events.retain(|it| {
            (may_listen || !it.is_message()) && !self.is_too_early(it) && !self.reports(it)
        });
        // Check the deadline after collecting the messages, and tick last: a message may have moved it.
        if self.asks.is_none()
            && !self.defers_tick
            && self.deadline().is_some_and(|at| at <= now.mono)
        {
            events.push(Event::Tick);
        }
        if let Some(event) = self.update_record(now) {
            events.push(event);
        }
        // Followers take a new leader's identity from its introduction. So no entry may leave on a connection that has a former one.
        if self.host.record().gate.take_change() {
            self.host.reconnect(self.driver.book());
        }
        self.driver.take(now, events.drain(..), &mut self.host);
        self.follow_identity(now.mono);
        if let Some(failed) = inbox.failure.take() {
            return Err(failed.into());
        }
        if let Some(why) = self.driver.panic() {
            return Err(Stopped::by_panic(self.group, why));
        }
        if let Some(why) = self.driver.replica().raft().stopped() {
            return Err(Stopped::of_machine("the replica", why));
        }
        Ok(!self.driver.book().have_left() && !self.driver.has_handed_over(now.mono))
    }

    /// Checks whether a node that waits may take part in elections.
    fn found(&mut self, now: Now) -> Result<(), Stopped> {
        if self.asks.is_some() {
            // A crash takes the entries that are not durable, and by then the folder would count as no copy.
            let raft = self.driver.replica().raft();
            let term = raft.log().term_at(raft.durable());
            let last = term.map_or(EntryId::ZERO, |it| EntryId::new(it, raft.durable()));
            let admission = self.host.record().admission(now.mono, self.driver.book(), last);
            (self.asks, self.follows) = match admission {
                Founding::Asks => (Some(now.mono.after(CHECK)), None),
                Founding::Follows(newest) => (Some(now.mono.after(CHECK)), Some(newest)),
                Founding::TakesPart => (None, None),
                Founding::Refused(why) => return Err(Stopped::for_good(why)),
            };
        }
        Ok(())
    }

    /// Whether the replica may receive messages. After an election timeout it may, although a member that does not
    /// run has not answered.
    pub(crate) fn may_listen(&mut self, now: Now) -> bool {
        let timeout = self.driver.replica().raft().config().election_timeout;
        let by_all = || self.host.record().gate.was_answered_by_all(&self.driver.book().members);
        self.quarantine.is_over(now.mono, timeout, by_all)
            && (self.asks.is_none() || self.follows.is_some())
    }

    /// Whether this event would let the replica campaign, vote or acknowledge before it may.
    fn is_too_early(&self, event: &Event<S>) -> bool {
        match (event, self.follows) {
            (Event::Tick, _) => self.asks.is_some(),
            (Event::Member(_, it), Some(newest)) => match it.header.message {
                Message::PreVote { last, .. } | Message::Vote { last, .. } => last < newest,
                // A leader of an earlier term could commit entries beside those of its successor.
                message => message.term().max(self.driver.replica().raft().term()) < newest.term,
            },
            _ => false,
        }
    }

    /// Answers a client that asks for the identity of the group, which the driver does not know. Returns whether it has.
    #[inline]
    fn reports(&mut self, event: &Event<S>) -> bool {
        let Event::Request(connection, Request { number: IDENTITY, ask: Ask::Status }) = event
        else {
            return false;
        };
        let body = self.report().map(|it| it.answer(&Interface::of_service::<S>()));
        let reply = body.map(|body| Reply::<(), ()> { number: IDENTITY, body });
        let frame = reply.and_then(|it| frame::encode(Kind::Reply, self.group, &it).ok());
        frame.map(|it| self.host.reply(*connection, it)).is_some()
    }

    /// Records how much the followers have stored, if this node leads. Call it before a handshake.
    pub(crate) fn note_stored(&mut self) {
        let (raft, book) = (self.driver.replica().raft(), self.driver.book());
        self.host.record().decide(|gate| gate.note_stored(raft, &book.members));
    }

    /// Updates the record from time to time. Returns what the roster lacks: a founder that this node has met, or the address at which
    /// others reach this node.
    fn update_record(&mut self, now: Now) -> Option<Event<S>> {
        if !self.driver.replica().raft().leads() || now.mono < self.record_at {
            return None;
        }
        self.record_at = now.mono.after(RECORD);
        self.note_stored();
        let (book, mut record) = (self.driver.book(), self.host.record());
        let roster = self.driver.replica().roster();
        let (_, member) = roster.find(book.me())?;
        if let Some((slot, id)) =
            record.gate.unlisted_founder(&book.members, |it| roster.member(it).is_some())
        {
            let in_file = || book.entry(slot)?.address.parse().ok().map(address_of);
            return Some(Event::Introduced(
                slot,
                id,
                record.address(id.node).or_else(in_file).unwrap_or_default(),
            ));
        }
        let address = record.take_own_address()?;
        (member.address != address).then(|| Event::Introduced(book.slot(), book.me(), address))
    }

    /// Tells the record whether the group exists, and introduces this node again if its identity has changed.
    fn follow_identity(&mut self, now: Instant) {
        let raft = self.driver.replica().raft();
        if self.host.record().gate.leads_first(raft) {
            self.host.recall();
        }
        let mut record = self.host.record();
        record.decide(|gate| gate.follow(now, self.driver.replica(), &self.driver.book().members));
        record.has_leader = raft.leader().is_some();
        let (has_changed, newer) = (record.gate.take_change(), record.take_newer());
        let asks_others = record.take_change_of_inquiries();
        drop(record);
        if asks_others {
            self.host.inquire(self.driver.book());
        }
        if let Some(newer) = newer {
            newer.into_iter().for_each(|(slot, it)| self.driver.expect(slot, it, &mut self.host));
        }
        if has_changed {
            self.close_former_connections();
            self.host.reconnect(self.driver.book());
        }
    }

    /// Closes the connections that this node has accepted under an identity that it has given up since, and returns whether it has.
    /// Otherwise the node could apply the entries of one group under the identity of another one, and then mix both logs.
    fn close_former_connections(&mut self) -> bool {
        let has_left_identity = self.host.record().take_left_identity();
        if has_left_identity {
            self.host.close_incoming();
        }
        has_left_identity
    }
}
