//! Runs each of the kit's nodes as a process with its own release of the shop, and sends requests to them.

use super::*;
use std::ops::RangeInclusive;

pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const ONE: GroupId = GroupId::new(1);

static RUNTIME: LazyLock<tokio::runtime::Runtime> =
    LazyLock::new(|| tokio::runtime::Runtime::new().unwrap());

pub(super) fn wait<T>(future: impl Future<Output = T>) -> T {
    RUNTIME.block_on(future)
}

#[track_caller]
pub(super) fn until(what: &str, mut holds: impl FnMut() -> bool) {
    await_some(what, || holds().then_some(()));
}

/// Whether it becomes so within this time.
pub(super) fn soon(within: Duration, mut is_so: impl FnMut() -> bool) -> bool {
    let began = Instant::now();
    while !is_so() {
        if began.elapsed() > within {
            return false;
        }
        thread::sleep(SECOND / 10);
    }
    true
}

/// A process with this release runs the kit's shop, which is another application.
pub(super) const OTHER_APPLICATION: &str = "other application";

fn plan(kind: Kind, founders: u8) -> Plan {
    let plan = Plan::of(kind).founders(founders);
    match kind {
        Council => plan.with(with_clerk),
        Raft | Cluster => plan.with(|group| group.election_timeout(SECOND)),
        Hybrid | HybridCluster => {
            plan.with(|it| with_clerk(it).election_timeout(SECOND).request_timeout(3 * SECOND))
        }
    }
}

/// What a process needs to configure its node.
#[derive(Serialize, Deserialize)]
struct Told {
    /// A place in [`Kind::ALL`].
    kind: usize,
    has_database: bool,
    addresses: Vec<String>,
    councils: Vec<String>,
    id: u8,
    folder: PathBuf,
}

/// The `main` of a node's process. It shuts the node down when its input ends.
#[test]
#[ignore = "the other tests start it"]
fn node() {
    async fn run<A: Application>(builder: Builder<Hosted<A>>) -> Result<(), Error> {
        let node = Node::run(builder).await?;
        eprintln!("STARTED");
        let input = tokio::task::spawn_blocking(|| std::io::stdin().read(&mut [0]));
        tokio::select! { ended = node.ended() => Ok(ended?), _ = input => Ok(node.shutdown().await?) }
    }
    let Ok(told) = env::var("NODE_PLAN") else { return };
    let told: Told = serde_json::from_str(&told).unwrap();
    let plan = plan(Kind::ALL[told.kind], told.addresses.len() as u8);
    let address = |id: u8| told.addresses[usize::from(id) - 1].clone();
    let council = |id: u8| told.councils[usize::from(id) - 1].clone();
    let config = plan.node(&plan.group(&address, &council), told.id, &told.folder).build().unwrap();
    let ended = match release() {
        OTHER_APPLICATION => wait(run(quorate_kit::sockets::shop(config))),
        _ if told.has_database => wait(run(Builder::database(config, Store::open))),
        _ => wait(run::<Shop>(Builder::application(config))),
    };
    ended.unwrap_or_else(|why| eprintln!("ENDED: {why}"));
    process::exit(0);
}

/// The process of a node, and its log.
struct Process {
    id: u8,
    child: Child,
    log: PathBuf,
}

/// The tests read from the log whether a node has ended with an error.
impl Running for Process {
    fn stop(self: Box<Self>) -> Result<(), Stopped> {
        self.wait() // It closes the input.
    }

    fn wait(mut self: Box<Self>) -> Result<(), Stopped> {
        self.child.wait().unwrap();
        let log = fs::read_to_string(&self.log).unwrap();
        log.lines().take(25).for_each(|line| println!("  {}| {line}", self.id));
        Ok(())
    }

    fn kill(mut self: Box<Self>) -> Result<(), Stopped> {
        self.child.kill().unwrap();
        self.wait()
    }
}

pub(super) struct Releases {
    pub(super) nodes: Nodes,
    pub(super) has_database: bool,
}

impl Releases {
    /// Starts one node for each release. A cluster gets the groups 1 and 2.
    pub(super) fn new(kind: Kind, releases: &[&str]) -> Self {
        let nodes = Nodes::new(plan(kind, releases.len() as u8));
        let mut site = Self { nodes, has_database: false };
        for (id, release) in (1..).zip(releases) {
            site.start(id, release).unwrap();
        }
        if kind.has_many() {
            let mut any = site.on_threads::<Shop>();
            if kind.signs() {
                any = any.signed_by(operator()).unwrap();
            }
            any.create_groups(ONE, GroupId::new(2)).unwrap();
        }
        site
    }

    /// Starts a single Raft node that keeps the first release in a database.
    pub(super) fn with_database() -> Self {
        let mut site = Self { nodes: Nodes::new(plan(Raft, 1)), has_database: true };
        site.start(1, "first").unwrap();
        site
    }

    pub(super) fn ids(&self) -> RangeInclusive<u8> {
        1..=self.nodes.plan.founders
    }

    /// Shuts the node down if it runs, and starts this release with a new log. The error is why it has ended at once.
    pub(super) fn start(&mut self, id: u8, release: &str) -> Result<(), String> {
        if self.nodes.runs(id) {
            self.nodes.stop(id);
        }
        let told = Told {
            kind: Kind::ALL.iter().position(|it| *it == self.nodes.plan.kind).unwrap(),
            has_database: self.has_database,
            addresses: self.nodes.addresses(),
            councils: self.ids().map(|id| self.nodes.council_address(id)).collect(),
            id,
            folder: self.nodes.folder(id),
        };
        let log = self.log_file(id);
        let child = process::Command::new(env::current_exe().unwrap())
            .args(["application::releases::node", "--exact", "--ignored", "--nocapture"])
            .env("RUST_BACKTRACE", "0")
            .env("NODE_PLAN", serde_json::to_string(&told).unwrap())
            .env("RELEASE", release)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(fs::File::create(&log).unwrap())
            .spawn();
        self.nodes.adopt(id, Process { id, child: child.unwrap(), log });
        until("the start", || self.log(id).contains("STARTED") || self.end(id).is_some());
        self.end(id).map_or(Ok(()), Err)
    }

    fn log_file(&self, id: u8) -> PathBuf {
        self.nodes.path(&format!("{id}.log"))
    }

    fn log(&self, id: u8) -> String {
        fs::read_to_string(self.log_file(id)).unwrap()
    }

    /// Whether the log of any node has one of these words.
    pub(super) fn says(&self, words: &[&str]) -> bool {
        let has =
            |line: &str| !line.contains("the clock") && words.iter().any(|it| line.contains(it));
        self.ids().map(|id| self.log(id)).any(|log| log.lines().any(has))
    }

    /// The error with which the node has ended.
    pub(super) fn end(&self, id: u8) -> Option<String> {
        Some(self.log(id).split_once("ENDED: ")?.1.strip_suffix('\n')?.to_owned())
    }

    pub(super) fn ended(&self) -> usize {
        self.ids().filter(|id| self.end(*id).is_some()).count()
    }

    /// A blocking client that signs nothing.
    pub(super) fn on_threads<A: Application>(&self) -> quorate_std::Group<A> {
        quorate_std::Group::connect(&self.nodes.setup(), None).unwrap().within(PATIENCE)
    }

    /// A new client, with sessions of its own.
    pub(super) fn client<A: Application>(&self) -> Group<A> {
        let group = Group::connect(&self.nodes.setup(), None).unwrap().within(PATIENCE);
        if self.nodes.plan.kind.signs() {
            wait(async { group.signed_by(clerk()).unwrap() })
        } else {
            group
        }
    }

    pub(super) fn send(&self, command: Command) -> Result<Response, Failure> {
        self.send_within(PATIENCE, command)
    }

    pub(super) fn send_within(
        &self,
        time: Duration,
        command: Command,
    ) -> Result<Response, Failure> {
        if self.has_database {
            wait(self.client::<OnDisk<Store>>().within(time).propose(command))
        } else {
            wait(self.client::<Shop>().within(time).propose(command))
        }
    }

    pub(super) fn ask(&self, time: Duration, query: Query) -> Result<i64, Failure> {
        let read = if self.has_database {
            wait(self.client::<OnDisk<Store>>().within(time).read(query, Guarantee::Linearizable))
        } else {
            wait(self.client::<Shop>().within(time).read(query, Guarantee::Linearizable))
        };
        read.map(|it| it.answer)
    }

    pub(super) fn stock(&self) -> Result<i64, Failure> {
        self.ask(PATIENCE, Query::Stock)
    }

    #[must_use]
    pub(super) fn lead(&self, id: u8) -> bool {
        let all = self.nodes.addresses();
        soon(PATIENCE, || {
            quorate_std::ask::Asker::default()
                .transfer(&all, ONE, 5 * SECOND, NodeId::new(id.into()))
                .is_ok()
        })
    }

    pub(super) fn status(&self, id: u8) -> Option<quorate_tokio::Status> {
        quorate_std::ask::status(&self.nodes.address(id), ONE, 5 * SECOND).ok()
    }

    pub(super) fn stock_at(&self, id: u8) -> Option<i64> {
        let group = Group::<Shop>::connect(
            &GroupSetup::new().many_groups().member(id.into(), self.nodes.address(id)),
            None,
        )
        .ok()?;
        Some(wait(group.read(Query::Stock, Guarantee::Linearizable)).ok()?.answer)
    }

    /// Sends so many commands that change nothing. A group of a cluster takes a snapshot after 1,024.
    pub(super) fn fill_log(&self, commands: u32) -> Result<(), Failure> {
        let shop = self.client::<Shop>();
        let mut tasks = Vec::new();
        for shop in std::iter::repeat_n(shop, 20) {
            tasks.push(RUNTIME.spawn(async move {
                for _ in 0..commands / 20 {
                    shop.propose(Deliver(0)).await?;
                }
                Ok(())
            }));
        }
        tasks.into_iter().try_for_each(|it| wait(it).unwrap())
    }

    /// Waits until a snapshot has replaced the first entries of node 1.
    pub(super) fn await_snapshot(&self) {
        until("a snapshot", || self.status(1).is_some_and(|it| it.first > 10));
    }

    /// The answer of `quorate-http` beside a node.
    pub(super) fn get(&self, id: u8, path: &str) -> String {
        let listener = wait(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let mut stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let routes = wait(async {
            quorate_http::Gateway::new(&[self.nodes.address(id)], ONE, PATIENCE).unwrap().routes()
        });
        let server = RUNTIME.spawn(quorate_http::serve(listener, routes, 16));
        let mut answer = String::new();
        write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            .unwrap();
        stream.read_to_string(&mut answer).unwrap();
        server.abort();
        answer
    }
}
