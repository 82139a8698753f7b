//! Client IDs with one key, and the connections that they share. Each ID has one request at a time.

use super::links::{self, Greet};
use quorate::client::broadcast::{Answer, Kind, Outcome};
use quorate::id::ClientId;
use quorate_host::client::NoAnswer;
use quorate_host::client::links::Links;
use quorate_host::client::signed::{Call, Caller};
use quorate_host::clock::Clock;
use quorate_host::config::council::Config;
use quorate_host::service::Service;
use quorate_host::signing::Reply;
use quorate_host::tls::Identity;
use std::sync::Arc;
use std::time::Duration;
use tokio::select;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// How many reads from the connections may wait, each with the replies that it has completed.
const REPLIES: usize = 16;

/// How a request has ended.
pub(crate) type Ended = Result<Answer<Vec<u8>>, NoAnswer>;

/// The clients with their connections.
pub(crate) struct Sender {
    pub(crate) callers: Vec<Caller>,
    links: Links,
    /// The tasks of the connections, which end when this is dropped.
    _sending: JoinSet<()>,
    replies: mpsc::Receiver<Vec<Reply>>,
    /// What is still to be done, with the place of the caller.
    calls: Vec<(usize, Call)>,
    clock: Clock,
    within: Duration,
}

impl Sender {
    /// Starts the connections to all members, in the name of `first`. Call this on a tokio runtime.
    pub(crate) fn start(
        config: &Config,
        identity: Option<&Identity>,
        first: Caller,
        others: &[ClientId],
        within: Duration,
    ) -> Self {
        let greet: Greet = Arc::new(first.greeter());
        let mut callers: Vec<_> = others.iter().map(|client| first.another(*client)).collect();
        callers.insert(0, first);
        if !others.is_empty() {
            callers = callers.into_iter().map(Caller::signing_together).collect();
        }
        let (heard, replies) = mpsc::channel(REPLIES);
        let members = config.machine(0).members;
        let (links, sending) =
            links::start(config, identity, members, &greet, &(heard, callers.len()));
        let (calls, clock) = (Vec::new(), Clock::default());
        Self { callers, links, _sending: sending, replies, calls, clock, within }
    }

    /// Sends a request of the only client to a group whose council runs `S`, and waits for the answer.
    pub(crate) async fn ask<S: Service>(&mut self, kind: Kind, asked: &[u8]) -> Ended {
        self.begin(0, kind, asked)?;
        self.finish::<S>().await
    }

    /// Goes on with the council that follows a change of the members. There must be only one client.
    pub(crate) fn follow(&mut self, config: &Config, identity: Option<&Identity>) {
        let (mut caller, mut calls) = (self.callers.remove(0), Vec::new());
        // With an invalid key no member runs either, and the request ends at its timeout.
        let _ = caller.follow(self.clock.now(), config, &mut calls);
        *self =
            Self { clock: self.clock, ..Self::start(config, identity, caller, &[], self.within) };
        self.calls.extend(calls.into_iter().map(|call| (0, call)));
    }

    /// Waits for the answer to the request of the only client. If the future is dropped, nothing is lost.
    pub(crate) async fn finish<S: Service>(&mut self) -> Ended {
        loop {
            if let Some((_, ended)) = self.perform().pop() {
                return ended;
            }
            self.wait::<S>().await;
        }
    }

    /// Gives the next requests of the client at this place a timeout.
    pub(crate) fn within(&mut self, place: usize, within: Duration) {
        self.callers[place].within(within.into());
    }

    /// Begins a request of the client at this place, which must have none under way.
    pub(crate) fn begin(&mut self, place: usize, kind: Kind, asked: &[u8]) -> Result<(), NoAnswer> {
        let mut calls = Vec::new();
        let is_begun = self.callers[place].ask(self.clock.now(), kind, asked, &mut calls);
        self.calls.extend(calls.into_iter().map(|call| (place, call)));
        if is_begun { Ok(()) } else { Err(NoAnswer::TooLong) }
    }

    /// Sends the requests that are due, and returns those that have ended.
    pub(crate) fn perform(&mut self) -> Vec<(usize, Ended)> {
        Caller::sign_all(&mut self.callers, |place, call| self.calls.push((place, call)));
        let (mut requests, mut ended) = (Vec::new(), Vec::new());
        for (place, call) in self.calls.drain(..) {
            match call {
                Call::Send(to, request) => requests.push((to, request)),
                Call::Done(Outcome::Done(answer)) => ended.push((place, Ok(answer))),
                // The request has ended without an answer.
                _ => ended.push((place, Err(NoAnswer::Unknown { within: self.within }))),
            }
        }
        self.links.send_all(&requests);
        ended
    }

    /// Waits for replies or a deadline, and handles them. If the future is dropped, nothing is lost.
    pub(crate) async fn wait<S: Service>(&mut self) {
        let deadline = self.callers.iter().filter_map(Caller::deadline).min();
        let until = deadline.map_or_else(
            || Instant::now() + Duration::from_secs(600),
            |at| self.clock.at(at).into(),
        );
        let mut replies = Vec::new();
        select! {
            1.. = self.replies.recv_many(&mut replies, REPLIES) => {}
            () = sleep_until(until) => {}
        }
        let (now, mut calls) = (self.clock.now(), Vec::new());
        let take = |place, call| self.calls.push((place, call));
        Caller::hear_all::<S>(&mut self.callers, now, replies.into_iter().flatten(), take);
        for (place, caller) in self.callers.iter_mut().enumerate() {
            caller.tick(now, &mut calls);
            self.calls.extend(calls.drain(..).map(|call| (place, call)));
        }
    }
}
