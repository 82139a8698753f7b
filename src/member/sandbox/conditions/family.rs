//! The switches for faults that the protocols do not survive yet.

use crate::rng::Rng;

/// Faults with a common remedy. A run draws them only if their switch is on.
///
/// The change that mends a family moves it into [`Families::USUAL`], or deletes it where every run should have its faults.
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

    /// The name of its switch.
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
    /// Those that need no switch.
    pub const USUAL: Self = Self::NONE;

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

    /// The usual families, and those whose names this text lists between commas. `all` stands for every name.
    #[must_use]
    pub fn named(names: &str) -> Option<Self> {
        names.split(',').try_fold(Self::USUAL, |set, name| {
            let is_meant = |it: &Family| {
                ["all", it.name()].iter().any(|it| it.eq_ignore_ascii_case(name.trim()))
            };
            let mut meant = Family::ALL.into_iter().filter(is_meant).peekable();
            meant.peek()?;
            Some(meant.fold(set, Self::with))
        })
    }

    /// Those of one run: any one, and each other one in a third of the runs. With all of them at once, few commands would be answered.
    #[must_use]
    pub fn some(self, rng: &mut Rng) -> Self {
        if self == Self::NONE {
            return self;
        }
        let certain = rng.below(self.iter().count() as u64);
        let drawn = self.iter().zip(0..).filter(|(_, nth)| *nth == certain || rng.below(3) == 0);
        drawn.map(|(family, _)| family).fold(Self::NONE, Self::with)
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
