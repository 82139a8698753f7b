//! Data that merges: replicas change it without asking each other, and agree once they have exchanged their changes.
//!
//! A [`Document`] is a set of values. Each value has a place, which the application chooses, and a [`Dot`]: who wrote it
//! and when. Every change has a dot of its own, also one that only removes values. Two replicas that have seen the same
//! changes hold the same values, in whatever order the changes arrived.
//!
//! All the usual types are ways to write and read such a document. What differs is which earlier values a new one
//! replaces:
//!
//! | type | write | read |
//! |---|---|---|
//! | grow-only counter, PN counter | [`add`](Document::add): replaces the actor's own share | [`count`](Document::count): the sum of all shares |
//! | last-writer-wins register | [`write`](Document::write): replaces all values that the actor sees | [`latest`](Document::latest) |
//! | multi-value register | [`write`](Document::write) | [`all`](Document::all): what was written at the same time |
//! | add-wins set, grow-only set | [`insert`](Document::insert), [`remove`](Document::remove); the element is a part of the place | [`contains`](Document::contains), [`places`](Document::places) |
//! | flag, enable-wins | [`insert`](Document::insert), [`remove`](Document::remove) | [`contains`](Document::contains) |
//! | flag, disable-wins | the same, with a mark for "disabled" | the opposite of [`contains`](Document::contains) |
//! | map with nested values | places with several parts, such as `(Name, Field)`; [`remove`](Document::remove) for a key with everything below it | [`places`](Document::places) |
//!
//! A removal removes what its actor has seen, and nothing that others write at the same time. So an element stays in a set
//! if one replica adds it while another removes it. If a counter is removed while another replica adds to it, that
//! addition alone stays. (Before [rules](crate::rules) 3, that replica's whole share stays.)
//!
//! Each mutation returns a [`Delta`]. It takes effect when it is [joined](Document::join), here and in every other replica:
//!
//! ```
//! use quorate::crdt::{Actor, Document};
//! use quorate::{hlc::Stamp, id::{Index, Slot}, rules::RulesNumber};
//!
//! let (ann, bob) = (Actor::new(Slot::new(0), Index::ZERO), Actor::new(Slot::new(1), Index::ZERO));
//! let now = Stamp::at_millis(1_766_000_000_000);
//! let mut here = Document::<u8, u64>::with_rules(RulesNumber::NEWEST);
//! let mut there = here.clone();
//!
//! let one = here.add(here.next(ann, now), &7, 5).unwrap();
//! here.join(&one).unwrap();
//! let other = there.add(there.next(bob, now), &7, 2).unwrap();
//! there.join(&other).unwrap();
//!
//! here.join(&other).unwrap();
//! there.join(&one).unwrap();
//! assert_eq!((here.count(&7), there.count(&7)), (7, 7));
//! assert_eq!(here.digest(), there.digest());
//! ```

mod change;
mod compact;
mod counter;
mod delta;
mod document;
mod dot;
mod encoding;
mod error;
mod former;
#[cfg(feature = "arbitrary")]
mod fuzzing;
mod history;
mod join;
mod missing;
mod note;
mod parcel;
mod room;
mod stage;
mod transfer;
mod value;

pub use delta::Delta;
pub use document::Document;
pub use dot::{Actor, Dot, DotContext, VersionVector};
pub use error::Error;
pub use missing::{Part, Progress, Wanted};
pub(crate) use room::Restraint;
pub use value::Value;
