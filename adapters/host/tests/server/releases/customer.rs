//! A client that speaks to all kinds of node alike, and checks what they have applied.

use super::programs::{Setup, run_as, with_shop};
use super::shop::{APPLIED, Flaw, Order, Program, Shop};
use quorate::client::broadcast;
use quorate::group::Decree;
use quorate::id::{ClientId, GroupId};
use quorate::replica;
use quorate::time::Span;
use quorate_host::client::hybrid_cluster::Client;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::Decided;
use quorate_host::server::Input;
use quorate_host::service::application::{Command, Hosted, Response};
use quorate_host::signing;
use quorate_host::wire::degraded::accepting;
use quorate_host::wire::diagnostics::{FIGURES, request_under};
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request, Status};
use quorate_kit::simulated::peers::{client, figure_named, signed_request};
use quorate_kit::simulated::{ANN, GROUP, Line, Wires, World, port};
use quorate_kit::{Kind, keys};

type Body = ReplyBody<Response<Shop>, u64>;
pub(super) type Outcome = Result<u64, String>;
pub(super) const SILENCE: &str = "no outcome";

pub(super) struct Customer {
    pub(super) world: World,
    /// The group that the client speaks to.
    pub(super) group: GroupId,
}

impl Drop for Customer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.world.logs());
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

impl Customer {
    /// No node runs yet.
    pub(super) fn new(setup: Setup) -> Self {
        Self { world: with_shop(setup), group: GROUP }
    }

    /// Four nodes run these programs. A cluster has two groups.
    pub(super) fn of(setup: Setup, programs: [Program; 4]) -> Self {
        let mut it = Self::new(setup);
        (1..).zip(programs).for_each(|(id, program)| run_as(&mut it.world, id, program).unwrap());
        it.create(1, 2);
        it
    }

    pub(super) const fn kind(&self) -> Kind {
        self.world.plan.kind
    }

    /// Has no effect on a single group.
    pub(super) fn create(&mut self, first: u64, last: u64) {
        if self.kind() == Kind::Cluster {
            self.world.pass(2_000);
        }
        if self.kind().has_many() {
            self.world.create(first, last);
        }
    }

    /// Starts these nodes anew, with a program of this version that has no flaw.
    #[track_caller]
    pub(super) fn run(&mut self, ids: impl IntoIterator<Item = u8>, version: u32) {
        for id in ids {
            run_as(&mut self.world, id, (version, Flaw::None)).unwrap();
        }
        self.world.pass(4_000);
    }

    fn send(&mut self, id: u8, group: GroupId, request: &[u8]) -> Option<Body> {
        let end = self.world.try_connect(port(id))?;
        end.send(Frame::Hello, group, &Hello::Client);
        self.world.pass(1);
        end.put(request);
        let mut frames =
            (0..100).filter_map(|_| end.frame().or_else(|| (self.world.pass(2), None).1));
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
                self.kind() == Kind::Council
                    || self.status(*id).is_some_and(|it| it.role == "leader")
            })
            .unwrap()
    }

    /// Tries all nodes for some seconds.
    fn insist(&mut self, attempt: &dyn Fn(&mut Self, u8) -> Option<Body>) -> Outcome {
        let until = self.world.millis() + 8_000;
        while self.world.millis() < until {
            if let Some(it) = (1..=4).find_map(|id| outcome(attempt(self, id)?)) {
                return it;
            }
            self.world.pass(100);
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
        outcome(self.submit_at(id, accepting(1), self.world.millis(), Command::Own(order))?)
    }

    pub(super) fn submit(&mut self, order: Order) -> Outcome {
        self.command(&Command::Own(order), false)
    }

    /// As a critical command, where there are such.
    pub(super) fn sign(&mut self, order: Order) -> Outcome {
        self.command(&Command::Own(order), true)
    }

    pub(super) fn command(&mut self, command: &Command<Shop>, is_signed: bool) -> Outcome {
        let client = self.world.millis();
        match self.kind() {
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
        match self.kind() {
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
        let number = self.world.millis() + 1;
        if self.kind() == Kind::HybridCluster {
            let mut it =
                Client::<Hosted<Shop>>::new(&self.world.file_of(1), None, keys(ANN), number)
                    .unwrap();
            let world = &mut self.world;
            let ticket =
                it.ask(world.now(), self.group, (broadcast::Kind::Command, asked), Span::secs(8));
            return Some(it.finish(&mut Line(world, &mut Wires::default()), ticket).ok()?.answer);
        }
        let world = &mut self.world;
        let ends =
            Vec::from_iter(world.live().into_iter().map(|id| world.prove_to(id, client(11))));
        let request = signed_request(world.plan.kind, 11, number, &asked);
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
        id - u8::from(self.kind() == Kind::Council)
    }

    /// A figure of a node, or zero.
    pub(super) fn figure(&mut self, id: u8, name: &str) -> u64 {
        if self.kind() == Kind::Council {
            let (tell, told) = std::sync::mpsc::channel();
            self.world[id].inputs.push(Input::status(Box::new(move |it| tell.send(it).unwrap())));
            self.world.pass(10);
            return told.try_recv().unwrap().figure(name);
        }
        let group = if self.kind().has_many() { GroupId::ZERO } else { GROUP };
        let Some(Body::Busy(all)) = self.send(id, group, &request_under(FIGURES, group).unwrap())
        else {
            panic!("node {id} has no figures")
        };
        figure_named(&all, name).unwrap_or(0)
    }

    /// The lines of a node that have these words, with the reason of its end.
    pub(super) fn said(&self, id: u8, words: &str) -> Vec<String> {
        let it = &self.world[id];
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
        self.world.pass(2_000);
    }

    /// Each node that was started has this total, and raises no alarm.
    #[track_caller]
    pub(super) fn agree_on(&mut self, total: u64) {
        APPLIED.take();
        assert_eq!(self.submit(Order::Nothing), Ok(total));
        self.world.pass(3_000);
        let all = APPLIED.take();
        for id in self.world.started() {
            let last = all.iter().filter(|it| it.0 == id).max();
            assert_eq!(last.map(|it| it.2), Some(total), "node {id}");
            assert_eq!(self.said(id, " differ"), [""; 0]);
        }
    }
}
