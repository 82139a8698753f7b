//! Files with certificates and private keys: how they are read, and who else may read them.

use super::Error;
use crate::logging::tell;
use crate::sorted::SortedSet;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// The largest file with certificates or keys that is read, in bytes.
const LARGEST: u64 = 1 << 20;
/// The most files about which this process remembers that it has warned.
const WARNINGS: usize = 64;

/// Reads a PEM file of at most 1 MiB, in any encoding in which people save text.
///
/// # Errors
/// [`Error`]. A longer file, a pipe and a device are refused before they are opened.
pub fn read_file(file: &Path) -> Result<Vec<u8>, Error> {
    let unread = |error: io::Error| {
        let advice = match error.kind() {
            io::ErrorKind::NotFound => "`quorate keys` makes such files",
            _ => "check its owner and its mode",
        };
        Error::of(file, format_args!("cannot be read ({error}); {advice}"))
    };
    let metadata = fs::metadata(file).map_err(unread)?;
    if !metadata.is_file() {
        return Err(Error::of(file, "is no regular file; give a PEM file"));
    }
    if metadata.len() > LARGEST {
        return Err(Error::of(file, "is longer than 1 MiB; give a PEM file"));
    }
    let mut bytes = Vec::new();
    File::open(file).and_then(|it| it.take(LARGEST).read_to_end(&mut bytes)).map_err(unread)?;
    Ok(crate::text::plain(&bytes).into_owned())
}

/// Warns, once for each file, if others than its owner have access to a file with a private key.
pub fn warn_if_shared(file: &Path) {
    static WARNED: Mutex<SortedSet<PathBuf>> = Mutex::new(SortedSet::new());
    let mode = fs::metadata(file).map_or(0, |it| mode(&it));
    let who = match mode {
        _ if mode & 0o007 != 0 => "all users have",
        _ if mode & 0o070 != 0 => "its group has",
        _ => return,
    };
    let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
    if warned.len() >= WARNINGS {
        warned.clear();
    }
    if warned.insert(file.to_owned()) {
        tell(format_args!(
            "warning: {} has mode {mode:04o}, so {who} access to the private key; unless that is meant, use chmod 600",
            file.display()
        ));
    }
}

/// The permissions of a file's owner, its group and all others, in three octal digits.
pub(crate) fn mode(metadata: &fs::Metadata) -> u32 {
    std::os::unix::fs::MetadataExt::mode(metadata) & 0o777
}
