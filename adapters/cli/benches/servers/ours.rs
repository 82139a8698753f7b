//! Three nodes of `quorate serve`, and clients that send their frames.

use crate::Failed;
use crate::Load;
use crate::SLICE;
use crate::WARM_UP;
use crate::Work;
use crate::figures::{Latencies, Window};
use crate::processes::{Processes, free_ports};
use quorate::id::{ClientId, GroupId};
use quorate::lease::{Command, Name, Response, Table, Token};
use quorate::replica;
use quorate::time::Span;
use quorate_host::client::session::ReplyOf;
use quorate_host::service::data::Beside;
use quorate_host::service::either::Extended;
use quorate_host::service::lease::Query;
use quorate_host::wire::diagnostics;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::inbox::Inbox;
use quorate_host::wire::protocol::{Ask, Hello, ReplyBody, Request, Welcome};
use quorate_std::ask::Asker;
use std::collections::hash_map::RandomState;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, Hasher as _};
use std::path::Path;
use std::process::Command as Program;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::LocalSet;

pub(crate) const GROUP: GroupId = GroupId::new(1);
const PATIENCE: Duration = Duration::from_secs(20);

/// Three running nodes.
pub(crate) struct Group {
    pub(crate) leader: String,
    /// The leader's place among the nodes.
    place: usize,
    nodes: Processes,
}

impl Group {
    /// Starts the nodes, and waits for a leader.
    pub(crate) async fn start(program: &str, folder: &Path) -> Result<Self, Failed> {
        Self::start_as(&[program], "", folder).await
    }

    /// The same with a command that ends with the program, and with further text for the configuration files.
    pub(crate) async fn start_as(
        command: &[&str],
        settings: &str,
        folder: &Path,
    ) -> Result<Self, Failed> {
        let addresses = free_ports::<3>()?.map(|port| format!("127.0.0.1:{port}"));
        let members = (1..).zip(&addresses);
        let members: String = members
            .map(|(id, address)| format!("[[member]]\nid = {id}\naddress = \"{address}\"\n"))
            .collect();
        let mut nodes = Processes::default();
        for (id, address) in (1..).zip(&addresses) {
            let node =
                format!("[node]\nid = {id}\nlisten = \"{address}\"\ndata = \"quorate{id}\"\n");
            let config = folder.join(format!("quorate{id}.toml"));
            fs::write(&config, node + &members + settings)?;
            let log = File::create(folder.join(format!("quorate{id}.log")))?;
            let mut program = Program::new(command[0]);
            program.args(&command[1..]);
            nodes.spawn(program.arg("serve").arg("--config").arg(config).stderr(log))?;
        }
        let begun = Instant::now();
        while begun.elapsed() < PATIENCE {
            for (place, address) in addresses.iter().enumerate() {
                let status = Asker::default().status(address, GROUP, Duration::from_secs(1));
                if status.is_ok_and(|status| status.role == "leader") {
                    return Ok(Self { leader: address.clone(), place, nodes });
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Err("the nodes of Quorate have elected no leader".into())
    }

    /// Kills the followers, and waits until the leader knows that it has no quorum.
    pub(crate) async fn lose_quorum(&mut self) -> Result<(), Failed> {
        self.nodes.keep_only(self.place);
        let begun = Instant::now();
        while Asker::default()
            .answer(&self.leader, GROUP, PATIENCE, diagnostics::DEGRADED)?
            .is_none()
        {
            if begun.elapsed() > PATIENCE {
                return Err("the node does not notice that it has no quorum".into());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    pub(crate) fn processes(&self) -> impl Iterator<Item = u32> {
        self.nodes.ids()
    }

    /// Sends a command of each client at once and waits for all answers, `rounds` times. Calls `begin` when the sessions are open, and
    /// returns its result.
    pub(crate) async fn repeat<T>(
        &self,
        clients: usize,
        rounds: usize,
        begin: impl Fn() -> Result<T, Failed>,
    ) -> Result<T, Failed> {
        let mut begun = None;
        let mut clients: Vec<_> = (0..clients).map(|it| Client::new(it, Work::Lease)).collect();
        let unused = Latencies::within(Window::after(Duration::ZERO, Duration::ZERO));
        let (mut stream, mut inbox) = open(&self.leader).await?;
        for round in 0..=rounds {
            let requests = (0..).zip(&mut clients).map(|(number, it)| it.ask(number));
            stream.write_all(&requests.collect::<Result<Vec<_>, _>>()?.concat()).await?;
            let mut waiting = clients.len();
            while waiting > 0 {
                receive(&mut stream, &mut inbox).await?;
                while let Some(reply) = inbox.take::<ReplyOf<State>>(Kind::Reply, GROUP)? {
                    addressee(&mut clients, reply.number)?.hear(reply.body, &unused)?;
                    waiting -= 1;
                }
            }
            if round == 0 {
                begun = Some(begin()?);
            }
        }
        Ok(begun.expect("there is a first round"))
    }

    /// Runs a load, and returns the latency of each request.
    pub(crate) async fn run(&self, load: Load) -> Result<Vec<Duration>, Failed> {
        let latencies = Rc::new(Latencies::within(Window::after(WARM_UP, SLICE)));
        let tasks = LocalSet::new();
        let running = (0..load.connections).map(|connection| {
            let clients = (connection..load.clients).step_by(load.connections);
            let clients = clients.map(|number| Client::new(number, load.work)).collect();
            let (leader, latencies) = (self.leader.clone(), Rc::clone(&latencies));
            tasks.spawn_local(async move { connect(&leader, clients, &latencies).await })
        });
        let running: Vec<_> = running.collect();
        tasks.await;
        for ended in running {
            ended.await??;
        }
        Ok(latencies.take())
    }
}

/// A client with one session, which sends one request at a time.
struct Client {
    id: ClientId,
    work: Work,
    scope: Name,
    sequence: u64,
    lease: Option<Token>,
    sent: Instant,
}

impl Client {
    fn new(number: usize, work: Work) -> Self {
        let id = ClientId::new(RandomState::new().build_hasher().finish() >> 2);
        let scope = Name::new(&format!("scope{number}")).expect("a short name");
        Self { id, work, scope, sequence: 0, lease: None, sent: Instant::now() }
    }

    /// The next request. The first one opens the session.
    fn ask(&mut self, number: u64) -> Result<Vec<u8>, frame::Error> {
        let scope = self.scope;
        let command = match self.lease {
            None => Command::Acquire { scope, holder: scope, duration: Span::secs(3_600) },
            Some(token) => Command::Release { scope, token },
        };
        let ask = match (self.work, self.sequence) {
            (Work::Read, _) => Ask::Query(Query::One { scope }),
            (_, 0) => Ask::Submit(replica::Request::Open { client: self.id }),
            (_, sequence) => {
                Ask::Submit(replica::Request::Command { client: self.id, sequence, command })
            }
        };
        self.sequence += 1;
        self.sent = Instant::now();
        frame::encode(Kind::Request, GROUP, &Request { number, ask })
    }

    fn hear(
        &mut self,
        body: ReplyBody<<State as quorate::StateMachine>::Response, Answer>,
        latencies: &Latencies,
    ) -> Result<(), Failed> {
        match body {
            ReplyBody::Opened => return Ok(()),
            ReplyBody::Done(Extended::First(Response::Released)) => {
                self.lease = None;
                return Ok(());
            }
            ReplyBody::Done(Extended::First(Response::Granted { token, .. })) => {
                self.lease = Some(token);
            }
            ReplyBody::Answer(_) => {}
            other => return Err(format!("a node of Quorate answered {other:?}").into()),
        }
        latencies.count(self.sent);
        Ok(())
    }
}

pub(crate) type State = Beside<Table>;
type Answer = <State as quorate_host::service::Service>::Answer;

/// Opens a client's connection to a node.
pub(crate) async fn open(leader: &str) -> Result<(TcpStream, Inbox), Failed> {
    let mut stream = TcpStream::connect(leader).await?;
    stream.set_nodelay(true)?;
    stream.write_all(&frame::encode(Kind::Hello, GROUP, &Hello::Client)?).await?;
    let mut inbox = Inbox::default();
    loop {
        match inbox.take::<Welcome>(Kind::Hello, GROUP)? {
            Some(Welcome::Here { .. }) => return Ok((stream, inbox)),
            Some(refusal) => return Err(format!("a node of Quorate said {refusal:?}").into()),
            None => receive(&mut stream, &mut inbox).await?,
        }
    }
}

/// Opens a connection for these clients, and lets them work until the time is over.
async fn connect(
    leader: &str,
    mut clients: Vec<Client>,
    latencies: &Latencies,
) -> Result<(), Failed> {
    let (mut stream, mut inbox) = open(leader).await?;
    let mut requests = Vec::new();
    for (number, client) in (0..).zip(&mut clients) {
        requests.extend(client.ask(number)?);
    }
    let mut waiting = clients.len();
    while waiting > 0 {
        stream.write_all(&requests).await?;
        requests.clear();
        receive(&mut stream, &mut inbox).await?;
        while let Some(reply) = inbox.take::<ReplyOf<State>>(Kind::Reply, GROUP)? {
            let client = addressee(&mut clients, reply.number)?;
            client.hear(reply.body, latencies)?;
            if latencies.window().is_over() && client.lease.is_none() {
                waiting -= 1;
            } else {
                requests.extend(client.ask(reply.number)?);
            }
        }
    }
    Ok(())
}

fn addressee(clients: &mut [Client], number: u64) -> Result<&mut Client, Failed> {
    let client = usize::try_from(number).ok().and_then(|at| clients.get_mut(at));
    Ok(client.ok_or("a node of Quorate answered a request that nobody sent")?)
}

pub(crate) async fn receive(stream: &mut TcpStream, inbox: &mut Inbox) -> Result<(), Failed> {
    let room = inbox.room();
    room.reserve(16 << 10);
    match stream.read_buf(room).await? {
        0 => Err("a node of Quorate closed the connection".into()),
        _ => Ok(()),
    }
}
