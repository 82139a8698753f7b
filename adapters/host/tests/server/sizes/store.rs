//! A state machine whose commands have any size and any weight, in every kind of group.

use crate::harness::files::{
    cluster_config, council_config, hybrid_config, raft_config, raft_file,
};
use crate::harness::peers::open_and;
use crate::harness::{Computer, Elsewhere, End, GROUP, Of, World};
use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::id::ClientId;
use quorate::{Position, StateMachine, replica};
use quorate_host::config::settings::Settings;
use quorate_host::group::cluster::directory::{self, DIRECTORY};
use quorate_host::server::{Builder, Listener, Server};
use quorate_host::service::Service;
use quorate_host::service::codec::Serde;
use quorate_host::start::StartError;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request, Status};
use serde::{Deserialize, Serialize};
use std::cell::Cell;

thread_local! {
    /// How many snapshots the nodes of this test have refused to write, and how many they have restored.
    pub(super) static REFUSED: Cell<u32> = const { Cell::new(0) };
    pub(super) static RESTORED: Cell<u32> = const { Cell::new(0) };
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(super) enum Put {
    /// It weighs what its encoding has.
    Text(String),
    /// It weighs so much.
    Weighing(u64, String),
    /// The state is too large for a snapshot from now on.
    Bloat,
    /// Its response has so many bytes.
    Echo(usize),
}

/// A command whose encoding has so many bytes.
pub(super) fn text(size: usize) -> Put {
    let it = Put::Text("x".repeat(size - if size < 16_388 { 3 } else { 4 }));
    assert_eq!(Store::weight(&Serde(it.clone())), size as u64);
    it
}

/// The sum of the weights of all commands, and whether it is bloated.
#[derive(Default)]
pub(super) struct Store(u64, bool);

impl StateMachine for Store {
    type Command = Serde<Put>;
    type Response = Serde<String>;

    fn apply(&mut self, _: Position, command: &Serde<Put>) -> Serde<String> {
        self.0 += Self::weight(command);
        self.1 |= command.0 == Put::Bloat;
        Serde("x".repeat(if let Put::Echo(length) = command.0 { length } else { 0 }))
    }

    fn weight(command: &Serde<Put>) -> u64 {
        match command.0 {
            Put::Weighing(weight, _) => weight,
            _ => postcard::to_stdvec(command).unwrap().len() as u64,
        }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        if self.1 {
            REFUSED.set(REFUSED.get() + 1);
            return Err(NoRoom);
        }
        self.0.encode(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        RESTORED.set(RESTORED.get() + 1);
        *self = Self(decode_all(bytes)?, false);
        Ok(())
    }
}

impl Service for Store {
    /// How many bytes are added to the answer, and padding.
    type Query = (usize, String);
    type Answer = (u64, String);

    fn answer(&self, query: &(usize, String)) -> (u64, String) {
        (self.0, "x".repeat(query.0))
    }
}

pub(super) type Body = ReplyBody<String, (u64, String)>;

pub(super) fn open(
    (kind, id): (Of, u8),
    limit: Option<usize>,
    computer: &Computer,
    now: quorate::time::Now,
) -> Result<(Server, Vec<Listener>), StartError> {
    let (mut settings, state) = (Settings::default(), Store::default());
    settings.max_command_bytes = limit;
    match kind {
        Of::Raft(count) => Builder::raft(raft_config(&raft_file(id, count)), settings, state),
        Of::Hybrid => Builder::hybrid(hybrid_config(id), settings, state),
        Of::Placed(_) => unreachable!("no test has this kind"),
        Of::Council => Builder::council(council_config(id), settings, state),
        Of::Cluster(count) => {
            let mut config = cluster_config(id, count);
            config.max_command_bytes = limit;
            Builder::cluster(config, Store::default)
        }
    }
    .open_on(computer, now)
}

/// The running nodes of a group.
pub(super) struct Nodes {
    pub(super) world: World,
    kind: Of,
    pub(super) ids: Vec<u8>,
    clients: u64,
}

impl Nodes {
    pub(super) fn new(kind: Of, limit: Option<usize>) -> Self {
        let count = if let Of::Raft(count) | Of::Cluster(count) = kind { count } else { 4 };
        let mut it = Self { world: World::new(Elsewhere::Refuses), kind, ids: vec![], clients: 1 };
        (1..=count).for_each(|id| it.start(id, limit, Computer::new(id)));
        it.world.pass(3_000);
        if let Of::Cluster(_) = kind {
            let create = directory::Command::Create { first: GROUP, last: GROUP };
            let end = it.client(it.world.leader());
            end.put(&open_and(DIRECTORY, 1, create).concat());
            it.world.pass(2_000);
        }
        it
    }

    pub(super) fn start(&mut self, id: u8, limit: Option<usize>, computer: Computer) {
        let opened = open((self.kind, id), limit, &computer, self.world.now());
        self.world.add(id, opened.unwrap(), computer);
        self.ids.push(id);
    }

    pub(super) fn crash(&mut self, id: u8) -> Computer {
        self.ids.retain(|it| *it != id);
        self.world.crash(id)
    }

    pub(super) fn client(&mut self, id: u8) -> End {
        self.world.client(7_000 + u16::from(id))
    }

    /// Sends a frame, and waits for the reply.
    #[track_caller]
    pub(super) fn exchange(&mut self, end: &End, frame: &[u8]) -> Body {
        end.put(frame);
        self.world.pass(10);
        body(end)
    }

    pub(super) fn ask(&mut self, id: u8, ask: Ask<Put, (usize, String)>) -> Body {
        let end = self.client(id);
        self.exchange(&end, &Request { number: 1, ask }.encode(GROUP).unwrap())
    }

    pub(super) fn status(&mut self, id: u8) -> Status {
        let Body::Status(status) = self.ask(id, Ask::Status) else { panic!("no status") };
        status
    }

    pub(super) fn leader(&mut self) -> u8 {
        for _ in 0..100 {
            if let Some(id) =
                self.ids.clone().into_iter().find(|it| self.status(*it).role == "leader")
            {
                return id;
            }
        }
        panic!("no node leads");
    }

    pub(super) fn follower(&mut self) -> u8 {
        let leader = self.leader();
        *self.ids.iter().find(|it| **it != leader).unwrap()
    }

    /// Opens a session at the leader, and returns the frame of its first command.
    pub(super) fn prepare(&mut self, command: Put) -> Vec<u8> {
        self.clients += 1;
        let (client, leader) = (ClientId::new(self.clients), self.leader());
        assert_eq!(self.ask(leader, Ask::Submit(replica::Request::Open { client })), Body::Opened);
        let ask = Ask::<_, ()>::Submit(replica::Request::Command { client, sequence: 1, command });
        Request { number: u64::MAX >> 1, ask }.encode(GROUP).unwrap()
    }

    pub(super) fn submit(&mut self, command: Put) -> Body {
        let (frame, leader) = (self.prepare(command), self.leader());
        let end = self.client(leader);
        self.exchange(&end, &frame)
    }

    /// The sum in the state of the group.
    pub(super) fn sum(&mut self) -> u64 {
        let leader = self.leader();
        match self.ask(leader, Ask::Query((0, String::new()))) {
            Body::Answer(answer) => answer.0,
            other => panic!("{other:?}"),
        }
    }

    /// Checks that a node has applied all that the leader has.
    #[track_caller]
    pub(super) fn has_caught_up(&mut self, id: u8) {
        self.world.pass(3_000);
        let leader = self.leader();
        assert_eq!(self.status(id).applied, self.status(leader).last, "{:?}", self.kind);
    }
}

#[track_caller]
pub(super) fn body(end: &End) -> Body {
    end.take::<Reply<_, _>>(Kind::Reply, GROUP).body
}
