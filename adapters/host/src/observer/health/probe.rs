//! Finds out whether the disk of a data folder takes writes, also while the node has nothing to write.
//!
//! A probe writes and syncs a small file on a thread of its own, so a disk that hangs stops nothing else. One probe runs at a
//! time. The file loses its name before it is written, and leaves nothing in the folder.

use super::{Readiness, STALL};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// For how long the result of a probe counts. So there is at most one probe in this time.
const FRESH: Duration = Duration::from_secs(1);
/// The name of the file.
const NAME: &str = "probe";

#[derive(Debug)]
enum Probe {
    None,
    /// It has begun at this time.
    Runs(Instant),
    /// It has ended at this time.
    Ended(Instant, io::Result<()>),
}

/// The probes of one data folder.
#[derive(Debug)]
pub(crate) struct DiskProbe {
    folder: PathBuf,
    last: Arc<Mutex<Probe>>,
}

impl DiskProbe {
    pub(crate) fn new(folder: PathBuf) -> Self {
        Self { folder, last: Arc::new(Mutex::new(Probe::None)) }
    }

    /// Whether the disk takes writes. Begins a probe unless one runs or has just ended.
    pub(crate) fn check(&self) -> Readiness {
        let mut last = lock(&self.last);
        self.judge(&last).unwrap_or_else(|| {
            let (file, shared) = (self.folder.join(NAME), Arc::clone(&self.last));
            let run = move || {
                let written = write(&file);
                *lock(&shared) = Probe::Ended(Instant::now(), written);
            };
            *last = match thread::Builder::new().name(NAME.to_owned()).spawn(run) {
                Ok(_) => Probe::Runs(Instant::now()),
                Err(error) => Probe::Ended(Instant::now(), Err(error)),
            };
            checking()
        })
    }

    /// What is wrong with the disk, if that is known without another probe.
    pub(crate) fn trouble(&self) -> Option<String> {
        match self.judge(&lock(&self.last))? {
            Readiness::NotReady(why) => Some(why),
            _ => None,
        }
    }

    /// What a probe says. `None` if it is too old.
    fn judge(&self, probe: &Probe) -> Option<Readiness> {
        let folder = self.folder.display();
        Some(match probe {
            Probe::None => return None,
            Probe::Ended(at, _) if at.elapsed() >= FRESH => return None,
            Probe::Ended(_, Ok(())) => Readiness::Ready,
            Probe::Ended(_, Err(error)) => Readiness::NotReady(format!(
                "the disk takes no write in {folder}: {error}; free some space, or check the disk"
            )),
            Probe::Runs(since) if since.elapsed() < STALL.into() => checking(),
            Probe::Runs(since) => Readiness::NotReady(format!(
                "the disk has not finished a write in {folder} for {} s; check the disk",
                since.elapsed().as_secs()
            )),
        })
    }
}

fn checking() -> Readiness {
    Readiness::Checking("the node waits for its disk".to_owned())
}

fn lock(probe: &Mutex<Probe>) -> MutexGuard<'_, Probe> {
    probe.lock().unwrap_or_else(PoisonError::into_inner)
}

fn write(path: &Path) -> io::Result<()> {
    let mut file = File::create(path)?;
    fs::remove_file(path)?;
    file.write_all(NAME.as_bytes())?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result_of(probe: &DiskProbe) -> Readiness {
        loop {
            match probe.check() {
                Readiness::Checking(_) => thread::sleep(Duration::from_millis(1)),
                known => return known,
            }
        }
    }

    #[test]
    fn a_probe_leaves_no_file_and_names_a_folder_that_takes_none() {
        let folder = tempfile::tempdir().unwrap();
        let probe = DiskProbe::new(folder.path().to_owned());
        while result_of(&probe) != Readiness::Ready {
            assert!(probe.trouble().is_none_or(|it| it.contains("has not finished")));
        }
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
        let lost = result_of(&DiskProbe::new(folder.path().join("lost")));
        assert!(matches!(&lost, Readiness::NotReady(why) if why.contains("lost")), "{lost:?}");
    }
}
