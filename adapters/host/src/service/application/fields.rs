//! Fields of a state that nodes can change without a quorum.
//!
//! Each change takes the position at which its command is applied. That names the actor: the group's log, or a node without a quorum.

use quorate::Position;
use quorate::crdt::Actor;
use quorate::hlc::Stamp;
use serde::{Deserialize, Serialize};
use std::borrow::Borrow;
use std::collections::BTreeMap;

/// The time of a change that follows one at `before`, whatever the clocks say.
fn after(before: Stamp, at: Position) -> Stamp {
    at.stamp.max(before.plus(1))
}

/// A number to which all nodes can add at the same time. No addition is lost, and none counts twice.
///
/// ```
/// # use quorate_host::service::application::{Counter, laws::without_quorum};
/// let (mut here, mut there) = (Counter::default(), Counter::default());
/// here.add(without_quorum(1, 0), 5);
/// there.add(without_quorum(2, 0), -2);
/// here.merge(&there);
/// assert_eq!(here.get(), 3);
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Counter {
    /// What each actor has added, and when it last did.
    shares: BTreeMap<Actor, (Stamp, i128)>,
}

impl Counter {
    /// Adds an amount, which may be negative.
    pub fn add(&mut self, at: Position, amount: i64) {
        let (changed, sum) = self.shares.entry(Actor::of(at)).or_insert((Stamp::ZERO, 0));
        (*changed, *sum) = (after(*changed, at), sum.saturating_add(amount.into()));
    }

    /// The sum, or the nearest number that 64 bits can hold.
    #[must_use]
    pub fn get(&self) -> i64 {
        let sum = self.shares.values().fold(0, |all: i128, it| all.saturating_add(it.1));
        i64::try_from(sum).unwrap_or(if sum < 0 { i64::MIN } else { i64::MAX })
    }

    /// Takes over the additions of another counter.
    pub fn merge(&mut self, other: &Self) {
        for (actor, theirs) in &other.shares {
            self.shares.entry(*actor).and_modify(|it| *it = *theirs.max(it)).or_insert(*theirs);
        }
    }
}

/// A text, or any other value. Of two that nodes write without knowing of each other, the one with the later time stays.
///
/// ```
/// # use quorate_host::service::application::{Register, laws::without_quorum};
/// let (mut here, mut there) = (Register::default(), Register::default());
/// here.set(without_quorum(1, 10), "open".to_owned());
/// there.set(without_quorum(2, 20), "closed".to_owned());
/// here.merge(&there);
/// assert_eq!(here.get(), "closed");
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Register<T> {
    written: Option<(Stamp, Actor)>,
    value: T,
}

impl<T: Clone> Register<T> {
    /// Replaces the value.
    pub fn set(&mut self, at: Position, value: T) {
        let stamp = after(self.written.map_or(Stamp::ZERO, |it| it.0), at);
        *self = Self { written: Some((stamp, Actor::of(at))), value };
    }

    /// The value. It is the default until one is set.
    pub const fn get(&self) -> &T {
        &self.value
    }

    /// Takes over the value of another register, if that is later.
    pub fn merge(&mut self, other: &Self) {
        if other.written > self.written {
            self.clone_from(other);
        }
    }
}

/// A set. An element stays if one node inserts it while another removes it. A removed element takes no room.
///
/// ```
/// # use quorate_host::service::application::{Set, laws::without_quorum};
/// let mut here = Set::default();
/// here.insert(without_quorum(1, 0), "tea");
/// let mut there = here.clone();
/// here.insert(without_quorum(1, 0), "milk");
/// there.remove("tea");
/// here.merge(&there);
/// assert!(here.iter().eq(&["milk"]));
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(bound(deserialize = "T: Ord + Deserialize<'de>"))]
pub struct Set<T> {
    /// The insertions of each element that no later change has replaced.
    elements: BTreeMap<T, Insertions>,
    /// The last insertion of each actor that this set has seen.
    seen: Insertions,
}

type Insertions = BTreeMap<Actor, Stamp>;

impl<T> Default for Set<T> {
    fn default() -> Self {
        Self { elements: BTreeMap::new(), seen: Insertions::new() }
    }
}

impl<T: Ord + Clone> Set<T> {
    /// Adds an element.
    pub fn insert(&mut self, at: Position, element: T) {
        let last = self.seen.entry(Actor::of(at)).or_insert(Stamp::ZERO);
        *last = after(*last, at);
        self.elements.insert(element, [(Actor::of(at), *last)].into());
    }

    /// Removes an element. Returns whether it was there.
    pub fn remove<Q: Ord + ?Sized>(&mut self, element: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.elements.remove(element).is_some()
    }

    /// Whether this is an element.
    pub fn contains<Q: Ord + ?Sized>(&self, element: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.elements.contains_key(element)
    }

    /// The elements, in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &T> {
        self.elements.keys()
    }

    /// Takes over the insertions and removals of another set.
    pub fn merge(&mut self, other: &Self) {
        let is_new = |to: &Insertions, actor: &Actor, at: &Stamp| to.get(actor) < Some(at);
        // An insertion that the other set has seen and lacks was removed or replaced there.
        for (element, own) in &mut self.elements {
            let theirs = other.elements.get(element);
            own.retain(|actor, at| {
                is_new(&other.seen, actor, at) || theirs.is_some_and(|it| it.get(actor) == Some(at))
            });
        }
        for (element, theirs) in &other.elements {
            for (actor, at) in theirs.iter().filter(|it| is_new(&self.seen, it.0, it.1)) {
                self.elements.entry(element.clone()).or_default().insert(*actor, *at);
            }
        }
        self.elements.retain(|_, it| !it.is_empty());
        for (actor, theirs) in &other.seen {
            self.seen.entry(*actor).and_modify(|it| *it = *theirs.max(it)).or_insert(*theirs);
        }
    }
}
