//! Who changed a document and when, and what a replica has seen of that.

use crate::bounded::Map;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::id::{EntryId, Index, Members, Slot};
use crate::limits::ACTORS;
use crate::state_machine::Position;

/// Who changes a document: a member while it has no quorum, or the log of the group.
///
/// A member that loses its disk must not use its old dots again: other replicas would take its new changes for known
/// ones. So an actor is a slot together with the log entry that gave it to this incarnation of the node
/// ([`Config::since`](crate::raft::Config::since)).
///
/// With rules 3, a document that knows more than half of [`ACTORS`] *retires* those whose slot has a later actor in the older half. It
/// keeps their values, and takes no further changes of theirs. A member that still has such changes
/// [keeps them apart](crate::group::degraded::Output::Keep).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Actor(pub(super) u64);

impl Actor {
    /// The log of the group, for changes that a quorum has committed.
    pub const LOG: Self = Self(u64::MAX);

    /// The actor behind a command that a state machine applies at this position.
    #[must_use]
    pub fn of(at: Position) -> Self {
        if at.is_aside() { Self(at.entry.index.number()) } else { Self::LOG }
    }

    /// The position of a command that this actor applies without a quorum.
    #[doc(hidden)]
    #[must_use]
    pub fn position(self, stamp: Stamp) -> Position {
        Position { entry: EntryId::new(Position::ASIDE, Index::new(self.0)), stamp }
    }

    /// The member with this slot, which it has since that log entry.
    #[must_use]
    pub const fn new(slot: Slot, since: Index) -> Self {
        // No log reaches 2^56 entries.
        Self(since.number() << 8 | slot.number() as u64)
    }

    /// The first later actor with the same slot.
    pub(super) fn next(self) -> Option<Self> {
        self.0.checked_add(1 << 8).map(Self).filter(|it| *it != Self::LOG)
    }

    /// Whether both are members with the same slot, and this one is not the later one.
    const fn is_followed_by(self, other: Self) -> bool {
        other.0 != Self::LOG.0 && self.0 <= other.0 && self.0 & 0xff == other.0 & 0xff
    }
}

/// One change of a document: when it was made, and by whom. The order of dots agrees with cause and effect: a change
/// has a higher dot than all changes that its actor had seen.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Dot {
    /// When it was made.
    pub stamp: Stamp,
    /// Who made it.
    pub actor: Actor,
}

/// A dot in the order by actor, in which the changes that a replica lacks follow each other.
pub(super) type Key = (Actor, Stamp);

/// Stands in a version vector for an actor that has retired, and for the earlier ones with its slot.
pub(super) const RETIRED: Stamp = Dot::LATEST.plus(1);

impl Dot {
    /// Lower than every dot.
    pub(super) const FIRST: Self = Self { stamp: Stamp::ZERO, actor: Actor(0) };
    /// The highest timestamp of a dot, in the year 6429. The rest is reserve, so that a faulty clock cannot use up all
    /// timestamps.
    pub(super) const LATEST: Stamp = Stamp::at_millis(1 << 47);
    /// The highest time that a clock counts for. One that is centuries ahead must not use up all timestamps.
    pub(super) const LATEST_TIME: Stamp = Stamp::at_millis(1 << 46);
    /// Half way from there to the highest timestamp.
    pub(super) const RESERVE: Stamp = Stamp::at_millis(3 << 45);

    pub(super) const fn key(self) -> Key {
        (self.actor, self.stamp)
    }

    pub(super) const fn of((actor, stamp): Key) -> Self {
        Self { stamp, actor }
    }

    /// The highest timestamp that a dot of `actor` can have and not be above this dot.
    pub(super) fn last_of(self, actor: Actor) -> Stamp {
        if actor <= self.actor { self.stamp } else { self.stamp.previous() }
    }
}

/// Up to when a replica has seen the changes of each actor. It has seen all of an actor's changes up to there, because
/// changes are only sent in order.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct VersionVector {
    stamps: Map<Actor, Stamp, ACTORS>,
}

impl VersionVector {
    /// Nothing seen.
    #[must_use]
    pub const fn new() -> Self {
        Self { stamps: Map::new() }
    }

    /// The timestamp of the newest change that was seen of an actor. Above all changes if it has retired.
    #[must_use]
    pub fn of(&self, actor: Actor) -> Stamp {
        let is_retired = || self.retired().any(|it| actor.is_followed_by(it));
        let unlisted = || if is_retired() { RETIRED } else { Stamp::ZERO };
        self.stamps.get(&actor).copied().unwrap_or_else(unlisted)
    }

    /// For each slot the last actor that has retired.
    pub(super) fn retired(&self) -> impl Iterator<Item = Actor> {
        self.iter().filter(|it| it.1 == RETIRED).map(|it| it.0)
    }

    /// The actor as which a member changes the document. Only a forged merge retires one that is still a member.
    pub(crate) fn successor_of(&self, actor: Actor) -> Actor {
        let retired = self.retired().find(|it| actor.is_followed_by(*it));
        retired.and_then(Actor::next).unwrap_or(actor)
    }

    pub(super) fn has_retired(&self, actor: Actor) -> bool {
        self.of(actor) == RETIRED
    }

    /// The actors that have not retired here and have in `other`, each with its newest change.
    pub(super) fn retired_in(&self, other: &Self) -> impl Iterator<Item = (Actor, Stamp)> {
        self.iter().filter(|it| it.1 < RETIRED && other.has_retired(it.0))
    }

    /// Of the actors here that have not retired: what `safe` has seen, and what `log` has seen of those that it still counts. Also all
    /// changes of those that have retired in `kept`.
    pub(crate) fn safe_part(&self, safe: &Self, log: &Self, kept: &Self) -> Self {
        let mut part = Self::new();
        for (actor, newest) in self.iter().filter(|it| it.1 < RETIRED) {
            let merged = if log.has_retired(actor) { Stamp::ZERO } else { log.of(actor) };
            part.raise(
                actor,
                if kept.has_retired(actor) { newest } else { merged.max(safe.of(actor)) },
            );
        }
        part
    }

    /// The next actor to retire, up to `oldest`: the last whose slot has a later actor, up to `successor`.
    pub(super) fn next_to_retire(&self, oldest: Actor, successor: Actor) -> Option<Actor> {
        let is_replaced = |actor: Actor| {
            self.iter().any(|it| actor < it.0 && it.0 <= successor && actor.is_followed_by(it.0))
        };
        let old = self.iter().filter(|it| it.0 <= oldest && it.1 != RETIRED);
        old.map(|it| it.0).filter(|it| is_replaced(*it)).last()
    }

    /// The same without the actors that were [excepted](super::Wanted::except).
    pub(super) fn without_exceptions(&self) -> Self {
        let mut vector = self.clone();
        for (actor, _) in self.iter().filter(|it| it.1 > RETIRED) {
            vector.stamps.remove(&actor);
        }
        vector
    }

    pub(super) fn len(&self) -> usize {
        self.stamps.len()
    }

    /// The timestamp of the newest change of an actor that has not retired.
    pub(crate) fn newest(&self) -> Stamp {
        self.iter().map(|it| it.1).filter(|it| *it < RETIRED).fold(Stamp::ZERO, Stamp::max)
    }

    /// The newest change of a member that is here and not in `log`.
    pub(crate) fn unmerged(&self, log: &Self) -> Option<Dot> {
        self.iter().map(Dot::of).filter(|dot| dot.actor != Actor::LOG && !log.has(*dot)).max()
    }

    /// Whether this change was seen.
    #[must_use]
    pub fn has(&self, dot: Dot) -> bool {
        dot.stamp <= self.of(dot.actor)
    }

    /// Whether everything that `other` has seen was seen.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        other.iter().all(|(actor, stamp)| self.of(actor) >= stamp)
    }

    /// The actors, each with the timestamp of its newest change that was seen.
    pub fn iter(&self) -> impl Iterator<Item = (Actor, Stamp)> {
        self.stamps.iter().map(|(actor, stamp)| (*actor, *stamp))
    }

    /// Whether changes of these actors can be recorded.
    pub(super) fn has_room_for(&self, actors: impl Iterator<Item = Actor>) -> bool {
        let new = actors.filter(|actor| self.of(*actor) == Stamp::ZERO).count();
        new <= ACTORS.saturating_sub(self.stamps.len())
    }

    /// Whether changes of the log can still be recorded after those of these actors, or none of them is new.
    pub(super) fn keeps_room_for_log(&self, actors: impl Iterator<Item = Actor>) -> bool {
        let new = actors.filter(|it| *it != Actor::LOG && self.of(*it) == Stamp::ZERO).count();
        self.of(Actor::LOG) > Stamp::ZERO || new == 0 || self.len().saturating_add(new) < ACTORS
    }

    /// Whether a member may use its actor without a quorum, so that its changes and those of the `others` can all be merged.
    ///
    /// The first owner of a slot always may. A later one needs a place for itself, for each other slot that has no actor yet, and for each
    /// other successor. At most so many `successors` are members, this one included. Without this rule, two boards could each confirm changes
    /// for the last free place.
    ///
    /// This is the document after the entry `applied`. If that is from before the member got its slot, any former member may have an actor that
    /// is not here yet. So each of those needs a place too, up to three for each slot.
    pub(crate) fn has_place_for(
        &self,
        me: Actor,
        applied: Index,
        others: Members,
        successors: usize,
    ) -> bool {
        if me.0 <= 0xff || self.of(me) > Stamp::ZERO {
            return true;
        }
        let is_unused = |first: Actor| !self.iter().any(|it| first.is_followed_by(it.0));
        let unused = others.iter().filter(|it| is_unused(Actor::new(*it, Index::ZERO))).count();
        let members = others.len().saturating_add(1);
        let new = if applied.number() >= me.0 >> 8 {
            unused.saturating_add(successors.max(1)).min(members)
        } else {
            let own = usize::from(is_unused(Actor(me.0 & 0xff)));
            let later = successors.max(1).min(members.saturating_mul(2));
            unused.saturating_add(own).saturating_add(later)
        };
        let log = usize::from(self.of(Actor::LOG) == Stamp::ZERO);
        self.len().saturating_add(new).saturating_add(log) <= ACTORS
    }

    pub(super) fn raise(&mut self, actor: Actor, to: Stamp) {
        if to <= self.of(actor) {
            return;
        }
        if to == RETIRED {
            let earlier =
                |all: &Self| all.iter().map(|it| it.0).find(|it| it.is_followed_by(actor));
            while let Some(earlier) = earlier(self) {
                self.stamps.remove(&earlier);
            }
        }
        // The caller has checked that there is room.
        let _ = self.stamps.insert(actor, to);
    }

    /// Everything that either has seen. None if that are too many actors.
    pub(super) fn and(&self, other: &Self) -> Option<Self> {
        let mut both = self.clone();
        other.retired().for_each(|actor| both.raise(actor, RETIRED));
        other.iter().for_each(|(actor, stamp)| both.raise(actor, stamp));
        both.includes(other).then_some(both)
    }
}

/// Changes that follow each other: for each actor those after one timestamp, up to another.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct DotContext {
    spans: Map<Actor, (Stamp, Stamp), ACTORS>,
}

impl DotContext {
    pub(super) const fn new() -> Self {
        Self { spans: Map::new() }
    }

    /// Adds the changes of an actor after one timestamp, up to another.
    pub(super) fn add(&mut self, actor: Actor, after: Stamp, upto: Stamp) {
        if upto > after {
            // Each actor has a place.
            let _ = self.spans.insert(actor, (after, upto));
        }
    }

    /// Whether this change belongs to them.
    #[must_use]
    pub fn has(&self, dot: Dot) -> bool {
        self.spans
            .get(&dot.actor)
            .is_some_and(|(after, upto)| *after < dot.stamp && dot.stamp <= *upto)
    }

    /// The actors, each with the timestamp after which and up to which it made these changes.
    pub fn iter(&self) -> impl Iterator<Item = (Actor, Stamp, Stamp)> {
        self.spans.iter().map(|(actor, (after, upto))| (*actor, *after, *upto))
    }
}

crate::impl_codec!(struct Actor(number));

impl Codec for Dot {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.stamp.encode(sink)?;
        self.actor.encode(sink)
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let dot = Self { stamp: Stamp::decode(bytes)?, actor: Actor::decode(bytes)? };
        if dot.stamp <= Self::LATEST { Ok(dot) } else { Err(Malformed) }
    }
}

fn encode_map<V: Codec, S: Sink + ?Sized>(
    map: &Map<Actor, V, ACTORS>,
    sink: &mut S,
) -> Result<(), NoRoom> {
    u16::try_from(map.len()).map_err(|_| NoRoom)?.encode(sink)?;
    map.iter().try_for_each(|(actor, value)| {
        actor.encode(sink)?;
        value.encode(sink)
    })
}

/// Decodes a map whose actors rise, so that it has one encoding.
fn decode_map<V: Codec>(bytes: &mut &[u8]) -> Result<Map<Actor, V, ACTORS>, Malformed> {
    let (mut map, mut last) = (Map::new(), None);
    for _ in 0..u16::decode(bytes)? {
        let actor = Actor::decode(bytes)?;
        if last.replace(actor) >= Some(actor) {
            return Err(Malformed);
        }
        map.insert(actor, V::decode(bytes)?).map_err(|_| Malformed)?;
    }
    Ok(map)
}

impl Codec for VersionVector {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        encode_map(&self.stamps, sink)
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let stamps: Map<_, Stamp, ACTORS> = decode_map(bytes)?;
        let highest = |actor: Actor| if actor.next().is_none() { Dot::LATEST } else { RETIRED };
        let vector = Self { stamps };
        let is_listed_twice =
            |actor: Actor| vector.retired().any(|it| it > actor && actor.is_followed_by(it));
        let is_sound = vector.iter().all(|(actor, stamp)| {
            stamp > Stamp::ZERO && stamp <= highest(actor) && !is_listed_twice(actor)
        });
        if is_sound { Ok(vector) } else { Err(Malformed) }
    }
}

impl Codec for DotContext {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        encode_map(&self.spans, sink)
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let spans: Map<_, (Stamp, Stamp), ACTORS> = decode_map(bytes)?;
        let is_sound = spans.iter().all(|(_, (after, upto))| after < upto && *upto <= Dot::LATEST);
        if is_sound { Ok(Self { spans }) } else { Err(Malformed) }
    }
}
