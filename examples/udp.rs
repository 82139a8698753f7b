//! A replicated counter as processes on one machine, with UDP and two files each. Kill any of them, and start it again.
//!
//! ```sh
//! for id in 1 2 3; do cargo run --example udp 7001,7002,7003 node $id data/$id & done
//! cargo run --example udp 7001,7002,7003 found 1 # Only once, and in no start script.
//! cargo run --example udp 7001,7002,7003 add 5
//! ```
//!
//! This host believes the source port of a datagram. To tolerate liars, members need authenticated channels, such as TLS.

use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::member::client::{self, Outcome, Request};
use quorate::member::{Client, Config, Input, Member, Node, Output, Raft, Start, Status};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine, Position, StateMachine, id::GroupId, id::NodeId};
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, UNIX_EPOCH};
use std::{io::Write, net::Ipv4Addr, net::UdpSocket, path::Path};

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;
const USAGE: &str =
    "usage: udp PORT,PORT,... (node ID FOLDER | found ID | add NUMBER); ids count from 1";
const FOUND: &[u8] = b"found";

#[derive(Clone)]
struct Counter(u64);

impl StateMachine for Counter {
    type Command = u64;
    type Response = u64;
    fn apply(&mut self, _: Position, amount: &u64) -> u64 {
        self.0 = self.0.saturating_add(*amount);
        self.0
    }
    fn snapshot<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        self.0.encode(sink)
    }
    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        decode_all(bytes).map(|sum| self.0 = sum)
    }
}

struct Host {
    socket: UdpSocket,
    ports: Vec<(NodeId, u16)>,
    started: std::time::Instant,
}

impl Host {
    fn now(&self) -> Now {
        let wall = UNIX_EPOCH.elapsed().ok().map(|it| Wall::from_micros(it.as_micros() as u64));
        Now { mono: Instant::from_micros(self.started.elapsed().as_micros() as u64), wall }
    }

    fn send(&self, to: NodeId, bytes: &[u8]) {
        self.ports.iter().filter(|it| it.0 == to).for_each(|it| self.send_to_port(it.1, bytes));
    }

    fn send_to_port(&self, port: u16, bytes: &[u8]) {
        let _ = self.socket.send_to(bytes, (Ipv4Addr::LOCALHOST, port)); // It may be lost anyway.
    }

    /// The next datagram before the deadline, after its node and its port.
    fn receive(&self, deadline: Option<Instant>) -> Option<(Option<NodeId>, u16, Vec<u8>)> {
        let micros = deadline.map(|at| at.since(self.now().mono).as_micros().max(1));
        self.socket.set_read_timeout(micros.map(Duration::from_micros)).ok()?;
        let mut bytes = [0; 2_048];
        let (length, from) = self.socket.recv_from(&mut bytes).ok()?;
        let node = self.ports.iter().find(|it| it.1 == from.port()).map(|it| it.0);
        Some((node, from.port(), bytes[..length].to_vec()))
    }
}

fn serve(host: &Host, start: Start<Counter>, folder: &Path) -> Fallible<()> {
    fs::create_dir_all(folder)?;
    let open = |name| File::options().create(true).append(true).open(folder.join(name));
    let mut files = [open("0")?, open("1")?];
    #[cfg(unix)] // The names of the files must be durable too.
    folder.canonicalize()?.ancestors().flat_map(File::open).try_for_each(|it| it.sync_all())?;
    let read = |name| fs::read(folder.join(name));
    let mut member = Member::<Raft<_>>::recover(host.now(), start, [&read("0")?, &read("1")?])?;
    let mut sync = None;
    let mut operator = None;
    loop {
        let datagram = if sync.is_none() { host.receive(member.deadline()) } else { None };
        let input = match &datagram {
            Some((Some(from), _, bytes)) => Input::Frame { from: *from, bytes },
            Some((None, port, bytes)) if bytes == FOUND => {
                operator.replace(*port).map_or(Input::Found, |_| Input::Tick)
            }
            Some((None, port, bytes)) => Input::Request { from: u64::from(*port), bytes },
            None => sync.take().map_or(Input::Tick, Input::Synced),
        };
        for output in member.step_vec(host.now(), input)? {
            match output {
                Output::Send { to, bytes } => host.send(to, &bytes),
                Output::Answer { to, bytes } => host.send_to_port(to.try_into()?, &bytes),
                Output::Erase { file } => files[file].set_len(0)?,
                Output::Append { file, bytes } => files[file].write_all(&bytes)?,
                Output::Sync(receipt) => {
                    files.iter().try_for_each(File::sync_all)?;
                    sync = Some(receipt);
                }
                Output::Founded(outcome) => {
                    let text = outcome.map_or_else(|why| why.to_string(), |()| "founded".into());
                    operator.take().iter().for_each(|it| host.send_to_port(*it, text.as_bytes()));
                }
                Output::Status(Status::Stopped(why)) => return Err(why.into()),
                Output::Status(_) | Output::Foreign(_) => eprintln!("{output:?}"),
                _ => {}
            }
        }
    }
}

/// Asks one node to found the group. That needs the answers of all nodes.
fn found(host: &Host, node: NodeId) -> Fallible<String> {
    host.send(node, FOUND);
    let answer = host.receive(Some(host.now().mono.after(Span::secs(5))));
    Ok(String::from_utf8(answer.ok_or("no answer; start all nodes, and ask again")?.2)?)
}

fn add(host: &Host, mut client: Client<Counter>, amount: u64) -> Fallible<u64> {
    let mut outputs = client.step_vec(host.now(), client::Input::Ask(&Request::Normal(amount)))?;
    loop {
        for output in outputs {
            match output {
                client::Output::Send { to, bytes } => host.send(to, &bytes),
                client::Output::Done(Outcome::Done(sum)) => return Ok(sum),
                client::Output::Done(Outcome::Refused(why)) => return Err(why.into()),
                _ => return Err("no answer; the number may or may not be added".into()),
            }
        }
        let datagram = host.receive(client.deadline());
        let input = match &datagram {
            Some((Some(from), _, bytes)) => client::Input::Answer { from: *from, bytes },
            _ => client::Input::Tick,
        };
        outputs = client.step_vec(host.now(), input)?;
    }
}

pub(crate) fn run(args: &[String]) -> Fallible<()> {
    let [ports, verb, number, rest @ ..] = args else { return Err(USAGE.into()) };
    let ports: Vec<u16> = ports.split(',').map(str::parse).collect::<Result<_, _>>()?;
    let (ports, number) = (Vec::from_iter((1..).map(NodeId::new).zip(ports)), number.parse()?);
    let config = Config::new(GroupId::new(1), ports.iter().map(|it| Node::new(it.0)))
        .with_explicit_founding();
    let own = ports.iter().copied().find(|it| verb == "node" && it.0.number() == number);
    // A second run of a node fails here, before it touches the files.
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, own.map_or(0, |it| it.1)))?;
    let host = &Host { socket, ports, started: std::time::Instant::now() };
    let random = RandomState::new().hash_one(0);
    match (own.map(|it| Start::new(&config, it.0, Counter(0), random)), rest) {
        (Some(start), [folder]) => serve(host, start, folder.as_ref())?,
        (_, []) if verb == "found" => println!("{}", found(host, NodeId::new(number))?),
        (_, []) if verb == "add" => {
            println!("{}", add(host, Client::new(&config, random)?, number)?)
        }
        _ => return Err(USAGE.into()),
    }
    Ok(())
}

fn main() -> Result<(), String> {
    run(&Vec::from_iter(std::env::args().skip(1))).map_err(|error| error.to_string())
}
