//! Clients of many groups, on one connection to each process. Each client adds one to a counter again and
//! again, and sends the next request when it has the answer to the last one.

use quorate::StateMachine;
use quorate::data::Command;
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::lease::{Name, Table};
use quorate::replica::Request as Submitted;
use quorate_host::service::Service;
use quorate_host::service::data::{Answer, Beside, Query};
use quorate_host::service::either::Extended;
use quorate_host::tls::{Identity, any_node};
use quorate_host::wire::frame::{self, HEAD, Kind};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request, Welcome};
use quorate_std::client::stream::Stream;
use std::io::{self, BufReader, Read, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

type State = Beside<Table>;
type Heard = Reply<<State as StateMachine>::Response, <State as Service>::Answer>;

/// How long a client waits for an answer, or after a refusal, before it asks again.
const PATIENCE: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(5);
/// How long the last answers, and a read, may take.
const LONGEST: Duration = Duration::from_secs(60);
/// How many threads read the counters.
const READERS: usize = 16;

/// The client of one group.
struct Client {
    group: GroupId,
    id: ClientId,
    /// The process that it asks.
    node: usize,
    /// The number of its command in the session. Zero opens the session.
    sequence: u64,
    sent: Instant,
    /// When to send the request again.
    again: Option<Instant>,
    /// Whether it has the answer, and sends nothing more.
    rests: bool,
}

/// All clients.
pub(super) struct Load {
    connections: Vec<(Option<Arc<Stream>>, Vec<u8>)>,
    heard: Receiver<Heard>,
    clients: Vec<Client>,
    name: Name,
    pub(super) latencies: Vec<Duration>,
}

impl Load {
    /// One client for each of these numbers of groups, which may repeat. The addresses are those of the nodes from 1 on.
    pub(super) fn new(
        (addresses, identity): (&[String], Option<&Identity>),
        groups: impl Iterator<Item = u64>,
    ) -> io::Result<Self> {
        let (replies, heard) = channel();
        let connect =
            |address: &String| Ok((Some(connect(address, identity, replies.clone())?), Vec::new()));
        let connections = addresses.iter().map(connect).collect::<io::Result<Vec<_>>>()?;
        let now = Instant::now();
        let client = |group| Client {
            group: GroupId::new(group),
            id: ClientId::new(quorate_host::clock::random() >> 2),
            node: group as usize % addresses.len(),
            sequence: 0,
            sent: now,
            again: Some(now),
            rests: false,
        };
        let name = Name::new("demo").map_err(io::Error::other)?;
        let clients = groups.map(client).collect();
        Ok(Self { connections, heard, clients, name, latencies: Vec::new() })
    }

    /// Lets the clients send requests for a while, and waits for their last answers. Returns how many were answered, and
    /// how long that took.
    pub(super) fn run(&mut self, time: Duration) -> Result<(u64, Duration), String> {
        let (begin, before) = (Instant::now(), self.answered());
        self.latencies.clear();
        for client in &mut self.clients {
            (client.rests, client.again) = (false, Some(begin));
        }
        while begin.elapsed() < time {
            self.turn(false);
        }
        let (answered, took) = (self.answered() - before, begin.elapsed());
        while !self.clients.iter().all(|client| client.rests) {
            self.turn(true);
            if begin.elapsed() > time + LONGEST {
                return Err("some groups do not answer any more".to_owned());
            }
        }
        self.latencies.sort();
        Ok((answered, took))
    }

    /// How many commands were answered.
    pub(super) fn answered(&self) -> u64 {
        self.clients.iter().map(|client| client.sequence.saturating_sub(1)).sum()
    }

    /// The groups whose counter is not the number of answered commands.
    pub(super) fn wrong(&self, addresses: &[String]) -> Result<Vec<GroupId>, String> {
        let (name, share) = (self.name, self.clients.len().div_ceil(READERS));
        let check = move |clients: &[Client]| {
            let mut first = quorate_std::Client::<State>::new(addresses, GroupId::new(1), LONGEST)?;
            let mut wrong = Vec::new();
            for client in clients {
                let expected = client.sequence.saturating_sub(1);
                match first
                    .beside::<State>(client.group)?
                    .query(Extended::Second(Query::One { name }))?
                {
                    Extended::Second(Answer::Entry(it)) if it.count as u64 == expected => {}
                    _ => wrong.push(client.group),
                }
            }
            Ok::<_, quorate_std::Failure>(wrong)
        };
        thread::scope(|scope| {
            let readers = self.clients.chunks(share).map(|it| scope.spawn(move || check(it)));
            let mut wrong = Vec::new();
            for reader in Vec::from_iter(readers) {
                let read = reader.join().map_err(|_| "a reader has panicked".to_owned())?;
                wrong.extend(read.map_err(|it| it.to_string())?);
            }
            Ok(wrong)
        })
    }

    /// Handles the answers that have arrived, and sends what is due.
    fn turn(&mut self, ends: bool) {
        let first = self.heard.recv_timeout(PAUSE).ok();
        let now = Instant::now();
        let count = self.clients.len() as u64;
        for reply in first.into_iter().chain(self.heard.try_iter()) {
            let client = &mut self.clients[(reply.number % count) as usize];
            if reply.number / count != client.sequence {
                continue;
            }
            match reply.body {
                ReplyBody::Opened | ReplyBody::Done(_) => {
                    if client.sequence > 0 {
                        self.latencies.push(now - client.sent);
                    }
                    client.sequence += 1;
                    client.rests = ends;
                    client.again = (!ends).then_some(now);
                }
                ReplyBody::NotLeader { leader: Some((node, _)) } => {
                    client.node = place(node, self.connections.len());
                    client.again = Some(now + PAUSE);
                }
                _ => {
                    client.node = (client.node + 1) % self.connections.len();
                    client.again = Some(now + PAUSE);
                }
            }
        }
        for (place, client) in (0..).zip(&mut self.clients) {
            if client.rests || client.again.is_none_or(|at| at > now) {
                continue;
            }
            if client.again == Some(now) {
                client.sent = now;
            }
            client.again = Some(now + PATIENCE);
            let submitted = match client.sequence {
                0 => Submitted::Open { client: client.id },
                sequence => Submitted::Command {
                    client: client.id,
                    sequence,
                    command: Extended::Second(Command::Add { name: self.name, amount: 1 }),
                },
            };
            let ask: Ask<<State as StateMachine>::Command, <State as Service>::Query> =
                Ask::Submit(submitted);
            let request = Request { number: client.sequence * count + place, ask };
            if let Ok(frame) = frame::encode(Kind::Request, client.group, &request) {
                self.connections[client.node].1.extend(frame);
            }
        }
        for (stream, frames) in &mut self.connections {
            if !frames.is_empty()
                && stream.as_deref().is_some_and(|mut it| it.write_all(frames).is_err())
            {
                *stream = None;
            }
            frames.clear();
        }
    }
}

fn place(node: NodeId, count: usize) -> usize {
    (node.number() as usize).saturating_sub(1) % count
}

/// Connects to a process, and starts the thread that reads its replies.
fn connect(
    address: &str,
    identity: Option<&Identity>,
    replies: Sender<Heard>,
) -> io::Result<Arc<Stream>> {
    let tcp = TcpStream::connect(address)?;
    tcp.set_nodelay(true)?;
    let stream = Arc::new(Stream::connect(tcp, identity, any_node(GroupId::ZERO))?);
    let group = GroupId::new(1);
    let hello = frame::encode(Kind::Hello, group, &Hello::Client).map_err(io::Error::other)?;
    (&*stream).write_all(&hello)?;
    let welcome: Welcome = frame::read(&mut &*stream, &mut Vec::new(), Kind::Hello, group)
        .map_err(io::Error::other)?;
    if !matches!(welcome, Welcome::Here { .. }) {
        return Err(io::Error::other("a process does not accept the client"));
    }
    let shared = Arc::clone(&stream);
    thread::spawn(move || {
        let (mut reader, mut buffer) = (BufReader::with_capacity(64 << 10, &*shared), Vec::new());
        while let Ok(reply) = read(&mut reader, &mut buffer) {
            if replies.send(reply).is_err() {
                break;
            }
        }
    });
    Ok(stream)
}

/// Reads a reply of any group.
fn read(stream: &mut impl Read, buffer: &mut Vec<u8>) -> Result<Heard, frame::Error> {
    let mut head = [0; HEAD];
    stream.read_exact(&mut head)?;
    let named = head.last_chunk().map_or(0, |number| u64::from_le_bytes(*number));
    let group = GroupId::new(named);
    let length = frame::read_head(&head, Kind::Reply, group)?;
    buffer.clear();
    buffer.extend_from_slice(&head);
    buffer.resize(length, 0);
    stream.read_exact(&mut buffer[HEAD..])?;
    frame::value_of(buffer, Kind::Reply, group)
}
