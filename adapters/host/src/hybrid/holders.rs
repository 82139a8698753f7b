//! The record of the holder for which each client has spoken.
//!
//! A node applies its log again after each start, and what a command does depends on the holder of its client. With another `holder` in
//! the file, the node would undo a migration that it has answered, or perform one that it has refused.

use super::{Config, StartError};
use crate::disk::RealDisk;
use crate::snapshot::{Key, Snapshots};
use quorate::id::ClientId;
use quorate::lease::Name;

/// The subfolder of the council's data folder that has the record.
pub(super) const FOLDER: &str = "holders";

/// Checks the file against the record, and adds the clients that are new.
pub(super) fn check(config: &Config) -> Result<(), StartError> {
    let disk = RealDisk::open(config.council.data.join(FOLDER));
    let records =
        disk.map_err(Into::into).and_then(Snapshots::open).map_err(StartError::Holders)?;
    let mut known: Vec<(ClientId, Option<Name>)> =
        match records.newest().map_err(StartError::Holders)? {
            Some((_, bytes)) => postcard::from_bytes(&bytes).map_err(|_| StartError::Record)?,
            None => Vec::new(),
        };
    let holder_of = |client| config.holders.iter().find(|it| it.0 == client).map(|it| it.1);
    if let Some(&(client, holder)) = known.iter().find(|it| holder_of(it.0) != it.1) {
        return Err(StartError::OtherHolder(client, holder));
    }
    let before = known.len();
    for client in config.clients() {
        if known.iter().all(|it| it.0 != client) {
            known.push((client, holder_of(client)));
        }
    }
    if known.len() == before {
        return Ok(());
    }
    let key = Key { index: known.len() as u64, term: 0, digest: 0 };
    let bytes = postcard::to_stdvec(&known).map_err(|_| StartError::Record)?;
    records.save(key, &bytes).and_then(|()| records.remove_older(key)).map_err(StartError::Holders)
}
