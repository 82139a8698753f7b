//! Four nodes of any kind that run the shop, and a client that speaks to all kinds alike.

use super::shop::{APPLIED, Flaw, Order, PROGRAMS, Program, Shop, Store};
use crate::harness::computer::keys;
use crate::harness::files::{
    cluster_config, council_config, hybrid_config, raft_config, raft_file,
};
use crate::harness::peers::{client, signed_request};
use crate::harness::{CURRENT, Computer, GROUP, Of};
use crate::hybrid_cluster::rig::{ANN, Line, Rig, Wires, group};
use quorate::client::broadcast;
use quorate::group::Decree;
use quorate::id::{ClientId, GroupId};
use quorate::limits::Limits;
use quorate::replica;
use quorate::time::Span;
use quorate_host::client::hybrid_cluster::Client;
use quorate_host::config::council;
use quorate_host::config::{ServerConfig, settings::Settings};
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::Decided;
use quorate_host::server::{Builder, Input};
use quorate_host::service::application::{Command, Hosted, Response};
use quorate_host::service::database::OnDisk;
use quorate_host::signing;
use quorate_host::wire::degraded::accepting;
use quorate_host::wire::diagnostics::{FIGURES, request_under};
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request, Status};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::sync::{Arc, Mutex};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Raft,
    Hybrid,
    Council,
    Cluster,
    HybridCluster,
    Database,
    Databases,
}

static COUNCILS: LazyLock<[council::Config; 4]> =
    LazyLock::new(|| [1, 2, 3, 4].map(council_config));

type Body = ReplyBody<Response<Shop>, u64>;
pub(super) type Outcome = Result<u64, String>;
pub(super) const SILENCE: &str = "no outcome";

pub(super) struct Nodes {
    pub(super) kind: Kind,
    pub(super) rig: Rig,
    /// The group that the client speaks to.
    pub(super) group: GroupId,
    pub(super) down: BTreeMap<u8, Computer>,
    stores: Arc<Mutex<BTreeMap<(u8, GroupId), Store>>>,
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for id in self.started().into_iter().filter(|_| std::thread::panicking()) {
            let it = &self.rig.world[id];
            println!("{id}: {:?} {:?}", it.stopped, &it.log[it.log.len().saturating_sub(4)..]);
        }
    }
}

fn outcome(body: Body) -> Option<Outcome> {
    match body {
        Body::Done(it) => Some(it.own()),
        Body::Answer(it) => Some(Ok(it)),
        Body::Rejected(why) => Some(Err(why)),
        _ => None,
    }
}

impl Nodes {
    pub(super) fn down(kind: Kind) -> Self {
        APPLIED.take();
        let down = BTreeMap::from([1, 2, 3, 4].map(|id| (id, Computer::new(id))));
        for it in down.values() {
            it.state().limits = |it| Limits { entries: 128, runs: 16, batch: 16, window: 32, ..it };
        }
        Self { kind, rig: Rig::empty(4, 4), group: GROUP, down, stores: Arc::default() }
    }

    /// A cluster has two groups.
    pub(super) fn new(kind: Kind, programs: [Program; 4]) -> Self {
        let mut it = Self::down(kind);
        (1..).zip(programs).for_each(|(id, program)| it.try_run(id, program).unwrap());
        it.create(1, 2);
        it
    }

    pub(super) const fn is_cluster(&self) -> bool {
        matches!(self.kind, Kind::Cluster | Kind::HybridCluster | Kind::Databases)
    }

    pub(super) fn create(&mut self, first: u64, last: u64) {
        if self.kind == Kind::HybridCluster {
            self.rig.operate(1, |it| it.create(group(first), group(last))).unwrap();
        } else if self.is_cluster() {
            self.pass(2_000);
            self.rig.world.create(first, last);
        }
    }

    pub(super) fn pass(&mut self, millis: u64) {
        self.rig.world.pass(millis);
    }

    fn started(&self) -> Vec<u8> {
        (1..=4).filter(|it| !self.down.contains_key(it)).collect()
    }

    pub(super) fn crash(&mut self, id: u8) {
        self.down.entry(id).or_insert_with(|| self.rig.world.crash(id));
    }

    /// Starts a node anew.
    pub(super) fn try_run(&mut self, id: u8, program: Program) -> Result<(), String> {
        self.crash(id);
        PROGRAMS.with_borrow_mut(|it| it.insert(id, program));
        CURRENT.set(id);
        let (settings, stores) = (Settings::default(), Arc::clone(&self.stores));
        let config = match self.kind {
            Kind::Raft | Kind::Database => {
                ServerConfig::Raft(raft_config(&raft_file(id, 4)), settings)
            }
            Kind::Hybrid => ServerConfig::Hybrid(hybrid_config(id).into(), settings),
            Kind::Council => ServerConfig::Council(COUNCILS[usize::from(id) - 1].clone(), settings),
            Kind::Cluster | Kind::Databases => ServerConfig::Cluster(cluster_config(id, 4)),
            Kind::HybridCluster => {
                ServerConfig::HybridCluster(self.rig.config(id).into(), settings)
            }
        };
        let (computer, now) = (&self.down[&id], self.rig.world.now());
        let open = move |group| Ok(stores.lock().unwrap().entry((id, group)).or_default().reopen());
        let opened = match self.kind {
            Kind::Database => {
                Builder::<Hosted<OnDisk<Store>>, _>::database(config, move |_| open(GROUP))
                    .open_on(computer, now)
            }
            Kind::Databases => {
                Builder::<Hosted<OnDisk<Store>>, _>::databases(config, move |it, _| open(it))
                    .open_on(computer, now)
            }
            _ if id > 4 => Builder::<Hosted<Shop>, _>::application(config)
                .joining("127.0.0.1:7001")
                .open_on(computer, now),
            _ => Builder::<Hosted<Shop>, _>::application(config).open_on(computer, now),
        };
        self.rig.world.add(
            id,
            opened.map_err(|it| it.to_string())?,
            self.down.remove(&id).unwrap(),
        );
        Ok(())
    }

    #[track_caller]
    pub(super) fn run(&mut self, ids: impl IntoIterator<Item = u8>, version: u32) {
        for id in ids {
            self.try_run(id, (version, Flaw::None)).unwrap();
        }
        self.pass(4_000);
    }

    fn send(&mut self, id: u8, group: GroupId, request: &[u8]) -> Option<Body> {
        let end = self.rig.world.try_connect(7_000 + u16::from(id))?;
        end.send(Frame::Hello, group, &Hello::Client);
        self.pass(1);
        end.put(request);
        let mut frames = (0..100).filter_map(|_| end.frame().or_else(|| (self.pass(2), None).1));
        Some(frame::value_of::<Reply<_, _>>(&frames.nth(1)?, Frame::Reply, group).unwrap().body)
    }

    fn ask(&mut self, id: u8, number: u64, ask: Ask<Command<Shop>, bool>) -> Option<Body> {
        let request = frame::encode(Frame::Request, self.group, &Request { number, ask }).unwrap();
        self.send(id, self.group, &request)
    }

    pub(super) fn status(&mut self, id: u8) -> Option<Status> {
        let Body::Status(it) = self.ask(id, 1, Ask::Status)? else { return None };
        Some(it)
    }

    pub(super) fn leader(&mut self) -> u8 {
        (1..=4)
            .find(|id| {
                self.kind == Kind::Council || self.status(*id).is_some_and(|it| it.role == "leader")
            })
            .unwrap()
    }

    /// Tries all nodes for some seconds.
    fn insist(&mut self, attempt: &dyn Fn(&mut Self, u8) -> Option<Body>) -> Outcome {
        let until = self.rig.world.millis() + 8_000;
        while self.rig.world.millis() < until {
            if let Some(it) = (1..=4).find_map(|id| outcome(attempt(self, id)?)) {
                return it;
            }
            self.pass(100);
        }
        Err(SILENCE.to_owned())
    }

    fn submit_at(
        &mut self,
        id: u8,
        number: u64,
        client: u64,
        command: Command<Shop>,
    ) -> Option<Body> {
        let client = ClientId::new(1_000 + client);
        let opened = self.ask(id, number, Ask::Submit(replica::Request::Open { client }))?;
        matches!(opened, Body::Opened).then_some(())?;
        self.ask(
            id,
            number,
            Ask::Submit(replica::Request::Command { client, sequence: 1, command }),
        )
    }

    /// Asks one node once, and accepts an answer without a quorum.
    pub(super) fn anyway(&mut self, id: u8, order: Order) -> Option<Outcome> {
        outcome(self.submit_at(id, accepting(1), self.rig.world.millis(), Command::Own(order))?)
    }

    pub(super) fn submit(&mut self, order: Order) -> Outcome {
        self.command(&Command::Own(order), false)
    }

    /// As a critical command, where there are such.
    pub(super) fn sign(&mut self, order: Order) -> Outcome {
        self.command(&Command::Own(order), true)
    }

    pub(super) fn command(&mut self, command: &Command<Shop>, is_signed: bool) -> Outcome {
        let client = self.rig.world.millis();
        match self.kind {
            Kind::Council => self.of_council(&Asked::Command(command.clone())),
            Kind::Hybrid | Kind::HybridCluster if is_signed => {
                let asked = Asked::<_, ()>::Command(Decree::Critical(command.clone()));
                let result = self.broadcast(asked.to_bytes().unwrap()).ok_or(SILENCE)?;
                match Answered::<Decided<Response<Shop>>, ()>::from_bytes(&result) {
                    Some(Answered::Done(Decided::Done(it))) => it.own(),
                    other => Err(format!("{other:?}")),
                }
            }
            _ => self.insist(&|it, id| it.submit_at(id, 1, client, command.clone())),
        }
    }

    pub(super) fn read(&mut self, panics: bool) -> Outcome {
        match self.kind {
            Kind::Council => self.of_council(&Asked::Read(panics)),
            _ => self.insist(&|it, id| it.ask(id, 1, Ask::Query(panics))),
        }
    }

    fn of_council(&mut self, asked: &Asked<Command<Shop>, bool>) -> Outcome {
        let result = self.broadcast(asked.to_bytes().unwrap()).ok_or(SILENCE)?;
        match Answered::<Response<Shop>, _>::from_bytes(&result).ok_or("panicked")? {
            Answered::Done(it) => it.own(),
            Answered::Read(it) => Ok(it),
        }
    }

    /// The first result that a member signs.
    fn broadcast(&mut self, asked: Vec<u8>) -> Option<Vec<u8>> {
        let number = self.rig.world.millis() + 1;
        if self.kind == Kind::HybridCluster {
            let mut it =
                Client::<Hosted<Shop>>::new(&self.rig.config(1), None, keys(ANN), number).unwrap();
            let world = &mut self.rig.world;
            let ticket =
                it.ask(world.now(), self.group, (broadcast::Kind::Command, asked), Span::secs(8));
            return Some(it.finish(&mut Line(world, &mut Wires::default()), ticket).ok()?.answer);
        }
        let (world, of) =
            (&mut self.rig.world, if self.kind == Kind::Hybrid { Of::Hybrid } else { Of::Council });
        let ends =
            Vec::from_iter(world.live().into_iter().map(|id| world.prove_to(of, id, client(11))));
        let request = signed_request(of, 11, number, &asked);
        (0..800).find_map(|nth| {
            ends.iter()
                .filter(|it| nth % 50 == 0 && !it.is_closed())
                .for_each(|it| it.put(&request));
            world.pass(10);
            let frame = ends.iter().find_map(|it| it.frame())?;
            let reply: signing::Reply = frame::value_of(&frame, Frame::Reply, GROUP).unwrap();
            (reply.sequence == number && !reply.is_stale).then(|| reply.result.to_vec())
        })
    }

    /// The number by which operators know a node.
    pub(super) fn name(&self, id: u8) -> u8 {
        id - u8::from(self.kind == Kind::Council)
    }

    /// A figure of a node, or zero.
    pub(super) fn figure(&mut self, id: u8, name: &str) -> u64 {
        if self.kind == Kind::Council {
            let (tell, told) = std::sync::mpsc::channel();
            self.rig.world[id]
                .inputs
                .push(Input::status(Box::new(move |it| tell.send(it).unwrap())));
            self.pass(10);
            return told.try_recv().unwrap().figure(name);
        }
        let group = if self.is_cluster() { GroupId::ZERO } else { GROUP };
        let Some(Body::Busy(all)) = self.send(id, group, &request_under(FIGURES, group).unwrap())
        else {
            panic!("node {id} has no figures")
        };
        all.lines()
            .find_map(|it| it.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
            .unwrap_or(0)
    }

    /// The lines of a node that have these words, with the reason of its end.
    pub(super) fn said(&self, id: u8, words: &str) -> Vec<String> {
        let it = &self.rig.world[id];
        let end = it.stopped.clone().and_then(Result::err).map(|it| it.0);
        it.log.iter().map(ToString::to_string).chain(end).filter(|it| it.contains(words)).collect()
    }

    /// Adds so many entries that logs are compacted. They change nothing.
    #[track_caller]
    pub(super) fn fill(&mut self) {
        for _ in 0..70 {
            self.submit(Order::Nothing).unwrap();
        }
        self.sign(Order::Nothing).unwrap();
        self.pass(2_000);
    }

    /// Each node that was started has this total, and raises no alarm.
    #[track_caller]
    pub(super) fn agree_on(&mut self, total: u64) {
        APPLIED.take();
        assert_eq!(self.submit(Order::Nothing), Ok(total));
        self.pass(3_000);
        let all = APPLIED.take();
        for id in self.started() {
            let last = all.iter().filter(|it| it.0 == id).max();
            assert_eq!(last.map(|it| it.2), Some(total), "node {id}");
            assert_eq!(self.said(id, " differ"), [""; 0]);
        }
    }
}
