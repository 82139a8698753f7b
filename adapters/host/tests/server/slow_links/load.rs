//! Clients that keep a shop busy. They are beside the nodes, so they use no link.

use crate::writer::{Asked, reply, send};
use quorate::id::ClientId;
use quorate::replica::Request;
use quorate_host::group::council;
use quorate_host::service::application::Command;
use quorate_host::signing;
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_host::wire::protocol::{Ask, ReplyBody};
use quorate_kit::Kind;
use quorate_kit::shop::{Command as Order, Shop, Summary};
use quorate_kit::simulated::peers::{client, signed_request};
use quorate_kit::simulated::{CLIENTS, End, GROUP, World};

/// The number of sessions on a node with Raft.
const SESSIONS: usize = 300;

#[derive(Default)]
struct Client {
    /// Of its last command. Zero opens the session.
    sequence: u64,
    /// What it waits for.
    order: Option<Order>,
    /// Its connections to the members of a council.
    members: Vec<End>,
}

pub(super) struct Load {
    clients: Vec<Client>,
    leader: Option<(u8, End)>,
    /// The clients that the leader has refused.
    refused: Vec<usize>,
    pub(super) done: u64,
}

impl Load {
    /// A client of a council talks to the first three members.
    pub(super) fn new(world: &mut World) -> Self {
        let mut it = Self { clients: Vec::new(), leader: None, refused: Vec::new(), done: 0 };
        if world.plan.kind == Kind::Council {
            for id in CLIENTS {
                let members = (1..=3).map(|to| world.prove_to(to, client(id))).collect();
                it.clients.push(Client { members, ..Client::default() });
            }
        } else {
            let opening = || Client { order: Some(Order::Locate), ..Client::default() };
            it.clients.resize_with(SESSIONS, opening);
            it.finish(world);
        }
        it
    }

    /// Returns whether a client was free to send the command.
    pub(super) fn begin(&mut self, order: &Order) -> bool {
        let Some(nth) = self.clients.iter().position(|it| it.order.is_none()) else { return false };
        self.clients[nth].sequence += 1;
        self.clients[nth].order = Some(order.clone());
        self.send(nth);
        true
    }

    fn send(&self, nth: usize) {
        let Client { sequence, order: Some(order), members } = &self.clients[nth] else { return };
        let command = Command::<Shop>::Own(order.clone());
        let Some((_, leader)) = &self.leader else {
            let asked = council::Asked::<_, ()>::Command(command).to_bytes().unwrap();
            let frame =
                signed_request(Kind::Council, CLIENTS.start() + nth as u8, *sequence, &asked);
            return members.iter().for_each(|it| it.put(&frame));
        };
        let client = ClientId::new(nth as u64 + 1);
        let ask: Asked = Ask::Submit(match *sequence {
            0 => Request::Open { client },
            sequence => Request::Command { client, sequence, command },
        });
        send(leader, GROUP.number(), nth as u64 + 1, ask);
    }

    /// Lets so many milliseconds pass, and takes the replies.
    pub(super) fn run(&mut self, world: &mut World, millis: u64) {
        if world.plan.kind == Kind::Council {
            world.pass(millis);
            return self.hear_members();
        }
        if let Some(id) = world.leader_in(GROUP)
            && self.leader.as_ref().is_none_or(|it| it.0 != id)
        {
            let end = world.client(id);
            self.leader = Some((id, end));
            self.refused = (0..self.clients.len()).collect();
        }
        std::mem::take(&mut self.refused).into_iter().for_each(|it| self.send(it));
        world.pass(millis);
        while let Some(it) = self.leader.as_ref().and_then(|it| reply::<Summary>(&it.1, 1)) {
            let nth = it.number as usize - 1;
            match it.body {
                ReplyBody::Opened | ReplyBody::Done(_) => {
                    self.clients[nth].order = None;
                    self.done += 1;
                }
                ReplyBody::Busy(_) | ReplyBody::Unknown | ReplyBody::NotLeader { .. } => {
                    self.refused.push(nth);
                }
                other => panic!("{other:?}"),
            }
        }
    }

    fn hear_members(&mut self) {
        for client in &mut self.clients {
            for frame in client.members.iter().flat_map(|it| std::iter::from_fn(|| it.frame())) {
                let reply: signing::Reply = frame::value_of(&frame, Frame::Reply, GROUP).unwrap();
                if reply.sequence == client.sequence && client.order.take().is_some() {
                    self.done += 1;
                }
            }
        }
    }

    /// Sends a command so often, and waits for all replies.
    pub(super) fn repeat(&mut self, world: &mut World, order: &Order, count: u64) {
        for _ in 0..count {
            while !self.begin(order) {
                self.run(world, 1);
            }
        }
        self.finish(world);
    }

    pub(super) fn finish(&mut self, world: &mut World) {
        let limit = world.millis() + 60_000;
        while self.clients.iter().any(|it| it.order.is_some()) {
            assert!(world.millis() < limit, "{}", world.logs());
            self.run(world, 1);
        }
    }
}
