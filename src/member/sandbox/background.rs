//! The thread on which a host encodes large snapshots.

use super::{Sandbox, SandboxKeys};
use crate::member::{Config, Member, Mode, Snapshot};
use crate::rng::Rng;
use crate::time::{Instant, Span};
use alloc::vec::Vec;

/// By default a host leaves all snapshots to its member.
#[derive(Default)]
pub struct Encoder {
    /// The longest time of an encoding. With `None` the host calls no [`Member::freeze`].
    pub time: Option<Span>,
    /// So many of a hundred results are kept back until the encoder is [mended](Self::mend).
    pub stuck: u64,
    /// How many clones it has got.
    pub clones: u64,
    /// The jobs outlive a restart, so that a member is offered those of its earlier starts.
    jobs: Vec<Job>,
}

struct Job {
    ends: Option<Instant>,
    snapshot: Snapshot,
}

impl Encoder {
    pub(super) fn draw(rng: &mut Rng, timeout: Span) -> Self {
        let time = (rng.below(4) != 0).then(|| timeout.divided(1 << rng.below(6)));
        Self { time, stuck: if rng.below(4) == 0 { 20 } else { 0 }, ..Self::default() }
    }

    /// Ends all jobs that were stuck, and lets no further one get stuck.
    pub fn mend(&mut self) {
        self.stuck = 0;
        self.jobs.iter_mut().for_each(|it| _ = it.ends.get_or_insert(Instant::ORIGIN));
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.jobs.iter().filter_map(|it| it.ends).min()
    }

    /// Call this after each step.
    pub(super) fn freeze(&mut self, now: Instant, member: &mut Member<impl Mode>, rng: &mut Rng) {
        let Some(time) = self.time else { return };
        let Some(frozen) = member.freeze() else { return };
        let ends = now.after(Span::micros(rng.below(time.as_micros())));
        let is_stuck = rng.below(100) < self.stuck;
        self.clones = self.clones.saturating_add(1);
        self.jobs.push(Job { ends: (!is_stuck).then_some(ends), snapshot: frozen.encode() });
    }

    pub(super) fn give_back(&mut self, now: Instant, member: Option<&mut Member<impl Mode>>) {
        let ended = self.jobs.iter().position(|it| it.ends.is_some_and(|at| at <= now));
        if let (Some(job), Some(member)) = (ended.map(|at| self.jobs.remove(at)), member) {
            let _ = member.adopt(job.snapshot);
        }
    }
}

impl<M: Mode<Keys: SandboxKeys>> Sandbox<M> {
    /// The same configuration for members that treat every state as large. Their logs grow to four times their limit, with one entry for
    /// each 4 bytes of a snapshot, and they write snapshots in slices of 256 bytes.
    #[must_use]
    pub const fn scaled_down(mut config: Config) -> Config {
        config.is_scaled_down = true;
        config
    }
}
