//! How commands reach the directory of a cluster.

use crate::arguments::{address, duration, identity};
use crate::cluster::Signed;
use crate::output::Waiting;
use crate::verdict::Failure;
use clap::Args;
use quorate::id::GroupId;
use quorate_host::group::cluster::directory::{DIRECTORY, Directory};
use quorate_host::tls::Identity;
use quorate_std::client::Client;
use std::path::PathBuf;
use std::time::Duration;

/// The options of the commands of `quorate group`.
#[derive(Args, Clone, Debug)]
pub(crate) struct Nodes {
    /// The nodes, as HOST:PORT, separated by commas; or set QUORATE_NODES.
    #[arg(id = "nodes", long = "nodes", value_name = "A,B,C", default_value = crate::trial::NODE)]
    #[arg(value_delimiter = ',', value_parser = address)]
    pub(crate) addresses: Vec<String>,
    /// How long to wait for an answer, such as 500ms, 10s or 2m.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// Reach the nodes over TLS: a PEM file with your certificate for group 0 and its key, made by `quorate keys`. The CA's
    /// certificate is `authority.pem` beside it [default: no TLS].
    #[arg(long, value_name = "FILE", value_parser = identity)]
    pub(crate) identity: Option<Identity>,
}

impl From<crate::arguments::Group> for Nodes {
    fn from(it: crate::arguments::Group) -> Self {
        Self { addresses: it.nodes, timeout: it.timeout, identity: it.identity }
    }
}

/// The options for a cluster whose nodes may lie.
#[derive(Args, Clone, Debug)]
pub(crate) struct AsOperator {
    /// Where nodes may be Byzantine, use this instead of --nodes: the configuration file of any node.
    #[arg(long, value_name = "FILE", requires = "key")]
    config: Option<PathBuf>,
    /// With --config: the private key file of the operator, made by `quorate council key`.
    #[arg(long, value_name = "FILE", requires = "config")]
    key: Option<PathBuf>,
}

impl AsOperator {
    pub(crate) fn signed(&self, nodes: &Nodes) -> Option<Signed> {
        let (config, key) = self.config.clone().zip(self.key.clone())?;
        Some(Signed { config, key, identity: nodes.identity.clone(), timeout: nodes.timeout })
    }
}

pub(crate) fn connect(nodes: &Nodes) -> Result<Client<Directory>, Failure> {
    let client = Client::new(&nodes.addresses, DIRECTORY, nodes.timeout);
    let client = client.map_err(|error| Failure::Usage(error.to_string()))?;
    Ok(client.with_identity(nodes.identity.clone()))
}

/// The groups of a cluster, as ranges.
pub(crate) fn all(client: &mut Client<Directory>) -> Result<Vec<(GroupId, GroupId)>, Failure> {
    let _waiting = Waiting::show("waiting for the list of groups");
    Ok(quorate_std::__private::groups(client)?)
}
