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
        document.is_new = is_new_form(bytes);
        document.seen = VersionVector::decode(bytes)?;
        let (mut last, most) = (None, if document.is_new { HELD } else { VALUES });
        for _ in 0..u32::decode(bytes)? {
            let key = (K::decode(bytes)?, Dot::decode(bytes)?);
            let is_sound = last.as_ref() < Some(&key)
                && key.1.stamp > Stamp::ZERO
                && document.seen.has(key.1)
                && document.places.get(&key.1.key()).is_none()
                && document.values.len() < most;
            if !is_sound {
                return Err(Malformed);
            }
            document.put(key.1, key.0.clone(), Value::decode(bytes)?);
            last = Some(key);
        }
        document.received = Codec::decode(bytes)?;
        let stamps = document.seen.iter().map(|it| it.1).filter(|it| *it <= Dot::LATEST);
        let highest = stamps.fold(document.newest, Stamp::max);
        let is_sound = if document.is_new {
            let (newest, begun, limit): (Stamp, Stamp, u32) = Codec::decode(bytes)?;
            document.begun = begun;
            (document.newest, document.history) = (newest, Codec::decode(bytes)?);
            let has_stage = bool::decode(bytes)?;
            if has_stage {
                apart(|| Stage::decode_into(&mut document.stage, bytes))?;
            }
            (highest..=Dot::LATEST).contains(&newest)
                && document.set_limit(limit as usize)
                && document
                    .history
                    .is_sound(&document.seen, |it| document.places.get(&it.key()).is_none())
                && document.seen.includes(&document.history.forgotten)
                && document.seen.retired().all(|it| document.history.forgotten.has_retired(it))
        } else {
            document.newest = highest;
            document.history.forget(&document.seen);
            document.seen.retired().next().is_none()
        };
        if is_sound { Ok(document) } else { Err(Malformed) }
    }
}

crate::codec::serde_as_bytes!(Document<K: Ord, T>);
crate::codec::serde_as_bytes!(Part<K, T>);
crate::codec::serde_as_bytes!(Wanted);
crate::codec::serde_as_bytes!(VersionVector);

const _: () = assert!(PART <= VALUES);
