//! The driver's part in the [health](crate::observer::health) of a node: it notices writes that wait for long.

use super::{Core, Driver, Io};
use crate::logging::{Level, Line};
use crate::observer::AGAIN;
use crate::observer::health::{DiskProbe, Readiness, STALL};
use crate::service::Service;
use quorate::time::{Instant, Now, Span};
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
#[derive(Debug)]
pub(super) struct Health {
    folder: PathBuf,
    /// `None` unless a server runs the probes.
    probe: Option<DiskProbe>,
    pub(super) look_at: Instant,
    durable: Progress,
    committed: Progress,
    council: Progress,
    /// When the log next repeats that writes wait. `None` while none does.
    tell_at: Option<Instant>,
}

impl Health {
    pub(super) fn new(folder: PathBuf) -> Self {
        let [durable, committed, council] = Default::default();
        let (probe, look_at, tell_at) = (None, Instant::ORIGIN, None);
        Self { folder, probe, look_at, durable, committed, council, tell_at }
    }

    /// Which writes have waited for too long, and for what.
    fn stall(&self, now: Instant) -> Option<String> {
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
                "the council has ordered none of the requests that wait for {secs} s; see `quorate council status`"
            )
        };
        (self.durable.stalled(now).map(log))
            .or_else(|| self.probe.as_ref()?.trouble(now))
            .or_else(|| self.committed.stalled(now).map(group))
            .or_else(|| self.council.stalled(now).map(council))
    }
}

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// The probe of the data folder. From the first call on, the driver wants one when it is asked whether its node is ready.
    pub(crate) fn probe(&mut self) -> &mut DiskProbe {
        self.health.probe.get_or_insert_with(|| DiskProbe::new(self.health.folder.clone()))
    }

    /// Once a second: logs when writes begin and cease to wait.
    #[cold]
    pub(super) fn follow_health(&mut self, now: Instant, io: &mut impl Io) {
        self.health.look_at = now.after(LOOK);
        let line = match (self.stall(now), self.health.tell_at) {
            (Some(why), at) if at.is_none_or(|at| now >= at) => {
                self.health.tell_at = Some(now.after(AGAIN));
                Line::new(Level::Warn, format!("this node is not ready: {why}")).because("stalled")
            }
            (None, Some(_)) if self.core.replica().raft().leader().is_some() => {
                self.health.tell_at = None;
                Line::new(Level::Info, "no write waits any more")
            }
            _ => return,
        };
        io.log(&line.by(self.book.me().node));
    }

    /// Which writes have waited for too long, and for what.
    pub(super) fn stall(&mut self, now: Instant) -> Option<String> {
        let (raft, health) = (self.core.replica().raft(), &mut self.health);
        let (last, durable, commit) = (raft.log().last().index, raft.durable(), raft.commit());
        health.durable.note(now, durable.number(), durable < last);
        // A node without a leader says that instead.
        let has_leader = raft.leader().is_some();
        health.committed.note(now, commit.number(), has_leader && commit < last);
        let (ordered, waiting) = self.core.council_progress().unwrap_or_default();
        health.council.note(now, ordered.number(), waiting > 0);
        health.stall(now)
    }

    /// Whether the node can store, and whether what it has stored gets committed.
    pub(super) fn readiness(&mut self, now: Now) -> Readiness {
        let refusal = self.observer.refusal(now, self.core.replica(), &self.book);
        match self.stall(now.mono).or(refusal) {
            Some(why) => Readiness::NotReady(why),
            None => self.health.probe.as_mut().map(|it| it.check(now.mono)).unwrap_or_default(),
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
