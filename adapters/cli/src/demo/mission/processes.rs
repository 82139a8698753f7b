//! The processes of the demo, with their keys and certificates. Nodes on different sides reach each other through relays.

use super::words;
use crate::demo::relay::Link;
use crate::demo::usage::{busy, memory};
use crate::keys::{Order, draft};
use quorate::lease::Custody;
use quorate_host::client::hybrid_cluster::Client;
use quorate_host::clock::random;
use quorate_host::config::hybrid_cluster::Config;
use quorate_host::signing::Keys;
use quorate_host::signing::evidence::{Evidence, MemberKeys};
use quorate_host::tls::{Identity, Role};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

pub(super) const ALL: u64 = 5;
pub(super) const LIAR: u64 = 5;
/// The other nodes while the network is split.
pub(super) const SIDES: [[u64; 2]; 2] = [[1, 2], [3, 4]];
/// The clients, by their ids from 1 on.
pub(super) const HOLDERS: [&str; 2] = ["ann", "bob"];

/// The recommended settings of every group.
const SETTINGS: &str = r#"[consensus_group]
# Number of replicas
replication_factor = 5

# Failure detection timeout
heartbeat_timeout_ms = 150  # LAN
# heartbeat_timeout_ms = 1000  # WAN

# When to switch to BFT mode
bft_threshold = "lease_migration"

# Maximum divergence before forcing reconciliation
max_divergence_duration_ms = 30000
"#;

/// They end when this is dropped.
pub(super) struct Processes {
    folder: PathBuf,
    /// That of the clients.
    pub(super) identity: Identity,
    /// The two ports of each node.
    ports: BTreeMap<u64, [SocketAddr; 2]>,
    /// The relay to the second port of each node, for the nodes on the other side.
    relays: BTreeMap<u64, Link>,
    children: BTreeMap<u64, Child>,
}

fn side_of(id: u64) -> Option<usize> {
    SIDES.iter().position(|it| it.contains(&id))
}

impl Processes {
    pub(super) fn start(folder: &Path) -> io::Result<Self> {
        let (nodes, client) = ((1..=ALL).collect(), Some("demo".to_owned()));
        let order =
            Order { nodes, hosts: Vec::new(), client, role: Role::Administer, group: 0, days: 1 };
        let drafts = draft(folder, &order).map_err(|it| io::Error::other(format!("{it:?}")))?;
        fs::create_dir_all(folder)?;
        drafts.iter().try_for_each(|it| crate::keys::save(&it.file, &it.content))?;
        let identity =
            Identity::load(&drafts.last().map(|it| it.file.clone()).unwrap_or_default(), None)
                .map_err(io::Error::other)?;
        // All listeners stay open until every port is chosen, so that the ports differ.
        let listeners = (0..2 * ALL)
            .map(|_| TcpListener::bind("127.0.0.1:0"))
            .collect::<io::Result<Vec<_>>>()?;
        let pair =
            |(id, it): (u64, &[TcpListener])| Ok((id, [it[0].local_addr()?, it[1].local_addr()?]));
        let ports: BTreeMap<_, _> =
            (1..).zip(listeners.chunks(2)).map(pair).collect::<io::Result<_>>()?;
        let relays = ports
            .iter()
            .map(|(id, it)| Ok((*id, Link::open(it[1])?)))
            .collect::<io::Result<_>>()?;
        drop(listeners);
        let mut it = Self {
            folder: folder.to_path_buf(),
            identity,
            ports,
            relays,
            children: BTreeMap::new(),
        };
        (1..=ALL).try_for_each(|id| fs::write(it.file_of(id), it.configuration(id)?))?;
        (1..=ALL).try_for_each(|id| it.spawn(id))?;
        Ok(it)
    }

    fn file_of(&self, id: u64) -> PathBuf {
        self.folder.join(format!("node{id}.toml"))
    }

    fn keys(&self, name: &str) -> io::Result<Keys> {
        let file = self.folder.join(name);
        file.parent().map(fs::create_dir_all).transpose()?;
        Keys::load_or_create(&file).map_err(io::Error::other)
    }

    fn configuration(&self, id: u64) -> io::Result<String> {
        let (operator, listen) = (self.keys("operator")?.public(), self.ports[&id][0]);
        let mut text = format!(
            "{SETTINGS}\n[groups]\noperator = '{operator}'\n[tls]\nidentity = 'node-{id}.group-0.pem'\n\
             [node]\nid = {id}\nlisten = '{listen}'\ndata = 'data{id}'\n"
        );
        for (other, [address, council]) in &self.ports {
            let is_across =
                side_of(id).zip(side_of(*other)).is_some_and(|(one, other)| one != other);
            let council = if is_across { self.relays[other].address } else { *council };
            let key = self.keys(&format!("data{other}/council/key"))?.public();
            let _ = write!(
                text,
                "[[member]]\nid = {other}\naddress = '{address}'\ncouncil = '{council}'\nkey = '{key}'\n"
            );
        }
        for (id, holder) in (1..).zip(HOLDERS) {
            let _ = write!(
                text,
                "[[client]]\nid = {id}\nkey = '{}'\nholder = '{holder}'\n",
                self.keys(holder)?.public()
            );
        }
        Ok(text)
    }

    fn spawn(&mut self, id: u64) -> io::Result<()> {
        let (log, mut command) = (
            File::create(self.folder.join(format!("node{id}.log")))?,
            Command::new(std::env::current_exe()?),
        );
        command
            .args(["serve", "--config"])
            .arg(self.file_of(id))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log);
        if id == LIAR {
            command.args(["--lie-after", "0"]);
        }
        self.children.insert(id, command.spawn()?);
        Ok(())
    }

    /// The client with this key file. It uses the liar's file, which names no relay.
    pub(super) fn client(&self, name: &str) -> Result<Client<Custody>, String> {
        let config = Config::load(&self.file_of(LIAR))
            .map_err(words)?
            .ok_or("the cluster tolerates no liar")?;
        Client::new(&config, Some(self.identity.clone()), self.keys(name).map_err(words)?, random())
            .map_err(words)
    }

    /// The addresses of these nodes for normal commands.
    pub(super) fn addresses(&self, ids: &[u64]) -> Vec<String> {
        ids.iter().map(|id| self.ports[id][0].to_string()).collect()
    }

    pub(super) fn split(&self, is_split: bool) {
        self.relays.values().for_each(if is_split { Link::cut } else { Link::restore });
    }

    /// Checks each correct node's proof of the lie, as a third party does: with the public keys alone.
    pub(super) fn check_evidence(&self) -> Result<(), String> {
        let keys = MemberKeys::load(&self.file_of(1)).map_err(words)?;
        for id in SIDES.as_flattened() {
            let folder = self.folder.join(format!("data{id}/council/evidence"));
            let file = fs::read_dir(&folder)
                .ok()
                .and_then(|mut it| it.next()?.ok())
                .ok_or(format!("node {id} has no evidence"))?;
            let evidence = Evidence::read(&fs::read_to_string(file.path()).map_err(words)?)
                .map_err(|it| it.0)?;
            evidence.check(&keys).map_err(|it| it.0)?;
            if keys.accused_in(&evidence) != Some(LIAR) {
                return Err(format!("node {id} accuses a correct node"));
            }
        }
        Ok(())
    }

    /// Kills a process with SIGKILL.
    pub(super) fn kill(&mut self, id: u64) {
        if let Some(mut child) = self.children.remove(&id) {
            let _ = (child.kill(), child.wait());
        }
    }

    fn correct(&self) -> impl Iterator<Item = u32> {
        self.children.iter().filter(|it| *it.0 != LIAR).map(|it| it.1.id())
    }

    /// The processor time of each correct process.
    pub(super) fn busy(&self) -> Option<Vec<Duration>> {
        self.correct().map(busy).collect()
    }

    /// The memory of the largest of them, in bytes.
    pub(super) fn memory(&self) -> Option<u64> {
        self.correct().map(memory).max()?
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        (1..=ALL).for_each(|id| self.kill(id));
        let _ = fs::remove_dir_all(&self.folder);
    }
}
