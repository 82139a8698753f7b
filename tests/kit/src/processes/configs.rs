//! The configuration files, the keys and the certificates of a group's nodes.

use super::{Group, NodeFile};
use crate::Kind;
use quorate_host::signing::Keys;
use serde_json::Value;
use std::fs;
use std::path::PathBuf;

impl Group {
    /// Writes the file of a node, which lists these members. Makes the keys and the certificate that are missing.
    pub fn write_file(&self, node: u8, members: &[u8]) {
        let kind = self.launch.kind;
        let id_key = if kind == Kind::Council { "slot" } else { "id" };
        let number = |id| {
            if kind == Kind::Council { id - self.launch.first } else { id }
        };
        let mut file = self.template.clone();
        let own = file.table("node").set(id_key, number(node));
        own.set("listen", self.address(node)).set("data", format!("data/{node}"));
        if self.launch.is_secured && kind != Kind::Council {
            file.table("tls").set("identity", self.certificate(node));
        }
        file.remove("member");
        for &id in members {
            let table = file.append("member").set(id_key, number(id));
            table.set("address", self.address(id));
            if kind.is_hybrid() {
                table.set("council", self.council_address(id));
            }
            if kind.signs() {
                table.set("key", self.public_key(id));
            }
        }
        fs::write(self.config(node), file.to_string()).expect("room for a file");
    }

    /// The name of a node's certificate, which is made if it is missing.
    pub(super) fn certificate(&self, node: u8) -> String {
        let has_many = self.launch.kind.has_many();
        let name = format!("keys/node-{node}{}.pem", if has_many { ".group-0" } else { "" });
        if !self.files.path(&name).exists() {
            self.run(&format!("keys keys --nodes {node} --group {}", u8::from(!has_many))).done();
        }
        name
    }

    fn public_key(&self, node: u8) -> String {
        let part = if self.launch.kind.is_hybrid() { "council" } else { "" };
        let folder = self.folder(node).join(part);
        fs::create_dir_all(&folder).expect("room for a folder");
        Keys::load_or_create(&folder.join("key")).expect("a key").public().to_string()
    }

    /// What the configuration file of a node says.
    pub fn file(&self, node: u8) -> NodeFile {
        NodeFile::parse(&fs::read_to_string(self.config(node)).expect("the node has a file"))
    }

    /// Changes the configuration file of a node.
    pub fn edit(&self, node: u8, change: impl FnOnce(&mut NodeFile)) {
        let mut file = self.file(node);
        change(&mut file);
        fs::write(self.config(node), file.to_string()).expect("room for a file");
    }

    /// Sets a key in the file of a node, in the first table with this name.
    pub fn set(&self, node: u8, table: &str, key: &str, value: impl Into<Value>) {
        self.edit(node, |file| {
            file.table(table).set(key, value);
        });
    }

    /// The configuration file of a node, `nodeN.toml`.
    pub fn config(&self, node: u8) -> PathBuf {
        self.files.path(&format!("node{node}.toml"))
    }
}
