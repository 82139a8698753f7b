//! Notices a data folder that was copied or put back as files. Its node may have forgotten votes and acknowledgements.
//!
//! The file `origin` is never rewritten, and holds its own inode and birth time. The folder is a copy if both differ from what
//! the file says. One of them is not enough: some file systems number their inodes anew when they are mounted, and some report
//! another time as the birth time. Renaming the folder keeps both. So does a snapshot of the volume, which goes unnoticed.

use crate::console::{Level, Line};
use crate::passing::repeat;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::UNIX_EPOCH;

/// The name of the file in the data folder.
pub(crate) const FILE: &str = "origin";
/// The most bytes that are read of the file.
const LONGEST: u64 = 128;
/// Among how many new files the record takes the one with the highest inode: more than a data folder usually has.
const CANDIDATES: usize = 32;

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
    match read.map(|file| Mark::of(&file)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Origin::Unrecorded,
        Ok(None) => Origin::Unrecorded,
        Ok(Some(found)) => match Mark::parse(&text) {
            Some(it) if it.inode == found.inode || it.birth == found.birth => Origin::Same,
            _ => Origin::Copy,
        },
        Err(_) => Origin::Copy,
    }
}

/// Whether the folder is a copy that was not accepted yet.
pub(crate) fn is_copy(data: &Path) -> bool {
    look(data) == Origin::Copy
}

/// Writes the record of a locked folder that has none, or whose operator vouches for it. Returns [`is_copy`].
pub(crate) fn check(data: &Path, accept_copy: bool) -> bool {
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
    // File systems give the inodes of a deleted folder to the next files, lowest first. So a copy that is put in the place of the
    // folder would often get the same inode for this file, unless that is higher than the others.
    let names: Vec<_> = (0..CANDIDATES).map(|it| data.join(format!("{FILE}.{it}.tmp"))).collect();
    let create = |name| Ok((File::create(name)?.metadata()?.ino(), name));
    let created: io::Result<Vec<_>> = names.iter().map(create).collect();
    let written = created.and_then(|created| {
        let (_, name) = created.into_iter().max().ok_or(ErrorKind::NotFound)?;
        let mut file = File::options().write(true).open(name)?;
        let mark = Mark::of(&file.metadata()?);
        let mark = mark.ok_or_else(|| io::Error::other("its file system has no birth times"))?;
        file.write_all(mark.text().as_bytes())?;
        file.sync_all()?;
        fs::rename(name, data.join(FILE))
    });
    for name in names {
        // A file that stays does no harm.
        let _ = fs::remove_file(name);
    }
    written.and_then(|()| File::open(data)?.sync_all())
}

fn warn(line: String) {
    Line::new(Level::Warn, line).log();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_a_copy_only_if_both_the_inode_and_the_birth_time_differ() {
        let folder = tempfile::tempdir().unwrap();
        let (data, file) = (folder.path(), folder.path().join(FILE));
        assert!(!check(data, false), "a folder without a record");
        assert_eq!(fs::read_dir(data).unwrap().count(), 1);
        let Mark { inode, birth } = Mark::parse(&fs::read(&file).unwrap()).unwrap();
        for (more, later, is_other) in [(0, 0, false), (1, 0, false), (0, 1, false), (1, 1, true)] {
            fs::write(&file, Mark { inode: inode + more, birth: birth + later }.text()).unwrap();
            assert_eq!(check(data, false), is_other);
        }
        assert!(!check(data, true) && !check(data, false), "the operator's word lasts");
        fs::write(&file, "inode").unwrap();
        assert!(check(data, false), "a damaged record");
    }
}
