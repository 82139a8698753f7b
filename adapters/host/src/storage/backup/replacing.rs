//! Replaces the content of a data folder as a whole. A crash leaves the former content, or the new one, or a folder that no
//! node opens until this is [finished](finish).
//!
//! 1. The new content is written to the subfolder `next.tmp`, synced, and renamed to `next`.
//! 2. The former content moves to the subfolder `before-N`, beginning with its `identity`. N is the new incarnation.
//! 3. `next` becomes `arriving`, and its files move up, `identity` last.
//!
//! Files that are not a node's own stay where they are.

use super::Error;
use crate::disk::access::{create_folder, hand_over};
use crate::disk::folder::{self, ARRIVING, IDENTITY, LOCK, NEXT, OWN};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

const TEMPORARY: &str = "next.tmp";
/// How the names of subfolders with former content begin.
const BEFORE: &str = "before-";

/// Replaces the content. `write` makes the new one in an empty folder. Returns the subfolder with the former content, if there
/// was any.
pub(crate) fn replace(
    data: &Path,
    write: impl FnOnce(&Path) -> Result<(), Error>,
) -> Result<Option<PathBuf>, Error> {
    create_folder(data).map_err(|error| failed(data, error))?;
    let _lock = folder::lock(data, &data.display().to_string())?;
    check_place(data)?;
    let lock = data.join(LOCK);
    hand_over(data, &lock).map_err(|error| failed(&lock, error))?;
    let (temporary, next) = (data.join(TEMPORARY), data.join(NEXT));
    if temporary.exists() {
        fs::remove_dir_all(&temporary).map_err(|error| failed(&temporary, error))?;
    }
    write(&temporary)?;
    let moved = hand_over(data, &temporary)
        .and_then(|()| fs::rename(&temporary, &next))
        .and_then(|()| sync(data));
    moved.map_err(|error| failed(&next, error))?;
    finish_locked(data)
}

/// Finishes a replacement that was interrupted. Returns whether there was one.
pub(crate) fn finish(data: &Path) -> Result<bool, Error> {
    if !data.join(NEXT).exists() && !data.join(ARRIVING).exists() {
        return Ok(false);
    }
    let _lock = folder::lock(data, &data.display().to_string())?;
    finish_locked(data).map(|_| true)
}

/// A subfolder with the content from before a replacement.
pub(crate) fn former_in(data: &Path) -> Option<PathBuf> {
    let mut all = fs::read_dir(data).ok()?.flatten();
    all.find(|it| it.file_name().to_string_lossy().starts_with(BEFORE)).map(|it| it.path())
}

fn finish_locked(data: &Path) -> Result<Option<PathBuf>, Error> {
    let (next, arriving) = (data.join(NEXT), data.join(ARRIVING));
    let mut before = None;
    if next.exists() {
        let incarnation = folder::incarnation_in(&next).unwrap_or(0);
        let former = data.join(format!("{BEFORE}{incarnation}"));
        let moved = move_all(data, &former, true);
        before = moved.map_err(|error| failed(data, error))?.then_some(former);
        let renamed = fs::rename(&next, &arriving).and_then(|()| sync(data));
        renamed.map_err(|error| failed(&next, error))?;
    }
    move_all(&arriving, data, false)
        .and_then(|_| fs::remove_dir_all(&arriving))
        .and_then(|()| sync(data))
        .map_err(|error| failed(&arriving, error))?;
    Ok(before)
}

/// Refuses a folder with parts on other file systems: they could not be moved.
fn check_place(data: &Path) -> Result<(), Error> {
    let device = fs::metadata(data).map_err(|error| failed(data, error))?.dev();
    let parts = OWN.iter().map(|name| data.join(name));
    let is_elsewhere = |path: &PathBuf| {
        fs::symlink_metadata(path).is_ok_and(|it| it.is_symlink() || it.dev() != device)
    };
    parts.into_iter().find(is_elsewhere).map_or(Ok(()), |path| Err(Error::Elsewhere { path }))
}

/// Moves the files and subfolders of a node from one folder to another: `identity` first or last. Returns whether there were
/// any.
fn move_all(from: &Path, to: &Path, identity_first: bool) -> io::Result<bool> {
    let mut names: Vec<_> = OWN.iter().filter(|name| from.join(name).exists()).collect();
    names.sort_by_key(|name| (**name == IDENTITY) != identity_first);
    if names.is_empty() {
        return Ok(false);
    }
    fs::create_dir_all(to)?;
    for name in names {
        // The order of the moves must hold on the disk too.
        if *name == IDENTITY && !identity_first {
            sync(to)?;
        }
        fs::rename(from.join(name), to.join(name))?;
        if *name == IDENTITY {
            sync(from)?;
        }
    }
    sync(to)?;
    sync(from)?;
    Ok(true)
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

fn failed(path: &Path, error: io::Error) -> Error {
    let error = crate::disk::Error::new("replace", path.display().to_string(), error);
    Error::Folder(error.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::folder::{Folder, Identity};
    use std::os::unix::fs::symlink;

    const NODE: Identity = Identity { group: 1, node: 2 };

    fn write_new(path: &Path) -> Result<(), Error> {
        let _ = Folder::open(path, NODE)?;
        fs::write(path.join("begun"), "new").map_err(|error| failed(path, error))
    }

    fn names(folder: &Path) -> Vec<String> {
        let names = fs::read_dir(folder).unwrap().map(|it| it.unwrap().file_name());
        let mut names: Vec<_> = names.map(|it| it.into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn the_former_content_moves_to_a_subfolder() {
        let data = tempfile::tempdir().unwrap();
        drop(Folder::open(data.path(), NODE).unwrap());
        for name in ["members", "node.toml"] {
            fs::write(data.path().join(name), "").unwrap();
        }
        let before = replace(data.path(), write_new).unwrap().unwrap();
        assert_eq!(names(&before), ["identity", "members"]);
        let before = before.file_name().unwrap().to_str().unwrap().to_owned();
        assert_eq!(names(data.path()), [&before, "begun", "identity", "lock", "node.toml"]);
        drop(Folder::open(data.path(), NODE).unwrap());
    }

    #[test]
    fn a_log_at_another_place_is_not_moved() {
        let (data, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        symlink(other.path(), data.path().join("log")).unwrap();
        let refused = replace(data.path(), write_new).unwrap_err().to_string();
        assert!(refused.contains("/log is a link"), "{refused}");
        assert_eq!(names(data.path()), ["lock", "log"]);
    }

    /// Each crash between two moves leaves a folder that no node opens, and from which the replacement can go on.
    #[test]
    fn an_interrupted_replacement_is_finished() {
        let old = ["identity", "group", "log", "members"];
        for moved in 0..=old.len() + 2 {
            let data = tempfile::tempdir().unwrap();
            let path = data.path();
            write_new(&path.join(NEXT)).unwrap();
            let incarnation = folder::incarnation_in(&path.join(NEXT)).unwrap();
            let before = path.join(format!("{BEFORE}{incarnation}"));
            fs::create_dir(&before).unwrap();
            for (place, name) in old.into_iter().enumerate() {
                let folder = if place < moved { &before } else { path };
                fs::write(folder.join(name), "").unwrap();
            }
            if moved > old.len() {
                fs::rename(path.join(NEXT), path.join(ARRIVING)).unwrap();
            }
            if moved > old.len() + 1 {
                fs::rename(path.join(ARRIVING).join("begun"), path.join("begun")).unwrap();
            }
            let refused = Folder::open(path, NODE).unwrap_err().to_string();
            assert!(refused.contains("interrupted"), "{refused}");
            assert!(finish(path).unwrap());
            assert_eq!(names(&before), ["group", "identity", "log", "members"]);
            drop(Folder::open(path, NODE).unwrap());
            assert!(path.join("begun").exists() && !finish(path).unwrap());
        }
    }
}
