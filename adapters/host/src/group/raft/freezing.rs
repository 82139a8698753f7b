//! A replica with its state in memory, whose large snapshots a job encodes and saves. So they stop neither the event loop nor the log.

use super::driver::Core;
use super::jobs::{Finished, Job, Working, job};
use crate::disk::snapshot::{self, Snapshots};
use crate::group::Stopped;
use crate::observer::Observed;
use crate::service::Service;
use crate::storage::files::key_of;
use crate::storage::platform::Platform;
use crate::storage::store::DiskFailed;
use quorate::id::EntryId;
use quorate::replica::{Encoded, Input, Output, Replica};
use quorate::time::{Instant, Now};
use quorate::{Outbox, Refused};
use std::path::PathBuf;

pub(crate) struct Freezing<S: Service, P> {
    pub(crate) replica: Replica<S>,
    pub(crate) platform: P,
    /// The folder of the snapshots.
    pub(crate) folder: PathBuf,
    pub(crate) has_job: bool,
}

type Saved = Result<Encoded, snapshot::Error>;

impl<S: Service, P: Platform> Working<S> for Freezing<S, P> {
    #[inline]
    fn next_job(&mut self) -> Option<Job> {
        let frozen = self.replica.freeze(S::frozen)?;
        self.has_job = true;
        let (platform, folder) = (self.platform.clone(), self.folder.clone());
        Some(job(move || -> Saved {
            platform.in_background(|| {
                let encoded = frozen.encode();
                if let Some((snapshot, bytes)) = encoded.snapshot() {
                    let snapshots = Snapshots::open(platform.open(&folder)?)?;
                    snapshots.save_gently(key_of(&snapshot), bytes)?;
                    snapshots.remove_older(key_of(&snapshot))?;
                }
                Ok(encoded)
            })
        }))
    }

    fn finish(
        &mut self,
        now: Now,
        result: Finished,
        out: &mut Observed<'_>,
    ) -> Result<(), Stopped> {
        self.has_job = false;
        let Ok(saved) = result.downcast::<Saved>() else { return Ok(()) };
        if let Some(snapshot) =
            self.replica.adopt(saved.map_err(|it| DiskFailed(it.to_string()))?, out)
        {
            // Only a replica that has stopped refuses this.
            let _ = self.step(now, Input::Stored(snapshot), out);
        }
        Ok(())
    }
}

impl<S: Service, P: Platform> Core<S> for Freezing<S, P> {
    fn replica(&self) -> &Replica<S> {
        &self.replica
    }

    fn deadline(&self) -> Option<Instant> {
        Core::deadline(&self.replica)
    }

    fn figures(&self) -> Vec<(&'static str, u64)> {
        vec![("snapshot_running", self.has_job.into())]
    }

    fn recall_commit(&mut self, entry: EntryId) {
        self.replica.recall_commit(entry);
    }

    fn step<X: Outbox<Output>>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        Core::step(&mut self.replica, now, input, out)
    }
}
