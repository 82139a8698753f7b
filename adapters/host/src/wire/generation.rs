//! The number under which the council of a hybrid group sends and signs. It changes with the members.

use quorate::id::GroupId;

/// The number under which a council sends and signs. It differs for each generation, so that no message of one counts in
/// another.
pub(crate) const fn group_of(group: GroupId, generation: u32) -> GroupId {
    GroupId::new(group.number().wrapping_add((generation as u64).wrapping_mul(FACTOR)))
}

/// An odd factor, so that different generations have different numbers.
const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

/// The number that gives 1 when it is multiplied by the factor.
const INVERSE: u64 = 0xf1de_83e1_9937_733d;

const _: () = assert!(FACTOR.wrapping_mul(INVERSE) == 1);

/// Whether the council of a generation of this group has this number.
pub(crate) const fn is_generation_of(group: GroupId, council: GroupId) -> bool {
    let generation = council.number().wrapping_sub(group.number()).wrapping_mul(INVERSE);
    generation <= u32::MAX as u64
}

/// The generation of this group whose council has this number. Zero if there is none.
pub(crate) fn generation_of(group: GroupId, council: GroupId) -> u32 {
    u32::try_from(council.number().wrapping_sub(group.number()).wrapping_mul(INVERSE)).unwrap_or(0)
}
