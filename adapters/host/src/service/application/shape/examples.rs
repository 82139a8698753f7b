//! Real values of the types for which the tracer can make none.
//!
//! serde reaches an element of a tuple only with a value of each earlier one, and no guess finds one of a private format. But such a tuple
//! can be misread only once a value of it was stored. So a node whose shapes have a gap takes examples from the values that it applies and
//! stores, traces its types again, and keeps the examples that have helped. The next program begins with those.

use crate::service::outline::{self, Name, Owner, Sight, Watcher};
use crate::sorted::{SortedMap, SortedSet};
use serde::Serialize;
use std::any::type_name;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The most bytes of an example, and from how many sources a node takes one.
const LONGEST: usize = 4 << 10;
const SOURCES: usize = 1 << 12;
/// How many sources a [`Collector`] remembers.
const KNOWN: usize = 61;

/// Encodings that the tracer tries for a part at which all its guesses fail.
#[derive(Default)]
pub(crate) struct Examples {
    pub(super) offered: Vec<Vec<u8>>,
    pub(super) used: SortedSet<Vec<u8>>,
}

impl Examples {
    pub(super) fn new(offered: Vec<Vec<u8>>) -> Self {
        Self { offered, used: SortedSet::new() }
    }

    /// The parts of one value.
    pub(super) fn of(value: &impl Serialize) -> Self {
        let sightings = Sightings::default();
        sightings.take_from(value);
        Self::new(sightings.all())
    }
}

/// Fields that take the same values. All fields of a struct that have `serialize_with` have types of one name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Source {
    kind: Name,
    of: Owner,
    nth: usize,
}

/// The first value of each field that the states of a node have met, on whatever thread.
#[derive(Default)]
pub(crate) struct Sightings {
    is_wanted: AtomicBool,
    has_news: AtomicBool,
    found: Mutex<SortedMap<Source, Vec<u8>>>,
}

impl Sightings {
    /// Takes examples from a value, if the shapes of the node have a gap.
    #[inline]
    pub(crate) fn note(&self, value: &impl Serialize) {
        if self.is_wanted.load(Ordering::Relaxed) {
            self.take_from(value);
        }
    }

    /// The same for a command and its response.
    #[inline]
    pub(crate) fn note_applied(&self, command: &impl Serialize, response: &impl Serialize) {
        self.note(&(command, response));
    }

    #[cold]
    #[inline(never)]
    fn take_from(&self, value: &impl Serialize) {
        // The parts before one that cannot be encoded are examples too.
        let _ = outline::show(value, &mut Collector { sightings: self, known: [None; KNOWN] }, ());
    }

    fn found(&self) -> MutexGuard<'_, SortedMap<Source, Vec<u8>>> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lacks(&self, source: Source) -> bool {
        let found = self.found();
        found.len() < SOURCES && !found.contains_key(&source)
    }

    fn add(&self, source: Source, bytes: &[u8]) {
        self.found().insert(source, bytes.to_vec());
        self.has_news.store(true, Ordering::Release);
    }

    pub(super) fn want(&self, is_wanted: bool) {
        self.is_wanted.store(is_wanted, Ordering::Relaxed);
    }

    /// Whether an example was added since the last call.
    pub(super) fn take_news(&self) -> bool {
        self.has_news.swap(false, Ordering::Acquire)
    }

    /// The shortest first.
    pub(super) fn all(&self) -> Vec<Vec<u8>> {
        let different = SortedSet::from_iter(self.found().values().cloned());
        let mut all = Vec::from_iter(different);
        all.sort_by_key(Vec::len);
        all
    }
}

/// Takes the examples of one value.
struct Collector<'a> {
    sightings: &'a Sightings,
    /// Some sources that need no example. A large state has the same few again and again, and this spares the lock.
    known: [Option<Source>; KNOWN],
}

impl Watcher for Collector<'_> {
    type Place = ();

    fn see(&mut self, (): (), _: Sight) {}

    fn meet<T: Serialize + ?Sized>(&mut self, of: Owner, nth: usize, field: &T) {
        // In a tuple or an array, the type says all.
        let nth = if of.name.is_empty() { 0 } else { nth };
        let source = Source { kind: type_name::<T>(), of, nth };
        let place = (source.kind.len() + 7 * of.name.len() + 13 * nth) % KNOWN;
        if self.known[place] == Some(source) {
            return;
        }
        if self.sightings.lacks(source) {
            let mut room = vec![0; LONGEST];
            let Ok(bytes) = postcard::to_slice(field, &mut room) else { return };
            self.sightings.add(source, bytes);
        }
        self.known[place] = Some(source);
    }
}
