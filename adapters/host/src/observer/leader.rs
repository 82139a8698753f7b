//! What the log says about the leader of the group.

use super::{AGAIN, readable};
use crate::logging::{Level, Line};
use quorate::id::{Slot, Term};
use quorate::time::{Instant, Span};

/// After how many election timeouts without a leader that is logged.
const PATIENCE: u64 = 6;

/// The leader, as this node knows it.
#[derive(Debug, Default)]
pub(super) struct Leadership {
    present: Option<(Slot, Term)>,
    /// Since when this node knows it.
    since: Instant,
    /// The last leader with its term, and when this node last heard from it.
    last: Option<(Slot, Term, Instant)>,
    /// Since when no leader is known, and when the next line says so.
    leaderless: Option<(Instant, Instant)>,
    /// Whether a line has said that there is no leader.
    is_told: bool,
    /// Whether the last leader was silent when this node lost it.
    pub(super) was_silent: bool,
}

impl Leadership {
    /// The leader and its term.
    pub(super) const fn present(&self) -> Option<(Slot, Term)> {
        self.present
    }

    /// Takes another leader, or none. `heard` is when this node last heard from the former one. Returns whether the
    /// leader has changed without a plan, and the line about the change.
    pub(super) fn change(
        &mut self,
        now: Instant,
        leader: Option<(Slot, Term)>,
        heard: Option<Instant>,
        (me, timeout): (Slot, Span),
        name: impl Fn(Slot) -> String,
    ) -> (bool, Option<Line>) {
        if let Some(((slot, term), heard)) = self.present.zip(heard) {
            // In a group with PBFT, the first leader of an epoch is known before it is heard.
            self.last = Some((slot, term, heard.max(self.since)));
        }
        (self.present, self.since) = (leader, now);
        // A leader sends five heartbeats in an election timeout. One that hands leadership over was just heard.
        let silence = |slot, heard| {
            Some(now.since(heard)).filter(|it| slot != me && it.times(2) > timeout).map(readable)
        };
        let Some((slot, term)) = leader else {
            self.leaderless = Some((now, now.after(timeout.times(PATIENCE))));
            let line = self.last.and_then(|(slot, term, heard)| {
                let silence = silence(slot, heard)?;
                let text =
                    format!("{}, the leader of term {term}, is silent for {silence}", name(slot));
                // Each critical command ends a term, also when the leader is only a little late.
                let is_in_time = term.epoch() > 0 && now.since(heard) < timeout;
                let level = if is_in_time { Level::Info } else { Level::Warn };
                Some(Line::new(level, text).in_term(term).because("leader_silent"))
            });
            self.was_silent = line.is_some();
            return (false, line);
        };
        let waited = self.leaderless.take().filter(|_| std::mem::take(&mut self.is_told));
        let mut text = format!("{} leads in term {term}", name(slot));
        let last = self.last.take();
        let is_new = last.is_none_or(|(_, before, _)| before != term);
        // The first leader of an epoch comes by plan, unless the one before has failed.
        let is_planned = term.epoch() > 0
            && Term::of_epoch(term.epoch()).next() == Some(term)
            && waited.is_none()
            && last.is_some_and(|(before, ..)| before == slot || !self.was_silent);
        if is_planned && last.is_some_and(|(before, ..)| before == slot) {
            return (false, None);
        }
        match last {
            Some(_) if !is_new => text.push_str(" again"),
            Some((before, _, heard)) if before != slot => match silence(before, heard) {
                Some(silence) => text += &format!("; {} was silent for {silence}", name(before)),
                None => text += &format!("; {} led before", name(before)),
            },
            _ => {}
        }
        if let Some((since, _)) = waited {
            text += &format!("; no leader was known for {}", readable(now.since(since)));
        }
        (is_new && !is_planned, Some(Line::new(Level::Info, text).in_term(term)))
    }

    /// A line if the group has had no leader for long. `others` are the other members, and when each was last heard.
    pub(super) fn wait<I: Iterator<Item = (Slot, Instant)>>(
        &mut self,
        now: Instant,
        timeout: Span,
        others: impl Fn() -> I,
        name: impl Fn(Slot) -> String,
    ) -> Option<Line> {
        if self.present.is_some() {
            return None;
        }
        let patience = timeout.times(PATIENCE);
        let (since, tell_at) = self.leaderless.get_or_insert((now, now.after(patience)));
        if now < *tell_at {
            return None;
        }
        *tell_at = now.after(AGAIN);
        self.is_told = true;
        // Members without a leader ask each other for votes.
        let list = |is_heard: bool| {
            let others = others().filter(|(_, heard)| (now.since(*heard) < patience) == is_heard);
            others.map(|(slot, _)| name(slot)).collect::<Vec<_>>().join(" and ")
        };
        let from = match (list(true), list(false)) {
            (heard, _) if heard.is_empty() => "no other member".to_owned(),
            (heard, silent) if silent.is_empty() => heard,
            (heard, silent) => format!("{heard}, not from {silent}"),
        };
        let waited = readable(now.since(*since));
        // The others may have one.
        let text = format!("no leader is known for {waited}; this node hears from {from}");
        Some(Line::new(Level::Warn, text).because("no_leader"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Span = Span::millis(150);

    fn at(millis: u64) -> Instant {
        Instant::ORIGIN.after(Span::millis(millis))
    }

    fn name(slot: Slot) -> String {
        format!("node {}", slot.number() + 1)
    }

    /// Changes the leader, and returns the line. This node is node 1.
    fn change(it: &mut Leadership, now: u64, leader: Option<(u8, u64)>, heard: u64) -> String {
        let leader = leader.map(|(node, term)| (Slot::new(node - 1), Term::new(term)));
        let line = it.change(at(now), leader, Some(at(heard)), (Slot::new(0), TIMEOUT), name).1;
        line.map_or_else(String::new, |line| line.text)
    }

    #[test]
    fn the_log_says_who_led_why_not_any_more_and_who_leads_now() {
        let mut it = Leadership::default();
        assert_eq!(change(&mut it, 1_000, Some((3, 4)), 0), "node 3 leads in term 4");
        let lost = change(&mut it, 5_200, None, 5_000);
        assert_eq!(lost, "node 3, the leader of term 4, is silent for 200 ms");
        let next = change(&mut it, 5_312, Some((2, 5)), 0);
        assert_eq!(next, "node 2 leads in term 5; node 3 was silent for 312 ms");
        assert_eq!(change(&mut it, 6_000, None, 5_990), "", "it hands leadership over");
        let mut unheard = Leadership::default();
        change(&mut unheard, 9_000, Some((3, 4)), 0);
        assert_eq!(change(&mut unheard, 9_010, None, 0), "", "it was not to be heard before");
        assert_eq!(
            change(&mut it, 6_010, Some((1, 6)), 0),
            "node 1 leads in term 6; node 2 led before"
        );
    }

    #[test]
    fn the_end_of_an_epoch_is_a_warning_only_after_an_election_timeout() {
        for (silence, level) in [(149, Level::Info), (150, Level::Warn)] {
            let mut it = Leadership::default();
            change(&mut it, 0, Some((3, Term::of_epoch(4).number() + 1)), 0);
            let line = it.change(at(silence), None, Some(at(0)), (Slot::new(0), TIMEOUT), name).1;
            assert_eq!(line.unwrap().level, level);
        }
    }

    #[test]
    fn a_group_without_a_leader_is_logged_once_and_when_it_has_one_again() {
        let mut it = Leadership::default();
        let heard = || [(Slot::new(1), at(9_900)), (Slot::new(2), at(1))].into_iter();
        let wait = |it: &mut Leadership, now| it.wait(at(now), TIMEOUT, heard, name);
        assert_eq!(wait(&mut it, 9_000), None);
        assert_eq!(wait(&mut it, 9_899), None);
        let line = wait(&mut it, 10_000).unwrap();
        let text = "no leader is known for 1000 ms; this node hears from node 2, not from node 3";
        assert_eq!((line.level, line.text.as_str()), (Level::Warn, text));
        assert_eq!(wait(&mut it, 60_000), None);
        assert!(wait(&mut it, 610_000).is_some(), "an hour of the log shows it");
        let back = change(&mut it, 611_000, Some((2, 9)), 0);
        assert_eq!(back, "node 2 leads in term 9; no leader was known for 602 s");
        assert_eq!(wait(&mut it, 700_000), None);
    }
}
