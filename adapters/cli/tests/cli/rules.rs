//! The rules number during a rolling upgrade, for each kind of group.
//!
//! A node with `--keep-rules` stands for one with the older program here. `tests/upgrade.sh` runs the older program itself.

use crate::ports::free_addresses;
use crate::program::{Ran, await_some, command, quorate};
use quorate::data::Command;
use quorate::id::GroupId;
use quorate::lease::{Custody, Name, Table};
use quorate::rules::RulesNumber;
use quorate_host::config::hybrid::Config;
use quorate_host::service::data::Beside;
use quorate_host::service::either::Extended;
use quorate_host::signing::Keys;
use quorate_std::client::Client;
use quorate_tokio::CriticalHandle;
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::fs;
use std::process::{Child, Stdio};
use std::time::Duration;
use tempfile::TempDir;

const KEEP: &str = " --keep-rules";
const FORCE: &str = " --force-rules";
const NEWEST: u8 = RulesNumber::NEWEST.number();

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Kind {
    Raft,
    Hybrid,
    Council,
    Cluster,
}

impl Kind {
    /// Rules 7 change only the directory of a cluster that tolerates only crashes.
    fn newest(self) -> u8 {
        if self == Self::Cluster { 6 } else { NEWEST }
    }
}

/// Four nodes, each in its own process. Operators know the node at place `n` as `n + 1`, and in a council as `n`.
pub(crate) struct Nodes {
    kind: Kind,
    folder: TempDir,
    pub(crate) addresses: Vec<String>,
    processes: [Option<Child>; 4],
    /// The leases that were granted.
    leases: usize,
}

impl Nodes {
    /// Starts all nodes with `--keep-rules`, and waits until they have granted a lease.
    pub(crate) fn start(kind: Kind) -> Self {
        let addresses = free_addresses(8).iter().map(ToString::to_string).collect();
        let (folder, processes) = (TempDir::new().unwrap(), Default::default());
        let mut nodes = Self { kind, folder, addresses, processes, leases: 0 };
        for at in 0..4 {
            fs::write(nodes.path(&format!("{at}.toml")), nodes.configuration(at)).unwrap();
        }
        (0..4).for_each(|at| nodes.restart(at, KEEP));
        if kind == Kind::Cluster {
            let all = nodes.addresses[..4].join(",");
            quorate(&format!("group create 1 --nodes {all} --timeout 40s")).done();
        }
        nodes.acquire();
        nodes
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    fn configuration(&self, me: usize) -> String {
        let key = |file: &str| quorate(&format!("council key {}", self.path(file))).done();
        let (number, first) = if self.kind == Kind::Council { ("slot", 0) } else { ("id", 1) };
        let listen = &self.addresses[me];
        let mut text =
            format!("[node]\n{number} = {}\nlisten = \"{listen}\"\ndata = \"{me}\"\n", me + first);
        text += match self.kind {
            Kind::Hybrid => "[consensus_group]\ntolerates = \"byzantine\"\n",
            Kind::Cluster => "[groups]\n",
            Kind::Raft | Kind::Council => "",
        };
        for at in 0..4 {
            let (address, council) = (&self.addresses[at], &self.addresses[at + 4]);
            write!(text, "[[member]]\n{number} = {}\naddress = \"{address}\"\n", at + first)
                .unwrap();
            let file = match self.kind {
                Kind::Hybrid => format!("{at}/council/key"),
                Kind::Council => format!("{at}/key"),
                Kind::Raft | Kind::Cluster => continue,
            };
            writeln!(text, "key = \"{}\"", key(&file).trim()).unwrap();
            if self.kind == Kind::Hybrid {
                writeln!(text, "council = \"{council}\"").unwrap();
            }
        }
        if matches!(self.kind, Kind::Hybrid | Kind::Council) {
            write!(text, "[[client]]\nid = 7\nkey = \"{}\"\n", key("client").trim()).unwrap();
        }
        if self.kind == Kind::Hybrid {
            text += "holder = \"ann\"\n";
        }
        text
    }

    pub(crate) fn kill(&mut self, at: usize) {
        if let Some(mut process) = self.processes[at].take() {
            process.kill().and_then(|()| process.wait()).unwrap();
        }
    }

    /// The process of a node that runs, for the caller to end.
    pub(crate) fn take(&mut self, at: usize) -> Child {
        self.processes[at].take().unwrap()
    }

    pub(crate) fn restart(&mut self, at: usize, options: &str) {
        self.kill(at);
        let serve = if self.kind == Kind::Council { "council serve" } else { "serve" };
        let file = self.path(&format!("{at}.toml"));
        let log = fs::File::create(self.path(&format!("{at}.log"))).unwrap();
        let mut serve = command(&format!("{serve} --config {file}{options}"));
        self.processes[at] = Some(serve.stdout(Stdio::null()).stderr(log).spawn().unwrap());
    }

    pub(crate) fn ask(&self, what: &str) -> Ran {
        let (file, key) = (self.path("0.toml"), self.path("client"));
        quorate(&match self.kind {
            Kind::Council if what.starts_with("status") => {
                format!("council {what} --config {file} --key {key}")
            }
            Kind::Council => format!("{what} --council {file} --key {key}"),
            _ => format!("{what} --nodes {}", self.addresses[..4].join(",")),
        })
    }

    /// Acquires one more lease, and checks that the group still has all earlier ones.
    pub(crate) fn acquire(&mut self) {
        let what = format!("lease acquire n{} --holder ann --for 1h --timeout 50s", self.leases);
        self.ask(&what).done();
        self.leases += 1;
        let listed = self.ask("lease list --json --timeout 50s").done();
        assert_eq!(listed.lines().count(), self.leases, "{listed}");
    }

    /// Waits until the nodes that run say this in a field of their status.
    fn await_all(&self, field: &str, value: impl Fn(usize) -> Value) {
        await_some(field, || {
            let out = self.ask("status --json --timeout 2s").out;
            let rows: Vec<Value> =
                out.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
            let says = |at: usize| rows.get(at).is_some_and(|row| row[field] == value(at));
            (0..4).all(|at| self.processes[at].is_none() || says(at)).then_some(())
        });
    }

    /// Waits until all nodes that run name the last one as the one that holds the number back.
    fn await_held_by_the_last(&self) {
        let (noun, last) = if self.kind == Kind::Council { ("member", 3) } else { ("node", 4) };
        self.await_all("rules_held_by", |_| json!([last]));
        let line = format!("; rules 1, held back by {noun} {last} (");
        await_some(&line, || self.ask("status --timeout 2s").out.contains(&line).then_some(()));
        self.await_all("rules", |_| json!(1));
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        (0..4).for_each(|at| self.kill(at));
    }
}

/// The number rises when the last node is upgraded, and no earlier. It stays, whatever the nodes are started with afterwards.
fn upgrade(kind: Kind) -> Nodes {
    let mut nodes = Nodes::start(kind);
    for at in 0..3 {
        nodes.restart(at, "");
        nodes.acquire();
    }
    nodes.await_held_by_the_last();
    nodes.await_all("knows_rules", |at| json!(if at < 3 { kind.newest() } else { 1 }));
    nodes.restart(3, "");
    nodes.acquire();
    nodes.await_all("rules", |_| json!(kind.newest()));
    let line = format!("the group has rules {NEWEST}");
    let log = || fs::read_to_string(nodes.path("0.log")).unwrap();
    await_some(&line, || log().contains(&line).then_some(()));

    (0..4).for_each(|at| nodes.kill(at));
    (0..4).for_each(|at| nodes.restart(at, KEEP));
    nodes.acquire();
    nodes.await_all("rules", |_| json!(kind.newest()));
    nodes
}

/// A silent node holds the number back until so many others force it. It follows when it returns.
fn force(kind: Kind, forcing: usize) {
    let mut nodes = Nodes::start(kind);
    nodes.kill(3);
    for at in 0..3 {
        nodes.restart(at, if at + 1 < forcing { FORCE } else { "" });
    }
    nodes.await_held_by_the_last();
    nodes.acquire();
    nodes.await_all("rules", |_| json!(1));
    nodes.restart(2, FORCE);
    nodes.await_all("rules", |_| json!(kind.newest()));
    nodes.restart(3, KEEP);
    nodes.acquire();
    nodes.await_all("rules", |_| json!(kind.newest()));
}

#[test]
fn a_raft_group_is_upgraded() {
    upgrade(Kind::Raft);
}

#[test]
fn a_hybrid_group_is_upgraded() {
    upgrade(Kind::Hybrid);
}

#[test]
fn a_council_is_upgraded() {
    upgrade(Kind::Council);
}

#[test]
fn a_cluster_is_upgraded_and_its_new_groups_get_the_number() {
    let nodes = upgrade(Kind::Cluster);
    nodes.ask("group create 2 --timeout 40s").done();
    await_some("the number in the new group", || {
        let out = nodes.ask("status --group 2 --timeout 2s").out;
        out.ends_with(&format!("; rules {}\n", Kind::Cluster.newest())).then_some(())
    });
}

#[test]
fn one_node_forces_the_number_of_a_raft_group_or_a_cluster() {
    force(Kind::Raft, 1);
    force(Kind::Cluster, 1);
}

#[test]
fn two_of_four_members_force_the_number_where_one_may_lie() {
    force(Kind::Council, 2);
    force(Kind::Hybrid, 2);
}

#[test]
fn a_client_can_neither_raise_the_number_nor_send_a_newer_command() {
    for kind in [Kind::Raft, Kind::Hybrid, Kind::Cluster] {
        let nodes = Nodes::start(kind);
        let (group, within) = (GroupId::new(1), Duration::from_secs(40));
        let mut client =
            Client::<Beside<Table>>::new(&nodes.addresses[..4], group, within).unwrap();
        let raise = Extended::Second(Command::RaiseRules { to: RulesNumber::NEWEST });
        let refused = client.command(raise).unwrap_err().to_string();
        assert!(refused.contains("only the members raise the rules number"), "{refused}");
        let refused = client
            .command(Extended::Second(Command::SetLimit { bytes: 7_654_321 }))
            .unwrap_err()
            .to_string();
        assert!(refused.contains("needs newer rules"), "{refused}");
        nodes.await_all("rules", |_| json!(1));
    }
}

#[test]
fn with_rules_2_only_the_holder_frees_a_critical_lease_and_a_migration_names_its_token() {
    let mut nodes = Nodes::start(Kind::Hybrid);
    let (file, key) = (nodes.path("0.toml"), nodes.path("client"));
    let migrate = |token: &str, within: &str| {
        quorate(&format!(
            "lease migrate n0 --token {token} --to bob --for 1h --council {file} --key {key} --timeout {within}"
        ))
    };
    let refused = migrate("1", "3s");
    assert!(
        refused.err.contains("rules 2") || refused.err.contains("who the members are"),
        "{}",
        refused.err
    );
    (0..4).for_each(|at| nodes.restart(at, ""));
    nodes.await_all("rules", |_| json!(NEWEST));

    assert!(migrate("1", "50s").err.contains("there is no lease of n0 with token 1"));
    let listed: Value =
        serde_json::from_str(&nodes.ask("lease list --json --timeout 50s").done()).unwrap();
    assert!(migrate(&listed["token"].to_string(), "50s").done().contains("n0 belongs to bob"));

    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let (config, keys) = (
            Config::load(file.as_ref()).unwrap().unwrap(),
            Keys::load_or_create(key.as_ref()).unwrap(),
        );
        let handle =
            CriticalHandle::<Custody>::new(&config, keys, Duration::from_secs(50)).unwrap();
        let [door, ann] = ["door", "ann"].map(|it| Name::new(it).unwrap());
        let lease = handle.lease(door, ann, Duration::from_secs(3_600)).await.unwrap();
        let refused =
            nodes.ask(&format!("lease release door --token {} --timeout 50s", lease.token()));
        assert!(
            refused.err.contains("a critical command has granted door to ann"),
            "{}",
            refused.err
        );
        assert_eq!(lease.release().await, Ok(()));
    });
}
