//! What a seed chooses for a whole run. All times are microseconds.

use super::Kind;
use super::directory::USED;
use super::platform::name_of;
use crate::choices::Choices;
use crate::world::SECOND;
use quorate::__private::sandbox::{Conditions, Family};
use quorate::id::GroupId;
use quorate::time::Span;
use std::net::SocketAddr;

/// The settings of an ordinary run.
const ELECTION: u64 = 200_000;
const REQUEST: u64 = SECOND;
/// The most nodes to which a group grows.
pub(super) const MOST_VOTERS: u8 = 5;

#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    pub(super) kind: Kind,
    /// About how long a packet takes, a job, and a process until it takes a step.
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
    /// The election timeout of Raft and the request timeout of PBFT. Both are whole milliseconds.
    pub(super) election: u64,
    pub(super) request: u64,
    /// How many nodes there are, and how many of them have each group.
    pub(super) nodes: u8,
    pub(super) replicas: u8,
    /// How many slots a Raft group has, if it has few.
    pub(super) slots: Option<usize>,
    /// How many groups have clients.
    pub(super) used: u64,
    /// Over how many zones the nodes of a cluster are spread, if any, and whether it evicts silent nodes.
    pub(super) zones: u64,
    pub(super) evicts: bool,
    /// The links and the processors, and the [families](super::families) of the run.
    pub(super) conditions: Conditions,
    /// How many times as long as in a local network the faults last, and the operator waits for an answer.
    pub(super) stretch: u64,
    /// One in so many moments sets wall clocks, if the run has that family. Disks hang eight times as often.
    pub(super) rarity: u64,
    /// The bytes in the largest data folder when the faults last ended, if links are slow.
    pub(super) stored: u64,
}

impl Settings {
    pub(super) fn draw(kind: Kind, rng: &mut Choices) -> Self {
        let nodes = match kind {
            Kind::Raft | Kind::Cluster => rng.pick([3, 3, 3, 5]),
            Kind::Hybrid | Kind::Council => 4,
            Kind::HybridCluster => rng.pick([4, 5]),
        };
        Self {
            kind,
            network: 100 + rng.below(20_000),
            disk: 50 + rng.below(10_000),
            step: rng.pick([0, 100, 2_000]),
            window: rng.pick([1 << 10, 8 << 10, 256 << 10]),
            merges: (kind == Kind::Raft || kind.is_hybrid()) && rng.below(2) == 0,
            has_names: rng.below(4) == 0,
            has_near_clients: rng.below(2) == 0,
            election: ELECTION,
            request: REQUEST,
            nodes,
            replicas: if kind == Kind::HybridCluster { rng.pick([4, nodes]) } else { nodes },
            slots: None,
            zones: 0,
            evicts: false,
            conditions: Conditions::LOCAL,
            stretch: 1,
            rarity: u64::MAX,
            stored: 0,
            used: match kind {
                Kind::Cluster => USED,
                Kind::HybridCluster => 2,
                _ => 1,
            },
        }
    }

    /// The settings of a lifetime. The election timeout has the whole range that a file allows. The network and the disks keep what
    /// `docs/configuration.md` asks of them.
    pub(super) fn of_life(kind: Kind, is_smallest: bool, rng: &mut Choices) -> Self {
        let usual = Self::draw(kind, rng);
        let election = rng.scaled(20, 60_000) * 1_000;
        let request =
            rng.scaled(election / 2_000, election / 1_000 * 32).clamp(50, 120_000) * 1_000;
        let shortest = if kind.is_signed() { election.min(request / 3) } else { election };
        let (nodes, replicas) = match kind {
            _ if is_smallest && kind.is_signed() => (4, 4),
            _ if is_smallest => (3, 3),
            Kind::Raft => rng.pick([(3, 3), (3, 3), (4, 4), (5, 5)]),
            Kind::Cluster => rng.pick([(3, 3), (4, 3), (5, 3), (5, 5)]),
            Kind::HybridCluster => rng.pick([(4, 4), (4, 4), (5, 4), (5, 5)]),
            _ => rng.pick([(4, 4), (4, 4), (4, 4), (4, 4), (5, 5), (5, 5), (5, 5), (7, 7)]),
        };
        let network = rng.scaled(20, (shortest / 30).min(40_000));
        Self {
            network,
            disk: rng.scaled(20, (shortest / 30).min(40_000)),
            step: usual.step.min(network),
            window: rng.scaled(16 << 10, 256 << 10) as usize,
            merges: rng.below(2) == 0,
            election,
            request: if kind.is_signed() { request } else { election },
            nodes,
            replicas,
            slots: (kind == Kind::Raft && rng.below(2) == 0).then_some(usize::from(nodes) + 1),
            used: if kind == Kind::HybridCluster { rng.pick([1, 1, 2]) } else { usual.used },
            ..usual
        }
    }

    /// The same for a cluster whose nodes come and go.
    pub(super) fn of_turnover(self, rng: &mut Choices) -> Self {
        let (nodes, replicas, zones) = rng.pick([(3, 3, 0), (3, 3, 0), (4, 3, 3), (5, 5, 0)]);
        Self { nodes, replicas, zones, evicts: rng.below(3) == 0, ..self }
    }

    /// The same under these conditions, with timeouts that suit them.
    pub(super) fn under(self, conditions: Conditions, rng: &mut Choices) -> Self {
        let election = ELECTION.max(conditions.timeout.as_micros());
        let round_trip = 2 * conditions.client_link.latency.as_micros();
        // Linux lets the buffer of a socket grow with what a round trip carries, up to 4 MiB.
        let carried = conditions.link.rate.unwrap_or(0) * election / SECOND;
        let buffer = rng.scaled(64 << 10, 4 << 20).max(carried).min(4 << 20) as usize;
        // The proofs of the members grow with each change, and would clog a connection of 1 KiB.
        let sends_bulk =
            conditions.families.has(Family::SlowLinks) || conditions.families.has(Family::Changes);
        // A leader repeats the chunks of a snapshot at a fixed rate, which clogs such a connection if the state is at its limit.
        let least = if conditions.families.has(Family::Limits) { 8 << 10 } else { 0 };
        Self {
            conditions,
            election,
            request: if self.kind.is_signed() { REQUEST / ELECTION * election } else { election },
            window: if sends_bulk { buffer } else { self.window.max(least) },
            stretch: (election + round_trip + ELECTION / 2) / ELECTION,
            rarity: rng.scaled(200, 10_000),
            ..self
        }
    }

    /// The families of the run, and what they have drawn.
    pub(super) fn describe(self) -> String {
        let Conditions { families, link, client_link, processor, .. } = self.conditions;
        let mut text = format!(
            "{} with {families}, an election timeout of {} ms, {} s to heal",
            self.kind,
            self.election / 1_000,
            self.patience() / SECOND
        );
        if let Some(rate) = link.rate {
            text += &format!(
                ", links of {rate} bytes a second and {} µs, sockets of {} bytes, clients {} µs away",
                link.latency.as_micros(),
                self.window,
                client_link.latency.as_micros()
            );
        }
        if families.has(Family::SlowProcessors) {
            text += &format!(", {} µs for a check", processor.check.as_micros());
        }
        text
    }

    /// How a configuration file gives the address of a member.
    pub(super) fn written(self, address: SocketAddr) -> String {
        if self.has_names { name_of(address) } else { address.to_string() }
    }

    /// The groups that have clients.
    pub(super) fn groups(self) -> impl Iterator<Item = GroupId> {
        (1..=self.used).map(GroupId::new)
    }

    /// The longest pause of the clients while the operator waits.
    pub(super) fn pace(self) -> u64 {
        self.election.max(60_000)
    }

    /// The longest lease of a [caller](super::caller).
    pub(super) fn longest_lease(self) -> u64 {
        (30 * self.election).clamp(6 * SECOND, 60 * SECOND)
    }

    /// How long a group may take to recover: 180 s with the ordinary timeouts, and more with longer ones, slow links or slow processors.
    pub(super) fn patience(self) -> u64 {
        let back_off = (180 * SECOND).max(100 * self.election).max(180 * self.request);
        let bound =
            self.conditions.healing_bound(Span::micros(back_off), self.nodes.into(), self.stored);
        bound.as_micros()
    }

    /// The operator's `--timeout`.
    pub(super) fn command_within(self) -> u64 {
        self.patience() / 6
    }

    /// How long a client waits for the answer to a signed request.
    pub(super) fn signed_within(self) -> Span {
        Span::micros(self.patience() / 9)
    }
}
