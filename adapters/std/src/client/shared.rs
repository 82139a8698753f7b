//! Connections that clients share. Each client has a *lane* on one. No thread is added: one of the clients that wait reads for all.

use super::stream::Stream;
use super::{Connection, time_left};
use crate::workers::lock;
use quorate::id::{GroupId, NodeId};
use quorate_host::__private::{Multiplexer, Pending, Sharing};
use quorate_host::client::session::Trouble;
use quorate_host::tls::Identity;
use quorate_host::wire::frame::{self, HEAD, Kind};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

/// The most replies that wait for a client. It has one request under way, so older ones are late.
const REPLIES: usize = 16;
/// A connection is given up if its node answers no request for so long. TCP may need minutes to notice a cut.
const PATIENCE: Duration = Duration::from_secs(10);

/// The connections to each address. Clients wait while another one connects, so that a crowd of them opens one connection.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections(Arc<(Mutex<BTreeMap<String, ToAddress>>, Condvar)>);

#[derive(Debug, Default)]
struct ToAddress {
    open: Vec<Weak<Shared>>,
    is_connecting: bool,
}

#[derive(Debug)]
struct Shared {
    stream: Stream,
    node: NodeId,
    /// Wakes a client that waits to write.
    written: Condvar,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    lanes: BTreeMap<u64, Mailbox>,
    last_lane: u64,
    /// The lane of each request that awaits its reply.
    awaited: Multiplexer<u64>,
    /// When the first request after the last reply was sent.
    asked_at: Option<Instant>,
    /// The groups that have had a lane with [`Sharing::OtherGroups`].
    taken: BTreeSet<GroupId>,
    /// The bytes that are no whole frame yet. `None` while a client reads.
    bytes: Option<Vec<u8>>,
    /// Set while a frame is written, or the socket does not block.
    is_writing: bool,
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
    number: u64,
    sent: VecDeque<Pending>,
    wake: Arc<Condvar>,
}

impl Connections {
    /// A lane on a connection that is open, or else on a new one.
    pub(super) fn lane(
        &self,
        address: &str,
        (group, sharing): (GroupId, Sharing),
        steps: super::Steps,
        identity: Option<&Identity>,
    ) -> Result<(Lane, NodeId), Trouble> {
        let until = steps.until();
        let (mut all, connected) = (lock(&self.0.0), &self.0.1);
        all.retain(|_, to| {
            to.open.retain(|it| it.strong_count() > 0);
            to.is_connecting || !to.open.is_empty()
        });
        loop {
            let to = all.entry(address.to_owned()).or_default();
            if let Some(found) = to.open.iter().find_map(|it| it.upgrade()?.lane(group, sharing)) {
                return Ok(found);
            }
            if !std::mem::replace(&mut to.is_connecting, true) {
                break;
            }
            let left = time_left(until).ok_or_else(Trouble::silence)?;
            all = connected.wait_timeout(all, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        drop(all);
        let opened = Connection::open(address, group, steps, identity)
            .map(|(it, node)| Shared::new(it.stream, node));
        let mut all = lock(&self.0.0);
        let to = all.entry(address.to_owned()).or_default();
        to.is_connecting = false;
        to.open.extend(opened.iter().map(Arc::downgrade));
        connected.notify_all();
        opened?.lane(group, sharing).ok_or_else(Trouble::silence)
    }
}

impl Shared {
    fn new(stream: Stream, node: NodeId) -> Arc<Self> {
        let state = State {
            lanes: BTreeMap::new(),
            last_lane: 0,
            awaited: Multiplexer::default(),
            asked_at: None,
            taken: BTreeSet::new(),
            bytes: Some(Vec::new()),
            is_writing: false,
            is_broken: false,
        };
        Arc::new(Self { stream, node, written: Condvar::new(), state: Mutex::new(state) })
    }

    fn lane(self: Arc<Self>, group: GroupId, sharing: Sharing) -> Option<(Lane, NodeId)> {
        let mut state = lock(&self.state);
        (sharing == Sharing::All || state.taken.insert(group)).then_some(())?;
        state.last_lane += 1;
        let (number, node) = (state.last_lane, self.node);
        state.lanes.insert(number, Mailbox::default());
        drop(state);
        let lane =
            Lane { shared: self, group, number, sent: VecDeque::new(), wake: Arc::default() };
        (!lane.is_closed()).then_some((lane, node))
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        let mut state = lock(&self.shared.state);
        state.lanes.remove(&self.number);
        self.sent.drain(..).for_each(|it| state.awaited.forget(it));
    }
}

impl Lane {
    /// Whether the node has closed the connection. Does not wait.
    pub(super) fn is_closed(&self) -> bool {
        let (tcp, mut state) = (self.shared.stream.tcp(), lock(&self.shared.state));
        state.is_broken |= state.asked_at.is_some_and(|it| it.elapsed() >= PATIENCE);
        if state.bytes.is_none() || state.is_writing || state.is_broken {
            return state.is_broken;
        }
        state.is_writing = true;
        let look = |to: &mut [u8]| {
            let read = tcp.set_nonblocking(true).and_then(|()| (&self.shared.stream).read(to));
            tcp.set_nonblocking(false).and(read)
        };
        let mut state = self.receive(state, look);
        self.end_writing(&mut state);
        state.is_broken
    }

    fn end_writing(&self, state: &mut State) {
        state.is_writing = false;
        self.shared.written.notify_one();
    }

    pub(super) fn write(&mut self, mut frames: &[u8], until: Instant) -> Result<(), frame::Error> {
        let (mut state, mut tagged) = (lock(&self.shared.state), Vec::new());
        while !frames.is_empty() {
            let (pending, frame) = state.awaited.request(self.group, &mut frames, self.number)?;
            self.sent.push_back(pending);
            tagged.extend(frame);
        }
        self.sent
            .drain(..self.sent.len().saturating_sub(REPLIES))
            .for_each(|it| state.awaited.forget(it));
        let late = || frame::Error::from(io::Error::from(ErrorKind::TimedOut));
        let waited = self.shared.written.wait_timeout_while(
            state,
            time_left(until).ok_or_else(late)?,
            |it| it.is_writing,
        );
        state = waited.unwrap_or_else(PoisonError::into_inner).0;
        let Some(left) = time_left(until).filter(|_| !state.is_writing && !state.is_broken) else {
            // This client may have been woken in the place of another.
            self.shared.written.notify_one();
            return Err(if state.is_broken { frame::Error::Closed } else { late() });
        };
        state.is_writing = true;
        state.asked_at.get_or_insert_with(Instant::now);
        drop(state);
        let written = self
            .shared
            .stream
            .tcp()
            .set_write_timeout(Some(left))
            .and_then(|()| (&self.shared.stream).write_all(&tagged));
        let mut state = lock(&self.shared.state);
        // A part of the frame may be on its way.
        state.is_broken |= written.is_err();
        self.end_writing(&mut state);
        Ok(written?)
    }

    /// Waits for a reply. `None` if none has arrived in time.
    pub(super) fn read<T: DeserializeOwned>(
        &self,
        until: Instant,
    ) -> Result<Option<T>, frame::Error> {
        let mut state = lock(&self.shared.state);
        let outcome = loop {
            let (is_broken, may_read) = (state.is_broken, state.bytes.is_some());
            let Some(own) = state.lanes.get_mut(&self.number) else {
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
                state.asked_at = None;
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
    /// Moves each whole frame to the lane of its request.
    fn deliver(&mut self, bytes: &mut Vec<u8>) -> Result<(), frame::Error> {
        let mut rest = &bytes[..];
        while let Some(head) = rest.first_chunk::<HEAD>() {
            let group = GroupId::new(head.last_chunk().map_or(0, |it| u64::from_le_bytes(*it)));
            let Some((reply, after)) =
                rest.split_at_checked(frame::read_head(head, Kind::Reply, group)?)
            else {
                break;
            };
            if let Some((lane, reply)) = self.awaited.reply(group, reply)?
                && let Some(it) = self.lanes.get_mut(&lane)
            {
                it.replies.drain(..it.replies.len().saturating_sub(REPLIES - 1));
                it.replies.push_back(reply);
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
            self.lanes.values_mut().find_map(|it| it.waits.take()).inspect(|it| it.notify_one());
        }
    }
}
