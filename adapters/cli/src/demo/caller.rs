//! A client of one group of any kind. All its operations are linearizable.

use super::nodes::Nodes;
use super::words;
use crate::council::asking::{connect, in_cluster};
use quorate::data::{self, Text};
use quorate::group::Decree;
use quorate::id::GroupId;
use quorate::lease::{Command, Custody, Name, Response, Table, custody};
use quorate_host::config::hybrid;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Rules};
use quorate_host::service::data::{self as texts, Beside};
use quorate_host::service::either::Extended;
use quorate_host::service::lease::{Answer, Query};
use quorate_std::{Client, Failure, council};
use std::time::Duration;

/// How a request reaches its group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Way {
    /// Raft orders it.
    Normal,
    /// The client signs it, and a group with PBFT alone orders it.
    Signed,
    /// The client signs it, and the council of a hybrid group orders it.
    Critical,
}

/// The client for each way. A request that fails with [`Failure::Unknown`] may take effect. Any other failure has no effect.
pub(super) enum Caller {
    Normal(Box<Client<Beside<Table>>>),
    Signed(Box<council::client::Client>, Duration),
    Critical(Box<council::client::Client>, Duration),
}

impl Caller {
    /// A client of normal commands that knows only these nodes.
    pub(super) fn normal(
        addresses: &[String],
        group: GroupId,
        patience: Duration,
    ) -> Result<Self, String> {
        Ok(Self::Normal(Box::new(Client::new(addresses, group, patience).map_err(words)?)))
    }

    /// A client of nodes without TLS. If it signs, it uses the key of this name.
    pub(super) fn new(
        nodes: &Nodes,
        (group, way): (GroupId, Way),
        key: &str,
        patience: Duration,
    ) -> Result<Self, String> {
        let (file, key) = (nodes.client_file(), nodes.key_file(key));
        let in_group = |config| connect(&config, None, &key, patience).map_err(words);
        match way {
            Way::Normal => Self::normal(&nodes.addresses(), group, patience),
            Way::Signed => Ok(Self::Signed(Box::new(in_group(nodes.council()?)?), patience)),
            Way::Critical => {
                let found = in_cluster((&file, group.number()), None, &key, patience);
                let client = match found.map_err(words)? {
                    Some(client) => client,
                    None => {
                        let config = hybrid::Config::load(&file).map_err(words)?;
                        in_group(config.ok_or("the group tolerates no liar")?.council)?
                    }
                };
                Ok(Self::Critical(Box::new(client), patience))
            }
        }
    }

    /// Sends a command of the lease table.
    pub(super) fn command(&mut self, command: Command) -> Result<Response, Failure> {
        let response = match self {
            Self::Normal(client) => match client.command(Extended::First(command))? {
                Extended::First(response) => Some(response),
                Extended::Second(_) => None,
            },
            Self::Signed(client, within) => {
                match known(client.ask::<Table>(&Asked::Command(command)), *within)?.1 {
                    Answered::Done(response) => Some(response),
                    Answered::Read(_) => None,
                }
            }
            Self::Critical(client, within) => {
                let asked = Asked::Command(Decree::Critical(custody::Command::Lease(command)));
                match known(client.ask::<Rules<Custody>>(&asked), *within)?.1 {
                    Answered::Done(Decided::Done(custody::Response::Lease(it))) => Some(it),
                    Answered::Done(Decided::Said(refusal)) => {
                        return Err(Failure::Refused(format!("the group refuses: {refusal:?}")));
                    }
                    _ => None,
                }
            }
        };
        response.ok_or_else(Failure::nonsense)
    }

    /// Reads the lease table.
    pub(super) fn query(&mut self, query: Query) -> Result<Answer, Failure> {
        match self {
            Self::Normal(client) => match client.query(Extended::First(query))? {
                Extended::First(answer) => Ok(answer),
                Extended::Second(_) => Err(Failure::nonsense()),
            },
            Self::Signed(client, within) => {
                match known(client.ask::<Table>(&Asked::Read(query)), *within)?.1 {
                    Answered::Read(answer) => Ok(answer),
                    Answered::Done(_) => Err(Failure::nonsense()),
                }
            }
            Self::Critical(client, within) => {
                Ok(known(client.read_newest::<Custody>(&query), *within)?.answer)
            }
        }
    }

    pub(super) fn write(&mut self, name: Name, text: Text) -> Result<(), Failure> {
        match self.of_texts()?.command(Extended::Second(data::Command::Write { name, text }))? {
            Extended::Second(data::Response::Done) => Ok(()),
            other => Err(Failure::Refused(format!("the group refuses: {other:?}"))),
        }
    }

    /// The text of a name. It is empty if none was written.
    pub(super) fn read(&mut self, name: Name) -> Result<String, Failure> {
        match self.of_texts()?.query(Extended::Second(texts::Query::One { name }))? {
            Extended::Second(texts::Answer::Entry(entry)) => {
                Ok(entry.texts.last().map_or_else(String::new, ToString::to_string))
            }
            _ => Err(Failure::nonsense()),
        }
    }

    fn of_texts(&mut self) -> Result<&mut Client<Beside<Table>>, Failure> {
        match self {
            Self::Normal(client) => Ok(client),
            _ => Err(Failure::Refused("only normal commands use texts".to_owned())),
        }
    }
}

/// A signed request without an answer may always take effect.
fn known<T>(answer: Result<T, council::client::Failure>, within: Duration) -> Result<T, Failure> {
    answer.map_err(|_| Failure::Unknown { within })
}
