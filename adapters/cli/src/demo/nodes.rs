//! The nodes of a demo, of any kind: processes of this program, each with its own data folder. They are numbered from 0 on, so a
//! node's id is one above its number.

mod asking;
mod files;

pub(super) use files::{OPERATOR, Plan, Signer};

use super::network::Network;
use crate::arguments::Kind;
use quorate::id::GroupId;
use quorate_host::tls::Identity;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How many lines of each log are printed if the demo fails.
const LINES: usize = 15;

/// The id of a single group, and of the first group of a cluster.
pub(super) const GROUP: GroupId = GroupId::new(1);

/// The processes and the network between them. Dropping the value kills them and removes their folder.
pub(super) struct Nodes {
    folder: PathBuf,
    plan: Plan,
    network: Arc<dyn Network>,
    /// The certificate of the clients, if the nodes demand TLS.
    pub(super) identity: Option<Identity>,
    processes: Mutex<Vec<Option<Child>>>,
    /// Whether the demo has found nothing wrong.
    are_sound: AtomicBool,
}

impl Nodes {
    /// Writes the files of all nodes into a new temporary folder with this name, and starts the founders.
    pub(super) fn start(name: &str, plan: Plan, network: Arc<dyn Network>) -> Result<Self, String> {
        let folder = std::env::temp_dir().join(format!("quorate-{name}"));
        // An interrupted run of a process with the same id may have left the folder.
        let _ = fs::remove_dir_all(&folder);
        let processes = Mutex::new((0..plan.count).map(|_| None).collect());
        let are_sound = AtomicBool::new(false);
        let mut nodes = Self { folder, plan, network, identity: None, processes, are_sound };
        let written = nodes.write_files();
        nodes.identity = written.map_err(|error| format!("cannot start nodes: {error}"))?;
        (0..nodes.plan.founders).try_for_each(|node| nodes.spawn(node))?;
        Ok(nodes)
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(super) const fn count(&self) -> usize {
        self.plan.count
    }

    /// Records that the demo has found nothing wrong. Otherwise the ends of the nodes' logs are printed.
    pub(super) fn end_well(&self) {
        self.are_sound.store(true, Ordering::Relaxed);
    }

    fn log_file(&self, node: usize) -> PathBuf {
        self.folder.join(format!("node{}.log", node + 1))
    }

    /// What a node has logged in all its runs.
    pub(super) fn log(&self, node: usize) -> String {
        fs::read_to_string(self.log_file(node)).unwrap_or_default()
    }

    fn processes(&self) -> MutexGuard<'_, Vec<Option<Child>>> {
        self.processes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the process of a node that is not running.
    pub(super) fn spawn(&self, node: usize) -> Result<(), String> {
        let child = self.program(node).and_then(|program| {
            let log = File::options().create(true).append(true).open(self.log_file(node))?;
            let mut program = self.network.start(node, program);
            program.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn()
        });
        let child = child.map_err(|error| format!("cannot start node {}: {error}", node + 1))?;
        self.processes()[node] = Some(child);
        Ok(())
    }

    fn program(&self, node: usize) -> io::Result<Command> {
        let Plan { kind, founders, runtime, liar, .. } = self.plan;
        let mut program = Command::new(std::env::current_exe()?);
        program.args((kind == Kind::Byzantine).then_some("council"));
        program.args(["serve", "--runtime", runtime.name(), "--config"]).arg(self.file_of(node));
        if node >= founders {
            let through = match kind {
                // One address must be enough.
                Kind::Cluster => self.network.advertised(node % founders).to_string(),
                _ => self.addresses()[..founders].join(","),
            };
            program.args(["--join", &through]);
        }
        if let Some((_, after)) = liar.filter(|it| it.0 == node) {
            program.args(["--lie-after", &after.to_string()]);
        }
        Ok(program)
    }

    /// Kills a node with SIGKILL, so that it cannot hand leadership over.
    pub(super) fn kill(&self, node: usize) -> Result<(), String> {
        let Some(mut child) = self.processes()[node].take() else { return Ok(()) };
        let ended = child.kill().and_then(|()| child.wait());
        ended.map(drop).map_err(|error| format!("cannot kill node {}: {error}", node + 1))
    }

    /// How the process of a node has ended, if it has ended by itself.
    pub(super) fn ending(&self, node: usize) -> Option<ExitStatus> {
        self.processes()[node].as_mut()?.try_wait().ok()?
    }

    /// The id of a node's process, if that is running.
    pub(super) fn process(&self, node: usize) -> Option<u32> {
        let id = self.processes()[node].as_ref()?.id();
        self.ending(node).is_none().then_some(id)
    }

    /// Whether the process of a node is running.
    pub(super) fn runs(&self, node: usize) -> bool {
        self.process(node).is_some()
    }

    /// The nodes whose processes are running.
    pub(super) fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.count()).filter(|node| self.runs(*node))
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

    /// Where clients of normal commands reach a node. No relay is in between.
    pub(super) fn address(&self, node: usize) -> String {
        let is_second = self.plan.kind.is_hybrid();
        if is_second { self.network.second(node) } else { self.network.address(node) }.to_string()
    }

    /// The same for all nodes.
    pub(super) fn addresses(&self) -> Vec<String> {
        (0..self.count()).map(|node| self.address(node)).collect()
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        (0..self.count()).for_each(|node| drop(self.kill(node)));
        if !self.are_sound.load(Ordering::Relaxed) {
            for log in (0..self.count()).map(|node| self.log(node)) {
                let lines: Vec<_> = log.lines().rev().take(LINES).collect();
                lines.iter().rev().for_each(|line| eprintln!("{line}"));
            }
        }
        let _ = fs::remove_dir_all(&self.folder);
    }
}
