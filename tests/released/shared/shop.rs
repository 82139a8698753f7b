//! An application and a database, as a user has written them. A test chooses their first version or their second.

use quorate::Position;
use quorate_host::service::application::{
    Application, Class, Counter, Former, Hosted, Register, Set,
};
use quorate_host::service::database::{Commit, Database, Error, Note, OnDisk};
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

pub type HostedShop = Hosted<Shop>;
pub type HostedLedger = Hosted<OnDisk<Ledger>>;

thread_local! {
    /// Both versions have the same types, so that their nodes are compiled once. The nodes of a test run on its thread.
    static VERSION: Cell<u32> = const { Cell::new(1) };
}

/// Does this work with the programs of the second version.
pub fn in_second_version<T>(work: impl FnOnce() -> T) -> T {
    VERSION.set(2);
    let result = work();
    VERSION.set(1);
    result
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Shop {
    stock: u32,
    visits: Counter,
    motto: Register<String>,
    tags: Set<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Order {
    Deliver(u32),
    Sell,
    /// Counts, and makes the word the motto and a tag.
    Visit(String),
    Untag(String),
}

impl Application for Shop {
    type Command = Order;
    type Response = u32;
    type Query = ();
    type Answer = (u32, i64, String, Vec<String>);

    const KIND: &'static str = "shop";

    fn version() -> u32 {
        VERSION.get()
    }

    fn former_state(_: u32) -> Option<Former<Self>> {
        Some(Former::new(|it: Self| it, Self::clone))
    }

    fn apply(&mut self, at: Position, order: &Order) -> u32 {
        self.apply_former(Self::version(), at, order)
    }

    fn apply_former(&mut self, version: u32, at: Position, order: &Order) -> u32 {
        match order {
            Order::Deliver(count) => self.stock += count,
            // The second version sells pairs.
            Order::Sell => self.stock -= version,
            Order::Visit(word) => {
                self.visits.add(at, 1);
                self.motto.set(at, word.clone());
                self.tags.insert(at, word.clone());
            }
            Order::Untag(word) => drop(self.tags.remove(word)),
        }
        self.stock
    }

    fn answer(&self, (): &()) -> Self::Answer {
        (
            self.stock,
            self.visits.get(),
            self.motto.get().clone(),
            self.tags.iter().cloned().collect(),
        )
    }

    fn class(order: &Order) -> Class {
        match order {
            Order::Deliver(_) => Class::Critical,
            Order::Sell => Class::Normal,
            Order::Visit(_) | Order::Untag(_) => Class::Mergeable,
        }
    }

    fn merge(&mut self, other: &Self) {
        self.visits.merge(&other.visits);
        self.motto.merge(&other.motto);
        self.tags.merge(&other.tags);
    }
}

/// A list of bytes in one file. A crash loses all commits after the last durable one, so the node must apply them again.
pub struct Ledger {
    file: PathBuf,
    list: Vec<u8>,
    notes: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Ledger {
    pub fn open(folder: &Path) -> Result<Self, Error> {
        let file = folder.join("ledger");
        let (list, notes) = match std::fs::read(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Default::default(),
            bytes => postcard::from_bytes(&bytes?)?,
        };
        Ok(Self { file, list, notes })
    }
}

impl Database for Ledger {
    type Command = u8;
    type Response = usize;
    type Query = ();
    type Answer = Vec<u8>;
    type Transaction = Vec<u8>;
    type View = Vec<u8>;

    const KIND: &'static str = "ledger";

    fn version() -> u32 {
        VERSION.get()
    }

    fn begin(&mut self) -> Result<Vec<u8>, Error> {
        self.view()
    }

    fn apply(list: &mut Vec<u8>, _: Position, byte: &u8) -> Result<usize, Error> {
        list.push(*byte);
        Ok(list.len())
    }

    fn commit(&mut self, list: Vec<u8>, commit: Commit) -> Result<(), Error> {
        self.list = list;
        self.notes.retain(|key, _| !commit.removed.contains(key));
        self.notes.extend(commit.notes);
        if commit.is_durable {
            std::fs::write(&self.file, postcard::to_stdvec(&(&self.list, &self.notes))?)?;
        }
        Ok(())
    }

    fn notes(&mut self) -> Result<Vec<Note>, Error> {
        Ok(self.notes.clone().into_iter().collect())
    }

    fn view(&mut self) -> Result<Vec<u8>, Error> {
        Ok(self.list.clone())
    }

    fn answer(list: &Vec<u8>, (): &()) -> Result<Vec<u8>, Error> {
        Ok(list.clone())
    }

    fn export(list: &Vec<u8>, to: &mut dyn Write) -> Result<(), Error> {
        Ok(to.write_all(list)?)
    }

    fn import(list: &mut Vec<u8>, from: &mut dyn Read) -> Result<(), Error> {
        list.clear();
        Ok(from.read_to_end(list).map(drop)?)
    }
}
