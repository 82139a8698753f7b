//! Random runs of nodes with a failure detector and gossip, under faults. One seed gives one run.
//!
//! A run has two phases. In the first, nodes crash, restart (sometimes with an incarnation that
//! they had before), pause and continue; the network is partitioned; links fail in one direction or
//! alternate between up and down; packets are lost, duplicated and delayed. In the second phase,
//! the network works, crashed nodes stay down, and the guarantees of the failure detector and of
//! gossip must hold:
//!
//! | name | guarantee |
//! |---|---|
//! | M1 | all nodes learn within a limited time that a node is down for good |
//! | M2 | after that, no detector suspects a running node, and gossip does not report it as gone |
//! | M3 | no node reports another with an earlier incarnation than before |
//! | M5 | the news of another crash reaches all nodes within a few intervals |
//!
//! `swarm` checks M4 and M6, which are about the membership of groups.

mod nodes;
mod oracle;

pub use nodes::{Link, SimulatedNodes};
pub use oracle::{Broken, Known};

/// The old name of [`SimulatedNodes`].
#[deprecated(note = "renamed to `SimulatedNodes`")]
pub type World = SimulatedNodes;

use crate::world::SECOND;
use quorate::rng::Rng;

/// How long the news of a crash may take to reach all nodes: until some node probes the crashed
/// one, the time of a suspicion, and the way from node to node. On a local network, half of all
/// runs take three seconds, and no run was observed to take ten.
const NEWS: u64 = 12 * SECOND;

/// The latency between nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Network {
    /// A few milliseconds at most.
    Lan,
    /// 40 to 250 ms one way, with jitter.
    Wan,
}

impl Network {
    /// The factor for all times in a run.
    const fn scale(self) -> u64 {
        match self {
            Self::Lan => 1,
            Self::Wan => 6,
        }
    }
}

/// The result of a run.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The number of steps.
    pub events: u64,
    /// A hash of all outputs, in order.
    pub hash: u64,
    /// The number of wrong suspicions of running nodes during the faults. If there are some, the
    /// faults have an effect.
    pub wronged: u64,
    /// The numbers of crashes, pauses, partitions, flapping links and reused incarnations.
    pub faults: [u64; 5],
}

/// Runs a seed.
///
/// # Errors
/// The violated guarantee.
pub fn run(seed: u64, network: Network) -> Result<Report, Broken> {
    let mut rng = Rng::new(seed ^ 0x5e75_1496);
    let nodes = 3 + rng.below(10);
    let mut simulation = SimulatedNodes::new(nodes, network, &mut rng);
    simulation.run(20 * SECOND * network.scale())?;
    let mut faults = [0; 5];
    let end = simulation.now + (40 + rng.below(60)) * SECOND * network.scale();
    while simulation.now < end {
        let node = rng.below(nodes);
        match rng.below(8) {
            0 | 1 if simulation.lives(node) => {
                simulation.crash(node);
                faults[0] += 1;
            }
            0..=2 if !simulation.lives(node) => {
                // Sometimes a node reuses its last incarnation.
                let forgets = rng.below(4) == 0;
                faults[4] += u64::from(forgets);
                simulation.start(node, if forgets { 0 } else { 1 });
            }
            3 | 4 => {
                simulation.sleep(node, (100_000 + rng.below(8 * SECOND)) * network.scale());
                faults[1] += 1;
            }
            5 => {
                simulation.part(|other| other == node || rng.below(2) == 0);
                faults[2] += 1;
            }
            6 => {
                let other = rng.below(nodes);
                let link = if rng.below(2) == 0 { Link::Flaps } else { Link::Down };
                simulation.link(node, other, link);
                faults[3] += u64::from(link == Link::Flaps);
            }
            7 => simulation.mend(),
            _ => {}
        }
        simulation.run((200_000 + rng.below(3 * SECOND)) * network.scale())?;
    }
    check_without_faults(&mut simulation, network, &mut rng)?;
    Ok(Report { faults, ..simulation.report() })
}

/// The second phase: ends all faults and checks the guarantees.
fn check_without_faults(
    simulation: &mut SimulatedNodes,
    network: Network,
    rng: &mut Rng,
) -> Result<(), Broken> {
    simulation.mend();
    simulation.calm();
    // One of the seed nodes must run, because a node that has restarted asks only those for the
    // others.
    if !simulation.lives(0) {
        simulation.start(0, 1);
    }
    // Time for the last messages of the first phase, for timeouts that it has lengthened, and for
    // separated parts of the network to find each other, for which each node probes one node that
    // is down in each interval.
    let ends = simulation.now + 240 * SECOND * network.scale();
    simulation.run(30 * SECOND * network.scale())?;
    while simulation.now < ends && simulation.known().check(true).is_err() {
        simulation.run(SECOND)?;
    }
    simulation.known().check(true)?;
    // Without faults, nothing may change.
    for _ in 0..60 * network.scale() {
        simulation.run(SECOND)?;
        simulation.known().check(true)?;
    }
    let Some(victim) = simulation.any_that_lives(rng) else { return Ok(()) };
    simulation.crash(victim);
    let (crashed, gone) = (simulation.now, nodes::id(victim as usize));
    while simulation.now < crashed + NEWS * network.scale()
        && simulation.known().has_spread(gone).is_err()
    {
        simulation.run(100_000)?;
    }
    simulation.known().has_spread(gone)?;
    let bound = 30 * SECOND * network.scale();
    while simulation.now < crashed + bound && simulation.known().check(true).is_err() {
        simulation.run(100_000)?;
    }
    simulation.known().check(true)
}
