//! The record of how far the group's time is behind this node's civil clock (C19). It exists only if that clock was set forward.

use super::small_value;
use crate::group::hybrid::StartError;
use quorate::time::Span;
use std::path::{Path, PathBuf};

/// The subfolder of the council's data folder that has the record.
const FOLDER: &str = "held-back";
/// A smaller change is not written. The time catches up by so much in 100 s.
const PRECISION: Span = Span::millis(25);

pub(crate) struct HeldBack {
    folder: PathBuf,
    /// What the record says, if that is known.
    stored: Option<Span>,
}

impl HeldBack {
    pub(crate) fn new(data: &Path) -> Self {
        Self { folder: data.join(FOLDER), stored: None }
    }

    pub(crate) fn read(&mut self) -> Result<Span, StartError> {
        if let Some(stored) = self.stored {
            return Ok(stored);
        }
        let bytes = small_value::read(&self.folder).map_err(StartError::HeldBack)?;
        let micros =
            bytes.map_or(Ok([0; 8]), |it| it.try_into()).map_err(|_| StartError::Record)?;
        Ok(*self.stored.insert(Span::micros(u64::from_le_bytes(micros))))
    }

    pub(crate) fn keep(&mut self, by: Span) -> Result<(), StartError> {
        if self.read()?.as_micros().abs_diff(by.as_micros()) >= PRECISION.as_micros() {
            small_value::write(&self.folder, &by.as_micros().to_le_bytes())
                .map_err(StartError::HeldBack)?;
            self.stored = Some(by);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_start_reads_the_last_large_change() {
        let data = tempfile::tempdir().unwrap();
        let mut record = HeldBack::new(data.path());
        record.keep(Span::ZERO).unwrap();
        assert!(!data.path().join(FOLDER).exists());
        for (millis, stored) in [(3_600_000, 3_600_000), (3_599_990, 3_600_000), (0, 0), (500, 500)]
        {
            record.keep(Span::millis(millis)).unwrap();
            assert_eq!(HeldBack::new(data.path()).read().unwrap(), Span::millis(stored));
        }
    }
}
