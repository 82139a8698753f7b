//! Finds out whether the rest of a value refers to the order of its iterators over hash collections.
//!
//! A `Serialize` may write the keys of a map from an iterator, and its values as a `Vec`. Only the `Deserialize` knows that their items
//! belong together by their places. So a trial leaves out the items of some iterators, and decodes that. If nothing refers to them, the
//! result encodes to the same bytes, in whatever order. Otherwise it has lost the values too, or the decoding fails.
//!
//! Decoding the sorted bytes would not show this: the result has a random order of its own, in which wrong pairs can look right.

use super::{Name, Part, Plan};
use crate::service::codec::decode_whole;
use crate::service::vitals::guarded;
use crate::sorted::{SortedMap, SortedSet};
use postcard::ser_flavors::Size;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::RefCell;

/// Iterators that may be columns of one collection, and that nothing but their places tells apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Alike {
    iterator: Name,
    length: usize,
}

/// The iterators that one trial empties. Columns must be in different batches, because nothing is amiss if all of them are empty.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Batch {
    iterator: Name,
    third: u32,
}

/// One encoding of a value.
#[derive(Default)]
pub(super) struct Trial {
    emptied: Option<Batch>,
    /// How many iterators it has met, and their batches.
    counts: RefCell<SortedMap<Alike, u64>>,
    batches: RefCell<SortedSet<Batch>>,
}

/// A sequence of 0, 1 and 2 in which no run follows itself (Thue). So two columns differ in it, and so do the keys of several maps and
/// their values.
const fn third_of(nth: u64) -> u32 {
    1 + (nth + 1).count_ones() % 2 - nth.count_ones() % 2
}

impl Trial {
    /// Whether the next iterator loses its items.
    pub(super) fn empties(&self, iterator: Name, length: usize) -> bool {
        if length < 2 {
            return false;
        }
        let mut counts = self.counts.borrow_mut();
        let count = counts.entry(Alike { iterator, length }).or_default();
        let batch = Batch { iterator, third: third_of(*count) };
        *count += 1;
        self.batches.borrow_mut().insert(batch);
        self.emptied == Some(batch)
    }
}

/// Whether the value decodes as itself when its iterators are sorted.
#[inline]
pub(super) fn may_sort<T: Serialize + DeserializeOwned>(value: &T) -> bool {
    let survey = Trial::default();
    // The encoding itself fails at the same part.
    let _: postcard::Result<usize> =
        postcard::serialize_with_flavor(&Part(value, Plan::Try(&survey)), Size::default());
    survey.batches.into_inner().is_empty() || passes_all(value)
}

#[cold]
fn passes_all<T: Serialize + DeserializeOwned>(value: &T) -> bool {
    // The name of a closure may contain that of the serializer, so this survey uses the one of the trials.
    let survey = Trial::default();
    let _ = postcard::to_stdvec(&Part(value, Plan::Try(&survey)));
    let batches = survey.batches.into_inner();
    let passes = |batch: &Batch| {
        let trial = Trial { emptied: Some(*batch), ..Trial::default() };
        comes_back(value, Plan::Try(&trial)) && trial.batches.borrow().contains(batch)
    };
    // An item may also refer to the one before it.
    batches.iter().all(passes) && comes_back(value, Plan::SortAll)
}

/// Whether what is decoded from the bytes of this plan has the same bytes, in any order.
fn comes_back<T: Serialize + DeserializeOwned>(value: &T, plan: Plan<'_>) -> bool {
    let compared = || {
        let written = postcard::to_stdvec(&Part(value, plan)).ok()?;
        let decoded = decode_whole::<T>(&written).ok()?;
        let again = postcard::to_stdvec(&Part(&decoded, Plan::Try(&Trial::default()))).ok()?;
        Some(counted(&written) == counted(&again))
    };
    // A `Deserialize` may panic at columns of different lengths.
    guarded(compared) == Ok(Some(true))
}

/// How often each byte occurs.
fn counted(bytes: &[u8]) -> [usize; 256] {
    let mut counts = [0; 256];
    for byte in bytes {
        counts[usize::from(*byte)] += 1;
    }
    counts
}
