//! How nodes start and end.

use super::Parts as _;
use super::programs::Opened;
use super::{CURRENT, Computer, Elsewhere, Launch, Node, World, address, config_of};
use crate::{Kind, Plan};
use quorate_host::config::ServerConfig;
use quorate_host::group::cluster::HAS_MOVED;
use quorate_host::server::{Builder, Input, Listener, Server};
use quorate_host::service::Service;
use quorate_host::start::StartError;
use std::rc::Rc;

/// A node that joins a cluster knows the addresses of the nodes up to this one.
const KNOWN: u8 = 10;

impl World {
    /// These nodes, which have not taken a step yet.
    pub fn of(
        plan: impl Into<Plan>,
        ids: impl IntoIterator<Item = u8>,
        elsewhere: Elsewhere,
    ) -> Self {
        let mut world = Self::new(plan);
        world.elsewhere = elsewhere;
        world.start_each(ids);
        world
    }

    /// The founders, which have run for long enough to have a leader.
    pub fn running(plan: impl Into<Plan>) -> Self {
        Self::new(plan).founded()
    }

    /// Starts the founders, and lets them run for long enough to have a leader.
    #[must_use]
    pub fn founded(mut self) -> Self {
        self.start_founders();
        self.pass(3_000);
        self
    }

    /// Sets what each node runs that starts from now on. [`programs`](super::programs) has the usual ones.
    #[must_use]
    pub fn with_program(mut self, program: impl Fn(Launch) -> Opened + 'static) -> Self {
        self.program = Rc::new(program);
        self
    }

    /// Changes the configuration of each node that starts from now on, where a plan cannot say it.
    pub fn adjust(&mut self, adjust: impl Fn(u8, &mut ServerConfig) + 'static) {
        self.adjust = Rc::new(adjust);
    }

    /// The configuration with which a node would start now.
    pub fn config(&self, id: u8) -> ServerConfig {
        let mut config = config_of(&self.plan, id);
        if let ServerConfig::Cluster(cluster) = &mut config {
            let known = match self.through {
                Some(through) => vec![through],
                None if id > self.plan.founders => Vec::from_iter(1..=KNOWN),
                None => Vec::new(),
            };
            cluster.join = known.into_iter().filter(|it| *it != id).map(address).collect();
            cluster.rules = self.rules;
        } else {
            config.settings().rules = self.rules;
        }
        (self.adjust)(id, &mut config);
        config
    }

    /// The usual start of a node: on the computer that it had last, or on a new one.
    pub fn launch(&self, id: u8) -> Launch {
        let joins = self.plan.kind.is_hybrid() && id > self.plan.founders;
        Launch {
            id,
            config: self.config(id),
            computer: self.computers.get(&id).cloned().unwrap_or_else(|| self.new_computer(id)),
            through: joins.then(|| self.through.unwrap_or(1)),
            liar: None,
            now: self.now(),
        }
    }

    /// Gives a node that is down the computer of its next start.
    pub fn provide(&mut self, id: u8, computer: Computer) {
        self.computers.insert(id, computer);
    }

    fn new_computer(&self, id: u8) -> Computer {
        let computer = Computer::new(id);
        computer.state().limits = self.limits;
        computer
    }

    /// Opens a server with the world's program. The world does not run it.
    pub fn open(&self, launch: Launch) -> Opened {
        CURRENT.set(launch.id);
        (self.program)(launch)
    }

    /// Runs a server as the node with this number, in place of any other. It has not taken a step yet.
    pub fn add(&mut self, id: u8, opened: (Server, Vec<Listener>), computer: Computer) {
        self.computers.insert(id, computer.clone());
        self.nodes.insert(id, Node::new(opened, computer));
    }

    pub fn try_start_as(&mut self, launch: Launch) -> Result<(), StartError> {
        let id = launch.id;
        let computer = launch.computer.clone();
        self.add(id, self.open(launch)?, computer);
        Ok(())
    }

    #[track_caller]
    pub fn start_as(&mut self, launch: Launch) {
        self.try_start_as(launch).unwrap();
    }

    /// Starts a node on the computer that it had last, or on a new one.
    #[track_caller]
    pub fn start(&mut self, id: u8) {
        self.start_as(self.launch(id));
    }

    #[track_caller]
    pub fn start_on(&mut self, id: u8, computer: Computer) {
        self.start_as(Launch { computer, ..self.launch(id) });
    }

    #[track_caller]
    pub fn start_with(&mut self, id: u8, config: ServerConfig) {
        self.start_as(Launch { config, ..self.launch(id) });
    }

    /// Starts a node with a builder of the test, in place of the world's program.
    pub fn start_built<S: Service>(
        &mut self,
        id: u8,
        build: impl FnOnce(ServerConfig) -> Builder<S, Computer>,
    ) {
        let launch = self.launch(id);
        let computer = launch.computer.clone();
        self.add(id, launch.open(build).unwrap(), computer);
    }

    pub fn start_each(&mut self, ids: impl IntoIterator<Item = u8>) {
        ids.into_iter().for_each(|id| self.start(id));
    }

    pub fn start_founders(&mut self) {
        self.start_each(1..=self.plan.founders);
    }

    /// Starts a node that is no member, on a new computer. The leader admits a Raft node first, and a node of a cluster asks by
    /// itself. A hybrid node waits for the operator.
    pub fn join(&mut self, id: u8) {
        let computer = self.new_computer(id);
        if self.plan.kind == Kind::Raft {
            self.admit(id, &computer);
        }
        self.start_on(id, computer);
    }

    /// Asks a node to stop.
    pub fn stop(&mut self, id: u8) {
        self[id].inputs.push(Input::stop());
        self.settle();
    }

    /// Cuts the power of a node.
    pub fn kill(&mut self, id: u8) -> Computer {
        let computer = self.nodes.remove(&id).expect("the node was started").computer;
        computer.lose_power();
        computer
    }

    pub fn kill_each(&mut self, ids: impl IntoIterator<Item = u8>) {
        ids.into_iter().for_each(|id| drop(self.kill(id)));
    }

    /// Cuts the power of a node, and starts it again.
    #[track_caller]
    pub fn restart(&mut self, id: u8) {
        self.kill(id);
        self.start(id);
    }

    pub fn restart_each(&mut self, ids: impl IntoIterator<Item = u8>) {
        ids.into_iter().for_each(|id| self.restart(id));
    }

    /// Lets time pass, and starts each node of a cluster again that asks for it, as `quorate serve` does.
    pub fn serve(&mut self, millis: u64) {
        for _ in 0..millis / 100 {
            self.pass(100);
            for id in self.started() {
                if matches!(&self[id].stopped, Some(Err(why)) if why.0 == HAS_MOVED) {
                    let log = std::mem::take(&mut self[id].log);
                    self.restart(id);
                    self[id].log = log;
                }
            }
        }
    }

    /// The nodes that have power. Some of them may have stopped.
    pub fn started(&self) -> Vec<u8> {
        self.nodes.keys().copied().collect()
    }

    /// The nodes that run.
    pub fn live(&self) -> Vec<u8> {
        self.nodes.iter().filter(|it| it.1.stopped.is_none()).map(|it| *it.0).collect()
    }

    /// Whether a node has no power, or was never started.
    pub fn is_down(&self, id: u8) -> bool {
        !self.nodes.contains_key(&id)
    }
}
