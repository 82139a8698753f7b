//! The file `clock`, by which a hybrid node notices that its wall clock was set while it was down. Only groups below rules 8 need it.
//!
//! The wall clock less the computer's uptime is the *boot time*. Only a step of the wall clock and a reboot change it. A hybrid node whose
//! state measures time stores it, and compares it at each start and in each step. Each member below rules 8 also stores a [`HeldBack`].
//!
//! - Below rules 7 nobody may be able to tell a member the time. So it begins with its wall clock, less what it has stored, and less the steps since.
//! - One can go back to version 0.1.2 while the group has rules 7. That version begins in the same way, and asks others only after a reboot.
//!
//! Nodes of Raft groups and their clusters have no use for the file. Their timestamps are marked, and version 0.1.2 goes on from a marked
//! timestamp without its wall clock. A file that it has left shows it each step since.

use super::platform::{Platform, read_if_present, replace_file};
use super::sealed;
use crate::disk::{self, Disk};
use quorate::StateMachine;
use quorate::group::{Command, Group, HashFunction};
use quorate::hlc::Stamp;
use quorate::time::{Now, Span};
use serde::{Deserialize, Serialize};
use std::path::Path;

const FILE: &str = "clock";
const TEMPORARY: &str = "clock.tmp";
/// The most bytes that are read of the file. A whole one is shorter.
const LONGEST: u64 = 64;
/// A smaller change of the boot time is no step, because a thread may pause between reading its two clocks.
const LEAST_STEP: Span = Span::millis(100);

/// The present boot of the computer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Boot {
    id: u64,
    /// The uptime less the runtime's monotonic time, in microseconds. It wraps if it is negative.
    lead: u64,
}

impl Boot {
    pub(crate) fn of(platform: &impl Platform, now: Now) -> Option<Self> {
        let (id, time) = platform.boot()?;
        Some(Self { id, lead: offset(now)?.wrapping_sub(time.as_micros()) })
    }

    fn reading(self, now: Now) -> Option<Reading> {
        let boot_time = offset(now)?.wrapping_sub(self.lead);
        Some(Reading {
            boot: self.id,
            boot_time,
            since: now.wall?.as_micros(),
            steps: 0,
            reboot: 0,
        })
    }
}

const fn is_step(micros: i64) -> bool {
    micros.unsigned_abs() >= LEAST_STEP.as_micros()
}

fn offset(now: Now) -> Option<u64> {
    Some(now.wall?.as_micros().wrapping_sub(now.mono.as_micros()))
}

/// What the file holds. The times are microseconds of the wall clock.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Reading {
    boot: u64,
    boot_time: u64,
    /// Since when the boot time is the same.
    since: u64,
    /// The sum of all steps that this data folder has met.
    steps: i64,
    /// When it has last met a reboot, or zero.
    reboot: u64,
}

impl Reading {
    /// A later reading, with the step that lies between the two. Across a reboot no step is known.
    const fn followed_by(self, later: Self) -> Self {
        if self.boot == later.boot {
            Self {
                steps: self.steps.wrapping_add(self.change_to(later)),
                reboot: self.reboot,
                ..later
            }
        } else {
            Self { steps: self.steps, reboot: later.since, ..later }
        }
    }

    const fn change_to(self, later: Self) -> i64 {
        later.boot_time.wrapping_sub(self.boot_time).cast_signed()
    }

    pub(crate) fn write(self, disk: &impl Disk) -> Result<(), disk::Error> {
        replace_file(disk, (FILE, TEMPORARY), &sealed::encode(&self))
    }

    /// `None` if there is no such file. One that cannot be read is taken for that of another boot.
    fn read(platform: &impl Platform, folder: &Path) -> Option<Self> {
        let read = || -> Result<_, disk::Error> {
            if !platform.has(folder)? {
                return Ok(None);
            }
            read_if_present(&platform.open(folder)?, FILE, LONGEST)
        };
        Some(read().transpose()?.ok().and_then(|it| sealed::decode(&it)).unwrap_or_default())
    }
}

/// How far the time of a hybrid member was behind its wall clock, and the sum of that clock's steps until then. One record has both, so
/// each step counts once, whenever the node crashes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HeldBack {
    pub(crate) by: Span,
    pub(crate) steps: i64,
    /// The last reboot after which the member has known the time, or [`IN_DOUBT`]. It is zero below rules 7.
    pub(crate) known_after: u64,
}

/// No reboot has this time.
const IN_DOUBT: u64 = u64::MAX;

impl HeldBack {
    /// The value of the record in a node's own folder. Earlier releases read only the short form.
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let long = (self.known_after > 0).then_some(self.known_after);
        [self.by.as_micros()].into_iter().chain(long).flat_map(u64::to_le_bytes).collect()
    }

    pub(crate) fn from_bytes(steps: i64, bytes: &[u8]) -> Option<Self> {
        let (by, rest) = bytes.split_first_chunk()?;
        let known_after =
            if rest.is_empty() { 0 } else { u64::from_le_bytes(rest.try_into().ok()?) };
        Some(Self { by: Span::micros(u64::from_le_bytes(*by)), steps, known_after })
    }

    /// Whether the clock was set between the two.
    pub(crate) const fn has_step_to(self, later: Self) -> bool {
        is_step(later.steps.wrapping_sub(self.steps))
    }
}

/// Notices the steps of a node's wall clock. The default notices none. A copy stays valid while the process runs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClockWatch {
    present: Option<(Boot, Reading)>,
    is_stored: bool,
}

impl ClockWatch {
    /// Compares the clocks with the file in this folder. It changes no file.
    pub(crate) fn open(
        platform: &impl Platform,
        folder: &Path,
        boot: Option<Boot>,
        now: Now,
    ) -> Self {
        let Some((boot, new)) = boot.and_then(|it| Some((it, it.reading(now)?))) else {
            return Self::default();
        };
        let (reading, is_stored) = match Reading::read(platform, folder) {
            // The folder is new, restored, or of a program that has trusted its wall clock.
            None => (Reading { since: 0, ..new }, false),
            Some(old) if is_step(old.change_to(new)) => (old.followed_by(new), false),
            Some(old) => (Reading { boot: boot.id, ..old }, old.boot == boot.id),
        };
        Self { present: Some((boot, reading)), is_stored }
    }

    /// The sum of the steps until now, in microseconds.
    pub(crate) fn steps(&self, now: Now) -> Option<i64> {
        let (boot, last) = self.present?;
        Some(last.followed_by(boot.reading(now)?).steps)
    }

    /// What a hybrid member stores as [`HeldBack::known_after`].
    pub(crate) fn known_after(&self, is_in_doubt: bool) -> u64 {
        if is_in_doubt { IN_DOUBT } else { self.present.map_or(0, |it| it.1.reboot) }
    }

    /// Gives a hybrid member that starts the time that it needs below rules 7.
    pub(crate) fn start<S: StateMachine<Command: Command>, H: HashFunction>(
        &self,
        now: Now,
        stored: HeldBack,
        group: Group<S, H>,
        has_steady_clock: bool,
    ) -> Group<S, H> {
        let group = group.asking_for_time();
        if has_steady_clock {
            return group.with_steady_clock();
        }
        let last = group.replica().clock().last();
        group.with_time_held_back(now, self.held_back(now, stored, last))
    }

    /// How far such a member must hold the time back. Its log ends with the timestamp `last`.
    fn held_back(&self, now: Now, stored: HeldBack, last: Stamp) -> Span {
        let missed = self.steps(now).map(|it| it.wrapping_sub(stored.steps));
        // A member without a log has no time yet.
        let missed = missed.filter(|it| is_step(*it) && last > Stamp::ZERO);
        missed.zip(now.wall).map_or(stored.by, |(missed, wall)| {
            let by = Span::micros(stored.by.as_micros().saturating_add_signed(missed));
            by.min(Stamp::at_millis(wall.as_millis()).since(last))
        })
    }

    /// What the file must hold from now on, if that has changed.
    #[inline]
    pub(crate) fn follow(&mut self, now: Now) -> Option<Reading> {
        let (boot, last) = self.present.as_mut()?;
        if let Some(next) = boot.reading(now).filter(|it| is_step(last.change_to(*it))) {
            (*last, self.is_stored) = (last.followed_by(next), false);
        }
        (!std::mem::replace(&mut self.is_stored, true)).then_some(*last)
    }
}
