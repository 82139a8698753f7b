//! The addresses and the processes of a group's nodes.

use super::{Folder, Launch, NodeFile, Process, Signal};
use crate::{Kind, Runtime, await_some, free_addresses};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

/// A group on loopback, with one process for each node. When the value is dropped, the processes are killed and the files are
/// deleted. A test that fails prints the logs.
pub struct Group {
    /// These are dropped before their files.
    nodes: BTreeMap<u8, Node>,
    /// The folder with the configuration files, the keys, the logs and the data.
    pub files: Folder,
    pub(super) launch: Launch,
    /// The file from which that of each node is made.
    pub(super) template: NodeFile,
}

struct Node {
    address: String,
    /// Only a hybrid node listens on it.
    council: String,
    runtime: Runtime,
    process: Option<Process>,
    is_paused: bool,
}

impl Group {
    pub(super) const fn new(launch: Launch, files: Folder, template: NodeFile) -> Self {
        Self { nodes: BTreeMap::new(), files, launch, template }
    }

    /// Gives one more node its addresses, and returns its number. It has no file yet.
    pub fn add(&mut self) -> u8 {
        let id = self.nodes.keys().last().map_or(self.launch.first, |last| last + 1);
        let free = free_addresses(2);
        let node = Node {
            address: free[0].to_string(),
            council: free[1].to_string(),
            runtime: self.launch.runtimes[usize::from(id % 2)],
            process: None,
            is_paused: false,
        };
        self.nodes.insert(id, node);
        id
    }

    /// The data folder of a node, `data/N`.
    pub fn folder(&self, node: u8) -> PathBuf {
        self.files.path(&format!("data/{node}"))
    }

    pub fn recording(&self, node: u8) -> PathBuf {
        self.files.path(&format!("node{node}.recording"))
    }

    /// What a node has written to standard error since its last start.
    pub fn log(&self, node: u8) -> String {
        fs::read_to_string(self.files.path(&log_of(node))).unwrap_or_default()
    }

    /// Waits until the [log](Self::log) has a line with this text, and returns the first such line.
    #[track_caller]
    pub fn await_line(&self, node: u8, text: &str) -> String {
        self.files.await_line(&log_of(node), text)
    }

    pub fn ids(&self) -> Vec<u8> {
        self.nodes.keys().copied().collect()
    }

    pub fn address(&self, node: u8) -> String {
        self.nodes[&node].address.clone()
    }

    /// Where a node that signs takes signed messages.
    pub fn council_address(&self, node: u8) -> String {
        let node = &self.nodes[&node];
        if self.launch.kind.is_hybrid() { node.council.clone() } else { node.address.clone() }
    }

    /// The addresses of these nodes, as the options `--nodes` and `--join` take them.
    pub fn listed(&self, nodes: &[u8]) -> String {
        nodes.iter().map(|node| self.address(*node)).collect::<Vec<_>>().join(",")
    }

    /// All nodes except this one.
    pub fn others(&self, node: u8) -> Vec<u8> {
        self.nodes.keys().copied().filter(|other| *other != node).collect()
    }

    /// Starts a node that does not run, and does not wait for it.
    #[track_caller]
    pub fn start(&mut self, node: u8) {
        self.start_with(node, "");
    }

    /// The same, with further options of `serve` for this start.
    #[track_caller]
    pub fn start_with(&mut self, node: u8, options: &str) {
        assert!(!self.runs(node), "node {node} runs");
        let line = format!("{} {options}", self.serve(node));
        let program = self.launch.program;
        let command = match self.launch.files.get(usize::from(node - self.launch.first)) {
            Some(files) => program.command_with_files(*files, &line),
            None => program.command(&line),
        };
        self.node(node).process = Some(self.files.start_command(command, &log_of(node)));
    }

    /// The arguments with which the program runs a node.
    pub fn serve(&self, node: u8) -> String {
        let runtime = self.nodes[&node].runtime;
        let mut line =
            format!("serve --runtime {runtime} --config {}", self.config(node).display());
        if self.launch.kind == Kind::Council {
            line = format!("council {line}");
        }
        if self.launch.kind == Kind::Council && self.launch.is_secured {
            line += &format!(" --identity {}", self.certificate(node));
        }
        if self.launch.is_recorded {
            line += &format!(" --record {}", self.recording(node).display());
        }
        line
    }

    pub fn start_all(&mut self) {
        self.start_all_with("");
    }

    pub fn start_all_with(&mut self, options: &str) {
        self.ids().into_iter().for_each(|node| self.start_with(node, options));
    }

    /// Starts a node that asks these nodes to admit it.
    pub fn start_joining(&mut self, node: u8, through: &[u8]) {
        self.start_with(node, &super::patiently(&format!("--join {}", self.listed(through))));
    }

    /// Starts one more node, which asks the others to admit it, and returns its number. Among hybrid nodes it waits for the
    /// [operator](Self::operate).
    pub fn join(&mut self) -> u8 {
        assert_ne!(self.launch.kind, Kind::Council, "a council has fixed members");
        let node = self.add();
        let members = if self.launch.kind.is_hybrid() { self.ids() } else { Vec::new() };
        self.write_file(node, &members);
        self.start_joining(node, &self.others(node));
        node
    }

    /// Chooses what a node runs on from its next start.
    pub fn set_runtime(&mut self, node: u8, runtime: Runtime) {
        self.node(node).runtime = runtime;
    }

    /// Kills a node with SIGKILL, if it runs.
    pub fn kill(&mut self, node: u8) {
        let node = self.node(node);
        node.process = None;
        node.is_paused = false;
    }

    pub fn kill_all(&mut self) {
        self.ids().into_iter().for_each(|node| self.kill(node));
    }

    /// Kills a node, and deletes its data folder.
    pub fn lose_disk(&mut self, node: u8) {
        self.kill(node);
        fs::remove_dir_all(self.folder(node)).expect("the node has data");
    }

    /// Kills a node, and starts it again.
    pub fn restart(&mut self, node: u8) {
        self.restart_with(node, "");
    }

    pub fn restart_with(&mut self, node: u8, options: &str) {
        self.kill(node);
        self.start_with(node, options);
    }

    /// Sends SIGTERM to a node, and returns its exit code.
    #[track_caller]
    pub fn stop(&mut self, node: u8) -> Option<i32> {
        self.process(node).signal(Signal::TERM);
        self.await_end(node)
    }

    /// Keeps a node from running, while its ports stay open.
    pub fn pause(&mut self, node: u8) {
        self.process(node).signal(Signal::STOP);
        self.node(node).is_paused = true;
    }

    pub fn resume(&mut self, node: u8) {
        self.process(node).signal(Signal::CONT);
        self.node(node).is_paused = false;
    }

    pub(super) fn is_paused(&self, node: u8) -> bool {
        self.nodes[&node].is_paused
    }

    #[track_caller]
    pub fn process(&self, node: u8) -> &Process {
        self.nodes[&node].process.as_ref().expect("the node was started")
    }

    /// Whether a node was started, and has neither ended nor been killed.
    pub fn runs(&mut self, node: u8) -> bool {
        self.node(node).process.as_mut().is_some_and(|it| it.ending().is_none())
    }

    /// Waits until a node ends by itself, and returns its exit code.
    #[track_caller]
    pub fn await_end(&mut self, node: u8) -> Option<i32> {
        let process = self.node(node).process.as_mut().expect("the node was started");
        await_some(&format!("the end of node {node}"), || process.ending()).code()
    }

    fn node(&mut self, node: u8) -> &mut Node {
        self.nodes.get_mut(&node).expect("the group has the node")
    }
}

fn log_of(node: u8) -> String {
    format!("node{node}.log")
}
