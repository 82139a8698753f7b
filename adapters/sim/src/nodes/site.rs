//! Everything that is simulated: the machines, the network between them, and the clients. One queue
//! holds what will happen, in the order of time.

use super::Kind;
use super::application::{Guests, Replicas};
use super::caller::{Callers, Client};
use super::counter::Counter;
use super::directory::Directory;
use super::files::{File, Opener};
use super::liar::Liar;
use super::lines::Lines;
use super::marks::Marks;
use super::node::Node;
use super::operator::Operator;
use super::platform::name_of;
use super::restores::Restores;
use super::signed::Signers;
use super::tcp::{Connections, End, Packet};
use crate::swarm::oracle::Verdict;
use quorate::rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};

/// Something that will happen.
pub(super) enum Due {
    Packet(End, Packet),
    /// A job of a process does its work.
    Job {
        process: u64,
        job: u64,
    },
    /// A job that has applied commands to a slow database ends.
    Result(u64, Box<quorate_host::server::Input>),
}

/// What a seed chooses for a whole run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    pub(super) kind: Kind,
    /// About how many microseconds a packet takes, a job, and a process until it takes a step.
    pub(super) network: u64,
    pub(super) disk: u64,
    pub(super) step: u64,
    /// How many bytes a connection holds in each direction.
    pub(super) window: usize,
    /// Whether nodes take changes without a quorum.
    pub(super) merges: bool,
    /// Whether configuration files name machines, so that nodes must resolve the names.
    pub(super) has_names: bool,
    /// Whether clients reach nodes that are cut off.
    pub(super) has_near_clients: bool,
}

impl Settings {
    fn draw(kind: Kind, rng: &mut Rng) -> Self {
        Self {
            kind,
            network: 100 + rng.below(20_000),
            disk: 50 + rng.below(10_000),
            step: [0, 100, 2_000][rng.below(3) as usize],
            window: [1 << 10, 8 << 10, 256 << 10][rng.below(3) as usize],
            merges: matches!(kind, Kind::Raft | Kind::Hybrid) && rng.below(2) == 0,
            has_names: rng.below(4) == 0,
            has_near_clients: rng.below(2) == 0,
        }
    }

    /// How a configuration file gives the address of a member.
    pub(super) fn written(self, address: SocketAddr) -> String {
        if self.has_names { name_of(address) } else { address.to_string() }
    }
}

pub(super) struct Site {
    pub(super) now: u64,
    /// How much of that time has passed while all machines were off.
    pub(super) skipped: u64,
    pub(super) rng: Rng,
    pub(super) settings: Settings,
    pub(super) nodes: Vec<Node>,
    pub(super) connections: Connections,
    pub(super) lines: Lines,
    pub(super) callers: Callers,
    pub(super) signers: Signers,
    pub(super) counter: Counter,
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
    /// Whether packets, jobs and steps take just the time that the settings say.
    pub(super) is_exact: bool,
    /// How far all civil clocks were set forward, in microseconds.
    pub(super) forward: i64,
    /// Whether leases may overlap, because a leader could not notice that all civil clocks were set forward, or two
    /// restored groups could not reach each other.
    pub(super) is_wild: bool,
    /// The machines that are cut off from all others.
    pub(super) cut_off: BTreeSet<IpAddr>,
    /// The machines that reach only each other.
    pub(super) apart: BTreeSet<IpAddr>,
    due: BTreeMap<(u64, u64), Due>,
    /// The last number that was given to an event, a process, a job or a connection.
    last: u64,
    pub(super) events: u64,
    pub(super) hash: u64,
    pub(super) marks: Marks,
    pub(super) story: Option<String>,
}

impl Site {
    pub(super) fn new(seed: u64, kind: Kind, with_story: bool) -> Self {
        let mut rng = Rng::new(seed ^ 0x6e6f_6465);
        Self {
            now: 0,
            skipped: 0,
            settings: Settings::draw(kind, &mut rng),
            rng,
            nodes: Vec::new(),
            connections: Connections::new(),
            lines: Lines::new(),
            callers: Callers::default(),
            signers: Signers::default(),
            counter: Counter::default(),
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
            is_exact: false,
            forward: 0,
            is_wild: false,
            cut_off: BTreeSet::new(),
            apart: BTreeSet::new(),
            due: BTreeMap::new(),
            last: 0,
            events: 0,
            hash: seed,
            marks: Marks::default(),
            story: with_story.then(String::new),
        }
    }

    pub(super) fn log(&mut self, line: impl FnOnce() -> String) {
        if let Some(story) = &mut self.story {
            let _ = writeln!(story, "{:>12.3} {}", self.now as f64 / 1_000.0, line());
        }
    }

    pub(super) fn number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    pub(super) fn after(&mut self, delay: u64, due: Due) {
        let number = self.number();
        self.due.insert((self.now + delay, number), due);
    }

    /// A random delay around this one.
    pub(super) fn about(&mut self, delay: u64) -> u64 {
        1 + if self.is_exact { delay } else { delay / 2 + self.rng.below(delay + 1) }
    }

    /// The place of any node.
    pub(super) fn any_node(&mut self) -> usize {
        self.rng.below(self.nodes.len() as u64) as usize
    }

    /// The node with this process.
    pub(super) fn node_of(&self, process: u64) -> Option<usize> {
        let runs = |node: &Node| node.process.as_ref().is_some_and(|it| it.number == process);
        self.nodes.iter().position(runs)
    }

    pub(super) fn are_connected(&self, one: IpAddr, other: IpAddr) -> bool {
        let is_cut = self.cut_off.contains(&one) || self.cut_off.contains(&other);
        one == other || !is_cut && self.apart.contains(&one) == self.apart.contains(&other)
    }

    /// Runs everything that happens until then.
    pub(super) fn run(&mut self, span: u64) -> Verdict {
        let end = self.now + span;
        loop {
            let next = self.due.first_key_value().map_or(u64::MAX, |(key, _)| key.0);
            let (mut node, mut step_at) = (0, u64::MAX);
            for (at, it) in self.nodes.iter().enumerate() {
                let own =
                    it.process.as_ref().map_or(u64::MAX, |it| it.step_at).max(it.frozen_until);
                if own < step_at {
                    (node, step_at) = (at, own);
                }
            }
            let (caller, tick_at) = self.callers.next;
            let first = next.min(step_at).min(tick_at).min(self.signers.tick_at);
            if first > end {
                self.now = end;
                return Ok(());
            }
            self.now = self.now.max(first);
            if first == next {
                match self.due.pop_first() {
                    Some((_, Due::Packet(end, packet))) => self.deliver(end, packet)?,
                    Some((_, Due::Job { process, job })) => self.run_job(process, job),
                    Some((_, Due::Result(process, result))) => self.end_job(process, *result),
                    None => {}
                }
            } else if first == step_at {
                self.turn(node)?;
            } else if first == tick_at {
                self.tick_caller(caller)?;
            } else {
                self.tick_signers()?;
            }
        }
    }

    /// Lets the operator and the clients go on. Call this every few milliseconds. Unless `is_eager`, clients make pauses.
    pub(super) fn act(&mut self, is_eager: bool) -> Verdict {
        self.operate()?;
        self.change_directory();
        self.watch_idlers();
        for caller in 0..self.callers.all.len() {
            if self.callers.all[caller].process.is_idle() && (is_eager || self.rng.below(3) > 0) {
                self.call_at_random(caller)?;
            }
        }
        self.sign_at_random(is_eager)
    }

    /// Writes the state of all Raft members into the event log.
    pub(super) fn log_nodes(&mut self) {
        for at in 0..self.nodes.len() {
            let Some(raft) = self.nodes[at].raft() else { continue };
            let line = format!(
                "{} is {} of term {}, last {:?}, commit {:?}, {:?}",
                self_name(at),
                raft.role(),
                raft.term().number(),
                raft.log().last(),
                raft.commit(),
                raft.configuration(),
            );
            self.log(|| line);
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
