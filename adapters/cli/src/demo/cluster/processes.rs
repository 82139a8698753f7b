//! The processes of `quorate demo --cluster`, with their certificates. Each node is reached through a relay that the demo can cut.

use crate::demo::relay::Link;
use crate::keys::{Order, draft};
use quorate_host::tls::{Identity, Role};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

const FOUNDERS: u64 = 4;
const ALL: u64 = 6;

/// They end when this is dropped.
pub(super) struct Processes {
    folder: PathBuf,
    /// That of the clients.
    pub(super) identity: Identity,
    ports: BTreeMap<u64, SocketAddr>,
    /// The relay at the address that each node gives the others.
    relays: BTreeMap<u64, Link>,
    children: BTreeMap<u64, Child>,
}

impl Processes {
    pub(super) fn found(folder: &Path) -> io::Result<Self> {
        let (nodes, client) = ((1..=ALL).collect(), Some("demo".to_owned()));
        let order =
            Order { nodes, hosts: Vec::new(), client, role: Role::Administer, group: 0, days: 1 };
        let drafts = draft(folder, &order).map_err(|it| io::Error::other(format!("{it:?}")))?;
        fs::create_dir_all(folder)?;
        drafts.iter().try_for_each(|it| crate::keys::save(&it.file, &it.content))?;
        let identity =
            Identity::load(&drafts.last().map(|it| it.file.clone()).unwrap_or_default(), None)
                .map_err(io::Error::other)?;
        let listeners =
            (1..=ALL).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<io::Result<Vec<_>>>()?;
        let ports: BTreeMap<_, _> = (1..)
            .zip(&listeners)
            .map(|(id, it)| Ok((id, it.local_addr()?)))
            .collect::<io::Result<_>>()?;
        let relays = ports
            .iter()
            .map(|(id, port)| Ok((*id, Link::open(*port)?)))
            .collect::<io::Result<_>>()?;
        drop(listeners);
        let mut it = Self {
            folder: folder.to_path_buf(),
            identity,
            ports,
            relays,
            children: BTreeMap::new(),
        };
        let member =
            |id| format!("[[member]]\nid = {id}\naddress = '{}'\n", it.relays[&id].address);
        let members: String = (1..=FOUNDERS).map(member).collect();
        (1..=FOUNDERS).try_for_each(|id| it.start(id, &members, &[]))?;
        Ok(it)
    }

    /// Starts a node that knows only the address of another one.
    pub(super) fn join(&mut self, id: u64, through: u64) -> io::Result<()> {
        self.start(id, "", &["--join".to_owned(), self.relays[&through].address.to_string()])
    }

    fn start(&mut self, id: u64, members: &str, arguments: &[String]) -> io::Result<()> {
        let (file, port, relay) =
            (self.folder.join(format!("node{id}.toml")), self.ports[&id], self.relays[&id].address);
        let text = format!(
            "[groups]\n[consensus_group]\nreplication_factor = {}\nevict_after_ms = 8000\n[tls]\nidentity = 'node-{id}.group-0.pem'\n\
             [node]\nid = {id}\nlisten = '{port}'\nadvertise = '{relay}'\ndata = 'data{id}'\n{members}",
            super::REPLICAS
        );
        fs::write(&file, text)?;
        let log = File::create(self.folder.join(format!("node{id}.log")))?;
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args(["serve", "--config"])
            .arg(file)
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log);
        self.children.insert(id, command.spawn()?);
        Ok(())
    }

    /// The nodes that run, each with its own port, which no relay cuts.
    pub(super) fn running(&self) -> impl Iterator<Item = (u64, String)> {
        self.children.keys().map(|id| (*id, self.ports[id].to_string()))
    }

    pub(super) fn addresses(&self) -> Vec<String> {
        self.children.keys().map(|id| self.relays[id].address.to_string()).collect()
    }

    /// Cuts or restores the relay of a node. No other node and no client reaches it then, so no message of its own is answered.
    pub(super) fn isolate(&self, id: u64, isolate: bool) {
        if isolate { self.relays[&id].cut() } else { self.relays[&id].restore() }
    }

    /// Kills a process with SIGKILL.
    pub(super) fn kill(&mut self, id: u64) {
        if let Some(mut child) = self.children.remove(&id) {
            let _ = (child.kill(), child.wait());
        }
    }

    /// Waits until a process has ended by itself, without an error.
    pub(super) fn await_end(&mut self, id: u64) -> Result<(), String> {
        let began = Instant::now();
        while began.elapsed() < super::PATIENCE {
            match self.children.get_mut(&id).and_then(|it| it.try_wait().ok()?) {
                Some(status) if status.success() => {
                    self.children.remove(&id);
                    return Ok(());
                }
                Some(status) => return Err(format!("node {id} has ended with {status}")),
                None => thread::sleep(Duration::from_millis(20)),
            }
        }
        Err(format!("node {id} has left, but still runs"))
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        (1..=ALL).for_each(|id| self.kill(id));
        let _ = fs::remove_dir_all(&self.folder);
    }
}
