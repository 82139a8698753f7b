//! The states with which a restored hybrid group or cluster begins. A node reads them at each start, because its council replays from there.

use crate::config::hybrid::Config;
use crate::group::hybrid::{Rules, StartError};
use crate::service::Service;
use crate::signing::state_digest;
use crate::sorted::SortedMap;
use crate::storage::platform::Platform;
use crate::storage::small_value;
use quorate::codec::Codec;
use quorate::id::{Digest, GroupId, Members};
use quorate::limits::Limits;
use quorate::rules::RulesNumber;
use std::path::PathBuf;

/// The subfolder that lists the groups. It is written last.
const LIST: &str = "groups";

/// The first state of one group.
pub(crate) struct First {
    pub(super) rules: RulesNumber,
    pub(super) snapshot: Vec<u8>,
}

impl First {
    pub(super) fn digest(&self) -> Digest {
        state_digest(&self.snapshot)
    }

    pub(super) fn charter<S: Service<Command: Codec>>(
        &self,
        members: Members,
        limits: &Limits,
    ) -> Result<Rules<S>, StartError> {
        Rules::beginning_with(members, limits, self.rules)
            .beginning_at(&self.snapshot)
            .map_err(|_| StartError::Record)
    }
}

/// It has a subfolder for each group.
pub(super) fn folder(config: &Config) -> PathBuf {
    config.council.data.join("restored")
}

pub(super) fn write(
    platform: &impl Platform,
    config: &Config,
    all: SortedMap<GroupId, First>,
) -> Result<(), StartError> {
    let write = |name: &str, bytes: &[u8]| {
        small_value::write(platform, &folder(config).join(name), None, bytes)
            .map_err(StartError::Generation)
    };
    let list = postcard::to_stdvec(&Vec::from_iter(all.keys())).map_err(|_| StartError::Record)?;
    for (group, First { rules, mut snapshot }) in all {
        snapshot.push(rules.number());
        write(&group.number().to_string(), &snapshot)?;
    }
    write(LIST, &list)
}

/// Empty if the node was not restored.
pub(super) fn read(
    platform: &impl Platform,
    config: &Config,
) -> Result<SortedMap<GroupId, First>, StartError> {
    let folder = folder(config);
    if !platform.has(&folder).map_err(|it| StartError::Generation(it.into()))? {
        return Ok(SortedMap::new());
    }
    let broken = || StartError::Restored(folder.clone());
    let read = |name: &str| small_value::read(platform, &folder.join(name)).ok().flatten();
    let first = |group: GroupId| {
        let mut snapshot = read(&group.number().to_string())?;
        Some((group, First { rules: RulesNumber::new(snapshot.pop()?)?, snapshot }))
    };
    let groups: Vec<GroupId> =
        read(LIST).and_then(|it| postcard::from_bytes(&it).ok()).ok_or_else(broken)?;
    groups.into_iter().map(first).collect::<Option<_>>().ok_or_else(broken)
}
