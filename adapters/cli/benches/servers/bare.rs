//! Three threads that do only the IO of a group of three: the same connections and syncs, and no protocol or state. Their rate
//! shows what the kernel and the disk of this machine cost. It is no strict limit: another order of the same IO may be faster.
//!
//! The leader reads the requests that have arrived, and sends one message to each follower. All three then write and sync, unless the
//! requests are reads. The leader replies when the first follower has answered.

use crate::figures::{Latencies, Window};
use crate::{Failed, Load, SLICE, WARM_UP, Work};
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::rc::Rc;
use std::thread;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::LocalSet;

/// The bytes of a log. Each request, reply and message is one byte, and each write one block.
const LOG: u64 = 1 << 20;
const BLOCK: usize = 4 << 10;

/// Runs a load, and returns the latency of each request.
pub(crate) async fn run(folder: &Path, load: Load) -> Result<Vec<Duration>, Failed> {
    let log = |node| Log::create(&folder.join(format!("bare{node}")), load.work);
    let (mut threads, mut followers, mut clients) = (Vec::new(), Vec::new(), Vec::new());
    for node in [2, 3] {
        let ((near, far), log) = (connection()?, log(node)?);
        followers.push(near);
        threads.push(thread::spawn(move || follow(far, log)));
    }
    let (own, tasks) = (log(1)?, LocalSet::new());
    let latencies = Rc::new(Latencies::within(Window::after(WARM_UP, SLICE)));
    let mut running = Vec::new();
    for number in 0..load.connections {
        let (near, far) = connection()?;
        let count = (number..load.clients).step_by(load.connections).count();
        clients.push(far);
        running.push(tasks.spawn_local(ask(near, count, load.work, Rc::clone(&latencies))));
    }
    threads.push(thread::spawn(move || lead(&followers, &clients, own)));
    tasks.await;
    for ended in running {
        ended.await??;
    }
    for thread in threads {
        thread.join().map_err(|_| "a thread of the bare group has panicked")??;
    }
    Ok(latencies.take())
}

fn connection() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let (near, far) = (TcpStream::connect(listener.local_addr()?)?, listener.accept()?.0);
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    Ok((near, far))
}

/// A file that is overwritten block by block.
pub(crate) struct Log {
    /// None for reads, which write nothing.
    file: Option<File>,
    offset: u64,
}

impl Log {
    pub(crate) fn create(path: &Path, work: Work) -> io::Result<Self> {
        let file = File::create(path)?;
        (0..LOG).step_by(BLOCK).try_for_each(|at| file.write_all_at(&[0; BLOCK], at))?;
        file.sync_all()?;
        Ok(Self { file: (work == Work::Lease).then_some(file), offset: 0 })
    }

    pub(crate) fn write_and_sync(&mut self) -> io::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        self.offset = (self.offset + BLOCK as u64) % LOG;
        file.write_all_at(&[1; BLOCK], self.offset)?;
        file.sync_data()
    }
}

/// Answers all messages that have arrived after one sync, until the leader closes the connection.
fn follow(mut leader: TcpStream, mut log: Log) -> io::Result<()> {
    let mut bytes = [0; BLOCK];
    while let Ok(count @ 1..) = leader.read(&mut bytes) {
        log.write_and_sync()?;
        if leader.write_all(&bytes[..count]).is_err() {
            break; // The leader has ended without waiting for the slower follower.
        }
    }
    Ok(())
}

/// Serves the clients until all have closed their connections.
fn lead(followers: &[TcpStream], clients: &[TcpStream], mut log: Log) -> io::Result<()> {
    let (mut poll, mut events) = (Poll::new()?, Events::with_capacity(1_024));
    let streams: Vec<_> = followers.iter().chain(clients).collect();
    for (place, stream) in streams.iter().enumerate() {
        stream.set_nonblocking(true)?;
        let mut socket = SourceFd(&stream.as_raw_fd());
        poll.registry().register(&mut socket, Token(place), Interest::READABLE)?;
    }
    // For each message that no follower has answered: how many requests of which connection it stands for.
    let mut batches = VecDeque::<Vec<(usize, usize)>>::new();
    let (mut answered, mut committed) = (vec![0; followers.len()], 0);
    let (mut bytes, mut open) = ([0; BLOCK], clients.len());
    while open > 0 {
        poll.poll(&mut events, None)?;
        let mut batch = Vec::new();
        for event in &events {
            let place = event.token().0;
            match ({ streams[place] }.read(&mut bytes), answered.get_mut(place)) {
                (Ok(0), Some(_)) => return Err(ErrorKind::UnexpectedEof.into()),
                (Ok(0), None) => {
                    // Otherwise the end could be reported again.
                    poll.registry().deregister(&mut SourceFd(&streams[place].as_raw_fd()))?;
                    open -= 1;
                }
                (Ok(count), Some(answered)) => *answered += count,
                (Ok(count), None) => batch.push((place, count)),
                (Err(error), _) if error.kind() == ErrorKind::WouldBlock => {}
                (Err(error), _) => return Err(error),
            }
        }
        let held = answered.iter().copied().fold(0, usize::max);
        for (place, count) in batches.drain(..held - committed).flatten() {
            { streams[place] }.write_all(&bytes[..count])?;
        }
        committed = held;
        if !batch.is_empty() {
            batches.push_back(batch);
            followers.iter().try_for_each(|mut follower| follower.write_all(&[1]))?;
            log.write_and_sync()?;
        }
    }
    Ok(())
}

/// The clients of one connection. A lease and its release are two requests, of which the first counts.
async fn ask(
    stream: TcpStream,
    clients: usize,
    work: Work,
    latencies: Rc<Latencies>,
) -> io::Result<()> {
    stream.set_nonblocking(true)?;
    let (mut stream, mut bytes) = (tokio::net::TcpStream::from_std(stream)?, [0; BLOCK]);
    let mut sent = VecDeque::from(vec![(Instant::now(), true); clients]);
    stream.write_all(&bytes[..clients]).await?;
    while !sent.is_empty() {
        let count @ 1.. = stream.read(&mut bytes).await? else {
            return Err(ErrorKind::UnexpectedEof.into());
        };
        let goes_on = !latencies.window().is_over();
        for _ in 0..count {
            let Some((at, counts)) = sent.pop_front() else { break };
            if counts {
                latencies.count(at);
            }
            sent.extend(goes_on.then(|| (Instant::now(), work == Work::Read || !counts)));
        }
        if goes_on {
            stream.write_all(&bytes[..count]).await?;
        }
    }
    Ok(())
}
