//! The shop as a database. It has the commands, responses, queries and answers of the application.

use super::padding::Padding;
use super::{Command, Shop, Summary};
use quorate::Position;
use quorate_host::service::application::Application as _;
use quorate_host::service::database::{Commit, Database, Error, Note};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// All that a database keeps.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Content {
    pub shop: Shop,
    pub notes: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// What a node asks of its database.
#[derive(Clone, Copy)]
pub enum Call<'a> {
    Apply(&'a Command),
    /// `content` includes the transaction. `is_import` says that the transaction has replaced the state.
    Commit {
        content: &'a Content,
        is_durable: bool,
        is_import: bool,
    },
    Answer(Option<&'a str>),
    Export,
}

/// Sees each call on the thread that makes it. So it can count the call, hold it, or make it fail.
pub type Hook = Arc<dyn Fn(Call<'_>) -> Result<(), Error> + Send + Sync>;

pub struct Store {
    content: Content,
    /// Gets the content at each durable commit.
    file: Option<PathBuf>,
    padding: Padding,
    hook: Hook,
}

impl Store {
    /// The file of a store in its folder.
    pub const FILE: &str = "store";

    /// A store in memory. A test that starts it again keeps the content of [`Call::Commit`].
    pub fn new(content: Content) -> Self {
        Self { content, file: None, padding: Padding(0), hook: Arc::new(|_| Ok(())) }
    }

    /// A store in a folder of the real disk. Its exports are so long that they have several parts.
    pub fn open(folder: &Path) -> Result<Self, Error> {
        let file = folder.join(Self::FILE);
        let content = match fs::read(&file) {
            Ok(bytes) => postcard::from_bytes(&bytes)?,
            Err(_) => Content::default(),
        };
        Ok(Self { file: Some(file), ..Self::new(content) }.padded(1_500_000))
    }

    /// Gives each export so many bytes beside the shop.
    #[must_use]
    pub fn padded(self, bytes: usize) -> Self {
        Self { padding: Padding(bytes), ..self }
    }

    #[must_use]
    pub fn hooked(self, hook: Hook) -> Self {
        Self { hook, ..self }
    }
}

/// A copy of the shop, which is a transaction or a view.
pub struct Draft {
    shop: Shop,
    is_import: bool,
    padding: Padding,
    hook: Hook,
}

impl Database for Store {
    type Command = Command;
    type Response = i64;
    type Query = Option<String>;
    type Answer = Summary;
    type Transaction = Draft;
    type View = Draft;

    fn begin(&mut self) -> Result<Draft, Error> {
        Ok(Draft {
            shop: self.content.shop.clone(),
            is_import: false,
            padding: self.padding,
            hook: Arc::clone(&self.hook),
        })
    }

    fn apply(draft: &mut Draft, at: Position, command: &Command) -> Result<i64, Error> {
        (draft.hook)(Call::Apply(command))?;
        Ok(draft.shop.apply(at, command))
    }

    fn commit(&mut self, draft: Draft, commit: Commit) -> Result<(), Error> {
        for key in &commit.removed {
            self.content.notes.remove(key);
        }
        self.content.notes.extend(commit.notes);
        self.content.shop = draft.shop;
        (self.hook)(Call::Commit {
            content: &self.content,
            is_durable: commit.is_durable,
            is_import: draft.is_import,
        })?;
        if let Some(file) = self.file.as_ref().filter(|_| commit.is_durable) {
            fs::write(file, postcard::to_stdvec(&self.content)?)?;
        }
        Ok(())
    }

    fn notes(&mut self) -> Result<Vec<Note>, Error> {
        Ok(self.content.notes.clone().into_iter().collect())
    }

    fn view(&mut self) -> Result<Draft, Error> {
        self.begin()
    }

    fn answer(view: &Draft, query: &Option<String>) -> Result<Summary, Error> {
        (view.hook)(Call::Answer(query.as_deref()))?;
        Ok(view.shop.answer(query))
    }

    fn export(view: &Draft, to: &mut dyn Write) -> Result<(), Error> {
        (view.hook)(Call::Export)?;
        Ok(to.write_all(&postcard::to_stdvec(&(view.padding, &view.shop))?)?)
    }

    fn import(draft: &mut Draft, from: &mut dyn Read) -> Result<(), Error> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        let (_, shop): (Padding, Shop) = postcard::from_bytes(&bytes)?;
        draft.shop = shop;
        draft.is_import = true;
        Ok(())
    }
}
