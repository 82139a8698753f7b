//! The bytes of what a [member](crate::member) sends and stores for its gate.

use super::{Description, Entry, Greeting, Kept, Page, Progress, Refusal, Remembered, Run};
use crate::impl_codec;

impl_codec!(struct Description { node, slot, identity, is_founded, founders, run, last });
impl_codec!(struct Entry<A> { node, incarnation, since, address, leaves });
impl_codec!(struct Greeting { from, since, to, incarnation });
impl_codec!(struct Kept { identity, founders, peers });
impl_codec!(struct Page<A> { as_of, belong, members });
impl_codec!(struct Progress { last, has_applied, applied_term, first_terms });
impl_codec!(struct Remembered { incarnation, run, last });
impl_codec!(struct Run { starts, number });
impl_codec!(enum Refusal {
    0 => NotThatNode { life },
    1 => NotAMember,
    2 => Departed,
    3 => Outlived { by },
    4 => OtherLife { known },
    5 => OtherGroup,
    6 => OtherFounders,
    7 => Outdated,
});
