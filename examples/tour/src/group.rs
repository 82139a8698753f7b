//! The event loop: it gives each replica its inputs and the time, and performs the outputs. The network and the disks are in memory.

use crate::Result;
use quorate::id::{ClientId, Members, Slot};
use quorate::lease::{Command, Response, Table};
use quorate::replica::{Config, Input, Outcome, Output, Packet, Replica, Request};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine, limits, raft};
use std::collections::BTreeMap;
use std::fmt::Display;

/// The session in which all commands are sent.
const CLIENT: ClientId = ClientId::new(1);
/// How long the client waits for a leader or for an answer.
const TIMEOUT: Span = Span::secs(5);

/// The replicas that run, their network, and one client.
#[derive(Default)]
pub(crate) struct Group {
    replicas: BTreeMap<Slot, Replica<Table>>,
    /// The packets that arrive in the next millisecond, each with its receiver.
    network: Vec<(Slot, Packet<Command>)>,
    millis: u64,
    /// The client numbers its commands, so each takes effect once.
    sequence: u64,
}

impl Group {
    pub(crate) fn new(size: usize) -> Result<Self> {
        let (mut group, members) = (Self::default(), Members::first(size));
        for slot in members.iter() {
            let raft = raft::Config::lan(slot, members, 1);
            let config = Config { raft, clock: Default::default(), roster: Default::default() };
            let table = Table::new(Default::default(), limits::SERVER);
            group.replicas.insert(slot, Replica::new(config, table)?);
        }
        Ok(group)
    }

    /// Gives one input to a replica, and does what the replica asks for. A replica that has crashed gets nothing.
    fn step(&mut self, slot: Slot, input: Input<'_, Command>) -> Result<()> {
        let Some(replica) = self.replicas.get_mut(&slot) else { return Ok(()) };
        let micros = 1_000 * self.millis;
        let now = Now::both(Instant::from_micros(micros), Wall::from_micros(micros));
        let (mut outputs, mut completed) = (Vec::new(), Vec::new());
        replica.step(now, input, &mut outputs)?;
        for output in outputs {
            match output {
                Output::Send { to, header } => {
                    let packet = self.replicas[&slot].packet(&header);
                    self.network.extend(to.iter().map(|peer| (peer, packet.clone())));
                }
                // A host with a disk writes and calls fsync before it confirms.
                Output::Persist { receipt, .. } => completed.push(Input::Persisted(receipt)),
                Output::Store { snapshot } => completed.push(Input::Stored(snapshot)),
                Output::Leading => self.say(format!("replica {slot} is elected leader")),
                // The other outputs tell a server when to answer its clients. This client polls instead.
                _ => {}
            }
        }
        completed.into_iter().try_for_each(|it| self.step(slot, it))
    }

    /// Lets time pass. In each millisecond the packets arrive, and the replicas check their timers.
    pub(crate) fn pass(&mut self, span: Span) -> Result<()> {
        for _ in 0..span.as_millis() {
            self.millis += 1;
            for (to, packet) in std::mem::take(&mut self.network) {
                self.step(to, packet.input())?;
            }
            for slot in Vec::from_iter(self.replicas.keys().copied()) {
                self.step(slot, Input::Tick)?;
            }
        }
        Ok(())
    }

    /// Sends a command to the leader, and returns the response once a quorum has stored the command.
    pub(crate) fn commit(&mut self, command: Command) -> Result<Response> {
        self.sequence += 1;
        let (leader, client, sequence) = (self.leader()?, CLIENT, self.sequence);
        let requests = [Request::Open { client }, Request::Command { client, sequence, command }];
        self.step(leader, Input::Submit { requests: &requests })?;
        self.wait_for("answer", |it| match it.replicas[&leader].outcome(client, sequence) {
            Outcome::Done(response) => Some(*response),
            _ => None,
        })
    }

    pub(crate) fn crash_leader(&mut self) -> Result<()> {
        let leader = self.leader()?;
        self.replicas.remove(&leader);
        self.say(format!("replica {leader} crashes"));
        Ok(())
    }

    pub(crate) fn say(&self, line: impl Display) {
        println!("{:>6} ms  {line}", self.millis);
    }

    fn leader(&mut self) -> Result<Slot> {
        self.wait_for("leader", |group| {
            group.replicas.iter().find_map(|(slot, it)| it.raft().leads().then_some(*slot))
        })
    }

    fn wait_for<T>(&mut self, what: &str, look: impl Fn(&Self) -> Option<T>) -> Result<T> {
        for _ in 0..TIMEOUT.as_millis() {
            match look(self) {
                Some(found) => return Ok(found),
                None => self.pass(Span::millis(1))?,
            }
        }
        Err(format!("no {what} within {} ms", TIMEOUT.as_millis()).into())
    }
}
