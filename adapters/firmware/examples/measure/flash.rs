//! A flash in memory: the log, and the newest snapshot.

use quorate::bounded::List;
use quorate::codec::{Codec, Malformed};
use quorate::lease::Command;
use quorate::raft::{Snapshot, Write};
use quorate::replica::{Entry, RecoverError};
use quorate_firmware::Member;

pub struct Flash {
    log: List<u8, 8_192>,
    newest: Option<Snapshot>,
    bytes: List<u8, 4_096>,
    /// How many snapshots were stored.
    pub stored: u32,
}

impl Flash {
    pub const fn new() -> Self {
        Self { log: List::new(), newest: None, bytes: List::new(), stored: 0 }
    }

    fn put(&mut self, record: &impl Codec) {
        record.encode(&mut self.log).expect("the log has room");
    }

    /// Writes to the log. A rebase replaces all of it.
    pub fn write(&mut self, write: &Write, member: &Member) {
        if let Write::Rebase { .. } = write {
            self.log.truncate(0);
            member.image().for_each(|write| self.append(&write, member));
        } else {
            self.append(write, member);
        }
    }

    /// Each entry has a record of its own, so a restart needs room for only one.
    fn append(&mut self, write: &Write, member: &Member) {
        let Some((first, last)) = write.entries() else { return self.put(write) };
        let mut at = first;
        for entry in member.entries(first, last) {
            match *write {
                Write::Append { term, .. } => {
                    self.put(&Write::Append { term, first: at, last: at })
                }
                _ => self.put(write),
            }
            self.put(entry);
            at = at.next();
        }
    }

    pub fn store(&mut self, snapshot: Snapshot, bytes: &[u8]) {
        self.bytes.truncate(0);
        self.bytes.extend(bytes).expect("it fits");
        (self.newest, self.stored) = (Some(snapshot), self.stored + 1);
    }

    /// Lets a new member continue from here.
    pub fn resume(&self, member: &mut Member) -> Result<(), RecoverError> {
        if let Some(snapshot) = self.newest {
            member.resume(snapshot, &self.bytes)?;
        }
        let damaged = |Malformed| RecoverError::Entries;
        let mut log: &[u8] = &self.log;
        while !log.is_empty() {
            let write = Write::decode(&mut log).map_err(damaged)?;
            if write.entries().is_some() {
                let entry = Entry::<Command>::decode(&mut log).map_err(damaged)?;
                member.replay(&write, core::slice::from_ref(&entry))?;
            } else {
                member.replay(&write, &[])?;
            }
        }
        Ok(())
    }
}
