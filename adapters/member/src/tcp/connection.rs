//! One connection: its greeting, and the loops that read and write it.
//!
//! A greeting is [`MAGIC`], a byte that is 1 for a node and 0 for a client, and the node's id as a little-endian `u64`. The side that has
//! connected greets first.

use super::Security;
use crate::limits::{BACKLOG, SILENCE};
use crate::queue::{Queue, lock};
use crate::runtime::Socket;
use crate::{Error, Frames, Inbox, Peer, Pending, Runtime};
use quorate::codec::{Codec, decode_all};
use quorate::id::NodeId;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::Context;
use std::time::{Duration, Instant};

/// The last byte is the version of this format.
const MAGIC: &[u8; 8] = b"quorate1";
const GREETING: usize = MAGIC.len() + 9;

/// The most bytes of one read before the greeting, and after it.
const FIRST_READ: usize = 4 << 10;
const READ: usize = 256 << 10;

/// An idle connection carries an empty frame after this time.
const PING: Duration = Duration::from_secs(1);

/// What lies between the frames and the socket.
pub(crate) trait Session: Send {
    /// Adds what the socket must send for these bytes, and for the session itself.
    fn encrypt(&mut self, plain: &[u8], raw: &mut Vec<u8>) -> io::Result<()>;
    fn decrypt(&mut self, raw: &[u8], plain: &mut Vec<u8>) -> io::Result<()>;
    /// Whether the other end may be this node, or a client.
    fn check(&self, peer: Option<NodeId>) -> io::Result<()>;
}

pub(super) struct Plain;

impl Security for Plain {
    fn dial(&self, _: NodeId) -> io::Result<Box<dyn Session>> {
        Ok(Box::new(Self))
    }

    fn accept(&self) -> io::Result<Box<dyn Session>> {
        Ok(Box::new(Self))
    }

    fn check(&self, _: Option<NodeId>) -> io::Result<()> {
        Ok(())
    }
}

impl Session for Plain {
    fn encrypt(&mut self, plain: &[u8], raw: &mut Vec<u8>) -> io::Result<()> {
        raw.extend_from_slice(plain);
        Ok(())
    }

    fn decrypt(&mut self, raw: &[u8], plain: &mut Vec<u8>) -> io::Result<()> {
        plain.extend_from_slice(raw);
        Ok(())
    }

    fn check(&self, _: Option<NodeId>) -> io::Result<()> {
        Ok(())
    }
}

/// The frames that wait for a connection.
pub(super) struct Link {
    queue: Arc<Queue<Frames>>,
    bytes: AtomicUsize,
}

impl Link {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self { queue: Queue::new(), bytes: AtomicUsize::new(0) })
    }

    /// Returns whether there was room.
    pub(super) fn send(&self, frames: Frames) -> bool {
        let has_room = self.bytes.load(Ordering::Relaxed) < BACKLOG;
        if has_room {
            self.bytes.fetch_add(frames.as_bytes().len(), Ordering::Relaxed);
            self.queue.push(frames);
        }
        has_room
    }

    /// The connection ends once it has written what waits.
    pub(super) fn close(&self) {
        self.queue.close(Error::ShutDown);
    }
}

pub(super) struct Connection {
    socket: Box<dyn Socket>,
    session: Mutex<Box<dyn Session>>,
}

pub(super) fn bad(why: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.into())
}

impl Connection {
    pub(super) fn new(socket: Box<dyn Socket>, session: Box<dyn Session>) -> Arc<Self> {
        Arc::new(Self { socket, session: Mutex::new(session) })
    }

    pub(super) fn shut(&self) {
        self.socket.shut();
    }

    async fn write<'a>(&self, parts: impl IntoIterator<Item = &'a [u8]>) -> io::Result<()> {
        let mut raw = Vec::new();
        parts.into_iter().try_for_each(|it| lock(&self.session).encrypt(it, &mut raw))?;
        let mut left = &raw[..];
        while !left.is_empty() {
            let written = self.socket.write(left).await?;
            left = left.get(written..).filter(|_| written > 0).ok_or(ErrorKind::WriteZero)?;
        }
        Ok(())
    }

    async fn read(&self, buffer: &mut [u8], received: &mut Vec<u8>) -> io::Result<()> {
        let length = self.socket.read(buffer).await?;
        let raw = buffer.get(..length).filter(|_| length > 0).ok_or(ErrorKind::UnexpectedEof)?;
        lock(&self.session).decrypt(raw, received)
    }

    pub(super) async fn greet(&self, me: Option<NodeId>) -> io::Result<()> {
        let mut greeting = MAGIC.to_vec();
        // A vector takes any number of bytes.
        let _ = (me.is_some(), me.unwrap_or(NodeId::ZERO)).encode(&mut greeting);
        self.write([&greeting[..]]).await
    }

    /// Returns the node at the other end, or `None` for a client. What has followed the greeting stays in `received`.
    pub(super) async fn hear_greeting(&self, received: &mut Vec<u8>) -> io::Result<Option<NodeId>> {
        let began = Instant::now();
        let mut buffer = vec![0; FIRST_READ];
        while received.len() < GREETING && MAGIC.iter().zip(&*received).all(|it| it.0 == it.1) {
            if began.elapsed() > SILENCE {
                return Err(ErrorKind::TimedOut.into());
            }
            let read = self.read(&mut buffer, received).await;
            // TLS has its next message, or an alert that tells the other end what has failed.
            let written = self.write([&[][..]]).await;
            read.and(written)?;
        }
        let name = received.strip_prefix(MAGIC).and_then(|it| it.get(..GREETING - MAGIC.len()));
        let Some(Ok((is_node, node))) = name.map(decode_all::<(bool, NodeId)>) else {
            return Err(bad(
                "the other end is no member or client, or only it uses TLS; check the address, and give all the same kind of transport",
            ));
        };
        let peer = is_node.then_some(node);
        lock(&self.session).check(peer)?;
        received.drain(..GREETING);
        Ok(peer)
    }

    /// Carries frames both ways until the connection fails, or the link is closed.
    pub(super) async fn serve(
        self: Arc<Self>,
        peer: Peer,
        link: &Arc<Link>,
        received: Vec<u8>,
        inbox: &Inbox,
    ) -> io::Result<()> {
        let writing = Arc::clone(&self).write_frames(Arc::clone(link), inbox.runtime.clone());
        inbox.runtime.spawn("quorate-write", writing)?;
        let result = self.read_frames(peer, received, inbox).await;
        let was_closed = link.queue.is_closed();
        link.close();
        if was_closed { Ok(()) } else { result.inspect_err(|_| self.shut()) }
    }

    async fn read_frames(
        &self,
        from: Peer,
        mut received: Vec<u8>,
        inbox: &Inbox,
    ) -> io::Result<()> {
        let mut buffer = vec![0; READ];
        let mut delivery = Pending::ready(Ok(()));
        loop {
            let frames = Frames::take_from(&mut received)?;
            if frames.iter().next().is_some() {
                // While the loop is busy, TCP holds the peer back.
                if !matches!(delivery.await, Ok(()) | Err(Error::Busy)) {
                    return Ok(());
                }
                delivery = inbox.deliver(from, frames);
            }
            self.read(&mut buffer, &mut received).await?;
        }
    }

    /// A failed write shuts the socket, and the loop that reads reports the end.
    async fn write_frames(self: Arc<Self>, link: Arc<Link>, runtime: Runtime) {
        loop {
            runtime.wait(PING, &mut |cx: &mut Context<'_>| link.queue.poll_filled(cx)).await;
            let is_last = link.queue.is_closed();
            let all = link.queue.take_all();
            let ping = (all.is_empty() && !is_last).then_some(&[0; 4][..]);
            let parts = Vec::from_iter(all.iter().map(Frames::as_bytes).chain(ping));
            if self.write(parts).await.is_err() || is_last {
                return self.shut();
            }
            link.bytes.fetch_sub(all.iter().map(|it| it.as_bytes().len()).sum(), Ordering::Relaxed);
        }
    }
}
