//! Five nodes of one kind, with TLS and default settings.

use crate::Failed;
use crate::ours::GROUP;
use crate::processes::{Processes, free_ports};
use quorate::id::{ClientId, GroupId};
use quorate_host::signing::{Keys, PublicKey};
use quorate_host::tls::Identity;
use quorate_host::wire::diagnostics::FIGURES;
use quorate_std::ask::Asker;
use quorate_tokio::ServerConfig;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

pub(super) const COUNT: usize = 5;
const DISTANT: &str = "192.0.2.2";
const BRAKE: &str = "brake";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Raft,
    Hybrid,
    Council,
    Cluster,
    HybridCluster,
}

/// Which nodes to run.
#[derive(Clone, Copy)]
pub(super) struct Plan {
    pub(super) kind: Kind,
    /// The election timeout of one of the presets, in milliseconds.
    pub(super) timeout: u32,
    /// How many clients sign. Those of a hybrid cluster have a key each, and the others share the first.
    pub(super) signers: usize,
    /// The file of a council has no `[tls]`, and the benchmark speaks no HTTPS. The nodes that are compared with these have none either.
    pub(super) has_tls: bool,
    /// Whether all reach each other at the address that `tests/distant.py` delays.
    pub(super) is_distant: bool,
    /// How many nodes run. Each has a replica of each group.
    pub(super) count: usize,
}

pub(super) struct Nodes {
    pub(super) processes: Processes,
    folder: TempDir,
    pub(super) plan: Plan,
    pub(super) addresses: Vec<String>,
    /// Where the first node answers HTTP.
    pub(super) http: String,
}

impl Nodes {
    /// A cluster gets the groups 1 and 2.
    pub(super) fn start(program: &str, home: &Path, plan: Plan) -> Result<Self, Failed> {
        Self::start_in(tempfile::tempdir_in(home)?, program, plan, None)
    }

    /// The same with a [`brake`](Self::brake).
    pub(super) fn start_with_brake(program: &str, home: &Path, plan: Plan) -> Result<Self, Failed> {
        let folder = tempfile::tempdir_in(home)?;
        let library = folder.path().join("brake.so");
        fs::write(folder.path().join("brake.c"), include_str!("brake.c"))?;
        let built = Command::new("cc")
            .args(["-O2", "-shared", "-fPIC", "brake.c", "-o", "brake.so"])
            .arg(format!("-DBRAKE={:?}", folder.path().join(BRAKE)))
            .current_dir(&folder)
            .status();
        built.ok().filter(|it| it.success()).ok_or("a slow fsync needs Linux and gcc")?;
        Self::start_in(folder, program, plan, Some(&library))
    }

    /// Says whether each fsync takes 20 ms more.
    pub(super) fn brake(&self, is_on: bool) -> Result<(), Failed> {
        let file = self.file(BRAKE);
        if is_on {
            fs::write(file, "")?;
        } else if file.exists() {
            fs::remove_file(file)?;
        }
        Ok(())
    }

    fn start_in(
        folder: TempDir,
        program: &str,
        plan: Plan,
        preloaded: Option<&Path>,
    ) -> Result<Self, Failed> {
        let host = if plan.is_distant { DISTANT } else { "127.0.0.1" };
        let mut addresses =
            free_ports::<{ 2 * COUNT + 1 }>()?.map(|it| format!("{host}:{it}")).to_vec();
        let http = addresses.remove(2 * COUNT).replace(DISTANT, "127.0.0.1");
        let councils = addresses.split_off(COUNT);
        addresses.truncate(plan.count);
        let mut it = Self { processes: Processes::default(), folder, plan, addresses, http };
        let is_cluster = matches!(plan.kind, Kind::Cluster | Kind::HybridCluster);
        let (group, suffix) = if is_cluster { (0, ".group-0") } else { (1, "") };
        it.run(
            program,
            &format!(
                "keys keys --nodes 1,2,3,4,5 --client admin --role administer --group {group}"
            ),
        )?;
        let shared = it.shared_tables(&councils)?;
        for (id, address) in (1..).zip(it.addresses.clone()) {
            let listen = address.replace(DISTANT, "0.0.0.0");
            let (name, config) = (it.name(id), it.file(&format!("node{id}.toml")));
            let own = format!("[node]\n{name}\nlisten = '{listen}'\ndata = 'data{id}'\n");
            let own = if plan.kind == Kind::Council {
                own
            } else {
                format!("{own}advertise = '{address}'\n")
            };
            let own = match plan.kind {
                Kind::Hybrid | Kind::HybridCluster if plan.is_distant => format!(
                    "{own}council_listen = '{}'\n",
                    councils[id - 1].replace(DISTANT, "0.0.0.0")
                ),
                _ => own,
            };
            let tls = format!("[tls]\nidentity = 'keys/node-{id}{suffix}.pem'\n");
            fs::write(&config, own + if plan.has_tls { &tls } else { "" } + &shared)?;
            let (mut node, log) =
                (Command::new(program), File::create(it.file(&format!("node{id}.log")))?);
            node.envs(preloaded.map(|it| ("LD_PRELOAD", it)));
            node.args((plan.kind == Kind::Council).then_some("council"));
            node.args(["serve", "--config"]).arg(config).stderr(log);
            it.processes.spawn(node.args(["--http", &it.http].iter().filter(|_| id == 1)))?;
        }
        if is_cluster {
            it.create(program, 2)?;
        }
        Ok(it)
    }

    /// Creates the groups up to this one.
    pub(super) fn create(&self, program: &str, last: usize) -> Result<(), Failed> {
        let whom = match self.plan.kind {
            Kind::Cluster => format!("--nodes {}", self.addresses.join(",")),
            _ => "--config node1.toml --key keys/operator.key".to_owned(),
        };
        self.run(
            program,
            &format!("group create 1-{last} --timeout 5m --identity keys/admin.pem {whom}"),
        )
    }

    /// The resident memory of a node, in KiB.
    pub(super) fn memory(&self) -> f64 {
        let texts =
            self.processes.ids().flat_map(|it| fs::read_to_string(format!("/proc/{it}/status")));
        let of = |it: String| {
            it.split_once("RssAnon:")?.1.split_whitespace().next()?.parse::<f64>().ok()
        };
        texts.filter_map(of).sum::<f64>() / self.plan.count as f64
    }

    fn run(&self, program: &str, words: &str) -> Result<(), Failed> {
        let done = Command::new(fs::canonicalize(program)?)
            .args(words.split(' '))
            .current_dir(&self.folder)
            .output()?;
        let why = || format!("quorate {words}: {}", String::from_utf8_lossy(&done.stderr)).into();
        done.status.success().then_some(()).ok_or_else(why)
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn identity(&self) -> Result<Option<Identity>, Failed> {
        Ok(self
            .plan
            .has_tls
            .then(|| Identity::load(&self.file("keys/admin.pem"), None))
            .transpose()?)
    }

    /// Creates the file if it is missing.
    fn keys(&self, name: &str) -> Result<Keys, Failed> {
        let file = self.file(name);
        file.parent().map(fs::create_dir_all).transpose()?;
        Ok(Keys::load_or_create(&file)?)
    }

    pub(super) fn client_keys(&self, id: usize) -> Result<Keys, Failed> {
        self.keys(&format!(
            "keys/{}.key",
            if self.plan.kind == Kind::HybridCluster { id } else { 1 }
        ))
    }

    fn name(&self, id: usize) -> String {
        if self.plan.kind == Kind::Council {
            format!("slot = {}", id - 1)
        } else {
            format!("id = {id}")
        }
    }

    fn shared_tables(&self, councils: &[String]) -> Result<String, Failed> {
        let key = |name: &str| -> Result<PublicKey, Failed> { Ok(self.keys(name)?.public()) };
        let Plan { kind, timeout, signers, count, .. } = self.plan;
        let preset = if timeout == super::WAN { "wan" } else { "lan" };
        let raft =
            format!("[consensus_group]\nreplication_factor = {count}\npreset = '{preset}'\n");
        let hybrid = format!("{raft}tolerates = 'byzantine'\n");
        let mut text = match kind {
            Kind::Raft if self.plan.is_distant => raft + "read_lease_drift_ppm = 1000\n",
            Kind::Raft => raft,
            Kind::Hybrid => hybrid,
            Kind::Council if self.plan.is_distant => {
                "[group]\nrequest_timeout_ms = 3000\n".to_owned()
            }
            Kind::Council => "[group]\n".to_owned(),
            Kind::Cluster => format!("[groups]\n{raft}"),
            Kind::HybridCluster => {
                format!("[groups]\noperator = '{}'\n{hybrid}", key("keys/operator.key")?)
            }
        };
        for id in 1..=signers {
            text += &format!("[[client]]\nid = {id}\nkey = '{}'\n", self.client_keys(id)?.public());
        }
        for (id, (address, council)) in (1..).zip(self.addresses.iter().zip(councils)) {
            text += &format!("[[member]]\n{}\naddress = '{address}'\n", self.name(id));
            text += &match kind {
                Kind::Raft | Kind::Cluster => String::new(),
                Kind::Council => format!("key = '{}'\n", key(&format!("data{id}/key"))?),
                _ => format!(
                    "council = '{council}'\nkey = '{}'\n",
                    key(&format!("data{id}/council/key"))?
                ),
            };
        }
        Ok(text)
    }

    pub(super) fn config(&self) -> Result<ServerConfig, Failed> {
        Ok(ServerConfig::load(&self.file("node1.toml"))?)
    }

    /// For each name, the sum of the figures that begin with it, of all members of the first group. `None` if they have no such figure.
    pub(super) fn counts<const N: usize>(
        &self,
        names: [&str; N],
    ) -> Result<[Option<u64>; N], Failed> {
        self.counts_in(GROUP, names)
    }

    /// The same for any group. The directory has the figures of whole nodes.
    pub(super) fn counts_in<const N: usize>(
        &self,
        group: GroupId,
        names: [&str; N],
    ) -> Result<[Option<u64>; N], Failed> {
        let (mut texts, within) = (Vec::new(), Duration::from_secs(30));
        if let ServerConfig::Council(config, _) = self.config()? {
            for (_, it) in quorate_std::council::status::ask(
                &config,
                None,
                self.client_keys(1)?,
                ClientId::new(1),
                within,
            )? {
                texts.push(it?.to_string());
            }
        } else {
            let asker = Asker::new(self.identity()?);
            for address in &self.addresses {
                texts.extend(asker.answer(address, group, within, FIGURES)?);
            }
        }
        Ok(names.map(|name| {
            let lines = texts.iter().flat_map(|it| it.lines()).filter(|it| it.starts_with(name));
            lines
                .filter_map(|it| it.split_once(' ')?.1.parse::<u64>().ok())
                .reduce(|sum, it| sum + it)
        }))
    }
}
