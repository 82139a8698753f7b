//! Requests to a Byzantine group.

use crate::files::keys_in;
use crate::verdict::{Failure, no_answer};
use quorate::group::{self, Decree};
use quorate::id::{ClientId, GroupId};
use quorate::lease::custody::{Command, Response};
use quorate::lease::{Custody, Table};
use quorate_host::client::{hybrid_cluster, session};
use quorate_host::clock::random;
use quorate_host::config::council::Config;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Certified, Decided, Rules};
use quorate_host::service::lease::{Answer, Query};
use quorate_host::signing::{Keys, PublicKey};
use quorate_host::tls::Identity;
use quorate_std::__private::why_silent;
use quorate_std::ask::Asker;
use quorate_std::council::client::{self, Client};
use std::fmt::Display;
use std::path::Path;
use std::time::{Duration, SystemTime};

/// Connects to one group of a cluster, if the file is that of a cluster whose nodes may lie.
pub(crate) fn in_cluster(
    (file, group): (&Path, u64),
    identity: Option<&Identity>,
    key: &Path,
    timeout: Duration,
) -> Result<Option<Client>, Failure> {
    let Some(config) = crate::files::hybrid_cluster(file)? else {
        let line = format!(
            "{} is the file of a single group, and says which; leave out --group",
            file.display()
        );
        return if group == 1 { Ok(None) } else { Err(Failure::Usage(line)) };
    };
    let client = hybrid_cluster::Client::<Custody>::new(
        &config,
        identity.cloned(),
        keys_in(key)?,
        random(),
    )?;
    Ok(Some(Client::in_cluster((&config, identity), client, GroupId::new(group), timeout)))
}

/// The client that the private key file `key` belongs to.
pub(crate) fn client_of(config: &Config, key: &Path) -> Result<(Keys, ClientId), Failure> {
    let (keys, refused) = (keys_in(key)?, |error: &dyn Display| {
        Failure::Refused(format!("{}: {error}", key.display()))
    });
    let is_mine = |text: &str| text.parse::<PublicKey>().is_ok_and(|it| it == keys.public());
    let client = config.clients.iter().find(|it| is_mine(&it.key)).ok_or_else(|| {
        refused(&format!(
            "no client has the public key {}; add a [[client]] with it to every member's configuration",
            keys.public()
        ))
    })?;
    let client = ClientId::new(client.id);
    Ok((keys, client))
}

/// Connects as the client that the private key file `key` belongs to.
pub(crate) fn connect(
    config: &Config,
    identity: Option<&Identity>,
    key: &Path,
    timeout: Duration,
) -> Result<Client, Failure> {
    let (keys, client) = client_of(config, key)?;
    // The time is above all sequence numbers that earlier processes with this key have used, unless a clock was
    // wrong. Then the client learns the last number from the members.
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let first = u64::try_from(since.as_micros()).unwrap_or(u64::MAX);
    let client = Client::secured(config, identity, keys, client, first, timeout);
    client.map_err(|error| Failure::Refused(error.to_string()))
}

/// Sends a critical command to a group that tolerates lying members, and returns the response.
pub(crate) fn decide(client: &mut Client, command: Command) -> Result<Response, Failure> {
    client.may_command().map_err(Failure::Refused)?;
    let asked = Asked::<_, ()>::Command(Decree::Critical(command));
    match client.ask::<Rules<Custody>>(&asked).map(|it| it.1) {
        Ok(Answered::Done(Decided::Done(response))) => Ok(response),
        Ok(Answered::Done(Decided::Said(answer))) => Err(Failure::Refused(match answer {
            group::Answer::Full => "too many critical commands wait; try again later".to_owned(),
            group::Answer::NotAllowed => "this key may send no critical commands; use that of a [[client]] that is not locked out".to_owned(),
            other => format!("the group refused the command: {other:?}"),
        })),
        Ok(Answered::Read(_)) => Err(Failure::Refused("the answer is of another kind".to_owned())),
        Err(failure) => Err(failed(client, &failure)),
    }
}

/// Reads the leases of such a group, signed by more members than may lie: the newest, or those at the last opening.
pub(crate) fn read(
    client: &mut Client,
    query: &Query,
    is_newest: bool,
) -> Result<Certified<Answer>, Failure> {
    let read =
        if is_newest { Client::read_newest::<Custody> } else { Client::read_certified::<Custody> };
    read(client, query).map_err(|failure| match failure {
        client::Failure::Unknown if matches!(client.cause(), Some(session::Failure::Refused(_))) => failed(client, &failure),
        client::Failure::Unknown => no_answer(
            "not enough members gave the same answer in time; `quorate status` shows which nodes run",
            client.why_silent(),
        ),
        client::Failure::Meaningless => failed(client, &failure),
    })
}

/// The same for a request to these nodes.
pub(crate) fn no_answer_from<'a>(
    addresses: impl Iterator<Item = &'a String>,
    group: GroupId,
    asker: &Asker,
    line: &str,
) -> Failure {
    let addresses: Vec<_> = addresses.cloned().collect();
    no_answer(line, why_silent(&addresses, group, asker.identity()))
}

pub(crate) fn failed(client: &Client, failure: &client::Failure) -> Failure {
    match client.cause().cloned().map(Failure::from) {
        Some(Failure::NoAnswer(line)) => return no_answer(&line, client.why_silent()),
        Some(other) => return other,
        None => {}
    }
    match failure {
        client::Failure::Unknown => no_answer(&failure.to_string(), client.why_silent()),
        client::Failure::Meaningless => Failure::Refused(failure.to_string()),
    }
}

/// Sends a command or a query about leases, and returns the answer.
pub(crate) fn ask(
    client: &mut Client,
    asked: &Asked<quorate::lease::Command, Query>,
) -> Result<Answered<quorate::lease::Response, Answer>, Failure> {
    if matches!(asked, Asked::Command(_)) {
        client.may_command().map_err(Failure::Refused)?;
    }
    client.ask::<Table>(asked).map(|it| it.1).map_err(|failure| failed(client, &failure))
}
