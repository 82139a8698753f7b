//! The invariants that concern several members:
//!
//! - **agreement**: no two members ever take different entries as committed at one index.
//! - **committed entries stay**: a log that has the opening of epoch 1 has every entry that any member has
//!   taken as committed before.
//! - **one opening**: the logs that have the opening of epoch 1 are equal up to its end.
//! - **one effect**: every member that has applied the critical command has applied it once, at the same
//!   index.

use super::member::{MEMBERS, Member};
use crate::explore::Broken;
use crate::explore::index::Numbered;
use quorate::group::Mode;
use quorate::id::Term;

/// The longest log that can be explored.
const MOST: usize = 12;

/// An entry with its term.
pub(super) type Entry = (Term, quorate::replica::Entry<u64>);

/// The numbers of the entries of a log, or zero after its end.
type Log = [u16; MOST];

/// The part of a member's state that the invariants use.
#[derive(Clone, Copy, Debug)]
pub(super) struct Facts {
    me: u8,
    pub(super) log: Log,
    pub(super) commit: usize,
    pub(super) can: Can,
    /// The index of the last entry of epoch 1's opening, if the log has that entry.
    pub(super) opening: Option<usize>,
    /// How often it has applied the critical command, and at which index.
    critical: (usize, u64),
}

/// The steps that a member can take, if the rest of the state permits them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Can {
    /// It can learn how epoch 1 begins.
    pub(super) open: bool,
    /// It can learn that epoch 0 ends.
    pub(super) close: bool,
    pub(super) submit: bool,
    pub(super) campaign: bool,
    pub(super) fetch: bool,
}

impl Can {
    fn of(member: &Member) -> Self {
        let open = member.group.opening().epoch == 0;
        let close = open && member.group.mode() == Mode::Open;
        Self {
            open,
            close,
            submit: (close || member.appoints()) && member.raft().leads(),
            campaign: member.is_to_campaign(),
            fetch: member.asks.is_some(),
        }
    }
}

impl Facts {
    pub(super) fn of(member: &Member, entries: &mut Numbered<Entry>) -> Self {
        let mut log = [0; MOST];
        for (entry, place) in member.log().zip(&mut log) {
            *place = entries.number(entry).0 as u16 + 1;
        }
        assert!((member.raft().log().last().index.number() as usize) < MOST, "the log is too long");
        let opening = member.group.opening();
        let end = opening.end.entry;
        let has_opening = opening.epoch > 0 && member.raft().log().contains(end);
        let critical = member.group.replica().state().critical();
        Self {
            me: member.me().number(),
            log,
            commit: member.raft().commit().number() as usize,
            can: Can::of(member),
            opening: has_opening.then_some(end.index.number() as usize),
            critical: (critical.clone().count(), critical.last().unwrap_or_default()),
        }
    }
}

/// The history that the invariants need, and how much may still happen.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Past {
    pub(super) commands: u8,
    pub(super) restarts: u8,
    /// The longest log that a member has taken as committed.
    committed: Log,
}

impl Past {
    pub(super) fn new(commands: u8, restarts: u8) -> Self {
        Self { commands, restarts, committed: [0; MOST] }
    }

    /// Records what a member takes as committed.
    pub(super) fn commit(&mut self, facts: &Facts) -> Result<(), Broken> {
        for (nth, (known, own)) in
            self.committed.iter_mut().zip(facts.log).take(facts.commit).enumerate()
        {
            if *known == 0 {
                *known = own;
            } else if *known != own {
                let how = format!("n{} has committed another entry at {}", facts.me, nth + 1);
                return Err(Broken { law: "agreement", how });
            }
        }
        Ok(())
    }
}

pub(super) fn hold(all: &[Facts; MEMBERS], past: &Past) -> Result<(), Broken> {
    let mut holders = all.iter().filter_map(|it| Some((it, it.opening?)));
    for (facts, end) in holders.clone() {
        let mut both = past.committed.iter().zip(facts.log).take(end);
        if let Some(nth) = both.position(|(known, own)| *known > 0 && *known != own) {
            let how = format!("n{} lacks the committed entry {}", facts.me, nth + 1);
            return Err(Broken { law: "committed entries stay", how });
        }
    }
    if let Some((first, end)) = holders.next()
        && let Some((other, _)) =
            holders.find(|it| it.1 != end || it.0.log[..end] != first.log[..end])
    {
        let how = format!("n{} and n{} have different ones", first.me, other.me);
        return Err(Broken { law: "one opening", how });
    }
    let mut applied = all.iter().filter(|it| it.critical.0 > 0);
    let Some(first) = applied.clone().next() else { return Ok(()) };
    match applied.find(|it| it.critical != (1, first.critical.1)) {
        Some(other) => {
            let how =
                format!("n{}: {:?}, n{}: {:?}", first.me, first.critical, other.me, other.critical);
            Err(Broken { law: "one effect", how })
        }
        None => Ok(()),
    }
}
