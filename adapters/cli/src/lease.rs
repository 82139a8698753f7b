//! `quorate lease`: run a command under a lease; acquire, renew, release, show and watch leases.

mod holding;
#[cfg(any(target_os = "linux", target_os = "macos"))]
mod job;
mod requests;
mod time;
mod watch;

use self::time::GroupTime;
use crate::age::{show_aged, tell_age};
use crate::arguments::{Lease as LeaseCommand, LeaseGroup};
use crate::council::unsigned::Unsigned;
use crate::council::{asking, members};
use crate::data;
use crate::names::{Given, Prefix};
use crate::output::{Waiting, plain, readable, show, show_json, table, tell};
use crate::verdict::{Failure, Verdict};
use holding::{Acquisition, Held, Stop};
use quorate::id::{GroupId, Index};
use quorate::lease::{Command, Name, Response, Table, Token, custody, holder};
use quorate::time::Span;
use quorate_host::clock::uptime;
use quorate_host::config::council::Config;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::Certified;
use quorate_host::service::lease::{Answer, Lease, Query, page};
use quorate_std::ask::Asker;
use quorate_std::client::Client;
use quorate_std::council;
use requests::Requests;
use serde::Serialize;
use std::time::Duration;
use watch::watch;

pub(crate) fn run(command: LeaseCommand) -> Verdict {
    match command {
        #[cfg(any(target_os = "linux", target_os = "macos"))]
        LeaseCommand::Run(job) => job::run(job),
        #[cfg(any(target_os = "linux", target_os = "macos"))]
        LeaseCommand::Guardian { command } => job::guard(&command),
        #[cfg(any(target_os = "linux", target_os = "macos"))]
        LeaseCommand::Exec { guardian, command } => job::exec(guardian, &command),
        #[cfg(not(any(target_os = "linux", target_os = "macos")))]
        LeaseCommand::Run(_) | LeaseCommand::Guardian { .. } | LeaseCommand::Exec { .. } => {
            Err(Failure::Usage("`lease run` needs Linux or macOS; use `lease acquire`".to_owned()))
        }
        LeaseCommand::Acquire { scope, holder, duration, wait, clock_drift, group, json } => {
            let config = holder::Config::default().with_drift(clock_drift);
            let wait = wait.map(|limit| limit.unwrap_or(Duration::MAX));
            acquire(
                &Acquisition { scope, holder, is_unique: false, duration, config, wait, group },
                json,
            )
        }
        LeaseCommand::Renew { scope, token, clock_drift, group, json } => {
            let config = holder::Config::default().with_drift(clock_drift);
            renew(&mut Requests::to(&group), &scope, Token::new(Index::new(token)), config, json)
        }
        LeaseCommand::Release { scope, token, group, json } => {
            let token = Token::new(Index::new(token));
            Requests::to(&group).make(|client| release(client, &scope, token, json))
        }
        LeaseCommand::Get { scope, group, json } => {
            Requests::to(&group).make(|client| get(client, &scope, &GroupTime::of(&group), json))
        }
        LeaseCommand::Migrate {
            scope,
            token,
            to,
            duration,
            council,
            group,
            key,
            identity,
            timeout,
            json,
        } => {
            let time = GroupTime::of(&LeaseGroup {
                nodes: Vec::new(),
                number: group,
                council: Some(council.clone()),
                key: Some(key.clone()),
                timeout,
                identity: identity.clone(),
            });
            let mut client = match asking::in_cluster(
                (&council, group),
                identity.as_ref(),
                &key,
                timeout,
            )? {
                Some(client) => client,
                None => {
                    let config = quorate_host::config::hybrid::Config::load(&council);
                    let config = config.map_err(|error| Failure::Usage(error.to_string()))?;
                    let Some(config) = config else {
                        let line = format!(
                            "{}: leases migrate only in a group with `tolerates = \"byzantine\"`",
                            council.display()
                        );
                        return Err(Failure::Usage(line));
                    };
                    let asker = Asker::new(identity).patient(timeout);
                    let members = members::present(&config, &asker, timeout)?.council;
                    asking::connect(&members, asker.identity(), &key, timeout)?
                }
            };
            let duration = Span::from(duration);
            let waiting = Waiting::show("waiting for an answer");
            let token = token.map(Index::new).map(Token::new);
            let command = match token {
                Some(token) => custody::Command::MigrateHeld {
                    scope: scope.name,
                    token,
                    to: to.name,
                    duration,
                },
                None => custody::Command::Migrate { scope: scope.name, to: to.name, duration },
            };
            let sent = uptime();
            let response = asking::decide(&mut client, command).map_err(|failure| match failure {
                Failure::NoAnswer(line) if token.is_some() => Failure::NoAnswer(format!(
                    "{line}; a group takes --token only when `quorate status` shows rules 2 or higher"
                )),
                other => other,
            })?;
            drop(waiting);
            migrated((&scope, token), &to, sent, &response, &time, json)
        }
        LeaseCommand::List { prefix, certified, without_quorum, group, json } => list(
            &mut LeaseClient::connect(&group)?,
            &Prefix(prefix),
            (certified, without_quorum),
            &GroupTime::of(&group),
            json,
        ),
        LeaseCommand::Limit { leases, group, json } => data::resize(group, leases, json),
        LeaseCommand::Watch { after, for_events, group, json } => {
            watch(&mut LeaseClient::connect(&group)?, after, for_events, json)
        }
    }
}

/// A client of either kind of group.
enum LeaseClient {
    /// Of a Raft group.
    Raft(Box<Client<Table>>),
    /// Of a Byzantine group.
    Byzantine(Box<council::client::Client>),
    /// Of a group that tolerates lying members: PBFT orders the commands, and members sign the answers to queries.
    Hybrid(Box<council::client::Client>, Option<Box<Unsigned>>),
}

impl LeaseClient {
    fn connect(group: &LeaseGroup) -> Result<Self, Failure> {
        if let (Some(file), Some(key)) = (&group.council, &group.key) {
            if let Some(client) = asking::in_cluster(
                (file, group.number),
                group.identity.as_ref(),
                key,
                group.timeout,
            )? {
                return Ok(Self::Hybrid(Box::new(client), None));
            }
            if let Ok(Some(config)) = quorate_host::config::hybrid::Config::load(file) {
                let asker = Asker::new(group.identity.clone()).patient(group.timeout);
                let council = members::present(&config, &asker, group.timeout)?.council;
                let client = asking::connect(&council, asker.identity(), key, group.timeout)?;
                let unsigned = Unsigned::new(&config, asker, group.timeout)?;
                return Ok(Self::Hybrid(Box::new(client), Some(Box::new(unsigned))));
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

    /// Sends a command, and shows on a terminal that it waits for the answer.
    fn command(&mut self, command: Command) -> Result<Response, Failure> {
        let _waiting = Waiting::show("waiting for an answer");
        self.send(command)
    }

    /// Sends a query, and shows on a terminal that it waits for the answer.
    fn query(&mut self, query: Query) -> Result<Answer, Failure> {
        let _waiting = Waiting::show("waiting for an answer");
        self.read(query)
    }

    fn send(&mut self, command: Command) -> Result<Response, Failure> {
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

    fn read(&mut self, query: Query) -> Result<Answer, Failure> {
        match self {
            Self::Raft(client) => client.query(query).map_err(Failure::from),
            Self::Hybrid(client, unsigned) => match unsigned.as_mut().and_then(|it| it.if_needed())
            {
                Some(client) => client.query(query).map_err(Failure::from),
                None => Ok(asking::read(client, &query, true)?.answer),
            },
            Self::Byzantine(client) => match asking::ask(client, &Asked::Read(query))? {
                Answered::Read(answer) => Ok(answer),
                Answered::Done(_) => Err(unexpected_answer()),
            },
        }
    }

    /// Reads without a place in the order of a Byzantine group. The answer may be old.
    fn read_stale(&mut self, query: Query) -> Result<Answer, Failure> {
        let Self::Byzantine(client) = self else { return self.read(query) };
        match asking::ask(client, &Asked::StaleRead(query))? {
            Answered::Read(answer) => Ok(answer),
            Answered::Done(_) => Err(unexpected_answer()),
        }
    }
}

fn acquire(acquisition: &Acquisition, json: bool) -> Verdict {
    let Acquisition { scope, holder, wait, group, .. } = acquisition;
    let mut client = Requests::to(group);
    let waiting = Waiting::show(if wait.is_some() {
        "waiting for the lease"
    } else {
        "waiting for an answer"
    });
    let held = acquisition.obtain(&mut client, &Held::is_worth_reporting, &Stop::default())?;
    drop(waiting);
    show_held(scope, holder, held, json).inspect_err(|failure| {
        if *failure != Failure::OutputClosed {
            // The user is told of a failure, and so will not release the lease. If this fails too, it runs out.
            let _ = client.send(Command::Release { scope: scope.name, token: held.token });
        }
    })
}

fn renew(
    client: &mut Requests,
    scope: &Given,
    token: Token,
    config: holder::Config,
    json: bool,
) -> Verdict {
    let waiting = Waiting::show("waiting for an answer");
    let held = Held::renew(client, scope, token, config)?
        .map_err(|it| refusal(scope, Some(token), &it, &client.time))?;
    let holder = client.make(|client| holder_of(client, scope, token))?;
    let holder =
        holder.ok_or_else(|| refusal(scope, Some(token), &Response::NotHeld, &client.time))?;
    let held = held.refreshed(client, scope, &Held::is_worth_reporting)?;
    drop(waiting);
    show_held(scope, &holder.into(), held, json)
}

/// The holder of the lease with this token. The answer to a renewal does not name it.
fn holder_of(
    client: &mut LeaseClient,
    scope: &Given,
    token: Token,
) -> Result<Option<Name>, Failure> {
    let holder_in = |answer| match answer {
        Answer::Lease(Some(lease)) if lease.token == token => Some(lease.holder),
        _ => None,
    };
    let query = Query::One { scope: scope.name };
    if let LeaseClient::Hybrid(client, unsigned) = client
        && unsigned.as_mut().is_none_or(|it| it.if_needed().is_none())
        && let Some(holder) = holder_in(asking::read(client, &query, false)?.answer)
    {
        return Ok(Some(holder));
    }
    client.read(query).map(holder_in)
}

fn release(client: &mut LeaseClient, scope: &Given, token: Token, json: bool) -> Verdict {
    released(scope, token, &client.command(Command::Release { scope: scope.name, token })?)?;
    if json {
        return show_json(&ReleasedObject { scope, token, released: true });
    }
    show(&format!("{scope} is released"))
}

/// What the response to a release means.
fn released(scope: &Given, token: Token, response: &Response) -> Verdict {
    match response {
        Response::Released => Ok(()),
        Response::Held { holder, .. } => Err(Failure::Refused(format!(
            "a critical command has granted {scope} to {}; release it with --council and that holder's --key, or let it run out",
            plain(holder.as_str())
        ))),
        other => Err(refusal(scope, Some(token), other, &GroupTime::default())),
    }
}

fn get(client: &mut LeaseClient, scope: &Given, time: &GroupTime, json: bool) -> Verdict {
    let Answer::Lease(lease) = client.query(Query::One { scope: scope.name })? else {
        return Err(unexpected_answer());
    };
    let Some(Lease { holder, token, expires_at, .. }) = lease else {
        return Err(Failure::Refused(format!("{scope} is not held; it can be acquired")));
    };
    show_lease(scope, &holder.into(), token, time.until(expires_at), json)
}

fn list(
    client: &mut LeaseClient,
    prefix: &Prefix,
    (certified, without_quorum): (bool, bool),
    time: &GroupTime,
    json: bool,
) -> Verdict {
    let mut age = None;
    let answer = match client {
        LeaseClient::Raft(client) if without_quorum => {
            let waiting = Waiting::show("waiting for an answer");
            let answer = whole_list(prefix, |query| {
                let (answer, own) = client.query_anyway(query)?;
                age = age.max(own);
                Ok(answer)
            })?;
            drop(waiting);
            tell_age(age);
            answer
        }
        LeaseClient::Hybrid(client, unsigned) if certified => {
            if unsigned.as_mut().is_some_and(|it| it.if_needed().is_some()) {
                return Err(Failure::Refused(
                    "the members cannot sign the read; leave out --certified".to_owned(),
                ));
            }
            let waiting = Waiting::show("waiting for an answer");
            let query = Query::List { prefix: prefix.kept() };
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
        _ => whole_list(prefix, |query| client.query(query))?,
    };
    let Answer::Leases(leases) = answer else { return Err(unexpected_answer()) };
    let leases = prefix.select(leases, |lease| lease.scope);
    if json {
        return leases.iter().try_for_each(|lease| {
            let Lease { scope, holder, token, expires_at, .. } = *lease;
            let expires_in_ms = ms(time.until(expires_at));
            let (scope, holder) = (&scope.into(), &holder.into());
            show_aged(&LeaseObject { scope, holder, token, expires_in_ms }, age)
        });
    }
    if !leases.is_empty() {
        let rows: Vec<_> = leases.iter().map(|it| row(it, time)).collect();
        let head = ["SCOPE", "HOLDER", "TOKEN", "EXPIRES IN"];
        table(&head, &rows).iter().try_for_each(|line| show(line))?;
    }
    show(&match leases.len() {
        1 => "1 lease".to_owned(),
        count => format!("{count} leases"),
    })
}

/// Asks for a list. One that is too long for an answer comes in pages, each of its own moment, if the node knows pages.
fn whole_list(
    prefix: &Prefix,
    mut ask: impl FnMut(Query) -> Result<Answer, Failure>,
) -> Result<Answer, Failure> {
    const PAGE: usize = 10_000;
    let refusal = match ask(Query::List { prefix: prefix.kept() }) {
        Err(refusal @ Failure::Refused(_)) => refusal,
        whole => return whole,
    };
    let mut all: Vec<Lease> = Vec::new();
    loop {
        let answer = ask(page::query(&prefix.kept(), all.last().map(|it| it.scope), PAGE))?;
        let Some(leases) = page::leases_in(answer) else { return Err(refusal) };
        all.extend_from_slice(&leases);
        if leases.len() < PAGE {
            return Ok(Answer::Leases(all));
        }
    }
}

/// Prints the result of a migration that was sent at this [`uptime`].
fn migrated(
    (scope, token): (&Given, Option<Token>),
    to: &Given,
    sent: Duration,
    response: &custody::Response,
    time: &GroupTime,
    json: bool,
) -> Verdict {
    // The answer to a repeated migration is about a lease that began earlier, so the duration alone does not tell.
    let is_over = |duration: Span, expires_at| {
        uptime() >= sent + Duration::from(duration) || ms(time.until(expires_at)) == 0
    };
    Err(Failure::Refused(match response {
        custody::Response::Migrated { token, duration, expires_at } if is_over(*duration, *expires_at) => format!(
            "{scope} has moved to {to} with token {token}, but by this computer's clock that lease has run out; \
             acquire it, or migrate it with a longer --for"
        ),
        custody::Response::Migrated { token, expires_at, .. } if json => {
            let expires_in_ms = ms(time.until(*expires_at));
            return show_json(&LeaseObject { scope, holder: to, token: *token, expires_in_ms });
        }
        custody::Response::Migrated { token, .. } => {
            return show(&format!(
                "{scope} belongs to {to} with token {token}; {to} can use it once it has acquired it"
            ));
        }
        custody::Response::Waiting { free_at } if json => {
            return show_json(&WaitingObject { scope, to, free_in_ms: ms(time.until(*free_at)) });
        }
        custody::Response::Waiting { free_at } => {
            return show(&format!(
                "{scope} moves to {to} when the present lease has run out, in {} at most",
                readable(time.until(*free_at))
            ));
        }
        custody::Response::Lease(response) => return Err(refusal(scope, token, response, time)),
        custody::Response::Reserved { to, free_at } => format!(
            "{scope} is already moving to {}; try again in {}",
            plain(to.as_str()),
            readable(time.until(*free_at))
        ),
        custody::Response::NotListed => {
            "the client speaks for no holder; use one that does, or give it one with `quorate council client`".to_owned()
        }
        _ => return Err(unexpected_answer()),
    }))
}

/// Why the table refused a request, and what the user can do.
fn refusal(scope: &Given, token: Option<Token>, response: &Response, time: &GroupTime) -> Failure {
    let token = token.map_or_else(String::new, |token| format!(" with token {token}"));
    Failure::Refused(match response {
        Response::Held { holder, token, expires_at } => {
            let (holder, left) = (plain(holder.as_str()), readable(time.until(*expires_at)));
            format!(
                "{scope} is held by {holder} with token {token} for another {left}; \
                 wait until it is released or expires"
            )
        }
        Response::Expired { free_at } => format!(
            "the lease of {scope}{token} has expired; acquire it again in {}",
            readable(time.until(*free_at))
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

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// A lease as `--json` prints it.
#[derive(Serialize)]
struct LeaseObject<'a> {
    scope: &'a Given,
    holder: &'a Given,
    token: Token,
    expires_in_ms: u64,
}

/// A lease that will move, as `--json` prints it.
#[derive(Serialize)]
struct WaitingObject<'a> {
    scope: &'a Given,
    to: &'a Given,
    free_in_ms: u64,
}

/// A released lease, as `--json` prints it.
#[derive(Serialize)]
struct ReleasedObject<'a> {
    scope: &'a Given,
    token: Token,
    released: bool,
}

fn show_held(scope: &Given, holder: &Given, held: Held, json: bool) -> Verdict {
    let shown = show_lease(scope, holder, held.token, held.left(), json);
    // A full pipe can delay the output for any time.
    check_left(scope, holder, held.token, held.left()).and(shown)
}

/// A lease with no time left is a failure, because a script takes success to mean that the lease is held.
fn check_left(scope: &Given, holder: &Given, token: Token, left: Duration) -> Verdict {
    if ms(left) == 0 {
        return Err(Failure::Refused(format!(
            "{scope} is not held: by this computer's clock, the lease of {holder} with token {token} has run out"
        )));
    }
    Ok(())
}

fn show_lease(scope: &Given, holder: &Given, token: Token, left: Duration, json: bool) -> Verdict {
    check_left(scope, holder, token, left)?;
    if json {
        return show_json(&LeaseObject { scope, holder, token, expires_in_ms: ms(left) });
    }
    show(&format!("{scope} is held by {holder} with token {token} for {}", readable(left)))
}

fn row(lease: &Lease, time: &GroupTime) -> Vec<String> {
    let (scope, holder) = (plain(lease.scope.as_str()), plain(lease.holder.as_str()));
    vec![scope, holder, lease.token.to_string(), readable(time.until(lease.expires_at))]
}
