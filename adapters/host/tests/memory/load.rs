//! Clients that keep the groups of a cluster busy.

use quorate::id::{ClientId, GroupId};
use quorate::lease::custody;
use quorate::replica::Request::{Command, Open};
use quorate_host::service::either::Extended;
use quorate_host::wire::frame::{self, HEAD};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::Kind;
use quorate_kit::simulated::peers::acquire;
use quorate_kit::simulated::{End, World, hybrid_cluster};
use serde::Serialize;
use std::collections::BTreeMap;

pub(crate) struct Load {
    pub(crate) world: World,
    groups: u64,
    /// How many clients each group has. Each has one command under way.
    clients: u64,
    ends: BTreeMap<u8, End>,
    sequence: u64,
}

impl Load {
    /// Creates the groups in a world whose founders have not started, and opens the sessions.
    pub(crate) fn new(world: World, groups: u64, clients: u64) -> Self {
        let mut world = world.founded();
        world.create(1, groups);
        world.pass(3_000);
        let mut load = Self { world, groups, clients, ends: BTreeMap::new(), sequence: 0 };
        load.connect();
        load.run(1);
        load
    }

    pub(crate) fn connect(&mut self) {
        self.ends = self.world.live().into_iter().map(|id| (id, self.world.client(id))).collect();
    }

    /// Lets each client have so many commands applied.
    pub(crate) fn run(&mut self, rounds: u64) {
        let command = hybrid_cluster::Command::First(custody::Command::Lease(acquire(1)));
        for _ in 0..rounds {
            match self.world.plan.kind {
                Kind::HybridCluster => self.round(&command),
                _ => self.round(&Extended::<_, ()>::First(acquire(1))),
            }
            self.sequence += 1;
        }
    }

    fn round(&mut self, command: &impl Serialize) {
        let mut missing = Vec::from_iter(0..self.groups * self.clients);
        for _ in 0..200 {
            let all = missing.len();
            missing.retain(|number| self.send(*number, command).is_none());
            missing.extend(self.await_replies(all - missing.len()));
            if missing.is_empty() {
                return;
            }
            self.world.pass(20);
        }
        panic!("requests are refused again and again: {}", self.world.logs());
    }

    /// `None` if the group has no leader.
    fn send(&self, number: u64, command: &impl Serialize) -> Option<()> {
        let group = GroupId::new(1 + number / self.clients);
        let client = ClientId::new(1 + number);
        let request = match self.sequence {
            0 => Open { client },
            sequence => Command { client, sequence, command },
        };
        let request = Request::<_, ()> { number: 1 + number, ask: Ask::Submit(request) };
        self.ends[&self.world.leader_in(group)?].send(frame::Kind::Request, group, &request);
        Some(())
    }

    /// Returns the requests that must be sent again.
    fn await_replies(&mut self, mut count: usize) -> Vec<u64> {
        let mut refused = Vec::new();
        for _ in 0..30_000 {
            self.world.pass(1);
            for frame in self.ends.values().flat_map(|it| std::iter::from_fn(|| it.frame())) {
                let reply: Reply<(), ()> = postcard::from_bytes(&frame[HEAD..]).unwrap();
                count -= 1;
                if !matches!(reply.body, ReplyBody::Done(()) | ReplyBody::Opened) {
                    refused.push(reply.number - 1);
                }
            }
            if count == 0 {
                return refused;
            }
        }
        panic!("{count} requests have no reply: {}", self.world.logs());
    }
}
