//! A cluster whose nodes may lie, with its operator and two clients. Node N listens on the ports 7000 + N and 7100 + N.

use crate::harness::computer::keys;
use crate::harness::files::{Both, both};
use crate::harness::{Computer, Elsewhere, End, World};
use quorate::codec::Codec;
use quorate::id::{GroupId, NodeId};
use quorate::lease::{self, Name, custody};
use quorate::time::{Instant, Now, Span};
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::client::hybrid_cluster::{Client, Endpoint, Transport};
use quorate_host::client::session::Failure;
use quorate_host::config::hybrid_cluster::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::hybrid_cluster::directory::{DIRECTORY, Directory};
use quorate_host::server::{Builder, Liar};
use quorate_host::service::Service;
use quorate_host::service::either::Extended;
use quorate_host::sorted::SortedMap;
use quorate_host::wire::diagnostics;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Hello, Reply, ReplyBody};
use std::path::Path;

/// The numbers of the keys. Ann and Bob have them as their ids too.
pub(crate) const OPERATOR: u8 = 0;
pub(crate) const ANN: u8 = 91;
pub(crate) const BOB: u8 = 92;
pub(crate) const WITHIN: Span = Span::secs(30);

pub(crate) type Command = Extended<custody::Command, quorate::data::Command>;
pub(crate) type Response = Extended<custody::Response, quorate::data::Response>;

pub(crate) const fn group(number: u64) -> GroupId {
    GroupId::new(number)
}

pub(crate) fn holder(client: u8) -> Name {
    Name::new(if client == ANN { "ann" } else { "bob" }).unwrap()
}

pub(crate) fn baton() -> Name {
    Name::new("baton").unwrap()
}

pub(crate) fn acquire(client: u8, duration: Span) -> Command {
    Extended::First(custody::Command::Lease(lease::Command::Acquire {
        scope: baton(),
        holder: holder(client),
        duration,
    }))
}

/// The file of a node, which lists these nodes.
pub(crate) fn file(id: u8, nodes: impl IntoIterator<Item = u8>, replicas: u8) -> String {
    let member = |id: u8| {
        let (port, key) = (7_000 + u16::from(id), keys(id).public());
        format!(
            "[[member]]\nid = {id}\naddress = '127.0.0.1:{port}'\ncouncil = '127.0.0.1:{}'\nkey = '{key}'\n",
            port + 100
        )
    };
    let client = |id: u8| {
        format!(
            "[[client]]\nid = {id}\nkey = '{}'\nholder = '{}'\n",
            keys(id).public(),
            holder(id).as_str()
        )
    };
    format!(
        "[node]\nid = {id}\nlisten = '127.0.0.1:{}'\ndata = 'data'\n[groups]\noperator = '{}'\n[consensus_group]\n\
         bft_threshold = 'lease_migration'\nreplication_factor = {replicas}\n{}{}{}",
        7_000 + u16::from(id),
        keys(OPERATOR).public(),
        nodes.into_iter().map(member).collect::<String>(),
        client(ANN),
        client(BOB),
    )
}

pub(crate) fn parse(file: &str) -> Config {
    Config::parse("node.toml", file, Path::new("/memory")).unwrap().unwrap()
}

/// The connections of one client: for each, the frames that wait for the handshake.
#[derive(Default)]
pub(crate) struct Wires(SortedMap<Endpoint, (End, Option<Vec<u8>>)>);

fn port(of: &Endpoint) -> u16 {
    of.address.rsplit(':').next().unwrap().parse().unwrap()
}

impl Wires {
    /// Moves the client's bytes. Returns whether a frame has arrived.
    pub(crate) fn pump(
        &mut self,
        world: &mut World,
        client: &mut Client<impl Service<Command: Codec>>,
    ) -> bool {
        let mut has_heard = false;
        for (from, (end, waiting)) in &mut self.0 {
            while let Some(frame) = end.frame() {
                match waiting.take() {
                    Some(frames) => {
                        end.send(
                            Kind::Hello,
                            DIRECTORY,
                            &client.greeter(from)(
                                frame::value_of(&frame, Kind::Hello, DIRECTORY).unwrap(),
                            ),
                        );
                        end.put(&frames);
                    }
                    None => {
                        let (group, what) =
                            frame::value_of(&frame, Kind::Reply, DIRECTORY).unwrap();
                        client.hear(world.now(), from, (group, what));
                        has_heard = true;
                    }
                }
            }
        }
        self.0.retain(|_, it| !it.0.is_closed());
        self.put(world, client.take_frames());
        has_heard
    }

    /// Sends frames to these nodes.
    pub(crate) fn put(&mut self, world: &mut World, all: SortedMap<Endpoint, Vec<u8>>) {
        for (to, frames) in all {
            match self.0.get_mut(&to) {
                Some((_, Some(waiting))) => waiting.extend(frames),
                Some((end, None)) => end.put(&frames),
                None => {
                    self.0.extend(world.try_connect(port(&to)).map(|end| (to, (end, Some(frames)))))
                }
            }
        }
    }
}

/// A client's connections, through which time passes for the whole world.
pub(crate) struct Line<'a>(pub(crate) &'a mut World, pub(crate) &'a mut Wires);

impl<S: Service<Command: Codec>> Transport<S> for Line<'_> {
    fn now(&self) -> Now {
        self.0.now()
    }

    fn exchange(&mut self, client: &mut Client<S>, until: Instant) {
        while !self.1.pump(self.0, client) && self.0.now().mono < until {
            self.0.pass(1);
        }
    }
}

pub(crate) struct Rig {
    pub(crate) world: World,
    /// The ids of the first and of the last founder.
    pub(crate) first: u8,
    pub(crate) founders: u8,
    pub(crate) replicas: u8,
    /// More lines for `[consensus_group]`.
    pub(crate) settings: &'static str,
    clients: SortedMap<u8, (Client<Both>, Wires)>,
    seed: u64,
}

impl Rig {
    /// No node runs yet.
    pub(crate) fn empty(founders: u8, replicas: u8) -> Self {
        Self {
            world: World::new(Elsewhere::Refuses),
            first: 1,
            founders,
            replicas,
            settings: "",
            clients: SortedMap::new(),
            seed: 0,
        }
    }

    /// A cluster with the groups from 1 to this number.
    pub(crate) fn with_groups(founders: u8, replicas: u8, groups: u64) -> Self {
        let mut it = Self::empty(founders, replicas);
        (1..=founders).for_each(|id| it.start(id, Computer::new(id)));
        assert_eq!(it.operate(1, |it| it.create(group(1), group(groups))), Ok(groups as u32));
        it
    }

    /// The file of a node lists the founders, and the node itself.
    pub(crate) fn config(&self, id: u8) -> Config {
        parse(
            &file(
                id,
                (self.first..=self.founders).chain((id > self.founders).then_some(id)),
                self.replicas,
            )
            .replace("bft_threshold", &format!("{}bft_threshold", self.settings)),
        )
    }

    pub(crate) fn start(&mut self, id: u8, computer: Computer) {
        self.start_as(id, computer, None);
    }

    pub(crate) fn start_as(&mut self, id: u8, computer: Computer, liar: Option<Liar>) {
        let builder = Builder::hybrid_cluster(self.config(id), Settings::default(), both)
            .mergeable()
            .lying_in_all_groups(liar);
        let builder = if id > self.founders {
            builder.joining(&format!("127.0.0.1:70{:02}", self.first))
        } else {
            builder
        };
        self.world.add(id, builder.open_on(&computer, self.world.now()).unwrap(), computer);
    }

    pub(crate) fn restart(&mut self, id: u8) {
        let computer = self.world.crash(id);
        self.start(id, computer);
    }

    /// A new client with these keys, which reads the file of this node.
    pub(crate) fn client(&mut self, key: u8, file_of: u8) -> Client<Both> {
        self.seed += 1;
        Client::new(&self.config(file_of), None, keys(key), self.seed).unwrap()
    }

    /// Runs one command of the operator, with the file of this node.
    pub(crate) fn operate<T>(
        &mut self,
        file_of: u8,
        procedure: impl FnOnce(&mut Operator<'_, Both, Line<'_>>) -> T,
    ) -> T {
        self.operate_with(&self.config(file_of), procedure)
    }

    /// The same with any file.
    pub(crate) fn operate_with<T>(
        &mut self,
        file: &Config,
        procedure: impl FnOnce(&mut Operator<'_, Both, Line<'_>>) -> T,
    ) -> T {
        self.seed += 1;
        let (mut client, mut wires) =
            (Client::new(file, None, keys(OPERATOR), self.seed).unwrap(), Wires::default());
        procedure(&mut Operator::new(&mut client, &mut Line(&mut self.world, &mut wires), WITHIN))
    }

    pub(crate) fn add(&mut self, id: u8) -> Result<usize, Failure> {
        self.start(id, Computer::new(id));
        self.operate(id, |it| it.add_node(NodeId::new(id.into()), &mut drop))
    }

    pub(crate) fn remove(&mut self, id: u8) -> Result<usize, Failure> {
        self.operate(1, |it| it.remove_node(NodeId::new(id.into()), &mut drop))
    }

    /// Sends a request of a client that lives on, and waits for the answer.
    pub(crate) fn ask<T>(
        &mut self,
        key: u8,
        group: GroupId,
        request: SignedRequest<T>,
    ) -> Result<T, Failure> {
        let (mut client, mut wires) = self
            .clients
            .remove(&key)
            .unwrap_or_else(|| (self.client(key, self.first), Wires::default()));
        let ticket = client.ask(self.world.now(), group, (request.kind, request.asked), WITHIN);
        let outcome = client.finish(&mut Line(&mut self.world, &mut wires), ticket);
        self.clients.insert(key, (client, wires));
        outcome.and_then(request.read)
    }

    pub(crate) fn critical(
        &mut self,
        key: u8,
        group: GroupId,
        command: Command,
    ) -> Result<Response, Failure> {
        self.ask(key, group, SignedRequest::critical::<Both>(command).unwrap())
    }

    /// Whether the client gets the lease of this group for an hour. Otherwise another one holds it.
    #[track_caller]
    pub(crate) fn acquires(&mut self, key: u8, number: u64) -> bool {
        match self.critical(key, group(number), acquire(key, Span::secs(3_600))) {
            Ok(Extended::First(custody::Response::Lease(lease::Response::Granted { .. }))) => true,
            Ok(Extended::First(custody::Response::Lease(lease::Response::Held { .. }))) => false,
            other => panic!("group {number}: {other:?}"),
        }
    }

    /// A figure in the status that a node gives for a group.
    pub(crate) fn figure(&mut self, id: u8, number: u64, name: &str) -> u64 {
        let end = self.world.connect(7_000 + u16::from(id));
        end.send(Kind::Hello, group(number), &Hello::Client);
        self.world.pass(10);
        end.arrived();
        end.put(&diagnostics::request_under(diagnostics::FIGURES, group(number)).unwrap());
        self.world.pass(10);
        let Reply::<(), ()> { body, .. } = end.take(Kind::Reply, group(number));
        let ReplyBody::Busy(text) = body else { panic!("{body:?}") };
        text.lines()
            .find_map(|it| it.strip_prefix(name)?.trim().parse().ok())
            .unwrap_or_else(|| panic!("{text}"))
    }

    pub(crate) fn directory(&self, id: u8) -> &Directory {
        self.world[id].server.state_in(DIRECTORY).unwrap()
    }

    /// How many of the groups up to this number run on a node.
    pub(crate) fn replicas_on(&self, id: u8, groups: u64) -> usize {
        (1..=groups).filter(|it| self.world[id].server.raft_in(group(*it)).is_some()).count()
    }

    /// The node among these that leads a group.
    pub(crate) fn leader(&self, number: u64, among: impl IntoIterator<Item = u8>) -> Option<u8> {
        among.into_iter().find(|id| {
            self.world[*id].server.raft_in(group(number)).is_some_and(quorate::raft::Raft::leads)
        })
    }
}
