//! The files of a release whose folders whole nodes go on with.

use super::stored::Stored;
use super::world::{Open, World};
use serde_json::Value;
use std::path::{Path, PathBuf};

pub struct Release {
    /// The commit, and the name of its folder.
    pub name: &'static str,
    /// The highest rules number that its program knows.
    pub rules: u8,
}

impl Release {
    pub fn path(&self, file: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join(self.name).join(file)
    }

    pub fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.path(file)).unwrap()
    }

    /// A copy of stored folders, and a world for them a second later in which no node runs yet.
    pub fn unpack(&self, name: &str, open: Open) -> (Stored, World) {
        let stored = Stored::unpack(self.name, name);
        let world = World::new(stored.path(""), stored.after(1_000_000), open);
        (stored, world)
    }

    /// The rules number of a stored group. Some groups of a cluster stay below the highest.
    pub fn rules_of(&self, content: &Value) -> u8 {
        content["rules"].as_u64().map_or(self.rules, |it| it.try_into().unwrap())
    }
}
