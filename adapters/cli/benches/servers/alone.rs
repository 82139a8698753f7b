//! Reads and durable writes of one node, first as the leader of three and then without a quorum.

use crate::Failed;
use crate::START;
use crate::figures::Figures;
use crate::ours::{GROUP, Group, State, open, receive};
use quorate::data::{Command, Response};
use quorate::id::ClientId;
use quorate::lease::Name;
use quorate::replica;
use quorate_host::client::session::ReplyOf;
use quorate_host::clock::random;
use quorate_host::service::data::Query;
use quorate_host::service::either::Extended;
use quorate_host::wire::degraded::{accepting, age_in};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, ReplyBody, Request};
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::io::AsyncWriteExt as _;
use tokio::task::JoinSet;

/// Clients and connections.
const LOADS: [(usize, usize); 3] = [(1, 1), (16, 8), (256, 8)];
/// How long each figure is measured in each group, at most.
const LENGTH: Duration = Duration::from_secs(1);
/// The most writes in that time. A node takes 1 MiB of changes without a quorum, and each of these has 11 bytes.
const WRITES: usize = 80_000;

/// Prints the rows. Each has `rounds` new groups, because a node takes changes for a limited time.
pub(crate) async fn run(program: &str, folder: &Path, rounds: u32) -> Result<(), Failed> {
    println!(
        "work   clients  connections  quorum  |   a second   median      p99 | beside the node with a quorum"
    );
    for (clients, connections) in LOADS {
        let mut figures: [[Figures; 2]; 2] = Default::default();
        for _ in 0..rounds {
            let folder = tempfile::tempdir_in(folder)?;
            let mut group = Group::start(program, folder.path()).await?;
            tokio::time::sleep(START).await;
            for is_alone in [false, true] {
                if is_alone {
                    group.lose_quorum().await?;
                }
                for (writes, figures) in [false, true].into_iter().zip(&mut figures) {
                    let (load, began) =
                        (Load { writes, is_alone, each: WRITES / clients }, Instant::now());
                    let mut running = JoinSet::new();
                    for _ in 0..connections {
                        running.spawn(load.run(group.leader.clone(), clients / connections));
                    }
                    let latencies: Result<Vec<_>, _> =
                        running.join_all().await.into_iter().collect();
                    let time = began.elapsed();
                    figures[usize::from(is_alone)].add(latencies?.concat(), time);
                }
            }
        }
        for (work, [with, without]) in ["read", "write"].into_iter().zip(figures) {
            let row = format!("{work:<6} {clients:>7}  {connections:>11}");
            println!("{row}  with    | {with} |");
            println!("{row}  without | {without} | {:.2}", without.rate() / with.rate());
        }
    }
    Ok(())
}

/// What clients do: they add to a counter, or read it.
#[derive(Clone, Copy)]
struct Load {
    writes: bool,
    is_alone: bool,
    /// The most writes of a client.
    each: usize,
}

impl Load {
    /// Lets so many clients work on one connection, each with one request at a time. Returns the latency of each request.
    async fn run(self, node: String, clients: usize) -> Result<Vec<Duration>, Failed> {
        let (mut stream, mut inbox) = open(&node).await?;
        let (began, first) = (Instant::now(), random() >> 3);
        let (mut requests, mut latencies) = (Vec::new(), Vec::new());
        // The number of each client's last request, and when it was sent.
        let mut sent = vec![(0, began); clients];
        for client in (0..).take(clients) {
            requests.extend(self.ask(first, client, 0)?);
        }
        let mut waiting = clients;
        while waiting > 0 {
            stream.write_all(&requests).await?;
            requests.clear();
            receive(&mut stream, &mut inbox).await?;
            while let Some(reply) = inbox.take::<ReplyOf<State>>(Kind::Reply, GROUP)? {
                let (client, now) = (reply.number as u32, Instant::now());
                let (sequence, at) =
                    sent.get_mut(client as usize).ok_or("a reply to no request")?;
                match reply.body {
                    ReplyBody::Opened => {}
                    ReplyBody::Answer(_)
                    | ReplyBody::Done(Extended::Second(Response::Count(_)))
                        if age_in(reply.number).is_some() == self.is_alone =>
                    {
                        latencies.push(now - *at)
                    }
                    other => return Err(format!("a node of Quorate answered {other:?}").into()),
                }
                (*sequence, *at) = (*sequence + 1, now);
                if now - began >= LENGTH || self.writes && *sequence > self.each {
                    waiting -= 1;
                } else {
                    requests.extend(self.ask(first, client, *sequence as u64)?);
                }
            }
        }
        Ok(latencies)
    }

    /// A request of a client. The first one of a writer opens its session.
    fn ask(self, first: u64, number: u32, sequence: u64) -> Result<Vec<u8>, Failed> {
        let (client, name) = (ClientId::new(first + u64::from(number)), Name::new("n")?);
        let command: <State as quorate::StateMachine>::Command =
            Extended::Second(Command::Add { name, amount: 1 });
        let ask =
            match sequence {
                _ if !self.writes => Ask::Query(
                    Extended::<quorate_host::service::lease::Query, _>::Second(Query::One { name }),
                ),
                0 => Ask::Submit(replica::Request::Open { client }),
                _ => Ask::Submit(replica::Request::Command { client, sequence, command }),
            };
        let number = if self.is_alone { accepting(number) } else { number.into() };
        Ok(frame::encode(Kind::Request, GROUP, &Request { number, ask })?)
    }
}
