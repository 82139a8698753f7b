//! The proof of our servers.

/// An Ed25519 signature. A node with many groups may sign the root of a Merkle tree instead of one vote. Then this value also has the
/// path from the vote to that root.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Signature {
    r: [u8; 32],
    s: [u8; 32],
    // Inline, because the released type is `Copy`.
    siblings: [[u8; 32]; Path::DEPTH],
    depth: u8,
    sides: u8,
}

impl Signature {
    const fn plain(r: [u8; 32], s: [u8; 32]) -> Self {
        Self { r, s, siblings: [[0; 32]; Path::DEPTH], depth: 0, sides: 0 }
    }

    /// The signature with these bytes.
    #[must_use]
    pub fn from_bytes(bytes: &[u8; 64]) -> Self {
        let mut signature = Self::plain([0; 32], [0; 32]);
        let halves = signature.r.iter_mut().chain(&mut signature.s);
        halves.zip(bytes).for_each(|(to, from)| *to = *from);
        signature
    }

    /// Its two halves.
    #[must_use]
    pub const fn halves(&self) -> (&[u8; 32], &[u8; 32]) {
        (&self.r, &self.s)
    }
}

/// The way from a leaf of a Merkle tree to the root.
#[derive(Clone, Copy, Debug)]
pub struct Path<'a> {
    /// The other child of each node on the way.
    pub siblings: &'a [[u8; 32]],
    /// A bit for each of them, which is set if it is the left child.
    pub sides: u8,
}

impl<'a> Path<'a> {
    /// The most siblings in a [`Signature`].
    pub const DEPTH: usize = 5;

    /// The path in a signature, unless that is a plain one.
    #[must_use]
    pub fn of(it: &'a Signature) -> Option<Self> {
        let siblings = it.siblings.get(..it.depth.into()).filter(|it| !it.is_empty())?;
        Some(Self { siblings, sides: it.sides })
    }

    /// The signature of a root, with this path. `None` if the path is too long, or has more sides than siblings.
    #[must_use]
    pub fn to(self, root: &Signature) -> Option<Signature> {
        let mut it = Signature::plain(root.r, root.s);
        it.siblings.get_mut(..self.siblings.len())?.copy_from_slice(self.siblings);
        (it.depth, it.sides) = (self.siblings.len().try_into().ok()?, self.sides);
        (it.sides.checked_shr(it.depth.into()) == Some(0)).then_some(it)
    }
}

/// A signature without its path, in the released form: any 64 bytes.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename = "Signature"))]
pub struct Plain {
    r: [u8; 32],
    s: [u8; 32],
}

impl Plain {
    /// Drops the path.
    #[must_use]
    pub const fn of(it: &Signature) -> Self {
        Self { r: it.r, s: it.s }
    }

    /// The signature.
    #[must_use]
    pub const fn signature(self) -> Signature {
        Signature::plain(self.r, self.s)
    }
}

/// A signature with a path has a mark in the place of `r`, and a third field: the true `r`, the sides and the siblings.
#[cfg(feature = "serde")]
mod form {
    use super::{Path, Plain, Signature};
    use crate::bounded::List;
    use serde::de::{self, value::MapAccessDeserializer};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    /// A valid signature with this `r` would take a discrete logarithm.
    const MARK: [u8; 32] = *b"quorate: a path follows this one";

    type Rest = ([u8; 32], u8, List<[u8; 32], { Path::DEPTH }>);

    #[derive(Serialize, Deserialize)]
    #[serde(rename = "Signature")]
    struct Fields<T> {
        r: [u8; 32],
        s: [u8; 32],
        path: T,
    }

    impl Fields<Option<Rest>> {
        fn signature<E: de::Error>(self) -> Result<Signature, E> {
            let Some((r, sides, siblings)) = self.path else {
                return Ok(Signature::plain(self.r, self.s));
            };
            if self.r != MARK || (siblings.is_empty() && r != MARK) {
                return Err(E::custom("a path is empty, or lacks its mark"));
            }
            let signature = Path { siblings: &siblings, sides }.to(&Signature::plain(r, self.s));
            signature.ok_or_else(|| E::custom("a path has more sides than siblings"))
        }
    }

    impl Serialize for Signature {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            let siblings = Path::of(self).map(|it| it.siblings).unwrap_or_default();
            if siblings.is_empty() && self.r != MARK {
                return Plain::of(self).serialize(to);
            }
            Fields { r: MARK, s: self.s, path: (self.r, self.sides, siblings) }.serialize(to)
        }
    }

    struct Visitor;

    impl<'de> de::Visitor<'de> for Visitor {
        type Value = Signature;

        fn expecting(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
            f.write_str("a signature")
        }

        fn visit_seq<A: de::SeqAccess<'de>>(self, mut from: A) -> Result<Signature, A::Error> {
            let missing = <A::Error as de::Error>::missing_field;
            let r: [u8; 32] = from.next_element()?.ok_or_else(|| missing("r"))?;
            let s = from.next_element()?.ok_or_else(|| missing("s"))?;
            let path = if r == MARK { from.next_element::<Rest>()? } else { None };
            Fields { r, s, path }.signature()
        }

        fn visit_map<A: de::MapAccess<'de>>(self, from: A) -> Result<Signature, A::Error> {
            Fields::<Option<Rest>>::deserialize(MapAccessDeserializer::new(from))?.signature()
        }
    }

    impl<'de> Deserialize<'de> for Signature {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            from.deserialize_struct("Signature", &["r", "s", "path"], Visitor)
        }
    }
}
