//! The files and the processes of such a group.

use crate::ports::free_addresses;
use crate::program::{Ran, await_some, command, quorate};
use quorate_host::signing::Keys;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use tempfile::TempDir;

pub(super) const BYZANTINE: &str = "tolerates = \"byzantine\"\nelection_timeout_ms = 400";

/// The nodes are killed when the value is dropped.
pub(super) struct Nodes {
    folder: TempDir,
    /// The address of each node for normal commands, and that of its member of the council.
    pub(super) addresses: BTreeMap<u64, [SocketAddr; 2]>,
    /// `std`, `tokio`, or `both` for every other node on each.
    runtime: &'static str,
    /// The lines in `[consensus_group]`.
    settings: String,
    running: BTreeMap<u64, Child>,
}

impl Nodes {
    /// Writes the files of so many nodes, with these lines in `[consensus_group]`. The keys `ann` and `operator` are listed.
    pub(super) fn new(count: usize, settings: &str, runtime: &'static str) -> Self {
        let free = free_addresses(2 * count);
        let addresses = (11..).zip(free.chunks(2).map(|it| [it[0], it[1]])).collect();
        let (folder, settings) = (TempDir::new().unwrap(), settings.to_owned());
        let nodes = Self { folder, addresses, runtime, settings, running: BTreeMap::new() };
        nodes.ids().into_iter().for_each(|id| nodes.write_file(id, &nodes.ids()));
        nodes
    }

    /// Gives one more node its addresses, and returns its id.
    pub(super) fn add(&mut self) -> u64 {
        let (id, free) = (self.ids().last().unwrap() + 1, free_addresses(2));
        self.addresses.insert(id, [free[0], free[1]]);
        id
    }

    /// Writes the file of a node with these members, and makes the keys that are missing.
    pub(super) fn write_file(&self, id: u64, members: &[u64]) {
        let key = |file: &str| {
            fs::create_dir_all(self.path(file).parent().unwrap()).unwrap();
            Keys::load_or_create(&self.path(file)).unwrap().public()
        };
        let (operator, ann) = (key("operator"), key("ann"));
        let (listen, settings) = (self.addresses[&id][0], &self.settings);
        let mut text = format!(
            "[node]\nlisten = \"{listen}\"\ndata = \"data{id}\"\nid = {id}\n[consensus_group]\n{settings}\noperator = \"{operator}\"\n\
             [[client]]\nid = 1\nkey = \"{ann}\"\nholder = \"ann\"\n"
        );
        for id in members {
            let ([address, council], key) =
                (self.addresses[id], key(&format!("data{id}/council/key")));
            let table =
                format!("address = \"{address}\"\ncouncil = \"{council}\"\nkey = \"{key}\"");
            writeln!(text, "[[member]]\nid = {id}\n{table}").unwrap();
        }
        fs::write(self.file(id), text).unwrap();
    }

    /// Makes the nodes demand TLS. There is a client's certificate for each role, such as `keys/read.pem`.
    pub(super) fn secured(self) -> Self {
        let ids: Vec<_> = self.ids().iter().map(u64::to_string).collect();
        self.run(&format!("keys keys --nodes {}", ids.join(","))).done();
        for role in ["read", "lease", "administer"] {
            self.run(&format!("keys keys --client {role} --role {role}")).done();
        }
        for id in self.ids() {
            self.edit(id, |text| format!("{text}[tls]\nidentity = \"keys/node-{id}.pem\"\n"));
        }
        self
    }

    pub(super) fn ids(&self) -> Vec<u64> {
        self.addresses.keys().copied().collect()
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn file(&self, id: u64) -> PathBuf {
        self.path(&format!("{id}.toml"))
    }

    pub(super) fn edit(&self, id: u64, change: impl FnOnce(String) -> String) {
        fs::write(self.file(id), change(fs::read_to_string(self.file(id)).unwrap())).unwrap();
    }

    /// Runs the program in the folder of the group.
    pub(super) fn run(&self, arguments: &str) -> Ran {
        Ran::of(command(arguments).current_dir(self.folder.path()))
    }

    /// Runs a command that names all nodes.
    pub(super) fn ask(&self, arguments: &str) -> Ran {
        let all: Vec<_> = self.addresses.values().map(|it| it[0].to_string()).collect();
        self.run(&format!("{arguments} --nodes {} --timeout 40s", all.join(",")))
    }

    /// Runs a command as the client `ann` of the council.
    pub(super) fn decide(&self, arguments: &str) -> Ran {
        self.run(&format!("{arguments} --council 11.toml --key ann --timeout 40s"))
    }

    /// Starts a node with an empty log file.
    pub(super) fn start(&mut self, id: u64, options: &str) {
        let runtime = match self.runtime {
            "both" => ["std", "tokio"][id as usize % 2],
            one => one,
        };
        let line =
            format!("serve --config {} --runtime {runtime} {options}", self.file(id).display());
        let log = File::create(self.path(&format!("{id}.log"))).unwrap();
        let child = command(line.trim_end()).stdout(Stdio::null()).stderr(log).spawn().unwrap();
        assert!(self.running.insert(id, child).is_none());
    }

    pub(super) fn start_all(&mut self, options: &str) {
        self.ids().into_iter().for_each(|id| self.start(id, options));
    }

    pub(super) fn kill(&mut self, id: u64) {
        let mut child = self.running.remove(&id).unwrap();
        let _ = child.kill().and_then(|()| child.wait());
    }

    pub(super) fn log(&self, id: u64) -> String {
        fs::read_to_string(self.path(&format!("{id}.log"))).unwrap()
    }

    /// Waits until the log of a node has a line with this text, and returns it.
    pub(super) fn await_line(&self, id: u64, text: &str) -> String {
        await_some(&format!("`{text}` in the log of node {id}"), || {
            self.log(id).lines().find(|line| line.contains(text)).map(str::to_owned)
        })
    }

    /// Waits until a node has ended by itself, and returns its last line.
    pub(super) fn await_end(&mut self, id: u64) -> String {
        let child = self.running.get_mut(&id).unwrap();
        assert!(!await_some("the end of the node", || child.try_wait().unwrap()).success());
        self.running.remove(&id);
        self.log(id).lines().last().unwrap().to_owned()
    }

    /// Waits until a new group has raised its rules and listed its clients, each with an epoch, and has a leader.
    pub(super) fn await_clients(&self) {
        await_some("the epoch that lists the clients", || {
            let status = self.ask("status");
            // On a busy machine the next epoch may begin before the first look.
            let is_in = |epoch| status.out.contains(&format!("takes part in epoch {epoch}"));
            (status.code == Some(0) && (2..10).any(is_in)).then_some(())
        });
    }

    /// Waits until a node has applied an entry.
    pub(super) fn await_entries(&self, id: u64) {
        await_some("entries on the node", || {
            let ran = quorate(&format!("status --json --nodes {}", self.addresses[&id][0]));
            let row: Value = serde_json::from_str(ran.out.lines().next()?).ok()?;
            (row["applied"].as_u64()? > 0).then_some(())
        });
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for id in self.running.keys().copied().collect::<Vec<_>>() {
            self.kill(id);
            if std::thread::panicking() {
                eprintln!("{}", self.log(id));
            }
        }
    }
}
