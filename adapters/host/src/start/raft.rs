//! Recovers a member of a Raft group from its data folder.

use crate::config::Config;
use crate::config::settings::Settings;
use crate::group::raft::record::GroupRecord;
use crate::group::raft::record::rivals::Rivals;
use crate::observer::recording::Recorder;
use crate::service::Service;
use crate::storage::backup::positions;
use crate::storage::group_file;
use crate::storage::platform::Platform;
use crate::storage::store::{self, OpenError, Store};
use quorate::replica::Replica;
use quorate::time::Now;

/// The replica, its disk, and what the node knows of its group.
type Opened<S, D> = (Replica<S>, Store<D>, GroupRecord);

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
    positions::check(&replica, now, data)?;
    let is_copy = platform.check_copy(data, settings.accept_copy);
    let folder = platform.open(data).map_err(|error| OpenError::Folder(error.into()))?;
    let raft = replica.raft();
    let mut record = GroupRecord::of_member(
        group_file::read(&folder),
        [platform.random(), platform.random()],
        (config, &raft.config().limits, store.book()),
        (raft.config().since, raft.config().boot),
        (raft.term(), raft.log().last()),
    );
    record.look_for(Rivals::of(config, &replica, store.book()));
    if is_copy {
        record.doubt_folder(data.clone());
    }
    Ok((replica, store, record))
}
