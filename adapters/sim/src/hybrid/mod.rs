//! Random runs of groups in which Raft orders normal commands and PBFT critical ones ([`quorate::group`]), with network,
//! disk and clock faults, and with members that lie.
//!
//! A run has two phases. In the first, packets are lost, links are cut, members crash between the outputs of a step, and
//! at most `f` members lie. In the second the faults end; the liars go on until critical commands have been answered, and
//! then stop for good. Without liars, some members never come back. `episodes` adds faults of several steps before, within and
//! after these phases. The guarantees of `oracle` are checked after every step.

mod clients;
pub mod coverage;
mod episodes;
mod group;
mod ledger;
mod liar;
mod member;
mod oracle;
#[cfg(test)]
mod recovery;
pub(crate) mod steered;
mod step;
mod succession;
#[cfg(test)]
mod tests;
mod unscripted;

#[doc(hidden)]
#[deprecated(note = "renamed to `coverage`")]
pub use coverage as marks;

use crate::swarm::oracle::{Verdict, Violation, ensure};
use crate::world::{Delay, World};
use coverage::{Mark, Marks};
use group::HybridGroup;
use member::Member;
use quorate::group::{Group, Mode};
use quorate::id::Slot;
use quorate::quorum;
use quorate::rules::RulesNumber;

/// How long the group may take to recover, in simulated microseconds.
const PROGRESS_LIMIT: u64 = 300_000_000;
/// How long a group that has recovered may take to answer a critical command while liars go on. Each lying primary doubles the
/// council's timeout of one second.
const CRITICAL_LIMIT: u64 = 120_000_000;
/// How long a member may take for each member that it may ask, to fetch the newest opening once a correct member holds it and the faults have ended.
const FETCH_LIMIT: u64 = 750_000;

/// The result of a run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The number of members.
    pub members: usize,
    /// The number of liars among them.
    pub liars: usize,
    /// How many packets, writes and ticks the members handled.
    pub events: u64,
    /// A hash of the outputs of all members.
    pub hash: u64,
    /// How much time was simulated, in microseconds.
    pub span: u64,
    /// What happened.
    pub marks: Marks,
    /// The first guarantee that was violated.
    pub violation: Option<Violation>,
    /// The event log, if it was requested.
    pub story: Option<String>,
}

/// Runs a seed. `liars` sets the number of lying members; otherwise none lies in half of the runs, and in the others as
/// many as the group tolerates.
#[must_use]
pub fn run(seed: u64, liars: Option<usize>, with_log: bool) -> Report {
    run_among(seed, [4, 4, 5, 6, 7][(seed % 5) as usize], liars, with_log)
}

/// Runs a seed as [`run`] does, with so many members: 4 to 10.
#[must_use]
pub fn run_among(seed: u64, members: u8, liars: Option<usize>, with_log: bool) -> Report {
    let members = members.clamp(4, 10);
    let tolerated = quorum::liars(members.into());
    let liars = liars.unwrap_or(if (seed / 5).is_multiple_of(2) { 0 } else { tolerated });
    let liars = liars.min(usize::from(members) - 1);
    let mut group = HybridGroup::new(seed, members, liars, with_log);
    group.rules = match (seed / 10) % 4 {
        3 => RulesNumber::FIRST,
        // These rise during the faults.
        2 => RulesNumber::new(6).unwrap_or_default(),
        _ => RulesNumber::NEWEST,
    };
    let violation = begin(&mut group, seed)
        .and_then(|()| inject_faults(&mut group))
        .and_then(|()| require_progress(&mut group))
        .and_then(|()| episodes::disturb_again(&mut group))
        .err();
    let HybridGroup {
        world: World { now: span, events, hash, event_log: story, .. }, marks, ..
    } = group;
    Report { seed, members: members.into(), liars, events, hash, span, marks, violation, story }
}

fn begin(group: &mut HybridGroup, seed: u64) -> Verdict {
    group.clients.add(3, 2);
    for at in 0..group.all.len() {
        group.start(at)?;
    }
    // Seven shares no factor with the numbers that choose the members, the liars and the rules.
    if seed % 7 == 4 {
        episodes::usurp(group)?;
    }
    // Some groups are idle at first, so that their last timestamp is old.
    let is_idle = !group.liars.is_empty() && group.world.rng.below(8) == 0;
    let span = group.world.rng.below(1_000_000) + if is_idle { 11_000_000 } else { 0 };
    group.run(span)
}

fn inject_faults(group: &mut HybridGroup) -> Verdict {
    // Each run has some of the faults, and some of them often.
    let rates: Vec<u64> =
        (0..8).map(|_| group.world.rng.below(3) * group.world.rng.below(12)).collect();
    let critical = 1 + group.world.rng.below(20);
    let (sets_clocks, inflates) = (group.world.rng.below(4) == 0, group.world.rng.below(4) == 0);
    // Below rules 8, a node that joins after the clocks were set forward believes its wall clock.
    let may_change = !(sets_clocks && group.believes_wall_clocks());
    let changes = group.world.rng.below(2) * group.world.rng.below(5) * u64::from(may_change);
    group.lies.is_silent = group.world.rng.below(3) == 0;
    group.lies.are_constant = group.world.rng.below(4) == 0;
    group.lies.withhold = group.world.rng.below(5) == 0;
    group.lies.are_slow = group.world.rng.below(3) == 0;
    if group.world.rng.below(4) == 0 {
        group.world.network.latency = Delay::with_jitter(5, 20);
    }
    // In some runs one member is away from some time on.
    let (absent, leaves) =
        (group.world.rng.below(group.all.len() as u64) as usize, group.world.rng.below(800));
    for round in 0..400 {
        if group.world.rng.is_spent() {
            break;
        }
        if round >= leaves && group.is_correct(absent) {
            group.crash(absent);
        }
        let any = group.world.rng.below(group.all.len() as u64) as usize;
        let [one, other] =
            [(); 2].map(|()| Slot::new(group.world.rng.below(group.all.len() as u64) as u8));
        let mut happens = group.world.rng.roll(200);
        if group.is_correct(any) && happens(rates[0]) {
            group.crash(any);
        } else if group.is_correct(any) && happens(rates[1]) {
            let cut = group.world.rng.below(12) as usize;
            group.all[any].crashes_before = Some(cut);
        } else if happens(rates[2]) {
            group.marks.hit(Mark::Parted);
            group.world.splits.cuts.insert((one, other));
        } else if happens(rates[3]) {
            group.world.network.lost = group.world.rng.pick([0, 0, 50, 200]);
        } else if happens(rates[4]) {
            group.world.disk = Delay::around(1 << group.world.rng.below(17));
        } else if happens(rates[5]) {
            let least = group.world.network.latency.least;
            group.world.network.latency = Delay::with_jitter(least, 1 << group.world.rng.below(17));
        } else if happens(rates[6]) {
            group.adjust_clock(any);
        } else if happens(critical) {
            let client = group.world.rng.below(2) as usize;
            group.call_critical(client);
        } else if happens(20) {
            group.world.splits.heal();
            for at in (0..group.all.len()).filter(|it| *it != absent || round < leaves) {
                group.start(at)?;
            }
        } else if happens(u64::from(!group.liars.is_empty())) {
            group.call_faultily();
        } else if happens(15) {
            group.read()?;
        } else if happens(rates[7]) {
            group.flood()?;
        } else if happens(changes) {
            group.change_members();
        } else if happens(2 * u64::from(sets_clocks && group.set_forward == 0)) {
            group.set_clocks_forward();
        } else if happens(8 * u64::from(inflates)) {
            group.inflate()?;
        } else if happens(u64::from(group.rules.number() == 6)) {
            group.raise_rules();
        } else if happens(60) {
            group.lie();
        } else {
            let client = group.world.rng.below(3) as usize;
            group.call(client)?;
        }
        let span = group.world.rng.below(20_000);
        group.run(span)?;
    }
    Ok(())
}

/// The second phase.
fn require_progress(group: &mut HybridGroup) -> Verdict {
    group.world.log(|| "the faults end".to_owned());
    group.world.splits.heal();
    group.calm();
    for at in 0..group.all.len() {
        group.all[at].crashes_before = None;
        group.start(at)?;
    }
    wait(group, "the members are not changed", |group| !group.waits_for_change())?;
    group.change = None;
    if group.liars.is_empty() && group.world.rng.below(2) == 0 {
        // As many members as may lie never come back.
        let members: Vec<_> = group.members.iter().collect();
        let first = group.world.rng.below(members.len() as u64) as usize;
        for nth in 0..quorum::liars(members.len()) {
            group.lose(members[(first + nth) % members.len()].position());
        }
    }
    // Critical commands are answered while liars go on.
    for limit in [PROGRESS_LIMIT, CRITICAL_LIMIT] {
        group.call_critical(0);
        wait_within(group, limit, "critical commands are not answered", |group| {
            !group.clients.waits_for_critical()
        })?;
    }
    episodes::return_to_slow_liars(group)?;
    group.liars.iter().for_each(|liar| group.lose(liar.position()));
    group.lies.are_over = true;
    group.clients.begin_anew();
    group.call_critical(1);
    wait(group, "normal commands are not answered", |group| group.clients.fewest_answers() > 2)?;
    wait(group, "critical commands are not answered", |group| !group.clients.waits_for_critical())?;
    group.clients.stop();
    require_agreement(group)?;
    group.marks.hit(Mark::Healed);
    Ok(())
}

/// Waits until all correct members have the same state, which must have every command that was answered.
fn require_agreement(group: &mut HybridGroup) -> Verdict {
    wait(group, "the members have different states", are_equal)?;
    let correct = group.members.minus(group.liars);
    let correct = group.all.iter().filter(|it| correct.contains(it.slot));
    group.oracle.finish(correct)
}

/// Whether all correct members have the same state, and take part in the newest epoch.
fn are_equal(group: &HybridGroup) -> bool {
    let members = group.all.iter().filter(|it| group.members.contains(it.slot));
    let mut states = members.filter_map(|it| it.process.as_ref()).map(|it| {
        let replica = it.group.replica();
        ((it.group.opening().epoch, it.group.mode()), replica.applied(), replica.state())
    });
    let first = states.next();
    first.is_some_and(|it| it.0 == (group.oracle.epoch(), Mode::Open))
        && states.all(|it| Some(it) == first)
}

/// The mode of a correct member that runs and knows the newest opening.
fn mode_in_newest_epoch(group: &HybridGroup, member: &Member) -> Option<Mode> {
    let machine = member.process.as_ref().map(|it| &it.group);
    let is_correct = group.members.minus(group.liars).contains(member.slot);
    machine.filter(|it| is_correct && it.opening().epoch == group.oracle.epoch()).map(Group::mode)
}

fn wait(group: &mut HybridGroup, missing: &str, is_done: impl Fn(&HybridGroup) -> bool) -> Verdict {
    wait_within(group, PROGRESS_LIMIT, missing, is_done)
}

fn wait_within(
    group: &mut HybridGroup,
    limit: u64,
    missing: &str,
    is_done: impl Fn(&HybridGroup) -> bool,
) -> Verdict {
    let start = group.world.now;
    let mut kept_up_at = vec![start; group.all.len()];
    while !is_done(group) {
        group.run(20_000)?;
        // Lies are costly to make, and a long wait is one for timeouts.
        if group.world.now - start < 3_000_000 || group.world.rng.below(25) == 0 {
            group.lie();
        }
        let mode = |member| mode_in_newest_epoch(group, member);
        let is_offered = group.all.iter().any(|it| mode(it).is_some_and(|it| it != Mode::Behind));
        for (member, at) in group.all.iter().zip(&mut kept_up_at) {
            if !is_offered || mode(member) != Some(Mode::Behind) {
                *at = group.world.now;
            }
            ensure(group.world.now < *at + FETCH_LIMIT * group.members.len() as u64, "G4", || {
                format!("n{} does not catch up", member.slot)
            })?;
        }
        for client in 0..3 {
            group.call(client)?;
        }
        if (group.world.now - start) % 500_000 < 20_000 {
            group.ask_for_change();
            (0..2)
                .filter(|it| group.clients.is_waiting(*it))
                .collect::<Vec<_>>()
                .into_iter()
                .for_each(|it| group.call_critical(it));
        }
        ensure(group.world.now < start + limit, "G4", || {
            let members = group.all.iter().map(|it| {
                let state = it.process.as_ref().map(|it| {
                    let (group, charter) = (&it.group, it.council.state());
                    let raft = group.replica().raft();
                    (
                        group.mode(),
                        group.opening().epoch,
                        raft.term(),
                        raft.commit(),
                        raft.log().last(),
                        charter.opening().epoch,
                        charter.reported(),
                        charter.wishes(),
                        charter.queue().len(),
                    )
                });
                format!("\n  n{}: {state:?}", it.slot)
            });
            format!("{missing}{}", members.collect::<String>())
        })?;
    }
    Ok(())
}
