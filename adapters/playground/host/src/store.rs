//! The data folder of a member, as `quorate_host::storage::store` opens and writes it, without the address book.

use crate::config::Config;
use crate::disk::Disk;
use crate::disk::folder::{Folder, Membership};
use crate::disk::log::{self, Log, Options};
use crate::disk::snapshot::{Key, Snapshots};
use quorate::id::{EntryId, Index, Members, Term};
use quorate::limits::Limits;
use quorate::raft::{Receipt, Snapshot};
use serde::de::DeserializeOwned;
use std::fmt::{self, Display};

pub enum Task {
    Write { receipt: Receipt, record: Vec<u8>, rebase: bool },
    Snapshot { snapshot: Snapshot, bytes: Vec<u8> },
}

pub enum Done {
    Persisted(Receipt),
    Stored(Snapshot),
}

pub struct Disks<D: Disk> {
    pub folder: Folder<D>,
    pub log: D,
    pub snapshots: D,
    pub options: Options,
    pub limits: Limits,
    pub seed: u64,
}

pub struct Contents<W> {
    pub boot: u64,
    pub snapshot: Option<(Snapshot, Vec<u8>)>,
    pub writes: Vec<W>,
}

pub struct Store<D: Disk> {
    log: Log<D>,
    snapshots: Snapshots<D>,
    _folder: Folder<D>,
}

impl<D: Disk> fmt::Debug for Store<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Store(boot {})", self.log.boots())
    }
}

fn words(error: impl Display) -> String {
    error.to_string()
}

/// A founder's membership is written at its first start.
fn join<D: Disk>(config: &Config, folder: &mut Folder<D>) -> Result<Membership, String> {
    let mut ids: Vec<u64> = config.members.iter().map(|member| member.id).collect();
    ids.sort_unstable();
    let place = ids.iter().position(|id| *id == config.node.id);
    if let (None, Some(place)) = (folder.membership(), place) {
        let membership = Membership {
            slot: u8::try_from(place).unwrap_or(u8::MAX),
            since: 0,
            founders: Members::first(ids.len()).bits(),
            replication_factor: config.group.replication_factor.unwrap_or(u32::MAX),
            heartbeat_timeout_ms: config.group.heartbeat_timeout_ms.unwrap_or(150),
        };
        folder.set_membership(membership).map_err(words)?;
    }
    folder.membership().ok_or_else(|| "the node has not joined".to_owned())
}

impl<D: Disk> Store<D> {
    pub fn read<W: DeserializeOwned>(
        config: &Config,
        disks: Disks<D>,
    ) -> Result<(Self, Contents<W>), String> {
        let Disks { mut folder, log: disk, snapshots, options, .. } = disks;
        let membership = join(config, &mut folder)?;
        folder.expect_log(&disk).map_err(words)?;
        let (mut writes, mut is_known) = (Vec::new(), true);
        let (log, _) = Log::open(disk, options, |record| {
            let (log::Record::Base(bytes) | log::Record::Batch(bytes)) = record;
            match postcard::from_bytes::<Vec<W>>(bytes) {
                Ok(more) => writes.extend(more),
                Err(_) => is_known = false,
            }
        })
        .map_err(words)?;
        folder.record_log().map_err(words)?;
        if !is_known {
            return Err("the log holds records of another program or version".to_owned());
        }
        if membership.since == 0 && writes.is_empty() && !config.members.is_empty() {
            folder.forget_membership().map_err(words)?;
            join(config, &mut folder)?;
        }
        let snapshots = Snapshots::open(snapshots).map_err(words)?;
        let newest = snapshots.newest().map_err(words)?;
        let snapshot = newest.map(|(key, bytes)| {
            let boundary = EntryId::new(Term::new(key.term), Index::new(key.index));
            (Snapshot { boundary, size: bytes.len() as u32, digest: key.digest }, bytes)
        });
        let contents = Contents { boot: log.boots(), snapshot, writes };
        Ok((Self { log, snapshots, _folder: folder }, contents))
    }

    /// Performs the tasks in order, and makes their writes durable with one sync.
    pub fn perform(&mut self, tasks: impl Iterator<Item = Task>) -> Result<Vec<Done>, String> {
        let (mut done, mut newest) = (Vec::new(), None);
        for task in tasks {
            match task {
                Task::Write { receipt, record, rebase } => {
                    let written =
                        if rebase { self.log.rebase(&record) } else { self.log.append(&record) };
                    written.map_err(words)?;
                    newest = Some(receipt);
                }
                Task::Snapshot { snapshot, bytes } => {
                    let EntryId { term, index } = snapshot.boundary;
                    let (index, term) = (index.number(), term.number());
                    let key = Key { index, term, digest: snapshot.digest };
                    self.snapshots.save(key, &bytes).map_err(words)?;
                    self.snapshots.remove_older(key).map_err(words)?;
                    done.push(Done::Stored(snapshot));
                }
            }
        }
        if let Some(receipt) = newest {
            self.log.sync().map_err(words)?;
            done.push(Done::Persisted(receipt));
        }
        Ok(done)
    }

    /// Marks in the log what is durable.
    pub fn idle(&mut self) -> Result<(), String> {
        self.log.mark().map(drop).map_err(words)
    }
}
