//! An event loop of your own. Each of three replicas has a thread and real files; channels are the network.
//!
//! `cargo run -p quorate-std --example event_loop` adds numbers, stops all three replicas, restarts them from
//! their files, and adds more numbers.

use quorate::id::{ClientId, Members, Slot};
use quorate::replica::{Config, Input, Outcome, Output, Packet, Replica, Request};
use quorate::{Machine, Refused, limits, raft};
use quorate_host::clock::Clock;
use quorate_host::disk::folder::Identity;
use quorate_host::storage::files::Files;
use quorate_std::{Codec, Malformed, NoRoom, Position, Sink, StateMachine, decode_all};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};
use std::{collections::VecDeque, path::Path, thread};

type Error = Box<dyn std::error::Error + Send + Sync>;

const CLIENT: ClientId = ClientId::new(1);

/// The state machine: a number, to which commands add.
struct Sum(u64);

impl StateMachine for Sum {
    type Command = u64;
    type Response = u64;
    fn apply(&mut self, _: Position, add: &u64) -> u64 {
        self.0 = self.0.saturating_add(*add);
        self.0
    }
    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)
    }
    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        decode_all(bytes).map(|sum| self.0 = sum)
    }
}

enum Event {
    Tick,
    Message(Packet<u64>),
    /// The client's command with this number: add this number.
    Add(u64),
    Persisted(raft::Receipt),
    Stored(raft::Snapshot),
    Stop,
}

/// Recovers a replica from its folder, or creates one there.
fn open(me: Slot, folder: &Path) -> Result<(Replica<Sum>, Files), Error> {
    let identity = Identity { group: 1, node: u64::from(me.number()) };
    let (files, saved) = Files::open(folder.join(me.to_string()), identity)?;
    let raft = raft::Config {
        limits: limits::BOARD, // The log holds 64 entries, so this example needs snapshots.
        ..raft::Config::lan(me, Members::first(3), saved.boot)
    };
    let config = Config { raft, clock: Default::default(), roster: Default::default() };
    let snapshot = saved.snapshot.as_ref().map(|(name, bytes)| (*name, &bytes[..]));
    let mut replica = Replica::recover(config, Sum(0), snapshot)?;
    for (write, entries) in &saved.writes {
        replica.replay(write, entries)?;
    }
    Ok((replica, files))
}

/// The event loop of a replica.
fn run(
    (mut replica, mut files): (Replica<Sum>, Files),
    inbox: Receiver<Event>,
    peers: Vec<Sender<Event>>,
    responses: Sender<(u64, u64)>,
) -> Result<(), Error> {
    let (clock, me) = (Clock::default(), replica.raft().config().me);
    let (mut out, mut durable, mut asked) = (Vec::new(), VecDeque::new(), None);
    loop {
        // 1. Wait for the next event, until the replica's deadline at most.
        let event = durable.pop_front().unwrap_or_else(|| {
            let wait = replica.deadline().map(|at| Duration::from(at.since(clock.now().mono)));
            match wait.unwrap_or(Duration::MAX) {
                Duration::ZERO => Event::Tick,
                wait => inbox.recv_timeout(wait).unwrap_or(Event::Tick),
            }
        });

        // 2. Step the replica.
        let requests;
        let input = match &event {
            Event::Tick => Input::Tick,
            Event::Message(packet) => packet.input(),
            Event::Add(number) => {
                let (client, sequence, command) = (CLIENT, *number, *number);
                asked = Some(*number);
                requests =
                    [Request::Open { client }, Request::Command { client, sequence, command }];
                Input::Submit { requests: &requests }
            }
            Event::Persisted(receipt) => Input::Persisted(*receipt),
            Event::Stored(snapshot) => Input::Stored(*snapshot),
            Event::Stop => return Ok(()),
        };
        // A follower refuses commands, so the client sends them to all replicas.
        if let Err(Refused::Stopped) = replica.step(clock.now(), input, &mut out) {
            return Err("the replica has stopped".into());
        }

        // 3. Perform its outputs.
        let mut written = None;
        for output in out.drain(..) {
            match output {
                Output::Persist { receipt, write } => {
                    files.append(&replica, write)?;
                    written = Some(receipt);
                }
                Output::Store { snapshot } => {
                    files.store(&replica, &snapshot)?;
                    durable.push_back(Event::Stored(snapshot));
                }
                Output::Send { to, header } => {
                    for peer in to.iter() {
                        let message = Event::Message(replica.packet(&header));
                        let _ = peers[peer.position()].send(message); // Messages may be lost.
                    }
                }
                Output::Applied { .. } => {
                    if let Some(number) = asked.filter(|_| replica.raft().leads())
                        && let Outcome::Done(sum) = replica.outcome(CLIENT, number)
                    {
                        responses.send((number, *sum))?;
                        asked = None;
                    }
                }
                Output::Leading => println!("event_loop: replica {me} leads"),
                // The client sends its command again until it has the response.
                Output::Following { .. } | Output::Submitted { .. } => {}
                // These follow `Input::Read` and `Input::Transfer`, which this example does not use.
                Output::Reading { .. } | Output::Readable { .. } | Output::Unreadable { .. } => {}
                Output::NotTransferred { .. } => {}
            }
        }
        if let Some(receipt) = written {
            files.sync()?;
            durable.push_back(Event::Persisted(receipt));
        }
    }
}

/// Starts the replicas, adds the numbers and stops the replicas. Returns the last response.
fn add(numbers: std::ops::RangeInclusive<u64>, folder: &Path) -> Result<u64, Error> {
    let (responses, received) = channel();
    let (group, inboxes): (Vec<_>, Vec<_>) = (0..3).map(|_| channel()).unzip();
    let mut threads = Vec::new();
    for (slot, inbox) in (0..).map(Slot::new).zip(inboxes) {
        let (opened, peers, responses) = (open(slot, folder)?, group.clone(), responses.clone());
        threads.push(thread::spawn(move || run(opened, inbox, peers, responses)));
    }
    let (mut sum, began) = (0, Instant::now());
    for number in numbers {
        // Only the leader accepts the command. It takes effect once, although it may be sent several times.
        sum = loop {
            group.iter().try_for_each(|replica| replica.send(Event::Add(number)))?;
            match received.recv_timeout(Duration::from_millis(100)) {
                Ok((of, sum)) if of == number => break sum,
                _ if began.elapsed() > Duration::from_secs(60) => return Err("no response".into()),
                _ => {}
            }
        };
    }
    group.iter().try_for_each(|replica| replica.send(Event::Stop))?;
    for thread in threads {
        thread.join().map_err(|_| "a replica panicked")??;
    }
    Ok(sum)
}

fn main() -> Result<(), Error> {
    let folder = tempfile::tempdir()?;
    assert_eq!(add(1..=50, folder.path())?, 1_275);
    println!("event_loop: all replicas have stopped; they restart from their files");
    assert_eq!(add(51..=100, folder.path())?, 5_050);
    println!("event_loop: ok");
    Ok(())
}
