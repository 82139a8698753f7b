//! Everything that is simulated: the machines, the network between them, and the clients. One queue
//! holds what will happen, in the order of time.

use super::Kind;
use super::application::{Guests, Programs, Replicas};
use super::caller::{Callers, Client};
use super::console::Console;
use super::counter::Counter;
use super::coverage::Marks;
use super::directory::Directory;
use super::families::Ports;
use super::files::{File, Opener};
use super::liar::Liar;
use super::lifetime::Life;
use super::lines::Lines;
use super::node::Node;
use super::notes::Notebook;
use super::offices::Offices;
use super::operator::Operator;
use super::restores::Restores;
use super::settings::Settings;
use super::signers::Signers;
use super::tcp::{Connections, End, Packet};
use super::tenants::Tenants;
use super::turnover::Turnover;
use crate::choices::Choices;
use crate::swarm::oracle::Verdict;
use crate::world::{Delay, Next, Timer, World};
use quorate::__private::sandbox::Exception;
use quorate::id::GroupId;
use quorate_host::group::hybrid_cluster;
use quorate_host::service::rules::Policy;
use quorate_host::sorted::{SortedMap, SortedSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

/// The number of the one timer of all clients that sign.
const SIGNERS: usize = usize::MAX;
/// That of all offices.
const OFFICES: usize = SIGNERS - 1;

/// Something that will happen.
pub(super) enum Due {
    Packet(End, Packet),
    /// A job of a process does its work.
    Job {
        process: u64,
        job: u64,
    },
    /// A job that has applied commands to a slow database, or has asked a slow name server, ends.
    Result(u64, Box<quorate_host::server::Input>),
}

pub(super) struct Deployment {
    /// TCP hides lost and repeated packets, so only the splits of its network count. Its queue also numbers processes, jobs and connections.
    pub(super) world: World<IpAddr, Due>,
    /// How much of the time has passed while all machines were off.
    pub(super) skipped: u64,
    pub(super) settings: Settings,
    pub(super) nodes: Vec<Node>,
    pub(super) connections: Connections,
    pub(super) ports: Ports,
    pub(super) names: Arc<Mutex<super::names::NameServer>>,
    pub(super) lines: Lines,
    pub(super) callers: Callers,
    pub(super) offices: Offices,
    pub(super) signers: Signers,
    pub(super) notebook: Notebook,
    pub(super) tenants: Tenants,
    pub(super) counter: Counter,
    pub(super) console: Console,
    /// Set in a [lifetime](super::lifetime).
    pub(super) life: Option<Life>,
    /// Set if the nodes of a cluster [come and go](super::turnover).
    pub(super) turnover: Option<Turnover>,
    /// The flag about the rules number with which nodes are started.
    pub(super) rules: Policy,
    /// The place of a node that is started with `--keep-rules` instead.
    pub(super) keeper: Option<usize>,
    /// Each version of a hybrid cluster's directory that a correct node has had.
    pub(super) directories: SortedMap<u64, hybrid_cluster::directory::Directory>,
    /// The ids of all nodes that lie or have lied.
    pub(super) liars: SortedSet<u64>,
    pub(super) operator: Operator,
    pub(super) directory: Directory,
    pub(super) restores: Restores,
    pub(super) liar: Option<Liar>,
    pub(super) opener: Opener,
    /// If the nodes have databases: these, and about how many microseconds each takes for a command.
    pub(super) databases: Option<(super::database::Databases, u64)>,
    /// Whether clients ask for reads by lease.
    pub(super) reads_by_lease: bool,
    /// Whether the nodes run an [application](super::application). Its clients, and what the nodes have applied.
    pub(super) has_application: bool,
    pub(super) guests: Guests,
    pub(super) replicas: Replicas,
    /// The place of the node whose server was called last.
    pub(super) stepping: usize,
    pub(super) programs: Programs,
    /// Whether packets, jobs and steps take just the time that the settings say.
    pub(super) is_exact: bool,
    /// How far all civil clocks were set forward, in microseconds.
    pub(super) forward: i64,
    /// Why the leases of normal commands may overlap at present.
    pub(super) lease_exception: Option<Exception>,
    /// The place of the node whose disk goes on hanging when the faults end.
    pub(super) hung_for_good: Option<usize>,
    pub(super) marks: Marks,
}

impl Deployment {
    pub(super) fn new(seed: u64, kind: Kind, with_log: bool) -> Self {
        let mut world = World::new(Choices::new(seed ^ 0x6e6f_6465), with_log);
        (world.now, world.hash) = (0, seed);
        Self {
            skipped: 0,
            settings: Settings::draw(kind, &mut world.rng),
            world,
            nodes: Vec::new(),
            connections: Connections::new(),
            ports: Ports::new(),
            names: Arc::default(),
            lines: Lines::new(),
            callers: Callers::default(),
            offices: Offices::default(),
            signers: Signers::default(),
            notebook: Notebook::default(),
            tenants: Tenants::default(),
            counter: Counter::default(),
            console: Console::default(),
            life: None,
            turnover: None,
            rules: Policy::Raise,
            keeper: None,
            directories: SortedMap::new(),
            liars: SortedSet::new(),
            operator: Operator::default(),
            directory: Directory::default(),
            restores: Restores::default(),
            liar: None,
            opener: File::open,
            databases: None,
            reads_by_lease: false,
            has_application: false,
            guests: Guests::default(),
            replicas: Replicas::default(),
            stepping: 0,
            programs: Programs::default(),
            is_exact: false,
            forward: 0,
            lease_exception: None,
            hung_for_good: None,
            marks: Marks::default(),
        }
    }

    /// A random delay around this one.
    pub(super) fn about(&mut self, delay: u64) -> u64 {
        1 + if self.is_exact { delay } else { Delay::around(delay).draw(&mut self.world.rng) }
    }

    /// The place of any node.
    pub(super) fn any_node(&mut self) -> usize {
        self.world.rng.below(self.nodes.len() as u64) as usize
    }

    /// The places of the nodes that are not switched off for good.
    pub(super) fn members(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|at| !self.nodes[*at].is_gone).collect()
    }

    /// Those of the first group, which the operator's commands and the tenants use.
    pub(super) fn first_members(&self) -> Vec<usize> {
        self.members().into_iter().filter(|at| self.nodes[*at].group == 0).collect()
    }

    pub(super) fn any_member(&mut self) -> usize {
        let all = self.members();
        all[self.world.rng.below(all.len() as u64) as usize]
    }

    /// Any group that has clients.
    pub(super) fn any_group(&mut self) -> GroupId {
        GroupId::new(1 + self.world.rng.below(self.settings.used))
    }

    /// The node with this process.
    pub(super) fn node_of(&self, process: u64) -> Option<usize> {
        let runs = |node: &Node| node.process.as_ref().is_some_and(|it| it.number == process);
        self.nodes.iter().position(runs)
    }

    /// Runs everything that happens until then.
    pub(super) fn run(&mut self, span: u64) -> Verdict {
        self.run_until(self.world.now + span, &|_| false)
    }

    /// Runs everything that happens until this time, or until the condition holds.
    pub(super) fn run_until(&mut self, end: u64, is_done: &dyn Fn(&Self) -> bool) -> Verdict {
        while !is_done(self)
            && let Some(next) = self.world.advance(end, self.first_timer())
        {
            match next {
                Next::Event(Due::Packet(end, packet)) => self.deliver(end, packet)?,
                Next::Event(Due::Job { process, job }) => self.run_job(process, job),
                Next::Event(Due::Result(process, result)) => self.end_job(process, *result),
                Next::Timer(Timer::Disk { .. }) => {}
                Next::Timer(Timer::Member(at)) => self.turn(at)?,
                Next::Timer(Timer::Client(SIGNERS)) => self.tick_signers()?,
                Next::Timer(Timer::Client(OFFICES)) => self.turn_office()?,
                Next::Timer(Timer::Client(caller)) => self.tick_caller(caller)?,
            }
        }
        Ok(())
    }

    fn first_timer(&self) -> Option<(u64, Timer)> {
        let steps = self.nodes.iter().enumerate().filter_map(|(at, it)| {
            let process = it.process.as_ref()?;
            Some((process.step_at.max(process.busy_until).max(it.frozen_until), Timer::Member(at)))
        });
        let (caller, tick_at) = self.callers.next;
        let clients = [
            (tick_at, Timer::Client(caller)),
            (self.offices.step_at(), Timer::Client(OFFICES)),
            (self.signers.tick_at, Timer::Client(SIGNERS)),
        ];
        steps.chain(clients).min()
    }

    /// Lets the operator and the clients go on. Call this every few milliseconds. Unless `is_eager`, clients make pauses.
    pub(super) fn act(&mut self, is_eager: bool) -> Verdict {
        self.operate()?;
        self.change_directory();
        self.watch_idlers();
        self.poll_callers()?;
        for caller in 0..self.callers.all.len() {
            let client = &self.callers.all[caller];
            if client.process.is_idle()
                && client.answered < client.rests_after
                && (is_eager || self.world.rng.below(3) > 0)
            {
                self.call_at_random(caller)?;
            }
        }
        self.sign_at_random(is_eager)
    }

    /// All groups, and the directory of a cluster.
    pub(super) fn all_groups(&self) -> Vec<GroupId> {
        let directory = self.settings.kind.is_cluster().then_some(GroupId::ZERO);
        self.settings.groups().chain(self.directory.further()).chain(directory).collect()
    }

    /// Writes the state of all Raft members into the event log.
    pub(super) fn log_nodes(&mut self) {
        let groups = self.all_groups();
        for (at, group) in
            (0..self.nodes.len()).flat_map(|at| groups.iter().map(move |it| (at, *it)))
        {
            let Some(raft) = self.nodes[at].raft_in(group) else { continue };
            let line = format!(
                "{} is {} in group {group}: {} of term {}, last {:?}, commit {:?}, {:?}",
                self_name(at),
                raft.config().me,
                raft.role(),
                raft.term().number(),
                raft.log().last(),
                raft.commit(),
                raft.configuration(),
            );
            self.world.log(|| line);
        }
    }

    /// The clients that share a history.
    pub(super) fn clients(&self, history: usize) -> impl Iterator<Item = &Client> {
        self.callers.all.iter().filter(move |it| it.history == history)
    }
}

/// The name of a node in the event log: its place among all nodes of all groups.
pub(super) fn self_name(at: usize) -> String {
    format!("node #{at}")
}
