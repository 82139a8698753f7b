//! What happens to the wall clocks.

use super::super::{Family, SandboxKeys, Setting, scaled};
use super::{Finding, Note, Schedule};
use crate::member::Mode;
use crate::rng::Rng;
use crate::time::Span;

/// What the wall clocks of one run mostly suffer from. With everything in each run, a date that stops the group would hide the rest.
#[derive(Clone, Copy)]
pub(super) struct Trouble {
    setting: Setting,
    /// How many of four new hosts have that setting.
    share: u64,
    /// For how many election timeouts the clients pause before a host boots. Its clock may then be wrong without being behind the log.
    lull: u64,
}

impl Trouble {
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let setting = Setting::wrong(rng);
        let share = rng.below(5);
        if setting != Setting::Absent && rng.below(3) == 0 {
            return Self { setting: Setting::Ahead(0), share, lull: scaled(rng, 8, 64) };
        }
        Self { setting, share, lull: 0 }
    }
}

impl<M: Mode<Keys: SandboxKeys>> Schedule<'_, M> {
    /// Gives some new hosts a wrong clock.
    pub(super) fn set_first_clock(&mut self, at: usize) -> Result<(), Finding> {
        if !self.has(Family::WallClocks) || self.group.rng.below(4) >= self.trouble.share {
            return Ok(());
        }
        let setting = self.wrong_setting();
        self.set_clock(at, setting)
    }

    /// Corrects all wall clocks or one, or makes one or all wrong. A wrong clock may come with a boot, and be corrected soon.
    pub(super) fn set_clocks(&mut self, at: usize, choice: u8) -> Result<(), Finding> {
        let mut all = 0..self.group.hosts.len();
        let wrong = self.wrong_setting();
        match choice {
            // A board gets no wall clock later.
            _ if wrong == Setting::Absent => self.set_clock(at, wrong),
            _ if self.trouble.lull > 0 => self.boot_with_an_old_date(at),
            ..48 => all.try_for_each(|at| self.correct_clock(at)),
            48..96 => self.correct_clock(at),
            96..112 => all.try_for_each(|at| self.set_clock(at, wrong)),
            112..176 => self.set_clock(at, wrong),
            176.. => self.boot_before_the_clock_is_set(at, wrong),
        }
    }

    /// Lets the clients pause, in a run that has lulls.
    pub(super) fn lull(&mut self) -> Result<Span, Finding> {
        let timeouts = if self.has(Family::WallClocks) { self.trouble.lull } else { 0 };
        let lull = self.conditions.timeout.times(timeouts);
        self.pass(lull).map(|()| lull)
    }

    /// A computer without a battery goes on from the date that it has stored last.
    fn boot_with_an_old_date(&mut self, at: usize) -> Result<(), Finding> {
        let lull = self.lull()?;
        let behind = self.group.rng.below(lull.as_micros()).cast_signed();
        self.boot_before_the_clock_is_set(at, Setting::Ahead(behind.saturating_neg()))
    }

    fn boot_before_the_clock_is_set(&mut self, at: usize, first: Setting) -> Result<(), Finding> {
        self.lose_power(at);
        self.set_clock(at, first)?;
        self.start(at)?;
        let millis = scaled(&mut self.group.rng, 100, 4_000);
        self.pass(self.millis(millis))?;
        self.correct_clock(at)
    }

    fn wrong_setting(&mut self) -> Setting {
        let rng = &mut self.group.rng;
        if rng.below(16) == 0 { Setting::wrong(rng) } else { self.trouble.setting }
    }

    pub(super) fn correct_clock(&mut self, at: usize) -> Result<(), Finding> {
        let setting = Setting::right(&mut self.group.rng);
        self.set_clock(at, setting)
    }

    fn set_clock(&mut self, at: usize, setting: Setting) -> Result<(), Finding> {
        if let Some(host) = self.group.hosts.get_mut(at) {
            host.clock.set(setting, self.group.now);
        }
        self.note(self.group.node_at(at), &Note::ClockSet(setting))
    }
}
