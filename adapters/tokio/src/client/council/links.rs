//! The connections that a client opens: one to each member, with a task that sends on it.

use crate::client::secure::Stream;
use crate::client::stream::{connect, read, write_hello, write_steadily};
use crate::task::boxed;
use quorate::id::{GroupId, Members, Slot};
use quorate_host::__private::backoff;
use quorate_host::client::links::{Links, PATIENCE, PAUSE, Put, Waiting, join};
use quorate_host::config::council::Config;
use quorate_host::signing::{Hello, Reply};
use quorate_host::tls::{Identity, any_member};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::inbox::Inbox;
use quorate_host::wire::socket::break_when_cut;
use quorate_std::__private::{Steps, pass_over};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, iter};
use tokio::select;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio::time::timeout;

/// Makes the signed hello that answers the nonce of a member.
pub(crate) type Greet = Arc<dyn Fn(Slot, u64) -> Hello + Send + Sync>;

/// Takes the replies of the members, at most so many together: a member that floods the client must not get longer turns than the
/// others.
pub(crate) type Replies<U> = (mpsc::Sender<Vec<U>>, usize);

/// Runs a future with a timeout.
async fn within<T>(
    time: Duration,
    future: impl Future<Output = Result<T, frame::Error>>,
) -> Result<T, frame::Error> {
    timeout(time, future)
        .await
        .unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into()))
}

/// Starts a task for each of these members. Returns their queues. The tasks end when either is dropped.
pub(crate) fn start(
    config: &Config,
    identity: Option<&Identity>,
    to: Members,
    greet: &Greet,
    replies: &Replies<Reply>,
) -> (Links, JoinSet<()>) {
    let (mut links, mut sending) = (Links::new(Kind::Request, config.group), JoinSet::new());
    for to in to.iter() {
        let Some(address) = config.address(to).map(str::to_owned) else { continue };
        // A member answers only in its own name.
        let own = move |it: Reply| (it.from == to).then_some(it);
        links.add(
            to,
            open(&mut sending, (to, address), (config.group, identity), greet, (replies, own)),
        );
    }
    (links, sending)
}

/// Starts the task for one member, and returns what fills its queue. `keep` makes a reply of a frame, or drops it.
pub(crate) fn open<T: DeserializeOwned + Send + 'static, U: Send + 'static>(
    tasks: &mut JoinSet<()>,
    (to, address): (Slot, String),
    (group, identity): (GroupId, Option<&Identity>),
    greet: &Greet,
    (replies, keep): (&Replies<U>, impl Fn(T) -> Option<U> + Send + Sync + 'static),
) -> Put<Waiting> {
    // The quota of the queue limits how many frames wait.
    let (frames, waiting) = mpsc::unbounded_channel();
    let (greet, replies, keep) = (Arc::clone(greet), replies.clone(), Box::new(keep));
    let (identity, stream, inbox) = (identity.cloned(), None, Inbox::default());
    tasks.spawn(boxed(
        Link { address, group, identity, to, greet, replies, keep, stream, inbox, timeouts: 0 }
            .run(waiting),
    ));
    Box::new(move |frame| frames.send(frame).is_ok())
}

/// The link to one member.
struct Link<T, U> {
    address: String,
    group: GroupId,
    identity: Option<Identity>,
    to: Slot,
    greet: Greet,
    replies: Replies<U>,
    keep: Box<dyn Fn(T) -> Option<U> + Send + Sync>,
    stream: Option<Stream>,
    /// What has arrived on the connection and is not decoded yet.
    inbox: Inbox,
    timeouts: usize,
}

impl<T: DeserializeOwned, U> Link<T, U> {
    /// Sends frames until the queue is dropped, whether the member can be reached or not.
    async fn run(mut self, mut waiting: mpsc::UnboundedReceiver<Waiting>) {
        let mut failing: Option<Instant> = None;
        while let Some(first) = self.next(&mut waiting).await {
            let (frame, _reservations) = join(first, || waiting.try_recv().ok());
            // If the member has restarted, the old connection is closed. Then the frame goes over a new one.
            let was_open = self.stream.is_some();
            let is_sent = self.write(&frame).await || was_open && self.write(&frame).await;
            failing = (!is_sent).then(|| failing.unwrap_or_else(Instant::now));
            if let Some(since) = failing {
                // The frames that waited meanwhile are outdated.
                sleep(PAUSE.max(backoff(since.elapsed().into()).into())).await;
                while waiting.try_recv().is_ok() {}
            }
        }
    }

    /// Waits for the next frame. Meanwhile receives what the member sends, and notices when it closes the connection.
    async fn next(&mut self, waiting: &mut mpsc::UnboundedReceiver<Waiting>) -> Option<Waiting> {
        while let Some(stream) = &mut self.stream {
            let reply = select! {
                frame = waiting.recv() => return frame,
                reply = read::<T>(stream, &mut self.inbox, Kind::Reply, self.group) => reply,
            };
            let Ok(reply) = reply else { break };
            // The next read reports an invalid frame.
            let more = || self.inbox.take(Kind::Reply, self.group).ok().flatten();
            let arrived = iter::once(reply).chain(iter::from_fn(more)).take(self.replies.1);
            let arrived = arrived.filter_map(&self.keep).collect();
            self.replies.0.send(arrived).await.ok()?;
        }
        self.stream = None;
        waiting.recv().await
    }

    async fn write(&mut self, frame: &[u8]) -> bool {
        if self.stream.is_none() {
            let (began, steps) = (Instant::now(), Steps::of_link(PATIENCE, self.timeouts));
            self.stream = self.connect(steps).await.inspect_err(|_| pass_over(&self.address)).ok();
            self.timeouts = match self.stream {
                Some(_) => 0,
                None => self.timeouts + usize::from(began.elapsed() >= steps.each),
            };
        }
        let Some(stream) = &mut self.stream else { return false };
        if write_steadily(stream, frame, PATIENCE).await.is_err() {
            self.stream = None;
        }
        self.stream.is_some()
    }

    /// Opens a connection, and proves who connects.
    async fn connect(&mut self, steps: Steps) -> Result<Stream, frame::Error> {
        let tls = (self.identity.as_ref(), any_member(self.identity.as_ref(), self.group));
        let mut stream = connect(&self.address, steps, tls, |it| break_when_cut(it)).await?;
        self.inbox = Inbox::default();
        let nonce = read(&mut stream, &mut self.inbox, Kind::Hello, self.group);
        let hello = (self.greet)(self.to, within(steps.each, nonce).await?);
        within(PATIENCE, write_hello(&mut stream, self.group, &hello)).await?;
        Ok(stream)
    }
}
