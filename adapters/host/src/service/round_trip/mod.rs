//! Finds out whether a value decodes as itself, before it is sent or stored.
//!
//! That bytes can be decoded does not suffice. serde counts a variant with `#[serde(skip)]` when it encodes, and not when it decodes, so
//! each later variant arrives as the next one. And postcard reads the bytes of the next field for one that was left out.
//!
//! So the value is encoded and decoded, and both values must have the same hash. If the hashes differ, the [`Shape`] of the type decides. A
//! `Deserialize` that reads each part where it was written may change the value, for example to trim a text.

#[cfg(test)]
mod tests;

use super::Service;
use super::application::shape::Shape;
use super::canonical::canonical;
use super::codec::decode_whole;
use super::fingerprint::mix;
use super::outline::{self, Sight, Watcher};
use super::sealed::SEALED;
use crate::logging::{Level, Line};
use crate::sorted::SortedSet;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::type_name;
use std::cell::RefCell;
use std::sync::atomic::{AtomicU64, Ordering};

/// How many different faults a thread logs.
const REPORTS: usize = 64;

/// A value of a service that is about to be sent or stored.
#[allow(missing_debug_implementations, reason = "queries, answers and states have none")]
pub enum Value<'a, S: Service> {
    /// A command at its client.
    Command(&'a S::Command),
    /// A command that a node has decoded. A client of an earlier release has not checked it.
    Arrived(&'a S::Command),
    /// A query at its client.
    Query(&'a S::Query),
    /// An answer at its node.
    Answer(&'a S::Answer),
    /// A state whose last snapshot has failed.
    State(&'a S),
}

impl<S: Service> Value<'_, S> {
    /// Checks the value, if it is one of an application.
    ///
    /// # Errors
    /// Which part would be misread, and what to do.
    #[inline]
    pub fn check(self) -> Result<(), String> {
        S::check_encoding(self, SEALED)
    }
}

/// The bytes of a value that decodes as itself.
///
/// # Errors
/// Which part would be misread, and what to do.
pub(crate) fn encode<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, String> {
    verify(value, postcard::to_stdvec(value))
}

/// The bytes of a value that decodes as itself, with each `HashMap` and `HashSet` in one order.
///
/// # Errors
/// Which part would be misread, and what to do.
pub fn encode_sorted<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, String> {
    verify(value, postcard::to_stdvec(&canonical(value)))
}

fn verify<T: Serialize + DeserializeOwned>(
    value: &T,
    bytes: postcard::Result<Vec<u8>>,
) -> Result<Vec<u8>, String> {
    let name = type_name::<T>();
    let hash = hash_of(value).map_err(|why| unencodable(name, &why))?;
    let bytes = bytes.map_err(|why| unencodable(name, &why))?;
    let decoded = decode_whole::<T>(&bytes).map(|it| hash_of(&it).ok());
    if decoded == Ok(Some(hash)) {
        return Ok(bytes);
    }
    let why = match (Shape::misreading(value), decoded) {
        (Some(why), _) => why,
        (None, Ok(_)) => return Ok(bytes),
        (None, Err(error)) => {
            format!("its `Deserialize` refuses the value ({error}); use a value that it accepts")
        }
    };
    Err(format!("serde cannot decode this `{name}` as it was encoded: {why}"))
}

#[cold]
fn unencodable(name: &str, why: &dyn std::fmt::Display) -> String {
    format!(
        "serde cannot encode this `{name}`: {why}; use no variant with `#[serde(skip)]`, no `flatten`, and no iterator of unknown length"
    )
}

/// Whether the other members would read a command that is due as its leader does. If not, the log says why.
pub(crate) fn may_be_proposed<T: Serialize + DeserializeOwned>(command: &T) -> bool {
    encode(command).inspect_err(|why| report("a command that is due is not proposed", why)).is_ok()
}

/// The last result of [`may_be_proposed`] in the lowest bit, and the hash of its command in the others. A leader asks after each entry.
#[derive(Default)]
pub(crate) struct LastDue(AtomicU64);

impl LastDue {
    pub(crate) fn may_be_proposed<T: Serialize + DeserializeOwned>(&self, command: &T) -> bool {
        let hash = hash_of(command).unwrap_or(u64::MAX) << 2 | 2;
        let mut last = self.0.load(Ordering::Relaxed);
        if last & !1 != hash {
            last = hash | u64::from(may_be_proposed(command));
            self.0.store(last, Ordering::Relaxed);
        }
        last & 1 == 1
    }
}

/// Logs a fault whose text no reply can carry. A thread logs each one once.
#[cold]
pub(crate) fn report(effect: &str, why: &str) {
    thread_local! {
        static LOGGED: RefCell<SortedSet<String>> = RefCell::default();
    }
    let text = format!("{effect}, because {why}");
    let is_new = LOGGED.try_with(|all| {
        let mut all = all.borrow_mut();
        all.len() < REPORTS && all.insert(text.clone())
    });
    if is_new == Ok(true) {
        Line::new(Level::Error, text).because("misread").log();
    }
}

/// The sum of a hash for each part and the way to it. The order of items does not count, because a `HashSet` decodes in another one.
struct Sum(u64);

impl Watcher for Sum {
    type Place = u64;

    #[inline]
    fn see(&mut self, at: u64, sight: Sight) -> u64 {
        let word = match sight {
            Sight::Plain { value, .. } | Sight::Bytes { hash: value } => value,
            Sight::Option { is_some } => is_some.into(),
            Sight::List => 0,
            Sight::Variant { number, .. } => number.into(),
            Sight::Field { nth, .. } => nth as u64,
            Sight::Skipped { nth, .. } => !(nth as u64),
            Sight::End { fields, .. } => (fields as u64) << 32 | 1 << 31,
        };
        let hash = mix(at, word);
        self.0 = self.0.wrapping_add(hash);
        hash
    }
}

fn hash_of<T: Serialize>(value: &T) -> Result<u64, outline::Refusal> {
    let mut sum = Sum(0);
    outline::show(value, &mut sum, 0)?;
    Ok(sum.0)
}
