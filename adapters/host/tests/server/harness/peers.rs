//! What clients and other members say to a node.

use super::computer::keys;
use super::files::{SHARED, council_config, hybrid_config};
use super::{Elsewhere, End, GROUP, Of, World};
use quorate::id::{ClientId, GroupId, Slot};
use quorate::lease::{Command, Name, Response};
use quorate::pbft::Scope;
use quorate::replica;
use quorate::time::Span;
use quorate_host::service::lease::{Answer, Query};
use quorate_host::signing::{self, Keys, Speaker};
use quorate_host::wire::diagnostics::{FIGURES, named_in, request_under};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request, Welcome};
use serde::Serialize;
use std::sync::LazyLock;

/// The first frame that a new node sends to another one.
pub(crate) fn introduction(kind: Of, from: u8, to: u8) -> Vec<u8> {
    let mut world = World::of(kind, [from], Elsewhere::Answers);
    world.settle();
    world.answer(7_000 + u16::from(to)).frame().unwrap()
}

/// A request for the status.
pub(crate) fn status() -> Vec<u8> {
    request_under(1, GROUP).unwrap()
}

/// The request that opens the session of a client, and one for the lease with the client's number.
pub(crate) fn open_and_acquire(client: u64) -> [Vec<u8>; 2] {
    open_and(GROUP, client, acquire(client))
}

/// Asks for the lease with this number, for an hour.
pub(crate) fn acquire(number: u64) -> Command {
    let name = Name::new(&number.to_string()).unwrap();
    Command::Acquire { scope: name, holder: name, duration: Span::secs(3_600) }
}

/// The requests that open the session of a client, and that submit its first command.
pub(crate) fn open_and(group: GroupId, client: u64, command: impl Serialize) -> [Vec<u8>; 2] {
    let client = ClientId::new(client);
    [replica::Request::Open { client }, replica::Request::Command { client, sequence: 1, command }]
        .map(|it| Request::<_, ()> { number: 1, ask: Ask::Submit(it) })
        .map(|it| frame::encode(Kind::Request, group, &it).unwrap())
}

/// What signatures cover in a council, or in a hybrid group.
pub(crate) fn scope(kind: Of) -> &'static Scope {
    static BOTH: LazyLock<[Scope; 2]> = LazyLock::new(|| {
        [council_config(1), hybrid_config(1).council].map(|it| it.scope(&it.roll().unwrap()))
    });
    &BOTH[usize::from(kind == Of::Hybrid)]
}

pub(crate) fn member(slot: u8) -> Speaker {
    Speaker::Member(Slot::new(slot))
}

pub(crate) fn client(id: u8) -> Speaker {
    Speaker::Client(ClientId::new(id.into()))
}

pub(crate) fn keys_of(who: Speaker) -> Keys {
    keys(match who {
        Speaker::Member(slot) => slot.number() + 1,
        Speaker::Client(id) => (id.number() as u8).min(SHARED),
    })
}

pub(crate) fn signed_request(kind: Of, id: u8, sequence: u64, command: &[u8]) -> Vec<u8> {
    let (keys, id) = (keys_of(client(id)), ClientId::new(id.into()));
    let request = signing::Request::sign(&keys, scope(kind), id, sequence, command);
    frame::encode(Kind::Request, GROUP, &request.unwrap()).unwrap()
}

/// The request that each member of a council answers for itself.
pub(crate) fn signed_status(kind: Of, id: u8) -> Vec<u8> {
    signed_request(kind, id, 0, b"\xffquorate: status")
}

impl World {
    /// Connects as a client, and returns the answer too.
    pub(crate) fn greet(&mut self, port: u16) -> (End, Welcome) {
        let end = self.connect(port);
        end.send(Kind::Hello, GROUP, &Hello::Client);
        self.settle();
        let welcome = end.take(Kind::Hello, GROUP);
        (end, welcome)
    }

    #[track_caller]
    pub(crate) fn client(&mut self, port: u16) -> End {
        let (end, welcome) = self.greet(port);
        assert!(matches!(welcome, Welcome::Here { .. }), "{welcome:?}");
        end
    }

    /// Connects, and sends these bytes.
    pub(crate) fn say(&mut self, port: u16, bytes: &[u8]) -> End {
        let end = self.connect(port);
        end.put(bytes);
        self.settle();
        end
    }

    /// Asks one of the questions that have a number of their own.
    pub(crate) fn inquire(&mut self, client: &End, number: u64) -> String {
        client.put(&request_under(number, GROUP).unwrap());
        self.settle();
        named_in(client.take::<Reply<(), ()>>(Kind::Reply, GROUP).body).unwrap()
    }

    /// Asks the leader whether a group has the lease with this number.
    #[track_caller]
    pub(crate) fn has_lease(&mut self, group: GroupId, number: u64) -> bool {
        self.has_lease_at(self.leader(), group, number)
    }

    #[track_caller]
    pub(crate) fn has_lease_at(&mut self, id: u8, group: GroupId, number: u64) -> bool {
        let client = self.client(7_000 + u16::from(id));
        let ask =
            Ask::<(), _>::Query(Query::One { scope: Name::new(&number.to_string()).unwrap() });
        client.send(Kind::Request, group, &Request { number: 1, ask });
        self.pass(100);
        match client.take::<Reply<(), Answer>>(Kind::Reply, group).body {
            ReplyBody::Answer(Answer::Lease(lease)) => lease.is_some(),
            other => panic!("{other:?}"),
        }
    }

    /// Whether this node grants the lease with this number to a new client within 10 ms. The client is the holder.
    pub(crate) fn grants(&mut self, id: u8, number: u64, client: u64) -> bool {
        let [scope, holder] = [number, client].map(|it| Name::new(&it.to_string()).unwrap());
        let command = Command::Acquire { scope, holder, duration: Span::secs(3_600) };
        let end = self.client(7_000 + u16::from(id));
        end.put(&open_and(GROUP, client, command).concat());
        self.pass(10);
        std::iter::from_fn(|| end.frame()).any(|it| {
            let reply: Reply<Response, ()> = frame::value_of(&it, Kind::Reply, GROUP).unwrap();
            matches!(reply.body, ReplyBody::Done(Response::Granted { .. }))
        })
    }

    /// Asks for one of the node's figures.
    pub(crate) fn figure(&mut self, client: &End, name: &str) -> u64 {
        let all = self.inquire(client, FIGURES);
        all.lines().find_map(|it| it.strip_prefix(name)?.trim().parse().ok()).unwrap()
    }

    /// Connects to the council's port of node 1, and proves who connects.
    pub(crate) fn prove(&mut self, kind: Of, who: Speaker) -> End {
        self.prove_to(kind, 1, who)
    }

    pub(crate) fn prove_to(&mut self, kind: Of, id: u8, who: Speaker) -> End {
        let end = self.connect(u16::from(id) + if kind == Of::Hybrid { 7_100 } else { 7_000 });
        let nonce = end.take(Kind::Hello, GROUP);
        let hello = signing::Hello::sign(&keys_of(who), scope(kind), who, Slot::new(id - 1), nonce);
        end.send(Kind::Hello, GROUP, &hello);
        self.settle();
        end
    }

    /// Checks that a connection is closed after exactly so many milliseconds.
    #[track_caller]
    pub(crate) fn closes_after(&mut self, end: &End, millis: u64) {
        self.pass(millis - 1);
        assert!(!end.is_closed(), "it is closed too early");
        self.pass(1);
        assert!(end.is_closed(), "it is still open");
    }
}
