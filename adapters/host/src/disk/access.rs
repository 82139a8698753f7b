//! Who may use the files that replace others. An operator often runs a command as another user than the node.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::Path;

const GROUP: u32 = 0o070;
const GROUP_WRITES: u32 = 0o020;
const STICKY: u32 = 0o1000;

/// Creates a file with the owner, the group and the mode of a `former` one, or else with the `usual` mode less the umask.
/// If this user may not give it that group, its group gets no more than all users.
pub fn create_like(path: &Path, former: Option<Metadata>, usual: u32) -> io::Result<File> {
    // Another process may have opened a file that a crash has left.
    let _ = fs::remove_file(path);
    let first = if former.is_some() { 0o600 } else { usual };
    let file = File::options().write(true).create_new(true).mode(first).open(path)?;
    if let Some(former) = former {
        let mut mode = former.mode() & 0o777;
        if give(&file, &former)?.gid() != former.gid() {
            mode &= !GROUP | (mode << 3);
        }
        if_allowed(file.set_permissions(Permissions::from_mode(mode)))?;
    }
    Ok(file)
}

/// Gives a file, or a folder with all that it has, to those who may write in `folder`.
pub(crate) fn hand_over(folder: &Path, new: &Path) -> io::Result<()> {
    let (wanted, file) = (fs::metadata(folder)?, File::open(new)?);
    if file.metadata()?.is_dir() {
        fs::read_dir(new)?.try_for_each(|entry| hand_over(folder, &entry?.path()))?;
    }
    let got = give(&file, &wanted)?;
    // On a volume that belongs to a group, the node may be any of its users.
    let is_shared = wanted.mode() & (GROUP_WRITES | STICKY) == GROUP_WRITES;
    if is_shared && got.gid() == wanted.gid() && (got.uid() == 0 || got.uid() != wanted.uid()) {
        let mode = got.mode() | ((got.mode() >> 3) & GROUP);
        if_allowed(file.set_permissions(Permissions::from_mode(mode)))?;
    }
    Ok(())
}

/// Creates a folder and those above it, for those who may write in the last one that exists.
pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let first = path.ancestors().take_while(|it| !it.exists()).last();
    fs::create_dir_all(&path)?;
    first.and_then(|it| Some(hand_over(it.parent()?, it))).unwrap_or(Ok(()))
}

/// Sets the group and the owner, as far as this user may. Returns what the file has then.
fn give(file: &File, like: &Metadata) -> io::Result<Metadata> {
    if_allowed(fchown(file, None, Some(like.gid())))?;
    if_allowed(fchown(file, Some(like.uid()), None))?;
    file.metadata()
}

/// Only root gives files away, a user namespace lacks most ids, and some file systems have no owners.
fn if_allowed(changed: io::Result<()>) -> io::Result<()> {
    changed.or_else(|error| match error.kind() {
        ErrorKind::PermissionDenied | ErrorKind::InvalidInput | ErrorKind::Unsupported => Ok(()),
        _ => Err(error),
    })
}
