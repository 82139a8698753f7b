//! Asks the members of a council what they say about themselves.

use crate::client::ask::Asker;
use quorate::id::{ClientId, Slot};
use quorate_host::config::council::Config;
use quorate_host::group::council::{MemberStatus, StatusQuestion};
use quorate_host::signing::Keys;
use quorate_host::start::council::StartError;
use quorate_host::storage::council::OpenError;
use quorate_host::tls::Identity;
use quorate_host::wire::frame;
use std::time::Duration;

/// The status of a member, or why there is none.
pub type Answer = Result<MemberStatus, frame::Error>;

/// Asks all members in `config` at the same time, as the client whose keys these are, and over TLS if there is an identity. Each
/// has so long to answer.
///
/// # Errors
/// [`StartError`] if a key in `config` is invalid.
pub fn ask(
    config: &Config,
    identity: Option<&Identity>,
    keys: Keys,
    client: ClientId,
    within: Duration,
) -> Result<Vec<(Slot, Answer)>, StartError> {
    let question = StatusQuestion::new(config, keys, client)
        .map_err(|error| StartError::Open(OpenError::Roll(error)))?;
    let asker = Asker::new(identity.cloned());
    Ok(asker.wait(async |it| it.member_statuses(config, question, within).await))
}
