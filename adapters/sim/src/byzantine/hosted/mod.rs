//! Random runs of PBFT groups with everything that a server runs: signatures, certificates, a log
//! and states on disks that lose unsynced writes, and clients that accept an answer when `f + 1`
//! members agree on it.
//!
//! [`run`](super::run) tests the protocol alone and inspects it after every step. These runs check
//! what clients and operators see:
//!
//! | name | guarantee |
//! |---|---|
//! | H1 | correct members have the same state at each position |
//! | H2 | answers are true: a command has the position that its answer names, and a read sees all commands that were answered before it |
//! | H3 | only requested commands take effect, and each request once |
//! | H4 | only liars are accused, and anybody with the public keys can verify the accusation; correct members send only valid messages |
//! | H5 | a member can restart from everything that a crash can leave on its disk |
//! | H6 | no member stores more signatures, payloads and states than the documented limits |
//! | H7 | after all faults except the liars have ended, every request of a correct client is answered and all correct members catch up, within 400 s |
//! | H8 | a member can prove its stable checkpoint and its view-change message |
//! | H9 | the stamp of an answered request is at most `max_offset` before it was sent, and not after its answer. With steady clocks, in three of seven runs: from a command to a later request, stamps count at most twice `max_offset` more than has passed. So no lease ends early |
//!
//! The clocks of correct members are right here, and links are cut only in both directions. The other runs test the
//! rest.

mod clients;
mod group;
mod journal;
mod liar;
mod oracle;
pub(crate) mod signatures;
pub(crate) mod steered;
pub(crate) mod unscripted;

use super::coverage::Mark;
use super::options::Options;
use super::oracle::{Verdict, broken};
use super::{PROGRESS_LIMIT, Report, SECOND};
use crate::world::World;
use group::{HostedGroup, delays};
use quorate::id::Members;

/// The situations that cannot occur in these runs, or cannot be observed.
pub const NEVER: [Mark; 8] = [
    Mark::TornStep,
    Mark::Cut,
    Mark::Null,
    Mark::Again,
    Mark::Overslept,
    Mark::Pause,
    Mark::TwoBeginnings,
    Mark::Carried,
];

/// Runs a seed with `liars` liars; `None` means as many as the group tolerates.
pub fn run(seed: u64, liars: Option<usize>, with_log: bool) -> Report {
    let (options, habits) = super::habits::settings(seed, liars);
    let mut group = HostedGroup::new(seed, options, with_log);
    group.habits = habits;
    let broken = inject_faults(&mut group).and_then(|()| require_progress(&mut group)).err();
    let HostedGroup { world, marks, options, .. } = group;
    let World { now, events, hash, event_log: story, .. } = world;
    Report { seed, events, hash, span: now - SECOND, marks, options, broken, story }
}

/// The first phase: injects faults.
fn inject_faults(group: &mut HostedGroup) -> Verdict {
    for at in 0..group.processes.len() {
        group.start(at)?;
    }
    let end = group.world.now + group.options.span / 2;
    let death = group.world.now + group.world.rng.below(group.options.span / 2);
    while group.world.now < end && !group.world.rng.is_spent() {
        if let Some(mortal) = group.options.mortal.filter(|_| group.world.now >= death) {
            kill(group, mortal);
        }
        group.let_liars_act()?;
        let at = group.world.rng.below(group.processes.len() as u64) as usize;
        let Options { parts, crashes, .. } = group.options;
        match group.world.rng.below(1_000) {
            draw if draw < parts => {
                let island = Members::from_bits(group.world.rng.draw() as u32);
                group.world.splits.separate(island.iter());
                group.marks.hit(Mark::Part);
            }
            draw if draw < 3 * parts => group.world.splits.heal(),
            draw if draw < 3 * parts + crashes => group.crash(at),
            draw if draw < 3 * parts + 3 * crashes => group.start(at)?,
            _ => {}
        }
        let pause = group.world.rng.below(50_000);
        group.run(pause)?;
    }
    Ok(())
}

fn kill(group: &mut HostedGroup, slot: quorate::id::Slot) {
    if group.dead.replace(slot).is_none() {
        group.marks.hit(Mark::Death);
        let all = (0..group.processes.len()).filter(|at| group.processes[*at].slot == slot);
        all.collect::<Vec<_>>().into_iter().for_each(|at| group.crash(at));
    }
}

/// The second phase: ends all faults except the liars, and checks that the group makes progress.
fn require_progress(group: &mut HostedGroup) -> Verdict {
    group.world.splits.heal();
    group.options.calm();
    (group.world.network, group.world.disk) = delays(&group.options);
    for at in group.stopped() {
        group.start(at)?;
    }
    // Enough requests for a checkpoint, even if each position contains one request of each client.
    group.limit_requests(u64::from(group.options.slots / 4) + 1);
    let (start, mut round) = (group.world.now, 0_u64);
    loop {
        group.let_liars_act()?;
        group.run(50_000)?;
        round += 1;
        if !group.has_open_requests() {
            let Some(lag) = group.lag() else { break };
            if group.world.now > start + PROGRESS_LIMIT {
                return broken("H7", lag);
            }
            if round.is_multiple_of(400) {
                group.limit_requests(1);
            }
        } else if group.world.now > start + PROGRESS_LIMIT {
            return broken("H7", "a client has received no answer".to_owned());
        }
    }
    group.marks.hit(Mark::Healed);
    Ok(())
}
