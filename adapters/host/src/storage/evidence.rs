//! The evidence files in a member's data folder.

use crate::disk::{Disk as _, Error, RealDisk};
use crate::logging::{Level, Line};
use crate::signing::evidence::{Evidence, MOST, MemberKeys};
use crate::signing::words::Names;
use crate::signing::{Accusation, Verifier};
use quorate::id::Members;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

/// The name of the folder in the data folder.
const NAME: &str = "evidence";
/// How many files there are about one member. One is enough to replace it, so a liar cannot fill the disk.
const FOR_EACH: usize = 8;

/// Writes down the proof of each lie, once.
#[derive(Clone, Debug)]
pub struct EvidenceFolder {
    path: PathBuf,
    verifier: Arc<Verifier>,
    names: Names,
    /// One file is written at a time, so that the limit holds.
    writing: Arc<Mutex<()>>,
}

impl EvidenceFolder {
    /// The folder of a member with this data folder. It is created with the first file.
    #[must_use]
    pub fn new(data: &Path, verifier: Arc<Verifier>) -> Self {
        Self { path: data.join(NAME), verifier, names: Names::default(), writing: Arc::default() }
    }

    /// Calls the members by these names in the log.
    pub(crate) fn with_names(self, names: Names) -> Self {
        Self { names, ..self }
    }

    /// Writes an evidence file on a thread of its own, because the member must not wait for it. The log says where the file
    /// is.
    pub fn keep(&self, accusation: &Accusation) {
        let (by, Some(evidence)) = (accusation.by(), Evidence::of(accusation, &self.verifier))
        else {
            return;
        };
        let folder = self.clone();
        let write = move || {
            let (path, by) = (folder.path.display(), folder.names.of(by));
            let text = match folder.write(&evidence) {
                Ok(Some(name)) => {
                    format!("the evidence against {by} is in {path}/{name}")
                }
                Ok(None) => return,
                Err(error) => {
                    format!("the evidence against {by} cannot be written: {error}")
                }
            };
            Line::new(Level::Warn, text).log();
        };
        // The log names the liar in any case.
        drop(thread::Builder::new().name("evidence".to_owned()).spawn(write));
    }

    /// Writes a file, and returns its name. `None` if there is one about this lie, or enough about this member.
    pub(crate) fn write(&self, evidence: &Evidence) -> Result<Option<String>, Error> {
        let _alone = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let disk = RealDisk::open(&self.path)?;
        let (name, names) = (evidence.file_name(), disk.list()?);
        let about = format!("member{}-", evidence.by());
        let known = names.iter().filter(|it| it.starts_with(&about) && it.ends_with(".json"));
        if names.contains(&name) || known.count() >= FOR_EACH {
            return Ok(None);
        }
        // A crash may leave this file. The next one replaces it.
        let unfinished = "unfinished";
        let file = disk.create(unfinished, 0)?;
        disk.write_at(&file, 0, evidence.to_json().as_bytes())?;
        disk.sync(&file)?;
        disk.rename(unfinished, &name)?;
        disk.sync_folder()?;
        Ok(Some(name))
    }

    /// The members that the files in this folder convict, by their present keys.
    #[must_use]
    pub fn accused(&self) -> Members {
        let Ok(entries) = std::fs::read_dir(&self.path) else { return Members::NONE };
        let keys = MemberKeys::new(self.verifier.scope().group, self.verifier.roll().clone());
        let read = |path: PathBuf| {
            let mut text = String::new();
            File::open(path).ok()?.take(MOST as u64).read_to_string(&mut text).ok()?;
            Evidence::read(&text).ok().filter(|it| it.check(&keys).is_ok())
        };
        let most = FOR_EACH.saturating_mul(Members::MOST);
        let files = entries.flatten().take(most).map(|it| it.path());
        files.filter_map(read).map(|it| it.by()).collect()
    }
}
