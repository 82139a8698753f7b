//! A [`Database`] on a simulated disk. Its commands and answers travel as those of the [other nodes](super::state), so it has the same clients.
//!
//! Each commit writes the whole state into a new file, in two writes. A loss of power may keep any part of the files that were not synced.

use super::files::{File, Flags};
use super::platform::{Computer, locked};
use super::state::{Found, Query};
use crate::disk::SimDisk;
use crate::swarm::hash::fold;
use crate::swarm::workload::{Command, Response, Vault};
use quorate::codec::digest;
use quorate::id::EntryId;
use quorate::limits::SERVER;
use quorate::time::Now;
use quorate::{Position, StateMachine};
use quorate_host::config::ServerConfig;
use quorate_host::config::settings::Settings;
use quorate_host::disk::Disk;
use quorate_host::server::{Builder, Listener, Server};
use quorate_host::service::application::Hosted;
use quorate_host::service::database::{Commit, Database, Error, Note, OnDisk};
use quorate_host::sorted::SortedMap;
use quorate_host::storage::platform::Platform;
use std::io::{Read, Write};
use std::mem;
use std::sync::{Arc, Mutex};

/// The bytes that make an export longer than a few chunks.
const PADDING: usize = 4 << 10;

pub(super) type Served = Hosted<OnDisk<Simulated>>;

/// What all databases of a run share, and the group of one.
#[derive(Clone, Default, Debug)]
pub(super) struct Databases(Arc<Mutex<Shared>>, usize);

#[derive(Default, Debug)]
struct Shared {
    /// A hash of all commands up to each one, by its group.
    chains: SortedMap<(usize, EntryId), u64>,
    /// How many commands were applied since the simulator has last asked.
    applied: u64,
}

impl Databases {
    pub(super) fn in_group(&self, group: usize) -> Self {
        Self(Arc::clone(&self.0), group)
    }

    pub(super) fn take_applied(&self) -> u64 {
        mem::take(&mut locked(&self.0).applied)
    }
}

#[derive(Clone)]
pub(super) struct Image {
    vault: Vault,
    chain: u64,
    all: Databases,
}

impl Image {
    fn to_bytes(&self) -> Result<Vec<u8>, Error> {
        let mut bytes = self.chain.to_le_bytes().to_vec();
        self.vault.snapshot(&mut bytes)?;
        Ok(bytes)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let (chain, vault) = bytes.split_first_chunk().ok_or("the image is too short")?;
        self.chain = u64::from_le_bytes(*chain);
        Ok(self.vault.restore(vault)?)
    }
}

pub(super) struct Simulated {
    disk: SimDisk,
    image: Image,
    notes: SortedMap<Vec<u8>, Vec<u8>>,
    /// The number of the newest file.
    number: u64,
}

impl Simulated {
    /// Takes the newest file that is whole.
    fn open(disk: SimDisk, all: Databases) -> Result<Self, Error> {
        let (names, image) = (disk.list()?, Image { vault: Vault::new(SERVER), chain: 0, all });
        let number = names.last().map_or(Ok(0), |it| it.parse())?;
        let mut it = Self { disk, image, notes: SortedMap::new(), number };
        for name in names.iter().rev() {
            let file = it.disk.open(name)?;
            let mut bytes = vec![0; it.disk.length(&file)? as usize];
            it.disk.read_at(&file, 0, &mut bytes)?;
            if let Some((_, content)) =
                bytes.split_first_chunk().filter(|it| *it.0 == digest(it.1).to_le_bytes())
            {
                let (image, notes): (Vec<u8>, _) = postcard::from_bytes(content)?;
                it.notes = notes;
                return it.image.restore(&image).map(|()| it);
            }
        }
        Ok(it)
    }
}

impl Database for Simulated {
    type Command = Command;
    type Response = Response;
    type Query = Query;
    type Answer = Found;
    type Transaction = Image;
    type View = Image;

    fn begin(&mut self) -> Result<Image, Error> {
        Ok(self.image.clone())
    }

    fn apply(image: &mut Image, at: Position, command: &Command) -> Result<Response, Error> {
        image.chain = fold(image.chain, &(at, command));
        let mut all = locked(&image.all.0);
        all.applied += 1;
        // A panic violates N4, even on a node whose disk may fail.
        assert_eq!(
            *all.chains.entry((image.all.1, at.entry)).or_insert(image.chain),
            image.chain,
            "two states differ at {at:?}"
        );
        Ok(image.vault.apply(at, command))
    }

    fn commit(&mut self, image: Image, commit: Commit) -> Result<(), Error> {
        self.notes.retain(|key, _| !commit.removed.contains(key));
        self.notes.extend(commit.notes);
        (self.image, self.number) = (image, self.number + 1);
        let (name, content) = (
            format!("{:020}", self.number),
            postcard::to_stdvec(&(self.image.to_bytes()?, &self.notes))?,
        );
        let file = self.disk.create(&name, 0)?;
        self.disk.write_at(&file, 0, &digest(&content).to_le_bytes())?;
        self.disk.write_at(&file, 8, &content)?;
        if commit.is_durable {
            self.disk.sync(&file)?;
            self.disk.sync_folder()?;
            self.disk
                .list()?
                .iter()
                .filter(|it| **it != name)
                .try_for_each(|it| self.disk.remove(it))?;
        }
        Ok(())
    }

    fn notes(&mut self) -> Result<Vec<Note>, Error> {
        Ok(self.notes.clone().into_iter().collect())
    }

    fn view(&mut self) -> Result<Image, Error> {
        self.begin()
    }

    fn answer(image: &Image, query: &Query) -> Result<Found, Error> {
        let Query::Vault(query) = query else {
            return Err("only signed clients ask for notes".into());
        };
        Ok(Found::Vault(image.vault.find(query)))
    }

    fn export(image: &Image, to: &mut dyn Write) -> Result<(), Error> {
        Ok(to.write_all(&[vec![0; PADDING], image.to_bytes()?].concat())?)
    }

    fn import(image: &mut Image, from: &mut dyn Read) -> Result<(), Error> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        image.restore(bytes.get(PADDING..).ok_or("the export is too short")?)
    }
}

/// The [`Opener`](super::files::Opener) of a Raft node or a cluster's node with such databases.
#[inline] // As `run_with_database`.
pub(super) fn open(
    file: &File,
    computer: &Computer,
    now: Now,
    _: Flags<'_>,
) -> Result<(Server, Vec<Listener>), String> {
    let (all, platform) = (computer.databases.clone().unwrap_or_default(), computer.clone());
    let builder = match file.clone() {
        File::Raft(config) => {
            Builder::database(ServerConfig::Raft(config, Settings::default()), move |folder| {
                Simulated::open(platform.open(folder)?, all)
            })
        }
        File::Cluster(config) => {
            Builder::databases(ServerConfig::Cluster(config), move |group, folder| {
                Simulated::open(platform.open(folder)?, all.in_group(group.number() as usize))
            })
        }
        File::Hybrid(_) | File::Council(_) | File::HybridCluster(_) => {
            return Err("a node among liars has no database".to_owned());
        }
    };
    builder.open_on(computer, now).map_err(|error| error.to_string())
}
