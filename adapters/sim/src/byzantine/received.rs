//! Tracks what a correct member has received, to know when it must accuse a sender of contradicting
//! itself (B7).

use crate::pbft::What;
use quorate::id::{Index, Slot, View};
use quorate::pbft::{Checkpoint, Message, NewView, Pbft, Phase, Value, ViewChange};
use quorate_host::sorted::SortedMap;

/// The messages that a correct member has received and still holds in one incarnation.
#[derive(Clone, Debug, Default)]
pub(super) struct Received {
    votes: SortedMap<(Slot, Phase, View, Index), Value>,
    checkpoints: SortedMap<Slot, Checkpoint>,
    changes: SortedMap<Slot, ViewChange>,
}

impl Received {
    /// Whether this message of `by` contradicts an earlier one that the machine holds. Then the
    /// machine, which has not received this one yet, must accuse `by`.
    pub(super) fn contradicts(&mut self, machine: &Pbft, by: Slot, what: &What) -> bool {
        let config = machine.config();
        let low = machine.stable().checkpoint.index;
        let high = low.plus(u64::from(config.slots));
        if by == config.me || !config.members.contains(by) {
            return false;
        }
        match what {
            What::Message(message @ Message::Vote(vote), _) => {
                let is_relevant = vote.view == machine.view() && machine.is_active();
                if !is_relevant || vote.index <= low || vote.index > high || vote.value.is_null() {
                    return false;
                }
                let key = (by, vote.phase, vote.view, vote.index);
                if let Some(first) = self.votes.get(&key) {
                    return *first != vote.value;
                }
                if machine.wants(by, message) {
                    self.votes.insert(key, vote.value);
                }
                false
            }
            What::Message(Message::Checkpoint(second), _) if second.index > low => {
                let first = self.checkpoints.get(&by).copied().filter(|it| it.index > low);
                let is_newer = first.is_none_or(|it| it.index < second.index);
                if is_newer {
                    self.checkpoints.insert(by, *second);
                }
                first.is_some_and(|it| it.index == second.index && it != *second)
            }
            What::ViewChange(second) if second.view >= machine.view() => {
                let slots = config.slots as usize;
                if !second.is_sound(config.members, &config.floor, slots) {
                    return false;
                }
                let first = self.changes.get(&by);
                if let Some(first) = first.filter(|it| it.view >= second.view) {
                    return first.view == second.view && first != second;
                }
                // View-change messages that arrive after the view has begun are not kept.
                if second.view > machine.view() || !machine.is_active() {
                    self.changes.insert(by, second.clone());
                }
                false
            }
            What::NewView(view, changes) if *view == machine.view() && machine.is_active() => {
                let senders = NewView { view: *view, changes }.senders();
                by == machine.primary() && view.number() > 0 && senders != machine.begun_by()
            }
            _ => false,
        }
    }
}
