//! A key-value store in `redb`. This file is all that a node needs: `Builder::database(config, Store::open)`.

use quorate_tokio::Position;
use quorate_tokio::database::{Commit, Database, Error, Note};
use redb::{
    Durability, ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction,
};
use serde::{Deserialize, Serialize};
use std::io::{Read, Write};
use std::path::Path;

const VALUES: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("values");
/// What the node keeps beside the values.
const NOTES: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("notes");

pub(crate) struct Store(redb::Database);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Set(String, String),
    Remove(String),
}

impl Store {
    pub(crate) fn open(folder: &Path) -> Result<Self, Error> {
        let database =
            redb::Builder::new().set_cache_size(16 << 20).create(folder.join("store.redb"))?;
        std::fs::File::open(folder)?.sync_all()?; // The file's name must be durable too.
        let transaction = database.begin_write()?;
        transaction.open_table(VALUES)?;
        transaction.open_table(NOTES)?;
        transaction.commit()?;
        Ok(Self(database))
    }
}

impl Database for Store {
    type Command = Command;
    type Response = bool; // Whether the key had a value.
    type Query = String;
    type Answer = Option<String>;
    type Transaction = WriteTransaction;
    type View = ReadTransaction;

    const KIND: &'static str = "key-value store";

    fn begin(&mut self) -> Result<WriteTransaction, Error> {
        Ok(self.0.begin_write()?)
    }

    fn apply(
        transaction: &mut WriteTransaction,
        _: Position,
        command: &Command,
    ) -> Result<bool, Error> {
        let mut values = transaction.open_table(VALUES)?;
        Ok(match command {
            Command::Set(key, value) => values.insert(key.as_str(), value.as_bytes())?.is_some(),
            Command::Remove(key) => values.remove(key.as_str())?.is_some(),
        })
    }

    fn commit(&mut self, mut transaction: WriteTransaction, commit: Commit) -> Result<(), Error> {
        let mut notes = transaction.open_table(NOTES)?;
        for (key, value) in &commit.notes {
            notes.insert(key.as_slice(), value.as_slice())?;
        }
        for key in &commit.removed {
            notes.remove(key.as_slice())?;
        }
        drop(notes);
        transaction.set_durability(if commit.is_durable {
            Durability::Immediate
        } else {
            Durability::None
        })?;
        // Otherwise the start after a crash reads the whole file.
        transaction.set_quick_repair(commit.is_durable);
        Ok(transaction.commit()?)
    }

    fn notes(&mut self) -> Result<Vec<Note>, Error> {
        let notes = self.view()?.open_table(NOTES)?;
        let all = notes
            .iter()?
            .map(|it| it.map(|(key, value)| (key.value().to_vec(), value.value().to_vec())));
        Ok(all.collect::<Result<_, _>>()?)
    }

    fn view(&mut self) -> Result<ReadTransaction, Error> {
        Ok(self.0.begin_read()?)
    }

    fn answer(view: &ReadTransaction, key: &String) -> Result<Option<String>, Error> {
        let value = view.open_table(VALUES)?.get(key.as_str())?;
        Ok(value.map(|it| String::from_utf8(it.value().to_vec())).transpose()?)
    }

    /// Each key and each value follows its length. The length `u32::MAX` ends them.
    fn export(view: &ReadTransaction, to: &mut dyn Write) -> Result<(), Error> {
        for pair in view.open_table(VALUES)?.iter()? {
            let (key, value) = pair?;
            for bytes in [key.value().as_bytes(), value.value()] {
                to.write_all(&u32::try_from(bytes.len())?.to_le_bytes())?;
                to.write_all(bytes)?;
            }
        }
        Ok(to.write_all(&u32::MAX.to_le_bytes())?)
    }

    fn import(transaction: &mut WriteTransaction, from: &mut dyn Read) -> Result<(), Error> {
        transaction.delete_table(VALUES)?;
        let mut values = transaction.open_table(VALUES)?;
        while let Some(key) = next(from)? {
            let value = next(from)?.ok_or("a key has no value")?;
            values.insert(str::from_utf8(&key)?, value.as_slice())?;
        }
        Ok(())
    }
}

/// The next key or value of an export.
fn next(from: &mut dyn Read) -> Result<Option<Vec<u8>>, Error> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    if length == u32::MAX.to_le_bytes() {
        return Ok(None);
    }
    let mut bytes = vec![0; u32::from_le_bytes(length) as usize];
    from.read_exact(&mut bytes)?;
    Ok(Some(bytes))
}
