//! Nodes on threads or on tokio, in the process of the test, with ports on loopback and folders on the real disk.
//!
//! Every method blocks, also in an async test. Each node on tokio has its own runtime, so it goes on meanwhile.

mod configs;
mod running;
mod states;

pub use configs::{CLERK, clerk, operator, with_clerk};
pub use running::{OnTokio, Running};
pub use states::{State, shop};

use crate::{Plan, Runtime, await_some};
use quorate_host::config::ServerConfig;
use quorate_host::group::Stopped;
use quorate_host::service::Service;
use quorate_host::start::StartError;
use quorate_host::tls::{Authority, Role};
use quorate_host::wire::protocol::Status;
use quorate_std::ask::Asker;
use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::thread;
use std::time::Duration;
use tempfile::TempDir;

/// The nodes of one group. Dropping this kills those that still run, and fails the test if one of them has ended with an error.
pub struct Nodes {
    /// A change applies to each node from its next start.
    pub plan: Plan,
    state: State,
    runtime: Runtime,
    authority: Option<Authority>,
    ports: Mutex<BTreeMap<configs::Port, String>>,
    running: BTreeMap<u8, Box<dyn Running>>,
    root: TempDir,
}

impl Nodes {
    /// No node runs yet. Unless the test says otherwise, the nodes hold the shop, run on threads, and have no TLS.
    pub fn new(plan: Plan) -> Self {
        Self {
            plan,
            state: State::Shop,
            runtime: Runtime::Threads,
            authority: None,
            ports: Mutex::default(),
            running: BTreeMap::new(),
            root: tempfile::tempdir().unwrap(),
        }
    }

    #[must_use]
    pub fn holding(mut self, state: State) -> Self {
        self.state = state;
        self
    }

    #[must_use]
    pub fn on(mut self, runtime: Runtime) -> Self {
        self.runtime = runtime;
        self
    }

    #[must_use]
    pub fn with_tls(mut self) -> Self {
        let group = if self.plan.kind.has_many() { 0 } else { self.group().number() };
        self.authority = Some(Authority::generate(group).unwrap());
        self
    }

    /// Starts all founders.
    #[must_use]
    #[track_caller]
    pub fn started(mut self) -> Self {
        self.start_all(1..=self.plan.founders);
        self
    }

    #[track_caller]
    pub fn start(&mut self, id: u8) {
        self.start_on(id, self.runtime);
    }

    #[track_caller]
    pub fn start_all(&mut self, ids: impl IntoIterator<Item = u8>) {
        for id in ids {
            self.start(id);
        }
    }

    #[track_caller]
    pub fn start_on(&mut self, id: u8, runtime: Runtime) {
        let node = self.state.start(runtime, self.config(id)).unwrap();
        self.adopt_boxed(id, node);
    }

    /// Starts a node with a configuration that the test has changed.
    pub fn start_with(&mut self, id: u8, config: ServerConfig) -> Result<(), StartError> {
        let node = self.state.start(self.runtime, config)?;
        self.adopt_boxed(id, node);
        Ok(())
    }

    pub fn try_start(&mut self, id: u8) -> Result<(), StartError> {
        self.start_with(id, self.config(id))
    }

    /// Starts a node that is no founder. It asks the node `through` for its place in the group.
    #[track_caller]
    pub fn join(&mut self, id: u8, through: u8) {
        let node = self.state.join(self.runtime, self.config(id), self.address(through));
        self.adopt_boxed(id, node.unwrap());
    }

    /// Takes over a node that the test has started in its own way.
    #[track_caller]
    pub fn adopt(&mut self, id: u8, node: impl Running) {
        self.adopt_boxed(id, Box::new(node));
    }

    #[track_caller]
    fn adopt_boxed(&mut self, id: u8, node: Box<dyn Running>) {
        assert!(self.running.insert(id, node).is_none(), "node {id} runs already");
    }

    pub fn runs(&self, id: u8) -> bool {
        self.running.contains_key(&id)
    }

    /// Stops a node. A leader first hands leadership over.
    #[track_caller]
    pub fn stop(&mut self, id: u8) {
        self.take(id).stop().unwrap();
    }

    #[track_caller]
    pub fn stop_all(&mut self) {
        while let Some((_, node)) = self.running.pop_first() {
            node.stop().unwrap();
        }
    }

    /// Ends a node as a crash would. A node on threads cannot crash alone, so it stops.
    #[track_caller]
    pub fn kill(&mut self, id: u8) {
        self.take(id).kill().unwrap();
    }

    #[track_caller]
    pub fn restart(&mut self, id: u8) {
        self.stop(id);
        self.start(id);
    }

    /// Waits until a node ends by itself.
    #[track_caller]
    pub fn await_end(&mut self, id: u8) -> Result<(), Stopped> {
        self.take(id).wait()
    }

    #[track_caller]
    fn take(&mut self, id: u8) -> Box<dyn Running> {
        self.running.remove(&id).expect("the node runs")
    }

    #[track_caller]
    pub fn on_threads(&self, id: u8) -> &quorate_std::Node {
        let node: &dyn Any = &*self.running[&id];
        node.downcast_ref().expect("the node runs on threads")
    }

    #[track_caller]
    pub fn on_tokio<S: Service>(&self, id: u8) -> &quorate_tokio::Node<S> {
        let node: &dyn Any = &*self.running[&id];
        &node.downcast_ref::<OnTokio<S>>().expect("the node holds this state on tokio").node
    }

    /// The statuses of the running nodes that answer. A council has none.
    fn statuses(&self) -> Vec<Status> {
        let asker = Asker::new(self.identity(Role::Read));
        let group = self.group();
        let status = |id: &u8| asker.status(&self.address(*id), group, Duration::from_secs(5)).ok();
        self.running.keys().filter_map(status).collect()
    }

    /// Waits until a node leads Raft.
    #[track_caller]
    pub fn leader(&self) -> u8 {
        await_some("a leader", || {
            let leaders = self.statuses().into_iter().filter(|status| status.role == "leader");
            leaders.max_by_key(|status| status.term).map(|status| status.node as u8)
        })
    }

    /// Waits until all running nodes have the same log, and have applied it.
    #[track_caller]
    pub fn await_agreement(&self) {
        await_some("agreement", || {
            let all = self.statuses();
            let last = all.iter().map(|status| status.last).max()?;
            let has_all = |status: &Status| status.applied == last && status.lag == 0;
            (all.len() == self.running.len() && all.iter().all(has_all)).then_some(())
        });
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        while let Some((id, node)) = self.running.pop_first() {
            let ended = node.kill();
            assert!(ended.is_ok() || thread::panicking(), "node {id}: {ended:?}");
        }
    }
}
