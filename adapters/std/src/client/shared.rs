//! Connections that the clients of several groups of a cluster share. No thread is added: one of the clients that wait reads for all.
//!
//! A reply names only its group and the number of its request. So each group has at most one *lane* on a connection, ever: a later
//! client could take a late reply to an earlier one for its own.

use super::stream::Stream;
use super::{Connection, time_left};
use crate::workers::lock;
use quorate::id::{GroupId, NodeId};
use quorate_host::client::session::Trouble;
use quorate_host::tls::Identity;
use quorate_host::wire::frame::{self, HEAD, Kind};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

/// The most replies that wait for a client. It has one request under way, so older ones are late.
const REPLIES: usize = 16;
/// A connection on which bytes have arrived within this time is taken to be open.
const FRESH: Duration = Duration::from_millis(100);

/// The connections to each address.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections(Arc<Mutex<BTreeMap<String, Vec<Weak<Shared>>>>>);

#[derive(Debug)]
struct Shared {
    stream: Stream,
    node: NodeId,
    /// Held while a frame is written, or the socket does not block.
    writing: Mutex<()>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// `None` for a group whose lane has ended.
    lanes: BTreeMap<GroupId, Option<Mailbox>>,
    /// The bytes that are no whole frame yet. `None` while a client reads.
    bytes: Option<Vec<u8>>,
    heard_at: Instant,
    is_broken: bool,
}

#[derive(Debug, Default)]
struct Mailbox {
    replies: VecDeque<Vec<u8>>,
    /// Set while its client waits for another one to read.
    waits: Option<Arc<Condvar>>,
}

/// One client's use of a connection.
#[derive(Debug)]
pub(super) struct Lane {
    shared: Arc<Shared>,
    group: GroupId,
    wake: Arc<Condvar>,
}

impl Connections {
    /// A lane on a connection that is open, or else on a new one.
    pub(super) fn lane(
        &self,
        address: &str,
        group: GroupId,
        until: Instant,
        identity: Option<&Identity>,
    ) -> Result<(Lane, NodeId), Trouble> {
        if let Some(found) = self.find(address, group) {
            return Ok(found);
        }
        let (Connection { stream, .. }, node) = Connection::open(address, group, until, identity)?;
        let state = State {
            lanes: BTreeMap::new(),
            bytes: Some(Vec::new()),
            heard_at: Instant::now(),
            is_broken: false,
        };
        let shared =
            Arc::new(Shared { stream, node, writing: Mutex::new(()), state: Mutex::new(state) });
        lock(&self.0).entry(address.to_owned()).or_default().push(Arc::downgrade(&shared));
        // Another client may have connected meanwhile. Then this connection ends here.
        self.find(address, group).ok_or_else(Trouble::silence)
    }

    fn find(&self, address: &str, group: GroupId) -> Option<(Lane, NodeId)> {
        let mut all = lock(&self.0);
        all.retain(|_, open| (open.retain(|it| it.strong_count() > 0), !open.is_empty()).1);
        all.get(address)?.iter().filter_map(Weak::upgrade).find_map(|shared| {
            let mut state = lock(&shared.state);
            if state.is_broken || state.lanes.contains_key(&group) {
                return None;
            }
            state.lanes.insert(group, Some(Mailbox::default()));
            drop(state);
            let node = shared.node;
            Some((Lane { shared, group, wake: Arc::default() }, node))
        })
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        lock(&self.shared.state).lanes.insert(self.group, None);
    }
}

impl Lane {
    /// Whether the node has closed the connection. Does not wait.
    pub(super) fn is_closed(&self) -> bool {
        let (tcp, state) = (self.shared.stream.tcp(), lock(&self.shared.state));
        let is_idle = state.bytes.is_some() && state.heard_at.elapsed() > FRESH && !state.is_broken;
        let Some(_writing) = self.shared.writing.try_lock().ok().filter(|_| is_idle) else {
            return state.is_broken;
        };
        let look = |to: &mut [u8]| {
            let read = tcp.set_nonblocking(true).and_then(|()| (&self.shared.stream).read(to));
            tcp.set_nonblocking(false).and(read)
        };
        self.receive(state, look).is_broken
    }

    pub(super) fn write(&self, frame: &[u8], until: Instant) -> Result<(), frame::Error> {
        let _writing = lock(&self.shared.writing);
        let left = time_left(until).ok_or(io::Error::from(ErrorKind::TimedOut))?;
        let written = self
            .shared
            .stream
            .tcp()
            .set_write_timeout(Some(left))
            .and_then(|()| (&self.shared.stream).write_all(frame));
        // A part of the frame may be on its way.
        Ok(written.inspect_err(|_| lock(&self.shared.state).is_broken = true)?)
    }

    /// Waits for a reply. `None` if none has arrived in time.
    pub(super) fn read<T: DeserializeOwned>(
        &self,
        until: Instant,
    ) -> Result<Option<T>, frame::Error> {
        let mut state = lock(&self.shared.state);
        let outcome = loop {
            let (is_broken, may_read) = (state.is_broken, state.bytes.is_some());
            let Some(Some(own)) = state.lanes.get_mut(&self.group) else {
                break Err(frame::Error::Closed);
            };
            own.waits = None;
            match (own.replies.pop_front(), time_left(until)) {
                (Some(reply), _) => break Ok(Some(reply)),
                _ if is_broken => break Err(frame::Error::Closed),
                (None, None) => break Ok(None),
                (None, Some(left)) if may_read => {
                    let stream = &self.shared.stream;
                    state = self.receive(state, |to| {
                        stream.tcp().set_read_timeout(Some(left)).and_then(|()| (&*stream).read(to))
                    });
                }
                (None, Some(left)) => {
                    own.waits = Some(Arc::clone(&self.wake));
                    state = self
                        .wake
                        .wait_timeout(state, left)
                        .unwrap_or_else(PoisonError::into_inner)
                        .0;
                }
            }
        };
        state.pass_on();
        drop(state);
        outcome?.map(|it| frame::value_of(&it, Kind::Reply, self.group)).transpose()
    }

    /// Reads once for all lanes, and lets the other clients go on meanwhile.
    fn receive<'a>(
        &'a self,
        mut state: MutexGuard<'a, State>,
        read: impl FnOnce(&mut [u8]) -> io::Result<usize>,
    ) -> MutexGuard<'a, State> {
        let (mut bytes, mut piece) = (state.bytes.take().unwrap_or_default(), [0; 16 << 10]);
        drop(state);
        let read = read(&mut piece);
        let mut state = lock(&self.shared.state);
        match read {
            Ok(count @ 1..) => {
                bytes.extend(piece.iter().take(count));
                state.heard_at = Instant::now();
                state.is_broken |= state.deliver(&mut bytes).is_err();
            }
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted
                ) => {}
            Ok(0) | Err(_) => state.is_broken = true,
        }
        state.bytes = Some(bytes);
        state.pass_on();
        state
    }
}

impl State {
    /// Moves each whole frame to the lane of its group.
    fn deliver(&mut self, bytes: &mut Vec<u8>) -> Result<(), frame::Error> {
        let mut rest = &bytes[..];
        while let Some(head) = rest.first_chunk::<HEAD>() {
            let group = GroupId::new(head.last_chunk().map_or(0, |it| u64::from_le_bytes(*it)));
            let Some((reply, after)) =
                rest.split_at_checked(frame::read_head(head, Kind::Reply, group)?)
            else {
                break;
            };
            if let Some(Some(it)) = self.lanes.get_mut(&group) {
                it.replies.drain(..it.replies.len().saturating_sub(REPLIES - 1));
                it.replies.push_back(reply.to_vec());
                it.waits.take().inspect(|it| it.notify_one());
            }
            rest = after;
        }
        bytes.drain(..bytes.len() - rest.len());
        Ok(())
    }

    /// If no client reads, wakes one that waits. That one reads next, or finds the connection broken and wakes another.
    fn pass_on(&mut self) {
        if self.bytes.is_some() {
            self.lanes
                .values_mut()
                .flatten()
                .find_map(|it| it.waits.take())
                .inspect(|it| it.notify_one());
        }
    }
}
