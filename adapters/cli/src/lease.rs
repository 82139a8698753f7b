//! `quorate lease`: acquire, renew, release, list and watch leases.

mod watch;

use crate::age::{show_aged, tell_age};
use crate::arguments::{Lease as LeaseCommand, LeaseGroup};
use crate::council::unsigned::Unsigned;
use crate::council::{asking, members};
use crate::data;
use crate::output::{Waiting, plain, readable, show, show_json, table, tell};
use crate::verdict::{Failure, Verdict};
use quorate::hlc::Stamp;
use quorate::id::{GroupId, Index};
use quorate::lease::{Command, Name, Response, Table, Token, custody, holder};
use quorate::time::Span;
use quorate_host::council::config::Config;
use quorate_host::council::{Answered, Asked};
use quorate_host::hybrid::{self, Certified};
use quorate_host::lease::{Answer, Lease, Query};
use quorate_std::ask::Asker;
use quorate_std::client::Client;
use quorate_std::council;
use serde::Serialize;
use std::time::{Duration, Instant, SystemTime};
use watch::watch;

pub(crate) fn run(command: LeaseCommand) -> Verdict {
    match command {
        LeaseCommand::Acquire { scope, holder, duration, clock_drift, group, json } => {
            let usable = Usable::with_drift(clock_drift);
            acquire(&mut LeaseClient::connect(&group)?, (scope, holder), duration, usable, json)
        }
        LeaseCommand::Renew { scope, token, clock_drift, group, json } => {
            let (token, usable) = (Token::new(Index::new(token)), Usable::with_drift(clock_drift));
            renew(&mut LeaseClient::connect(&group)?, scope, token, usable, json)
        }
        LeaseCommand::Release { scope, token, group, json } => {
            release(&mut LeaseClient::connect(&group)?, scope, Token::new(Index::new(token)), json)
        }
        LeaseCommand::Migrate {
            scope,
            token,
            to,
            duration,
            council,
            key,
            identity,
            timeout,
            json,
        } => {
            let config = hybrid::Config::load(&council);
            let config = config.map_err(|error| Failure::Usage(error.to_string()))?;
            let Some(config) = config else {
                let line = format!(
                    "{}: leases migrate only in a group with `tolerates = \"byzantine\"`",
                    council.display()
                );
                return Err(Failure::Usage(line));
            };
            let asker = Asker::new(identity);
            let members = members::council(&config, &asker, timeout)?;
            let mut client = asking::connect(&members, asker.identity(), &key, timeout)?;
            let duration = Span::from(duration);
            let _waiting = Waiting::show("waiting for an answer");
            let token = token.map(Index::new).map(Token::new);
            let command = match token {
                Some(token) => custody::Command::MigrateHeld { scope, token, to, duration },
                None => custody::Command::Migrate { scope, to, duration },
            };
            let response = asking::decide(&mut client, command).map_err(|failure| match failure {
                Failure::NoAnswer(line) if token.is_some() => Failure::NoAnswer(format!(
                    "{line}; a group takes --token only when `quorate status` shows rules 2 or higher"
                )),
                other => other,
            })?;
            migrated((scope, token), to, &response, json)
        }
        LeaseCommand::List { prefix, certified, without_quorum, group, json } => {
            list(&mut LeaseClient::connect(&group)?, prefix, (certified, without_quorum), json)
        }
        LeaseCommand::Limit { leases, group, json } => data::resize(group, leases, json),
        LeaseCommand::Watch { after, for_events, group, json } => {
            watch(&mut LeaseClient::connect(&group)?, Index::new(after), for_events, json)
        }
    }
}

/// A client of either kind of group. It shows on a terminal that it waits for an answer.
enum LeaseClient {
    /// Of a Raft group.
    Raft(Box<Client<Table>>),
    /// Of a Byzantine group.
    Byzantine(Box<council::client::Client>),
    /// Of a group that tolerates lying members: PBFT orders the commands, and members sign the answers to queries.
    Hybrid(Box<council::client::Client>, Box<Unsigned>),
}

impl LeaseClient {
    fn connect(group: &LeaseGroup) -> Result<Self, Failure> {
        if let (Some(file), Some(key)) = (&group.council, &group.key) {
            if let Ok(Some(config)) = hybrid::Config::load(file) {
                let asker = Asker::new(group.identity.clone());
                let council = members::council(&config, &asker, group.timeout)?;
                let client = asking::connect(&council, asker.identity(), key, group.timeout)?;
                let unsigned = Unsigned::new(&config, asker, group.timeout)?;
                return Ok(Self::Hybrid(Box::new(client), Box::new(unsigned)));
            }
            let config = Config::load(file).map_err(|error| Failure::Usage(error.to_string()))?;
            let client = asking::connect(&config, group.identity.as_ref(), key, group.timeout);
            return client.map(Box::new).map(Self::Byzantine);
        }
        let number = GroupId::new(group.number);
        let client = Client::new(&group.nodes, number, group.timeout);
        let client = client.map_err(|error| Failure::Usage(error.to_string()))?;
        Ok(Self::Raft(Box::new(client.with_identity(group.identity.clone()))))
    }

    fn command(&mut self, command: Command) -> Result<Response, Failure> {
        let _waiting = Waiting::show("waiting for an answer");
        match self {
            Self::Raft(client) => client.command(command).map_err(Failure::from),
            Self::Byzantine(client) => match asking::ask(client, &Asked::Command(command))? {
                Answered::Done(response) => Ok(response),
                Answered::Read(_) => Err(unexpected_answer()),
            },
            Self::Hybrid(client, _) => {
                match asking::decide(client, custody::Command::Lease(command))? {
                    custody::Response::Lease(response) => Ok(response),
                    _ => Err(unexpected_answer()),
                }
            }
        }
    }

    fn query(&mut self, query: Query) -> Result<Answer, Failure> {
        let _waiting = Waiting::show("waiting for an answer");
        match self {
            Self::Raft(client) => client.query(query).map_err(Failure::from),
            Self::Hybrid(client, unsigned) => match unsigned.if_needed() {
                Some(client) => client.query(query).map_err(Failure::from),
                None => Ok(asking::read(client, &query, true)?.answer),
            },
            Self::Byzantine(client) => match asking::ask(client, &Asked::Read(query))? {
                Answered::Read(answer) => Ok(answer),
                Answered::Done(_) => Err(unexpected_answer()),
            },
        }
    }
}

/// How long a lease may be used on this computer.
#[derive(Clone, Copy)]
struct Usable {
    config: holder::Config,
    /// The time counts from before the request was sent: the holder does not know when the group granted the
    /// lease.
    asked: Instant,
}

impl Usable {
    fn with_drift(per_million: u32) -> Self {
        Self { config: holder::Config::default().with_drift(per_million), asked: Instant::now() }
    }

    fn left(self, duration: Span) -> Duration {
        Duration::from(self.config.usable(duration)).saturating_sub(self.asked.elapsed())
    }
}

fn acquire(
    client: &mut LeaseClient,
    (scope, holder): (Name, Name),
    duration: Duration,
    usable: Usable,
    json: bool,
) -> Verdict {
    let command = Command::Acquire { scope, holder, duration: Span::from(duration) };
    match client.command(command)? {
        Response::Granted { token, duration, .. } => {
            show_held(scope, holder, token, usable.left(duration), json)
        }
        other => Err(refusal(scope, None, &other)),
    }
}

fn renew(
    client: &mut LeaseClient,
    scope: Name,
    token: Token,
    usable: Usable,
    json: bool,
) -> Verdict {
    let duration = match client.command(Command::Renew { scope, token })? {
        Response::Granted { duration, .. } => duration,
        other => return Err(refusal(scope, Some(token), &other)),
    };
    // The answer to a renewal does not contain the holder's name, so a query asks for it.
    let holder_in = |answer| match answer {
        Answer::Lease(Some(lease)) if lease.token == token => Some(lease.holder),
        _ => None,
    };
    let (query, mut holder) = (Query::One { scope }, None);
    if let LeaseClient::Hybrid(client, unsigned) = client
        && unsigned.if_needed().is_none()
    {
        holder = holder_in(asking::read(client, &query, false)?.answer);
    }
    if holder.is_none() {
        holder = holder_in(client.query(query)?);
    }
    let holder = holder.ok_or_else(|| refusal(scope, Some(token), &Response::NotHeld))?;
    show_held(scope, holder, token, usable.left(duration), json)
}

fn release(client: &mut LeaseClient, scope: Name, token: Token, json: bool) -> Verdict {
    match client.command(Command::Release { scope, token })? {
        Response::Released if json => show_json(&ReleasedObject { scope, token, released: true }),
        Response::Released => show(&format!("{} is released", plain(scope.as_str()))),
        Response::Held { holder, .. } => Err(Failure::Refused(format!(
            "a critical command has granted {} to {}; release it with --council and that holder's --key, or let it run out",
            plain(scope.as_str()),
            plain(holder.as_str())
        ))),
        other => Err(refusal(scope, Some(token), &other)),
    }
}

fn list(
    client: &mut LeaseClient,
    prefix: String,
    (certified, without_quorum): (bool, bool),
    json: bool,
) -> Verdict {
    let (query, mut age) = (Query::List { prefix }, None);
    let answer = match client {
        LeaseClient::Raft(client) if without_quorum => {
            let waiting = Waiting::show("waiting for an answer");
            let answer;
            (answer, age) = client.query_anyway(query)?;
            drop(waiting);
            tell_age(age);
            answer
        }
        LeaseClient::Hybrid(client, unsigned) if certified => {
            if unsigned.if_needed().is_some() {
                return Err(Failure::Refused(
                    "the members cannot sign the read; leave out --certified".to_owned(),
                ));
            }
            let waiting = Waiting::show("waiting for an answer");
            let Certified { epoch, at, answer, .. } = asking::read(client, &query, false)?;
            drop(waiting);
            tell(&format!("as of entry {}, at the beginning of epoch {epoch}", at.entry.index));
            answer
        }
        _ if certified => {
            let line =
                "only a group with `tolerates = \"byzantine\"` has epochs; leave out --certified";
            return Err(Failure::Usage(line.to_owned()));
        }
        _ => client.query(query)?,
    };
    let Answer::Leases(leases) = answer else { return Err(unexpected_answer()) };
    if json {
        return leases.iter().try_for_each(|lease| {
            let Lease { scope, holder, token, expires_at, .. } = *lease;
            let expires_in_ms = ms(time_until(expires_at));
            show_aged(&LeaseObject { scope, holder, token, expires_in_ms }, age)
        });
    }
    if !leases.is_empty() {
        let rows: Vec<_> = leases.iter().map(row).collect();
        let head = ["SCOPE", "HOLDER", "TOKEN", "EXPIRES IN"];
        table(&head, &rows).iter().try_for_each(|line| show(line))?;
    }
    show(&match leases.len() {
        1 => "1 lease".to_owned(),
        count => format!("{count} leases"),
    })
}

/// Prints the result of a migration.
fn migrated(
    (scope, token): (Name, Option<Token>),
    to: Name,
    response: &custody::Response,
    json: bool,
) -> Verdict {
    let (name, holder) = (plain(scope.as_str()), plain(to.as_str()));
    Err(Failure::Refused(match response {
        custody::Response::Migrated { token, expires_at, .. } if json => {
            let expires_in_ms = ms(time_until(*expires_at));
            return show_json(&LeaseObject { scope, holder: to, token: *token, expires_in_ms });
        }
        custody::Response::Migrated { token, .. } => {
            return show(&format!(
                "{name} belongs to {holder} with token {token}; {holder} can use it once it has acquired it"
            ));
        }
        custody::Response::Waiting { free_at } if json => {
            return show_json(&WaitingObject { scope, to, free_in_ms: ms(time_until(*free_at)) });
        }
        custody::Response::Waiting { free_at } => {
            return show(&format!(
                "{name} moves to {holder} when the present lease has run out, in {} at most",
                readable(time_until(*free_at))
            ));
        }
        custody::Response::Lease(response) => return Err(refusal(scope, token, response)),
        custody::Response::Reserved { to, free_at } => format!(
            "{name} is already moving to {}; try again in {}",
            plain(to.as_str()),
            readable(time_until(*free_at))
        ),
        custody::Response::NotListed => {
            "the client speaks for no holder; use one that does, or give it one with `quorate council client`".to_owned()
        }
        _ => return Err(unexpected_answer()),
    }))
}

/// Why the table refused a request, and what the user can do.
fn refusal(scope: Name, token: Option<Token>, response: &Response) -> Failure {
    let scope = plain(scope.as_str());
    let token = token.map_or_else(String::new, |token| format!(" with token {token}"));
    Failure::Refused(match response {
        Response::Held { holder, token, expires_at } => {
            let (holder, left) = (plain(holder.as_str()), readable(time_until(*expires_at)));
            format!(
                "{scope} is held by {holder} with token {token} for another {left}; \
                 wait until it is released or expires"
            )
        }
        Response::Expired { free_at } => format!(
            "the lease of {scope}{token} has expired; acquire it again in {}",
            readable(time_until(*free_at))
        ),
        Response::NotHeld => format!("there is no lease of {scope}{token}; acquire it again"),
        Response::Full => {
            "the group holds as many leases as it can; release some and try again".to_owned()
        }
        Response::BadDuration { least, most } => format!(
            "a lease cannot have this duration; ask for {} to {}",
            readable(Duration::from(*least)),
            readable(Duration::from(*most))
        ),
        Response::Granted { .. } | Response::Released | Response::Swept { .. } => {
            return unexpected_answer();
        }
    })
}

fn unexpected_answer() -> Failure {
    let line = "the group sent an answer of another kind; use the `quorate` program of the group's version";
    Failure::Refused(line.to_owned())
}

/// The time until a stamp by this computer's clock. It is an estimate, good enough to be shown.
fn time_until(stamp: Stamp) -> Duration {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Duration::from_millis(stamp.millis()).saturating_sub(now)
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// A lease as `--json` prints it.
#[derive(Serialize)]
struct LeaseObject {
    scope: Name,
    holder: Name,
    token: Token,
    expires_in_ms: u64,
}

/// A lease that will move, as `--json` prints it.
#[derive(Serialize)]
struct WaitingObject {
    scope: Name,
    to: Name,
    free_in_ms: u64,
}

/// A released lease, as `--json` prints it.
#[derive(Serialize)]
struct ReleasedObject {
    scope: Name,
    token: Token,
    released: bool,
}

fn show_held(scope: Name, holder: Name, token: Token, left: Duration, json: bool) -> Verdict {
    if json {
        return show_json(&LeaseObject { scope, holder, token, expires_in_ms: ms(left) });
    }
    let (scope, holder) = (plain(scope.as_str()), plain(holder.as_str()));
    show(&format!("{scope} is held by {holder} with token {token} for {}", readable(left)))
}

fn row(lease: &Lease) -> Vec<String> {
    let (scope, holder) = (plain(lease.scope.as_str()), plain(lease.holder.as_str()));
    vec![scope, holder, lease.token.to_string(), readable(time_until(lease.expires_at))]
}
