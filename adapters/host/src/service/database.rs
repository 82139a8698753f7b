//! A replicated state that lives in a database: [`Database`].

use super::application::Application;
use quorate::Position;
use quorate::hlc::Stamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt::{self, Debug};
use std::io::{Read, Write};
use std::marker::PhantomData;

/// Why a database has failed.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// A key and a value that the node keeps beside the state: how far the log is applied, and the client sessions.
pub type Note = (Vec<u8>, Vec<u8>);

/// A replicated state that may be larger than memory, or slow. Run it with [`Builder::database`](crate::server::Builder::database), or
/// one for each group of a cluster with [`Builder::databases`](crate::server::Builder::databases).
///
/// The node calls every function beside its event loop, so each may block. It uses one transaction at a time, and any number of views.
/// An error of [`answer`](Self::answer) or [`export`](Self::export) is logged, and every other error stops the node.
///
/// `examples/on_disk/store.rs` of `quorate-tokio` implements this for `redb`. This one keeps nothing across a restart, so it only shows the
/// functions:
///
/// ```
/// use quorate::Position;
/// use quorate_host::service::database::{Commit, Database, Error, Note};
/// use std::collections::BTreeMap;
/// use std::io::{Read, Write};
///
/// struct Sum(u64, BTreeMap<Vec<u8>, Vec<u8>>);
///
/// impl Database for Sum {
///     type Command = u64;
///     type Response = u64;
///     type Query = ();
///     type Answer = u64;
///     type Transaction = u64;
///     type View = u64;
///
///     fn begin(&mut self) -> Result<u64, Error> { Ok(self.0) }
///     fn apply(sum: &mut u64, _: Position, amount: &u64) -> Result<u64, Error> {
///         *sum = sum.saturating_add(*amount);
///         Ok(*sum)
///     }
///     fn commit(&mut self, sum: u64, commit: Commit) -> Result<(), Error> {
///         commit.removed.iter().for_each(|key| drop(self.1.remove(key)));
///         self.1.extend(commit.notes);
///         Ok(self.0 = sum)
///     }
///     fn notes(&mut self) -> Result<Vec<Note>, Error> { Ok(self.1.clone().into_iter().collect()) }
///     fn view(&mut self) -> Result<u64, Error> { Ok(self.0) }
///     fn answer(sum: &u64, (): &()) -> Result<u64, Error> { Ok(*sum) }
///     fn export(sum: &u64, to: &mut dyn Write) -> Result<(), Error> { Ok(to.write_all(&sum.to_le_bytes())?) }
///     fn import(sum: &mut u64, from: &mut dyn Read) -> Result<(), Error> {
///         let mut bytes = [0; 8];
///         from.read_exact(&mut bytes)?;
///         Ok(*sum = u64::from_le_bytes(bytes))
///     }
/// }
/// ```
pub trait Database: Send + 'static {
    /// A change that clients ask for. Its encoding may have [`MAX_COMMAND_BYTES`](super::MAX_COMMAND_BYTES).
    type Command: Clone + Debug + Serialize + DeserializeOwned + Send + 'static;
    /// The response to a command. The last one of each client stays in memory.
    type Response: Clone + Debug + Serialize + DeserializeOwned + Send + 'static;
    /// A question about the state.
    type Query: Clone + Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a query.
    type Answer: Serialize + DeserializeOwned + Send + 'static;
    /// Changes that take effect together. One that is dropped must change nothing.
    type Transaction;
    /// The state after one commit. Later commits must not change it.
    type View: Send + Sync + 'static;

    /// What backups call this state. A restore refuses one of another kind.
    const KIND: &'static str = "unnamed database";

    /// Begins a transaction.
    ///
    /// # Errors
    /// The database has failed.
    fn begin(&mut self) -> Result<Self::Transaction, Error>;

    /// Applies a command. Every node must reach the same state and response, so use `at.stamp` as the time.
    ///
    /// # Errors
    /// The database has failed. An invalid command must get a response instead, because it would stop every node.
    fn apply(
        transaction: &mut Self::Transaction,
        at: Position,
        command: &Self::Command,
    ) -> Result<Self::Response, Error>;

    /// Adds the notes to the transaction, and commits it. After a crash the database must be as after some commit, and not as before the
    /// last [durable](Commit::is_durable) one.
    ///
    /// # Errors
    /// The database has failed.
    fn commit(&mut self, transaction: Self::Transaction, commit: Commit) -> Result<(), Error>;

    /// All notes, in any order. The node asks once, when it starts.
    ///
    /// # Errors
    /// The database has failed.
    fn notes(&mut self) -> Result<Vec<Note>, Error>;

    /// The state after the last commit. Commands wait meanwhile, so this should copy little.
    ///
    /// # Errors
    /// The database has failed.
    fn view(&mut self) -> Result<Self::View, Error>;

    /// Answers a query.
    ///
    /// # Errors
    /// The database has failed. The client tries again.
    fn answer(view: &Self::View, query: &Self::Query) -> Result<Self::Answer, Error>;

    /// Writes the state without the notes, for another node or for a backup. Equal states need not write equal bytes.
    ///
    /// # Errors
    /// The database or the writer has failed.
    fn export(view: &Self::View, to: &mut dyn Write) -> Result<(), Error>;

    /// Replaces the whole state, except the notes, by one that [`export`](Self::export) has written. The reader ends where that has ended.
    ///
    /// # Errors
    /// The database or the reader has failed.
    fn import(transaction: &mut Self::Transaction, from: &mut dyn Read) -> Result<(), Error>;

    /// As [`Application::version`]. Until [`upgrade`](Self::upgrade) is called, the tables and the exports must stay as the earlier
    /// program reads them.
    #[must_use]
    fn version() -> u32 {
        1
    }

    /// As [`Application::version_needed_by`].
    #[must_use]
    fn version_needed_by(_: &Self::Command) -> u32 {
        1
    }

    /// Changes the tables from the version before `to` to that one, where the log raises the version.
    ///
    /// # Errors
    /// The database has failed.
    fn upgrade(_transaction: &mut Self::Transaction, _to: u32) -> Result<(), Error> {
        Ok(())
    }

    /// As [`Application::apply_former`].
    ///
    /// # Errors
    /// As [`apply`](Self::apply).
    fn apply_former(
        transaction: &mut Self::Transaction,
        _version: u32,
        at: Position,
        command: &Self::Command,
    ) -> Result<Self::Response, Error> {
        Self::apply(transaction, at, command)
    }

    /// Takes the place of [`import`](Self::import) for the export of an earlier version. It must leave the tables of that version.
    ///
    /// # Errors
    /// As `import`.
    fn import_former(
        transaction: &mut Self::Transaction,
        _version: u32,
        from: &mut dyn Read,
    ) -> Result<(), Error> {
        Self::import(transaction, from)
    }

    /// As [`Application::due`]. The node asks after each commit.
    ///
    /// # Errors
    /// The database has failed.
    fn due(&mut self) -> Result<Option<(Stamp, Self::Command)>, Error> {
        Ok(None)
    }

    /// As [`Application::digest`]. The node asks in each transaction, so keep the hash in a row. With `None`, members compare only their
    /// responses.
    ///
    /// # Errors
    /// The database has failed.
    fn digest(_transaction: &mut Self::Transaction) -> Result<Option<u64>, Error> {
        Ok(None)
    }
}

/// What the node adds to a transaction.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Commit {
    /// Each of these replaces the note with its key.
    pub notes: Vec<Note>,
    /// The keys of the notes to remove. None of them is in `notes`.
    pub removed: Vec<Vec<u8>>,
    /// Whether this commit and all earlier ones must survive a power cut once it has returned. That is so about once a second.
    pub is_durable: bool,
}

/// Names the commands and queries of a [`Database`] where an [`Application`] is expected: its handle is a `Group<OnDisk<D>>`.
///
/// ```
/// # use quorate_host::service::{application::Hosted, database::{Database, Error, OnDisk}};
/// # use quorate_host::{config::ServerConfig, server::Builder};
/// fn builder<D: Database>(config: ServerConfig, open: fn(&std::path::Path) -> Result<D, Error>) -> Builder<Hosted<OnDisk<D>>> {
///     Builder::database(config, open)
/// }
/// ```
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
pub struct OnDisk<D>(PhantomData<fn() -> D>);

impl<D> Clone for OnDisk<D> {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl<D> Default for OnDisk<D> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<D> Debug for OnDisk<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OnDisk")
    }
}

/// Why a node with a database refuses the request for the backup of a state in memory.
pub(crate) const ONLY_EXPORTS: &str =
    "keeps its state in a database; fetch its backup with `Asker::export` of `quorate-std`";

/// Why no other builder takes an [`OnDisk`].
pub(crate) const HAS_NO_STATE: &str =
    "`OnDisk` has no state; run its database with `Builder::database` or `Builder::databases`";

/// No node calls `apply` or `answer`.
impl<D: Database> Application for OnDisk<D> {
    type Command = D::Command;
    type Response = D::Response;
    type Query = D::Query;
    type Answer = D::Answer;

    const KIND: &'static str = D::KIND;
    const IS_DETACHED: bool = true;

    fn apply(&mut self, _: Position, _: &D::Command) -> D::Response {
        unreachable!("{HAS_NO_STATE}")
    }

    fn answer(&self, _: &D::Query) -> D::Answer {
        unreachable!("{HAS_NO_STATE}")
    }

    fn version() -> u32 {
        D::version()
    }

    fn version_needed_by(command: &D::Command) -> u32 {
        D::version_needed_by(command)
    }
}
