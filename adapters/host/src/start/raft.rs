//! Recovers a member of a Raft group from its data folder.

use super::StartError;
use crate::config::settings::Settings;
use crate::config::{Config, read_lease};
use crate::group::raft::record::GroupRecord;
use crate::group::raft::record::rivals::Rivals;
use crate::observer::recording::Recorder;
use crate::service::Service;
use crate::storage::backup::positions;
use crate::storage::group_file;
use crate::storage::platform::Platform;
use crate::storage::small_value::{self, PROMISED};
use crate::storage::store::{self, OpenError, Store};
use quorate::replica::Replica;
use quorate::time::{Now, Span};
use std::path::Path;

/// The replica, its disk, and what the node knows of its group.
type Opened<S, D> = (Replica<S>, Store<D>, GroupRecord);

/// Refuses a setting for reads by lease that this node cannot keep.
pub(crate) fn check_read_lease(
    platform: &impl Platform,
    settings: &Settings,
) -> Result<(), StartError> {
    let Some(drift) = settings.read_lease_drift_ppm else { return Ok(()) };
    read_lease::check(drift).map_err(StartError::Unsupported)?;
    let what = "reads by lease need a clock that goes on while the computer is suspended, and this system may have none; remove \
                `read_lease_drift_ppm`";
    if platform.counts_sleep() { Ok(()) } else { Err(StartError::Unsupported(what)) }
}

/// The election timeout that earlier runs of the node have promised for reads by lease. Zero if they have promised none.
pub(crate) fn promised(platform: &impl Platform, data: &Path) -> Result<Span, OpenError> {
    let bytes = small_value::read(platform, &data.join(PROMISED)).map_err(OpenError::Snapshot)?;
    let micros = bytes.map_or(Ok([0; 8]), TryInto::try_into).map_err(|_| OpenError::Record)?;
    Ok(Span::micros(u64::from_le_bytes(micros)))
}

/// Recovers a member, or creates one in an empty data folder.
pub(crate) fn open<S: Service, P: Platform>(
    platform: &P,
    (config, settings): (&Config, &Settings),
    state: S,
    now: Now,
    recorder: Option<&mut Recorder>,
) -> Result<Opened<S, P::Disk>, OpenError> {
    let data = &config.node.data;
    let disks = store::disks_of(platform, config, Some(settings.state))?;
    let (replica, store) = store::open_on(config, disks, state, now, recorder)?;
    positions::warn(&replica, now, data);
    let is_copy = platform.check_copy(data, settings.accept_copy);
    let folder = platform.open(data).map_err(|error| OpenError::Folder(error.into()))?;
    let raft = replica.raft();
    let mut record = GroupRecord::of_member(
        group_file::open(&folder).map_err(|error| OpenError::Folder(error.into()))?,
        [platform.random(), platform.random()],
        (config, &raft.config().limits, store.book()),
        (raft.config().since, raft.config().boot),
        (raft.term(), raft.log().last()),
        settings.needs_all_founders || settings.explicit_founding,
    );
    if settings.explicit_founding && record.gate.asks() {
        super::founding::require_act(platform, data)?;
    }
    record.look_for(Rivals::of(config, &replica, store.book()));
    if is_copy {
        record.doubt_folder(data.clone());
    }
    Ok((replica, store, record))
}
