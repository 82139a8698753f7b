//! Groups of real nodes on loopback, each in its own process.

use crate::ports::free_addresses;
use crate::program::{Ran, await_some, command, command_with_files, end_of, quorate};
use serde_json::Value;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// Makes two tests of each function: one with nodes on threads and one with nodes on tokio.
macro_rules! on_each_runtime {
    ($($test:ident),* $(,)?) => {
        mod on_std {
            $(#[test] fn $test() { super::$test("std"); })*
        }
        mod on_tokio {
            $(#[test] fn $test() { super::$test("tokio"); })*
        }
    };
}
pub(crate) use on_each_runtime;

/// The nodes of a group, numbered from 1. When the value is dropped, the processes are killed and the data
/// is deleted.
pub(crate) struct Group {
    folder: TempDir,
    runtime: &'static str,
    is_recorded: bool,
    /// How many files each node may open. Nodes beyond these have the limit of this process.
    files: Vec<usize>,
    /// Whether the nodes demand TLS. Then all have certificates, and so has a client.
    is_secured: bool,
    /// How many of the nodes found the group.
    founders: usize,
    /// The lines of the `[consensus_group]` table.
    settings: String,
    ports: Vec<u16>,
    nodes: Vec<Option<Child>>,
}

impl Group {
    /// Starts a group of `count` nodes, and waits for a leader.
    pub(crate) fn start(count: usize, runtime: &'static str) -> Self {
        Self::start_wanting(count, count, runtime)
    }

    /// Starts a group of `count` founders whose replication factor is `wanted`.
    pub(crate) fn start_wanting(count: usize, wanted: usize, runtime: &'static str) -> Self {
        Self::start_with(count, &format!("replication_factor = {wanted}"), runtime, false)
    }

    /// Starts a group that evicts voters that are silent for this many milliseconds.
    pub(crate) fn start_evicting(count: usize, millis: u64, runtime: &'static str) -> Self {
        let settings = format!("replication_factor = {count}\nevict_after_ms = {millis}");
        Self::start_with(count, &settings, runtime, false)
    }

    /// Starts a group whose nodes may open so many files.
    pub(crate) fn start_with_files(files: &[usize], runtime: &'static str) -> Self {
        Self::start_limited(files.len(), "", runtime, false, files)
    }

    /// Starts a group of `count` nodes that demand TLS.
    pub(crate) fn start_secured(count: usize, runtime: &'static str) -> Self {
        let group = await_some("a group with free ports", || {
            let mut group = Self::prepare(count, "", runtime, false, &[]);
            group.is_secured = true;
            let nodes: Vec<_> = (1..=count).map(|node| node.to_string()).collect();
            let keys = group.folder.path().join("keys").display().to_string();
            quorate(&format!("keys {keys} --nodes {} --client ann", nodes.join(","))).done();
            group.launch()
        });
        group.await_leader();
        group
    }

    /// The file of a certificate.
    pub(crate) fn identity(&self, name: &str) -> PathBuf {
        self.folder.path().join("keys").join(format!("{name}.pem"))
    }

    /// The option with which a client shows who it is, if the group wants to know.
    fn identified(&self) -> String {
        let identity = self.identity("ann").display().to_string();
        if self.is_secured { format!(" --identity {identity}") } else { String::new() }
    }

    /// Starts a group of `count` nodes that are recorded.
    pub(crate) fn start_recorded(count: usize, runtime: &'static str) -> Self {
        Self::start_with(count, &format!("replication_factor = {count}"), runtime, true)
    }

    /// Starts a group with these lines in `[consensus_group]`.
    pub(crate) fn start_with(
        count: usize,
        settings: &str,
        runtime: &'static str,
        is_recorded: bool,
    ) -> Self {
        Self::start_limited(count, settings, runtime, is_recorded, &[])
    }

    fn start_limited(
        count: usize,
        settings: &str,
        runtime: &'static str,
        is_recorded: bool,
        files: &[usize],
    ) -> Self {
        // Another process can take a port before the node listens on it. Then the group starts on other
        // ports.
        let group = await_some("a group with free ports", || {
            Self::prepare(count, settings, runtime, is_recorded, files).launch()
        });
        group.await_leader();
        group
    }

    fn prepare(
        count: usize,
        settings: &str,
        runtime: &'static str,
        is_recorded: bool,
        files: &[usize],
    ) -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let ports = free_addresses(count).iter().map(SocketAddr::port).collect();
        let (founders, settings, nodes) = (count, settings.to_owned(), Vec::new());
        let files = files.to_vec();
        let is_secured = false;
        Self { folder, runtime, is_recorded, files, is_secured, founders, settings, ports, nodes }
    }

    /// Starts all nodes. `None` if one of them does not listen.
    fn launch(mut self) -> Option<Self> {
        for node in 1..=self.founders {
            fs::write(self.config(node), self.configuration(node)).expect("room for a file");
            self.nodes.push(None);
            self.spawn(node);
        }
        (1..=self.founders).all(|node| self.is_listening(node)).then_some(self)
    }

    /// Waits until a node listens or its process has ended. Returns whether it listens.
    fn is_listening(&mut self, node: usize) -> bool {
        await_some("a node that listens, or ends", || {
            let ended = self.nodes[node - 1].as_mut()?.try_wait().expect("a child").is_some();
            let listens = self.log(node).contains(" listens on ");
            (ended || listens).then_some(!ended)
        })
    }

    pub(crate) fn config(&self, node: usize) -> PathBuf {
        self.folder.path().join(format!("node{node}.toml"))
    }

    pub(crate) fn recording(&self, node: usize) -> PathBuf {
        self.folder.path().join(format!("node{node}.recording"))
    }

    pub(crate) fn configuration(&self, node: usize) -> String {
        let port = self.ports[node - 1];
        let mut text = format!(
            "[node]\nid = {node}\nlisten = \"127.0.0.1:{port}\"\ndata = \"data/{node}\"\n\
             [consensus_group]\n{}\n",
            self.settings
        );
        if self.is_secured {
            let _ = write!(text, "[tls]\nidentity = \"keys/node-{node}.pem\"\n");
        }
        if node > self.founders {
            return text;
        }
        for (id, port) in (1..).zip(&self.ports).take(self.founders) {
            let _ = write!(text, "[[member]]\nid = {id}\naddress = \"127.0.0.1:{port}\"\n");
        }
        text
    }

    /// Starts another node, which joins the group. Returns its number.
    pub(crate) fn join(&mut self) -> usize {
        self.ports.push(free_addresses(1)[0].port());
        let node = self.ports.len();
        fs::write(self.config(node), self.configuration(node)).expect("room for a file");
        self.nodes.push(None);
        self.spawn_with(node, &format!(" --join {}", self.addresses_without(node)));
        node
    }

    /// A node's data folder.
    pub(crate) fn data(&self, node: usize) -> PathBuf {
        self.folder.path().join("data").join(node.to_string())
    }

    /// Whether a node's process ended with success; none if it still runs.
    pub(crate) fn has_ended(&mut self, node: usize) -> Option<bool> {
        let ended = self.nodes[node - 1].as_mut()?.try_wait().expect("a child");
        ended.map(|status| status.success())
    }

    /// Starts the process of a node that is not running.
    pub(crate) fn spawn(&mut self, node: usize) {
        self.spawn_with(node, "");
    }

    /// Starts the process of a node that joins a group through this address.
    pub(crate) fn spawn_joining(&mut self, node: usize, through: &str) {
        self.spawn_with(node, &format!(" --join {through}"));
    }

    pub(crate) fn spawn_with(&mut self, node: usize, more: &str) {
        let log = self.folder.path().join(format!("node{node}.log"));
        let log = File::options().create(true).append(true).open(log).expect("room for a log");
        let arguments = format!("serve --runtime {}{more} --config", self.runtime);
        let mut serve = match self.files.get(node - 1) {
            Some(files) => command_with_files(*files, &arguments),
            None => command(&arguments),
        };
        serve.arg(self.config(node)).stdout(Stdio::null()).stderr(log);
        if self.is_recorded {
            serve.arg("--record").arg(self.recording(node));
        }
        self.nodes[node - 1] = Some(serve.spawn().expect("a process"));
    }

    /// The number of a node's process.
    #[cfg(target_os = "linux")]
    pub(crate) fn process(&self, node: usize) -> u32 {
        self.nodes[node - 1].as_ref().expect("it runs").id()
    }

    /// Kills a node with SIGKILL.
    pub(crate) fn kill(&mut self, node: usize) {
        if let Some(mut child) = self.nodes[node - 1].take() {
            child.kill().and_then(|()| child.wait()).expect("a child");
        }
    }

    /// Sends SIGTERM to a node, and returns its exit code.
    pub(crate) fn terminate(&mut self, node: usize) -> Option<i32> {
        let mut child = self.nodes[node - 1].take().expect("it runs");
        let asked = Command::new("kill").arg(child.id().to_string()).status();
        assert!(asked.expect("there is a kill").success());
        let ended = end_of(&mut child);
        ended.unwrap_or_else(|| panic!("it did not end after SIGTERM:\n{}", self.log(node))).code()
    }

    /// Everything that a node has written to standard error.
    pub(crate) fn log(&self, node: usize) -> String {
        let log = self.folder.path().join(format!("node{node}.log"));
        fs::read_to_string(log).unwrap_or_default()
    }

    pub(crate) fn address(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.ports[node - 1])
    }

    /// The addresses of all nodes except `node`; 0 excludes none.
    pub(crate) fn addresses_without(&self, node: usize) -> String {
        let others = (1..=self.ports.len()).filter(|other| *other != node);
        others.map(|other| self.address(other)).collect::<Vec<_>>().join(",")
    }

    /// Runs a command with `--nodes`, and with a timeout that is long enough for an election.
    pub(crate) fn ask(&self, arguments: &str) -> Ran {
        self.ask_without(0, arguments)
    }

    /// Runs the command without the address of one node.
    pub(crate) fn ask_without(&self, node: usize, arguments: &str) -> Ran {
        let (nodes, identified) = (self.addresses_without(node), self.identified());
        quorate(&format!("{arguments} --timeout 40s --nodes {nodes}{identified}"))
    }

    /// The objects that `status --json` prints, one for each node.
    pub(crate) fn status(&self) -> Vec<Value> {
        let all = self.addresses_without(0);
        let ran =
            quorate(&format!("status --json --timeout 5s --nodes {all}{}", self.identified()));
        ran.out.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
    }

    pub(crate) fn await_leader(&self) -> usize {
        await_some("a leader", || {
            let rows = self.status();
            let leader = rows.iter().find(|row| row["role"] == "leader")?;
            usize::try_from(leader["node"].as_u64()?).ok()
        })
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        for node in self.nodes.iter_mut().flatten() {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}
