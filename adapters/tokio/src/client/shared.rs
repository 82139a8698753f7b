//! Connections that sessions share. Each session has a *lane* on one. A task for each connection writes the requests that wait together, and
//! passes the replies on.

use super::secure::Stream;
use super::stream::{open, write_steadily};
use quorate::id::{GroupId, NodeId};
use quorate_host::__private::{Multiplexer, Pending, Sharing};
use quorate_host::client::session::Trouble;
use quorate_host::tls::Identity;
use quorate_host::wire::frame::{self, HEAD, Kind};
use quorate_std::__private::Steps;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, BufReader, ReadHalf, WriteHalf, split};
use tokio::select;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, yield_now};
use tokio::time::{Instant, timeout_at};

/// How many of a session's last requests can be answered. It has one under way; the others are earlier attempts.
const REPLIES: usize = 16;
/// The most requests that wait to be written.
const REQUESTS: usize = 64;
/// A connection is given up if its node takes no byte for so long, or answers no request. TCP may need minutes to notice a cut.
const PATIENCE: Duration = Duration::from_secs(10);

/// The connections to one address. The lock is held while one is opened, so that a crowd of sessions opens one.
type Open = Arc<tokio::sync::Mutex<Vec<Weak<Shared>>>>;

/// The connections to each address.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections(Arc<Mutex<BTreeMap<String, Open>>>);

#[derive(Debug, Default)]
struct Awaited {
    replies: Multiplexer<mpsc::Sender<Vec<u8>>>,
    /// When the first request after the last reply was sent.
    since: Option<Instant>,
}

type Mailboxes = Arc<Mutex<Awaited>>;

#[derive(Debug)]
struct Shared {
    node: NodeId,
    /// Closed once the connection has ended.
    requests: mpsc::Sender<Vec<u8>>,
    mailboxes: Mailboxes,
    /// The groups that have had a lane with [`Sharing::OtherGroups`].
    taken: Mutex<BTreeSet<GroupId>>,
    task: AbortHandle,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// One session's use of a connection.
#[derive(Debug)]
pub(super) struct Lane {
    shared: Arc<Shared>,
    sent: VecDeque<Pending>,
    mailbox: mpsc::Sender<Vec<u8>>,
    replies: mpsc::Receiver<Vec<u8>>,
}

fn lock<T>(it: &Mutex<T>) -> MutexGuard<'_, T> {
    it.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Connections {
    /// A lane on a connection that is open, or else on a new one.
    pub(super) async fn lane(
        &self,
        address: &str,
        (group, sharing): (GroupId, Sharing),
        steps: Steps,
        identity: Option<&Identity>,
    ) -> Result<(Lane, NodeId), Trouble> {
        let mut all = timeout_at(steps.until().into(), self.to(address).lock_owned())
            .await
            .map_err(|_| Trouble::silence())?;
        all.retain(|it| it.strong_count() > 0);
        if let Some(found) = all.iter().find_map(|it| it.upgrade()?.lane(group, sharing)) {
            return Ok(found);
        }
        let (stream, _, node) = open(address, group, steps, identity).await?;
        let shared = Shared::start(stream, node);
        all.push(Arc::downgrade(&shared));
        shared.lane(group, sharing).ok_or_else(Trouble::silence)
    }

    /// Also forgets the addresses that no session uses.
    fn to(&self, address: &str) -> Open {
        let mut all = lock(&self.0);
        all.retain(|_, open| {
            Arc::strong_count(open) > 1
                || open.try_lock().is_ok_and(|it| it.iter().any(|it| it.strong_count() > 0))
        });
        Arc::clone(all.entry(address.to_owned()).or_default())
    }
}

impl Shared {
    fn start(stream: Stream, node: NodeId) -> Arc<Self> {
        let ((from, to), (requests, waiting)) = (split(stream), mpsc::channel(REQUESTS));
        let mailboxes = Mailboxes::default();
        let reading = deliver(from, Arc::clone(&mailboxes));
        let task = tokio::spawn(async move {
            select! {
                _ = reading => {}
                _ = write(to, waiting) => {}
            }
        });
        Arc::new(Self {
            node,
            requests,
            mailboxes,
            taken: Mutex::default(),
            task: task.abort_handle(),
        })
    }

    fn lane(self: Arc<Self>, group: GroupId, sharing: Sharing) -> Option<(Lane, NodeId)> {
        let has_room = sharing == Sharing::All || lock(&self.taken).insert(group);
        let (node, (mailbox, replies)) = (self.node, mpsc::channel(REPLIES));
        let lane = Lane { shared: self, sent: VecDeque::new(), mailbox, replies };
        (has_room && !lane.is_closed()).then_some((lane, node))
    }
}

async fn write(mut to: WriteHalf<Stream>, mut waiting: mpsc::Receiver<Vec<u8>>) -> io::Result<()> {
    while let Some(mut bytes) = waiting.recv().await {
        // The other sessions that are ready add their requests meanwhile.
        yield_now().await;
        std::iter::from_fn(|| waiting.try_recv().ok())
            .take(REQUESTS)
            .for_each(|it| bytes.extend(it));
        write_steadily(&mut to, &bytes, PATIENCE).await?;
    }
    Ok(())
}

/// Passes each reply to its lane, until the connection ends.
async fn deliver(from: ReadHalf<Stream>, lanes: Mailboxes) -> Result<(), frame::Error> {
    let (mut from, mut head) = (BufReader::new(from), [0; HEAD]);
    loop {
        from.read_exact(&mut head).await?;
        let group = GroupId::new(head.last_chunk().map_or(0, |it| u64::from_le_bytes(*it)));
        let (length, mut reply) = (frame::read_head(&head, Kind::Reply, group)?, head.to_vec());
        reply.resize(length, 0);
        from.read_exact(reply.get_mut(HEAD..).unwrap_or_default()).await?;
        let mut lanes = lock(&lanes);
        lanes.since = None;
        // A session repeats a request whose reply is dropped.
        let _ = lanes.replies.reply(group, &reply)?.map(|(to, reply)| to.try_send(reply));
    }
}

impl Lane {
    pub(super) fn is_closed(&self) -> bool {
        self.shared.requests.is_closed()
            || lock(&self.shared.mailboxes).since.is_some_and(|it| it.elapsed() >= PATIENCE)
    }

    pub(super) async fn write(
        &mut self,
        group: GroupId,
        mut frames: &[u8],
    ) -> Result<(), frame::Error> {
        while !frames.is_empty() {
            let place = self.shared.requests.reserve().await.map_err(|_| frame::Error::Closed)?;
            let mut mailboxes = lock(&self.shared.mailboxes);
            let (pending, frame) =
                mailboxes.replies.request(group, &mut frames, self.mailbox.clone())?;
            self.sent.push_back(pending);
            self.sent
                .drain(..self.sent.len().saturating_sub(REPLIES))
                .for_each(|it| mailboxes.replies.forget(it));
            mailboxes.since.get_or_insert_with(Instant::now);
            place.send(frame);
        }
        Ok(())
    }

    /// Waits for the frame of a reply.
    pub(super) async fn read(&mut self) -> Result<Vec<u8>, frame::Error> {
        let reply = select! {
            biased;
            reply = self.replies.recv() => reply,
            () = self.shared.requests.closed() => self.replies.try_recv().ok(),
        };
        reply.ok_or(frame::Error::Closed)
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        let mut mailboxes = lock(&self.shared.mailboxes);
        self.sent.drain(..).for_each(|it| mailboxes.replies.forget(it));
    }
}
