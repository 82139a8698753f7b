//! How a client asks for a read by the leader's lease.
//!
//! The two highest bits of the request's number are `01`, and the reply repeats them. A node of an older version does not know the
//! mark, and answers after a quorum has confirmed the read.

const MARK: u64 = 1 << 62;

/// Why a node whose group tolerates lying members refuses such a read.
pub const AMONG_LIARS: &str = "a group that tolerates lying members has no reads by lease, because a liar keeps no \
    promise; read with `Guarantee::Linearizable` or `Guarantee::Signed`";
/// Why a node with many groups refuses it.
pub(crate) const IN_MANY_GROUPS: &str = "a node with many groups has no reads by lease, because its idle groups send no \
    heartbeats; read with `Guarantee::Linearizable`";
/// Why a leader without the setting refuses it.
pub(crate) const IS_OFF: &str = "reads by lease are off on the leader; set `read_lease_drift_ppm` on all members, under \
    [consensus_group] or in `GroupSetup`, or read with `Guarantee::Linearizable`";

/// The number of a query that the leader may answer by its lease. `number` must be below 2^62.
#[must_use]
pub const fn marked(number: u64) -> u64 {
    MARK | number
}

/// Whether a number has the mark.
#[must_use]
pub const fn is_marked(number: u64) -> bool {
    number >> 62 == 0b01
}

/// A number without the mark.
#[must_use]
pub const fn unmarked(number: u64) -> u64 {
    if is_marked(number) { number ^ MARK } else { number }
}
