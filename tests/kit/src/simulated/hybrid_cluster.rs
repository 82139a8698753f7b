//! What the operator and the two clients of a hybrid cluster do.

use super::peers::figure_named;
use super::programs::Both;
use super::{Line, OPERATOR, Parts as _, Wires, World, holder, port};
use crate::keys;
use quorate::id::{GroupId, NodeId};
use quorate::lease::{self, Name, custody};
use quorate::time::Span;
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::Client;
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::client::session::Failure;
use quorate_host::config::hybrid_cluster::Config;
use quorate_host::group::hybrid_cluster::directory::{DIRECTORY, Directory};
use quorate_host::service::either::Extended;
use quorate_host::sorted::SortedMap;
use quorate_host::wire::diagnostics;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Hello, Reply, ReplyBody};

/// How long a client waits for an outcome, in simulated time.
pub const WITHIN: Span = Span::secs(30);

pub type Command = Extended<custody::Command, quorate::data::Command>;
pub type Response = Extended<custody::Response, quorate::data::Response>;

pub const fn group(number: u64) -> GroupId {
    GroupId::new(number)
}

pub fn baton() -> Name {
    Name::new("baton").unwrap()
}

/// Asks for the lease [`baton`].
pub fn acquire(client: u8, duration: Span) -> Command {
    Extended::First(custody::Command::Lease(lease::Command::Acquire {
        scope: baton(),
        holder: holder(client),
        duration,
    }))
}

#[derive(Default)]
pub(super) struct Clients {
    /// The clients that live on between their requests, by the number of their keys.
    lasting: SortedMap<u8, (Client<Both>, Wires)>,
    /// How many clients were made. Each gets another seed.
    made: u64,
}

impl World {
    /// The configuration of a node, which clients and the operator read too.
    pub fn file_of(&self, id: u8) -> Config {
        self.config(id).into_hybrid_cluster()
    }

    /// A new client with these keys, which reads the configuration of this node.
    pub fn signing_client(&mut self, key: u8, file_of: u8) -> Client<Both> {
        self.client_with(key, &self.file_of(file_of))
    }

    fn client_with(&mut self, key: u8, file: &Config) -> Client<Both> {
        self.clients.made += 1;
        Client::new(file, None, keys(key), self.clients.made).unwrap()
    }

    /// Runs one command of the operator, with the configuration of this node.
    pub fn operate<T>(
        &mut self,
        file_of: u8,
        procedure: impl FnOnce(&mut Operator<'_, Both, Line<'_>>) -> T,
    ) -> T {
        self.operate_with(&self.file_of(file_of), procedure)
    }

    /// The same with any configuration.
    pub fn operate_with<T>(
        &mut self,
        file: &Config,
        procedure: impl FnOnce(&mut Operator<'_, Both, Line<'_>>) -> T,
    ) -> T {
        let mut client = self.client_with(OPERATOR, file);
        let mut wires = Wires::default();
        procedure(&mut Operator::new(&mut client, &mut Line(self, &mut wires), WITHIN))
    }

    /// Starts a new node, and lets the operator add it. Returns how many replicas have moved.
    pub fn add_node(&mut self, id: u8) -> Result<usize, Failure> {
        self.join(id);
        self.operate(id, |it| it.add_node(NodeId::new(id.into()), &mut drop))
    }

    pub fn remove_node(&mut self, id: u8) -> Result<usize, Failure> {
        self.operate(1, |it| it.remove_node(NodeId::new(id.into()), &mut drop))
    }

    /// Sends a request of a client that lives on, and waits for the answer.
    pub fn ask_signed<T>(
        &mut self,
        key: u8,
        group: GroupId,
        request: SignedRequest<T>,
    ) -> Result<T, Failure> {
        let lasting = self.clients.lasting.remove(&key);
        let (mut client, mut wires) =
            lasting.unwrap_or_else(|| (self.signing_client(key, 1), Wires::default()));
        let ticket = client.ask(self.now(), group, (request.kind, request.asked), WITHIN);
        let outcome = client.finish(&mut Line(self, &mut wires), ticket);
        self.clients.lasting.insert(key, (client, wires));
        outcome.and_then(request.read)
    }

    pub fn critical(
        &mut self,
        key: u8,
        group: GroupId,
        command: Command,
    ) -> Result<Response, Failure> {
        self.ask_signed(key, group, SignedRequest::critical::<Both>(command).unwrap())
    }

    /// Whether the client gets the lease of this group for an hour. Otherwise another one holds it.
    #[track_caller]
    pub fn acquires(&mut self, key: u8, number: u64) -> bool {
        match self.critical(key, group(number), acquire(key, Span::secs(3_600))) {
            Ok(Extended::First(custody::Response::Lease(lease::Response::Granted { .. }))) => true,
            Ok(Extended::First(custody::Response::Lease(lease::Response::Held { .. }))) => false,
            other => panic!("group {number}: {other:?}"),
        }
    }

    /// A figure in the status that a node gives for a group.
    pub fn figure_in(&mut self, id: u8, number: u64, name: &str) -> u64 {
        let end = self.connect(port(id));
        end.send(Kind::Hello, group(number), &Hello::Client);
        self.pass(10);
        end.arrived();
        end.put(&diagnostics::request_under(diagnostics::FIGURES, group(number)).unwrap());
        self.pass(10);
        let Reply::<(), ()> { body, .. } = end.take(Kind::Reply, group(number));
        let ReplyBody::Busy(text) = body else { panic!("{body:?}") };
        figure_named(&text, name).unwrap_or_else(|| panic!("{text}"))
    }

    pub fn directory(&self, id: u8) -> &Directory {
        self[id].server.state_in(DIRECTORY).unwrap()
    }

    /// How many of the groups up to this number run on a node.
    pub fn replicas_on(&self, id: u8, groups: u64) -> usize {
        (1..=groups).filter(|it| self[id].server.raft_in(group(*it)).is_some()).count()
    }
}
