//! The input that owns its data.

use super::{Happened, Input, Present};
use crate::id::{ClientId, Slot};
use crate::mergeable::Mergeable;
use crate::reconcile::Message;
#[cfg(feature = "arbitrary")]
use crate::reconcile::Part;

/// What has [`Happened`], with its data, for queues and fuzzers. It needs the feature `alloc`.
///
/// ```
/// # use quorate::group::degraded::{Input, OwnedInput, Present};
/// # use quorate::{data::Data, replica::Replica};
/// fn tick(replica: &Replica<Data>) -> Input<'_, Data> {
///     OwnedInput::Nothing.input(Present::of(replica))
/// }
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[cfg_attr(feature = "arbitrary", arbitrary(bound = "C: arbitrary::Arbitrary<'arbitrary>"))]
#[cfg_attr(feature = "arbitrary", arbitrary(bound = "K: Part + arbitrary::Arbitrary<'arbitrary>"))]
#[cfg_attr(feature = "arbitrary", arbitrary(bound = "T: Part + arbitrary::Arbitrary<'arbitrary>"))]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are described at `Happened`")]
pub enum OwnedInput<C, K, T> {
    /// See [`Happened::Nothing`].
    Nothing,
    /// See [`Happened::Write`].
    Write { client: ClientId, sequence: u64, command: C },
    /// See [`Happened::Message`].
    Message { from: Slot, message: Message<K, T> },
    /// See [`Happened::Stored`].
    Stored(u64),
}

impl<C, K, T> OwnedInput<C, K, T> {
    /// The input for a step, with what the replica knows then.
    #[must_use]
    pub const fn input<'a, S>(&'a self, present: Present<'a, S>) -> Input<'a, S>
    where
        S: Mergeable<Command = C, Place = K, Data = T>,
    {
        let happened = match *self {
            Self::Nothing => Happened::Nothing,
            Self::Write { client, sequence, ref command } => {
                Happened::Write { client, sequence, command }
            }
            Self::Message { from, ref message } => Happened::Message { from, message },
            Self::Stored(number) => Happened::Stored(number),
        };
        Input { present, happened }
    }
}
