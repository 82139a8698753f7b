//! Notices a data folder that was copied or put back as files. Its node may have forgotten votes and acknowledgements.
//!
//! The file `origin` is never rewritten, and holds its own inode and birth time. The folder is a copy if the file has another birth
//! time. The inode proves less: a copy often gets that of the deleted file, and some file systems number their inodes anew when they are
//! mounted. It counts only where the file system gives the time of the last change as the birth time.
//!
//! Renaming the folder keeps the birth time. So does a snapshot of the volume, which goes unnoticed.

use super::transient::repeat;
use crate::logging::{Level, Line};
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The name of the file in the data folder.
pub(crate) const FILE: &str = "origin";
/// The most bytes that are read of the file.
const LONGEST: u64 = 128;
/// The name under which a new record is written.
const TEMPORARY: &str = "origin.tmp";

/// The way out for a node that waits or refuses because its folder is a copy.
pub(crate) const IF_NEWEST: &str =
    "if the node has not run since the copy was made, start it once with --accept-copy";

/// What tells a file from its copies.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Mark {
    inode: u64,
    /// In nanoseconds since 1970.
    birth: u128,
}

impl Mark {
    /// None if the file system has no birth times.
    fn of(file: &Metadata) -> Option<Self> {
        let birth = file.created().ok()?.duration_since(UNIX_EPOCH).ok()?.as_nanos();
        (birth > 0).then(|| Self { inode: file.ino(), birth })
    }

    /// Whether a file with the mark `found` is the one that was recorded. `changes` are the times of its last changes.
    fn is_of(self, found: Self, changes: [u128; 2]) -> bool {
        self.birth == found.birth || (self.inode == found.inode && changes.contains(&found.birth))
    }

    fn text(self) -> String {
        format!("inode {}\nbirth {}\n", self.inode, self.birth)
    }

    fn parse(text: &[u8]) -> Option<Self> {
        let text = str::from_utf8(text).ok()?.strip_prefix("inode ")?.strip_suffix('\n')?;
        let (inode, birth) = text.split_once("\nbirth ")?;
        Some(Self { inode: inode.parse().ok()?, birth: birth.parse().ok()? })
    }
}

/// What the file says about its folder.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Origin {
    Unrecorded,
    Same,
    Copy,
}

/// A record that cannot be read proves nothing, so its folder counts as a copy.
fn look(data: &Path) -> Origin {
    let mut text = Vec::new();
    let read = repeat(|| File::open(data.join(FILE))).and_then(|file| {
        (&file).take(LONGEST).read_to_end(&mut text)?;
        file.metadata()
    });
    match read.map(|file| Some((Mark::of(&file)?, changes(&file)))) {
        Err(error) if error.kind() == ErrorKind::NotFound => Origin::Unrecorded,
        Ok(None) => Origin::Unrecorded,
        Ok(Some((found, changes))) => match Mark::parse(&text) {
            Some(it) if it.is_of(found, changes) => Origin::Same,
            _ => Origin::Copy,
        },
        Err(_) => Origin::Copy,
    }
}

/// When the content and the inode of a file were last changed, in nanoseconds since 1970.
fn changes(file: &Metadata) -> [u128; 2] {
    [(file.mtime(), file.mtime_nsec()), (file.ctime(), file.ctime_nsec())].map(|(secs, nanos)| {
        let [secs, nanos] = [secs, nanos].map(|it| u64::try_from(it).unwrap_or(0));
        Duration::from_secs(secs).saturating_add(Duration::from_nanos(nanos)).as_nanos()
    })
}

/// Moves the times of the record's last changes, so that they differ from a true birth time. Then `rsync`, which skips files with the
/// same time, also replaces the record when it puts an older folder back.
fn touch(data: &Path) {
    // If this fails, fewer copies are noticed, and no original is taken for one.
    let _ = File::open(data.join(FILE)).and_then(|file| file.set_modified(SystemTime::now()));
}

/// Whether the folder is a copy that was not accepted yet.
pub(crate) fn is_copy(data: &Path) -> bool {
    look(data) == Origin::Copy
}

/// Writes the record of a locked folder that has none, or whose operator vouches for it. Returns [`is_copy`].
pub(crate) fn check(data: &Path, accept_copy: bool) -> bool {
    touch(data);
    let (origin, folder) = (look(data), data.display());
    match (origin, accept_copy) {
        (Origin::Copy, false) => return true,
        (Origin::Copy, true) => {
            warn(format!("{folder} is a copy, and is used because of --accept-copy"))
        }
        (_, true) => warn(format!(
            "{folder} is no copy; leave out --accept-copy, or an older copy would be used without a check"
        )),
        (_, false) => {}
    }
    if origin != Origin::Same {
        accept(data);
    }
    is_copy(data) && !accept_copy
}

/// Records that the folder is the node's own from now on.
pub(crate) fn accept(data: &Path) {
    if let Err(error) = write(data) {
        warn(format!("the check whether {} is a copy is off: {error}", data.display()));
    }
}

fn write(data: &Path) -> io::Result<()> {
    let temporary = data.join(TEMPORARY);
    let written = File::create(&temporary).and_then(|mut file| {
        let mark = Mark::of(&file.metadata()?);
        let mark = mark.ok_or_else(|| io::Error::other("its file system has no birth times"))?;
        file.write_all(mark.text().as_bytes())?;
        file.sync_all()?;
        fs::rename(&temporary, data.join(FILE))
    });
    // A file that stays does no harm.
    let _ = fs::remove_file(temporary);
    written.and_then(|()| File::open(data)?.sync_all())
}

fn warn(line: String) {
    Line::new(Level::Warn, line).log();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_birth_time_that_follows_changes_counts_only_with_another_inode() {
        let recorded = Mark { inode: 1, birth: 10 };
        for (inode, birth, is_same) in [
            (1, 10, true),
            (2, 10, true),
            (1, 20, false),
            (1, 30, true),
            (1, 31, true),
            (2, 30, false),
        ] {
            assert_eq!(recorded.is_of(Mark { inode, birth }, [30, 31]), is_same, "{inode} {birth}");
        }
    }

    #[test]
    fn a_folder_is_a_copy_until_the_operator_accepts_it() {
        let folder = tempfile::tempdir().unwrap();
        let (data, file) = (folder.path(), folder.path().join(FILE));
        assert!(!check(data, false) && !check(data, false), "a folder without a record");
        assert_eq!(fs::read_dir(data).unwrap().count(), 1);
        let Mark { inode, birth } = Mark::parse(&fs::read(&file).unwrap()).unwrap();
        for (later, is_other) in [(0, false), (1, true)] {
            fs::write(&file, Mark { inode: inode + 1, birth: birth + later }.text()).unwrap();
            assert_eq!(check(data, false), is_other);
        }
        assert!(!check(data, true) && !check(data, false), "the operator's word lasts");
        fs::write(&file, "inode").unwrap();
        assert!(check(data, false), "a damaged record");
    }
}
