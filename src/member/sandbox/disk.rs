//! Two files behind a page cache.

use crate::member::Bytes;
use crate::rng::Rng;
use alloc::vec::Vec;

/// A file, and the bytes to append. `None` erases it.
type Write = (usize, Option<Bytes>);

/// The files of a member.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    /// What a power failure leaves at least.
    pub durable: [Vec<u8>; 2],
    cached: Vec<Write>,
    /// How many of those the present sync covers.
    syncing: usize,
}

fn apply(files: &mut [Vec<u8>; 2], (file, bytes): &Write) {
    match (files.get_mut(*file), bytes) {
        (Some(file), Some(bytes)) => file.extend_from_slice(bytes),
        (Some(file), None) => file.clear(),
        (None, _) => {}
    }
}

impl Disk {
    pub(super) fn write(&mut self, file: usize, bytes: Option<Bytes>) {
        self.cached.push((file, bytes));
    }

    pub(super) const fn begin_sync(&mut self) {
        self.syncing = self.cached.len();
    }

    pub(super) fn end_sync(&mut self) {
        self.cached
            .drain(..core::mem::take(&mut self.syncing))
            .for_each(|it| apply(&mut self.durable, &it));
    }

    /// What a process reads.
    #[must_use]
    pub fn read(&self) -> [Vec<u8>; 2] {
        let mut files = self.durable.clone();
        self.cached.iter().for_each(|it| apply(&mut files, it));
        files
    }

    /// Each file keeps some of its first writes. Any of them may have zeros in the place of its end.
    pub(super) fn lose_power(&mut self, rng: &mut Rng) {
        let mut is_cut = [false; 2];
        for (file, mut bytes) in self.cached.drain(..) {
            let Some(is_cut) = is_cut.get_mut(file) else { continue };
            *is_cut |= rng.below(3) == 0;
            if let Some(bytes) = bytes.as_mut().filter(|_| rng.below(4) == 0) {
                let kept = usize::try_from(rng.below(bytes.len() as u64)).unwrap_or(0);
                bytes.iter_mut().skip(kept).for_each(|it| *it = 0);
            }
            if !*is_cut {
                apply(&mut self.durable, &(file, bytes));
            }
        }
        self.syncing = 0;
    }
}
