//! Notices when a guarantee is broken.

use super::Group;
use quorate::StateMachine;
use quorate::id::{Index, Term};
use quorate::lease::Table;
use quorate::replica::Replica;

/// A broken guarantee. Only a lying member can cause one.
#[derive(Clone, Copy)]
pub enum Broken {
    /// Two members lead in one term.
    Leaders(usize, usize, Term),
    /// Two members have applied the same number of entries, and their states differ.
    States(usize, usize, Index),
    /// Two clients hold one lease.
    Holders(usize, usize),
}

impl Group {
    /// Members that have applied the same entries have the same leases.
    pub(super) fn compare_states(&mut self, slot: usize) {
        let Some(machine) = &self.members[slot].machine else { return };
        let applied = machine.applied().entry.index;
        for (other, member) in self.members.iter().enumerate() {
            let Some(its) = member.machine.as_ref().filter(|_| other != slot) else { continue };
            if its.applied().entry.index == applied && bytes_of(its) != bytes_of(machine) {
                self.broken = Some(Broken::States(slot.min(other), slot.max(other), applied));
            }
        }
    }

    /// No two clients hold one lease.
    pub(super) fn compare_holders(&mut self) {
        let now = self.time().mono;
        let held = self.people.iter().map(|person| person.holds(now));
        let held: Vec<_> = held.enumerate().filter_map(|(at, it)| Some((at, it?.0))).collect();
        for (place, (one, scope)) in held.iter().enumerate() {
            if let Some((other, _)) = held[place + 1..].iter().find(|(_, its)| its == scope) {
                self.broken = Some(Broken::Holders(*one, *other));
            }
        }
    }
}

/// The state of a member as a snapshot has it.
fn bytes_of(machine: &Replica<Table>) -> Vec<u8> {
    let mut bytes = Vec::new();
    // A vector always has room.
    let _ = machine.state().snapshot(&mut bytes);
    bytes
}
