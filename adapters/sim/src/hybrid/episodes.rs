//! Faults of several steps in a certain order, which independent draws reach too rarely. The seed chooses their members and times.

use super::coverage::Mark;
use super::group::{Congestion, HybridGroup};
use super::member::{Member, Packet};
use super::{CRITICAL_LIMIT, mode_in_newest_epoch, require_agreement, wait, wait_within};
use crate::swarm::oracle::{Verdict, Violation};
use crate::world::{Delay, SECOND};
use quorate::group::Mode;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Members, Slot, Term};
use quorate::raft::Message;
use quorate::replica::{Body, Entry, Header};
use std::rc::Rc;

/// A liar claims to lead a new group, and appends more entries than a log holds, with timestamps of 1970. A critical command follows.
pub(super) fn usurp(group: &mut HybridGroup) -> Verdict {
    let Some(liar) = group.liars.iter().next() else { return Ok(()) };
    let term = Term::new(1);
    let count = 400;
    let prev = EntryId::ZERO;
    let commit = Index::ZERO;
    let message = Message::Append { term, prev, entries: term, count, commit, round: 0 };
    let header = Header { message, early: false, bare: false };
    let entry = |nth: u32| Entry { stamp: Stamp::ZERO.plus(nth.into()), body: Body::Barrier };
    let lie = Rc::new(Packet::Raft(header, (1..=count).map(entry).collect()));
    group.marks.hit(Mark::Lied);
    group.world.log(|| format!("n{liar} claims to lead, and appends {count} entries"));
    for to in group.members.without(liar).iter() {
        group.send(liar, to, Rc::clone(&lie));
    }
    group.run(5_000)?;
    group.call_critical(0);
    group.run(100_000)
}

/// A correct member misses many entries and their opening. When it returns, it hears only slow liars for a while.
pub(super) fn return_to_slow_liars(group: &mut HybridGroup) -> Verdict {
    let has_liars = !group.members.shared(group.liars).is_empty();
    if !has_liars || !group.lies.are_slow {
        return Ok(());
    }
    let correct = group.members.minus(group.liars);
    // The requests of clients use the links of the first two members.
    let candidates = correct.shared(group.members.iter().skip(2).collect::<Members>());
    let nth = group.world.rng.below(candidates.len() as u64) as usize;
    let Some(absent) = candidates.iter().nth(nth) else { return Ok(()) };

    // The others need the votes of the liars meanwhile.
    group.world.log(|| format!("n{absent} is cut off, and the liars tell the truth"));
    group.world.splits.isolated.insert(absent);
    group.lies.are_over = true;
    group.run(SECOND)?;
    for _ in 0..=group.world.rng.below(3) {
        group.flood()?;
        group.run(50_000)?;
    }
    group.call_critical(0);
    group.run(SECOND / 2)?;

    group.world.log(|| format!("n{absent} returns, and the liars lie again"));
    group.world.splits.heal();
    group.lies.are_over = false;
    group.call_critical(0);
    let is_behind = |group: &HybridGroup| {
        mode_in_newest_epoch(group, &group.all[absent.position()]) == Some(Mode::Behind)
    };
    if run_until(group, is_behind)? {
        // It asks the members that have reported the entries first, and a liar's report is seldom true.
        group.world.log(|| format!("n{absent} hears only the liars"));
        group.world.splits.cuts.extend(correct.iter().map(|from| (from, absent)));
        group.run(SECOND)?;
        group.world.splits.heal();
    }
    // The others can answer without the member, so an answer alone does not end the wait.
    wait_within(group, CRITICAL_LIMIT, "a member that returns stops the group", |group| {
        !group.clients.waits_for_critical() && !is_behind(group)
    })
}

/// One more fault in a group that has recovered from all others.
pub(super) fn disturb_again(group: &mut HybridGroup) -> Verdict {
    if group.world.rng.below(2) == 0 {
        restart_first_leader(group)?;
    } else {
        overtake_reports(group)?;
    }
    wait(group, "critical commands are not answered", |group| !group.clients.waits_for_critical())?;
    require_agreement(group)
}

/// The first leader of an epoch restarts as soon as it leads, while disks are slow.
fn restart_first_leader(group: &mut HybridGroup) -> Verdict {
    let epoch = group.oracle.epoch();
    let leads = |member: &Member| {
        let raft = member.process.as_ref().map(|it| it.group.replica().raft());
        raft.is_some_and(|it| it.leads() && it.term().epoch() > epoch)
    };
    group.world.disk = Delay::around(10_000);
    group.call_critical(0);
    run_until(group, |group| group.all.iter().any(leads))?;
    if let Some(at) = group.all.iter().position(leads) {
        group.crash(at);
        group.start(at)?;
    }
    group.calm();
    Ok(())
}

/// The backups of the council report early for one request, but their packets to the primary are late. A later request overtakes them.
fn overtake_reports(group: &mut HybridGroup) -> Verdict {
    let Some(to) = primary(group) else { return Ok(()) };
    // Below the council's timeout of one second, so that the primary stays.
    let between = group.world.rng.below(SECOND / 2);
    let until = group.world.now + between + group.world.rng.below(10_000);
    group.world.log(|| format!("packets to n{to} are late"));
    group.congestion = Some(Congestion { to, until });
    group.call_critical(0);
    group.run(between)?;
    group.congestion = None;
    group.call_critical(1);
    Ok(())
}

/// The primary of the council, as the first member that runs knows it.
fn primary(group: &HybridGroup) -> Option<Slot> {
    let mut members = group.members.iter();
    let process = members.find_map(|it| group.all[it.position()].process.as_ref())?;
    Some(process.council.pbft().primary())
}

/// Lets at most one second pass, and stops within a millisecond after the condition holds. Returns whether it holds.
fn run_until(
    group: &mut HybridGroup,
    holds: impl Fn(&HybridGroup) -> bool,
) -> Result<bool, Violation> {
    let end = group.world.now + SECOND;
    while !holds(group) && group.world.now < end {
        group.run(1_000)?;
    }
    Ok(holds(group))
}
