//! Visits each folder that a crash may leave, once.

use super::crash::{Crash, Names};
use super::parts;
use super::recording::Recording;
use super::{Folder, fingerprint};
use crate::disk::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Up to which sizes the enumeration is exhaustive. Beyond them it takes random samples.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The number of unsynced writes of a file, of which every subset is visited, in every order if
    /// they overlap.
    pub writes: usize,
    /// The number of unsynced sectors of a file, of which every subset is visited.
    pub sectors: usize,
    /// The length of a write that is cut at every byte, and the growth of a file for which every
    /// length is visited.
    pub cut_bytes: usize,
    /// The number of unsynced changes of names, of which every subset is visited.
    pub names: usize,
    /// The number of folders at one point up to which all combinations of names and contents are
    /// visited.
    pub folders: usize,
    /// The number of random samples where one of these limits is exceeded, or where an exhaustive
    /// enumeration is impossible.
    pub samples: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { writes: 4, sectors: 8, cut_bytes: 512, names: 8, folders: 4096, samples: 24 }
    }
}

/// The number of visited folders, and how often the enumeration was exhaustive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// Distinct folders.
    pub distinct: u64,
    /// Distinct pairs of a folder and a promise; each was checked.
    pub checked: u64,
    /// Points of a recording at which all combinations of names and contents were visited.
    pub points_exhausted: u64,
    /// Points at which only a sample was visited.
    pub points_sampled: u64,
    /// Unsynced files of which all subsets and orders of writes were visited.
    pub writes_exhausted: u64,
    /// Unsynced files of which only a sample of the writes was visited.
    pub writes_sampled: u64,
    /// Unsynced files of which all subsets of sectors were visited.
    pub sectors_exhausted: u64,
    /// Unsynced files of which only a sample of the sectors was visited.
    pub sectors_sampled: u64,
    /// Points at which all subsets of the changes of names were visited.
    pub names_exhausted: u64,
    /// Points at which only a sample of the changes of names was visited.
    pub names_sampled: u64,
}

impl Count {
    fn fields(&mut self) -> [&mut u64; 10] {
        [
            &mut self.distinct,
            &mut self.checked,
            &mut self.points_exhausted,
            &mut self.points_sampled,
            &mut self.writes_exhausted,
            &mut self.writes_sampled,
            &mut self.sectors_exhausted,
            &mut self.sectors_sampled,
            &mut self.names_exhausted,
            &mut self.names_sampled,
        ]
    }

    /// The difference to an earlier count.
    #[must_use]
    pub fn since(mut self, mut before: Count) -> Count {
        for (now, before) in self.fields().into_iter().zip(before.fields()) {
            *now -= *before;
        }
        self
    }
}

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of = |exhausted, sampled| format!("{exhausted} of {}", exhausted + sampled);
        write!(
            f,
            "{} distinct, {} checked; exhausted: {} points, {} points' names, {} files' writes, {} \
             files' sectors",
            self.distinct,
            self.checked,
            of(self.points_exhausted, self.points_sampled),
            of(self.names_exhausted, self.names_sampled),
            of(self.writes_exhausted, self.writes_sampled),
            of(self.sectors_exhausted, self.sectors_sampled),
        )
    }
}

/// A folder that violates what was promised.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The point of the recording.
    pub point: usize,
    /// The last operation before it.
    pub after: String,
    /// What was promised at this point.
    pub promised: String,
    /// The error that the check returned.
    pub why: String,
    /// The folder.
    pub folder: Folder,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { point, after, promised, why, folder } = self;
        writeln!(f, "{why}\nat point {point}, after: {after}\npromised: {promised}\nthe folder:")?;
        for (name, content) in folder {
            let zeros = content.iter().rev().take_while(|byte| **byte == 0).count();
            writeln!(f, "  {name}: {} bytes, the last {zeros} zero", content.len())?;
        }
        Ok(())
    }
}

impl std::error::Error for Failure {}

/// Visits folders, and counts them.
#[derive(Debug)]
pub struct Enumerator {
    rng: Rng,
    count: Count,
    /// The hashes of all visited folders.
    visited: BTreeSet<u64>,
}

impl Enumerator {
    /// Creates an enumerator whose random samples depend on a seed.
    pub fn new(seed: u64) -> Self {
        Enumerator { rng: Rng::new(seed), count: Count::default(), visited: BTreeSet::new() }
    }

    /// The counts so far.
    pub fn count(&self) -> Count {
        self.count
    }

    /// Calls `check` with every folder that a crash may leave at point `from` or later, and with
    /// the last promise before that point. A folder is not checked twice with the same promise.
    ///
    /// # Errors
    /// The first folder for which `check` returns an error.
    pub fn visit<P: Clone + Hash + fmt::Debug>(
        &mut self,
        recording: &Recording<P>,
        from: usize,
        limits: &Limits,
        mut check: impl FnMut(&Folder, &P) -> Result<(), String>,
    ) -> Result<(), Box<Failure>> {
        let mut crash = Crash::new(&recording.start);
        let mut shown = BTreeSet::new();
        for point in 0..=recording.length() {
            let after = point.checked_sub(1).map(|last| &recording.operations[last]);
            after.into_iter().for_each(|operation| crash.after(operation));
            if point < from {
                continue;
            }
            let promised = recording.promised(point);
            let mut hasher = DefaultHasher::new();
            promised.hash(&mut hasher);
            let promise = hasher.finish();
            self.folders(&crash, limits, |enumerator, hash, folder| {
                if !shown.insert(hash ^ promise) {
                    return Ok(());
                }
                let new = enumerator.visited.insert(hash);
                enumerator.count.distinct += u64::from(new);
                enumerator.count.checked += 1;
                let folder = folder();
                check(&folder, promised).map_err(|why| {
                    let (after, promised) = (format!("{after:?}"), format!("{promised:?}"));
                    Box::new(Failure { point, after, promised, why, folder })
                })
            })?;
        }
        Ok(())
    }

    /// Builds the folders for one point.
    fn folders<E>(
        &mut self,
        crash: &Crash,
        limits: &Limits,
        mut show: impl FnMut(&mut Self, u64, &dyn Fn() -> Folder) -> Result<(), E>,
    ) -> Result<(), E> {
        let names = crash.names(limits, &mut self.rng, &mut self.count);
        let numbers: BTreeSet<u64> = names.iter().flat_map(|it| it.values().copied()).collect();
        let mut contents = BTreeMap::new();
        for number in numbers {
            let file = crash.file(number);
            let found = parts::contents(file, limits, &mut self.rng, &mut self.count);
            contents.insert(number, found);
        }
        // Two names may refer to the same file, which has one content.
        let files = |names: &Names| names.values().copied().collect::<BTreeSet<u64>>();
        let sizes = |names: &Names| -> Vec<usize> {
            files(names).iter().map(|number| contents[number].len()).collect()
        };
        let product = |names: &Names| sizes(names).into_iter().fold(1, usize::saturating_mul);
        let all = names.iter().map(product).fold(0, usize::saturating_add);
        let mut show = |enumerator: &mut Self, names: &Names, chosen: &[usize]| {
            let chosen: BTreeMap<u64, usize> =
                files(names).into_iter().zip(chosen.iter().copied()).collect();
            let files =
                names.iter().map(|(name, number)| (name, &contents[number][chosen[number]]));
            let hash = files.clone().fold(0, |hash, (name, (content, _))| {
                fingerprint(fingerprint(hash, name.as_bytes()), &content.to_le_bytes())
            });
            let folder = || files.clone().map(|(name, it)| (name.clone(), it.1.clone())).collect();
            show(enumerator, hash, &folder)
        };
        if all <= limits.folders {
            self.count.points_exhausted += 1;
            for names in &names {
                let sizes = sizes(names);
                each_choice(&sizes, |chosen| show(self, names, chosen))?;
            }
            return Ok(());
        }
        self.count.points_sampled += 1;
        // Every set of names, with each file at its least and its most content. Then random
        // samples.
        for names in &names {
            let corners: Vec<usize> = sizes(names).into_iter().map(|size| size.min(2)).collect();
            each_choice(&corners, |chosen| show(self, names, chosen))?;
        }
        for _ in 0..limits.folders {
            let names = &names[self.rng.below(names.len() as u64) as usize];
            let mut draw = |size| self.rng.below(size as u64) as usize;
            let chosen: Vec<usize> = sizes(names).into_iter().map(&mut draw).collect();
            show(self, names, &chosen)?;
        }
        Ok(())
    }
}

/// Calls `act` with every list of numbers that are below the given sizes.
fn each_choice<E>(
    sizes: &[usize],
    mut act: impl FnMut(&[usize]) -> Result<(), E>,
) -> Result<(), E> {
    let mut chosen = vec![0; sizes.len()];
    loop {
        act(&chosen)?;
        let Some(next) = (0..sizes.len()).find(|i| chosen[*i] + 1 < sizes[*i]) else {
            return Ok(());
        };
        chosen[..next].fill(0);
        chosen[next] += 1;
    }
}
