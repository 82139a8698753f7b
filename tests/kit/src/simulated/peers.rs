//! What clients and other members say to a node.

use super::{Elsewhere, End, GROUP, OPERATOR, Parts as _, SHARED, World, config_of, port};
use crate::{Kind, Plan, keys};
use quorate::id::{ClientId, GroupId, Slot};
use quorate::lease::{Command, Name, Response};
use quorate::pbft::Scope;
use quorate::replica;
use quorate::time::Span;
use quorate_host::config::ServerConfig;
use quorate_host::service::lease::{Answer, Query};
use quorate_host::signing::{self, Keys, Speaker};
use quorate_host::wire::diagnostics::{FIGURES, named_in, request_under};
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request, Welcome};
use serde::Serialize;
use std::sync::LazyLock;

/// The first frame that a new node sends to another one.
pub fn introduction(plan: impl Into<Plan>, from: u8, to: u8) -> Vec<u8> {
    let mut world = World::of(plan, [from], Elsewhere::Answers);
    world.settle();
    world.answer(port(to)).frame().unwrap()
}

/// A request for the status.
pub fn status() -> Vec<u8> {
    request_under(1, GROUP).unwrap()
}

/// The request that opens the session of a client, and one for the lease with the client's number.
pub fn open_and_acquire(client: u64) -> [Vec<u8>; 2] {
    open_and(GROUP, client, acquire(client))
}

/// Asks for the lease with this number, for an hour.
pub fn acquire(number: u64) -> Command {
    let name = Name::new(&number.to_string()).unwrap();
    Command::Acquire { scope: name, holder: name, duration: Span::secs(3_600) }
}

/// The requests that open the session of a client, and that submit its first command.
pub fn open_and(group: GroupId, client: u64, command: impl Serialize) -> [Vec<u8>; 2] {
    let client = ClientId::new(client);
    [replica::Request::Open { client }, replica::Request::Command { client, sequence: 1, command }]
        .map(|it| Request::<_, ()> { number: 1, ask: Ask::Submit(it) })
        .map(|it| frame::encode(Frame::Request, group, &it).unwrap())
}

/// What signatures cover in the group of this node.
pub fn scope_of(config: ServerConfig) -> Scope {
    let council = config.into_council();
    council.scope(&council.roll().unwrap())
}

/// What signatures cover in a council, or in a hybrid group, of four founders.
pub fn scope(kind: Kind) -> &'static Scope {
    static BOTH: LazyLock<[Scope; 2]> =
        LazyLock::new(|| [Kind::Council, Kind::Hybrid].map(|kind| scope_of(config_of(kind, 1))));
    &BOTH[usize::from(kind == Kind::Hybrid)]
}

/// The value of a figure, in the text with all figures of a node.
pub fn figure_named(all: &str, name: &str) -> Option<u64> {
    all.lines().find_map(|it| it.strip_prefix(name)?.trim().parse().ok())
}

pub fn member(slot: u8) -> Speaker {
    Speaker::Member(Slot::new(slot))
}

pub fn client(id: u8) -> Speaker {
    Speaker::Client(ClientId::new(id.into()))
}

pub fn keys_of(who: Speaker) -> Keys {
    keys(match who {
        Speaker::Member(slot) => slot.number() + 1,
        Speaker::Client(quorate::group::OPERATOR) => OPERATOR,
        Speaker::Client(id) => id.number().min(SHARED.into()) as u8,
    })
}

pub fn signed_request(kind: Kind, id: u8, sequence: u64, command: &[u8]) -> Vec<u8> {
    let keys = keys_of(client(id));
    let id = ClientId::new(id.into());
    let request = signing::Request::sign(&keys, scope(kind), id, sequence, command);
    frame::encode(Frame::Request, GROUP, &request.unwrap()).unwrap()
}

/// The request that each member of a council answers for itself.
pub fn signed_status(kind: Kind, id: u8) -> Vec<u8> {
    signed_request(kind, id, 0, b"\xffquorate: status")
}

impl World {
    /// Connects to a node as a client, and returns the answer too.
    pub fn greet(&mut self, id: u8) -> (End, Welcome) {
        let end = self.connect(port(id));
        end.send(Frame::Hello, GROUP, &Hello::Client);
        self.settle();
        let welcome = end.take(Frame::Hello, GROUP);
        (end, welcome)
    }

    #[track_caller]
    pub fn client(&mut self, id: u8) -> End {
        let (end, welcome) = self.greet(id);
        assert!(matches!(welcome, Welcome::Here { .. }), "{welcome:?}");
        end
    }

    /// Connects, and sends these bytes.
    pub fn say(&mut self, port: u16, bytes: &[u8]) -> End {
        let end = self.connect(port);
        end.put(bytes);
        self.settle();
        end
    }

    /// Asks one of the questions that have a number of their own.
    pub fn inquire(&mut self, client: &End, number: u64) -> String {
        client.put(&request_under(number, GROUP).unwrap());
        self.settle();
        named_in(client.take::<Reply<(), ()>>(Frame::Reply, GROUP).body).unwrap()
    }

    /// Asks the leader whether a group has the lease with this number.
    #[track_caller]
    pub fn has_lease(&mut self, group: GroupId, number: u64) -> bool {
        self.has_lease_at(self.leader(), group, number)
    }

    #[track_caller]
    pub fn has_lease_at(&mut self, id: u8, group: GroupId, number: u64) -> bool {
        let client = self.client(id);
        let ask =
            Ask::<(), _>::Query(Query::One { scope: Name::new(&number.to_string()).unwrap() });
        client.send(Frame::Request, group, &Request { number: 1, ask });
        self.pass(100);
        match client.take::<Reply<(), Answer>>(Frame::Reply, group).body {
            ReplyBody::Answer(Answer::Lease(lease)) => lease.is_some(),
            other => panic!("{other:?}"),
        }
    }

    /// Whether this node grants the lease with this number to a new client within 10 ms. The client is the holder.
    pub fn grants(&mut self, id: u8, number: u64, client: u64) -> bool {
        let [scope, holder] = [number, client].map(|it| Name::new(&it.to_string()).unwrap());
        let command = Command::Acquire { scope, holder, duration: Span::secs(3_600) };
        let end = self.client(id);
        end.put(&open_and(GROUP, client, command).concat());
        self.pass(10);
        std::iter::from_fn(|| end.frame()).any(|it| {
            let reply: Reply<Response, ()> = frame::value_of(&it, Frame::Reply, GROUP).unwrap();
            matches!(reply.body, ReplyBody::Done(Response::Granted { .. }))
        })
    }

    /// Asks for one of the node's figures.
    pub fn figure(&mut self, client: &End, name: &str) -> u64 {
        figure_named(&self.inquire(client, FIGURES), name).unwrap()
    }

    /// A figure of a node with one group.
    pub fn figure_at(&mut self, id: u8, name: &str) -> u64 {
        let client = self.client(id);
        self.figure(&client, name)
    }

    /// The sum of that figure on all nodes that run.
    pub fn sum_of(&mut self, name: &str) -> u64 {
        self.live().into_iter().map(|id| self.figure_at(id, name)).sum()
    }

    /// Connects to the council's port of node 1, and proves who connects.
    pub fn prove(&mut self, who: Speaker) -> End {
        self.prove_to(1, who)
    }

    pub fn prove_to(&mut self, id: u8, who: Speaker) -> End {
        self.prove_in(scope(self.plan.kind), id, who)
    }

    /// The same in a group whose [scope](scope_of) is not the usual one.
    pub fn prove_in(&mut self, scope: &Scope, id: u8, who: Speaker) -> End {
        let end = self.connect(port(id) + if self.plan.kind.is_hybrid() { 100 } else { 0 });
        let nonce = end.take(Frame::Hello, GROUP);
        let hello = signing::Hello::sign(&keys_of(who), scope, who, Slot::new(id - 1), nonce);
        end.send(Frame::Hello, GROUP, &hello);
        self.settle();
        end
    }

    /// Checks that a connection is closed after exactly so many milliseconds.
    #[track_caller]
    pub fn closes_after(&mut self, end: &End, millis: u64) {
        self.pass(millis - 1);
        assert!(!end.is_closed(), "it is closed too early");
        self.pass(1);
        assert!(end.is_closed(), "it is still open");
    }
}
