//! The nodes of the demo. Nodes on different sides reach each other through relays.

use crate::arguments::Kind;
use crate::demo::nodes::{Nodes, Plan, Signer};
use crate::demo::relay::Relays;
use crate::demo::usage::{busy, memory};
use crate::demo::{own_name, words};
use quorate_host::signing::evidence::{Evidence, MemberKeys};
use std::fs;
use std::sync::Arc;
use std::time::Duration;

pub(super) const ALL: u64 = 5;
/// The id of the node that lies.
pub(super) const LIAR: u64 = 5;
/// The ids of the other nodes while the network is split.
pub(super) const SIDES: [[u64; 2]; 2] = [[1, 2], [3, 4]];
/// The clients, by their ids from 1 on.
pub(super) const HOLDERS: [&str; 2] = ["ann", "bob"];

/// The recommended settings of every group, in `[consensus_group]`.
const SETTINGS: &str = r#"# Number of replicas
replication_factor = 5

# Failure detection timeout
heartbeat_timeout_ms = 150  # LAN
# heartbeat_timeout_ms = 1000  # WAN

# When to switch to BFT mode
bft_threshold = "lease_migration"

# Maximum divergence before forcing reconciliation
max_divergence_duration_ms = 30000
"#;

pub(super) struct Cluster {
    pub(super) nodes: Nodes,
    relays: Arc<Relays>,
}

const fn node_of(id: u64) -> usize {
    id as usize - 1
}

fn is_across(from: usize, to: usize) -> bool {
    let side_of = |node| SIDES.iter().position(|it| it.map(node_of).contains(&node));
    side_of(from).zip(side_of(to)).is_some_and(|(one, other)| one != other)
}

impl Cluster {
    pub(super) fn start() -> Result<Self, String> {
        let plan = Plan {
            settings: SETTINGS.to_owned(),
            signers: HOLDERS.map(Signer::holder).into(),
            has_tls: true,
            liar: Some((node_of(LIAR), 0)),
            ..Plan::new(Kind::HybridCluster, ALL as usize)
        };
        let relays = Relays::open(plan.count, is_across).map_err(words)?;
        Ok(Self { nodes: Nodes::start(&own_name("mission"), plan, relays.clone())?, relays })
    }

    /// The addresses of these nodes for normal commands.
    pub(super) fn addresses(&self, ids: &[u64]) -> Vec<String> {
        ids.iter().map(|id| self.nodes.address(node_of(*id))).collect()
    }

    pub(super) fn split(&self) {
        self.relays.divide(&SIDES.map(|side| side.map(node_of).to_vec()));
    }

    pub(super) fn heal(&self) {
        self.relays.divide(&[(0..self.nodes.count()).collect()]);
    }

    /// Checks each correct node's proof of the lie, as a third party does: with the public keys alone.
    pub(super) fn check_evidence(&self) -> Result<(), String> {
        let keys = MemberKeys::load(&self.nodes.file_of(0)).map_err(words)?;
        for id in SIDES.as_flattened() {
            let folder = self.nodes.data_of(node_of(*id)).join("council/evidence");
            let file = fs::read_dir(&folder)
                .ok()
                .and_then(|mut it| it.next()?.ok())
                .ok_or(format!("node {id} has no evidence"))?;
            let evidence = Evidence::read(&fs::read_to_string(file.path()).map_err(words)?)
                .map_err(|it| it.0)?;
            evidence.check(&keys).map_err(|it| it.0)?;
            if keys.accused_in(&evidence) != Some(LIAR) {
                return Err(format!("node {id} accuses a correct node"));
            }
        }
        Ok(())
    }

    pub(super) fn kill_liar(&self) -> Result<(), String> {
        self.nodes.kill(node_of(LIAR))
    }

    fn correct(&self) -> impl Iterator<Item = u32> {
        SIDES.as_flattened().iter().filter_map(|id| self.nodes.process(node_of(*id)))
    }

    /// The processor time of each correct process.
    pub(super) fn busy(&self) -> Option<Vec<Duration>> {
        self.correct().map(busy).collect()
    }

    /// The memory of the largest of them, in bytes.
    pub(super) fn memory(&self) -> Option<u64> {
        self.correct().map(memory).max()?
    }
}
