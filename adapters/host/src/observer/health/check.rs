//! The health check of a node that has a Raft log: it probes the disk, and notices writes that wait for long.

use super::{DiskProbe, Readiness, STALL};
use crate::logging::{Level, Line};
use crate::observer::AGAIN;
use quorate::__private::wiring::lacks_leader;
use quorate::id::Index;
use quorate::raft::Raft;
use quorate::time::{Instant, Span};
use std::path::PathBuf;

/// How often the driver looks at what waits.
const LOOK: Span = Span::secs(1);

/// Something that must advance while work waits for it.
#[derive(Debug, Default)]
struct Progress {
    /// Its position, and since when work waits there.
    stuck: Option<(u64, Instant)>,
}

impl Progress {
    fn note(&mut self, now: Instant, position: u64, has_work: bool) {
        let before = self.stuck.filter(|(at, _)| *at == position);
        self.stuck = has_work.then(|| before.unwrap_or((position, now)));
    }

    /// For how many seconds work has waited without an advance, if that is too long.
    fn stalled(&self, now: Instant) -> Option<u64> {
        let waited = now.since(self.stuck?.1);
        (waited >= STALL).then(|| waited.as_millis() / 1_000)
    }
}

/// What a driver knows about the health of its node.
#[derive(Debug, Default)]
pub(crate) struct Health {
    folder: PathBuf,
    /// `None` unless a server runs the probes.
    probe: Option<DiskProbe>,
    pub(crate) look_at: Instant,
    durable: Progress,
    committed: Progress,
    council: Progress,
    lacks_leader: bool,
    /// When the log next repeats that writes wait. `None` while none does.
    tell_at: Option<Instant>,
}

impl Health {
    pub(crate) fn new(folder: PathBuf) -> Self {
        Self { folder, ..Self::default() }
    }

    /// Which writes have waited for too long, and for what.
    pub(crate) fn stall(&self, now: Instant) -> Option<String> {
        let log = |secs| {
            let folder = self.folder.display();
            format!("the disk has not finished a write in {folder} for {secs} s; check the disk")
        };
        let group = |secs| {
            format!(
                "the group has committed none of the entries that wait for {secs} s; check the disks of the other members"
            )
        };
        let council = |secs| {
            format!(
                "the council has ordered none of the requests that wait for {secs} s; see `quorate status`"
            )
        };
        (self.durable.stalled(now).map(log))
            .or_else(|| self.probe.as_ref()?.trouble(now))
            .or_else(|| self.committed.stalled(now).map(group))
            .or_else(|| self.council.stalled(now).map(council))
    }

    /// The probe of the data folder. From the first call on, the check wants one when it is asked whether its node is ready.
    pub(crate) fn probe(&mut self) -> &mut DiskProbe {
        self.probe.get_or_insert_with(|| DiskProbe::new(self.folder.clone()))
    }

    /// Notes how far the log has come, and what the council has ordered and has waiting. In a cluster these are the directory's.
    pub(crate) fn note(
        &mut self,
        now: Instant,
        raft: Option<&Raft>,
        council: Option<(Index, usize)>,
    ) -> &mut Self {
        let positions = raft.map(|it| (it.log().last().index, it.durable(), it.commit()));
        let (last, durable, commit) = positions.unwrap_or_default();
        self.durable.note(now, durable.number(), durable < last);
        // A node without a leader says that instead.
        self.lacks_leader = raft.is_some_and(|it| lacks_leader(it, now));
        self.committed.note(now, commit.number(), !self.lacks_leader && commit < last);
        let (ordered, waiting) = council.unwrap_or_default();
        self.council.note(now, ordered.number(), waiting > 0);
        self
    }

    /// The line for the log, when writes begin and cease to wait. Ask at [`look_at`](Self::look_at).
    pub(crate) fn look(&mut self, now: Instant) -> Option<Line> {
        self.look_at = now.after(LOOK);
        match (self.stall(now), self.tell_at) {
            (Some(why), at) if at.is_none_or(|at| now >= at) => {
                self.tell_at = Some(now.after(AGAIN));
                Some(
                    Line::new(Level::Warn, format!("this node is not ready: {why}"))
                        .because("stalled"),
                )
            }
            (None, Some(_)) if !self.lacks_leader => {
                self.tell_at = None;
                Some(Line::new(Level::Info, "no write waits any more"))
            }
            _ => None,
        }
    }

    /// Whether the node can store, and whether what it has stored gets committed.
    pub(crate) fn readiness(&mut self, now: Instant) -> Readiness {
        match self.stall(now) {
            Some(why) => Readiness::NotReady(why),
            None => self.probe.as_mut().map(|it| it.check(now)).unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_work_that_waits_at_one_position_is_stalled() {
        let mut progress = Progress::default();
        let mut stalled = |secs, position, has_work| {
            let now = Instant::ORIGIN.after(Span::secs(secs));
            progress.note(now, position, has_work);
            progress.stalled(now)
        };
        assert_eq!([stalled(1, 7, false), stalled(60, 7, true)], [None; 2], "it was quiet");
        assert_eq!([stalled(64, 8, true), stalled(68, 9, true)], [None; 2], "it is busy");
        assert_eq!([stalled(72, 9, true), stalled(73, 9, true)], [None, Some(5)]);
        assert_eq!(stalled(74, 10, true), None);
    }
}
