//! The configuration files, keys and certificates of the nodes. They have the names and tables that `quorate init` writes.

use super::Nodes;
use crate::arguments::{Kind, Runtime};
use crate::demo::words;
use crate::keys::{Order, draft, save};
use quorate_host::signing::{Keys, PublicKey};
use quorate_host::tls::{Identity, Role};
use std::fs;
use std::path::PathBuf;

/// The name of the key that creates the groups of a hybrid cluster.
pub(in crate::demo) const OPERATOR: &str = "operator";

/// Which nodes to run.
pub(in crate::demo) struct Plan {
    pub(in crate::demo) kind: Kind,
    pub(in crate::demo) count: usize,
    /// How many nodes found the group. The others join it when they are started.
    pub(in crate::demo) founders: usize,
    pub(in crate::demo) runtime: Runtime,
    /// The lines of `[consensus_group]`, or with PBFT alone those of `[group]`.
    pub(in crate::demo) settings: String,
    /// The clients that sign their requests, with the ids from 1 on.
    pub(in crate::demo) signers: Vec<Signer>,
    /// Whether the nodes demand TLS. The certificates are those of a cluster.
    pub(in crate::demo) has_tls: bool,
    /// The node that lies, and its `--lie-after`.
    pub(in crate::demo) liar: Option<(usize, u32)>,
}

/// A client that signs its requests.
pub(in crate::demo) struct Signer {
    /// The name of its key. Several clients may have the same.
    pub(in crate::demo) key: String,
    /// Whether it speaks for the holder of that name.
    pub(in crate::demo) is_holder: bool,
}

impl Signer {
    /// The client with the key of this number, which speaks for no holder.
    pub(in crate::demo) fn numbered(number: usize) -> Self {
        Self { key: format!("client{number}"), is_holder: false }
    }

    pub(in crate::demo) fn holder(name: &str) -> Self {
        Self { key: name.to_owned(), is_holder: true }
    }
}

impl Plan {
    /// So many correct founders on threads, with the default settings.
    pub(in crate::demo) const fn new(kind: Kind, count: usize) -> Self {
        Self {
            kind,
            count,
            founders: count,
            runtime: Runtime::Std,
            settings: String::new(),
            signers: Vec::new(),
            has_tls: false,
            liar: None,
        }
    }

    /// A Raft group in which all these nodes vote.
    pub(in crate::demo) fn raft(count: usize, runtime: Runtime) -> Self {
        let settings = format!("replication_factor = {count}\npreset = \"lan\"\n");
        Self { runtime, settings, ..Self::new(Kind::Raft, count) }
    }
}

impl Nodes {
    pub(in crate::demo) fn file_of(&self, node: usize) -> PathBuf {
        self.folder.join(format!("node{}.toml", node + 1))
    }

    /// The configuration file for clients. It names no relay.
    pub(in crate::demo) fn client_file(&self) -> PathBuf {
        self.folder.join("client.toml")
    }

    pub(in crate::demo) fn key_file(&self, name: &str) -> PathBuf {
        self.folder.join(format!("keys/{name}.key"))
    }

    pub(in crate::demo) fn data_of(&self, node: usize) -> PathBuf {
        self.folder.join(format!("data/{}", node + 1))
    }

    /// Returns the certificate of the clients.
    pub(super) fn write_files(&self) -> Result<Option<Identity>, String> {
        fs::create_dir_all(self.folder.join("keys")).map_err(words)?;
        let shared = self.shared_tables()?;
        for node in 0..self.count() {
            let members = self.members(node, &|to| self.network.between(node, to).to_string())?;
            fs::write(self.file_of(node), self.own_tables(node) + &shared + &members)
                .map_err(words)?;
        }
        let members = self.members(0, &|to| self.network.address(to).to_string())?;
        fs::write(self.client_file(), self.own_tables(0) + &shared + &members).map_err(words)?;
        self.plan.has_tls.then(|| self.write_certificates()).transpose()
    }

    fn write_certificates(&self) -> Result<Identity, String> {
        let (nodes, client) = ((1..=self.count() as u64).collect(), Some("demo".to_owned()));
        let order =
            Order { nodes, hosts: Vec::new(), client, role: Role::Administer, group: 0, days: 1 };
        let drafts = draft(&self.folder.join("keys"), &order).map_err(words)?;
        drafts.iter().try_for_each(|it| save(&it.file, &it.content)).map_err(words)?;
        let client = drafts.last().ok_or("the client has no certificate")?;
        Identity::load(&client.file, None).map_err(words)
    }

    fn own_tables(&self, node: usize) -> String {
        let (kind, id, listen) = (self.plan.kind, node + 1, self.address(node));
        let name = match kind {
            Kind::Byzantine => format!("slot = {node}"),
            _ => format!("id = {id}"),
        };
        let mut text = format!("[node]\n{name}\nlisten = \"{listen}\"\ndata = \"data/{id}\"\n");
        let advertised = self.network.advertised(node).to_string();
        if matches!(kind, Kind::Raft | Kind::Cluster) && advertised != listen {
            text += &format!("advertise = \"{advertised}\"\n");
        }
        if self.plan.has_tls {
            text += &format!("\n[tls]\nidentity = \"keys/node-{id}.group-0.pem\"\n");
        }
        text
    }

    fn shared_tables(&self) -> Result<String, String> {
        let mut text = match self.plan.kind {
            Kind::Raft => "\n[consensus_group]\n".to_owned(),
            Kind::Byzantine => "\n[group]\n".to_owned(),
            Kind::Hybrid => "\n[consensus_group]\ntolerates = \"byzantine\"\n".to_owned(),
            Kind::Cluster => "\n[groups]\n\n[consensus_group]\n".to_owned(),
            Kind::HybridCluster => {
                let operator = public_key(self.key_file(OPERATOR))?;
                format!("\n[groups]\noperator = \"{operator}\"\n\n[consensus_group]\n")
            }
        };
        text += &self.plan.settings;
        for (id, Signer { key: name, is_holder }) in (1..).zip(&self.plan.signers) {
            let key = public_key(self.key_file(name))?;
            text += &format!("\n[[client]]\nid = {id}\nkey = \"{key}\"\n");
            if *is_holder {
                text += &format!("holder = \"{name}\"\n");
            }
        }
        Ok(text)
    }

    /// The members in the file of a node. `reach` says where that node connects to each.
    fn members(&self, node: usize, reach: &dyn Fn(usize) -> String) -> Result<String, String> {
        let Plan { kind, count, founders, .. } = self.plan;
        let listed = match kind {
            _ if node < founders => founders,
            Kind::Cluster => 0,
            _ => count,
        };
        let table = |member: usize| {
            let (id, reached, data) = (member + 1, reach(member), self.data_of(member));
            let lines = match kind {
                Kind::Raft | Kind::Cluster => format!("id = {id}\naddress = \"{reached}\""),
                Kind::Byzantine => {
                    let key = public_key(data.join("key"))?;
                    format!("slot = {member}\naddress = \"{reached}\"\nkey = \"{key}\"")
                }
                Kind::Hybrid | Kind::HybridCluster => {
                    let (address, key) =
                        (self.address(member), public_key(data.join("council/key"))?);
                    format!(
                        "id = {id}\naddress = \"{address}\"\ncouncil = \"{reached}\"\nkey = \"{key}\""
                    )
                }
            };
            Ok(format!("\n[[member]]\n{lines}\n"))
        };
        (0..listed).map(table).collect()
    }
}

/// Creates the key file if it is missing.
fn public_key(file: PathBuf) -> Result<PublicKey, String> {
    file.parent().map(fs::create_dir_all).transpose().map_err(words)?;
    Keys::load_or_create(&file).map(|keys| keys.public()).map_err(words)
}
