//! The invariants of Raft, as in the papers and independent of the implementation (Ongaro and
//! Ousterhout 2014, figure 3; Ongaro's dissertation 3.6 and 3.8).
//!
//! The invariants do not use the inner state of the machine. They use each member's term, log and
//! disk, every message ever sent, and every entry that was ever known to be committed.

use super::member::Envelope;
use crate::explore::Broken;
use quorate::id::{Members, Slot};
use quorate::raft::{Configuration, Configured, Message, Output};

/// The longest log that a model may have.
pub const MOST_ENTRIES: usize = 8;

/// The term of each entry; zero after the last one.
pub type Terms = [u8; MOST_ENTRIES];

/// The state of a member that the invariants use.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Facts {
    /// Its slot.
    pub me: u8,
    /// Its term.
    pub term: u8,
    /// Whether it leads.
    pub leads: bool,
    /// Whether it has stopped because it has found a contradiction in its state.
    pub stopped: bool,
    /// Its commit index.
    pub commit: u8,
    /// Its log, in memory.
    pub log: Terms,
    /// The term and vote on its disk.
    pub ballot: (u8, Option<u8>),
    /// The log on its disk.
    pub durable: Terms,
    /// The configuration that it uses.
    pub changed: InForce,
}

/// The last two configurations in a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct InForce {
    /// The newest configuration.
    pub newest: Configuration,
    /// The index of its entry; zero for the configuration of the founders.
    pub at: u8,
    /// The previous configuration.
    pub previous: Configuration,
    /// The index of its entry.
    pub previous_at: u8,
}

impl InForce {
    /// Takes the last two from the configurations of a log, newest first.
    pub fn of<'a>(mut newest_first: impl Iterator<Item = &'a Configured>) -> Self {
        let mut next = || newest_first.next().map(|it| (it.configuration, it.at.number() as u8));
        let (newest, at) = next().unwrap_or_default();
        let (previous, previous_at) = next().unwrap_or((newest, at));
        Self { newest, at, previous, previous_at }
    }
}

/// Whether these members are a majority of each half of a configuration. Learners do not count.
fn is_quorum(configuration: &Configuration, these: Members) -> bool {
    let is_most = |half: Members| 2 * half.shared(these).len() > half.len();
    let (voters, outgoing) = (configuration.voters(), configuration.outgoing());
    is_most(voters) && (outgoing.is_empty() || is_most(outgoing))
}

/// The members whose disk has an entry of this term at a position of the log.
fn holders(members: &[Facts], position: usize, term: u8) -> Members {
    let holds = members.iter().filter(|member| member.durable[position] == term);
    holds.map(|member| Slot::new(member.me)).collect()
}

/// The history that the invariants need and that no member stores.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Past {
    /// The leaders of each term, one bit for each slot.
    pub led: Terms,
    /// The terms of all entries that were ever known to be committed.
    pub committed: Terms,
    /// The term in which each of them was committed.
    pub committed_in: Terms,
}

fn broken<T>(law: &'static str, how: String) -> Result<T, Broken> {
    Err(Broken { law, how })
}

/// **Promises are durable.** A member sends a vote, a request for votes or an acknowledgement only
/// when its ballot is on disk. Acknowledgements and commits include only entries that are on disk.
///
/// # Errors
/// [`Broken`] if an output came too early.
pub fn says_what_is_durable(sender: &Facts, said: &[Output]) -> Result<(), Broken> {
    let Facts { me, ballot, durable, .. } = *sender;
    let length = durable.iter().filter(|term| **term > 0).count() as u64;
    for output in said {
        let (holds, law) = match *output {
            Output::Send { to, message: Message::VoteReply { term, granted: true } } => {
                let holds = to.iter().all(|to| ballot == (term.number() as u8, Some(to.number())));
                (holds, "vote durability")
            }
            Output::Send { message: Message::Vote { term, .. }, .. } => {
                (ballot == (term.number() as u8, Some(me)), "vote durability")
            }
            Output::Send { message: Message::Matched { term, matched, .. }, .. } => {
                let holds = ballot.0 == term.number() as u8 && matched.number() <= length;
                (holds, "acknowledgement durability")
            }
            Output::Committed { index } => (index.number() <= length, "commit durability"),
            _ => continue,
        };
        if !holds {
            let disk = format!("its disk has ballot {ballot:?} and entries {durable:?}");
            return broken(law, format!("n{me} outputs {output:?}, but {disk}"));
        }
    }
    Ok(())
}

/// **Terms never decrease.** After a restart, a member's term is at least the one on its disk. The
/// term on its disk never decreases either.
///
/// # Errors
/// [`Broken`] if it decreased.
pub fn term_rises(before: &Facts, after: &Facts, restarts: bool) -> Result<(), Broken> {
    let least = if restarts { before.ballot.0 } else { before.term };
    if after.term < least || after.term < after.ballot.0 || after.ballot.0 < before.ballot.0 {
        return broken(
            "term monotone",
            format!("n{} went back from {before:?} to {after:?}", after.me),
        );
    }
    Ok(())
}

/// **One vote for each term.** The vote on a member's disk does not change while the term there
/// stays the same. A vote is sent only when it is on disk, and the term there never decreases. So a
/// member votes at most once in a term, even if it restarts. A candidate votes for itself.
///
/// # Errors
/// [`Broken`] if there is a second vote.
pub fn votes_once(before: &Facts, after: &Facts) -> Result<(), Broken> {
    let ((was_in, was), (is_in, is)) = (before.ballot, after.ballot);
    if was_in == is_in && was.is_some() && was != is {
        return broken("one vote", format!("n{} votes {is:?} after {was:?} in t{is_in}", after.me));
    }
    Ok(())
}

/// **One change at a time, in the leader's own term.** A leader appends a configuration only if it has
/// committed an entry of its own term, and the configuration before (dissertation 4.1; Ongaro, raft-dev,
/// 10 July 2015).
///
/// # Errors
/// [`Broken`] if the leader appended it too early.
pub fn changes_in_order(before: &Facts, after: &Facts) -> Result<(), Broken> {
    let appends = after.leads && before.leads && after.changed.at > before.changed.at;
    let committed = usize::from(after.commit).checked_sub(1).map_or(0, |last| after.log[last]);
    if appends && (committed != after.term || after.changed.previous_at > after.commit) {
        return broken(
            "one change at a time",
            format!("n{} appends a configuration: {after:?}", after.me),
        );
    }
    Ok(())
}

/// **Commits need a quorum of the configuration.** An entry that a leader commits is on the disks
/// of a majority of each half of the newest configuration in its log. If the leader appended that
/// configuration only because of this commit, the previous one counts.
///
/// # Errors
/// [`Broken`] if it is not.
pub fn counts_by_its_configuration(
    before: &Facts,
    after: &Facts,
    members: &[Facts],
) -> Result<(), Broken> {
    let InForce { newest, at, previous, previous_at } = after.changed;
    let is_new = at > before.changed.at && previous_at > before.commit;
    let configuration = if is_new { previous } else { newest };
    let position = usize::from(after.commit) - 1;
    let holders = holders(members, position, after.log[position]);
    if !is_quorum(&configuration, holders) {
        let how = format!("n{} commits {} in {configuration}", after.me, after.commit);
        return broken("commitment by configuration", format!("{how}, held by {holders:?}"));
    }
    Ok(())
}

/// **Acknowledgements are true.** The entries that a member acknowledges to the leader of that term
/// are on its disk, and equal those in the leader's log.
///
/// # Errors
/// [`Broken`] if they are not.
pub fn acknowledges_what_is(
    sender: &Facts,
    leader: &Facts,
    envelope: &Envelope,
) -> Result<(), Broken> {
    let Message::Matched { term, matched, .. } = envelope.message else { return Ok(()) };
    if !leader.leads || leader.term != term.number() as u8 {
        return Ok(());
    }
    let up_to = (matched.number() as usize).min(MOST_ENTRIES);
    if sender.durable[..up_to] != leader.log[..up_to] {
        let how = format!("n{} matched {matched} as {:?}", sender.me, sender.durable);
        return broken(
            "acknowledgement truth",
            format!("{how}, n{} has {:?}", leader.me, leader.log),
        );
    }
    Ok(())
}

/// **Election safety.** At most one member is ever the leader of a term. Records the leader in
/// `past`.
///
/// # Errors
/// [`Broken`] if there was another leader.
pub fn leads_alone(past: &mut Past, member: &Facts) -> Result<(), Broken> {
    let (term, bit) = (usize::from(member.term), 1 << member.me);
    if !member.leads || term >= MOST_ENTRIES {
        return Ok(());
    }
    if past.led[term] & !bit != 0 {
        return broken("election safety", format!("n{} is a second leader of t{term}", member.me));
    }
    past.led[term] |= bit;
    Ok(())
}

/// **Commitment.** A leader is the first to know that an entry is committed, and the last entry of
/// such a commit is of the leader's own term (3.6.2). Records the commit in `past`.
///
/// # Errors
/// [`Broken`] if this does not hold.
pub fn commits_its_own(past: &mut Past, member: &Facts) -> Result<(), Broken> {
    let known = past.committed.iter().filter(|term| **term > 0).count();
    let commit = usize::from(member.commit);
    if commit <= known {
        return Ok(());
    }
    let last = member.log.get(commit - 1).copied().unwrap_or(0);
    // A leader that commits its own removal steps down in the same step.
    let has_led = past.led.get(usize::from(member.term)) == Some(&(1 << member.me));
    if !(member.leads || has_led) || last != member.term {
        return broken("commitment", format!("n{} commits {commit} as {member:?}", member.me));
    }
    past.committed[known..commit].copy_from_slice(&member.log[known..commit]);
    past.committed_in[known..commit].fill(member.term);
    Ok(())
}

/// Checks all invariants about a state.
///
/// # Errors
/// [`Broken`] for the first one that is violated.
pub fn hold(members: &[Facts], past: &Past) -> Result<(), Broken> {
    for member in members {
        has_not_stopped(member)?;
        agrees_with_the_past(member, past)?;
        leads_with_everything(member, past)?;
    }
    logs_match(members)?;
    commits_are_durable(members, past)
}

/// **No member stops.** Only a failed write or a contradiction stops a member, and neither occurs
/// here.
fn has_not_stopped(member: &Facts) -> Result<(), Broken> {
    if member.stopped {
        return broken("no contradiction", format!("n{} has stopped: {member:?}", member.me));
    }
    Ok(())
}

/// **State machine safety.** The entries up to a member's commit index are those that were ever
/// committed there.
fn agrees_with_the_past(member: &Facts, past: &Past) -> Result<(), Broken> {
    let commit = usize::from(member.commit).min(MOST_ENTRIES);
    if member.log[..commit] != past.committed[..commit] {
        let how = format!("n{} has {:?} up to {commit}", member.me, member.log);
        return broken(
            "state machine safety",
            format!("{how}, but committed was {:?}", past.committed),
        );
    }
    Ok(())
}

/// **Leader completeness.** A leader has all entries that were committed in lower terms.
fn leads_with_everything(member: &Facts, past: &Past) -> Result<(), Broken> {
    let lacks = |n: usize| {
        let (entry, term) = (past.committed[n], past.committed_in[n]);
        entry > 0 && term < member.term && member.log[n] != entry
    };
    if member.leads && (0..MOST_ENTRIES).any(lacks) {
        let how = format!("n{} leads t{} with {:?}", member.me, member.term, member.log);
        return broken(
            "leader completeness",
            format!("{how}, but committed was {:?}", past.committed),
        );
    }
    Ok(())
}

/// **Log matching.** If two logs have the same entry at an index, they are equal up to it, in
/// memory and on disk.
fn logs_match(members: &[Facts]) -> Result<(), Broken> {
    let logs = || members.iter().flat_map(|member| [&member.log, &member.durable]);
    for (n, one) in logs().enumerate() {
        for other in logs().skip(n + 1) {
            let same = (0..MOST_ENTRIES).rev().find(|&n| one[n] > 0 && one[n] == other[n]);
            if let Some(last) = same
                && one[..last] != other[..last]
            {
                return broken(
                    "log matching",
                    format!("{one:?} and {other:?} meet at {}", last + 1),
                );
            }
        }
    }
    Ok(())
}

/// **Commit durability.** From its commit on, an entry is on the disks of a quorum: of the newest
/// configuration in some member's log, or of the one before it.
fn commits_are_durable(members: &[Facts], past: &Past) -> Result<(), Broken> {
    for (n, &entry) in past.committed.iter().enumerate().take_while(|(_, entry)| **entry > 0) {
        let holders = holders(members, n, entry);
        // A configuration that is on no disk yet may already be in every member's log.
        let is_enough = |member: &Facts| {
            let InForce { newest, previous, .. } = &member.changed;
            is_quorum(newest, holders) || is_quorum(previous, holders)
        };
        if !members.iter().any(is_enough) {
            let how = format!("{} of t{entry} is on {} disks", n + 1, holders.len());
            return broken("commit durability", how);
        }
    }
    Ok(())
}
