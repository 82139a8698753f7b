//! Whole nodes on real folders, with simulated time and connections in memory. Equal folders give equal runs on every machine.

use quorate::limits::Limits;
use quorate::time::{Instant, Now, Span, Wall};
use quorate_host::config::ServerConfig;
use quorate_host::disk::folder::{self, Folder, Identity};
use quorate_host::disk::{self, RealDisk};
use quorate_host::server::{ConnectionId, Input, Listener, Output, Server, StartError};
use quorate_host::service::rules::Policy;
use quorate_host::signing::{Keys, KeysError};
use quorate_host::storage::platform::{Os, Platform};
use quorate_host::stream::Stream;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The time of one turn, and so of one message.
const TURN: Span = Span::millis(10);
/// After this much simulated time a test has failed.
const PATIENCE: Span = Span::secs(120);

/// The computer of a node. It takes no folder for a copy.
#[derive(Clone)]
pub struct Computer {
    /// Its only random number, so that frames do not depend on how many a node draws.
    random: u64,
    limits: fn(Limits) -> Limits,
    boot: Option<(u64, Wall)>,
}

impl Platform for Computer {
    type Disk = RealDisk;

    fn open(&self, folder: &Path) -> Result<RealDisk, disk::Error> {
        Os.open(folder)
    }

    fn has(&self, folder: &Path) -> Result<bool, disk::Error> {
        Os.has(folder)
    }

    fn data_folder(&self, path: &Path, of: Identity) -> Result<Folder, folder::Error> {
        Os.data_folder(path, of)
    }

    fn remove_all(&self, folder: &Path) -> Result<(), disk::Error> {
        Os.remove_all(folder)
    }

    fn keys(&self, file: &Path) -> Result<Keys, KeysError> {
        Os.keys(file)
    }

    /// The only host name in the stored folders is `127.2`.
    fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        Ok(vec![address.replace("127.2:", "127.0.0.2:").parse().unwrap()])
    }

    fn random(&self) -> u64 {
        self.random
    }

    fn segment_bytes(&self, usual: u64) -> u64 {
        usual.min(64 << 10)
    }

    fn limits(&self, usual: Limits) -> Limits {
        (self.limits)(usual)
    }

    fn boot(&self) -> Option<(u64, Wall)> {
        self.boot
    }
}

/// All that one end of a connection has written.
#[derive(Default)]
pub struct Written {
    pub bytes: Vec<u8>,
    read: usize,
    is_closed: bool,
}

/// One end of a connection.
pub struct Socket {
    incoming: Rc<RefCell<Written>>,
    outgoing: Rc<RefCell<Written>>,
}

impl Read for Socket {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let mut it = self.incoming.borrow_mut();
        let count = (&it.bytes[it.read..]).read(into)?;
        it.read += count;
        if count == 0 && !it.is_closed { Err(ErrorKind::WouldBlock.into()) } else { Ok(count) }
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // A node of a release never says that it takes ranges of a database. The last four bytes are the frame's checksum.
        if bytes[..bytes.len().saturating_sub(4)].ends_with(b"\xffstate\x09") {
            return Ok(bytes.len());
        }
        self.outgoing.borrow_mut().bytes.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.outgoing.borrow_mut().is_closed = true;
    }
}

struct Node {
    server: Server,
    listeners: Vec<Listener>,
    streams: BTreeMap<ConnectionId, (Stream, Socket)>,
    inputs: Vec<Input>,
}

pub type Opened = Result<(Server, Vec<Listener>), StartError>;
pub type Open = fn(ServerConfig, &Computer, Now) -> Opened;

pub struct World {
    /// The folder with the files `1.toml` and so on.
    pub home: PathBuf,
    pub now: Now,
    /// These three count for the nodes that start next.
    pub rules: Policy,
    pub limits: fn(Limits) -> Limits,
    /// What [`Platform::boot`] returns.
    pub boot: Option<(u64, Wall)>,
    /// Both directions of all connections.
    pub traffic: Vec<Rc<RefCell<Written>>>,
    open: Open,
    nodes: BTreeMap<u8, Node>,
    /// How often each node has started.
    starts: BTreeMap<u8, u64>,
    first_wall: u64,
}

fn address_of(listener: &Listener) -> SocketAddr {
    listener.address().parse().unwrap()
}

impl World {
    pub fn new(home: PathBuf, now: Now, open: Open) -> Self {
        Self {
            home,
            now,
            rules: Policy::Keep,
            limits: |it| it,
            boot: None,
            traffic: Vec::new(),
            open,
            nodes: BTreeMap::new(),
            starts: BTreeMap::new(),
            first_wall: now.wall.unwrap().as_micros(),
        }
    }

    pub fn file(&self, node: u8) -> PathBuf {
        self.home.join(format!("{node}.toml"))
    }

    /// The nodes that run.
    pub fn nodes(&self) -> Vec<u8> {
        self.nodes.keys().copied().collect()
    }

    pub fn nodes_with_files(&self) -> Vec<u8> {
        (0..=u8::MAX).filter(|node| self.file(*node).exists()).collect()
    }

    /// Starts each node that has a file, after it has killed those that run.
    pub fn start_all(&mut self) {
        self.nodes.clear();
        for node in self.nodes_with_files() {
            self.start(node);
        }
    }

    pub fn start(&mut self, node: u8) {
        let mut config = ServerConfig::load(&self.file(node)).unwrap();
        match &mut config {
            ServerConfig::Cluster(it) => it.rules = self.rules,
            ServerConfig::Raft(_, it)
            | ServerConfig::Council(_, it)
            | ServerConfig::Hybrid(_, it)
            | ServerConfig::HybridCluster(_, it) => it.rules = self.rules,
            _ => panic!("node {node} is of a new kind"),
        }
        let starts = self.starts.entry(node).and_modify(|it| *it += 1).or_default();
        let random =
            (self.first_wall + 10 * *starts + u64::from(node)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let computer = Computer { random, limits: self.limits, boot: self.boot };
        let opened = (self.open)(config, &computer, self.now);
        let (server, listeners) =
            opened.unwrap_or_else(|why| panic!("node {node} does not start: {why}"));
        self.nodes
            .insert(node, Node { server, listeners, streams: BTreeMap::new(), inputs: Vec::new() });
    }

    pub fn kill(&mut self, node: u8) {
        self.nodes.remove(&node);
    }

    /// Connects a client to the first listener of a node.
    pub fn connect(&mut self, node: u8) -> Socket {
        self.dial(address_of(&self.nodes[&node].listeners[0])).unwrap()
    }

    /// Only the port counts: stored folders name the relays that stood before the nodes.
    pub fn dial(&mut self, to: SocketAddr) -> Option<Socket> {
        self.nodes.values_mut().find_map(|node| {
            let listener =
                node.listeners.iter_mut().find(|it| address_of(it).port() == to.port())?;
            let stream = Stream::accepted(listener, SocketAddr::new(to.ip(), 1), &mut node.inputs);
            let [there, back] = <[Rc<RefCell<Written>>; 2]>::default();
            self.traffic.extend([there.clone(), back.clone()]);
            node.streams.insert(
                stream.id(),
                (stream, Socket { incoming: there.clone(), outgoing: back.clone() }),
            );
            Some(Socket { incoming: back, outgoing: there })
        })
    }

    /// Takes turns until there is a result.
    pub fn until<T>(&mut self, what: &str, mut result: impl FnMut(&mut Self) -> Option<T>) -> T {
        loop {
            if let Some(it) = result(self) {
                return it;
            }
            assert!(self.now.mono < Instant::ORIGIN.after(PATIENCE), "waited in vain until {what}");
            self.pass(TURN);
        }
    }

    pub fn pass(&mut self, span: Span) {
        for _ in 0..span.as_micros() / TURN.as_micros() {
            let wall = Wall::from_micros(self.now.wall.unwrap().as_micros() + TURN.as_micros());
            self.now = Now::both(self.now.mono.after(TURN), wall);
            for number in self.nodes() {
                let mut node = self.nodes.remove(&number).unwrap();
                node.exchange();
                self.step(number, &mut node);
                node.exchange();
                self.nodes.insert(number, node);
            }
        }
    }

    fn step(&mut self, number: u8, node: &mut Node) {
        let mut is_due = node.server.deadline().is_some_and(|at| at <= self.now.mono);
        while std::mem::take(&mut is_due) || !node.inputs.is_empty() {
            let mut outputs = Vec::new();
            node.server.step(self.now, node.inputs.drain(..), &mut outputs);
            for output in outputs {
                match output {
                    Output::Connect(dial) => {
                        let (to, mut stream) = (dial.address(), Stream::dialed(*dial));
                        let socket = self.dial(to);
                        let local = socket.as_ref().map(|_| SocketAddr::new(to.ip(), 1));
                        stream.connected(
                            local.ok_or(ErrorKind::ConnectionRefused.into()),
                            &mut node.inputs,
                        );
                        node.streams.extend(socket.map(|it| (stream.id(), (stream, it))));
                    }
                    Output::Order(id, order) => {
                        node.streams.entry(id).and_modify(|it| it.0.obey(order));
                    }
                    Output::Run(job) => node.inputs.push(job.run()),
                    Output::Log(line) => println!("{}", line.text),
                    Output::Stopped(how) => panic!("node {number} has stopped: {how:?}"),
                    _ => {}
                }
            }
        }
    }
}

impl Node {
    fn exchange(&mut self) {
        self.streams.retain(|_, (stream, socket)| {
            while stream.exchange(socket, &mut self.inputs) {}
            !stream.is_over()
        });
    }
}
