//! `quorate torture`: kills the processes of a group or a cluster at random moments, thousands of times, while clients hold leases,
//! write and read. Then no two clients may have held a lease at once, no acknowledged lease may be lost, and the reads and writes
//! must be linearizable.
//!
//! Long runs are checked in pieces, so that the time and the memory for a check do not grow with the run.

mod history;
mod registers;

use super::caller::{Caller, Way};
use super::clients::{self, CLIENTS, Clients, kept_leases, release_kept};
use super::namespaces::{self, Namespaces};
use super::network::Network;
use super::nodes::{GROUP, Nodes, Plan, Signer};
use super::relay::Relays;
use super::{COUNT, PATIENCE, judge, say, wait_within};
use crate::arguments::{Kind, Runtime, Torture};
use crate::output::report;
use crate::verdict::conclude;
use history::History;
use quorate::id::GroupId;
use quorate::rng::Rng;
use quorate_host::clock::random;
use registers::{Registers, Team};
use std::io;
use std::process::ExitCode;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How many times nodes are killed before everything is checked.
const PIECE: u32 = 100;
/// How many more requests for contested leases must be answered after the last kill of a piece.
const ANSWERS: u64 = 50;

/// What is run for a kind of node.
#[derive(Clone, Copy)]
struct Shape {
    nodes: usize,
    groups: u64,
    /// Of each group. In a cluster, one node has none.
    replicas: usize,
    /// The ways of the clients of each group. The contested leases take the first.
    ways: &'static [Way],
    /// How long the nodes may make no progress. PBFT doubles its timeout with each primary that fails.
    patience: Duration,
}

impl Shape {
    const fn of(kind: Kind) -> Self {
        const BOTH: &[Way] = &[Way::Normal, Way::Critical];
        let (nodes, groups, replicas, ways): (_, _, _, &[Way]) = match kind {
            Kind::Raft => (COUNT, 1, COUNT, &[Way::Normal]),
            Kind::Byzantine => (4, 1, 4, &[Way::Signed]),
            Kind::Hybrid => (4, 1, 4, BOTH),
            Kind::Cluster => (4, 3, 3, &[Way::Normal]),
            Kind::HybridCluster => (5, 3, 4, BOTH),
        };
        let patience = if matches!(kind, Kind::Raft) { PATIENCE } else { Duration::from_secs(90) };
        Self { nodes, groups, replicas, ways, patience }
    }

    fn groups(self) -> impl Iterator<Item = GroupId> {
        (1..=self.groups).map(GroupId::new)
    }

    fn plan(self, kind: Kind, runtime: Runtime) -> Plan {
        let mut plan = match kind {
            Kind::Raft => Plan::raft(self.nodes, runtime),
            _ => Plan { runtime, ..Plan::new(kind, self.nodes) },
        };
        if self.groups > 1 {
            plan.settings = format!("replication_factor = {}\n", self.replicas);
        }
        if kind == Kind::HybridCluster {
            plan.settings += "tolerates = \"byzantine\"\n";
        }
        if self.ways != [Way::Normal] {
            // One client checks the result, some contend for leases, and each group has as many for its registers.
            let count = 1 + CLIENTS * (1 + self.groups().count());
            plan.signers = (0..count).map(Signer::numbered).collect();
        }
        plan
    }
}

/// Runs it; the last line of standard output is the verdict.
pub(crate) fn run(options: &Torture) -> ExitCode {
    if let Some(Err(failure)) = options.histories.as_deref().map(history::prepare) {
        return conclude(Err(failure));
    }
    let (cycles, seed) = (options.cycles, options.seed.unwrap_or_else(random));
    let outcome = if options.namespaces && !options.entered {
        match namespaces::enter() {
            Ok(code) => return code,
            Err(error) => {
                Err(format!("cannot run `unshare`, which is part of util-linux: {error}"))
            }
        }
    } else {
        Run::start(options, seed).and_then(Run::play)
    };
    match outcome {
        Ok(()) => {
            report!("torture: ok cycles={cycles} seed={seed}");
            ExitCode::SUCCESS
        }
        Err(why) => {
            report!("torture: failed: {why} seed={seed}");
            ExitCode::FAILURE
        }
    }
}

fn network(count: usize, has_namespaces: bool) -> io::Result<Arc<dyn Network>> {
    if has_namespaces {
        return Ok(Arc::new(Namespaces::new(count)?));
    }
    Ok(Relays::open(count, |_, _| true)?)
}

struct Run<'a> {
    options: &'a Torture,
    shape: Shape,
    nodes: Nodes,
    start: Instant,
    rng: Rng,
    /// That of the present piece.
    history: History,
}

impl<'a> Run<'a> {
    /// Starts the nodes, and waits until every group has a leader.
    fn start(options: &'a Torture, seed: u64) -> Result<Self, String> {
        let (start, shape) = (Instant::now(), Shape::of(options.kind));
        let network = network(shape.nodes, options.namespaces)
            .map_err(|error| format!("cannot make the network: {error}"))?;
        let name = format!("torture-{}-{seed}", std::process::id());
        let nodes =
            Nodes::start(&name, shape.plan(options.kind, options.runtime.runtime), network)?;
        if shape.groups > 1 {
            nodes.create(shape.groups, shape.patience)?;
        }
        let are_led = || shape.groups().all(|group| nodes.leader(group, None).is_some());
        wait_within(shape.patience, are_led, "no leader is elected")?;
        let (count, folder) = (shape.nodes, nodes.folder().display());
        say(start, &format!("{count} nodes run, with their disks in {folder}"));
        Ok(Self { options, shape, nodes, start, rng: Rng::new(seed), history: History::default() })
    }

    fn play(mut self) -> Result<(), String> {
        let (mut done, mut piece) = (0, 0);
        while done < self.options.cycles {
            // The last piece is longer rather than very short.
            let left = self.options.cycles - done;
            let count = if left < 2 * PIECE { left } else { PIECE };
            (done, piece) = (done + count, piece + 1);
            let sound = self.play_piece(piece, count)?;
            say(self.start, &format!("{done} kills; {sound} are sound"));
        }
        self.nodes.end_well();
        Ok(())
    }

    /// Strikes so many times, and checks what the clients have seen. Returns how much that is, in words.
    fn play_piece(&mut self, piece: u32, count: u32) -> Result<String, String> {
        let (mut checker, contenders, teams) = self.callers()?;
        let clients = Clients::with(self.start, contenders, 0);
        let mut registers = Registers::start(self.start, teams, piece, self.rng.draw());
        let struck = self.strike_often(count, &clients, &registers);
        clients.end();
        let (stopped, ledger) = (registers.stop(), clients.stop());
        let settled = struck.and(stopped).and_then(|()| {
            let agree = || self.shape.groups().all(|it| self.nodes.agree(it, self.shape.replicas));
            wait_within(self.shape.patience, agree, "the nodes do not reach the same state")
        });
        if settled.is_ok() {
            registers.read_all();
        }
        registers.hand_over(&mut self.history);
        let text = std::mem::take(&mut self.history).into_text();
        let file = self.options.histories.as_deref().map(|it| history::file_in(it, piece));
        file.iter().try_for_each(|file| history::save(&text, file))?;
        settled?;
        judge(&ledger, &kept_leases(&mut checker)?)?;
        // The folder of the nodes is removed at the end.
        let file = file.unwrap_or_else(|| self.nodes.folder().with_extension("history.jsonl"));
        let operations = history::judge(&text, &file)?;
        release_kept(&mut checker, &ledger.kept)?;
        let (leases, renewals) = (ledger.held.len() + ledger.kept.len(), ledger.renewals);
        Ok(format!("{leases} leases, {renewals} renewals and {operations} operations"))
    }

    /// The client that checks the result, those of the contested leases, and those of the registers. Each has its own key.
    fn callers(&self) -> Result<(Caller, Vec<Caller>, Vec<Team>), String> {
        let (Shape { ways, patience, .. }, mut number) = (self.shape, 0);
        let mut caller = |route, patience| {
            number += 1;
            Caller::new(&self.nodes, route, &Signer::numbered(number - 1).key, patience)
        };
        let checker = caller((GROUP, ways[0]), patience)?;
        let mut several = |route, count| -> Result<Vec<_>, String> {
            (0..count).map(|_| caller(route, clients::PATIENCE)).collect()
        };
        let (contenders, mut teams) = (several((GROUP, ways[0]), CLIENTS)?, Vec::new());
        for group in self.shape.groups() {
            for &way in ways {
                let callers = several((group, way), CLIENTS / ways.len())?;
                teams.push(Team { group, way, callers });
            }
        }
        Ok((checker, contenders, teams))
    }

    /// After each strike, every group must answer in each of its ways.
    fn strike_often(
        &mut self,
        count: u32,
        clients: &Clients,
        registers: &Registers,
    ) -> Result<(), String> {
        let patience = self.shape.patience;
        // Each new leader extends the leases whose grants came too late. So a short run may have no renewal after its first strike.
        wait_within(patience, || clients.has_renewed(), "no client renews a lease")?;
        for _ in 0..count {
            self.strike()?;
            let (leases, teams) = (clients.answered(), registers.answered());
            let goes_on = || {
                clients.answered() > leases
                    && registers.answered().iter().zip(&teams).all(|(now, before)| now != before)
            };
            wait_within(patience, goes_on, "clients get no more answers")?;
        }
        let enough = clients.answered() + ANSWERS;
        let is_enough = || clients.answered() >= enough && registers.have_enough();
        wait_within(patience, is_enough, "clients get too few answers")
    }

    /// Kills one node or several, and starts them again a moment later.
    fn strike(&mut self) -> Result<(), String> {
        let Self { shape, nodes, start, rng, history, .. } = self;
        let count = nodes.count();
        let draw = |rng: &mut Rng| usize::try_from(rng.below(count as u64)).unwrap_or(0);
        let mut first = draw(rng);
        // Half of the strikes are aimed at the leader of a group.
        let aim = rng.below(2 * shape.groups);
        if aim < shape.groups
            && let Some((leader, _)) = nodes.leader(GroupId::new(aim + 1), None)
        {
            first = leader;
        }
        let victims = match rng.below(20) {
            0 => (0..count).collect(),
            1..=4 => vec![first, (first + 1 + draw(rng) % (count - 1)) % count],
            _ => vec![first],
        };
        // The network may fail before the process does: cut, or slower than a heartbeat.
        let (is_cut, is_slow) = (rng.below(5) == 0, rng.below(5) == 0);
        if is_cut {
            nodes.isolate(first, true)?;
            history.fault(start.elapsed(), "cut", first);
        }
        if is_slow {
            nodes.delay(first, Duration::from_millis(10 + rng.below(190)))?;
            history.fault(start.elapsed(), "slow", first);
        }
        if is_cut || is_slow {
            sleep(Duration::from_millis(rng.below(400)));
        }
        for &node in &victims {
            match nodes.ending(node) {
                Some(how) => say(*start, &format!("node {} had ended by itself: {how}", node + 1)),
                None => history.fault(start.elapsed(), "kill", node),
            }
            nodes.kill(node)?;
        }
        sleep(Duration::from_millis(rng.below(200)));
        if is_cut {
            nodes.isolate(first, false)?;
        }
        if is_slow {
            nodes.delay(first, Duration::ZERO)?;
        }
        victims.into_iter().try_for_each(|node| nodes.spawn(node))
    }
}
