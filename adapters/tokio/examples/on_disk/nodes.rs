//! The nodes of the example. Each is this program in a process of its own, with a limit on its memory.

use crate::Error;
use crate::store::Store;
use quorate_std::ask;
use quorate_tokio::quorate_host::wire::diagnostics::FIGURES;
use quorate_tokio::{Builder, GroupId, GroupSetup, Node, Status};
use rustix::process::{Resource, Rlimit, setrlimit};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The most memory of a node, in bytes. Linux refuses it more.
pub(crate) const MEMORY: u64 = 256_000_000;
const GROUP: GroupId = GroupId::new(1);
const WITHIN: Duration = Duration::from_secs(2);

/// Nodes 1 and 2 found the group. The others join it.
pub(crate) fn setup(founders: [&String; 2]) -> GroupSetup {
    GroupSetup::new().member(1, founders[0]).member(2, founders[1]).replication_factor(4)
}

/// Runs a node until its standard input ends.
#[tokio::main(worker_threads = 2)]
pub(crate) async fn serve(arguments: &[String]) -> Result<(), Error> {
    let [id, data, listen, advertise, first, second] = arguments else {
        return Err("a node needs six arguments".into());
    };
    if cfg!(target_os = "linux") {
        setrlimit(Resource::Data, Rlimit { current: Some(MEMORY), maximum: Some(MEMORY) })?;
    }
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let id = id.parse()?;
    let group = if id <= 2 { setup([first, second]) } else { GroupSetup::new() };
    let config =
        group.node(id, data).listen(listen).advertise(advertise).explicit_founding().build()?;
    let build = |config| Builder::database(config, Store::open);
    let node = if id <= 2 {
        Node::run(build(config)).await?
    } else {
        Node::join_with(config, first, build).await?
    };
    tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await??;
    Ok(node.shutdown().await?)
}

/// The processes end when this is dropped.
pub(crate) struct Nodes {
    folder: PathBuf,
    /// Where each node listens, and where the others connect to it.
    pub(crate) addresses: BTreeMap<u64, [String; 2]>,
    children: BTreeMap<u64, Child>,
    /// The most memory that each node has used, in megabytes. Only Linux says that.
    pub(crate) peaks: BTreeMap<u64, u64>,
}

impl Nodes {
    pub(crate) fn new(folder: &Path) -> Result<Self, Error> {
        let sockets =
            (1..=4).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<Vec<_>, _>>()?;
        let address = |(id, it): (u64, &TcpListener)| {
            Ok((id, [it.local_addr()?.to_string(), it.local_addr()?.to_string()]))
        };
        let addresses = (1..).zip(&sockets).map(address).collect::<Result<_, Error>>()?;
        Ok(Self {
            folder: folder.to_owned(),
            addresses,
            children: BTreeMap::new(),
            peaks: BTreeMap::new(),
        })
    }

    pub(crate) fn founders(&self) -> [&String; 2] {
        [1, 2].map(|id| &self.addresses[&id][0])
    }

    pub(crate) fn found(&self) -> Result<(), Error> {
        let config = setup(self.founders()).node(1, self.data(1)).explicit_founding().build()?;
        Ok(ask::Asker::new(None).found(&config, Duration::from_secs(60))?)
    }

    pub(crate) fn data(&self, id: u64) -> PathBuf {
        self.folder.join(format!("node-{id}"))
    }

    pub(crate) fn start(&mut self, id: u64) -> Result<(), Error> {
        let log =
            File::options().create(true).append(true).open(self.data(id).with_extension("log"))?;
        let mut command = Command::new(std::env::current_exe()?);
        command
            .arg("node")
            .arg(id.to_string())
            .arg(self.data(id))
            .args(&self.addresses[&id])
            .args(self.founders());
        self.children.insert(id, command.stdin(Stdio::piped()).stderr(log).spawn()?);
        Ok(())
    }

    /// Kills a node with SIGKILL, or else asks it to stop.
    pub(crate) fn end(&mut self, id: u64, kills: bool) -> Result<(), Error> {
        let mut child = self.children.remove(&id).ok_or("the node does not run")?;
        let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let peak = status.lines().find_map(|it| {
            it.strip_prefix("VmHWM:")?.trim_end_matches("kB").trim().parse::<u64>().ok()
        });
        self.peaks.extend(
            self.peaks
                .get(&id)
                .copied()
                .max(peak.map(|it| (it << 10) / 1_000_000))
                .map(|it| (id, it)),
        );
        if kills {
            child.kill()?;
        }
        if child.wait()?.success() || kills {
            Ok(())
        } else {
            Err(format!("node {id} has failed").into())
        }
    }

    /// Fails if a node has ended by itself.
    pub(crate) fn check(&mut self) -> Result<(), Error> {
        let ended = self.children.iter_mut().find_map(|(id, it)| Some((id, it.try_wait().ok()??)));
        ended.map_or(Ok(()), |(id, how)| Err(format!("node {id} has ended: {how}").into()))
    }

    pub(crate) fn status(&self, id: u64) -> Option<Status> {
        ask::status(&self.addresses[&id][0], GROUP, WITHIN).ok()
    }

    pub(crate) fn leader(&self) -> Option<Status> {
        self.children.keys().filter_map(|id| self.status(*id)).find(|it| it.role == "leader")
    }

    pub(crate) fn voters(&self) -> usize {
        let members =
            ask::members(&self.founders().map(String::clone), GROUP, WITHIN).unwrap_or_default();
        members.iter().filter(|it| it.role == "voter" || it.role == "leader").count()
    }

    /// One of the figures that a node shows to monitoring.
    pub(crate) fn figure(&self, id: u64, name: &str) -> Option<u64> {
        let figures = ask::answer(&self.addresses[&id][0], GROUP, WITHIN, FIGURES).ok()??;
        figures.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
    }

    /// What the nodes have logged.
    pub(crate) fn logs(&self) -> String {
        let log = |id: &u64| {
            format!(
                "== node {id}\n{}",
                fs::read_to_string(self.data(*id).with_extension("log")).unwrap_or_default()
            )
        };
        self.addresses.keys().map(log).collect()
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        self.children.values_mut().for_each(|it| drop((it.kill(), it.wait())));
    }
}
