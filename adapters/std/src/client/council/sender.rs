//! One client of a council with its connections. It has one request at a time.

use super::StartError;
use super::links::{Greet, Links, Opened};
use crate::client::boxed;
use crate::client::stream::Stream;
use quorate::client::broadcast::{Answer, Kind, Outcome};
use quorate::id::GroupId;
use quorate_host::client::signed::{Call, Caller};
use quorate_host::clock::Clock;
use quorate_host::config::council::Config;
use quorate_host::service::Service;
use quorate_host::signing::Reply;
use quorate_host::tls::Identity;
use quorate_host::wire::frame::{self, Kind as Frame};
use serde::de::DeserializeOwned;
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::task::Poll;
use std::thread;
use std::time::{Duration, Instant};

/// How many replies may wait.
const REPLIES: usize = 16;

/// What `f + 1` members have answered. `None` if they have not in time.
pub(crate) type Ended = Option<Answer<Vec<u8>>>;

pub(crate) struct Sender {
    pub(crate) caller: Caller,
    /// What is still to be done.
    calls: Vec<Call>,
    replies: Receiver<Reply>,
    /// Declared after `replies`, which is dropped first: then the threads of the links end.
    links: Links,
    clock: Clock,
}

impl Sender {
    /// Starts the threads for the connections to all members.
    pub(crate) fn start(
        config: &Config,
        identity: Option<&Identity>,
        caller: Caller,
    ) -> Result<Self, StartError> {
        let (replies, links) = connect(config, identity, &caller)?;
        Ok(Self { caller, calls: Vec::new(), replies, links, clock: Clock::default() })
    }

    /// Lets the threads end in the background, so that a member that cannot be reached delays no drop.
    pub(crate) fn detach(&mut self) {
        self.links.threads.detach();
    }

    /// Begins a request. Returns `false` if it is too long.
    pub(crate) fn begin(&mut self, kind: Kind, asked: &[u8]) -> bool {
        self.caller.ask(self.clock.now(), kind, asked, &mut self.calls)
    }

    /// Goes on with the council that follows a change of the members.
    pub(crate) fn follow(
        &mut self,
        config: &Config,
        identity: Option<&Identity>,
    ) -> Result<(), StartError> {
        // With an invalid key no member runs either, and the request ends at its timeout.
        let _ = self.caller.follow(self.clock.now(), config, &mut self.calls);
        (self.replies, self.links) = connect(config, identity, &self.caller)?;
        self.detach();
        Ok(())
    }

    /// Waits until the request has ended, and for so long at most. The council runs `S`.
    pub(crate) fn wait<S: Service>(&mut self, longest: Duration) -> Poll<Ended> {
        let began = Instant::now();
        loop {
            for call in self.calls.drain(..) {
                match call {
                    Call::Send(to, request) => self.links.send(to, &*request, false),
                    Call::Done(Outcome::Done(answer)) => return Poll::Ready(Some(answer)),
                    _ => return Poll::Ready(None),
                }
            }
            let Some(left) = longest.checked_sub(began.elapsed()) else { return Poll::Pending };
            let now = self.clock.now().mono;
            let wait = self.caller.deadline().map_or(Duration::ZERO, |at| at.since(now).into());
            if let Ok(reply) = self.replies.recv_timeout(wait.min(left)) {
                self.caller.hear::<S>(self.clock.now(), reply, &mut self.calls);
            }
            self.caller.tick(self.clock.now(), &mut self.calls);
        }
    }

    /// Waits until the request has ended.
    pub(crate) fn finish<S: Service>(&mut self) -> Ended {
        match self.wait::<S>(Duration::MAX) {
            Poll::Ready(ended) => ended,
            Poll::Pending => None,
        }
    }
}

fn connect(
    config: &Config,
    identity: Option<&Identity>,
    caller: &Caller,
) -> Result<(Receiver<Reply>, Links), StartError> {
    let ((sender, replies), group) = (sync_channel(REPLIES), config.group);
    let opened: Opened = Arc::new(move |stream| read(stream, group, &sender, |it| it));
    let greet: Greet = Arc::new(caller.greeter());
    Ok((replies, Links::start(config, identity, config.machine(0).members, &greet, &opened)?))
}

/// Starts a thread that reads a member's replies until the connection ends, and then closes it for writing
/// too.
pub(super) fn read<T: DeserializeOwned, U: Send + 'static>(
    stream: &Arc<Stream>,
    group: GroupId,
    replies: &SyncSender<U>,
    wrap: impl Fn(T) -> U + Send + 'static,
) {
    let (stream, replies) = (Arc::clone(stream), replies.clone());
    let reading = thread::Builder::new().name("replies".to_owned()).spawn(boxed(move || {
        let mut bytes = Vec::new();
        while let Ok(reply) = frame::read(&mut &*stream, &mut bytes, Frame::Reply, group) {
            if replies.send(wrap(reply)).is_err() {
                break;
            }
        }
        let _ = stream.tcp().shutdown(Shutdown::Both);
    }));
    // If the thread cannot be started, the client works as if the member did not answer.
    drop(reading);
}
