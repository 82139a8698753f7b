//! Unpacks what `tools/folders.py` has stored, and gives answers the form that they have in `content.json`.

use quorate::lease::{Change, Event};
use quorate::time::{Instant, Now, Wall};
use quorate_host::data;
use quorate_host::extended::Extended;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// A copy of what was stored for one kind of node.
pub struct Stored {
    home: tempfile::TempDir,
    pub content: Value,
}

impl Stored {
    pub fn unpack(release: &str, kind: &str) -> Self {
        let from = Path::new(env!("CARGO_MANIFEST_DIR")).join(release).join("folders").join(kind);
        let home = tempfile::tempdir().unwrap();
        for line in fs::read_to_string(from.join("files.txt")).unwrap().lines() {
            let (length, name) = line.split_once(' ').unwrap();
            let to = home.path().join(name);
            if length == "folder" {
                fs::create_dir(to).unwrap();
                continue;
            }
            // Only its owner may read a key. Files are stored without their last zeros, and not at all if nothing is left.
            let mut file =
                File::options().write(true).create_new(true).mode(0o600).open(to).unwrap();
            if from.join(name).exists() {
                file.write_all(&fs::read(from.join(name)).unwrap()).unwrap();
            }
            file.set_len(length.parse().unwrap()).unwrap();
        }
        let content = serde_json::from_slice(&fs::read(from.join("content.json")).unwrap());
        Self { home, content: content.unwrap() }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn file(&self, node: u8) -> PathBuf {
        self.path(&format!("{node}.toml"))
    }

    /// So many microseconds after the folder was stored.
    pub fn after(&self, micros: u64) -> Now {
        let wall = self.content["wall_ms"].as_u64().unwrap() * 1_000 + micros;
        Now::both(Instant::from_micros(micros), Wall::from_micros(wall))
    }
}

pub fn event_of(it: &Event) -> Value {
    let event = match it.change {
        Change::Granted => "granted",
        Change::Renewed => "renewed",
        Change::Released => "released",
        Change::Expired => "expired",
    };
    let (index, scope, holder, token) = (it.index, it.scope, it.holder, it.token);
    json!({ "index": index, "event": event, "scope": scope, "holder": holder, "token": token })
}

/// All data of the state that gives these answers.
pub fn data_by<Q, A>(
    mut answer: impl FnMut(Extended<Q, data::Query>) -> Extended<A, data::Answer>,
) -> Value {
    let mut ask = |query| match answer(Extended::Second(query)) {
        Extended::Second(answer) => answer,
        Extended::First(_) => panic!("an answer about leases"),
    };
    let data::Answer::Names(names) = ask(data::Query::List { prefix: String::new() }) else {
        panic!("no list of names");
    };
    let mut entry = |name| match ask(data::Query::One { name }) {
        data::Answer::Entry(entry) => json!(entry),
        other => panic!("{other:?}"),
    };
    names.into_iter().map(|name| (name.as_str().to_owned(), entry(name))).collect()
}
