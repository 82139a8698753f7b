//! A running group of each kind, with one counter, and a client that speaks to all kinds alike.

use crate::harness::files::{
    both, cluster_config, council_config, hybrid_config, raft_config, raft_file,
};
use crate::harness::peers::{client, open_and, signed_request};
use crate::harness::{Computer, End, GROUP, Of, World};
use crate::hybrid_cluster::rig::{ANN, Line, Rig, WITHIN, Wires};
use quorate::client::broadcast::Kind::StaleRead;
use quorate::data::{Command, Response};
use quorate::id::GroupId;
use quorate::lease::{self, Name};
use quorate_host::config::settings::Settings;
use quorate_host::group::council::{Answered, Asked, MemberStatus};
use quorate_host::group::hybrid::Certified;
use quorate_host::server::{Builder, Input};
use quorate_host::service::data::{Answer, Beside, Query};
use quorate_host::service::either::Extended;
use quorate_host::service::lease::table;
use quorate_host::service::rules::Policy;
use quorate_host::signing;
use quorate_host::wire::diagnostics::{named_in, request_under};
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request};
use serde::de::DeserializeOwned;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Raft,
    Hybrid,
    Byzantine,
    Cluster,
    HybridCluster,
}

/// Something of the data beside the leases. Its encoding does not depend on the type of the leases.
pub(super) type Data<T> = Extended<lease::Response, T>;
pub(super) type Body = ReplyBody<Data<Response>, Data<Answer>>;

pub(super) fn add(amount: i64) -> Command {
    Command::Add { name: Name::new("visits").unwrap(), amount }
}

fn query() -> Data<Query> {
    Data::Second(Query::One { name: Name::new("visits").unwrap() })
}

pub(super) fn count_in(body: Option<Body>) -> Option<i64> {
    let Body::Answer(Data::Second(Answer::Entry(it))) = body? else { return None };
    Some(it.count)
}

pub(super) fn request(number: u64, ask: Ask<Data<Command>, Data<Query>>) -> Vec<u8> {
    frame::encode(Frame::Request, GROUP, &Request { number, ask }).unwrap()
}

/// The frame that asks for the counter.
pub(super) fn read(number: u64) -> Vec<u8> {
    request(number, Ask::Query(query()))
}

pub(super) struct Nodes {
    pub(super) kind: Kind,
    pub(super) world: World,
}

impl Nodes {
    /// Four nodes whose group has counted to 5.
    pub(super) fn new(kind: Kind, rules: Policy) -> Self {
        let (mut rig, state) = (Rig::empty(4, 4), || Beside::new(table()));
        for id in 1..=4 {
            let (computer, now, mut settings) =
                (Computer::new(id), rig.world.now(), Settings::default());
            settings.rules = rules;
            let opened = match kind {
                Kind::Raft => {
                    settings.read_lease_drift_ppm = Some(1_000);
                    let config = raft_config(&raft_file(id, 4));
                    Builder::raft(config, settings, state()).mergeable().open_on(&computer, now)
                }
                Kind::Hybrid => Builder::hybrid(hybrid_config(id), settings, both())
                    .mergeable()
                    .open_on(&computer, now),
                Kind::Byzantine => {
                    Builder::council(council_config(id), settings, both()).open_on(&computer, now)
                }
                Kind::Cluster => {
                    let mut config = cluster_config(id, 4);
                    config.rules = rules;
                    Builder::cluster(config, state).mergeable().open_on(&computer, now)
                }
                Kind::HybridCluster => Builder::hybrid_cluster(rig.config(id), settings, both)
                    .mergeable()
                    .open_on(&computer, now),
            };
            rig.world.add(id, opened.unwrap(), computer);
        }
        rig.world.pass(3_000);
        match kind {
            Kind::Cluster => rig.world.create(1, 1),
            Kind::HybridCluster => assert_eq!(rig.operate(1, |it| it.create(GROUP, GROUP)), Ok(1)),
            _ => {}
        }
        rig.world.pass(3_000);
        let mut it = Self { kind, world: rig.world };
        let added = it.submit(add(5));
        assert!(matches!(added, Some(Body::Done(_))), "{added:?}");
        it
    }

    /// Sends requests without a signature to a node, and lets it answer. `None` if it takes no such client.
    fn send(&mut self, id: u8, frames: &[u8]) -> Option<End> {
        let end = self.world.connect(7_000 + u16::from(id));
        end.send(Frame::Hello, GROUP, &Hello::Client);
        self.world.pass(2);
        end.frame().filter(|_| !end.is_closed())?;
        end.put(frames);
        self.world.pass(100);
        Some(end)
    }

    /// The replies of a node to these requests.
    pub(super) fn ask<A: DeserializeOwned>(
        &mut self,
        id: u8,
        frames: &[u8],
    ) -> Vec<Reply<Data<Response>, A>> {
        let end = self.send(id, frames);
        let all = std::iter::from_fn(|| end.as_ref()?.frame());
        all.map(|it| frame::value_of(&it, Frame::Reply, GROUP).unwrap()).collect()
    }

    /// The last of them.
    pub(super) fn reply(&mut self, id: u8, frames: &[u8]) -> Option<Body> {
        self.ask(id, frames).pop().map(|it| it.body)
    }

    /// `None` if the nodes take only requests with a signature.
    pub(super) fn leader(&mut self) -> Option<u8> {
        self.send(1, &[])?;
        let leads = |id: &u8| matches!(self.reply(*id, &request(1, Ask::Status)), Some(Body::Status(it)) if it.role == "leader");
        Some((1..=4).find(leads).expect("a node leads"))
    }

    /// Sends a signed request to all members of a council, and lets them answer.
    fn broadcast(&mut self, of: Of, asked: &[u8]) -> [End; 4] {
        let ends = [1, 2, 3, 4].map(|it| self.world.prove_to(of, it, client(11)));
        let frame = signed_request(of, 11, self.world.millis(), asked);
        ends.iter().for_each(|it| it.put(&frame));
        self.world.pass(100);
        ends
    }

    /// The reply of one member of a Byzantine group.
    fn signed(&mut self, id: u8, asked: &Asked<Data<Command>, Data<Query>>) -> Option<Body> {
        let ends = self.broadcast(Of::Council, &asked.to_bytes().unwrap());
        let frame = ends[usize::from(id) - 1].frame()?;
        let reply: signing::Reply = frame::value_of(&frame, Frame::Reply, GROUP).unwrap();
        Some(match Answered::from_bytes(&reply.result).unwrap() {
            Answered::Done(it) => Body::Done(it),
            Answered::Read(it) => Body::Answer(it),
        })
    }

    pub(super) fn submit(&mut self, command: Command) -> Option<Body> {
        let command = Data::Second(command);
        let Some(leader) = self.leader() else { return self.signed(1, &Asked::Command(command)) };
        let all = self.ask(leader, &open_and(GROUP, self.world.millis(), command).concat());
        all.into_iter().map(|it| it.body).find(|it| !matches!(it, Body::Opened))
    }

    /// The counter, if this node answers a linearizable read.
    pub(super) fn count_at(&mut self, id: u8) -> Option<i64> {
        count_in(match self.kind {
            Kind::Byzantine => self.signed(id, &Asked::Read(query())),
            _ => self.reply(id, &read(1)),
        })
    }

    /// Lets a hybrid group sign its present state.
    pub(super) fn certify(&mut self) {
        let server = &self.world[1].server;
        let epoch = server.raft_in(GROUP).or(server.raft()).unwrap().term().epoch();
        let asked = Certified::request_for_backup(epoch + 1).unwrap();
        if self.kind == Kind::Hybrid {
            self.broadcast(Of::Hybrid, &asked);
        } else {
            let mut client = Rig::empty(4, 4).client(ANN, 1);
            let ticket = client.ask(self.world.now(), GROUP, (StaleRead, asked), WITHIN);
            client.finish(&mut Line(&mut self.world, &mut Wires::default()), ticket).unwrap();
        }
        self.world.pass(3_000);
    }

    pub(super) fn isolate(&mut self, id: u8) {
        self.world.cut(id, (1..=4).filter(|it| *it != id));
    }

    /// What node 1 says of itself under a number. For that, a node of a cluster is asked in its directory.
    pub(super) fn inquire(&mut self, number: u64) -> String {
        let is_cluster = matches!(self.kind, Kind::Cluster | Kind::HybridCluster);
        let group = if is_cluster { GroupId::ZERO } else { GROUP };
        let end = self.send(1, &request_under(number, group).unwrap()).unwrap();
        named_in(end.take::<Reply<(), ()>>(Frame::Reply, group).body).unwrap()
    }

    /// What member 1 of a Byzantine group tells its own process.
    pub(super) fn monitor(&mut self) -> MemberStatus {
        let (tell, told) = std::sync::mpsc::channel();
        self.world[1].inputs.push(Input::status(Box::new(move |it| tell.send(it).unwrap())));
        self.world.pass(100);
        told.try_recv().unwrap()
    }
}
