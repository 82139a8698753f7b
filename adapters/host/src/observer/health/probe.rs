//! Finds out whether the disk of a data folder takes writes, also while the node has nothing to write.
//!
//! A probe is a job of its own that writes and syncs a small file, so a disk that hangs stops nothing else. One probe runs at a
//! time. The file loses its name before it is written, and leaves nothing in the folder.

use super::{Readiness, STALL};
use crate::disk::{Disk, Error, GONE};
use quorate::time::{Instant, Span};
use std::io::ErrorKind;
use std::path::PathBuf;

/// For how long the result of a probe counts. So there is at most one probe in this time.
const FRESH: Span = Span::secs(1);
/// The name of the file.
const NAME: &str = "probe";

/// The result of a probe: why the disk took no write, if it did not.
pub(crate) type Probed = Result<(), String>;

#[derive(Debug)]
enum Probe {
    None,
    /// It has begun at this time.
    Runs(Instant),
    /// It has ended at this time.
    Ended(Instant, Probed),
}

/// The probes of one data folder.
#[derive(Debug)]
pub(crate) struct DiskProbe {
    folder: PathBuf,
    last: Probe,
    is_wanted: bool,
}

impl DiskProbe {
    pub(crate) const fn new(folder: PathBuf) -> Self {
        Self { folder, last: Probe::None, is_wanted: false }
    }

    /// Whether the disk takes writes. Wants a probe unless one runs or has just ended.
    pub(crate) fn check(&mut self, now: Instant) -> Readiness {
        self.judge(now).unwrap_or_else(|| {
            (self.last, self.is_wanted) = (Probe::Runs(now), true);
            checking()
        })
    }

    /// Whether the server must begin a [`probe`]. True once for each.
    pub(crate) fn is_wanted(&mut self) -> bool {
        std::mem::take(&mut self.is_wanted)
    }

    pub(crate) fn ended(&mut self, now: Instant, result: Probed) {
        self.last = Probe::Ended(now, result);
    }

    /// What is wrong with the disk, if that is known without another probe.
    pub(crate) fn trouble(&self, now: Instant) -> Option<String> {
        match self.judge(now)? {
            Readiness::NotReady(why) => Some(why),
            _ => None,
        }
    }

    /// What the last probe says. `None` if it is too old.
    fn judge(&self, now: Instant) -> Option<Readiness> {
        let folder = self.folder.display();
        Some(match &self.last {
            Probe::None => return None,
            Probe::Ended(at, _) if now.since(*at) >= FRESH => return None,
            Probe::Ended(_, Ok(())) => Readiness::Ready,
            Probe::Ended(_, Err(error)) => Readiness::NotReady(format!(
                "the disk takes no write in {folder}: {error}; free some space, or check the disk"
            )),
            Probe::Runs(since) if now.since(*since) < STALL => checking(),
            Probe::Runs(since) => Readiness::NotReady(format!(
                "the disk has not finished a write in {folder} for {} s; check the disk",
                now.since(*since).as_millis() / 1_000
            )),
        })
    }
}

fn checking() -> Readiness {
    Readiness::Checking("the node waits for its disk".to_owned())
}

/// Writes and syncs the file.
pub(crate) fn probe(disk: &impl Disk) -> Probed {
    let write = || {
        let file = disk.create_to_write(NAME)?;
        disk.remove(NAME)?;
        disk.write_at(&file, 0, NAME.as_bytes())?;
        disk.sync(&file)
    };
    write().map_err(|error| match error {
        Error::Full { .. } => "No space left on device".to_owned(),
        Error::Missing { .. } => GONE.to_owned(),
        Error::Io { source, .. } if source.kind() == ErrorKind::NotFound => GONE.to_owned(),
        Error::Io { source, .. } => source.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    #[test]
    fn a_probe_leaves_no_file_and_fails_in_a_folder_that_is_gone() {
        let folder = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(folder.path()).unwrap();
        assert_eq!(probe(&disk), Ok(()));
        assert_eq!(disk.list().unwrap(), [""; 0]);
        drop(folder);
        assert_eq!(probe(&disk), Err(GONE.to_owned()));
    }

    #[test]
    fn one_probe_runs_at_a_time_and_its_result_counts_for_a_second() {
        let at = |millis| Instant::ORIGIN.after(Span::millis(millis));
        let mut it = DiskProbe::new("data".into());
        assert_eq!((it.check(at(0)), it.is_wanted()), (checking(), true));
        assert_eq!((it.check(at(4_999)), it.is_wanted()), (checking(), false));
        assert!(it.trouble(at(5_000)).unwrap().contains("in data for 5 s"));
        it.ended(at(6_000), Err("full".to_owned()));
        assert!(it.trouble(at(6_999)).unwrap().contains("no write in data: full"));
        assert_eq!((it.check(at(7_000)), it.is_wanted()), (checking(), true));
        it.ended(at(7_001), Ok(()));
        assert_eq!(it.check(at(7_002)), Readiness::Ready);
    }
}
