//! A series of requests to a group, with pauses of any length between them.

use super::LeaseClient;
use super::time::GroupTime;
use crate::arguments::LeaseGroup;
use crate::threads::boxed;
use crate::verdict::Failure;
use quorate::lease::{Command, Name, Response};
use quorate_host::service::lease::{Answer, Query};
use std::thread;
use std::time::Duration;

/// Keeps one client of a Raft group. Where members sign, each request gets a client of its own: programs that share a key take each
/// other's connections and request numbers, and a new client has the newest of both.
pub(super) struct Requests {
    group: LeaseGroup,
    raft: Option<LeaseClient>,
    /// The way through Raft in a group with both protocols.
    unsigned: Option<Box<Self>>,
    pub(super) time: GroupTime,
}

/// The same group for requests that are not signed, if it has both protocols.
pub(super) fn through_raft(group: &LeaseGroup) -> Option<LeaseGroup> {
    let file = group.council.as_ref()?;
    let node = quorate_host::config::hybrid::Config::load(file).ok()??.node;
    let nodes = node.members.iter().map(|it| it.address.clone()).collect();
    let is_cluster = matches!(crate::files::hybrid_cluster(file), Ok(Some(_)));
    let number = if is_cluster { group.number } else { node.group.id };
    Some(LeaseGroup { nodes, number, council: None, key: None, ..group.clone() })
}

impl Requests {
    pub(super) fn to(group: &LeaseGroup) -> Self {
        let unsigned = through_raft(group).map(|it| Box::new(Self::to(&it)));
        Self { group: group.clone(), raft: None, unsigned, time: GroupTime::of(group) }
    }

    /// Reads a lease in the way that costs the group least: the signed requests of many clients that wait would hold up the
    /// holder's renewals. Where members sign, the answer is only a hint.
    pub(super) fn glance(&mut self, scope: Name, may_be_old: bool) -> Result<Answer, Failure> {
        let query = Query::One { scope };
        if let Some(Ok(answer)) = self.unsigned.as_mut().map(|it| it.glance(scope, may_be_old)) {
            return Ok(answer);
        }
        self.make(|client| if may_be_old { client.read_stale(query) } else { client.read(query) })
    }

    /// Gives up a signed request after this time at the latest. If its key is shared, its answer may be lost for good.
    pub(super) fn limit_signed(&mut self, timeout: Duration) {
        if self.group.council.is_some() {
            self.group.timeout = self.group.timeout.min(timeout);
        }
    }

    pub(super) fn send(&mut self, command: Command) -> Result<Response, Failure> {
        self.make(|client| client.send(command))
    }

    /// Makes a request that may take as long as `--timeout` says.
    pub(super) fn make<T>(
        &mut self,
        request: impl FnOnce(&mut LeaseClient) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.make_within(self.group.timeout, request)
    }

    pub(super) fn make_within<T>(
        &mut self,
        timeout: Duration,
        request: impl FnOnce(&mut LeaseClient) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let connect = || LeaseClient::connect(&LeaseGroup { timeout, ..self.group.clone() });
        let mut client = self.raft.take().map_or_else(connect, Ok)?;
        if let LeaseClient::Raft(raft) = &mut client {
            raft.within(timeout);
        }
        let answer = request(&mut client);
        match client {
            LeaseClient::Raft(_) => self.raft = Some(client),
            // To close this client takes seconds if a member is silent, and the lease's time is running.
            _ => drop(thread::Builder::new().spawn(boxed(move || drop(client)))),
        }
        answer
    }
}
