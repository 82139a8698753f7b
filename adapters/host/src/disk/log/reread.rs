//! Reads single batches again, so that a caller need not keep in memory what it may have to append anew.

use super::{Error, Log, record, segment};
use crate::disk::Disk;

/// Records that begin within so many bytes are read at once, with all that is between them.
const NEAR: u64 = 256 << 10;

/// Where a batch is. Places are ordered as their batches are.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Place {
    pub(crate) segment: u64,
    /// That of its record in the segment.
    pub(super) offset: u64,
    /// That of the batch.
    pub(super) length: u32,
}

#[allow(dead_code, reason = "only the feature `node` uses it")]
impl Place {
    pub(crate) fn bytes(self) -> u64 {
        self.length.into()
    }

    fn is_near(self, other: Self) -> bool {
        self.offset / NEAR == other.offset / NEAR
    }

    /// Where its record begins, counted from that of an earlier batch nearby.
    fn after(self, first: Self) -> usize {
        self.offset.saturating_sub(first.offset) as usize
    }
}

#[allow(dead_code, reason = "only the feature `node` uses it")]
impl<D: Disk> Log<D> {
    /// As [`append`](Self::append), and returns where the batch is.
    pub(crate) fn append_located(&mut self, payload: &[u8]) -> Result<Place, Error> {
        self.append(payload)?;
        let end = self.written.saturating_add(self.buffer.len() as u64);
        let offset = end.saturating_sub(record::size(payload.len()) as u64);
        Ok(Place { segment: self.segment.identity, offset, length: payload.len() as u32 })
    }

    /// Passes the batches at these places to `take`, in the order of the log. They must be durable, and their segments must not be trimmed.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if a record has changed, or [`Error::Disk`].
    pub(crate) fn reread(
        &self,
        mut places: Vec<Place>,
        mut take: impl FnMut(&[u8]),
    ) -> Result<(), Error> {
        places.sort_unstable();
        let mut bytes = Vec::new();
        for run in places.chunk_by(|one, next| one.segment == next.segment) {
            let Some(first) = run.first() else { continue };
            let (file, header) = segment::open(&self.disk, first.segment, self.segment.ending)?;
            let seed = header.seed();
            for near in run.chunk_by(|one, next| one.is_near(*next)) {
                let Some((&first, &last)) = near.first().zip(near.last()) else { continue };
                let rest = record::HEADER.saturating_add(last.length as usize);
                bytes.resize(last.after(first).saturating_add(rest), 0);
                self.disk.read_at(&file, first.offset, &mut bytes)?;
                for place in near {
                    let why = "a durable record has changed";
                    let damaged =
                        || Error::Corrupt { file: header.name(), offset: place.offset, why };
                    take(
                        record::find(&bytes, place.after(first), seed).ok_or_else(damaged)?.payload,
                    );
                }
            }
        }
        Ok(())
    }
}
