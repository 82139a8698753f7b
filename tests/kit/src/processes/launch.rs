//! How the nodes of a plan become processes.

use super::{Folder, Group, NodeFile, Program};
use crate::{Kind, Plan, Runtime, await_some};
use serde_json::Value;
use std::sync::Arc;

type Edit = Arc<dyn Fn(&mut NodeFile) + Send + Sync>;

/// A group that has no files yet. By default its nodes run on threads, and without TLS. The choices also hold for nodes that join.
#[derive(Clone)]
#[must_use]
pub struct Launch {
    pub(super) program: Program,
    pub(super) kind: Kind,
    founders: u8,
    /// For the nodes with even numbers, and for those with odd ones.
    pub(super) runtimes: [Runtime; 2],
    pub(super) is_secured: bool,
    pub(super) is_recorded: bool,
    pub(super) first: u8,
    /// How many files each of the first nodes may open.
    pub(super) files: Vec<usize>,
    edits: Vec<Edit>,
}

impl Launch {
    /// # Panics
    /// If the plan has settings, because a `GroupSetup` cannot be written to a file.
    #[track_caller]
    pub fn new(program: Program, plan: impl Into<Plan>) -> Self {
        let plan = plan.into();
        assert!(!plan.has_settings(), "a process reads a file; give its settings to `Launch::set`");
        Self {
            program,
            kind: plan.kind,
            founders: plan.founders,
            runtimes: [Runtime::Threads; 2],
            is_secured: false,
            is_recorded: false,
            first: 1,
            files: Vec::new(),
            edits: Vec::new(),
        }
    }

    pub const fn on(mut self, runtime: Runtime) -> Self {
        self.runtimes = [runtime; 2];
        self
    }

    /// Runs the nodes with even numbers on threads, and the others on tokio.
    pub const fn on_both(mut self) -> Self {
        self.runtimes = [Runtime::Threads, Runtime::Tokio];
        self
    }

    /// Makes the nodes demand TLS. Their certificates are in `keys`, beside `admin.pem` for a client that may do everything.
    pub const fn secured(mut self) -> Self {
        self.is_secured = true;
        self
    }

    /// Makes each node write a [recording](Group::recording).
    pub const fn recorded(mut self) -> Self {
        self.is_recorded = true;
        self
    }

    /// Gives the first node this number in the place of 1.
    pub const fn numbered_from(mut self, first: u8) -> Self {
        self.first = first;
        self
    }

    /// Limits how many files each node may open, in the order of the nodes.
    pub fn with_files(mut self, limits: &[usize]) -> Self {
        self.files = limits.to_vec();
        self
    }

    /// Sets a key of `[consensus_group]` for all nodes.
    pub fn set(self, key: &'static str, value: impl Into<Value>) -> Self {
        let value = value.into();
        self.edit(move |file| {
            file.settings().set(key, value.clone());
        })
    }

    /// Changes the tables that the files of all nodes share.
    pub fn edit(mut self, change: impl Fn(&mut NodeFile) + Send + Sync + 'static) -> Self {
        self.edits.push(Arc::new(change));
        self
    }

    /// Writes the files of the founders, and starts no node.
    pub fn write(&self) -> Group {
        let files = Folder::new(self.program);
        let template = self.init(&files);
        let mut group = Group::new(self.clone(), files, template);
        let founders: Vec<_> = (0..self.founders).map(|_| group.add()).collect();
        founders.iter().for_each(|node| group.write_file(*node, &founders));
        group
    }

    /// Starts the founders, and waits for a leader. A cluster gets the group 1.
    #[track_caller]
    pub fn start(&self) -> Group {
        self.start_with("")
    }

    /// The same, with further options of `serve` for this start.
    #[track_caller]
    pub fn start_with(&self, options: &str) -> Group {
        // Another process can take a port before its node listens. Then the group starts on other ports.
        let group = await_some("a group with free ports", || {
            let mut group = self.write();
            group.start_all_with(options);
            group.ids().into_iter().all(|node| has_its_ports(&mut group, node)).then_some(group)
        });
        let created = match self.kind {
            Kind::Cluster => Some(group.ask("group create 1")),
            Kind::HybridCluster => Some(group.operate("group create 1")),
            Kind::Raft | Kind::Council | Kind::Hybrid => None,
        };
        assert!(created.as_ref().is_none_or(|it| it.code == Some(0)), "{created:?}");
        group.leader();
        group
    }

    /// Lets `quorate init` make the keys and the certificates. Returns its first file, with the settings of this group.
    fn init(&self, files: &Folder) -> NodeFile {
        let kind = match self.kind {
            Kind::Raft => "",
            Kind::Council => "--pbft",
            Kind::Hybrid => "--tolerates byzantine",
            Kind::Cluster => "--cluster",
            Kind::HybridCluster => "--cluster --tolerates byzantine",
        };
        let tls = if self.is_secured { "" } else { "--no-tls" };
        files.run(&format!("init --nodes {} {kind} {tls}", self.founders)).done();
        let mut file = NodeFile::parse(&files.read("node1.toml"));
        if self.kind != Kind::Council {
            // The group of a plan has neither key.
            file.settings().unset("replication_factor").unset("bft_threshold");
        }
        self.edits.iter().for_each(|edit| edit(&mut file));
        file
    }
}

/// Waits until a node listens, or has found a port taken.
fn has_its_ports(group: &mut Group, node: u8) -> bool {
    await_some("a node that listens", || {
        let has_ended = !group.runs(node);
        let log = group.log(node);
        assert!(!has_ended || log.contains("in use"), "node {node} has ended:\n{log}");
        (has_ended || log.contains(" listens on ")).then_some(!has_ended)
    })
}
