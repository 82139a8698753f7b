//! The document: values that merge, and how they are read.

use super::dot::Key;
use super::history::History;
use super::stage::Stage;
use super::{Actor, Dot, Progress, Restraint, Value, VersionVector};
use crate::bounded::{List, Tree, apart};
use crate::codec::{Codec, Count, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::limits::{DOCUMENT, HELD, LARGEST_DOCUMENT};
use crate::rng::Rng;
use crate::rules::RulesNumber;
use crate::state_machine::Position;

/// Values that merge, each at a place of type `K`. Registers hold data of type `T`.
///
/// The default has [rules](crate::rules) 1, so that old logs replay as they did. Begin a new one [`with_rules`](Self::with_rules).
#[derive(PartialEq, Eq, Hash, Debug)]
pub struct Document<K, T> {
    /// The values, by place and then by dot.
    pub(super) values: Tree<(K, Dot), Value<T>, HELD>,
    /// The place of each value.
    pub(super) places: Tree<Key, K, HELD>,
    pub(super) history: History,
    pub(super) seen: VersionVector,
    /// Before rules 3: how far the last whole document was received. In a member's copy also its [note](super::note).
    pub(super) received: Option<Progress>,
    /// The parts of a transfer that has not ended. No reader sees them.
    pub(super) stage: Option<Stage<K, T>>,
    /// The timestamp of the newest change.
    pub(super) newest: Stamp,
    /// The newest change of the former group, if this one was recovered or restored.
    pub(super) begun: Stamp,
    /// The sum of the digests of all values.
    digest: u64,
    /// The length of their encodings, and the length from which on no change may add to it.
    pub(super) bytes: usize,
    limit: usize,
    /// Those that are a [`Value::Reset`], by the actor of their share, and their length.
    pub(super) resets: Tree<(Actor, Dot), (), HELD>,
    pub(super) reset_bytes: usize,
    /// Whether it has rules 3.
    pub(super) is_new: bool,
    /// Only while a member applies a command to its copy.
    pub(super) restraint: Restraint,
}

impl<K: Clone, T: Clone> Clone for Document<K, T> {
    /// The optimiser writes each field straight to its place only if this function has no branch. A derived one takes 10 KB of a board's stack.
    fn clone(&self) -> Self {
        Self {
            values: self.values.clone(),
            places: self.places.clone(),
            history: apart(|| self.history.clone()),
            seen: self.seen.clone(),
            stage: apart(|| self.stage.clone()),
            resets: self.resets.clone(),
            ..*self
        }
    }
}

impl<K: Ord, T> Document<K, T> {
    /// How many values another replica has not seen.
    pub(crate) fn unseen_by(&self, other: &VersionVector) -> usize {
        self.values.iter().filter(|it| !other.has(it.0.1)).count()
    }

    /// An empty document. A new one begins with [`RulesNumber::NEWEST`]. In a log it is always replayed with the number that it began
    /// with.
    #[must_use]
    #[cfg_attr(not(feature = "alloc"), inline(always))]
    pub const fn with_rules(rules: RulesNumber) -> Self {
        Self {
            values: Tree::new(),
            places: Tree::new(),
            history: History::new(),
            seen: VersionVector::new(),
            received: None,
            stage: None,
            newest: Stamp::ZERO,
            begun: Stamp::ZERO,
            digest: 0,
            bytes: 0,
            limit: DOCUMENT / 2,
            resets: Tree::new(),
            reset_bytes: 0,
            is_new: rules.number() >= RulesNumber::THIRD.number(),
            restraint: Restraint::None,
        }
    }

    /// An empty document, with rules 1.
    #[deprecated(
        note = "begins with rules 1, so that old logs replay as they did; use `with_rules`"
    )]
    #[doc(hidden)]
    #[must_use]
    pub const fn new() -> Self {
        Self::with_rules(RulesNumber::FIRST)
    }

    /// Applies later changes by these rules, if they are newer. A state machine calls it when its own number rises.
    pub fn raise_rules(&mut self, to: RulesNumber) {
        if !self.is_new && to >= RulesNumber::THIRD {
            self.is_new = true;
            if !self.history.is_copy {
                // The records are part of the state from now on, and a replica that was restored has none.
                self.history.forget(&self.seen);
            }
        }
    }

    /// A state machine calls it when its [group begins anew](crate::StateMachine::group_begins). The log then begins new shares of its
    /// counters, because a node of the former group may still hand in the deletion of a later state of the old ones.
    pub const fn group_begins(&mut self) {
        if self.is_new {
            self.begun = self.newest;
        }
    }

    /// The number of values.
    #[must_use]
    pub fn len(&self) -> usize {
        self.values.len().saturating_sub(self.resets.len())
    }

    /// Whether there are no values.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// How many bytes the values take, each with its place and 16 bytes for its dot. What deleted counters leave does not count.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes.saturating_sub(self.reset_bytes)
    }

    /// From how many [`bytes`](Self::bytes) on it refuses changes that make it larger. Changes that other replicas have made are joined
    /// beyond it, because they were acknowledged.
    #[must_use]
    pub const fn limit(&self) -> usize {
        self.limit
    }

    /// Sets the [`limit`](Self::limit). Returns false and changes nothing above [`LARGEST_DOCUMENT`], or before rules 3.
    pub const fn set_limit(&mut self, bytes: usize) -> bool {
        let is_possible = self.is_new && bytes <= LARGEST_DOCUMENT;
        if is_possible {
            self.limit = bytes;
        }
        is_possible
    }

    /// Sets how many removals it remembers: at least one, and at most [`VALUES`](crate::limits::VALUES), which is the default. A
    /// replica that lacks an older one gets the whole document. All replicas of a log must have the same number.
    pub fn set_history(&mut self, records: usize) {
        self.history.set_most(records);
    }

    /// Makes this a member's copy of the log's document.
    pub(crate) const fn copy_of(&mut self, log: &Self) {
        self.history.is_copy = true;
        if log.is_new {
            (self.is_new, self.limit) = (true, log.limit);
        }
    }

    pub(crate) const fn has_third_rules(&self) -> bool {
        self.is_new
    }

    /// The changes that this document contains.
    #[must_use]
    pub const fn seen(&self) -> &VersionVector {
        &self.seen
    }

    /// A digest of the values. Documents that contain the same changes have the same digest. A liar can find others with
    /// the same.
    #[must_use]
    pub const fn digest(&self) -> u64 {
        self.digest
    }

    /// The dot for an actor's next change. `now` is the actor's time; the dot is higher if the document contains later
    /// changes.
    #[must_use]
    pub fn next(&self, actor: Actor, now: Stamp) -> Dot {
        let now = now.min(Dot::LATEST_TIME);
        Dot { stamp: now.max(self.newest.plus(1)).min(Dot::LATEST), actor }
    }

    /// The dot for the change that a command makes, from the position that the state machine applies it at.
    #[must_use]
    pub fn dot_at(&self, at: Position) -> Dot {
        self.next(Actor::of(at), at.stamp)
    }

    /// The dots and places of the values after this one, actor by actor.
    pub(super) fn written_after(&self, (actor, stamp): Key) -> impl Iterator<Item = (Dot, &K)> {
        self.places.iter_from(&(actor, stamp.plus(1))).map(|(key, place)| (Dot::of(*key), place))
    }
}

impl<K: Ord + Clone, T> Document<K, T> {
    /// The values at places from `first` on, with their dots.
    pub(super) fn from<'a>(
        &'a self,
        first: &K,
    ) -> impl Iterator<Item = (&'a K, Dot, &'a Value<T>)> + use<'a, K, T> {
        let from = (first.clone(), Dot::FIRST);
        self.values.iter_from(&from).map(|((place, dot), value)| (place, *dot, value))
    }

    pub(super) fn at<'a, 'p>(
        &'a self,
        place: &'p K,
    ) -> impl Iterator<Item = (Dot, &'a Value<T>)> + use<'a, 'p, K, T> {
        self.from(place).take_while(move |it| it.0 == place).map(|(_, dot, value)| (dot, value))
    }

    /// The places from `first` on that have a value, in order, each once for every value.
    pub fn places<'a>(
        &'a self,
        first: &K,
    ) -> impl Iterator<Item = (&'a K, &'a Value<T>)> + use<'a, K, T> {
        self.from(first).filter(|it| !it.2.is_reset()).map(|(place, _, value)| (place, value))
    }

    /// The newest data in a register.
    #[must_use]
    pub fn latest(&self, place: &K) -> Option<&T> {
        self.at(place).filter_map(dated).max_by_key(|it| it.0).map(|it| it.1)
    }

    /// All data in a register: several if replicas have written without knowing of each other. Oldest first.
    pub fn all<'a>(&'a self, place: &K) -> impl Iterator<Item = &'a T> + use<'a, K, T> {
        let mut all = List::<_, HELD>::new();
        for data in self.at(place).filter_map(dated) {
            let _ = all.push(data); // The document has no more values.
        }
        all.order_by(|it| it.0);
        (0..all.len()).filter_map(move |nth| all.get(nth).map(|it| it.1))
    }

    /// Whether the place is an element of a set, or a flag that is set.
    #[must_use]
    pub fn contains(&self, place: &K) -> bool {
        self.at(place).any(|(_, value)| matches!(value, Value::Mark))
    }

    /// The value with this dot.
    pub(super) fn value(&self, dot: Dot, place: &K) -> Option<&Value<T>> {
        self.values.get(&(place.clone(), dot))
    }
}

/// Data in a register, after when they were written.
fn dated<T>((dot, value): (Dot, &Value<T>)) -> Option<((Stamp, Dot), &T)> {
    let at = if let Value::Dated { at, .. } = value { *at } else { dot.stamp };
    Some(((at, dot), value.data()?))
}

impl<K: Codec + Ord + Clone, T: Codec> Document<K, T> {
    /// Adds a value. The caller has checked that there is room.
    pub(super) fn put(&mut self, dot: Dot, place: K, value: Value<T>) {
        self.digest = self.digest.wrapping_add(digest_of(dot, &place, &value));
        let bytes = length(&place, &value);
        self.bytes = self.bytes.saturating_add(bytes);
        if let Value::Reset { of, .. } = value {
            let _ = self.resets.insert((of.actor, dot), ());
            self.reset_bytes = self.reset_bytes.saturating_add(bytes);
        }
        self.newest = self.newest.max(dot.stamp);
        let _ = self.values.insert((place.clone(), dot), value);
        let _ = self.places.insert(dot.key(), place);
    }

    pub(super) fn drop_value(&mut self, dot: Dot) {
        let Some(place) = self.places.remove(&dot.key()) else { return };
        let key = (place, dot);
        if let Some(value) = self.values.remove(&key) {
            self.digest = self.digest.wrapping_sub(digest_of(dot, &key.0, &value));
            let bytes = length(&key.0, &value);
            self.bytes = self.bytes.saturating_sub(bytes);
            if let Value::Reset { of, .. } = value {
                self.resets.remove(&(of.actor, dot));
                self.reset_bytes = self.reset_bytes.saturating_sub(bytes);
            }
        }
    }
}

impl<K: Ord, T> Default for Document<K, T> {
    #[cfg_attr(not(feature = "alloc"), inline(always))]
    fn default() -> Self {
        Self::with_rules(RulesNumber::FIRST)
    }
}

/// The length of the encoding of a value with its place and its dot.
pub(super) fn length<K: Codec, T: Codec>(place: &K, value: &Value<T>) -> usize {
    size_of::<Dot>().saturating_add(Count::of(place)).saturating_add(Count::of(value))
}

fn digest_of<K: Codec, T: Codec>(dot: Dot, place: &K, value: &Value<T>) -> u64 {
    digest(|to| {
        dot.encode(to)?;
        place.encode(to)?;
        value.encode(to)
    })
}

pub(super) fn digest(encode: impl FnOnce(&mut Digester) -> Result<(), NoRoom>) -> u64 {
    let mut digester = Digester(0xcbf2_9ce4_8422_2325);
    // A digester takes any number of bytes.
    let _ = encode(&mut digester);
    Rng::new(digester.0).draw()
}

/// FNV-1a.
pub(super) struct Digester(u64);

impl Sink for Digester {
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
        Ok(())
    }
}
