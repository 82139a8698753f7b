//! What the log of a leader says about members that do not answer.

use super::{AGAIN, readable};
use crate::logging::{Level, Line};
use crate::sorted::SortedMap;
use quorate::id::Slot;
use quorate::time::{Instant, Span};

/// After how many election timeouts without a message a member counts as silent.
const PATIENCE: u64 = 10;

/// The members that are silent.
#[derive(Debug, Default)]
pub(super) struct Silence {
    /// Since when each of them is, and when the next line says so.
    silent: SortedMap<Slot, (Instant, Instant)>,
    /// Since when this node leads. Followers hear only from the leader.
    leads_since: Option<Instant>,
    look_at: Instant,
}

impl Silence {
    /// Takes a message of a member. Returns a line if the member was silent.
    pub(super) fn heard(
        &mut self,
        now: Instant,
        from: Slot,
        name: impl Fn(Slot) -> String,
    ) -> Option<Line> {
        let (since, _) = self.silent.remove(&from)?;
        let text = format!(
            "{} answers again; it was silent for {}",
            name(from),
            readable(now.since(since))
        );
        Some(Line::new(Level::Warn, text).because("member_back"))
    }

    /// For how long this node, which leads, has not heard a member that was last heard at this time.
    pub(super) fn lasts(&self, now: Instant, heard: Instant) -> Span {
        now.since(heard.max(self.leads_since.unwrap_or(now)))
    }

    pub(super) fn follow(&mut self, now: Instant, leads: bool) {
        self.leads_since = leads.then(|| self.leads_since.unwrap_or(now));
    }

    /// The lines about members that have become silent. `others` are the other members, and when each was last heard.
    pub(super) fn look<I: Iterator<Item = (Slot, Instant)>>(
        &mut self,
        now: Instant,
        (leads, timeout): (bool, Span),
        others: impl Fn() -> I,
        name: impl Fn(Slot) -> String,
    ) -> Vec<Line> {
        if !leads {
            return Vec::new();
        }
        let leads_since = *self.leads_since.get_or_insert(now);
        if now < self.look_at {
            return Vec::new();
        }
        self.look_at = now.after(timeout);
        self.silent.retain(|slot, _| others().any(|(other, _)| other == *slot));
        let mut lines = Vec::new();
        for (slot, heard) in others() {
            let since = heard.max(leads_since);
            if now.since(since) < timeout.times(PATIENCE) {
                continue;
            }
            let (since, tell_at) = self.silent.entry(slot).or_insert((since, now));
            if now >= *tell_at {
                *tell_at = now.after(AGAIN);
                let text = format!("{} is silent for {}", name(slot), readable(now.since(*since)));
                lines.push(Line::new(Level::Warn, text).because("member_silent"));
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_logs_which_member_is_silent_and_when_it_answers_again() {
        let at = |millis| Instant::ORIGIN.after(Span::millis(millis));
        let (mut it, name) = (Silence::default(), |slot| format!("node {slot}"));
        let look = |it: &mut Silence, now, leads| {
            let others = || [(Slot::new(1), at(now)), (Slot::new(2), at(1_000))].into_iter();
            let lines = it.look(at(now), (leads, Span::millis(150)), others, name);
            lines.into_iter().map(|line| line.text).collect::<Vec<_>>()
        };
        assert!(look(&mut it, 9_000, false).is_empty(), "a follower hears only from the leader");
        assert!(look(&mut it, 10_000, true).is_empty(), "it has just begun to lead");
        assert_eq!(look(&mut it, 11_600, true), ["node 2 is silent for 1600 ms"]);
        assert!(look(&mut it, 13_000, true).is_empty(), "once");
        assert_eq!(it.heard(at(13_000), Slot::new(1), name), None);
        let back = it.heard(at(22_000), Slot::new(2), name).unwrap();
        assert_eq!(back.text, "node 2 answers again; it was silent for 12 s");
        assert_eq!(it.heard(at(22_000), Slot::new(2), name), None);
    }
}
