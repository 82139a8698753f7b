//! The content of databases, which outlasts their nodes.
//!
//! A call of a database touches a word and the number of its group, such as `commit 1;`. So a test can hold the job of that call.

use quorate::id::GroupId;
use quorate_host::disk::Disk as _;
use quorate_host::service::database::Error;
use quorate_host::storage::platform::Platform as _;
use quorate_kit::Plan;
use quorate_kit::shop::{Call, Content, Store};
use quorate_kit::simulated::{Computer, World, programs};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// An export has so many bytes beside the shop.
pub(crate) const PADDING: usize = 160 << 10;
/// A rate at which a transfer never waits.
pub(crate) const FAST: u64 = 1 << 30;

/// What a database has, and what it has after a crash.
#[derive(Clone, Default)]
pub(crate) struct Stored {
    pub(crate) now: Content,
    pub(crate) durable: Content,
    pub(crate) imports: usize,
}

/// The databases of one node.
#[derive(Default)]
struct Shelf {
    /// By their groups and folders.
    stored: BTreeMap<(u64, PathBuf), Stored>,
    /// Each database that is open has a clone, which it shares with its views.
    handles: Arc<()>,
}

// All nodes and jobs of a test run on its thread.
thread_local! {
    static SHELVES: RefCell<BTreeMap<u8, Shelf>> = RefCell::default();
}

fn with_shelf<T>(id: u8, work: impl FnOnce(&mut Shelf) -> T) -> T {
    SHELVES.with_borrow_mut(|all| work(all.entry(id).or_default()))
}

/// A world whose nodes have empty databases, and send so many bytes of them a second. No node runs yet.
pub(crate) fn with_databases(plan: Plan, rate: u64) -> World {
    SHELVES.take();
    World::new(plan).with_program(move |launch| {
        let id = launch.id;
        let computer = launch.computer.clone();
        with_shelf(id, |shelf| {
            shelf.stored.values_mut().for_each(|it| it.now = it.durable.clone())
        });
        let open = Arc::new(move |group, folder: &Path| open(id, &computer, group, folder));
        programs::store(launch, open, NonZeroU64::new(rate).unwrap())
    })
}

fn open(id: u8, computer: &Computer, group: GroupId, folder: &Path) -> Result<Store, Error> {
    let key = (group.number(), folder.to_owned());
    let disk = computer.open(folder)?;
    // A database goes with its folder.
    if disk.list()?.is_empty() {
        with_shelf(id, |shelf| shelf.stored.remove(&key));
        disk.sync(&disk.create(Store::FILE, 1)?)?;
        disk.sync_folder()?;
    }
    let content = with_shelf(id, |shelf| shelf.stored.entry(key.clone()).or_default().now.clone());
    let handle = with_shelf(id, |shelf| Arc::clone(&shelf.handles));
    let watcher = Watcher { id, key, computer: computer.clone(), _handle: handle };
    Ok(Store::new(content).padded(PADDING).hooked(Arc::new(move |call| watcher.hear(call))))
}

/// Sees the calls of one open database.
struct Watcher {
    id: u8,
    key: (u64, PathBuf),
    computer: Computer,
    _handle: Arc<()>,
}

impl Watcher {
    fn touch(&self, word: &str) {
        self.computer.state().touched += &format!("{word} {};", self.key.0);
    }

    fn hear(&self, call: Call<'_>) -> Result<(), Error> {
        match call {
            Call::Apply(_) => {}
            Call::Answer(_) => self.touch("answer"),
            Call::Export => self.touch("export"),
            Call::Commit { content, is_durable, is_import } => {
                self.touch("commit");
                if self.computer.state().fails == Some("commit") {
                    return Err("it is broken".into());
                }
                with_shelf(self.id, |shelf| {
                    let stored = shelf.stored.entry(self.key.clone()).or_default();
                    stored.now = content.clone();
                    stored.imports += usize::from(is_import);
                    if is_durable {
                        stored.durable = content.clone();
                    }
                });
            }
        }
        Ok(())
    }
}

/// The databases of a node whose folders exist, each with the number of its group.
pub(crate) fn stored(world: &World, id: u8) -> Vec<(u64, Stored)> {
    with_shelf(id, |shelf| {
        let kept = shelf.stored.iter().filter(|it| world[id].computer.has(&it.0.1).unwrap());
        kept.map(|(key, it)| (key.0, it.clone())).collect()
    })
}

pub(crate) fn open_databases(id: u8) -> usize {
    with_shelf(id, |shelf| Arc::strong_count(&shelf.handles) - 1)
}
