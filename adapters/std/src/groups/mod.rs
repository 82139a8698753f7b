//! A node with many groups: see [`quorate_host::group::cluster`].
//!
//! One thread steps all groups (`step`), one writes to the disk (`disk`), one for each other node sends to it
//! (`link`), one accepts connections, and one or two serve each connection (`accept`). The number of threads does not
//! depend on the number of groups.

mod accept;
mod disk;
mod link;
mod memory;
mod step;

use crate::listening;
use crate::node::{Stop, spawn};
use memory::Memory;
use quorate::id::NodeId;
use quorate_host::client::links::Put;
use quorate_host::clock::Clock;
use quorate_host::config::cluster::Config;
use quorate_host::connections::ConnectionTable;
use quorate_host::group::Stopped;
#[cfg(doc)]
use quorate_host::group::cluster::HAS_MOVED;
use quorate_host::group::cluster::admission::Admission;
use quorate_host::group::cluster::driver;
use quorate_host::group::cluster::known::Hello;
use quorate_host::group::cluster::opening::{self, Opened};
use quorate_host::service::Service;
use quorate_host::start::StartError;
use quorate_host::storage::store::DiskFailed;
use quorate_host::work::EVENTS;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{channel, sync_channel};
use std::thread::JoinHandle;

/// Something that happened to the node.
enum Event<S: Service> {
    /// An event for the groups.
    Driver(driver::Event<S>),
    /// A client has connected. Its replies go into this channel.
    Opened(u64, Put<Vec<u8>>),
    /// A client has disconnected.
    Closed(u64),
    /// Another node has accepted this one.
    Accepted(NodeId),
    /// The node must end, because another one says so.
    End(String),
    /// The disk has failed.
    DiskFailed(DiskFailed),
    /// The node was asked to stop.
    Stop,
}

/// A running node with many groups.
#[derive(Debug)]
pub struct Node {
    address: SocketAddr,
    stop: Stop,
    stepping: JoinHandle<Result<(), Stopped>>,
}

impl Node {
    /// Starts a node from its data folder. If the folder is empty, the node begins there, once all other nodes have
    /// accepted it. `state` makes the state of each new group; it must be the same on all nodes.
    ///
    /// If the node takes the place of one that lost its data, it first ends with [`HAS_MOVED`]. Then start it again.
    ///
    /// # Errors
    /// [`StartError`]. Then nothing on the disk was changed, and no thread is running.
    pub fn start<S: Service>(
        config: &Config,
        state: impl Fn() -> S + Send + 'static,
    ) -> Result<Self, StartError> {
        let clock = Clock::default();
        let Opened { driver, log, known, life, folder, .. } =
            opening::open(config, clock.now(), state).map_err(StartError::Open)?;
        let listen = |error| StartError::Listen { address: config.node.listen.clone(), error };
        let (listener, closer) = listening::listen(&config.node.listen).map_err(listen)?;
        let address = listener.address().map_err(listen)?;

        let me = NodeId::new(config.node.id);
        let others = config.nodes.iter().filter(|it| it.node != me);
        let admission = Admission::new(&known, others.clone().map(|it| it.node));
        let nodes: Vec<NodeId> = config.nodes.iter().map(|it| it.node).collect();
        let (events, inbox) = sync_channel(EVENTS);
        let (tasks, waiting) = channel();
        let memory = Arc::new(Memory::new(me, nodes.clone(), known, tasks.clone()));
        let disk_events = events.clone();
        let writing = spawn("disk", move || disk::run(log, &folder, &waiting, &disk_events))?;

        let connections = Arc::new(ConnectionTable::default());
        let hello = |to| Hello::new(me, life, to, nodes.clone());
        let server = accept::Server {
            hello: hello(me),
            memory: Arc::clone(&memory),
            connections: Arc::clone(&connections),
            events: events.clone(),
        };
        let accepting = spawn("accept", move || accept::run(server, &listener))?;
        let mut links = BTreeMap::new();
        for other in others {
            let (frames, outgoing) = sync_channel(link::FRAMES);
            let link = link::Link {
                hello: hello(other.node),
                address: other.address.clone(),
                memory: Arc::clone(&memory),
                events: events.clone(),
            };
            spawn("link", move || link::run(&link, &outgoing))?;
            links.insert(other.node, frames);
        }
        let stop = Stop::new(move || {
            let _ = events.send(Event::Stop);
        });
        let wires = step::Wires {
            links,
            clients: BTreeMap::new(),
            replies: BTreeMap::new(),
            turn: Vec::new(),
            tasks,
            connections,
            memory,
            is_over: None,
        };
        let stepping = spawn("step", move || {
            let all = Arc::clone(&wires.connections);
            let end = wires.tasks.clone();
            let ended = step::run(driver, admission, wires, clock, &inbox);
            drop(inbox); // Threads that wait to send an event go on.
            all.close();
            drop(closer);
            let _ = end.send(disk::Work::End);
            let _ = (accepting.join(), writing.join());
            ended
        })?;
        Ok(Self { address, stop, stepping })
    }

    /// The address on which the node listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// A handle that can stop the node while another thread is in [`wait`](Self::wait). The node first hands over the
    /// groups that it leads, for which it takes two election timeouts at most.
    #[must_use]
    pub fn stopper(&self) -> Stop {
        self.stop.clone()
    }

    /// Waits until the node has stopped. Then its port and its data folder are free.
    ///
    /// # Errors
    /// [`Stopped`] if the node stopped because of an error, such as a failed disk.
    pub fn wait(self) -> Result<(), Stopped> {
        self.stepping.join().unwrap_or_else(|_| Err(Stopped("the node has panicked".to_owned())))
    }
}
