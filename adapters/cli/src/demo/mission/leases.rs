//! Two clients that pass one lease in each group to and fro, by critical commands.

use super::cluster::{Cluster, HOLDERS};
use super::{PATIENCE, words};
use crate::demo::clients::name;
use quorate::id::GroupId;
use quorate::lease::custody::{Command, Response};
use quorate::lease::{self, Custody, Token};
use quorate::time::Span;
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::{Client, Transport};
use quorate_host::sorted::SortedMap;
use quorate_std::council::cluster::Connections;

const DURATION: Span = Span::secs(600);

pub(super) struct Holders {
    clients: Vec<(Client<Custody>, Connections)>,
    groups: Vec<GroupId>,
    /// The client that holds the leases, and the token in each group.
    holder: usize,
    tokens: SortedMap<GroupId, Token>,
    pub(super) commands: usize,
}

fn acquire(client: usize) -> Command {
    Command::Lease(lease::Command::Acquire {
        scope: name("baton"),
        holder: name(HOLDERS[client]),
        duration: DURATION,
    })
}

impl Holders {
    pub(super) fn new(cluster: &Cluster, groups: &[GroupId]) -> Result<Self, String> {
        let clients = HOLDERS.iter().map(|name| cluster.nodes.cluster_client(name));
        let clients = clients.collect::<Result<_, String>>()?;
        Ok(Self {
            clients,
            groups: groups.to_vec(),
            holder: 0,
            tokens: SortedMap::new(),
            commands: 0,
        })
    }

    /// Sends a command to all groups at once, and waits for the responses.
    fn send(
        &mut self,
        (from, groups): (usize, &[GroupId]),
        command: impl Fn(GroupId) -> Command,
    ) -> Result<Vec<(GroupId, Response)>, String> {
        let ((client, connections), mut sent) = (&mut self.clients[from], Vec::new());
        for group in groups {
            let request = SignedRequest::critical::<Custody>(command(*group)).map_err(words)?;
            let ticket = client.ask(
                Transport::<Custody>::now(connections),
                *group,
                (request.kind, request.asked),
                PATIENCE.into(),
            );
            sent.push((*group, ticket, request.read));
        }
        self.commands += sent.len();
        let mut responses = Vec::new();
        for (group, ticket, read) in sent {
            responses.push((
                group,
                client
                    .finish(connections, ticket)
                    .and_then(read)
                    .map_err(|it| format!("group {group}: {it}"))?,
            ));
        }
        Ok(responses)
    }

    /// Lets the first client acquire the leases.
    pub(super) fn grant(&mut self) -> Result<(), String> {
        for (group, response) in self.send((0, &self.groups.clone()), |_| acquire(0))? {
            let Response::Lease(lease::Response::Granted { token, .. }) = response else {
                return Err(format!("group {group} does not grant a free lease: {response:?}"));
            };
            self.tokens.insert(group, token);
        }
        Ok(())
    }

    /// Lets the holder pass each lease to the other client.
    pub(super) fn migrate(&mut self) -> Result<(), String> {
        let (from, to, before) = (self.holder, name(HOLDERS[1 - self.holder]), self.tokens.clone());
        let migrate = |group| Command::MigrateHeld {
            scope: name("baton"),
            token: before[&group],
            to,
            duration: DURATION,
        };
        for (group, response) in self.send((from, &self.groups.clone()), migrate)? {
            match response {
                Response::Migrated { token, .. } if token > before[&group] => {
                    self.tokens.insert(group, token)
                }
                other => {
                    return Err(format!(
                        "group {group} does not migrate the lease with a higher token: {other:?}"
                    ));
                }
            };
        }
        self.holder = 1 - from;
        self.check()
    }

    /// Checks that each group refuses the other client, and names the holder with its token.
    pub(super) fn check(&mut self) -> Result<(), String> {
        self.check_in(&self.groups.clone())
    }

    /// The same for these groups.
    pub(super) fn check_in(&mut self, groups: &[GroupId]) -> Result<(), String> {
        let other = 1 - self.holder;
        for (group, response) in self.send((other, groups), |_| acquire(other))? {
            let held = (name(HOLDERS[self.holder]), self.tokens[&group]);
            if !matches!(response, Response::Lease(lease::Response::Held { holder, token, .. }) if (holder, token) == held)
            {
                return Err(format!(
                    "the lease of group {group} has two holders: {} is answered {response:?}",
                    HOLDERS[other]
                ));
            }
        }
        Ok(())
    }
}
