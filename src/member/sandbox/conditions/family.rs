//! The faults that only some runs have, and the switches for those that make a run long.

use crate::rng::Rng;

/// Faults with a common remedy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Family {
    /// Members get the second release of their state machine one by one. It has a new command, and mends one that the first fails at.
    Releases,
    /// States, responses and merges outgrow a snapshot.
    Limits,
    /// A disk confirms no fsync any more, also in an idle group and for good.
    HungDisks,
    /// Each wall clock by itself is absent, drifts, or shows another date. It may stay wrong for good.
    WallClocks,
    /// Groups begin with one or two members, grow and shrink. Founders are erased, and newcomers die or have a wrong key.
    Changes,
    /// Links are narrow or long, and clients are distant.
    SlowLinks,
    /// A step, a signature and a write stop the processor.
    SlowProcessors,
}

impl Family {
    /// All families.
    pub const ALL: [Self; 7] = [
        Self::Releases,
        Self::Limits,
        Self::HungDisks,
        Self::WallClocks,
        Self::Changes,
        Self::SlowLinks,
        Self::SlowProcessors,
    ];

    /// Those that a run draws only if their switch is on.
    pub const SWITCHED: [Self; 2] = [Self::SlowLinks, Self::SlowProcessors];

    /// Its name in reports, and that of its switch.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Releases => "releases",
            Self::Limits => "limits",
            Self::HungDisks => "hung-disks",
            Self::WallClocks => "wall-clocks",
            Self::Changes => "changes",
            Self::SlowLinks => "slow-links",
            Self::SlowProcessors => "slow-processors",
        }
    }
}

/// A set of families.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Families(u8);

impl Families {
    /// No family.
    pub const NONE: Self = Self(0);

    /// These and one more.
    #[must_use]
    pub const fn with(self, family: Family) -> Self {
        Self(self.0 | 1 << family as u8)
    }

    /// Whether the set has this family.
    #[must_use]
    pub const fn has(self, family: Family) -> bool {
        self.with(family).0 == self.0
    }

    /// The families of the set.
    pub fn iter(self) -> impl Iterator<Item = Family> {
        Family::ALL.into_iter().filter(move |it| self.has(*it))
    }

    /// The families whose names this text lists between commas. `all` stands for those that need a switch.
    #[must_use]
    pub fn named(names: &str) -> Option<Self> {
        names.split(',').try_fold(Self::NONE, |set, name| {
            let is_called = |it: &str| it.eq_ignore_ascii_case(name.trim());
            if is_called("all") {
                return Some(Family::SWITCHED.into_iter().fold(set, Self::with));
            }
            Family::ALL.into_iter().find(|it| is_called(it.name())).map(|it| set.with(it))
        })
    }

    /// The families of one seed: certainly one of these. A third of the seeds have each other one of these, and each that needs no switch.
    /// With all of them at once, few commands would be answered.
    #[must_use]
    pub fn of_seed(self, seed: u64) -> Self {
        let rng = &mut Rng::new(!seed);
        let place = rng.below(self.iter().count() as u64);
        let certain = self.iter().nth(place.try_into().unwrap_or(0));
        let is_on = |it: &Family| self.has(*it) || !Family::SWITCHED.contains(it);
        let drawn = Family::ALL.into_iter().filter(is_on);
        drawn.filter(|_| rng.below(3) == 0).chain(certain).fold(Self::NONE, Self::with)
    }
}

/// The names between commas, as [`named`](Families::named) reads them.
impl core::fmt::Display for Families {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        for (nth, family) in self.iter().enumerate() {
            write!(f, "{}{}", if nth == 0 { "" } else { "," }, family.name())?;
        }
        Ok(())
    }
}
