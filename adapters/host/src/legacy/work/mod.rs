//! The event loop of a node, without its IO: passes events to the driver, and the driver's outputs to the
//! runtime's channels, and decides when the node ends.

mod reporting;

pub use crate::client::links::Put;
pub use crate::group::raft::record::Gone;

use super::context::ServerContext;
use crate::clock::Pulse;
use crate::group::Stopped;
use crate::group::raft::driver::{self, Core, Driver, Io};
use crate::group::raft::record::{Ends, Founding};
use crate::logging::{Level, Line};
use crate::observer::{Durations, Observed};
use crate::service::Service;
use crate::storage::store::{DiskFailed, Done, Task};
use crate::wire::address_book::{Book, Entry};
use crate::wire::protocol::Hello;
use crate::wire::report::KeyHashes;
use quorate::id::{EntryId, NodeId, Slot};
use quorate::membership::roster::MemberId;
use quorate::raft::Message;
use quorate::replica::{Output, Replica};
use quorate::time::{Instant, Now, Span};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most events that wait for the event loop. When the queue is full, the threads that read sockets wait
/// (backpressure).
pub const EVENTS: usize = 4_096;
/// The most frames that wait to be sent to a member. More are dropped: the protocol sends again what matters.
pub const FRAMES: usize = 1_024;
/// The most events that are handled before the clock is read again.
pub const AT_ONCE: usize = 512;

/// How often a founder that still asks the other founders checks their answers.
const CHECK: Span = Span::millis(20);

/// How often a leader records how much its followers have stored.
const RECORD: Span = Span::millis(100);

/// The pause between two attempts to start a link for which there is no thread.
const RELINK: Span = Span::secs(1);

/// Sends frames to one member. Frames that do not fit into its queue are dropped.
pub type Link = Put<Arc<[u8]>>;

/// Something that happened to a node.
pub enum Event<S: Service> {
    /// An event for the replica.
    Driver(driver::Event<S>),
    /// A client has connected. Its replies go into this channel.
    Opened(u64, Put<Vec<u8>>),
    /// A client has disconnected.
    Closed(u64),
    /// The disk failed.
    DiskFailed(DiskFailed),
    /// Another member says that this node is no longer a member.
    Gone(Gone),
    /// The node was asked to stop.
    Stop,
}

impl<S: Service> Event<S> {
    /// The event for a report of the disk thread.
    #[must_use]
    pub fn of_disk(told: Result<Done, DiskFailed>) -> Self {
        told.map_or_else(Self::DiskFailed, |done| Self::Driver(driver::Event::Disk(done)))
    }
}

/// The channels through which a node's outputs leave the event loop.
pub struct Wires {
    /// Hands a task to the disk thread.
    pub tasks: Put<Task>,
    /// Starts to send to another member. `None` if that failed, for example for want of a thread.
    pub link: Box<dyn Fn(Ends) -> Option<Link> + Send>,
    /// The address book and the open connections.
    pub house: ServerContext,
}

/// The event loop's state: the driver with its replica, and the channels.
pub struct Work<S: Service, M = Replica<S>> {
    driver: Driver<S, M>,
    out: Out,
    /// Set while the node waits for the answers of others, as a founder does: when to check them. Until then
    /// the replica receives no tick and no message, so it votes for no member and elects none.
    asks: Option<Instant>,
    /// Set if the replica receives messages meanwhile, but no request for a vote from a log that is older than this entry.
    follows: Option<EntryId>,
    /// Until when the replica receives no messages because not all members have answered this node's introduction:
    /// one of them may remember that its data is older than it was, and then it must not vote. Set in the first
    /// turn.
    introduces: Option<Option<Instant>>,
    /// When the record of the group is next updated.
    record_at: Instant,
    /// When missing links are next started.
    relink_at: Instant,
    keys: KeyHashes,
}

struct Out {
    wires: Wires,
    /// The channel to each other member, and the address book's entry for which it was opened.
    links: BTreeMap<Slot, (Entry, Link)>,
    /// The channels to nodes that are only asked who they are.
    inquiries: BTreeMap<NodeId, Link>,
    /// Whether a link could not be started.
    lacks_links: bool,
    /// The channel for the replies to each client.
    clients: BTreeMap<u64, Put<Vec<u8>>>,
    /// Whether the disk thread has ended.
    disk_is_gone: bool,
}

impl Drop for Out {
    /// The data folder stays locked until the disk thread ends, for which it waits until this is dropped.
    fn drop(&mut self) {
        self.wires.house.book.record().close();
    }
}

impl Io for Out {
    fn send(&mut self, to: Slot, frame: &Arc<[u8]>) {
        if let Some((_, link)) = self.links.get(&to) {
            link(Arc::clone(frame));
        }
    }

    fn reply(&mut self, connection: u64, frame: Vec<u8>) {
        if self.clients.get(&connection).is_some_and(|client| !client(frame)) {
            self.clients.remove(&connection);
            self.wires.house.door.disconnect_slow(connection);
        }
    }

    fn disk(&mut self, task: Task) {
        self.disk_is_gone |= !(self.wires.tasks)(task);
    }

    /// The observer of the driver logs the leader.
    fn leader(&mut self, _: Option<NodeId>) {}

    fn warn(&mut self, line: &str) {
        self.wires.house.book.record().say(line);
    }

    fn log(&mut self, line: &Line) {
        self.wires.house.book.record().put(line);
    }

    fn moved_to(&self, node: NodeId) -> Option<String> {
        self.wires.house.book.moved_to(node)
    }

    /// Opens a channel to each member that was added or has moved, and closes those to removed members.
    fn members(&mut self, book: &Book) {
        self.wires.house.book.replace(book);
        let is_there = |slot: &Slot, entry: &Entry| {
            book.others().any(|(it, other)| (it, other) == (*slot, entry))
        };
        self.links.retain(|slot, (entry, _)| is_there(slot, entry));
        self.lacks_links = false;
        for (slot, entry) in book.others() {
            let Some(hello) = book.hello(slot).filter(|_| !self.links.contains_key(&slot)) else {
                continue;
            };
            let (group, to, address) = (self.wires.house.group, entry.node, entry.address.clone());
            match (self.wires.link)(Ends { group, hello, to, address }) {
                Some(link) => drop(self.links.insert(slot, (entry.clone(), link))),
                None => self.lacks_links = true,
            }
        }
        self.wires.house.door.close_removed(book);
        self.inquire(book);
    }
}

impl Out {
    /// Opens a channel to each node that the record wants to hear from, and closes the others.
    fn inquire(&mut self, book: &Book) {
        let wanted = self.wires.house.book.record().inquiries(book);
        let mut open = std::mem::take(&mut self.inquiries);
        for (to, address) in wanted {
            let ends = Ends { group: self.wires.house.group, hello: Hello::Client, to, address };
            match open.remove(&to).or_else(|| (self.wires.link)(ends)) {
                Some(link) => drop(self.inquiries.insert(to, link)),
                None => self.lacks_links = true,
            }
        }
    }
}

impl<S: Service, M: Core<S>> Work<S, M> {
    /// The event loop of a node that starts.
    #[must_use]
    pub fn new(mut driver: Driver<S, M>, wires: Wires) -> Self {
        driver.show_connections(Arc::clone(&wires.house.door));
        let (links, inquiries, clients) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let (lacks_links, disk_is_gone) = (false, false);
        let mut out = Out { wires, links, inquiries, lacks_links, clients, disk_is_gone };
        out.members(driver.book());
        let asks = out.wires.house.book.record().asks().then_some(Instant::ORIGIN);
        let (record_at, relink_at) = (Instant::ORIGIN, Instant::ORIGIN);
        let keys = KeyHashes::new();
        Self {
            driver,
            out,
            asks,
            follows: None,
            introduces: Some(None),
            record_at,
            relink_at,
            keys,
        }
    }

    /// The replica.
    #[must_use]
    pub fn replica(&self) -> &Replica<S> {
        self.driver.replica()
    }

    /// The machine that the node's driver steps.
    #[must_use]
    pub fn core(&self) -> &M {
        self.driver.core()
    }

    pub(crate) fn show_syncs(&mut self, syncs: Arc<Durations>) {
        self.driver.show_syncs(syncs);
    }

    pub(crate) fn show_pulse(&mut self, pulse: Option<Pulse>) {
        self.driver.show_pulse(pulse);
    }

    /// Lets the machine take a step of its own, and performs its outputs.
    pub fn step_core<T>(&mut self, step: impl FnOnce(&mut M, &mut Vec<Output>) -> T) -> T {
        self.driver.step_core(&mut self.out, step)
    }

    /// As [`step_core`](Self::step_core), for a step with events.
    pub(crate) fn step_observed<T>(
        &mut self,
        now: Now,
        step: impl FnOnce(&mut M, &mut Observed<'_>) -> T,
    ) -> T {
        self.driver.step_observed(now, &mut self.out, step)
    }

    /// Takes the lines about where the node's file differs from the group's state.
    pub(crate) fn note_differences(&mut self, lines: Vec<String>) {
        self.driver.observer_mut().note_differences(lines);
    }

    /// Takes an event of the council beside the replica, for the log and the counters.
    pub(crate) fn observe(&mut self, now: Now, event: quorate::Event) {
        self.driver.observe(now, event, &mut self.out);
    }

    /// When to call [`turn`](Self::turn) even if nothing happens.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.asks.or_else(|| self.driver.deadline())
    }

    /// Ends the node because other members say that it is no member any more.
    fn end(&self, gone: Gone) -> Result<bool, Stopped> {
        if let Some(why) = self.out.wires.house.book.record().outdated() {
            return Err(Stopped::for_good(why));
        }
        match gone {
            Gone::Left => Ok(false),
            Gone::Outlived(by) => Err(Stopped::for_good(format!(
                "a later incarnation of this node ({by}) is a member; the node stops"
            ))),
        }
    }

    /// Records how much the followers have stored, and returns this node's address if others reach it at another
    /// one than the roster says.
    fn update_record(&mut self, now: Now) -> Option<driver::Event<S>> {
        let raft = self.driver.replica().raft();
        if !raft.leads() || now.mono < self.record_at {
            return None;
        }
        self.record_at = now.mono.after(RECORD);
        let book = self.driver.book();
        let stored = raft.peers().filter_map(|(slot, peer)| {
            let entry = book.entry(slot)?;
            let id = MemberId { node: entry.node, incarnation: entry.incarnation? };
            Some((id, EntryId::new(raft.log().term_at(peer.matched)?, peer.matched)))
        });
        let mut record = self.out.wires.house.book.record();
        record.stored(stored);
        let (_, member) = self.driver.replica().roster().find(book.me())?;
        let address = record.take_own_address()?;
        (member.address != address)
            .then(|| driver::Event::Introduced(book.slot(), book.me(), address))
    }

    /// Tells the record whether the group exists, and introduces this node again if its identity has changed.
    fn follow_identity(&mut self) {
        let raft = self.driver.replica().raft();
        let mut record = self.out.wires.house.book.record();
        if raft.log().last() > EntryId::ZERO {
            record.log_has_entries(|| {
                let leader = raft.leader().filter(|slot| *slot != raft.config().me)?;
                self.driver.book().entry(leader).map(|entry| entry.node)
            });
        }
        if raft.leads() {
            record.lead();
        }
        record.follow(raft.log().last(), raft.leader().is_some());
        let (has_changed, newer) = (record.take_change(), record.take_newer());
        let asks_others = record.take_change_of_inquiries();
        drop(record);
        if asks_others {
            self.out.inquire(self.driver.book());
        }
        for (slot, entry) in newer {
            self.driver.expect(slot, entry, &mut self.out);
        }
        if has_changed {
            self.out.links.clear();
            self.out.members(self.driver.book());
        }
    }

    /// Starts the links for which there was no thread.
    fn relink(&mut self, now: Now) {
        if self.out.lacks_links && now.mono >= self.relink_at {
            self.relink_at = now.mono.after(RELINK);
            self.out.members(self.driver.book());
        }
    }

    /// Why this node may not run, if another member said so in an earlier run.
    fn outdated_before(&self) -> Option<String> {
        let is_first = self.introduces == Some(None);
        let record = is_first.then(|| self.out.wires.house.book.record())?;
        record.outdated().map(str::to_owned)
    }

    /// Whether the replica may receive messages. After an election timeout it may, although a member that does not
    /// run has not answered.
    fn may_listen(&mut self, now: Now) -> bool {
        if let Some(until) = &mut self.introduces {
            let timeout = self.driver.replica().raft().config().election_timeout;
            let until = *until.get_or_insert(now.mono.after(timeout));
            let house = &self.out.wires.house;
            if now.mono >= until || house.book.record().was_answered_by_all(self.driver.book()) {
                self.introduces = None;
            }
        }
        (self.asks.is_none() || self.follows.is_some()) && self.introduces.is_none()
    }

    /// Whether this event would let the replica campaign or vote before it may.
    fn is_too_early(&self, event: &driver::Event<S>) -> bool {
        match (event, self.follows) {
            (driver::Event::Tick, _) => self.asks.is_some(),
            (driver::Event::Member(_, it), Some(newest)) => matches!(
                it.header.message,
                Message::PreVote { last, .. } | Message::Vote { last, .. } if last < newest
            ),
            _ => false,
        }
    }

    /// Checks whether a node that waits may take part in elections.
    fn found(&mut self, now: Now) -> Result<(), Stopped> {
        if self.asks.is_some() {
            let house = &self.out.wires.house;
            let last = self.driver.replica().raft().log().last();
            let admission = house.book.record().admission(now.mono, self.driver.book(), last);
            (self.asks, self.follows) = match admission {
                Founding::Asks => (Some(now.mono.after(CHECK)), None),
                Founding::Follows(newest) => (Some(now.mono.after(CHECK)), Some(newest)),
                Founding::TakesPart => (None, None),
                Founding::Refused(why) => return Err(Stopped::for_good(why)),
            };
        }
        Ok(())
    }

    /// Handles all events that wait, and sends a tick to the replica if its deadline has passed. Returns
    /// `false` once the node has left its group, or was asked to stop and may.
    ///
    /// # Errors
    /// [`Stopped`], if the node must end.
    pub fn turn(
        &mut self,
        now: Now,
        happened: impl Iterator<Item = Event<S>>,
    ) -> Result<bool, Stopped> {
        let goes_on = self.handle(now, happened);
        if goes_on != Ok(true)
            && let Some(line) = self.core().farewell()
        {
            Line::new(Level::Warn, line).by(self.driver.book().me().node).log();
        }
        goes_on
    }

    fn handle(
        &mut self,
        now: Now,
        happened: impl Iterator<Item = Event<S>>,
    ) -> Result<bool, Stopped> {
        if let Some(why) = self.outdated_before() {
            return Err(Stopped::for_good(why));
        }
        self.found(now)?;
        let may_listen = self.may_listen(now);
        let mut failure = None;
        let mut events = Vec::with_capacity(happened.size_hint().0);
        let mut is_idle = true;
        for event in happened {
            is_idle = false;
            match event {
                Event::Driver(event) if !may_listen && event.is_message() => {}
                Event::Driver(event) if self.is_too_early(&event) => {}
                Event::Driver(event) => events.extend(self.report_or_pass(event)),
                Event::Opened(connection, replies) => {
                    self.out.clients.insert(connection, replies);
                }
                Event::Closed(connection) => {
                    self.out.clients.remove(&connection);
                }
                Event::DiskFailed(failed) => {
                    events.push(driver::Event::DiskFailed);
                    failure = Some(failed);
                }
                Event::Gone(gone) => return self.end(gone),
                Event::Stop => events.push(driver::Event::HandOver),
            }
        }
        // Check the deadline after collecting the messages, and tick last: a message may have moved it.
        if self.asks.is_none() && self.deadline().is_some_and(|at| at <= now.mono) {
            events.push(driver::Event::Tick);
        }
        events.extend(self.update_record(now));
        self.driver.take(now, events.into_iter(), &mut self.out);
        self.follow_identity();
        self.relink(now);
        if let Some(failed) = failure {
            return Err(failed.into());
        }
        // A disk thread that ended without a report has panicked. Its last reports are still handled first.
        if self.out.disk_is_gone && is_idle {
            return Err(DiskFailed("the thread that writes has ended".to_owned()).into());
        }
        if let Some(why) = self.driver.replica().raft().stopped() {
            return Err(Stopped::of_machine("the replica", why));
        }
        Ok(!self.driver.book().have_left() && !self.driver.has_handed_over(now.mono))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::storage::store;
    use crate::wire::protocol::MemberMessage;
    use quorate::id::Incarnation;
    use quorate::id::{GroupId, Slot, Term};
    use quorate::replica::Header;
    use quorate::time::Wall;
    use std::sync::atomic::{AtomicUsize, Ordering};

    const CONFIG: &str = "[node]\nid = 1\nlisten = \"127.0.0.1:1\"\ndata = \"data\"\n\
        [[member]]\nid = 1\naddress = \"127.0.0.1:1\"\n[[member]]\nid = 2\naddress = \"127.0.0.1:2\"\n";

    #[test]
    fn a_link_for_which_there_was_no_thread_is_started_later() {
        let folder = tempfile::tempdir().unwrap();
        let config = Config::parse("test", CONFIG, folder.path()).unwrap();
        let (replica, store) = store::open(&config, crate::service::lease::table(), at(1)).unwrap();
        let book = store.book().clone();
        let calls = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&calls);
        let wires = Wires {
            tasks: Box::new(|_| true),
            link: Box::new(move |_| {
                let is_third = counted.fetch_add(1, Ordering::Relaxed) == 2;
                is_third.then(|| Box::new(|_| true) as Link)
            }),
            house: ServerContext::new(GroupId::new(1), book.clone()),
        };
        let mut work = Work::new(Driver::new(&config, replica, book), wires);
        let made = [1, 2, 1_001, 1_002, 2_002, 3_003].map(|millis| {
            work.turn(at(millis), std::iter::empty()).unwrap();
            calls.load(Ordering::Relaxed)
        });
        assert_eq!(made, [2, 2, 3, 3, 3, 3]);
    }

    fn at(millis: u64) -> Now {
        let micros = millis * 1_000;
        Now::both(Instant::from_micros(micros), Wall::from_micros(1_000_000 + micros))
    }

    /// A node that reads the short form and has taken its first turn, and how many questions and answers about that it has sent.
    fn short_reader(folder: &std::path::Path) -> (Work<quorate::lease::Table>, Arc<AtomicUsize>) {
        let config = Config::parse("test", CONFIG, folder).unwrap();
        let (replica, store) = store::open(&config, crate::service::lease::table(), at(1)).unwrap();
        let book = store.book().clone();
        let sent = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&sent);
        let wires = Wires {
            tasks: Box::new(|_| true),
            link: Box::new(move |_| {
                let counted = Arc::clone(&counted);
                Some(Box::new(move |frame: Arc<[u8]>| {
                    let is_meant = frame.windows(10).any(|it| it == b"short form");
                    counted.fetch_add(is_meant.into(), Ordering::Relaxed);
                    true
                }) as Link)
            }),
            house: ServerContext::new(GroupId::new(1), book.clone()),
        };
        let driver = Driver::new(&config, replica, book).reading_short_form();
        let mut work = Work::new(driver, wires);
        work.turn(at(1), std::iter::empty()).unwrap();
        (work, sent)
    }

    fn message(chunk: &[u8]) -> Event<quorate::lease::Table> {
        let header =
            Header { message: Message::Stale { term: Term::ZERO }, early: false, bare: false };
        let message = MemberMessage { header, entries: Vec::new(), chunk: chunk.to_vec() };
        Event::Driver(driver::Event::Member(Slot::new(1), message))
    }

    #[test]
    fn a_node_that_starts_answers_whether_it_reads_the_short_form() {
        let folder = tempfile::tempdir().unwrap();
        let (mut work, sent) = short_reader(folder.path());
        assert!(!work.may_listen(at(1)), "the replica takes no messages yet");
        work.turn(at(1), std::iter::once(message(b"short form?12345678"))).unwrap();
        assert_eq!(sent.load(Ordering::Relaxed), 1);
    }

    // When two nodes connect at the same time, both questions may be lost.
    #[test]
    fn a_node_asks_again_when_a_member_that_has_not_answered_sends_a_message() {
        let folder = tempfile::tempdir().unwrap();
        let (mut work, sent) = short_reader(folder.path());
        let id = MemberId { node: NodeId::new(2), incarnation: Incarnation::new(7) };
        let met = driver::Event::Introduced(Slot::new(1), id, Default::default());
        let asked = [(2, Event::Driver(met)), (5_000, message(&[]))].map(|(millis, event)| {
            work.turn(at(millis), std::iter::once(event)).unwrap();
            sent.load(Ordering::Relaxed)
        });
        assert_eq!(asked, [1, 2]);
    }
}
