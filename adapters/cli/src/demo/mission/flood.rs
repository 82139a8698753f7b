//! How many normal commands one group takes, and how much that flood slows the commands of other groups.

use super::cluster::{Cluster, SIDES};
use super::leases::Holders;
use super::words;
use crate::demo::load::Load;
use quorate::id::GroupId;
use std::thread;
use std::time::{Duration, Instant};

/// The clients of the flooded group, each with one command under way.
const CLIENTS: usize = 512;
const WARM_UP: Duration = Duration::from_millis(500);
const MEASURED: Duration = Duration::from_secs(1);

/// Commands a second.
pub(super) struct Rates {
    pub(super) flood: f64,
    /// Those of one client, with normal and with critical commands: alone, and beside the flood.
    pub(super) alone: [f64; 2],
    pub(super) beside: [f64; 2],
}

fn rate((answered, took): (u64, Duration)) -> f64 {
    answered as f64 / took.as_secs_f64()
}

/// Floods the last group. The single client uses the first one.
pub(super) fn measure(
    cluster: &Cluster,
    holders: &mut Holders,
    last: u64,
) -> Result<Rates, String> {
    let nodes = cluster.addresses(SIDES.as_flattened());
    let load = |group, clients| {
        Load::new((&nodes, cluster.nodes.identity.as_ref()), std::iter::repeat_n(group, clients))
            .map_err(words)
    };
    let (mut single, mut flood) = (load(1, 1)?, load(last, CLIENTS)?);
    let mut both = || {
        single.run(WARM_UP)?;
        let (normal, began, mut critical) = (rate(single.run(MEASURED)?), Instant::now(), 0);
        while began.elapsed() < MEASURED {
            holders.check_in(&[GroupId::new(1)])?;
            critical += 1;
        }
        Ok::<_, String>([normal, rate((critical, began.elapsed()))])
    };
    let alone = both()?;
    flood.run(WARM_UP)?;
    thread::scope(|scope| {
        let flooding = scope.spawn(|| flood.run(2 * (WARM_UP + MEASURED)));
        let beside = both()?;
        Ok(Rates {
            flood: rate(flooding.join().map_err(|_| "a client has failed")??),
            alone,
            beside,
        })
    })
}
