//! Asks the members of a council what they say about themselves.

use super::{handshake, spawn};
use crate::client::connect::{Steps, secured};
use quorate::id::{ClientId, Slot};
use quorate_host::config::council::Config;
use quorate_host::group::council::{MemberStatus, StatusQuestion};
use quorate_host::signing::{Keys, Reply};
use quorate_host::start::council::StartError;
use quorate_host::storage::council::OpenError;
use quorate_host::tls::{Identity, any_member};
use quorate_host::wire::frame::{self, Kind};
use std::io::{self, Write as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The status of a member, or why there is none.
pub type Answer = Result<MemberStatus, frame::Error>;

/// Asks all members in `config` at the same time, as the client whose keys these are, and over TLS if there is an identity. Each
/// has so long to answer.
///
/// # Errors
/// [`StartError`] if a key in `config` is invalid, or a thread cannot be started.
pub fn ask(
    config: &Config,
    identity: Option<&Identity>,
    keys: Keys,
    client: ClientId,
    within: Duration,
) -> Result<Vec<(Slot, Answer)>, StartError> {
    let question = StatusQuestion::new(config, keys, client)
        .map_err(|error| StartError::Open(OpenError::Roll(error)))?;
    let (question, group) = (Arc::new(question), config.group);
    let mut asking = Vec::new();
    for member in &config.members {
        let (to, address, question) =
            (Slot::new(member.slot), member.address.clone(), Arc::clone(&question));
        let identity = identity.cloned();
        let ask = move || {
            let until = Instant::now() + within;
            let name = any_member(identity.as_ref(), group);
            let stream = secured(&address, Steps::new(within, until), identity.as_ref(), name)?;
            let nonce = handshake::read(&stream, Kind::Hello, group, until)?;
            (&stream).write_all(&frame::encode(Kind::Hello, group, &question.hello(to, nonce))?)?;
            (&stream).write_all(&frame::encode(Kind::Request, group, question.request())?)?;
            loop {
                let reply: Reply = handshake::read(&stream, Kind::Reply, group, until)?;
                if let Some(status) = question.read(to, reply) {
                    return Ok(status);
                }
            }
        };
        asking.push((to, spawn("ask", ask)?));
    }
    let panicked = || Err(io::Error::other("the question has panicked").into());
    Ok(asking.into_iter().map(|(to, it)| (to, it.join().unwrap_or_else(|_| panicked()))).collect())
}
