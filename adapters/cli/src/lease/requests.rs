//! A series of requests to a group, with pauses of any length between them.

use super::LeaseClient;
use crate::arguments::LeaseGroup;
use crate::threads::boxed;
use crate::verdict::Failure;
use quorate::lease::{Command, Response};
use std::thread;
use std::time::Duration;

/// Keeps one client of a Raft group. Where members sign, each request gets a client of its own: programs that share a key take each
/// other's connections and request numbers, and a new client has the newest of both.
pub(super) struct Requests {
    group: LeaseGroup,
    raft: Option<LeaseClient>,
}

impl Requests {
    pub(super) fn to(group: &LeaseGroup) -> Self {
        Self { group: group.clone(), raft: None }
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
