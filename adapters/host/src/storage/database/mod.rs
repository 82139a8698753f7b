//! The [`Database`] of a node, with its sessions. One job at a time owns it.
//!
//! The notes in the database:
//!
//! | key | value |
//! |---|---|
//! | `p` | in postcard: the incarnation of the data folder, and the identity and the timestamp of the last applied entry |
//! | `s` and a client's number in 8 bytes, big-endian | its session |
//! | `v` | the version in 4 bytes, little-endian, from version 2 on |
//!
//! An export is a stream of [blocks]. It has a `Head`, and then what the database writes. A file of entries has lists of `Kept`.

pub(crate) mod blocks;
pub(crate) mod spool;

use crate::service::application::shape::Sightings;
use crate::service::application::{Command, Response};
use crate::service::database::{Commit, Database, Error, OnDisk};
use crate::service::round_trip;
use crate::service::vitals::{Panicked, StateHash, Vitals, guarded};
use crate::sorted::SortedSet;
use crate::storage::platform::Platform;
use crate::storage::store::OpenError;
use crate::wire::protocol::session_of;
use blocks::{Reader, Writer};
use quorate::Position;
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, GroupId, Index};
use quorate::replica::detached::Sessions;
use quorate::replica::{Body, Outcome};
use serde::{Deserialize, Serialize};
use std::io::{Read, Write};
use std::path::Path;
use std::sync::Arc;

/// The subfolder of the data folder that the database gets.
pub(crate) const FOLDER: &str = "database";
const POSITION: &[u8] = b"p";
const SESSION: &[u8] = b"s";
const VERSION: &[u8] = b"v";
/// In a head, the session of this client is the version. Earlier programs cannot decode it, and so refuse the export.
const VERSIONED: ClientId = ClientId::new(u64::from_be_bytes(*b"quorvers"));

/// The name of the subfolders of a cluster's replica, which the node has since this epoch of its group's placement.
pub(crate) fn subfolder(group: GroupId, since: u64) -> String {
    format!("{}-{since}", group.number())
}

/// A program whose states are in memory would take the manifests in such a data folder for empty states.
pub(crate) fn refuse_database(platform: &impl Platform, data: &Path) -> Result<(), OpenError> {
    let why = "the data folder is that of a node with a database; start the program that wrote it";
    match platform.has(&data.join(FOLDER)) {
        Ok(true) => Err(OpenError::Groups(why.to_owned())),
        _ => Ok(()),
    }
}

/// A committed entry.
pub(crate) type Kept<D> = (EntryId, Stamp, Body<Command<OnDisk<D>>>);

/// What an export has beside the state.
#[derive(Serialize, Deserialize)]
pub(crate) struct Head {
    pub(crate) kind: String,
    pub(crate) last: EntryId,
    pub(crate) stamp: Stamp,
    sessions: Vec<(ClientId, Vec<u8>)>,
}

/// Why a file was not installed.
pub(crate) enum NotInstalled {
    /// The database is as after one of its entries, or unchanged.
    File(String),
    Database(Error),
}

pub(crate) struct Worker<D: Database> {
    database: D,
    sessions: Sessions<Response<OnDisk<D>>>,
    most_sessions: usize,
    /// The incarnation of the data folder. Zero until a node has written a note.
    owner: u64,
    at: Position,
    durable: Index,
    pub(crate) vitals: Vitals,
    sightings: Arc<Sightings>,
}

/// The version in these bytes, if this program has it.
fn version_in<D: Database>(bytes: [u8; 4]) -> Result<u32, String> {
    match (u32::from_le_bytes(bytes), D::version()) {
        (has, known) if has <= known => Ok(has),
        (has, known) => Err(format!(
            "it has version {has} of the application, and this program has version {known}; start the newer program"
        )),
    }
}

fn hash_of<D: Database>(
    transaction: &mut D::Transaction,
    version: u32,
) -> Result<Option<StateHash>, Error> {
    let value = if version < D::version() { None } else { D::digest(transaction)? };
    Ok(value.map(|value| StateHash { budget: None, value }))
}

/// Applies a command by the rules of the version that the group has.
fn apply<D: Database>(
    transaction: &mut D::Transaction,
    vitals: &mut Vitals,
    sightings: &Sightings,
    at: Position,
    command: &Command<OnDisk<D>>,
) -> Result<Response<OnDisk<D>>, Error> {
    let (version, mut hashed) = (vitals.version, Ok(()));
    vitals.trail.reach(at.entry.index, |_| {
        hash_of::<D>(transaction, version).map_err(|it| hashed = Err(it)).ok()?
    });
    hashed?;
    if let Command::RaiseVersion(_, to) = *command {
        (version..to).try_for_each(|it| D::upgrade(transaction, it + 1))?;
        vitals.version = version.max(to);
    }
    let Some(own) = command.own() else { return Ok(Response::Done) };
    let response = if version < D::version() {
        D::apply_former(transaction, version, at, own)?
    } else {
        D::apply(transaction, at, own)?
    };
    vitals.trail.add(&response);
    sightings.note_applied(own, &response);
    Ok(Response::Own(response))
}

fn key_of(client: ClientId) -> Vec<u8> {
    [SESSION, &client.number().to_be_bytes()].concat()
}

impl<D: Database> Worker<D> {
    /// Reads the notes, and makes the database durable as it is.
    pub(crate) fn open(database: D, owner: u64, most_sessions: usize) -> Result<Self, Error> {
        let mut it = Self::read(database, most_sessions)?;
        if ![0, owner].contains(&it.owner) {
            return Err(
                "it was made with another data folder; empty it, because its log is not this one"
                    .into(),
            );
        }
        it.owner = owner;
        it.apply(Vec::new(), true, |_, _| {}).map(|()| it)
    }

    /// The same for a log that begins after `start`. Only a log that begins with an empty state has no timestamp there.
    pub(crate) fn open_at(
        database: D,
        owner: u64,
        most_sessions: usize,
        start: Position,
    ) -> Result<Self, Error> {
        let mut it = Self::open(database, owner, most_sessions)?;
        if start.stamp == Stamp::ZERO && it.at.entry.index < start.entry.index {
            it.at = start;
            it.apply(Vec::new(), true, |_, _| {})?;
        }
        Ok(it)
    }

    /// Reads the notes, and writes nothing.
    pub(crate) fn read(mut database: D, most_sessions: usize) -> Result<Self, Error> {
        let (mut owner, mut version) = (0, 1);
        let (mut sessions, mut at) =
            (Sessions::new(most_sessions), Position { entry: EntryId::ZERO, stamp: Stamp::ZERO });
        let unknown = || "its notes are damaged, or the type of its responses has changed; start the program that wrote it";
        for (key, value) in database.notes()? {
            if key == POSITION {
                let (of, entry, stamp): (u64, _, _) =
                    postcard::from_bytes(&value).map_err(|_| unknown())?;
                (owner, at) = (of, Position { entry, stamp });
            } else if key == VERSION {
                version = version_in::<D>(value.try_into().map_err(|_| unknown())?)?;
            } else {
                let client = key
                    .strip_prefix(SESSION)
                    .and_then(|it| it.try_into().ok())
                    .ok_or_else(unknown)?;
                sessions
                    .restore(ClientId::new(u64::from_be_bytes(client)), &value)
                    .map_err(|_| unknown())?;
            }
        }
        let vitals = if at.stamp == Stamp::ZERO && version == 1 {
            Vitals::NEW
        } else {
            Vitals::loaded(version)
        };
        let sightings = Arc::default();
        Ok(Self {
            database,
            sessions,
            most_sessions,
            owner,
            at,
            durable: Index::ZERO,
            vitals,
            sightings,
        })
    }

    /// Lets a node take examples from the commands and responses.
    pub(crate) fn showing(self, sightings: Arc<Sightings>) -> Self {
        Self { sightings, ..self }
    }

    /// The last applied entry, and the last durable one.
    pub(crate) const fn progress(&self) -> (Index, Index) {
        (self.at.entry.index, self.durable)
    }

    /// Applies those of these entries that the state lacks, in one transaction. `answer` gets the outcome of each request among them.
    pub(crate) fn apply(
        &mut self,
        entries: Vec<Kept<D>>,
        is_durable: bool,
        mut answer: impl FnMut(Index, Outcome<'_, Response<OnDisk<D>>>),
    ) -> Result<(), Error> {
        let (mut transaction, mut changed) = (self.database.begin()?, SortedSet::new());
        for (entry, stamp, body) in entries {
            if entry.index <= self.at.entry.index {
                continue;
            } else if entry.index != self.at.entry.index.next() {
                return Err(
                    format!("entry {} follows entry {}", entry.index, self.at.entry.index).into()
                );
            }
            let at = Position { entry, stamp };
            let clients = self.sessions.apply(at, &body, |command| {
                guarded(|| {
                    apply::<D>(&mut transaction, &mut self.vitals, &self.sightings, at, command)
                })
                .map_err(|it| Panicked(entry.index, it))?
            })?;
            changed.extend(clients.into_iter().flatten());
            self.at = at;
            if let Body::Request(request) = &body {
                let (client, sequence) = session_of(request);
                answer(entry.index, self.sessions.outcome(client, sequence));
            }
        }
        self.vitals.trail.last.state =
            guarded(|| hash_of::<D>(&mut transaction, self.vitals.version))
                .map_err(|it| Panicked(self.at.entry.index, it))??;
        self.commit(transaction, changed, is_durable)
    }

    /// As [`Database::due`], if the group has the version of that command, and its members read it rightly.
    pub(crate) fn due(&mut self) -> Result<Option<(Stamp, D::Command)>, Error> {
        let due =
            guarded(|| self.database.due()).map_err(|it| Panicked(self.at.entry.index, it))?;
        let due = due?.filter(|it| D::version_needed_by(&it.1) <= self.vitals.version);
        Ok(due.filter(|it| round_trip::may_be_proposed(&it.1)))
    }

    fn stored_version(&self) -> Option<Vec<u8>> {
        (self.vitals.version > 1).then(|| self.vitals.version.to_le_bytes().to_vec())
    }

    fn session(&self, client: ClientId) -> Result<Option<Vec<u8>>, Error> {
        let mut bytes = Vec::new();
        let exists = self
            .sessions
            .encode(client, &mut bytes)
            .map_err(|_| "serde cannot encode a response")?;
        Ok(exists.then_some(bytes))
    }

    fn commit(
        &mut self,
        transaction: D::Transaction,
        changed: SortedSet<ClientId>,
        is_durable: bool,
    ) -> Result<(), Error> {
        let position = postcard::to_stdvec(&(self.owner, self.at.entry, self.at.stamp))?;
        let mut commit =
            Commit { notes: vec![(POSITION.to_vec(), position)], removed: Vec::new(), is_durable };
        match self.stored_version() {
            Some(version) => commit.notes.push((VERSION.to_vec(), version)),
            // A restore may replace a newer state.
            None => {
                commit.removed.extend((is_durable && D::version() > 1).then(|| VERSION.to_vec()))
            }
        }
        for client in changed {
            match self.session(client)? {
                Some(session) => commit.notes.push((key_of(client), session)),
                None => commit.removed.push(key_of(client)),
            }
        }
        self.database.commit(transaction, commit)?;
        self.durable = if is_durable { self.at.entry.index } else { self.durable };
        Ok(())
    }

    pub(crate) fn view(&mut self) -> Result<D::View, Error> {
        self.database.view()
    }

    /// The head for an export of the present view.
    pub(crate) fn head(&self) -> Result<Head, Error> {
        let session = |client| Ok((client, self.session(client)?.unwrap_or_default()));
        let version = self.stored_version().map(|it| Ok((VERSIONED, it)));
        let sessions =
            self.sessions.clients().map(session).chain(version).collect::<Result<_, Error>>()?;
        Ok(Head { kind: D::KIND.to_owned(), last: self.at.entry, stamp: self.at.stamp, sessions })
    }

    /// Replaces the state and the sessions in one durable transaction. `from` has what follows the head.
    pub(crate) fn import(
        &mut self,
        head: &Head,
        from: &mut Reader<impl Read>,
    ) -> Result<(), NotInstalled> {
        let mut sessions = Sessions::new(self.most_sessions);
        let (listed, version) = match &head.sessions[..] {
            [listed @ .., (VERSIONED, it)] if it.len() == 4 => {
                (listed, version_in::<D>([it[0], it[1], it[2], it[3]]).map_err(NotInstalled::File)?)
            }
            all => (all, 1),
        };
        if listed.len() > self.most_sessions {
            let why = "it has more client sessions than a group of a cluster may have, so only a single group can take it";
            return Err(NotInstalled::File(why.to_owned()));
        }
        if head.kind != D::KIND || listed.iter().any(|it| sessions.restore(it.0, &it.1).is_err()) {
            return Err(NotInstalled::File(format!(
                "a program with other types has written it, for {:?}",
                head.kind
            )));
        }
        let mut transaction = self.database.begin().map_err(NotInstalled::Database)?;
        let imported = if version < D::version() {
            D::import_former(&mut transaction, version, from)
        } else {
            D::import(&mut transaction, from)
        };
        let imported = imported.and_then(|()| Ok(from.finish()?));
        if let Some(why) = from.failure() {
            return Err(NotInstalled::File(why.to_owned()));
        }
        imported.map_err(NotInstalled::Database)?;
        let changed = self.sessions.clients().chain(sessions.clients()).collect();
        (self.sessions, self.at) = (sessions, Position { entry: head.last, stamp: head.stamp });
        self.vitals = Vitals::loaded(version);
        self.commit(transaction, changed, true).map_err(NotInstalled::Database)
    }

    /// Takes another member's export, unless the state is as far already.
    pub(crate) fn install_state(&mut self, from: impl Read) -> Result<(), NotInstalled> {
        let mut from = Reader::new(from);
        let head = head_of(&mut from).map_err(NotInstalled::File)?;
        if head.last.index > self.at.entry.index { self.import(&head, &mut from) } else { Ok(()) }
    }

    /// Applies a file of entries, in transactions of a bounded size.
    pub(crate) fn install_entries(&mut self, from: impl Read) -> Result<(), NotInstalled> {
        let mut from = Reader::new(from);
        while let Some(batch) =
            from.get::<Vec<Kept<D>>>().map_err(|it| NotInstalled::File(it.to_string()))?
        {
            if batch.first().is_some_and(|it| it.0.index > self.at.entry.index.next()) {
                return Err(NotInstalled::File("it lacks the next entry".to_owned()));
            }
            self.apply(batch, false, |_, _| {}).map_err(NotInstalled::Database)?;
        }
        Ok(())
    }
}

/// The head of an export.
pub(crate) fn head_of(from: &mut Reader<impl Read>) -> Result<Head, String> {
    from.get().map_err(|it| it.to_string())?.ok_or_else(|| "it is empty".to_owned())
}

pub(crate) fn export<D: Database>(
    head: &Head,
    view: &D::View,
    to: impl Write,
) -> Result<(), Error> {
    let mut to = Writer::new(to)?;
    to.put(head)?;
    D::export(view, &mut to)?;
    Ok(to.finish()?)
}

/// How many entries of a file are applied in one transaction.
const BATCH: usize = 256;

pub(crate) fn write_entries<D: Database>(entries: &[Kept<D>], to: impl Write) -> Result<(), Error> {
    let mut to = Writer::new(to)?;
    entries.chunks(BATCH).try_for_each(|it| to.put(&it))?;
    Ok(to.finish()?)
}
