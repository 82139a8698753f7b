//! The bytes of a state. They have the form of the version that the group has, so the programs of all members can read them.

use super::Application;
use crate::service::round_trip;
use quorate::rules::RulesNumber;

/// Precedes the version in a value that merges, from version 2 on. A value of version 1 is only the state.
const VERSIONED: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xffversion";

/// The rules from which a raise of the version leaves a state alone that would be misread.
const CHECKED_FROM: u8 = 8;

/// The error says which part would not decode as itself.
pub(super) fn encode<A: Application>(state: &A, version: u32) -> Result<Vec<u8>, String> {
    match A::former_state(version).filter(|_| version < A::version()) {
        Some(former) => (former.write)(state),
        None => round_trip::encode_sorted(state),
    }
}

/// `None` if the state would not decode as itself. The log then says why.
pub(super) fn write<A: Application>(state: &A, version: u32) -> Option<Vec<u8>> {
    encode(state, version).inspect_err(|why| round_trip::report("a state is not stored", why)).ok()
}

/// The state, and whether it has taken all bytes.
pub(super) fn read<A: Application>(bytes: &[u8], version: u32) -> Option<(A, bool)> {
    match A::former_state(version).filter(|_| version < A::version()) {
        _ if version > A::version().max(1) => None,
        Some(former) => (former.read)(bytes),
        None => postcard::take_from_bytes(bytes).ok().map(|(it, rest)| (it, rest.is_empty())),
    }
}

/// Without what the form of this version leaves out. A member that has restarted from a snapshot lacks that, so all must drop it.
pub(super) fn as_stored<A: Application>(state: &A, version: u32, rules: RulesNumber) -> Option<A> {
    let former = A::former_state(version)?;
    let bytes = if rules.number() >= CHECKED_FROM {
        (former.write)(state).ok()?
    } else {
        (former.write_unchecked)(state).ok()?
    };
    (former.read)(&bytes).filter(|it| it.1).map(|it| it.0)
}

/// A value that merges.
pub(super) fn value<A: Application>(part: &A, version: u32) -> Option<Vec<u8>> {
    let bytes = write(part, version)?;
    Some(if version > 1 { [VERSIONED, &version.to_le_bytes(), &bytes].concat() } else { bytes })
}

/// The version of such a value, and its state.
pub(super) fn split(value: &[u8]) -> (u32, &[u8]) {
    let both = value.strip_prefix(VERSIONED).and_then(<[u8]>::split_first_chunk);
    both.map_or((1, value), |(version, state)| (u32::from_le_bytes(*version), state))
}
