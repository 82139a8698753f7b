//! The key `read_lease_drift_ppm`, which turns reads by the leader's lease on.

use super::{File, Wrong, wrong};
use std::ops::RangeInclusive;
use toml::Spanned;

/// The values that are accepted. No two clocks have a drift of zero. With more than a half, a lease would end before it is renewed.
const DRIFTS: RangeInclusive<u32> = 1..=500_000;

/// Why a node of a group that tolerates lying members does not start with the key.
pub(crate) const NOT_AMONG_LIARS: &str = "a group that tolerates lying members has no reads by lease, because a liar keeps no \
    promise; remove `read_lease_drift_ppm`";

fn given(file: &File) -> Option<&Spanned<u32>> {
    file.consensus_group.as_ref()?.get_ref().read_lease_drift_ppm.as_ref()
}

/// Refuses a value that is out of range, and says what to do.
pub(crate) fn check(drift: u32) -> Result<u32, &'static str> {
    let what = "`read_lease_drift_ppm` is out of range; give one from 1 to 500000, or leave it out to turn reads by lease off";
    if DRIFTS.contains(&drift) { Ok(drift) } else { Err(what) }
}

/// The value of the key.
pub(super) fn read(file: &File) -> Result<Option<u32>, Wrong> {
    given(file).map(|it| check(*it.get_ref()).map_err(|what| wrong(it, what))).transpose()
}

/// Refuses the key, for a group that tolerates lying members.
pub(super) fn refuse(file: &File) -> Result<(), Wrong> {
    given(file).map_or(Ok(()), |it| Err(wrong(it, NOT_AMONG_LIARS)))
}
