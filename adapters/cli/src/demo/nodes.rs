//! The nodes: processes of this program, each with its own data folder.

use super::network::Network;
use super::relay::Relays;
use crate::arguments::Runtime;
use quorate::id::{GroupId, NodeId};
use quorate_host::wire::protocol::{Member, Status};
use quorate_std::ask;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// How many nodes there are at most.
pub(super) const COUNT: usize = 5;

/// How many lines of each log are printed if the demo fails.
const LINES: usize = 15;

/// The group's id.
pub(super) const GROUP: GroupId = GroupId::new(1);

/// A group of processes and the network between them.
pub(super) struct Nodes<N: Network = Relays> {
    folder: PathBuf,
    /// How many nodes found the group. The others join it.
    founders: usize,
    runtime: Runtime,
    network: N,
    processes: Mutex<Vec<Option<Child>>>,
    /// Whether the demo has found nothing wrong.
    are_sound: AtomicBool,
}

impl Nodes {
    /// Starts the founders on loopback.
    pub(super) fn start(folder: &Path, founders: usize, runtime: Runtime) -> io::Result<Self> {
        Self::start_on(Relays::open()?, folder, founders, runtime)
    }

    /// Divides the network, as in [`Relays::divide`].
    pub(super) fn divide(&self, sides: &[Vec<usize>]) {
        self.network.divide(sides);
    }
}

impl<N: Network> Nodes<N> {
    /// Creates the folders and configuration files, and starts the founders.
    pub(super) fn start_on(
        network: N,
        folder: &Path,
        founders: usize,
        runtime: Runtime,
    ) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        let processes = Mutex::new((0..COUNT).map(|_| None).collect());
        let folder = folder.to_path_buf();
        let are_sound = AtomicBool::new(false);
        let nodes = Self { folder, founders, runtime, network, processes, are_sound };
        for node in 0..COUNT {
            fs::write(nodes.config_of(node), nodes.configuration(node))?;
        }
        (0..founders).try_for_each(|node| nodes.spawn(node))?;
        Ok(nodes)
    }

    /// Records that the demo has found nothing wrong. Otherwise the ends of the nodes' logs are printed.
    pub(super) fn end_well(&self) {
        self.are_sound.store(true, Ordering::Relaxed);
    }

    fn print_logs(&self) {
        for node in 1..=COUNT {
            let log = fs::read_to_string(self.folder.join(format!("node{node}.log")));
            let log = log.unwrap_or_default();
            let lines: Vec<_> = log.lines().rev().take(LINES).collect();
            lines.iter().rev().for_each(|line| eprintln!("{line}"));
        }
    }

    fn config_of(&self, node: usize) -> PathBuf {
        self.folder.join(format!("node{}.toml", node + 1))
    }

    /// A node's configuration file. It names the other members by the addresses at which this node reaches them.
    /// The files of founders name only founders.
    fn configuration(&self, node: usize) -> String {
        let mut text = format!(
            "[node]\nid = {}\nlisten = \"{}\"\nadvertise = \"{}\"\ndata = \"data{}\"\n\n\
             [consensus_group]\nreplication_factor = {COUNT}\npreset = \"lan\"\n",
            node + 1,
            self.network.address(node),
            self.network.advertised(node),
            node + 1
        );
        for other in 0..if node < self.founders { self.founders } else { COUNT } {
            let address = self.network.between(node, other);
            let _ = write!(text, "\n[[member]]\nid = {}\naddress = \"{address}\"\n", other + 1);
        }
        text
    }

    /// Starts the process of a node that is not running.
    pub(super) fn spawn(&self, node: usize) -> io::Result<()> {
        let log = self.folder.join(format!("node{}.log", node + 1));
        let log = File::options().create(true).append(true).open(log)?;
        let mut program = Command::new(std::env::current_exe()?);
        program.args(["serve", "--runtime", self.runtime.name(), "--config"]);
        program.arg(self.config_of(node)).args(self.join_option(node));
        let child = self
            .network
            .start(node, program)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()?;
        self.processes.lock().unwrap_or_else(PoisonError::into_inner)[node] = Some(child);
        Ok(())
    }

    /// The `--join` option of a node that is no founder.
    fn join_option(&self, node: usize) -> Vec<String> {
        let founders = self.addresses().into_iter().take(self.founders);
        let founders = founders.collect::<Vec<_>>().join(",");
        if node < self.founders { Vec::new() } else { vec!["--join".to_owned(), founders] }
    }

    /// Whether the process of a node is running.
    pub(super) fn runs(&self, node: usize) -> bool {
        let child = &mut self.processes.lock().unwrap_or_else(PoisonError::into_inner)[node];
        if child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(Some(_)))) {
            *child = None;
        }
        child.is_some()
    }

    /// The voters, as the first node that answers knows them.
    pub(super) fn voters(&self) -> Vec<usize> {
        let all = ask::members(&self.addresses(), GROUP, Duration::from_secs(1));
        let votes = |it: &Member| it.role == "voter" || it.role == "leader";
        let voters = all.into_iter().flatten().filter(votes);
        voters.filter_map(|it| usize::try_from(it.node).ok()?.checked_sub(1)).collect()
    }

    /// Removes a node from the group, and waits until it has left.
    pub(super) fn leave(&self, node: usize, patience: Duration) -> Result<(), String> {
        let id = NodeId::new(node as u64 + 1);
        ask::leave(&self.addresses(), GROUP, patience, id).map_err(|failure| failure.to_string())
    }

    /// Kills a node with SIGKILL, so that it cannot hand leadership over.
    pub(super) fn kill(&self, node: usize) -> io::Result<()> {
        let child = self.processes.lock().unwrap_or_else(PoisonError::into_inner)[node].take();
        let Some(mut child) = child else { return Ok(()) };
        child.kill()?;
        child.wait().map(|_| ())
    }

    /// Cuts a node off from the others, or ends that.
    pub(super) fn isolate(&self, node: usize, isolate: bool) -> Result<(), String> {
        let done = self.network.isolate(node, isolate);
        done.map_err(|error| format!("cannot change the network of node {}: {error}", node + 1))
    }

    /// Slows down everything that a node sends and receives.
    pub(super) fn delay(&self, node: usize, time: Duration) -> Result<(), String> {
        let done = self.network.delay(node, time);
        done.map_err(|error| format!("cannot change the network of node {}: {error}", node + 1))
    }

    /// The nodes' own addresses, which clients use.
    pub(super) fn addresses(&self) -> Vec<String> {
        (0..COUNT).map(|node| self.network.address(node).to_string()).collect()
    }

    /// The status of every node that answers.
    pub(super) fn statuses(&self) -> Vec<Option<Status>> {
        let ask = |address: &String| ask::status(address, GROUP, Duration::from_millis(300)).ok();
        self.addresses().iter().map(ask).collect()
    }

    /// The leader and its term: the highest term, if several nodes report that they lead. `other_than` is
    /// ignored.
    pub(super) fn leader(&self, other_than: Option<usize>) -> Option<(usize, u64)> {
        let leads = |(node, status): (usize, Option<Status>)| {
            status.filter(|status| status.role == "leader").map(|status| (status.term, node))
        };
        let statuses = self.statuses().into_iter().enumerate();
        let others = statuses.filter(|(node, _)| Some(*node) != other_than);
        others.filter_map(leads).max().map(|(term, node)| (node, term))
    }
}

impl<N: Network> Drop for Nodes<N> {
    fn drop(&mut self) {
        for node in 0..COUNT {
            let _ = self.kill(node);
        }
        if !self.are_sound.load(Ordering::Relaxed) {
            self.print_logs();
        }
        let _ = fs::remove_dir_all(&self.folder);
    }
}
