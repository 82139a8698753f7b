//! The options with which a client reaches a group, and the roles of clients.

use super::{address, duration, identity, number};
use crate::trial;
use clap::{Args, ValueEnum};
use quorate_host::tls::{Identity, Role};
use quorate_std::ask::Asker;
use std::path::PathBuf;
use std::time::Duration;

/// The options of commands that ask a group.
#[derive(Args, Clone, Debug)]
pub(crate) struct Group {
    /// The group's nodes, as HOST:PORT, separated by commas; or set QUORATE_NODES.
    #[arg(long, value_name = "A,B,C", default_value = trial::NODE, value_delimiter = ',', value_parser = address)]
    pub(crate) nodes: Vec<String>,
    /// The group's id, as in its nodes' configuration files.
    #[arg(long = "group", value_name = "N", default_value = "1", value_parser = number)]
    pub(crate) number: u64,
    /// How long to wait for an answer, such as 500ms, 10s or 2m.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// Reach the nodes over TLS: a PEM file with your certificate and its key, made by `quorate keys`. The CA's certificate
    /// is `authority.pem` beside it [default: no TLS].
    #[arg(long, value_name = "FILE", value_parser = identity)]
    pub(crate) identity: Option<Identity>,
}

impl Group {
    /// Asks the nodes, over TLS if there is an identity.
    pub(crate) fn asker(&self) -> Asker {
        Asker::new(self.identity.clone()).patient(self.timeout)
    }
}

/// The options of commands that ask a group for leases: a Raft group by its nodes, or a Byzantine one by a
/// configuration file and a key.
#[derive(Args, Clone, Debug)]
pub(crate) struct LeaseGroup {
    /// The group's nodes, as HOST:PORT, separated by commas; or set QUORATE_NODES.
    #[arg(long, value_name = "A,B,C", default_value = trial::NODE, value_delimiter = ',', value_parser = address)]
    pub(crate) nodes: Vec<String>,
    /// The group's id, as in its nodes' configuration files. With --council, only a cluster needs it.
    #[arg(long = "group", value_name = "N", default_value = "1", value_parser = number)]
    pub(crate) number: u64,
    /// Use a PBFT group instead of --nodes: the configuration file of any of its members. In a group with
    /// `tolerates = "byzantine"`, PBFT then orders the command or the read, and the members sign the answer; with --nodes, Raft does.
    #[arg(long, value_name = "FILE", requires = "key", conflicts_with = "nodes")]
    pub(crate) council: Option<PathBuf>,
    /// With --council: the private key file of a client of that group, made by `quorate council key`.
    #[arg(long, value_name = "FILE", requires = "council")]
    pub(crate) key: Option<PathBuf>,
    /// How long to wait for an answer, such as 500ms, 10s or 2m.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// Reach the nodes over TLS: a PEM file with your certificate and its key, made by `quorate keys`. The CA's certificate
    /// is `authority.pem` beside it [default: no TLS].
    #[arg(long, value_name = "FILE", value_parser = identity)]
    pub(crate) identity: Option<Identity>,
}

/// What a client may do.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ClientRole {
    Read,
    Lease,
    Administer,
}

impl From<ClientRole> for Role {
    fn from(role: ClientRole) -> Self {
        match role {
            ClientRole::Read => Self::Read,
            ClientRole::Lease => Self::Lease,
            ClientRole::Administer => Self::Administer,
        }
    }
}
