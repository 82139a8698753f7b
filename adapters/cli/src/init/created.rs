//! Creates files and folders, never in the place of others, and removes them again unless all could be written.

use crate::keys::not_written;
use crate::verdict::{Failure, Verdict};
use quorate_host::signing::{Keys, PublicKey};
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

/// What was created, in this order. Dropping the value removes it.
#[derive(Default)]
pub(super) struct Created(Vec<PathBuf>);

/// Refuses a path at which something is, also a link that leads nowhere.
pub(super) fn vacant(path: &Path) -> Verdict {
    match path.symlink_metadata() {
        Ok(_) => Err(Failure::Refused(format!(
            "{} is there already, and `quorate init` overwrites nothing; give another folder",
            path.display()
        ))),
        Err(_) => Ok(()),
    }
}

impl Created {
    pub(super) fn file(&mut self, file: &Path, content: &[u8], mode: u32) -> Verdict {
        self.folders_of(file)?;
        let failed = |error| not_written(file, &error);
        let mut options = OpenOptions::new();
        let mut new = options.write(true).create_new(true).mode(mode).open(file).map_err(failed)?;
        self.0.push(file.to_owned());
        new.write_all(content).and_then(|()| new.sync_all()).map_err(failed)
    }

    /// Creates the file of a key that signs votes or critical commands.
    pub(super) fn signing_key(&mut self, file: &Path) -> Result<PublicKey, Failure> {
        self.folders_of(file)?;
        vacant(file)?;
        let keys = Keys::load_or_create(file).map_err(|error| not_written(file, &error))?;
        self.0.push(file.to_owned());
        Ok(keys.public())
    }

    pub(super) fn keep(mut self) {
        self.0.clear();
    }

    fn folders_of(&mut self, file: &Path) -> Verdict {
        let folders: Vec<_> = file.ancestors().skip(1).collect();
        for folder in folders.into_iter().rev() {
            if !folder.as_os_str().is_empty() && !folder.is_dir() {
                fs::create_dir(folder).map_err(|error| not_written(folder, &error))?;
                self.0.push(folder.to_owned());
            }
        }
        Ok(())
    }
}

impl Drop for Created {
    fn drop(&mut self) {
        for path in self.0.iter().rev() {
            let _ = fs::remove_file(path).or_else(|_| fs::remove_dir(path));
        }
    }
}
