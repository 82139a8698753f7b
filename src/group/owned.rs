//! The input that owns its data.

use super::{Charter, Fetch, HeldBack, Input, Segment};
use crate::id::{ClientId, Members, NodeId, Slot};
use crate::machine::owned::owned_input;
use crate::replica::{self, Entry};
use alloc::{boxed::Box, vec::Vec};

owned_input! {
    /// ```
    /// # use quorate::group::{Input, OwnedInput};
    /// let queued = OwnedInput::<u64, ()>::Tick;
    /// assert!(matches!(queued.input(), Input::Tick));
    /// ```
    #[cfg_attr(feature = "arbitrary", arbitrary(bound = "C: super::Command + arbitrary::Arbitrary<'arbitrary>"))]
    #[cfg_attr(feature = "arbitrary", arbitrary(bound = "H: super::HashFunction"))]
    enum OwnedInput<C, H> {
        Tick,
        Replica(it: replica::OwnedInput<C>),
        Charter(it: Box<Charter<C, H>>),
        #[doc(hidden)]
        Critical,
        Fetch { from: Slot, request: Fetch },
        Segment { from: Slot, segment: Segment, entries: Vec<Entry<C>> },
        State(it: Vec<u8>),
        Request { client: ClientId, sequence: u64 },
        Wish,
        Certify { epoch: u32 },
        HeldBack { from: Slot, word: HeldBack },
        Accused(it: Members),
        Newcomer(it: NodeId),
    }
}

/// The charter of four members after some decrees. Most of these come from the members.
#[cfg(feature = "arbitrary")]
impl<'a, C, H> arbitrary::Arbitrary<'a> for Charter<C, H>
where
    C: super::Command + arbitrary::Arbitrary<'a>,
    H: super::HashFunction,
{
    fn arbitrary(from: &mut arbitrary::Unstructured<'a>) -> arbitrary::Result<Self> {
        use crate::id::{EntryId, Index, Term};
        use crate::{Position, StateMachine, hlc::Stamp, limits::MOST};
        let mut charter = Self::with_rules(Members::first(4), &MOST, from.arbitrary()?);
        let mut index = Index::ZERO;
        for sequence in 1..=from.int_in_range(0..=15)? {
            let client = match from.int_in_range(0..=5)? {
                4 => super::OPERATOR,
                5 => from.arbitrary()?,
                slot => super::client_of(Slot::new(slot)),
            };
            let mut decree = from.arbitrary()?;
            if let super::Decree::Wish { epoch }
            | super::Decree::Report(super::Report { epoch, .. }) = &mut decree
            {
                // Otherwise no epoch would ever end.
                *epoch = charter.opening().epoch;
            }
            index = index.plus(Self::entries_taken_by(&decree));
            let at = Position {
                entry: EntryId::new(Term::new(1), index),
                stamp: Stamp::at_millis(sequence),
            };
            charter.apply_request((client, sequence), at, &decree);
        }
        Ok(charter)
    }
}
