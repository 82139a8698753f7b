//! The nodes, each in a process of its own.

use super::*;

pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const LONG: Duration = Duration::from_secs(30);
pub(super) const ONE: GroupId = GroupId::new(1);

static RUNTIME: LazyLock<tokio::runtime::Runtime> =
    LazyLock::new(|| tokio::runtime::Runtime::new().unwrap());

pub(super) fn wait<T>(future: impl Future<Output = T>) -> T {
    RUNTIME.block_on(future)
}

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

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum Kind {
    Raft,
    Hybrid,
    Council,
    Cluster,
    HybridCluster,
    InDatabase,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Plan {
    kind: Kind,
    addresses: Vec<[String; 2]>,
    pub(super) folder: PathBuf,
}

pub(super) fn keys(who: u64) -> Keys {
    Keys::from_seed(&[who as u8; 32])
}

impl Plan {
    pub(super) fn signs(&self) -> bool {
        matches!(self.kind, Hybrid | Council | HybridCluster)
    }

    pub(super) fn setup(&self) -> GroupSetup {
        if self.kind == Council {
            let first = GroupSetup::new().client(1, keys(7).public());
            return (0..).zip(&self.addresses).fold(first, |setup, (slot, [address, _])| {
                setup.council_member(slot, address, keys(u64::from(slot) + 1).public())
            });
        }
        let mut setup = GroupSetup::new().election_timeout(SECOND);
        for (id, [raft, pbft]) in (1..).zip(&self.addresses) {
            setup = if self.signs() {
                setup.signing_member(id, raft, pbft, keys(id).public())
            } else {
                setup.member(id, raft)
            };
        }
        if self.signs() {
            setup = setup
                .client(1, keys(7).public())
                .operator(keys(8).public())
                .request_timeout(3 * SECOND);
        }
        if matches!(self.kind, Cluster | HybridCluster) { setup.many_groups() } else { setup }
    }

    pub(super) fn config(&self, id: u64) -> ServerConfig {
        // A council counts its members from 0.
        let node = self
            .setup()
            .node(id - u64::from(self.kind == Council), self.folder.join(id.to_string()));
        if self.signs() { node.keys(keys(id)) } else { node }.build().unwrap()
    }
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
    let (plan, id): (Plan, u64) = serde_json::from_str(&told).unwrap();
    let ended = match (plan.kind, release()) {
        (_, "counter") => wait(run::<Counter>(Builder::raft_application(plan.config(id)))),
        (InDatabase, _) => wait(run(Builder::database(plan.config(id), Store::open))),
        _ => wait(run::<Shop>(Builder::application(plan.config(id)))),
    };
    ended.unwrap_or_else(|why| eprintln!("ENDED: {why}"));
    process::exit(0);
}

pub(super) struct Site {
    pub(super) plan: Plan,
    nodes: BTreeMap<u64, Child>,
    _folder: tempfile::TempDir,
}

impl Site {
    /// Starts one node for each release. A cluster gets the groups 1 and 2.
    pub(super) fn new(kind: Kind, releases: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let free = || ports::free_addresses(1)[0].to_string();
        let addresses = releases.iter().map(|_| [free(), free()]).collect();
        let plan = Plan { kind, addresses, folder: folder.path().to_owned() };
        let mut site = Self { plan, nodes: BTreeMap::new(), _folder: folder };
        for (id, release) in (1..).zip(releases) {
            site.start(id, release).unwrap();
        }
        let (first, last) = (ONE, GroupId::new(2));
        if kind == Cluster {
            let list =
                quorate_tokio::Handle::<Directory>::new(&[site.address(1)], GroupId::new(0), LONG)
                    .unwrap();
            wait(list.propose(directory::Command::Create { first, last })).unwrap();
        } else if kind == HybridCluster {
            let any = quorate_std::Group::<Shop>::connect(&site.plan.setup(), None).unwrap();
            any.signed_by(keys(8)).unwrap().operate(|it| it.create(first, last)).unwrap();
        }
        site
    }

    /// Shuts the node down if it runs, and starts this release with a new log. The error is why it has ended at once.
    pub(super) fn start(&mut self, id: u64, release: &str) -> Result<(), String> {
        self.stop(id);
        let mut command = process::Command::new(env::current_exe().unwrap());
        command
            .args(["site::node", "--exact", "--ignored", "--nocapture"])
            .env("RUST_BACKTRACE", "0");
        command
            .env("NODE_PLAN", serde_json::to_string(&(&self.plan, id)).unwrap())
            .env("RELEASE", release);
        let log = fs::File::create(self.plan.folder.join(format!("{id}.log"))).unwrap();
        self.nodes.insert(
            id,
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).spawn().unwrap(),
        );
        assert!(soon(2 * LONG, || self.log(id).contains("STARTED") || self.end(id).is_some()));
        self.end(id).map_or(Ok(()), Err)
    }

    pub(super) fn stop(&mut self, id: u64) {
        if let Some(mut node) = self.nodes.remove(&id) {
            node.wait().unwrap(); // It closes the input.
            self.show(id);
        }
    }

    fn show(&self, id: u64) {
        self.log(id).lines().take(25).for_each(|line| println!("  {id}| {line}"));
    }

    fn log(&self, id: u64) -> String {
        fs::read_to_string(self.plan.folder.join(format!("{id}.log"))).unwrap()
    }

    /// Whether the log of any node has one of these words.
    pub(super) fn says(&self, words: &[&str]) -> bool {
        let has =
            |line: &str| !line.contains("the clock") && words.iter().any(|it| line.contains(it));
        self.nodes.keys().map(|id| self.log(*id)).any(|log| log.lines().any(has))
    }

    /// The error with which the node has ended.
    pub(super) fn end(&self, id: u64) -> Option<String> {
        Some(self.log(id).split_once("ENDED: ")?.1.strip_suffix('\n')?.to_owned())
    }

    pub(super) fn ended(&self) -> usize {
        self.nodes.keys().filter(|id| self.end(**id).is_some()).count()
    }

    pub(super) fn address(&self, id: u64) -> String {
        self.plan.addresses[id as usize - 1][0].clone()
    }

    /// A new client, with sessions of its own.
    pub(super) fn client<A: Application>(&self) -> Group<A> {
        let group = Group::connect(&self.plan.setup(), None).unwrap().within(LONG);
        if self.plan.signs() { wait(async { group.signed_by(keys(7)).unwrap() }) } else { group }
    }

    pub(super) fn send(&self, command: Command) -> Result<Response, Failure> {
        self.send_within(LONG, command)
    }

    pub(super) fn send_within(
        &self,
        time: Duration,
        command: Command,
    ) -> Result<Response, Failure> {
        match self.plan.kind {
            InDatabase => wait(self.client::<OnDisk<Store>>().within(time).propose(command)),
            _ => wait(self.client::<Shop>().within(time).propose(command)),
        }
    }

    pub(super) fn ask(&self, query: Query) -> Result<i64, Failure> {
        let read = match self.plan.kind {
            InDatabase => wait(
                self.client::<OnDisk<Store>>()
                    .within(LONG / 3)
                    .read(query, Guarantee::Linearizable),
            ),
            _ => wait(self.client::<Shop>().within(LONG / 3).read(query, Guarantee::Linearizable)),
        };
        read.map(|it| it.answer)
    }

    pub(super) fn stock(&self) -> Result<i64, Failure> {
        self.ask(Query::Stock)
    }

    pub(super) fn lead(&self, id: u64) -> bool {
        let all = Vec::from_iter(self.nodes.keys().map(|it| self.address(*it)));
        soon(LONG / 2, || {
            quorate_std::ask::Asker::default()
                .transfer(&all, ONE, 5 * SECOND, NodeId::new(id))
                .is_ok()
        })
    }

    pub(super) fn status(&self, id: u64) -> Option<quorate_tokio::Status> {
        quorate_std::ask::status(&self.address(id), ONE, 5 * SECOND).ok()
    }

    pub(super) fn stock_at(&self, id: u64) -> Option<i64> {
        let group = Group::<Shop>::connect(
            &GroupSetup::new().many_groups().member(id, self.address(id)),
            None,
        )
        .ok()?;
        Some(wait(group.read(Query::Stock, Guarantee::Linearizable)).ok()?.answer)
    }

    /// Sends so many commands that change nothing. A group of a cluster takes a snapshot after 1,024.
    pub(super) fn fill_log(&self, commands: u32) -> Result<(), Failure> {
        let (shop, mut tasks) = (self.client::<Shop>(), Vec::new());
        for shop in std::iter::repeat_n(shop, 20) {
            tasks.push(RUNTIME.spawn(async move {
                for _ in 0..commands / 20 {
                    shop.propose(Deliver(0)).await?;
                }
                Ok(())
            }));
        }
        tasks.into_iter().try_for_each(|it| wait(it).unwrap())?;
        soon(5 * SECOND, || commands == 0 || self.status(1).is_some_and(|it| it.first > 10));
        Ok(())
    }

    /// The answer of `quorate-http` beside a node.
    pub(super) fn get(&self, id: u64, path: &str) -> String {
        let listener = wait(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let mut stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let routes = wait(async {
            quorate_http::Gateway::new(&[self.address(id)], ONE, LONG).unwrap().routes()
        });
        let (server, mut answer) =
            (RUNTIME.spawn(quorate_http::serve(listener, routes, 16)), String::new());
        write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            .unwrap();
        stream.read_to_string(&mut answer).unwrap();
        server.abort();
        answer
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.nodes.keys().for_each(|id| self.show(*id));
        self.nodes.values_mut().for_each(|it| drop((it.kill(), it.wait())));
    }
}
