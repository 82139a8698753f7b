//! What a demo asks of its nodes, as their operator.

use super::{GROUP, Nodes, OPERATOR, Signer};
use crate::arguments::Kind;
use crate::demo::words;
use crate::files::keys_in;
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::lease::Custody;
use quorate_host::client::hybrid_cluster::{self, operator::Operator};
use quorate_host::clock::random;
use quorate_host::config::council;
use quorate_host::group::cluster::directory::{Command, DIRECTORY, Directory, Response};
use quorate_host::wire::protocol::Member;
use quorate_std::ask::Asker;
use quorate_std::council::{cluster::Connections, status};
use quorate_std::{Client, Failure};
use std::time::Duration;

/// How long a node may take to tell its status.
const STATUS: Duration = Duration::from_secs(1);

/// What a replica says about itself.
struct Standing {
    node: usize,
    /// The term or the view that it leads.
    leads: Option<u64>,
    applied: u64,
    lag: u64,
}

impl Nodes {
    pub(in crate::demo) fn asker(&self) -> Asker {
        Asker::new(self.identity.clone())
    }

    /// The configuration of a group with PBFT alone, for its clients.
    pub(in crate::demo) fn council(&self) -> Result<council::Config, String> {
        council::Config::load(&self.client_file()).map_err(words)
    }

    /// The client of a hybrid cluster that has this key.
    pub(in crate::demo) fn cluster_client(
        &self,
        key: &str,
    ) -> Result<(hybrid_cluster::Client<Custody>, Connections), String> {
        let config = crate::files::hybrid_cluster(&self.client_file()).map_err(words)?;
        let config = config.ok_or("the cluster tolerates no liar")?;
        let keys = keys_in(&self.key_file(key)).map_err(words)?;
        let client = hybrid_cluster::Client::new(&config, self.identity.clone(), keys, random());
        Ok((client.map_err(words)?, Connections::new(self.identity.clone())))
    }

    /// A client of the directory of a cluster that tolerates only crashes.
    pub(in crate::demo) fn directory(
        &self,
        patience: Duration,
    ) -> Result<Client<Directory>, String> {
        let nodes: Vec<_> =
            self.running().map(|node| self.network.advertised(node).to_string()).collect();
        let client = Client::new(&nodes, DIRECTORY, patience).map_err(words)?;
        Ok(client.with_identity(self.identity.clone()))
    }

    /// Creates the groups from 1 to `count` in a cluster.
    pub(in crate::demo) fn create(&self, count: u64, patience: Duration) -> Result<(), String> {
        let (first, last) = (GROUP, GroupId::new(count));
        let created = if self.plan.kind == Kind::HybridCluster {
            let (mut client, mut connections) = self.cluster_client(OPERATOR)?;
            let mut operator = Operator::new(&mut client, &mut connections, patience.into());
            operator.create(first, last).and_then(|_| operator.await_all())
        } else {
            let response = self.directory(patience)?.command(Command::Create { first, last });
            response.and_then(|response| match response {
                Response::Done { .. } => Ok(()),
                refused => Err(Failure::Refused(format!("{refused:?}"))),
            })
        };
        created.map_err(|why| format!("the groups were not created: {why}"))
    }

    /// The voters of a Raft group, as the first node that answers knows them.
    pub(in crate::demo) fn voters(&self) -> Vec<usize> {
        let all = self.asker().members(&self.addresses(), GROUP, STATUS);
        let votes = |it: &Member| it.role == "voter" || it.role == "leader";
        let voters = all.into_iter().flatten().filter(votes);
        voters.filter_map(|it| usize::try_from(it.node).ok()?.checked_sub(1)).collect()
    }

    /// Removes a node from its Raft group or its cluster, and waits until it has left.
    pub(in crate::demo) fn leave(&self, node: usize, patience: Duration) -> Result<(), String> {
        let group = if self.plan.kind == Kind::Cluster { DIRECTORY } else { GROUP };
        let nodes: Vec<_> = self.running().map(|node| self.address(node)).collect();
        self.asker().leave(&nodes, group, patience, NodeId::new(node as u64 + 1)).map_err(words)
    }

    /// The leader or the primary of a group, with its term or its view: the highest, if several nodes report that they lead.
    /// `other_than` is ignored.
    pub(in crate::demo) fn leader(
        &self,
        group: GroupId,
        other_than: Option<usize>,
    ) -> Option<(usize, u64)> {
        let others = self.standings(group).into_iter().filter(|it| Some(it.node) != other_than);
        others.filter_map(|it| Some((it.leads?, it.node))).max().map(|(term, node)| (node, term))
    }

    /// Whether a group has at least so many replicas that answer, and all have applied the same entries.
    pub(in crate::demo) fn agree(&self, group: GroupId, replicas: usize) -> bool {
        let all = self.standings(group);
        all.len() >= replicas.max(1)
            && all.iter().all(|it| it.applied == all[0].applied && it.lag == 0)
    }

    /// Those of the replicas that answer.
    fn standings(&self, group: GroupId) -> Vec<Standing> {
        if self.plan.kind == Kind::Byzantine {
            return self.standings_in_council().unwrap_or_default();
        }
        let ask = |node| {
            let status = self.asker().status(&self.address(node), group, STATUS).ok()?;
            // A node of a cluster also answers for a group of which it has no replica.
            let status = Some(status).filter(|it| it.role != "none")?;
            let leads = (status.role == "leader").then_some(status.term);
            Some(Standing { node, leads, applied: status.applied, lag: status.lag })
        };
        self.running().filter_map(ask).collect()
    }

    /// Asks as the first client.
    fn standings_in_council(&self) -> Option<Vec<Standing>> {
        let Signer { key, .. } = self.plan.signers.first()?;
        let keys = keys_in(&self.key_file(key)).ok()?;
        let all = status::ask(&self.council().ok()?, None, keys, ClientId::new(1), STATUS).ok()?;
        let standing = |(node, (_, answer)): (usize, (_, status::Answer))| {
            let said = answer.ok()?.summary();
            let leads = (said.primary == Some(node as u64)).then_some(said.view);
            Some(Standing { node, leads, applied: said.applied, lag: said.lag })
        };
        Some(all.into_iter().enumerate().filter_map(standing).collect())
    }
}
