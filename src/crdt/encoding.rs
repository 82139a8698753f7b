//! The encoding of a document. Before rules 3 it has no removals, so a document that is restored sends everything to a replica that
//! lacks something.

use super::compact::{NEW_FORM, is_new_form};
use super::stage::Stage;
use super::{Document, Dot, Value, VersionVector};
#[cfg(feature = "serde")]
use super::{Part, Wanted};
use crate::bounded::apart;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::limits::{HELD, PART, VALUES};

impl<K: Codec + Ord + Clone, T: Codec + Clone> Codec for Document<K, T> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        if self.is_new {
            NEW_FORM.encode(sink)?;
        }
        self.seen.encode(sink)?;
        u32::try_from(self.values.len()).map_err(|_| NoRoom)?.encode(sink)?;
        self.values.iter().try_for_each(|((place, dot), value)| {
            place.encode(sink)?;
            dot.encode(sink)?;
            value.encode(sink)
        })?;
        self.received.encode(sink)?;
        if self.is_new {
            (self.newest, self.begun, u32::try_from(self.limit()).map_err(|_| NoRoom)?)
                .encode(sink)?;
            self.history.encode(sink)?;
            self.stage.encode(sink)?;
        }
        Ok(())
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let mut document = Self::default();
        document.fill_from(bytes)?;
        Ok(document)
    }
}

impl<K: Codec + Ord + Clone, T: Codec + Clone> Document<K, T> {
    /// Replaces this document by an encoded one. [`Codec::decode`] puts a second document on the stack, for which a board may have no room.
    ///
    /// ```
    /// # use quorate::{codec::Codec, crdt::Document, rules::RulesNumber};
    /// let sent = Document::<u8, u8>::with_rules(RulesNumber::NEWEST);
    /// let mut bytes = Vec::new();
    /// sent.encode(&mut bytes)?;
    /// let mut received = Document::default();
    /// received.decode_in_place(&mut &bytes[..])?;
    /// assert_eq!(received, sent);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`Codec::decode`]. The document is empty then.
    pub fn decode_in_place(&mut self, bytes: &mut &[u8]) -> Result<(), Malformed> {
        self.reset();
        self.fill_from(bytes).inspect_err(|_| self.reset())
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn reset(&mut self) {
        *self = Self::default();
    }

    /// Reads an encoding into an empty document.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn fill_from(&mut self, bytes: &mut &[u8]) -> Result<(), Malformed> {
        self.is_new = is_new_form(bytes);
        self.seen = VersionVector::decode(bytes)?;
        let (mut last, most) = (None, if self.is_new { HELD } else { VALUES });
        for _ in 0..u32::decode(bytes)? {
            let key = (K::decode(bytes)?, Dot::decode(bytes)?);
            let is_sound = last.as_ref() < Some(&key)
                && key.1.stamp > Stamp::ZERO
                && self.seen.has(key.1)
                && self.places.get(&key.1.key()).is_none()
                && self.values.len() < most;
            if !is_sound {
                return Err(Malformed);
            }
            self.put(key.1, key.0.clone(), Value::decode(bytes)?);
            last = Some(key);
        }
        self.received = Codec::decode(bytes)?;
        let stamps = self.seen.iter().map(|it| it.1).filter(|it| *it <= Dot::LATEST);
        let highest = stamps.fold(self.newest, Stamp::max);
        let is_sound = if self.is_new {
            let (newest, begun, limit): (Stamp, Stamp, u32) = Codec::decode(bytes)?;
            self.begun = begun;
            (self.newest, self.history) = (newest, Codec::decode(bytes)?);
            let has_stage = bool::decode(bytes)?;
            if has_stage {
                apart(|| Stage::decode_into(&mut self.stage, bytes))?;
            }
            (highest..=Dot::LATEST).contains(&newest)
                && self.set_limit(limit as usize)
                && self.history.is_sound(&self.seen, |it| self.places.get(&it.key()).is_none())
                && self.seen.includes(&self.history.forgotten)
                && self.seen.retired().all(|it| self.history.forgotten.has_retired(it))
        } else {
            self.newest = highest;
            self.history.forget(&self.seen);
            self.seen.retired().next().is_none()
        };
        if is_sound { Ok(()) } else { Err(Malformed) }
    }
}

crate::codec::serde_as_bytes!(Document<K: Ord, T>);
crate::codec::serde_as_bytes!(Part<K, T>);
crate::codec::serde_as_bytes!(Wanted);
crate::codec::serde_as_bytes!(VersionVector);

const _: () = assert!(PART <= VALUES);
