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
        Some(Reading { boot: self.id, boot_time, since: now.wall?.as_micros() })
    }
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
}

impl Reading {
    /// By how many microseconds the boot time has risen, if it has changed.
    fn change_to(self, later: Self) -> Option<i64> {
        let by = later.boot_time.wrapping_sub(self.boot_time).cast_signed();
        (by.unsigned_abs() >= LEAST_STEP.as_micros()).then_some(by)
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

/// Notices the steps of a node's wall clock. The default notices none.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClockWatch {
    present: Option<(Boot, Reading)>,
    is_stored: bool,
    /// The step while the node was down, in microseconds. Zero after a reboot.
    missed: i64,
}

impl ClockWatch {
    /// Compares the clocks with the file in this folder. It changes no file.
    pub(crate) fn open(
        platform: &impl Platform,
        folder: &Path,
        boot: Option<Boot>,
        now: Now,
    ) -> Self {
        let Some((boot, mut reading)) = boot.and_then(|it| Some((it, it.reading(now)?))) else {
            return Self::default();
        };
        let (mut is_stored, mut missed) = (false, 0);
        match Reading::read(platform, folder).map(|it| (it, it.change_to(reading))) {
            // The folder is new, restored, or of a program that has trusted its wall clock.
            None => reading.since = 0,
            Some((stored, None)) => (reading, is_stored) = (stored, true),
            Some((stored, Some(by))) if stored.boot == boot.id => missed = by,
            Some(_) => {}
        }
        Self { present: Some((boot, reading)), is_stored, missed }
    }

    /// Since when the wall clock was not set.
    pub(crate) fn steady_since(&self) -> Wall {
        Wall::from_micros(self.present.map_or(0, |it| it.1.since))
    }

    /// How far a time is behind the wall clock that was so far behind it when the node stopped.
    pub(crate) const fn held_back(&self, stored: Span) -> Span {
        Span::micros(stored.as_micros().saturating_add_signed(self.missed))
    }

    /// What the file must hold from now on, if that has changed.
    #[inline]
    pub(crate) fn follow(&mut self, now: Now) -> Option<Reading> {
        let (boot, last) = self.present.as_mut()?;
        if let Some(next) = boot.reading(now).filter(|it| last.change_to(*it).is_some()) {
            (*last, self.is_stored) = (next, false);
        }
        (!std::mem::replace(&mut self.is_stored, true)).then_some(*last)
    }
}
