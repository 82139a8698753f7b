//! An ordered map and an ordered set that compile to little code.
//!
//! They behave like `BTreeMap` and `BTreeSet`, and have the same encodings. Those compile to about 15 KB for each type of key and value,
//! and a node has a hundred such types: a third of its code, and of the time to build it. Public items keep the standard types.
//!
//! Unlike the standard iterators these do not know their length, so serde's `collect_seq` cannot encode them with postcard.
//!
//! The pairs lie in sorted *runs*, each a `Vec`. A run is split when it is long, and the limit grows with the number of runs. So a lookup
//! is two binary searches, and a change moves a number of pairs that grows with the square root of the size.

mod iter;
mod map;
#[cfg(feature = "node")]
mod serde;
mod set;
#[cfg(test)]
mod tests;

pub use map::{Entry, SortedMap};
pub use set::SortedSet;
