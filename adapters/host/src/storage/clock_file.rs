//! The file `clock`, by which a node notices that its wall clock was set while it was down.
//!
//! The wall clock less the computer's uptime is the *boot time*. Only a step of the wall clock and a reboot change it. A node whose state
//! measures time stores it, and compares it at each start and in each step.
//!
//! - A member of a Raft group counts the time since its last entry only if the boot time has not changed since.
//! - A member of a hybrid group must have the same time as the others. It holds the time back by the size of the step, as if it had seen
//!   it. After a reboot that size is unknown, and the member relies on the others (C23).

use super::platform::{Platform, read_file, replace_file};
use super::sealed;
use crate::disk::{self, Disk};
use quorate::hlc::Stamp;
use quorate::time::{Now, Span, Wall};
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
        Some(Reading { boot: self.id, boot_time, since: now.wall?.as_micros(), steps: 0 })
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
}

impl Reading {
    /// A later reading, with the step that lies between the two. Across a reboot no step is known.
    const fn followed_by(self, later: Self) -> Self {
        let step = if self.boot == later.boot { self.change_to(later) } else { 0 };
        Self { steps: self.steps.wrapping_add(step), ..later }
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
            let disk = platform.open(folder)?;
            let exists = disk.list()?.iter().any(|it| it == FILE);
            exists.then(|| read_file(&disk, FILE, LONGEST)).transpose()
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
}

impl HeldBack {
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

    /// Since when the wall clock was not set.
    pub(crate) fn steady_since(&self) -> Option<Wall> {
        self.present.map(|it| Wall::from_micros(it.1.since))
    }

    /// The sum of the steps until now, in microseconds.
    pub(crate) fn steps(&self, now: Now) -> Option<i64> {
        let (boot, last) = self.present?;
        Some(last.followed_by(boot.reading(now)?).steps)
    }

    /// How far a hybrid member that starts must hold the time back. Its log ends with the timestamp `last`.
    pub(crate) fn held_back(&self, now: Now, stored: HeldBack, last: Stamp) -> Span {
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
