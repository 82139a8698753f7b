//! Counts the message delays of requests. Every packet takes the same time, and disks and steps take none.

use super::guests::Wish;
use super::play::{deployment_for, open_with};
use super::script::Schedule;
use super::subject::Subject;
use super::watched::{What, watching};
use crate::nodes::Kind;
use crate::nodes::files::with_read_lease;
use crate::nodes::node::Node;
use crate::swarm::oracle::ensure;
use crate::swarm::run::caught;
use quorate_host::client::guarantee::Guarantee;
use std::rc::Rc;

/// How long a packet takes, in microseconds.
const DELAY: u64 = 5_000;
/// How long a request may take.
const WITHIN: u64 = 2_000_000;
/// How many requests are counted. A few before them open the connections.
const COUNTED: u32 = 8;
const UNCOUNTED: u32 = 2;
/// The pause of a client between two requests: one after which it knows its last number, and one after which it asks for it.
const BUSY: u64 = 91_000;
const IDLE: u64 = 733_000;

const NORMAL: Wish = Wish::Command(What::Probe { is_critical: false });
const CRITICAL: Wish = Wish::Command(What::Probe { is_critical: true });

const REQUESTS: [(&str, Kind, Wish, u64); 11] = [
    ("raft: write", Kind::Raft, NORMAL, IDLE),
    ("raft: read by lease", Kind::Raft, Wish::Query(None, Guarantee::Lease), IDLE),
    ("raft: linearizable read", Kind::Raft, Wish::Query(None, Guarantee::Linearizable), IDLE),
    ("hybrid: write", Kind::Hybrid, NORMAL, IDLE),
    ("hybrid: linearizable read", Kind::Hybrid, Wish::Query(None, Guarantee::Linearizable), IDLE),
    ("hybrid: read from f + 1 members", Kind::Hybrid, Wish::Query(None, Guarantee::Signed), IDLE),
    ("hybrid: critical command", Kind::Hybrid, CRITICAL, BUSY),
    ("hybrid: critical command after a pause", Kind::Hybrid, CRITICAL, IDLE),
    ("council: command", Kind::Council, NORMAL, BUSY),
    ("council: command after a pause", Kind::Council, NORMAL, IDLE),
    ("council: read", Kind::Council, Wish::Query(None, Guarantee::Signed), IDLE),
];

/// For each kind of request, the fewest and the most message delays from when a client sends it until the client believes the answer.
pub(super) fn count(subject: &Rc<Subject>) -> Result<Vec<(&'static str, u64, u64)>, String> {
    let counted = REQUESTS.into_iter().map(|(name, kind, wish, pause)| {
        let script = Schedule { seed: 0, kind, nodes: 4, liar: None, steps: Vec::new() };
        let (mut deployment, mut fewest, mut most) =
            (deployment_for(subject, &script), u64::MAX, 0);
        let settings = &mut deployment.settings;
        (settings.network, settings.disk, settings.step, settings.window) = (DELAY, 0, 0, 1 << 20);
        deployment.is_exact = true;
        if matches!(wish, Wish::Query(_, Guarantee::Lease)) {
            deployment.opener = |file, computer, now, flags| {
                open_with(with_read_lease(), file, computer, now, flags)
            };
        }
        let run = || {
            deployment.found(&script)?;
            for step in 0..UNCOUNTED + COUNTED {
                let (began, leads) =
                    (deployment.world.now, |it: &Node| it.raft().is_some_and(|it| it.leads()));
                deployment.wish(
                    step,
                    deployment.nodes.iter().position(leads).unwrap_or(0),
                    wish.clone(),
                )?;
                while deployment.guests.answered_at <= began {
                    ensure(deployment.world.now < began + WITHIN, "N6", || {
                        format!("{name} is not answered")
                    })?;
                    deployment.pass(deployment.world.now + DELAY)?;
                }
                if step >= UNCOUNTED {
                    let delays = (deployment.guests.answered_at - began + DELAY / 2) / DELAY;
                    (fewest, most) = (fewest.min(delays), most.max(delays));
                }
                deployment.pass(deployment.world.now + pause)?;
            }
            Ok(())
        };
        watching(subject, || caught(run)).0.map_err(|it| it.to_string())?;
        Ok((name, fewest, most))
    });
    counted.collect()
}
