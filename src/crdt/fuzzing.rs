//! Arbitrary documents and parts. Random fields are almost never valid, so these come from random changes.

use super::{Actor, Delta, Document, Dot, Part, VersionVector, Wanted};
use crate::codec::Codec;
use crate::hlc::Stamp;
use crate::id::{Index, Slot};
use arbitrary::{Arbitrary, Error, Result, Unstructured};

/// Actors and stamps are few, so that the changes of different documents meet.
fn change<'a, K, T>(of: &Document<K, T>, from: &mut Unstructured<'a>) -> Result<Delta<K, T>>
where
    K: Codec + Ord + Clone + Arbitrary<'a>,
    T: Codec + Clone + Arbitrary<'a>,
{
    let actor = Actor::new(Slot::new(from.int_in_range(0..=3)?), Index::ZERO);
    let dot = of.next(actor, Stamp::at_millis(from.int_in_range(1..=256)?));
    let place = K::arbitrary(from)?;
    let delta = match from.int_in_range(0..=3_u8)? {
        0 => of.insert(dot, &place),
        1 => of.write(dot, &place, from.arbitrary()?),
        2 => of.add(dot, &place, from.arbitrary()?),
        _ => of.remove(dot, &place, |_| true),
    };
    delta.map_err(|_| Error::IncorrectFormat)
}

/// What a liar can send: any bytes that decode.
fn forged<T: Codec>(from: &mut Unstructured<'_>) -> Option<T> {
    T::decode(&mut from.arbitrary::<Option<&[u8]>>().ok()??).ok()
}

impl<'a, K, T> Arbitrary<'a> for Document<K, T>
where
    K: Codec + Ord + Clone + Arbitrary<'a>,
    T: Codec + Clone + Arbitrary<'a>,
{
    fn arbitrary(from: &mut Unstructured<'a>) -> Result<Self> {
        let mut document = Self::with_rules(from.arbitrary()?);
        for _ in 0..from.int_in_range(0..=7_u8)? {
            if let Ok(delta) = change(&document, from) {
                let _ = document.join(&delta);
            }
        }
        Ok(document)
    }
}

impl<'a, K, T> Arbitrary<'a> for Delta<K, T>
where
    K: Codec + Ord + Clone + Arbitrary<'a>,
    T: Codec + Clone + Arbitrary<'a>,
{
    fn arbitrary(from: &mut Unstructured<'a>) -> Result<Self> {
        Part::arbitrary(from).map(|it| it.delta)
    }
}

impl<'a, K, T> Arbitrary<'a> for Part<K, T>
where
    K: Codec + Ord + Clone + Arbitrary<'a>,
    T: Codec + Clone + Arbitrary<'a>,
{
    fn arbitrary(from: &mut Unstructured<'a>) -> Result<Self> {
        if let Some(part) = forged(from) {
            return Ok(part);
        }
        let document = Document::arbitrary(from)?;
        let asked: Option<(VersionVector, u8)> = from.arbitrary()?;
        match asked
            .and_then(|(seen, bytes)| document.missing(&document.wanted_by(seen), bytes.into()))
        {
            Some(part) => Ok(part),
            None => Ok(Self {
                delta: change(&document, from)?,
                next: from.arbitrary()?,
                is_last: from.arbitrary()?,
            }),
        }
    }
}

impl<'a> Arbitrary<'a> for Wanted {
    fn arbitrary(from: &mut Unstructured<'a>) -> Result<Self> {
        let mut wanted = Document::<u8, ()>::arbitrary(from)?.wanted();
        wanted.all_after = from.arbitrary()?;
        Ok(forged(from).unwrap_or(wanted))
    }
}

impl<'a> Arbitrary<'a> for VersionVector {
    fn arbitrary(from: &mut Unstructured<'a>) -> Result<Self> {
        Wanted::arbitrary(from).map(|it| it.seen)
    }
}

impl<'a> Arbitrary<'a> for Dot {
    fn arbitrary(from: &mut Unstructured<'a>) -> Result<Self> {
        Ok(Self { stamp: Stamp::arbitrary(from)?.min(Self::LATEST), actor: from.arbitrary()? })
    }
}
