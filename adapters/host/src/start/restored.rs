//! The states with which a restored hybrid group or cluster begins. A node reads them at each start, because its council replays from there.

use crate::config::hybrid::Config;
use crate::group::hybrid::certified_backup::Listed;
use crate::group::hybrid::{Decided, Rules, StartError};
use crate::service::Service;
use crate::signing::state_digest;
use crate::sorted::SortedMap;
use crate::storage::platform::Platform;
use crate::storage::small_value;
use quorate::codec::Codec;
use quorate::group::{Answer, Decree, Listing, OPERATOR};
use quorate::hlc::Stamp;
use quorate::id::{Digest, EntryId, GroupId, Members};
use quorate::limits::Limits;
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine as _};
use std::path::PathBuf;

/// The subfolder that lists the groups. It is written last.
const LIST: &str = "groups";

/// The last byte of a record that has clients. It is no rules number, so older programs refuse the record.
const WITH_CLIENTS: u8 = u8::MAX;

/// The most clients whose holders the first epochs tell the state. The charter takes no listing while its queue is full.
const TOLD: usize = quorate::limits::REQUESTS / 2;

/// The first state of one group.
pub(crate) struct First {
    pub(super) rules: RulesNumber,
    pub(super) snapshot: Vec<u8>,
    /// What the operator had listed in the former group. Otherwise the files would bring revoked keys back.
    pub(super) clients: Vec<Listed>,
}

impl First {
    /// Founders whose digests differ have begun different groups.
    pub(super) fn digest(&self) -> Digest {
        state_digest(&if self.clients.is_empty() { self.snapshot.clone() } else { self.to_bytes() })
    }

    pub(super) fn charter<S: Service<Command: Codec>>(
        &self,
        members: Members,
        limits: &Limits,
    ) -> Result<Rules<S>, StartError> {
        let rules = Rules::beginning_with(members, limits, self.rules).beginning_at(&self.snapshot);
        let mut rules = rules.map_err(|_| StartError::Record)?;
        let at = Position { entry: EntryId::ZERO, stamp: Stamp::ZERO };
        for &(client, key, holder) in &self.clients {
            // The state may be older than the listing, so it is told the holder again.
            let has_room = rules.charter().queue().len() < TOLD;
            let command = S::list_client(client, holder).filter(|_| key.is_some() && has_room);
            let listing = Listing::new(client, key.map(|it| *it.bytes()), holder, command);
            let answer = rules.apply_for(OPERATOR, at, &Decree::List(listing));
            if !matches!(answer, Decided::Said(Answer::Noted)) {
                return Err(StartError::Record);
            }
        }
        Ok(rules)
    }

    fn to_bytes(&self) -> Vec<u8> {
        if self.clients.is_empty() {
            return [&self.snapshot[..], &[self.rules.number()]].concat();
        }
        // Encoding into memory cannot fail.
        let clients = postcard::to_stdvec(&self.clients).unwrap_or_default();
        [&clients[..], &self.snapshot, &[self.rules.number(), WITH_CLIENTS]].concat()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (clients, rest) = match bytes.split_last()? {
            (&WITH_CLIENTS, rest) => postcard::take_from_bytes(rest).ok()?,
            _ => (Vec::new(), bytes),
        };
        let (rules, snapshot) = rest.split_last()?;
        Some(Self { rules: RulesNumber::new(*rules)?, snapshot: snapshot.to_vec(), clients })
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
    for (group, first) in all {
        write(&group.number().to_string(), &first.to_bytes())?;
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
    let first =
        |group: GroupId| Some((group, First::from_bytes(&read(&group.number().to_string())?)?));
    let groups: Vec<GroupId> =
        read(LIST).and_then(|it| postcard::from_bytes(&it).ok()).ok_or_else(broken)?;
    groups.into_iter().map(first).collect::<Option<_>>().ok_or_else(broken)
}
