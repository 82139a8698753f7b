//! This program once more, as a member with counters and leases.

use super::CROWD;
use crate::Failed;
use crate::ours::GROUP;
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::data::{self, Data};
use quorate::event::{
    self,
    Event::{Campaigning, Compacted, ViewLeft},
};
use quorate::id::{ClientId, NodeId, Term};
use quorate::lease::{self, Custody, custody};
use quorate::member::{Config, Keys, Node, Output};
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};
use quorate_member::{Builder, Client, Ed25519, Event, Files, Runtime, SendMode, Tcp, Tls};
use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

/// The first argument of such a process.
pub(crate) const FLAG: &str = "--member";

#[derive(Clone)]
pub(super) struct Counters {
    data: Data,
    leases: Custody,
    /// Makes the state large, and a clone cheap.
    ballast: Arc<[u8]>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Order {
    Data(data::Command),
    Lease(custody::Command),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Answer {
    Data(data::Response),
    Lease(custody::Response),
}

quorate::impl_codec!(enum Order { 0 => Data(command), 1 => Lease(command) });
quorate::impl_codec!(enum Answer { 0 => Data(response), 1 => Lease(response) });

impl StateMachine for Counters {
    type Command = Order;
    type Response = Answer;

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, at: Position, command: &Order) -> Answer {
        match command {
            Order::Data(it) => Answer::Data(self.data.apply(at, it)),
            Order::Lease(it) => Answer::Lease(self.leases.apply(at, it)),
        }
    }

    fn leader_changed(&mut self, at: Position) {
        self.leases.leader_changed(at);
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        let mut parts = [Vec::new(), Vec::new()];
        self.data.snapshot(&mut parts[0])?;
        self.leases.snapshot(&mut parts[1])?;
        parts.encode(sink)?;
        sink.put(&self.ballast)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let [data, leases]: [Vec<u8>; 2] = Codec::decode(&mut bytes)?;
        self.ballast = bytes.into();
        self.data.restore(&data).and(self.leases.restore(&leases))
    }
}

pub(super) struct Setup {
    /// The certificates are in `keys` beside it.
    pub(super) folder: PathBuf,
    pub(super) is_hybrid: bool,
    pub(super) ports: Vec<u16>,
    pub(super) ballast: usize,
}

/// What all members have reported.
pub(super) struct Events {
    pub(super) elections: usize,
    pub(super) snapshots: usize,
}

/// As with the servers, all clients share a key.
fn keys(id: u64) -> Ed25519 {
    Ed25519::from_seed(&[id.to_le_bytes()[0]; 32])
}

impl Setup {
    pub(super) fn arguments(&self, id: usize, runtime: &str) -> Result<Vec<String>, Failed> {
        let folder = self.folder.to_str().ok_or("the folder has no name in UTF-8")?;
        let words = [
            FLAG,
            &id.to_string(),
            runtime,
            folder,
            &self.is_hybrid.to_string(),
            &self.ballast.to_string(),
        ];
        Ok(words
            .into_iter()
            .map(str::to_owned)
            .chain(self.ports.iter().map(u16::to_string))
            .collect())
    }

    fn signers(&self) -> impl Iterator<Item = ClientId> {
        (1..=if self.is_hybrid { CROWD as u64 } else { 0 }).map(ClientId::new)
    }

    fn config(&self) -> Config {
        let node = |id| match Node::new(NodeId::new(id)) {
            it if self.is_hybrid => it.with_key(keys(id).public()),
            it => it,
        };
        let config = Config::new(GROUP, (1..=self.ports.len() as u64).map(node)).for_streams();
        let of_clients = keys(0).public();
        self.signers().fold(config, |config, id| config.with_client(id, of_clients))
    }

    fn tcp(&self, name: &str) -> Result<Tcp, Failed> {
        let keys = self.folder.with_file_name("keys");
        let tls = Tls::load(
            "group-1.quorate.internal",
            keys.join(format!("{name}.pem")),
            keys.join("authority.pem"),
        )?;
        let addresses = self.ports.iter().map(|port| format!("127.0.0.1:{port}"));
        Ok(Tcp::new((1..).map(NodeId::new).zip(addresses)).with_tls(&tls))
    }

    pub(super) fn client(&self, runtime: Runtime) -> Result<Client<Counters>, Failed> {
        let mut builder = Client::builder(&self.config()).on(runtime);
        if self.is_hybrid {
            let key = keys(0);
            builder = builder.with_keys(self.signers().map(|id| (id, key.clone())));
        }
        Ok(builder.connect(self.tcp("admin")?)?)
    }

    pub(super) fn events(&self) -> Result<Events, Failed> {
        let all = fs::read_to_string(self.folder.join("events"))?;
        Ok(Events {
            elections: all.matches("election").count(),
            snapshots: all.matches("snapshot").count(),
        })
    }

    fn serve<M: SendMode>(
        &self,
        builder: Builder<M>,
        id: u64,
        runtime: &str,
    ) -> Result<(), Failed> {
        let events = File::options().create(true).append(true).open(self.folder.join("events"))?;
        let builder = builder.with_events(move |event| {
            let line = match event {
                // Each opening of a hybrid group appoints a leader, which takes the first term of the epoch.
                Event::Member(Output::Event(Campaigning { term }))
                    if Term::of_epoch(term.epoch()).next() != Some(*term) =>
                {
                    "election\n"
                }
                Event::Member(Output::Event(ViewLeft { why, .. }))
                    if !matches!(why, event::ViewLeft::TurnOver | event::ViewLeft::Overtaken) =>
                {
                    "election\n"
                }
                Event::Member(Output::Event(Compacted { .. })) => "snapshot\n",
                Event::Ended(why) => return eprintln!("{why}"),
                _ => return,
            };
            (&events).write_all(line.as_bytes()).expect("the folder has room");
        });
        let files = Files::open(self.folder.join(id.to_string()))?;
        let tcp = self.tcp(&format!("node-{id}"))?;
        if runtime != "tokio" {
            return Ok(builder.found(files, tcp)?.stopped().wait()?);
        }
        let tokio = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let member = builder.on(Runtime::tokio(tokio.handle().clone())).found(files, tcp)?;
        Ok(tokio.block_on(member.stopped())?)
    }
}

/// Runs a member with the arguments after [`FLAG`].
pub(crate) fn run(arguments: &[String]) -> Result<(), Failed> {
    let [id, runtime, folder, is_hybrid, ballast, ports @ ..] = arguments else {
        return Err("too few arguments".into());
    };
    let ports = ports.iter().map(|it| it.parse()).collect::<Result<_, _>>()?;
    let setup = Setup {
        folder: folder.into(),
        is_hybrid: is_hybrid.parse()?,
        ports,
        ballast: ballast.parse()?,
    };
    let holders = custody::Config::new(lease::Config::default());
    let state = Counters {
        data: Data::with_rules(RulesNumber::NEWEST),
        leases: Custody::with_rules(holders, Default::default(), RulesNumber::NEWEST),
        ballast: vec![7; setup.ballast].into(),
    };
    let id = id.parse()?;
    if setup.is_hybrid {
        setup.serve(Builder::hybrid(&setup.config(), NodeId::new(id), state, keys(id)), id, runtime)
    } else {
        setup.serve(Builder::raft(&setup.config(), NodeId::new(id), state), id, runtime)
    }
}
