//! Moves the positions of a group that has never run to the present. Another group may have been restored, and have given tokens,
//! since this one was.

use super::begin::{Error, Survivor, begun_alone};
use super::first_folder::{first_state, write_state};
use super::overlay::Overlay;
use super::positions::{
    Basis, LONG_AGO, Reached, first_position, is_from_clock, is_from_floor, is_new,
};
use crate::config::Config;
use crate::disk::RealDisk;
use crate::disk::folder::{self, Folder, Identity};
use crate::disk::snapshot::Snapshots;
use crate::logging::{Level, Line};
use crate::observer::readable;
use crate::service::Service;
use crate::storage::platform::Os;
use quorate::group::Mergeable;
use quorate::id::Index;
use quorate::time::{Now, Span};

/// Lets the fencing tokens of a restored or recovered group begin at this time, if its node has never taken part. Call it before each
/// start of a node. It changes no other data folder, and none that has got a floor. `state` is the empty state of a new group, with the [limits](super::limits_of)
/// of the folder.
///
/// # Errors
/// [`Error`], if the folder cannot be written.
pub fn begin_now<S: Service + Mergeable>(config: &Config, state: S, now: Now) -> Result<(), Error> {
    let data = &config.node.data;
    let began_anew = || {
        let snapshots = Snapshots::open(Overlay::of(&data.join("snapshots")).ok()?).ok()?;
        snapshots.list().ok()?.iter().find(|it| is_from_clock(Index::new(it.index))).map(drop)
    };
    if begun_alone(config).is_none()
        || crate::storage::group_file::is_outdated(data)
        || began_anew().is_none()
    {
        return Ok(());
    }
    // The start says what is wrong with a folder. A survivor takes the lock only if its file exists.
    drop(folder::lock(data, ""));
    let Ok(survivor) = Survivor::open(config, state, now) else { return Ok(()) };
    // Without the lock, another start could grant a lease between this check and the write.
    let Survivor { mut replica, lock: Some(_lock), .. } = survivor else { return Ok(()) };
    let began = replica.raft().log().last().index;
    if !is_new(&replica) || is_from_floor(began) {
        return Ok(());
    }
    let Ok(at) = first_position(Basis::Clock(now.wall), Reached::of(replica.applied())) else {
        return Ok(());
    };
    let state = first_state(&mut replica, at, |_| Ok(()))?;
    let identity = Identity { group: config.group.id, node: config.node.id };
    let disk = RealDisk::open(data).map_err(folder::Error::from)?;
    write_state(&Os, (&mut Folder::open_at(data.clone(), disk, identity, 0)?, data), &state)?;
    let passed = Span::micros(at.number().saturating_sub(began.number()));
    if passed > LONG_AGO {
        let line = format!(
            "by this clock, {} was restored or recovered {} ago; its fencing tokens begin now, so if the clock is ahead, a later \
             restore needs --tokens-above",
            data.display(),
            readable(passed)
        );
        Line::new(Level::Warn, line).log();
    }
    Ok(())
}
