//! The evidence files of a member that runs without a server.

use crate::logging::Line;
use crate::signing::evidence::Evidence;
use crate::signing::words::Names;
use crate::signing::{Accusation, Verifier};
use crate::storage::evidence;
use crate::storage::platform::Os;
use quorate::id::Members;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

/// Writes down the proof of each lie, once.
#[derive(Clone, Debug)]
pub struct EvidenceFolder {
    data: PathBuf,
    verifier: Arc<Verifier>,
    names: Names,
    /// One file is written at a time, so that the limit holds.
    writing: Arc<Mutex<()>>,
}

impl EvidenceFolder {
    /// The folder of a member with this data folder. It is created with the first file.
    #[must_use]
    pub fn new(data: &Path, verifier: Arc<Verifier>) -> Self {
        Self { data: data.to_owned(), verifier, names: Names::default(), writing: Arc::default() }
    }

    /// Calls the members by these names in the log.
    pub(super) fn with_names(self, names: Names) -> Self {
        Self { names, ..self }
    }

    /// Writes an evidence file on a thread of its own, because the member must not wait for it. The log says where the file
    /// is.
    pub fn keep(&self, accusation: &Accusation) {
        let Some(it) = Evidence::of(accusation, &self.verifier) else { return };
        let (folder, liar) = (self.clone(), self.names.of(accusation.by()));
        let write = move || {
            let _alone = folder.writing.lock().unwrap_or_else(PoisonError::into_inner);
            evidence::keep(&Os, &folder.data, &it, &liar).iter().for_each(Line::log);
        };
        // The log names the liar in any case.
        drop(thread::Builder::new().name("evidence".to_owned()).spawn(write));
    }

    /// The members that the files in this folder convict, by their present keys.
    #[must_use]
    pub fn accused(&self) -> Members {
        evidence::accused(&Os, &self.data, &self.verifier)
    }
}
