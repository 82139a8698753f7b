//! Random runs of groups in which Raft orders normal commands and PBFT critical ones ([`quorate::group`]), with network,
//! disk and clock faults, and with members that lie.
//!
//! A run has two phases. In the first, packets are lost, links are cut, members crash between the outputs of a step, and
//! at most `f` members lie. In the second the faults end; the liars go on until critical commands have been answered, and
//! then stop for good. Without liars, some members never come back. The guarantees of `oracle` are checked after every step.

mod clients;
mod ledger;
mod liar;
pub mod marks;
mod member;
mod oracle;
#[cfg(test)]
mod recovery;
mod site;
pub(crate) mod steered;
mod step;
mod succession;
#[cfg(test)]
mod tests;
mod unscripted;

use crate::swarm::oracle::{Verdict, Violation, ensure};
use crate::world::{Delay, World};
use marks::{Mark, Marks};
use member::Member;
use quorate::group::{Group, Mode};
use quorate::id::Slot;
use quorate::quorum;
use quorate::rules::RulesNumber;
use site::Site;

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
pub fn run(seed: u64, liars: Option<usize>, with_story: bool) -> Report {
    run_among(seed, [4, 4, 5, 6, 7][(seed % 5) as usize], liars, with_story)
}

/// Runs a seed as [`run`] does, with so many members: 4 to 10.
#[must_use]
pub fn run_among(seed: u64, members: u8, liars: Option<usize>, with_story: bool) -> Report {
    let members = members.clamp(4, 10);
    let tolerated = quorum::liars(members.into());
    let liars = liars.unwrap_or(if (seed / 5).is_multiple_of(2) { 0 } else { tolerated });
    let liars = liars.min(usize::from(members) - 1);
    let mut site = Site::new(seed, members, liars, with_story);
    if (seed / 10) % 4 == 3 {
        site.rules = RulesNumber::FIRST;
    }
    let violation = begin(&mut site)
        .and_then(|()| inject_faults(&mut site))
        .and_then(|()| require_progress(&mut site))
        .err();
    let Site { world: World { now: span, events, hash, event_log: story, .. }, marks, .. } = site;
    Report { seed, members: members.into(), liars, events, hash, span, marks, violation, story }
}

fn begin(site: &mut Site) -> Verdict {
    site.clients.add(3, 2);
    for at in 0..site.all.len() {
        site.start(at)?;
    }
    // Some groups are idle at first, so that their last timestamp is old.
    let is_idle = !site.liars.is_empty() && site.world.rng.below(8) == 0;
    let span = site.world.rng.below(1_000_000) + if is_idle { 11_000_000 } else { 0 };
    site.run(span)
}

fn inject_faults(site: &mut Site) -> Verdict {
    // Each run has some of the faults, and some of them often.
    let rates: Vec<u64> =
        (0..8).map(|_| site.world.rng.below(3) * site.world.rng.below(12)).collect();
    let critical = 1 + site.world.rng.below(20);
    // A node that joins after the clocks were set forward knows only civil time.
    let (sets_clocks, inflates) = (site.world.rng.below(4) == 0, site.world.rng.below(4) == 0);
    let changes = site.world.rng.below(2) * site.world.rng.below(5) * u64::from(!sets_clocks);
    site.lies.is_silent = site.world.rng.below(3) == 0;
    site.lies.are_constant = site.world.rng.below(4) == 0;
    site.lies.withhold = site.world.rng.below(5) == 0;
    site.lies.are_slow = site.world.rng.below(3) == 0;
    if site.world.rng.below(4) == 0 {
        site.world.network.latency = Delay::with_jitter(5, 20);
    }
    // In some runs one member is away from some time on.
    let (absent, leaves) =
        (site.world.rng.below(site.all.len() as u64) as usize, site.world.rng.below(800));
    for round in 0..400 {
        if site.world.rng.is_spent() {
            break;
        }
        if round >= leaves && site.is_correct(absent) {
            site.crash(absent);
        }
        let any = site.world.rng.below(site.all.len() as u64) as usize;
        let [one, other] =
            [(); 2].map(|()| Slot::new(site.world.rng.below(site.all.len() as u64) as u8));
        let mut roll = site.world.rng.below(200);
        let mut happens = |rate: u64| {
            let is_meant = roll < rate;
            roll = roll.saturating_sub(rate);
            is_meant
        };
        if site.is_correct(any) && happens(rates[0]) {
            site.crash(any);
        } else if site.is_correct(any) && happens(rates[1]) {
            let cut = site.world.rng.below(12) as usize;
            site.all[any].crashes_before = Some(cut);
        } else if happens(rates[2]) {
            site.marks.hit(Mark::Parted);
            site.world.splits.cuts.insert((one, other));
        } else if happens(rates[3]) {
            site.world.network.lost = site.world.rng.pick([0, 0, 50, 200]);
        } else if happens(rates[4]) {
            site.world.disk = Delay::around(1 << site.world.rng.below(17));
        } else if happens(rates[5]) {
            let least = site.world.network.latency.least;
            site.world.network.latency = Delay::with_jitter(least, 1 << site.world.rng.below(17));
        } else if happens(rates[6]) {
            site.adjust_clock(any);
        } else if happens(critical) {
            let client = site.world.rng.below(2) as usize;
            site.call_critical(client);
        } else if happens(20) {
            site.world.splits.heal();
            for at in (0..site.all.len()).filter(|it| *it != absent || round < leaves) {
                site.start(at)?;
            }
        } else if happens(u64::from(!site.liars.is_empty())) {
            site.call_faultily();
        } else if happens(15) {
            site.read()?;
        } else if happens(rates[7]) {
            site.flood()?;
        } else if happens(changes) {
            site.change_members();
        } else if happens(2 * u64::from(sets_clocks && site.set_forward == 0)) {
            site.set_clocks_forward();
        } else if happens(8 * u64::from(inflates)) {
            site.inflate()?;
        } else if happens(60) {
            site.lie();
        } else {
            let client = site.world.rng.below(3) as usize;
            site.call(client)?;
        }
        let span = site.world.rng.below(20_000);
        site.run(span)?;
    }
    Ok(())
}

/// The second phase.
fn require_progress(site: &mut Site) -> Verdict {
    site.world.log(|| "the faults end".to_owned());
    site.world.splits.heal();
    site.calm();
    for at in 0..site.all.len() {
        site.all[at].crashes_before = None;
        site.start(at)?;
    }
    wait(site, "the members are not changed", |site| !site.waits_for_change())?;
    site.change = None;
    if site.liars.is_empty() && site.world.rng.below(2) == 0 {
        // As many members as may lie never come back.
        let members: Vec<_> = site.members.iter().collect();
        let first = site.world.rng.below(members.len() as u64) as usize;
        for nth in 0..quorum::liars(members.len()) {
            site.lose(members[(first + nth) % members.len()].position());
        }
    }
    // Critical commands are answered while liars go on.
    for limit in [PROGRESS_LIMIT, CRITICAL_LIMIT] {
        site.call_critical(0);
        wait_within(site, limit, "critical commands are not answered", |site| {
            !site.clients.waits_for_critical()
        })?;
    }
    site.liars.iter().for_each(|liar| site.lose(liar.position()));
    site.lies.are_over = true;
    site.clients.begin_anew();
    site.call_critical(1);
    wait(site, "normal commands are not answered", |site| site.clients.fewest_answers() > 2)?;
    wait(site, "critical commands are not answered", |site| !site.clients.waits_for_critical())?;
    site.clients.stop();
    wait(site, "the members have different states", are_equal)?;
    site.marks.hit(Mark::Healed);
    let correct = site.members.minus(site.liars);
    let correct = site.all.iter().filter(|it| correct.contains(it.slot));
    site.oracle.finish(correct)
}

/// Whether all correct members have the same state, and take part in the newest epoch.
fn are_equal(site: &Site) -> bool {
    let members = site.all.iter().filter(|it| site.members.contains(it.slot));
    let mut states = members.filter_map(|it| it.process.as_ref()).map(|it| {
        let replica = it.group.replica();
        ((it.group.opening().epoch, it.group.mode()), replica.applied(), replica.state())
    });
    let first = states.next();
    first.is_some_and(|it| it.0 == (site.oracle.epoch(), Mode::Open))
        && states.all(|it| Some(it) == first)
}

fn wait(site: &mut Site, missing: &str, is_done: impl Fn(&Site) -> bool) -> Verdict {
    wait_within(site, PROGRESS_LIMIT, missing, is_done)
}

fn wait_within(
    site: &mut Site,
    limit: u64,
    missing: &str,
    is_done: impl Fn(&Site) -> bool,
) -> Verdict {
    let start = site.world.now;
    let mut kept_up_at = vec![start; site.all.len()];
    while !is_done(site) {
        site.run(20_000)?;
        // Lies are costly to make, and a long wait is one for timeouts.
        if site.world.now - start < 3_000_000 || site.world.rng.below(25) == 0 {
            site.lie();
        }
        let mode = |member: &Member| {
            let group = member.process.as_ref().map(|it| &it.group);
            let is_correct = site.members.minus(site.liars).contains(member.slot);
            group
                .filter(|it| is_correct && it.opening().epoch == site.oracle.epoch())
                .map(Group::mode)
        };
        let is_offered = site.all.iter().any(|it| mode(it).is_some_and(|it| it != Mode::Behind));
        for (member, at) in site.all.iter().zip(&mut kept_up_at) {
            if !is_offered || mode(member) != Some(Mode::Behind) {
                *at = site.world.now;
            }
            ensure(site.world.now < *at + FETCH_LIMIT * site.members.len() as u64, "G4", || {
                format!("n{} does not catch up", member.slot)
            })?;
        }
        for client in 0..3 {
            site.call(client)?;
        }
        if (site.world.now - start) % 500_000 < 20_000 {
            site.ask_for_change();
            (0..2)
                .filter(|it| site.clients.is_waiting(*it))
                .collect::<Vec<_>>()
                .into_iter()
                .for_each(|it| site.call_critical(it));
        }
        ensure(site.world.now < start + limit, "G4", || {
            let members = site.all.iter().map(|it| {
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
