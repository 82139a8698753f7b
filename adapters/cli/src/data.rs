//! `quorate data`: counters, texts and sets that can be changed without a quorum.

use crate::age::{show_aged, tell_age};
use crate::arguments::{Data, DataOptions, Group};
use crate::output::{Waiting, plain, show};
use crate::verdict::{Failure, Verdict};
use quorate::crdt::Error;
use quorate::data::{Command, Response, Text};
use quorate::id::GroupId;
use quorate::lease::{Name, Table};
use quorate::time::Span;
use quorate_host::client::degraded::Aged;
use quorate_host::service::data::{Answer, Beside, Entry, Query};
use quorate_host::service::either::Extended;
use quorate_std::client::Client;
use serde::Serialize;

pub(crate) fn run(command: Data) -> Verdict {
    match command {
        Data::Show { name, options } => match query(&options, Query::One { name })? {
            (Answer::Entry(entry), age) => show_entry(&entry, age, options.json),
            _ => Err(unexpected()),
        },
        Data::List { prefix, options } => {
            let prefix = crate::names::Prefix(prefix);
            let (Answer::Names(names), age) =
                query(&options, Query::List { prefix: prefix.kept() })?
            else {
                return Err(unexpected());
            };
            let names = prefix.select(names, |name| *name);
            names.iter().try_for_each(|name| show_name(*name, age, options.json))
        }
        Data::Add { name, amount, options } => change(&options, Command::Add { name, amount }),
        Data::Write { name, text, options } => change(&options, Command::Write { name, text }),
        Data::Insert { name, element, options } => {
            change(&options, Command::Insert { name, element })
        }
        Data::Remove { name, element, options } => {
            change(&options, Command::Remove { name, element })
        }
        Data::Delete { name, options } => change(&options, Command::Delete { name }),
        Data::Limit { bytes, group, json } => {
            change(&DataOptions { group, without_quorum: false, json }, Command::SetLimit { bytes })
        }
        Data::Merge { config, group } => crate::merge::run(&config, &group),
    }
}

fn connect(options: &DataOptions) -> Result<Client<Beside<Table>>, Failure> {
    let group = &options.group;
    let client = Client::new(&group.nodes, GroupId::new(group.number), group.timeout);
    let client = client.map_err(|error| Failure::Usage(error.to_string()))?;
    Ok(client.with_identity(group.identity.clone()))
}

fn query(options: &DataOptions, query: Query) -> Result<Aged<Answer>, Failure> {
    let mut client = connect(options)?;
    let waiting = Waiting::show("waiting for an answer");
    let query = Extended::Second(query);
    let (answer, age) = if options.without_quorum {
        client.query_anyway(query)?
    } else {
        (client.query(query)?, None)
    };
    drop(waiting);
    tell_age(age);
    match answer {
        Extended::Second(answer) => Ok((answer, age)),
        Extended::First(_) => Err(unexpected()),
    }
}

fn change(options: &DataOptions, command: Command) -> Verdict {
    let refused = |error| {
        let advice =
            if error == Error::Full { ", or allow more with `quorate data limit`" } else { "" };
        Failure::Refused(format!("{error}{advice}"))
    };
    show_response(ask_change(options, command)?, options.json, refused)
}

fn ask_change(options: &DataOptions, command: Command) -> Result<Aged<Response>, Failure> {
    let mut client = connect(options)?;
    let waiting = Waiting::show("waiting for an answer");
    let command = Extended::Second(command);
    let (response, age) = if options.without_quorum {
        client.command_anyway(command)?
    } else {
        (client.command(command)?, None)
    };
    drop(waiting);
    tell_age(age);
    match response {
        Extended::Second(response) => Ok((response, age)),
        Extended::First(_) => Err(unexpected()),
    }
}

fn show_response(
    (response, age): Aged<Response>,
    json: bool,
    refused: impl Fn(Error) -> Failure,
) -> Verdict {
    match response {
        Response::Count(count) if json => show_aged(&Changed { count }, age),
        Response::Count(count) => show(&count.to_string()),
        Response::Done if json => show_aged(&Done { done: true }, age),
        Response::Done => show("done"),
        Response::Refused(error) => Err(refused(error)),
        _ => Err(unexpected()),
    }
}

/// Changes how many leases the group may hold.
pub(crate) fn resize(group: Group, room: u32, json: bool) -> Verdict {
    let options = DataOptions { group, without_quorum: false, json };
    let refused = |_| {
        let line =
            "this group cannot change how many leases it holds, because it tolerates lying members";
        Failure::Refused(line.to_owned())
    };
    show_response(ask_change(&options, Command::Resize { room })?, json, refused)
}

fn show_entry(entry: &Entry, age: Option<Span>, json: bool) -> Verdict {
    if json {
        return show_aged(entry, age);
    }
    show(&format!("count: {}", entry.count))?;
    let lines = |title: &str, texts: &[Text]| {
        texts.iter().try_for_each(|it| show(&format!("{title}: {}", plain(it.as_str()))))
    };
    lines("text", &entry.texts)?;
    lines("element", &entry.elements)
}

fn show_name(name: Name, age: Option<Span>, json: bool) -> Verdict {
    if json { show_aged(&NameObject { name }, age) } else { show(&plain(name.as_str())) }
}

fn unexpected() -> Failure {
    let line = "the group sent an answer of another kind; use the `quorate` program of the group's version";
    Failure::Refused(line.to_owned())
}

/// The result of an addition as `--json` prints it.
#[derive(Serialize)]
struct Changed {
    count: i64,
}

/// The result of another change.
#[derive(Serialize)]
struct Done {
    done: bool,
}

#[derive(Serialize)]
struct NameObject {
    name: Name,
}
