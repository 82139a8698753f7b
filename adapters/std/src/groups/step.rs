//! The thread that steps all groups.

use super::Event;
use super::disk::Work;
use super::memory::Memory;
use quorate::id::NodeId;
use quorate::time::{Instant, Span};
use quorate_host::client::links::Put;
use quorate_host::clock::Clock;
use quorate_host::connections::ConnectionTable;
use quorate_host::group::Stopped;
use quorate_host::group::cluster::admission::Admission;
use quorate_host::group::cluster::driver::{self, Driver};
use quorate_host::group::cluster::{HAS_MOVED, Io};
use quorate_host::logging::{Level, Line};
use quorate_host::service::Service;
use quorate_host::storage::shared_log::Task;
use quorate_host::work::EVENTS;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender};
use std::thread;
use std::time::Duration;

/// Two turns begin at least this long after each other. Under load more messages then share a frame, and more writes a sync.
const PACE: Duration = Duration::from_millis(1);
/// The shortest time between two records of how much log the others have. A change after a longer pause is written at once.
const SAVE: Span = Span::millis(100);
/// How long a node waits for the others before it says so.
const SILENT: Span = Span::secs(2);

/// The channels through which the outputs leave this thread.
pub(super) struct Wires {
    pub(super) links: BTreeMap<NodeId, SyncSender<Vec<u8>>>,
    pub(super) clients: BTreeMap<u64, Put<Vec<u8>>>,
    /// The replies of a turn to each client, and its tasks for the disk. They leave together.
    pub(super) replies: BTreeMap<u64, Vec<u8>>,
    pub(super) turn: Vec<Task>,
    pub(super) tasks: Sender<Work>,
    pub(super) connections: Arc<ConnectionTable>,
    pub(super) memory: Arc<Memory>,
    /// Why the node must end, because it was replaced.
    pub(super) is_over: Option<String>,
}

impl Wires {
    /// Sends what a turn has for clients and for the disk.
    fn flush(&mut self) {
        for (connection, frames) in std::mem::take(&mut self.replies) {
            if self.clients.get(&connection).is_some_and(|client| !client(frames)) {
                self.clients.remove(&connection);
                self.connections.disconnect(connection);
            }
        }
        if !self.turn.is_empty() {
            // If the disk thread has ended, its report is among the events.
            let _ = self.tasks.send(Work::Tasks(std::mem::take(&mut self.turn)));
        }
    }
}

impl Io for Wires {
    fn send(&mut self, to: NodeId, frame: Vec<u8>) {
        if let Some(link) = self.links.get(&to) {
            let _ = link.try_send(frame);
        }
    }

    fn reply(&mut self, connection: u64, frame: Vec<u8>) {
        self.replies.entry(connection).or_default().extend(frame);
    }

    fn disk(&mut self, task: Task) {
        self.turn.push(task);
    }

    fn replaced(&mut self, nodes: &[NodeId]) {
        self.is_over = self.memory.replaced(nodes);
    }

    fn log(&mut self, line: &Line) {
        line.log();
    }
}

/// Handles events and deadlines until the node has stopped.
pub(super) fn run<S: Service>(
    mut driver: Driver<S>,
    mut admission: Admission,
    mut wires: Wires,
    clock: Clock,
    inbox: &Receiver<Event<S>>,
) -> Result<(), Stopped> {
    let memory = Arc::clone(&wires.memory);
    let (mut takes_part, mut save_at) = (false, Instant::ORIGIN);
    let mut began = std::time::Instant::now();
    let mut silent_until = Some(clock.now().mono.after(SILENT));
    loop {
        let deadline = match takes_part {
            true => driver.deadline(),
            false => {
                admission.deadline().filter(|_| admission.needs().next().is_none()).or(silent_until)
            }
        };
        let wait = deadline.map(|at| at.since(clock.now().mono));
        let first = match inbox.recv_timeout(wait.map_or(Duration::from_secs(60), Duration::from)) {
            Ok(event) => Some(event),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        };
        if let Some(early) = PACE.checked_sub(began.elapsed()) {
            thread::sleep(early);
        }
        began = std::time::Instant::now();
        let now = clock.now();
        let mut events = Vec::new();
        for event in first.into_iter().chain(inbox.try_iter().take(EVENTS)) {
            match event {
                Event::Driver(driver::Event::Node(..)) if !takes_part => {}
                Event::Driver(driver::Event::Request(connection, group, request))
                    if Driver::<S>::asks_for_identity(&request) =>
                {
                    driver.identify(&memory.known(), group, connection, &mut wires);
                }
                Event::Driver(driver::Event::Request(connection, group, request))
                    if !takes_part =>
                {
                    Driver::<S>::refuse(group, connection, request.number, &mut wires);
                }
                Event::Driver(event) => events.push(event),
                Event::Opened(connection, replies) => {
                    wires.clients.insert(connection, replies);
                }
                Event::Closed(connection) => drop(wires.clients.remove(&connection)),
                Event::Accepted(node) => admission.accepted_by(node),
                Event::End(why) if why == HAS_MOVED => return Err(Stopped(why)),
                Event::End(why) => return Err(Stopped::for_good(why)),
                Event::DiskFailed(failed) => return Err(failed.into()),
                Event::Stop if !takes_part => return Ok(()),
                Event::Stop => events.push(driver::Event::HandOver),
            }
        }
        if !takes_part && admission.is_over(now.mono) {
            takes_part = true;
            memory.change(|known| known.takes_part = true);
        }
        if !takes_part && silent_until.is_some_and(|at| at <= now.mono) {
            silent_until = None;
            let nodes: Vec<String> = admission.needs().map(|it| it.to_string()).collect();
            let line = format!("the first start needs all nodes; waits for {}", nodes.join(", "));
            Line::new(Level::Warn, line).by(driver.me()).log();
        }
        if takes_part {
            driver.turn(now, events.into_iter(), &mut wires);
            if let Some(why) = wires.is_over.take() {
                return Err(Stopped::for_good(why));
            }
            if now.mono >= save_at && memory.save() {
                save_at = now.mono.after(SAVE);
            }
        }
        wires.flush();
        if driver.has_handed_over(now.mono) {
            return Ok(());
        }
    }
}
