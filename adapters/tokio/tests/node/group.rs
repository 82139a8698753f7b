//! Groups of nodes in the process of the test. Each node on tokio has its own runtime, so that it can be
//! killed.

use crate::ports::free_addresses;
use quorate::id::GroupId;
use quorate_host::config::Config;
use quorate_host::service::Service;
use quorate_host::wire::protocol::Status;
use quorate_tokio::{Handle, Node, Stopped};
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

pub(crate) const GROUP: GroupId = GroupId::new(1);
/// The limit for everything that is normally quick, on a busy machine.
pub(crate) const LONG: Duration = Duration::from_secs(60);

/// A node on tokio or on threads.
#[allow(clippy::large_enum_variant, reason = "a test has few nodes")]
enum Host<S: Service> {
    Tokio(Runtime, Node<S>),
    Threads(quorate_std::node::Node),
}

/// A group of nodes, numbered from 1.
pub(crate) struct Group<S: Service> {
    folder: TempDir,
    timeout_ms: u64,
    /// How many of the nodes found the group.
    founders: usize,
    ports: Vec<u16>,
    hosts: Vec<Option<Host<S>>>,
}

impl<S: Service + Clone> Group<S> {
    /// Starts a group of nodes on tokio with this election timeout.
    pub(crate) async fn start(count: usize, timeout_ms: u64, state: &S) -> Self {
        let mut group = Self::stopped(count, timeout_ms);
        for node in 1..=count {
            group.spawn(node, state).await;
        }
        group
    }

    /// Starts a group of nodes on threads.
    pub(crate) fn start_on_threads(count: usize, timeout_ms: u64, state: &S) -> Self {
        let mut group = Self::stopped(count, timeout_ms);
        (1..=count).for_each(|node| group.spawn_on_threads(node, state));
        group
    }

    /// A group without running nodes.
    pub(crate) fn stopped(count: usize, timeout_ms: u64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let ports: Vec<_> = free_addresses(count).iter().map(SocketAddr::port).collect();
        let hosts = (0..count).map(|_| None).collect();
        Self { folder, timeout_ms, founders: count, ports, hosts }
    }

    /// Starts another node, which joins the group. Returns its number.
    pub(crate) async fn join(&mut self, state: &S) -> usize {
        let group = self.handle();
        self.ports.push(free_addresses(1)[0].port());
        self.hosts.push(None);
        let node = self.ports.len();
        let config = self.config(node);
        assert!(
            Node::start(&config, state.clone()).await.is_err(),
            "a node cannot start before it has joined"
        );
        for _ in 0..2 {
            group.join(&config).await.expect("a node can join twice");
        }
        self.spawn(node, state).await;
        node
    }

    pub(crate) fn config(&self, node: usize) -> Config {
        let mut text = format!(
            "[node]\nid = {node}\nlisten = \"{}\"\ndata = \"data/{node}\"\n\
             [consensus_group]\nheartbeat_timeout_ms = {}\n",
            self.address(node),
            self.timeout_ms
        );
        let is_founder = node <= self.founders;
        for id in (1..=self.founders).filter(|_| is_founder) {
            let _ = write!(text, "[[member]]\nid = {id}\naddress = \"{}\"\n", self.address(id));
        }
        Config::parse("node.toml", &text, self.folder.path()).unwrap()
    }

    pub(crate) async fn spawn(&mut self, node: usize, state: &S) {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let (config, state, began) = (self.config(node), state.clone(), Instant::now());
        let starting = runtime.spawn(async move {
            loop {
                // The threads of a killed node release its port and data folder a little later.
                match Node::start(&config, state.clone()).await {
                    Err(error) => assert!(began.elapsed() < LONG, "{error}"),
                    started => return started,
                }
            }
        });
        let started = starting.await.unwrap().expect("the node starts");
        self.hosts[node - 1] = Some(Host::Tokio(runtime, started));
    }

    pub(crate) fn spawn_on_threads(&mut self, node: usize, state: &S) {
        let started = quorate_std::node::Node::start(&self.config(node), state.clone());
        self.hosts[node - 1] = Some(Host::Threads(started.expect("the node starts")));
    }

    pub(crate) fn address(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.ports[node - 1])
    }

    /// A handle with the addresses of all nodes.
    pub(crate) fn handle(&self) -> Handle<S> {
        let nodes: Vec<_> = (1..=self.ports.len()).map(|node| self.address(node)).collect();
        Handle::new(&nodes, GROUP, LONG).unwrap()
    }

    /// The handle that a node provides.
    pub(crate) fn handle_of(&self, node: usize) -> Handle<S> {
        match &self.hosts[node - 1] {
            Some(Host::Tokio(_, node)) => node.handle(),
            _ => panic!("node {node} does not run here"),
        }
    }

    /// Waits until a node ends by itself.
    pub(crate) async fn ended(&mut self, node: usize) -> Result<(), Stopped> {
        let Some(Host::Tokio(runtime, node)) = self.hosts[node - 1].take() else {
            panic!("node {node} does not run here");
        };
        let ended = timeout(LONG, node.ended()).await.expect("the node ends");
        runtime.shutdown_background();
        ended
    }

    /// Drops a node's runtime, so that the node ends without a handover. A node on threads is stopped
    /// instead.
    pub(crate) fn kill(&mut self, node: usize) {
        match self.hosts[node - 1].take() {
            Some(Host::Tokio(runtime, _)) => runtime.shutdown_background(),
            Some(Host::Threads(node)) => {
                node.stop();
                node.wait().unwrap();
            }
            None => {}
        }
    }

    /// Stops a node, and returns how long that took.
    pub(crate) async fn shut_down(&mut self, node: usize) -> (Result<(), Stopped>, Duration) {
        let (host, began) = (self.hosts[node - 1].take(), Instant::now());
        let (ended, runtime) = match host.expect("the node runs") {
            Host::Tokio(runtime, node) => (runtime.spawn(node.shutdown()), Some(runtime)),
            Host::Threads(node) => {
                node.stop();
                (spawn_blocking(|| node.wait()), None)
            }
        };
        let outcome = (ended.await.unwrap(), began.elapsed());
        runtime.into_iter().for_each(Runtime::shutdown_background);
        outcome
    }

    /// Polls the status of all nodes until `find` returns something.
    pub(crate) async fn until<T>(
        &self,
        what: &str,
        mut find: impl FnMut(&[Status]) -> Option<T>,
    ) -> T {
        let (handle, began) = (self.handle(), Instant::now());
        loop {
            let rows = handle.status().await;
            let rows: Vec<_> = rows.into_iter().filter_map(|(_, row)| row.ok()).collect();
            if let Some(found) = find(&rows) {
                return found;
            }
            assert!(began.elapsed() < LONG, "waited in vain for {what}");
            tokio::task::yield_now().await;
        }
    }

    pub(crate) async fn leader(&self) -> usize {
        let leads = |rows: &[Status]| {
            let newest = rows.iter().filter(|row| row.role == "leader").max_by_key(|row| row.term);
            newest.map(|row| usize::try_from(row.node).unwrap())
        };
        self.until("a leader", leads).await
    }

    /// Waits until `count` nodes run and have applied the same entries.
    pub(crate) async fn agreement_of(&self, count: usize) {
        let agree = |rows: &[Status]| {
            let first = rows.first()?;
            let same = |row: &Status| row.applied == first.applied && row.lag == 0;
            (rows.len() == count && rows.iter().all(same)).then_some(())
        };
        self.until("agreement", agree).await;
    }
}

impl<S: Service> Drop for Group<S> {
    fn drop(&mut self) {
        for host in self.hosts.drain(..).flatten() {
            match host {
                Host::Tokio(runtime, _) => runtime.shutdown_background(),
                Host::Threads(node) => {
                    node.stop();
                    let _ = node.wait();
                }
            }
        }
    }
}
