//! The event loop of a node, without its IO: passes events to the driver, and the driver's outputs to the
//! runtime's channels, and decides when the node ends.

pub use crate::client::links::Put;
pub use crate::group::raft::record::Gone;

use super::context::ServerContext;
use crate::group::Stopped;
use crate::group::raft::driver::{self, Core, Driver, Io};
use crate::group::raft::member::{Host, Inbox, Participant};
use crate::group::raft::record::{Ends, GroupRecord};
use crate::logging::Line;
use crate::service::Service;
use crate::sorted::SortedMap;
use crate::storage::store::{DiskFailed, Done, Task};
use crate::wire::address_book::{Book, Entry};
use crate::wire::protocol::Hello;
use quorate::id::{NodeId, Slot};
use quorate::replica::{Output, Replica};
use quorate::time::{Instant, Now, Span};
use std::ops::DerefMut;
use std::sync::Arc;

/// The most events that wait for the event loop. When the queue is full, the threads that read sockets wait
/// (backpressure).
pub const EVENTS: usize = 4_096;
/// The most frames that wait to be sent to a member. More are dropped: the protocol sends again what matters.
pub const FRAMES: usize = 1_024;
/// The most events that are handled before the clock is read again.
pub const AT_ONCE: usize = 512;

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
pub struct Work<S: Service, M = Replica<S>>(pub(super) Participant<S, M, Out>);

pub(super) struct Out {
    wires: Wires,
    /// The channel to each other member, and the address book's entry for which it was opened.
    links: SortedMap<Slot, (Entry, Link)>,
    /// The channels to nodes that are only asked who they are.
    inquiries: SortedMap<NodeId, Link>,
    /// Whether a link could not be started.
    lacks_links: bool,
    /// The channel for the replies to each client.
    clients: SortedMap<u64, Put<Vec<u8>>>,
    /// Whether the disk thread has ended.
    disk_is_gone: bool,
    /// The frames of this turn, while the log is empty.
    held: Option<Vec<(Slot, Arc<[u8]>)>>,
    /// When missing links are next started.
    relink_at: Instant,
}

impl Drop for Out {
    /// The data folder stays locked until the disk thread ends, for which it waits until this is dropped.
    fn drop(&mut self) {
        self.wires.house.book.record().close();
    }
}

impl Io for Out {
    fn send(&mut self, to: Slot, frame: &Arc<[u8]>) {
        if let Some(held) = &mut self.held {
            held.push((to, Arc::clone(frame)));
        } else if let Some((_, link)) = self.links.get(&to) {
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
        self.wires.house.book.record().to_log.push(line.clone());
    }

    fn moved_to(&self, node: NodeId) -> Option<String> {
        self.wires.house.book.record().moved_to(node)
    }

    fn figures(&self) -> Vec<(String, u64)> {
        self.wires.house.door.figures().collect()
    }

    /// Opens a channel to each member that was added or has moved, and closes those to removed members.
    fn members(&mut self, book: &Book) {
        self.wires.house.book.replace(book);
        let is_there = |slot: &Slot, entry: &Entry| {
            book.others().any(|(it, other)| (it, other) == (*slot, entry))
        };
        self.links.retain(|slot, (entry, _)| is_there(slot, entry));
        self.lacks_links = false;
        let is_on_trial = self.wires.house.book.record().is_on_trial();
        for (slot, entry) in book.others().filter(|_| !is_on_trial) {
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

impl Host for Out {
    fn record(&mut self) -> impl DerefMut<Target = GroupRecord> {
        self.wires.house.book.record()
    }

    fn reconnect(&mut self, book: &Book) {
        self.links.clear();
        self.members(book);
    }

    fn close_incoming(&mut self) {
        self.wires.house.door.close_members(|_, _| true);
    }

    fn recall(&mut self) {
        self.held.iter_mut().for_each(Vec::clear);
    }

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

impl Out {
    /// Sends the frames that were held. Call it after each turn.
    pub(super) fn release(&mut self) {
        let Some(held) = self.held.take() else { return };
        held.iter().for_each(|(to, frame)| self.send(*to, frame));
        self.held = self.wires.house.book.record().gate.is_blank().then(Vec::new);
    }

    /// Takes the events that are about channels, and returns the others.
    pub(super) fn sort<S: Service>(
        &mut self,
        happened: impl Iterator<Item = Event<S>>,
    ) -> Inbox<S> {
        let (mut inbox, mut is_idle) = (Inbox::new(), true);
        for event in happened {
            is_idle = false;
            match event {
                Event::Driver(event) => inbox.events.push(event),
                Event::Opened(connection, replies) => {
                    drop(self.clients.insert(connection, replies))
                }
                Event::Closed(connection) => drop(self.clients.remove(&connection)),
                Event::DiskFailed(failed) => inbox.written(Err(failed)),
                Event::Gone(gone) => inbox.gone = Some(gone),
                Event::Stop => inbox.events.push(driver::Event::HandOver),
            }
        }
        // A disk thread that ended without a report has panicked. Its last reports are still handled first.
        if self.disk_is_gone && is_idle {
            inbox.written(Err(DiskFailed("the thread that writes has ended".to_owned())));
        }
        inbox
    }
}

impl<S: Service, M: Core<S>> Work<S, M> {
    /// The event loop of a node that starts.
    #[must_use]
    pub fn new(driver: Driver<S, M>, wires: Wires) -> Self {
        let (links, inquiries, clients) = (SortedMap::new(), SortedMap::new(), SortedMap::new());
        let (lacks_links, disk_is_gone, relink_at) = (false, false, Instant::ORIGIN);
        let held = wires.house.book.record().gate.is_blank().then(Vec::new);
        let out =
            Out { wires, links, inquiries, lacks_links, clients, disk_is_gone, held, relink_at };
        Self(Participant::new(out.wires.house.group, driver, out))
    }

    /// The replica.
    #[must_use]
    pub fn replica(&self) -> &Replica<S> {
        self.0.driver.replica()
    }

    /// The machine that the node's driver steps.
    #[must_use]
    pub fn core(&self) -> &M {
        self.0.driver.core()
    }

    /// Lets the machine take a step of its own, and performs its outputs.
    pub fn step_core<T>(&mut self, step: impl FnOnce(&mut M, &mut Vec<Output>) -> T) -> T {
        let result = self.0.step_core(step);
        self.0.host.release();
        result
    }

    /// When to call [`turn`](Self::turn) even if nothing happens.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.0.deadline()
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
        let mut inbox = self.0.host.sort(happened);
        let goes_on = self.0.turn(now, &mut inbox)?;
        let Participant { host, driver, .. } = &mut self.0;
        host.release();
        if goes_on && host.lacks_links && now.mono >= host.relink_at {
            host.relink_at = now.mono.after(RELINK);
            host.members(driver.book());
        }
        Ok(goes_on)
    }
}

#[cfg(test)]
mod tests;
