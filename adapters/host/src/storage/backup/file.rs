//! The file of a backup: a few lines of text, and the state.
//!
//! ```text
//! quorate backup 1
//! kind leases
//! group 1
//! node 2
//! replication_factor 3
//! election_timeout_ms 150
//! bytes 5321
//! checksum 0a1b2c3d
//! ```
//!
//! The state follows the last line. It begins with the position and the time of the last entry that it covers. The
//! checksum is the CRC-32C of the lines before it and of the state.

use crate::disk::access::create_like;
use crate::disk::checksum::{crc32c, crc32c_append};
use crate::service::Service;
use quorate::codec::Codec;
use quorate::hlc::Stamp;
use quorate::id::EntryId;
use quorate::replica::Replica;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Read, Write};
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;

/// The first line of a file, without the number of the format.
const TITLE: &str = "quorate backup ";
/// The format of files that this program writes.
const FORMAT: u64 = 1;
/// The most bytes in the lines.
const MOST_TEXT: usize = 512;
/// The largest file that is read, in bytes: more than the largest state.
const MOST: u64 = 1 << 30;

/// The state of a group at one position of its log.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backup {
    /// What the group replicates: [`Service::KIND`].
    pub kind: String,
    /// The number of the group.
    pub group: u64,
    /// The node that wrote the backup.
    pub node: u64,
    /// How many voters the group should have.
    pub replication_factor: u32,
    /// The election timeout of the group in milliseconds.
    pub election_timeout_ms: u64,
    /// The last entry that the state covers.
    pub last: EntryId,
    /// The time of that entry.
    pub at: Stamp,
    /// The state, as [`Replica::write_backup`] writes it.
    pub state: Vec<u8>,
}

impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Backup(group {}, {}, {} bytes)", self.group, self.last, self.state.len())
    }
}

/// Why a file is no backup that this program can use.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Damaged {
    /// It does not begin like a backup.
    NoBackup,
    /// It has a format that this program does not know.
    OtherFormat(u64),
    /// It is shorter or longer than it says, or its checksum is wrong.
    Changed,
    /// It has more than 1 GiB, or says so.
    TooLarge,
}

impl fmt::Display for Damaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoBackup => {
                f.write_str("is no backup; give a file that `quorate backup` has written")
            }
            Self::OtherFormat(format) => write!(
                f,
                "is a backup of format {format}, and this program reads format {FORMAT}; use the program that wrote it"
            ),
            Self::Changed => {
                f.write_str("was cut off or changed since it was written; use another copy")
            }
            Self::TooLarge => write!(
                f,
                "has more than {} MiB, the limit of a backup; give a file that `quorate backup` has written",
                MOST >> 20
            ),
        }
    }
}

impl std::error::Error for Damaged {}

/// What the lines of a file say.
struct Head {
    kind: String,
    from: (u64, u64),
    settings: (u32, u64),
    size: u64,
    sum: String,
}

impl Head {
    /// Takes the lines from the beginning of a file.
    fn read(rest: &mut &[u8]) -> Result<Self, Damaged> {
        let mut next = |label: &str| {
            let end = rest.iter().take(MOST_TEXT).position(|&byte| byte == b'\n')?;
            let (line, after) = rest.split_at_checked(end)?;
            *rest = after.get(1..)?;
            str::from_utf8(line).ok()?.strip_prefix(label).map(str::to_owned)
        };
        let format = next(TITLE).and_then(|text| text.parse().ok()).ok_or(Damaged::NoBackup)?;
        if format != FORMAT {
            return Err(Damaged::OtherFormat(format));
        }
        let mut read = || {
            let kind = next("kind ")?;
            let from = (next("group ")?.parse().ok()?, next("node ")?.parse().ok()?);
            let voters = next("replication_factor ")?.parse().ok()?;
            let settings = (voters, next("election_timeout_ms ")?.parse().ok()?);
            let size = next("bytes ")?.parse().ok()?;
            Some(Self { kind, from, settings, size, sum: next("checksum ")? })
        };
        read().ok_or(Damaged::Changed)
    }
}

fn invalid(why: Damaged) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

impl Backup {
    /// A backup of a replica's present state. None if the state is not valid, which cannot happen with a replica.
    #[must_use]
    pub fn of<S: Service>(replica: &Replica<S>, (group, node): (u64, u64)) -> Option<Self> {
        let mut state = Vec::new();
        replica.write_backup(&mut state).ok()?;
        let settings = (
            replica.roster_config().replication_factor,
            replica.raft().config().election_timeout.as_millis(),
        );
        Self::from_state(S::KIND.to_owned(), (group, node), settings, state)
    }

    /// A backup with this state, if it begins with a position and a time.
    pub(crate) fn from_state(
        kind: String,
        (group, node): (u64, u64),
        (replication_factor, election_timeout_ms): (u32, u64),
        state: Vec<u8>,
    ) -> Option<Self> {
        let mut front = &state[..];
        let last = EntryId::decode(&mut front).ok()?;
        let at = Stamp::decode(&mut front).ok()?;
        Some(Self { kind, group, node, replication_factor, election_timeout_ms, last, at, state })
    }

    /// The content of the file.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.lines().into_bytes();
        let sum = crc32c_append(crc32c(&bytes), &self.state);
        bytes.extend_from_slice(format!("checksum {sum:08x}\n").as_bytes());
        bytes.extend_from_slice(&self.state);
        bytes
    }

    fn lines(&self) -> String {
        let Self { kind, group, node, replication_factor, election_timeout_ms, state, .. } = self;
        format!(
            "{TITLE}{FORMAT}\nkind {kind}\ngroup {group}\nnode {node}\n\
             replication_factor {replication_factor}\nelection_timeout_ms {election_timeout_ms}\n\
             bytes {}\n",
            state.len()
        )
    }

    /// Reads the content of a file.
    ///
    /// # Errors
    /// [`Damaged`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, Damaged> {
        let mut rest = bytes;
        let Head { kind, from, settings, size, sum } = Head::read(&mut rest)?;
        let whole = Some(rest).filter(|rest| rest.len() as u64 == size).ok_or(Damaged::Changed)?;
        let backup =
            Self::from_state(kind, from, settings, whole.to_vec()).ok_or(Damaged::Changed)?;
        let known = crc32c_append(crc32c(backup.lines().as_bytes()), whole);
        if sum == format!("{known:08x}") { Ok(backup) } else { Err(Damaged::Changed) }
    }

    /// Writes the content of the file to a pipe, a device or a file that is open, and syncs it if that is possible.
    ///
    /// # Errors
    /// The operating system's error. A terminal is refused.
    pub fn write_to(&self, mut file: &File) -> io::Result<()> {
        if file.is_terminal() {
            let why = "it is a terminal; give a file, or send the output to one";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        }
        file.write_all(&self.to_bytes())?;
        let kind = file.metadata()?.file_type();
        if kind.is_file() || kind.is_block_device() { file.sync_all() } else { Ok(()) }
    }

    /// Writes the file. An existing file of this name is replaced only once the new one is on the disk. A pipe or a device is
    /// written to, and a link is followed. The new file has the mode of the former one, and its owner if this user may give it away.
    ///
    /// # Errors
    /// The operating system's error. Then an existing file is unchanged.
    pub fn save(&self, path: &Path) -> io::Result<()> {
        if fs::metadata(path).is_ok_and(|it| !it.is_file()) {
            return self.write_to(&File::options().write(true).open(path)?);
        }
        let path = &fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let mut name = path.file_name().unwrap_or_default().to_owned();
        name.push(".part");
        let part = path.with_file_name(name);
        let written = create_like(&part, fs::metadata(path).ok(), 0o666)
            .and_then(|file| self.write_to(&file));
        let saved = written.and_then(|()| fs::rename(&part, path));
        if saved.is_err() {
            let _ = fs::remove_file(&part);
        }
        saved?;
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
    }

    /// Reads a file.
    ///
    /// # Errors
    /// The operating system's error, or [`Damaged`] as an error of the kind `InvalidData`.
    pub fn load(path: &Path) -> io::Result<Self> {
        Self::read_from(&File::open(path)?)
    }

    /// Reads a pipe, a device or a file that is open. The size is checked before the state is read.
    ///
    /// # Errors
    /// As [`load`](Self::load). A terminal is refused.
    pub fn read_from(file: &File) -> io::Result<Self> {
        if file.is_terminal() {
            let why = "is a terminal; give a file, or a pipe that has the backup";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        }
        let about = file.metadata()?;
        if about.len() > MOST {
            return Err(invalid(Damaged::TooLarge));
        }
        let mut bytes = Vec::new();
        file.take(MOST_TEXT as u64).read_to_end(&mut bytes)?;
        let mut rest = &bytes[..];
        let size = Head::read(&mut rest).map_err(invalid)?.size;
        let length = size.saturating_add((bytes.len() - rest.len()) as u64);
        if length > MOST {
            return Err(invalid(Damaged::TooLarge));
        }
        // One more byte shows a file that is too long.
        file.take((length + 1).saturating_sub(bytes.len() as u64)).read_to_end(&mut bytes)?;
        if about.file_type().is_block_device() {
            // A disk goes on after the backup.
            bytes.truncate(length as usize);
        }
        Self::from_bytes(&bytes).map_err(invalid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::id::{Index, Term};

    fn backup() -> Backup {
        let mut state = Vec::new();
        EntryId::new(Term::new(3), Index::new(70)).encode(&mut state).unwrap();
        Stamp::at_millis(5_000).encode(&mut state).unwrap();
        state.extend(0..100);
        Backup::from_state("leases".to_owned(), (1, 2), (3, 150), state).unwrap()
    }

    #[test]
    fn a_file_gives_back_the_backup_and_notices_each_change() {
        let (backup, folder) = (backup(), tempfile::tempdir().unwrap());
        let path = folder.path().join("group.backup");
        fs::write(&path, "older").unwrap();
        backup.save(&path).unwrap();
        assert_eq!(Backup::load(&path).unwrap(), backup);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        let bytes = backup.to_bytes();
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert!(Backup::from_bytes(&changed).is_err(), "byte {at}");
            assert!(Backup::from_bytes(&bytes[..at]).is_err(), "the first {at} bytes");
        }
        assert_eq!(Backup::from_bytes(b"[node]\nid = 1\n"), Err(Damaged::NoBackup));
        assert_eq!(Backup::from_bytes(b"quorate backup 7\n"), Err(Damaged::OtherFormat(7)));
    }
}
