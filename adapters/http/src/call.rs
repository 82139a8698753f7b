//! One request to the group: its timeout, whether it accepts an answer without a quorum, and its place among the others.

use crate::answer::Refusal;
use crate::gateway::Gateway;
use axum::extract::{FromRequestParts, Query};
use axum::http::request::Parts;
use quorate::lease::Table;
use quorate::time::Span;
use quorate_host::service::Service;
use quorate_host::service::data::Beside;
use quorate_tokio::Handle;
use serde::Deserialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// The longest timeout that a request may ask for, in milliseconds.
const LONGEST: u64 = 60_000;

/// The places for requests that are sent to the group. Further requests wait. Commands share their connections. Each other
/// request needs its own, and so files of this process.
/// Those that accept an answer without a quorum have their own, so that they never wait behind one that waits for a quorum.
#[derive(Clone, Debug)]
pub(crate) struct Turns {
    commands: Arc<Semaphore>,
    strict: Arc<Semaphore>,
    changes: Arc<Semaphore>,
    reads: Arc<Semaphore>,
}

impl Turns {
    pub(crate) fn new() -> Self {
        let [commands, strict, changes, reads] =
            [256, 8, 8, 4].map(|places| Arc::new(Semaphore::new(places)));
        Self { commands, strict, changes, reads }
    }
}

#[derive(Deserialize)]
struct Timeout {
    timeout_ms: Option<u64>,
}

/// A request that is to be sent to the group.
pub(crate) struct Call {
    pub(crate) gateway: Gateway,
    /// Its own timeout.
    within: Option<Duration>,
    /// From when the timeout counts.
    began: Instant,
    turn: Option<OwnedSemaphorePermit>,
}

impl FromRequestParts<Gateway> for Call {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Refusal> {
        match Query::try_from_uri(&parts.uri) {
            Ok(Query(Timeout { timeout_ms: millis @ (None | Some(1..=LONGEST)) })) => {
                let within = millis.map(Duration::from_millis);
                Ok(Self { gateway: gateway.clone(), within, began: Instant::now(), turn: None })
            }
            _ => Err(Refusal::malformed(format!("timeout_ms is a number from 1 to {LONGEST}"))),
        }
    }
}

/// What a request needs.
#[derive(Clone, Copy)]
pub(crate) enum Needs {
    /// A quorum for a command.
    Commit,
    /// A quorum for a read.
    Quorum,
    /// Any node that takes a change.
    Taker,
    /// Any node with a state.
    State,
}

impl Call {
    /// Waits until the request may be sent, and returns the handle for it. The place is kept until the call is dropped,
    /// and all handles of a call share its own timeout.
    pub(crate) async fn leases(&mut self, needs: Needs) -> Result<Handle<Table>, Refusal> {
        self.turn(needs, self.gateway.leases.clone()).await
    }

    /// The same for the data.
    pub(crate) async fn data(&mut self, needs: Needs) -> Result<Handle<Beside<Table>>, Refusal> {
        self.turn(needs, self.gateway.data.clone()).await
    }

    /// Gives up the place. The next handle waits for one again, and has the whole timeout.
    pub(crate) fn rest(&mut self) {
        self.turn = None;
    }

    async fn turn<S: Service>(
        &mut self,
        needs: Needs,
        to: Handle<S>,
    ) -> Result<Handle<S>, Refusal> {
        let Turns { commands, strict, changes, reads } = &self.gateway.turns;
        let among = match needs {
            Needs::Commit => commands,
            Needs::Quorum => strict,
            Needs::Taker => changes,
            Needs::State => reads,
        };
        if self.turn.is_none() {
            self.began = Instant::now();
            self.turn = Some(self.gateway.place(among, self.within).await?);
        }
        let waited = Duration::from_millis(Span::from(self.began.elapsed()).as_millis());
        let left = |within: Duration| within.saturating_sub(waited).max(Duration::from_millis(1));
        Ok(self.within.map(|within| to.within(left(within))).unwrap_or(to))
    }
}
