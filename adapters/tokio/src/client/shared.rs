//! Connections that the sessions of several groups of a cluster share. One task for each connection passes the replies on.
//!
//! A reply names only its group and the number of its request. So each group has at most one *lane* on a connection, ever: a later
//! session could take a late reply to an earlier one for its own.

use super::secure::Stream;
use super::stream::open;
use quorate::id::{GroupId, NodeId};
use quorate_host::client::session::Trouble;
use quorate_host::tls::Identity;
use quorate_host::wire::frame::{self, HEAD, Kind};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader, ReadHalf, WriteHalf, split};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::Instant;

/// The most replies that wait for a session. It has one request under way, and repeats it if the reply is dropped.
const REPLIES: usize = 16;

/// The connections to each address.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections(Arc<Mutex<BTreeMap<String, Vec<Weak<Shared>>>>>);

/// Where the replies of each group go. `None` once the connection is broken.
type Mailboxes = Arc<Mutex<Option<BTreeMap<GroupId, mpsc::Sender<Vec<u8>>>>>>;

#[derive(Debug)]
struct Shared {
    node: NodeId,
    writing: tokio::sync::Mutex<WriteHalf<Stream>>,
    mailboxes: Mailboxes,
    reading: AbortHandle,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.reading.abort();
    }
}

/// Ends all lanes of a connection when it is dropped, unless it is emptied before.
struct Breaks(Option<Mailboxes>);

impl Drop for Breaks {
    fn drop(&mut self) {
        self.0.iter().for_each(|it| *lock(it) = None);
    }
}

/// One session's use of a connection.
#[derive(Debug)]
pub(super) struct Lane {
    shared: Arc<Shared>,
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
        group: GroupId,
        until: Instant,
        identity: Option<&Identity>,
    ) -> Result<(Lane, NodeId), Trouble> {
        if let Some(found) = self.find(address, group) {
            return Ok(found);
        }
        let (stream, _, node) = open(address, group, until, identity).await?;
        let ((from, to), mailboxes) = (split(stream), Arc::new(Mutex::new(Some(BTreeMap::new()))));
        let reading =
            tokio::spawn(deliver(from, Breaks(Some(Arc::clone(&mailboxes))))).abort_handle();
        let shared = Arc::new(Shared { node, writing: to.into(), mailboxes, reading });
        lock(&self.0).entry(address.to_owned()).or_default().push(Arc::downgrade(&shared));
        // Another session may have connected meanwhile. Then this connection ends here.
        self.find(address, group).ok_or_else(Trouble::silence)
    }

    fn find(&self, address: &str, group: GroupId) -> Option<(Lane, NodeId)> {
        let mut all = lock(&self.0);
        all.retain(|_, open| (open.retain(|it| it.strong_count() > 0), !open.is_empty()).1);
        all.get(address)?.iter().filter_map(Weak::upgrade).find_map(|shared| {
            let (mailbox, replies) = mpsc::channel(REPLIES);
            match lock(&shared.mailboxes).as_mut()?.entry(group) {
                Entry::Vacant(it) => drop(it.insert(mailbox)),
                Entry::Occupied(_) => return None,
            }
            let node = shared.node;
            Some((Lane { shared, replies }, node))
        })
    }
}

/// Passes each reply to the lane of its group, until the connection ends.
async fn deliver(from: ReadHalf<Stream>, lanes: Breaks) -> Result<(), frame::Error> {
    let (mut from, mut head) = (BufReader::new(from), [0; HEAD]);
    loop {
        from.read_exact(&mut head).await?;
        let group = GroupId::new(head.last_chunk().map_or(0, |it| u64::from_le_bytes(*it)));
        let (length, mut reply) = (frame::read_head(&head, Kind::Reply, group)?, head.to_vec());
        reply.resize(length, 0);
        from.read_exact(reply.get_mut(HEAD..).unwrap_or_default()).await?;
        let mailbox = lanes.0.as_ref().and_then(|it| lock(it).as_ref()?.get(&group).cloned());
        // The lane may have ended.
        let _ = mailbox.map(|it| it.try_send(reply));
    }
}

impl Lane {
    pub(super) fn is_closed(&self) -> bool {
        self.replies.is_closed()
    }

    pub(super) async fn write(&self, frame: &[u8]) -> io::Result<()> {
        let mut to = self.shared.writing.lock().await;
        if self.is_closed() {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        // If this fails or is dropped, a part of the frame may be on its way.
        let mut breaks = Breaks(Some(Arc::clone(&self.shared.mailboxes)));
        to.write_all(frame).await?;
        to.flush().await?;
        breaks.0 = None;
        Ok(())
    }

    /// Waits for the frame of a reply.
    pub(super) async fn read(&mut self) -> Result<Vec<u8>, frame::Error> {
        self.replies.recv().await.ok_or(frame::Error::Closed)
    }
}
