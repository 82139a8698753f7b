//! What another replica lacks.

use super::compact::{NEW_FORM, is_new_form};
use super::document::digest;
use super::dot::Key;
use super::parcel::Parcel;
use super::transfer::Cursor;
use super::{Actor, Delta, Document, Dot, VersionVector};
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::limits::ACTORS;

/// What a replica wants from another one.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
#[non_exhaustive]
pub struct Wanted {
    /// The changes that it has seen.
    pub seen: VersionVector,
    /// Whether it wants all later changes, also those that it has seen: a whole document is sent in such parts.
    pub all_after: Option<Progress>,
    /// Whether it has rules 3, and how far the transfer is that it receives then.
    is_new: bool,
    pub(super) cursor: Option<Cursor>,
}

/// How far a whole document was sent, before rules 3.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Progress {
    pub(super) upto: Dot,
    /// The digest of what the sender had forgotten when the first part was sent. If that has changed, the sender may have
    /// forgotten who removed a value that it has sent, so it must begin again.
    pub(super) forgotten: u64,
}

impl Progress {
    /// Nothing was sent yet.
    pub const START: Self = Self { upto: Dot::FIRST, forgotten: 0 };
}

impl Wanted {
    /// Everything that a replica lacks which has seen these changes.
    #[must_use]
    pub const fn after(seen: VersionVector) -> Self {
        Self { seen, all_after: None, is_new: false, cursor: None }
    }

    /// The same for the leader of a log. It needs none of the log's own changes, however many come while its question is under way.
    pub(crate) fn for_log(mut self) -> Self {
        self.seen.raise(Actor::LOG, Dot::LATEST);
        self
    }

    pub(crate) fn is_for_log(&self) -> bool {
        self.seen.of(Actor::LOG) == Dot::LATEST
    }

    /// The same, without changes of this actor.
    #[must_use]
    pub fn except(mut self, actor: Actor) -> Self {
        self.seen.raise(actor, Stamp::MAX);
        self
    }

    /// Continues after a part, as if it were joined. So a replica can ask for the next part, and [join all of
    /// them](Document::join_all) at the end.
    pub fn advance<K, T>(&mut self, part: &Part<K, T>) {
        if let Some(link) = part.delta.link.first() {
            self.is_new = true;
            self.cursor = (!link.is_last).then(|| link.cursor.clone());
            let owed = Some(&link.cursor.owed).filter(|_| link.is_last);
            return owed
                .into_iter()
                .flat_map(VersionVector::iter)
                .for_each(|it| self.seen.raise(it.0, it.1));
        }
        part.delta.events().iter().for_each(|(actor, _, upto)| self.seen.raise(actor, upto));
        self.all_after = part.next;
    }

    /// Up to when the replica needs no changes of this actor.
    fn base(&self, actor: Actor) -> Stamp {
        let seen = self.seen.of(actor);
        if seen == Stamp::MAX {
            return seen;
        }
        // The sender may have received changes that are older than those that it has sent.
        self.all_after.map_or(seen, |it| it.upto.last_of(actor).min(seen))
    }
}

/// A part of what a replica wanted.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct Part<K, T> {
    /// The part.
    pub delta: Delta<K, T>,
    /// If the whole document is sent, and this is not the end: what to put into [`Wanted::all_after`] next.
    pub next: Option<Progress>,
    /// Whether this is the end: the replica then lacks nothing.
    pub is_last: bool,
}

impl<K: Ord, T> Document<K, T> {
    /// What to ask another replica for next. Join each part that comes, and ask again until [`Part::is_last`].
    ///
    /// Before rules 3, also put [`Part::next`] into [`Wanted::all_after`].
    #[must_use]
    pub fn wanted(&self) -> Wanted {
        let cursor = self.stage.as_ref().map(|it| it.cursor.clone());
        Wanted { cursor, ..self.wanted_by(self.seen.clone()) }
    }

    /// What a replica with the same rules wants that has seen these changes.
    pub(crate) const fn wanted_by(&self, seen: VersionVector) -> Wanted {
        Wanted { seen, all_after: None, is_new: self.is_new, cursor: None }
    }

    /// Whether parts wait for further ones.
    pub(crate) const fn is_receiving(&self) -> bool {
        self.stage.is_some()
    }

    /// A number that changes when changes of members take effect.
    pub(crate) fn merged(&self) -> u64 {
        let mut members = self.seen.iter().filter(|it| it.0 != Actor::LOG);
        digest(|to| members.try_for_each(|it| it.encode(to)))
    }

    /// A number that changes when a part with changes of members is joined.
    pub(crate) fn progress(&self) -> u64 {
        let cursor = Cursor::name(self.stage.as_ref().map(|it| &it.cursor));
        digest(|to| (self.merged(), self.received, cursor).encode(to))
    }
}

impl<K: Codec + Ord + Clone, T: Codec + Clone> Document<K, T> {
    /// The next part of what another replica lacks. It has about `bytes` bytes at most, but always at least one change. None if the
    /// replica lacks nothing. If this document no longer knows what the missing changes have removed, it sends everything.
    ///
    /// A part does not contain the values that changes in later parts have removed. If a replica with rules 3 asks with
    /// [`wanted`](Self::wanted), its document holds the parts back until the last one. Another replica that joins the first part
    /// alone can find a register empty that was only written again. It should collect the parts with [`Wanted::advance`],
    /// and join them together with [`Document::join_all`].
    #[must_use]
    pub fn missing(&self, wanted: &Wanted, bytes: usize) -> Option<Part<K, T>> {
        if wanted.is_new || self.seen.retired().next().is_some() {
            return self.next_part(wanted, bytes);
        }
        if self.seen.iter().all(|(actor, seen)| wanted.base(actor) >= seen) {
            return None;
        }
        // The log knows its own removals, so it does not begin anew when a member forgets some.
        let matters = |it: &Key| it.0 != Actor::LOG || wanted.seen.of(it.0) < Dot::LATEST;
        let mut forgotten = self.history.forgotten.iter().filter(matters);
        let forgotten = digest(|to| forgotten.try_for_each(|it| it.encode(to)));
        let must_begin = match wanted.all_after {
            None => !self.history.reaches(|actor| wanted.seen.of(actor)),
            Some(progress) => progress.forgotten != forgotten,
        };
        let all_after = if must_begin {
            Some(Progress { forgotten, ..Progress::START })
        } else {
            wanted.all_after
        };
        Some(self.part(&Wanted { all_after, ..wanted.clone() }, bytes))
    }

    /// The same for a peer that joins each part. One with earlier rules gets rules 3 with the first, so that it sees no change of these
    /// rules in half.
    pub(crate) fn answer(&self, wanted: &Wanted, bytes: usize) -> Option<Part<K, T>> {
        if self.is_new { self.next_part(wanted, bytes) } else { self.missing(wanted, bytes) }
    }

    /// A part as version 0.1.0 reads it: the changes of all actors, oldest first.
    fn part(&self, wanted: &Wanted, bytes: usize) -> Part<K, T> {
        let nothing = VersionVector::new();
        let mut actors = List::<_, ACTORS>::new();
        for (actor, _) in self.seen.iter() {
            let _ = actors.push(self.changes(actor, wanted.base(actor), wanted.base(actor)));
        }
        let (mut parcel, mut cut) = (Parcel::new(self, &nothing, bytes, size_of::<Dot>()), None);
        loop {
            let next = actors.iter_mut().filter_map(|it| Some((it.peek()?, it)));
            let Some((dot, changes)) = next.min_by_key(|it| it.0) else {
                cut = None; // This is the end.
                break;
            };
            if !parcel.take(changes) {
                break;
            }
            cut = Some(dot);
        }
        let mut delta = Delta { continues: wanted.all_after, ..parcel.delta };
        for (actor, seen) in self.seen.iter() {
            let upto = cut.map_or(seen, |cut| cut.last_of(actor).min(seen));
            delta.events.add(actor, wanted.base(actor), upto);
        }
        if wanted.all_after.is_some() {
            delta.forgotten = self.history.forgotten.clone();
        }
        let next = wanted.all_after.zip(cut);
        let next = next.map(|(it, cut)| Progress { upto: it.upto.max(cut), ..it });
        Part { delta, next, is_last: cut.is_none() }
    }
}

impl Codec for Wanted {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        if self.is_new {
            NEW_FORM.encode(sink)?;
            self.cursor.encode(sink)?;
        }
        self.seen.encode(sink)?;
        self.all_after.encode(sink)
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let is_new = is_new_form(bytes);
        let cursor = if is_new { Codec::decode(bytes)? } else { None };
        Ok(Self { seen: Codec::decode(bytes)?, all_after: Codec::decode(bytes)?, is_new, cursor })
    }
}

crate::impl_codec!(struct Part<K, T> { delta, next, is_last });

crate::impl_codec!(struct Progress { upto, forgotten });
