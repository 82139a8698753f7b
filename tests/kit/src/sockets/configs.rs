//! The addresses, folders, keys and configurations of the nodes.

use super::Nodes;
use crate::{Kind, free_addresses, keys};
use quorate::id::{ClientId, GroupId};
use quorate_host::config::{Config, GroupSetup, NodeSetup, ServerConfig, cluster, council, hybrid};
use quorate_host::signing::Keys;
use quorate_host::tls::{Identity, Role};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// The client that [`with_clerk`] adds to a group.
pub const CLERK: ClientId = ClientId::new(7);

/// The keys of [`CLERK`].
pub fn clerk() -> Keys {
    keys(100)
}

/// The keys that may change the members of a hybrid group.
pub fn operator() -> Keys {
    keys(0)
}

/// Adds a client that may sign. Pass this to [`Plan::with`](crate::Plan::with).
pub fn with_clerk(group: GroupSetup) -> GroupSetup {
    group.client(CLERK.number(), clerk().public())
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Port {
    First(u8),
    Council(u8),
}

impl Nodes {
    /// Every number has an address, also that of a node which never runs.
    pub fn address(&self, id: u8) -> String {
        self.reserve(Port::First(id))
    }

    /// Where a hybrid node takes signed messages.
    pub fn council_address(&self, id: u8) -> String {
        self.reserve(Port::Council(id))
    }

    fn reserve(&self, port: Port) -> String {
        let mut ports = self.ports.lock().unwrap();
        ports.entry(port).or_insert_with(|| free_addresses(1)[0].to_string()).clone()
    }

    /// The addresses of the founders.
    pub fn addresses(&self) -> Vec<String> {
        (1..=self.plan.founders).map(|id| self.address(id)).collect()
    }

    /// The data folder of a node.
    pub fn folder(&self, id: u8) -> PathBuf {
        self.path(&id.to_string())
    }

    /// A place beside the data folders, such as for a backup.
    pub fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// The number of the group. Of many groups it is the first.
    pub fn group(&self) -> GroupId {
        match self.config(1) {
            ServerConfig::Raft(config, _) => GroupId::new(config.group.id),
            ServerConfig::Hybrid(config, _) => config.council.group,
            ServerConfig::Council(config, _) => config.group,
            _ => GroupId::new(1),
        }
    }

    /// The certificate of a client, if the group has TLS.
    pub fn identity(&self, role: Role) -> Option<Identity> {
        self.authority.as_ref().map(|authority| authority.client(role).unwrap())
    }

    /// The group of the founders.
    pub fn setup(&self) -> GroupSetup {
        self.plan.group(&|id| self.address(id), &|id| self.council_address(id))
    }

    /// A node of this `group`, with its folder, its keys and its certificate.
    pub fn node(&self, group: &GroupSetup, id: u8) -> NodeSetup {
        let node = self.plan.node(group, id, self.folder(id));
        let Some(authority) = &self.authority else {
            return node;
        };
        let number = id - u8::from(self.plan.kind == Kind::Council);
        node.identity(authority.node(number.into()).unwrap())
    }

    /// A node that is no founder lists the founders and itself if it is hybrid, and else no member.
    pub fn config(&self, id: u8) -> ServerConfig {
        let address = self.address(id);
        let node = if id <= self.plan.founders {
            self.node(&self.setup(), id)
        } else if self.plan.kind.is_hybrid() {
            let council = self.council_address(id);
            let group = self.setup().signing_member(id.into(), address, council, keys(id).public());
            self.node(&group, id)
        } else {
            let without_members = self.plan.clone().founders(0);
            let group = without_members.group(&|id| self.address(id), &|id| self.address(id));
            self.node(&group, id).listen(address)
        };
        node.build().unwrap()
    }

    #[track_caller]
    pub fn raft_config(&self, id: u8) -> Config {
        let ServerConfig::Raft(config, _) = self.config(id) else { panic!("it is another kind") };
        config
    }

    #[track_caller]
    pub fn cluster_config(&self, id: u8) -> cluster::Config {
        let ServerConfig::Cluster(config) = self.config(id) else { panic!("it is another kind") };
        config
    }

    /// This configuration has no keys, so the method also writes the key file that a node then reads.
    #[track_caller]
    pub fn hybrid_config(&self, id: u8) -> hybrid::Config {
        let ServerConfig::Hybrid(config, _) = self.config(id) else { panic!("it is another kind") };
        write_key(&config.council.data, id);
        *config
    }

    /// As [`hybrid_config`](Self::hybrid_config).
    #[track_caller]
    pub fn council_config(&self, id: u8) -> council::Config {
        let ServerConfig::Council(config, _) = self.config(id) else {
            panic!("it is another kind")
        };
        write_key(&config.data, id);
        config
    }
}

/// The file has the seed of [`keys`].
fn write_key(folder: &Path, id: u8) {
    let file = folder.join("key");
    if !file.exists() {
        fs::create_dir_all(folder).unwrap();
        fs::write(&file, [id; 32]).unwrap();
        fs::set_permissions(&file, Permissions::from_mode(0o600)).unwrap();
    }
}
