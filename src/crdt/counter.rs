//! Counters. Each actor has a share, which it replaces with each addition.
//!
//! With rules 3, an actor that removes another's share leaves a [`Value::Reset`] with its sum. If the other actor has replaced the share at the
//! same time, only the difference counts. A reset is *spent* once its share is gone. Only the share's actor knows that it will not
//! return, so only that actor removes a spent reset.

use super::document::length;
use super::dot::Key;
use super::{Actor, Delta, Document, Dot, Error, Restraint, Value};
use crate::bounded::Tree;
use crate::codec::Codec;
use crate::limits::{HELD, PART};
use crate::state_machine::Position;
use core::iter::once;

impl<K: Ord + Clone, T> Document<K, T> {
    /// The sum of a counter. Additions of several replicas can together leave the range of 64 bits. The result is then the nearest number
    /// in that range, and nothing is lost.
    #[must_use]
    pub fn count(&self, place: &K) -> i64 {
        let sum = self.sum(place);
        i64::try_from(sum).unwrap_or(if sum < 0 { i64::MIN } else { i64::MAX })
    }

    fn sum(&self, place: &K) -> i128 {
        // For each share the last of its resets.
        let mut removed = Tree::<Key, (Dot, i64), HELD>::new();
        for (_, value) in self.at(place) {
            if let Value::Reset { of, since, sum } = *value {
                let share = (of.actor, since);
                let last = removed.get(&share).map_or((of, sum), |it| (of, sum).max(*it));
                let _ = removed.insert(share, last); // The document has no more values.
            }
        }
        let shares = self.at(place).filter_map(|(dot, it)| Some((dot, it.share(dot)?)));
        shares.fold(0, |all: i128, (dot, (since, sum))| {
            // A recovered group may have lost the later state of which a reset is. That removes the whole share.
            let reset = removed.get(&(dot.actor, since));
            let removed = reset.map_or(0, |it| if it.0 > dot { sum } else { it.1 });
            all.saturating_add(sum.into()).saturating_sub(removed.into())
        })
    }

    /// Tells whether a place has a share. It reads a place once for all questions about it that follow each other.
    fn share_finder<'a>(&'a self) -> impl FnMut(&'a K, Key) -> bool {
        let (mut last, mut shares) = (None, Tree::<Key, (), HELD>::new());
        move |place, share| {
            if last.replace(place) != Some(place) {
                shares.clear();
                for key in
                    self.at(place).filter_map(|(dot, it)| Some((dot.actor, it.share(dot)?.0)))
                {
                    let _ = shares.insert(key, ()); // The document has no more values.
                }
            }
            shares.get(&share).is_some()
        }
    }

    /// Whether an actor knows that a share which it removes will not return.
    fn knows_end_of(&self, actor: Actor, of: Actor) -> bool {
        of == actor || self.seen.has_retired(of)
    }

    /// Tells whether a value goes when an actor removes its place. A reset stays unless a new one replaces it, or none is needed.
    pub(super) fn removal_by<'a>(&'a self, actor: Actor) -> impl FnMut(&'a K, &Value<T>) -> bool {
        let mut has_share = self.share_finder();
        move |place, value| {
            let Value::Reset { of, since, .. } = *value else { return true };
            self.knows_end_of(actor, of.actor) || has_share(place, (of.actor, since))
        }
    }

    /// What an actor leaves in the place of a value that it removes.
    pub(super) fn reset_for(&self, actor: Actor, of: Dot, value: &Value<T>) -> Option<Value<T>> {
        let (since, sum) =
            value.share(of).filter(|_| self.is_new && !self.knows_end_of(actor, of.actor))?;
        Some(Value::Reset { of, since, sum })
    }

    /// The spent resets that an actor may remove, once all resets take a quarter of the limit or of the values.
    pub(super) fn spent(&self, actor: Actor) -> impl Iterator<Item = Dot> {
        let are_many = self.reset_bytes >= self.limit() / 4 || self.resets.len() >= HELD / 8;
        let first =
            |from: Actor| self.resets.iter_from(&(from, Dot::FIRST)).next().map(|it| it.0.0);
        let next = move |it: &Actor| first(Actor(it.0.checked_add(1)?));
        let actors =
            core::iter::successors(are_many.then(|| first(Dot::FIRST.actor)).flatten(), next);
        let dots = actors.filter(move |it| self.knows_end_of(actor, *it)).flat_map(|of| {
            let resets = self.resets.iter_from(&(of, Dot::FIRST)).map(|it| *it.0);
            resets.take_while(move |it| it.0 == of).map(|it| it.1)
        });
        let mut has_share = self.share_finder();
        dots.filter(move |dot| {
            let Some(place) = self.places.get(&dot.key()) else { return false };
            let reset = self.value(*dot, place);
            matches!(reset, Some(Value::Reset { of, since, .. }) if !has_share(place, (of.actor, *since)))
        })
    }
}

impl<K: Ord + Clone, T: Clone> Document<K, T> {
    /// Adds to a counter.
    ///
    /// # Errors
    /// [`Error::UsedDot`], [`Error::Full`], or with rules 3 [`Error::Overflow`].
    pub fn add(&self, dot: Dot, place: &K, amount: i64) -> Result<Delta<K, T>, Error> {
        let own = self.at(place).filter(|it| it.0.actor == dot.actor);
        if !self.is_new {
            let mut counts = own.filter(|it| matches!(it.1, Value::Count(_)));
            let former = counts.next().and_then(|(dot, value)| Some((dot, value.share(dot)?.1)));
            let share = Value::Count(former.map_or(amount, |it| it.1.saturating_add(amount)));
            return self.replace(dot, former.map(|it| it.0).into_iter(), (place, share), None);
        }
        let before = self.sum(place);
        let after = before.saturating_add(amount.into());
        if i64::try_from(after).is_err() && after.unsigned_abs() > before.unsigned_abs() {
            return Err(Error::Overflow);
        }
        // If the actor's own sum has no room for the amount, it begins a second share.
        let own = own.filter(|it| it.0.stamp > self.begun || dot.actor != Actor::LOG);
        let former = own.filter_map(|(dot, value)| Some((dot, value.share(dot)?))).last();
        let former =
            former.and_then(|(dot, (since, sum))| Some((dot, since, sum.checked_add(amount)?)));
        let (since, sum) = former.map_or((dot.stamp, amount), |it| (it.1, it.2));
        self.replace(
            dot,
            former.map(|it| it.0).into_iter(),
            (place, Value::Share { since, sum }),
            None,
        )
    }

    /// The change by which an actor removes its spent resets, if there are many.
    pub(crate) fn sweep(&self, dot: Dot) -> Option<Delta<K, T>> {
        self.change(dot, self.spent(dot.actor).take(PART)).ok().filter(|it| it.removed() > 0)
    }
}

impl<K: Codec + Ord + Clone, T: Codec + Clone> Document<K, T> {
    /// Joins what [`add`](Self::add) returns for a command at this position. Returns the new [`count`](Self::count).
    pub(crate) fn add_at(&mut self, at: Position, place: &K, amount: i64) -> Result<i64, Error> {
        let dot = self.dot_at(at);
        if let Some(count) = self.add_in_place(dot, place, amount) {
            return Ok(count);
        }
        let delta = self.add(dot, place, amount)?;
        self.join(&delta)?;
        Ok(self.count(place))
    }

    /// The same without a delta, in the usual case: the place has only this actor's share, which has room for the amount. In any other
    /// case it changes nothing. A law (`tests/laws`) compares both ways.
    fn add_in_place(&mut self, dot: Dot, place: &K, amount: i64) -> Option<i64> {
        let mut values = self.at(place);
        let (former, &Value::Share { since, sum }) = values.next()? else { return None };
        let is_alone = values.next().is_none();
        drop(values);
        let sum = sum.checked_add(amount)?;
        let share = Value::Share { since, sum };
        let seen = self.seen.of(dot.actor);
        let is_usual = is_alone
            && self.is_new
            && self.restraint == Restraint::None
            && self.stage.is_none()
            && former.actor == dot.actor
            && former.stamp > self.begun
            && former.stamp <= seen
            && dot.stamp > self.newest.max(seen)
            && self.has_room(once(length(place, &share)), once(former));
        if !is_usual {
            return None;
        }
        self.drop_value(former);
        self.history.record(dot, former);
        self.put(dot, place.clone(), share);
        self.seen.raise(dot.actor, dot.stamp);
        Some(sum)
    }
}
