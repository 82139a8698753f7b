//! Replays a run from its list of actions, without random choices. The same list gives the same
//! run, and a list with some actions left out gives another valid run.
//!
//! A packet is identified by the action that sent it. If that action was left out, the actions that
//! deliver the packet have no effect. If that action now sends something else, they deliver that.

use super::action::{Act, Action, PacketId};
use super::faults::schedule::Schedule;
use super::group::{Packet, SimulatedGroup};
use super::hosted::Hosted;
use super::options::Options;
use super::oracle::Violation;
use super::run::caught;
use quorate_host::sorted::SortedMap;

/// The violation that a shortened run must still show.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Sought<'a> {
    /// This guarantee is violated during the actions, or by the clients' history after them.
    During(&'a str),
    /// This guarantee is violated after the actions, when the faults have ended and the group must
    /// recover.
    After(&'a str),
}

impl<'a> Sought<'a> {
    /// Where a violation of this guarantee shows.
    pub(super) fn of(oracle: &'a str) -> Self {
        if oracle.starts_with('V') { Self::After(oracle) } else { Self::During(oracle) }
    }

    const fn oracle(self) -> &'a str {
        match self {
            Self::During(oracle) | Self::After(oracle) => oracle,
        }
    }
}

/// The result of a list of actions.
#[derive(Debug)]
pub(super) struct Played<H: Hosted> {
    pub(super) group: SimulatedGroup<H>,
    /// The first violated guarantee, if any.
    pub(super) violation: Option<Violation>,
    /// How many actions were performed until then, and how many steps machines took.
    pub(super) actions: usize,
    pub(super) events: u64,
}

/// Performs a list of actions on a group.
pub(super) fn play<H: Hosted>(
    mut group: SimulatedGroup<H>,
    (seed, options): (u64, &Options),
    actions: &[Action],
    sought: Sought<'_>,
) -> Played<H> {
    let mut packets: SortedMap<PacketId, Packet<H::Entry>> = SortedMap::new();
    for (place, action) in actions.iter().enumerate() {
        let packet = match action.act {
            Act::Deliver(id) | Act::Corrupt(id, _) => match packets.get(&id) {
                Some(packet) => Some(packet.clone()),
                None => continue,
            },
            _ => None,
        };
        let verdict = caught(|| group.act(action, packet.as_ref()));
        for packet in group.sent.drain(..) {
            packets.insert(packet.id, packet);
        }
        if let Err(violation) = verdict {
            let events = group.counts.events;
            return Played { group, violation: Some(violation), actions: place + 1, events };
        }
    }
    let events = group.counts.events;
    let (group, violation) = match sought {
        Sought::During(_) => {
            let violation = super::oracle::linear::check(&group.processes).err();
            (group, violation)
        }
        Sought::After(_) => {
            let mut schedule = Schedule::going_on(group, seed, options.clone());
            let violation = caught(|| schedule.settle()).err();
            (schedule.world, violation)
        }
    };
    Played { group, violation, actions: actions.len(), events }
}

/// Whether a list of actions still violates the guarantee. Returns how many of the actions that
/// takes.
pub(super) fn breaks<H: Hosted>(
    (seed, options): (u64, &Options),
    actions: &[Action],
    sought: Sought<'_>,
) -> Option<usize> {
    let group = Schedule::<H>::group_of(seed, options);
    let played = play(group, (seed, options), actions, sought);
    played.violation.filter(|violation| violation.oracle == sought.oracle())?;
    Some(played.actions)
}
