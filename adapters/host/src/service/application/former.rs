//! The state of an earlier version of an application.

use super::shape::{Examples, Shape};
use crate::service::canonical::Canonical;
use crate::service::round_trip;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;

/// Also says whether the state has taken all bytes.
type Read<A> = Box<dyn Fn(&[u8]) -> Option<(A, bool)>>;
type Write<A, E> = Box<dyn Fn(&A) -> Result<Vec<u8>, E>>;

/// How the state `A` becomes that of an earlier [version](super::Application::version), and back.
///
/// ```
/// # use quorate_host::service::application::Former;
/// # use serde::{Deserialize, Serialize};
/// #[derive(Serialize, Deserialize)]
/// struct FirstShop { stock: i64 }
/// struct Shop { stock: i64, refunds: i64 }
///
/// Former::new(|FirstShop { stock }| Shop { stock, refunds: 0 }, |it| FirstShop { stock: it.stock });
/// ```
pub struct Former<A> {
    pub(super) read: Read<A>,
    /// Refuses a state that would not decode as itself.
    pub(super) write: Write<A, String>,
    pub(super) write_unchecked: Write<A, postcard::Error>,
    pub(super) shape: fn(usize, &mut Examples) -> Shape,
}

impl<A: 'static> Former<A> {
    /// `F` has the fields that the state had in that version. A node `read`s what that version has stored. It also `write`s that form
    /// until its group has raised the version, so that members with the earlier program can read it.
    #[must_use]
    pub fn new<F: Serialize + DeserializeOwned + 'static>(
        read: fn(F) -> A,
        write: fn(&A) -> F,
    ) -> Self {
        Self {
            read: Box::new(move |bytes| {
                postcard::take_from_bytes(bytes).ok().map(|(it, rest)| (read(it), rest.is_empty()))
            }),
            write: Box::new(move |state| round_trip::encode_sorted(&write(state))),
            write_unchecked: Box::new(move |state| postcard::to_stdvec(&Canonical(write(state)))),
            shape: Shape::with::<F>,
        }
    }
}

/// The state that these bytes of the earlier version stand for.
#[must_use]
pub fn read_former<A>(former: &Former<A>, bytes: &[u8]) -> Option<A> {
    (former.read)(bytes).filter(|it| it.1).map(|it| it.0)
}

/// The bytes of a state for the earlier version.
pub fn write_former<A>(former: &Former<A>, state: &A) -> Option<Vec<u8>> {
    (former.write)(state).ok()
}

impl<A> fmt::Debug for Former<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Former").finish_non_exhaustive()
    }
}
