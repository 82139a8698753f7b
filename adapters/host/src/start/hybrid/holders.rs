//! The record of the holder for which each client has spoken before the group listed its clients.
//!
//! A node applies its log again after each start. Until the log lists the clients, their holders come from the file. With another
//! `holder` there, the node would undo a migration that it has answered, or perform one that it has refused.

use crate::config::hybrid::Config;
use crate::group::hybrid::StartError;
use crate::storage::platform::Platform;
use crate::storage::small_value;
use quorate::group::Clients;
use quorate::id::{ClientId, EntryId};
use quorate::lease::Name;

/// Checks the file against the record, and adds the clients that are new. `start` is the entry after which the node's log begins.
pub(super) fn check(
    platform: &impl Platform,
    config: &Config,
    listed: &Clients,
    start: EntryId,
) -> Result<(), StartError> {
    if listed.complete_since().is_some_and(|epoch| start.term.epoch() >= epoch) {
        return Ok(());
    }
    let folder = config.council.data.join(small_value::HOLDERS);
    let mut known: Vec<(ClientId, Option<Name>)> =
        match small_value::read(platform, &folder).map_err(StartError::Holders)? {
            Some(bytes) => postcard::from_bytes(&bytes).map_err(|_| StartError::Record)?,
            None => Vec::new(),
        };
    // A file may be corrected to what the members have listed. The operator may have changed a holder since.
    let is_changed = |&&(client, holder): &&(ClientId, Option<Name>)| {
        let now = config.holder_of(client);
        now != holder && listed.get(client).is_none_or(|it| it.holder != now || it.is_from_operator)
    };
    if let Some(&(client, holder)) = known.iter().find(is_changed) {
        return Err(StartError::OtherHolder(client, holder));
    }
    let before = known.len();
    for (client, _) in config.clients() {
        if known.iter().all(|it| it.0 != client) {
            known.push((client, config.holder_of(client)));
        }
    }
    if known.len() == before {
        return Ok(());
    }
    let bytes = postcard::to_stdvec(&known).map_err(|_| StartError::Record)?;
    small_value::write(platform, &folder, None, &bytes).map_err(StartError::Holders)
}
