//! Puts together bytes whose chunks arrive in any order. So one datagram that is late or lost does not waste those after it.

use crate::bounded::List;
use crate::limits::{MOST, by_backend};

/// The most gaps in one copy. A chunk that would make another one is dropped.
const GAPS: usize = by_backend(1_024, 2);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Gap {
    start: usize,
    end: usize,
}

/// The parts of a list of bytes that have not arrived, in their order. The list has zeros there.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Gaps(List<Gap, GAPS>);

impl Gaps {
    pub(crate) const NONE: Self = Self(List::new());

    /// Where the bytes that have arrived end, from `offset` on.
    pub(crate) fn reach(&self, copy: &[u8], offset: usize) -> usize {
        let next = self.0.iter().find(|it| it.end > offset);
        next.map_or(copy.len(), |it| it.start).max(offset)
    }

    /// Takes a chunk, unless it is more than a window ahead. Bytes that have arrived stay as they are.
    pub(crate) fn put<const N: usize>(
        &mut self,
        copy: &mut List<u8, N>,
        offset: usize,
        chunk: &[u8],
    ) {
        let end = offset.saturating_add(chunk.len());
        let ahead = offset.saturating_sub(self.reach(copy, 0));
        if chunk.is_empty() || end > N || ahead > MOST.window_bytes as usize {
            return;
        }
        if offset > copy.len() {
            if self.0.push(Gap { start: copy.len(), end: offset }).is_err() {
                return;
            }
            copy.fill_up_to(offset, || 0);
        }
        while let Some(Gap { start, end }) = self.close(Gap { start: offset, end }) {
            let part = chunk.get(start.saturating_sub(offset)..).unwrap_or_default();
            let places = copy.get_mut(start..end).unwrap_or_default();
            places.iter_mut().zip(part).for_each(|(place, byte)| *place = *byte);
        }
        let _ = copy.extend(chunk.get(copy.len().saturating_sub(offset)..).unwrap_or_default());
    }

    /// Closes the first missing part of these bytes, and returns it.
    fn close(&mut self, arrived: Gap) -> Option<Gap> {
        let at = self.0.iter().position(|it| it.end > arrived.start && it.start < arrived.end)?;
        let gap = *self.0.get(at)?;
        let before = Gap { end: arrived.start, ..gap };
        let after = Gap { start: arrived.end, ..gap };
        let stays = |it: &Gap| it.start < it.end;
        if stays(&before) && stays(&after) && self.0.is_full() {
            return None;
        }
        self.0.remove(at);
        for it in [after, before].into_iter().filter(stays) {
            let _ = self.0.insert(at, it);
        }
        Some(Gap { start: gap.start.max(arrived.start), end: gap.end.min(arrived.end) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;

    #[test]
    fn chunks_that_overlap_and_come_in_any_order_make_the_whole() {
        let whole: [u8; 250] = core::array::from_fn(|it| u8::try_from(it + 1).unwrap());
        for seed in 0..100 {
            let rng = &mut Rng::new(seed);
            let mut gaps = Gaps::NONE;
            let mut copy = List::<u8, 250>::new();
            while gaps.reach(&copy, 0) < whole.len() {
                let offset = usize::try_from(rng.below(250)).unwrap();
                let end = (offset + usize::try_from(rng.below(40)).unwrap()).min(250);
                gaps.put(&mut copy, offset, &whole[offset..end]);
                let reach = gaps.reach(&copy, 0);
                assert_eq!(copy[..reach], whole[..reach]);
            }
        }
    }

    #[test]
    fn a_chunk_beyond_the_capacity_or_the_last_gap_is_dropped() {
        let mut gaps = Gaps::NONE;
        let mut copy = List::<u8, 4_000>::new();
        gaps.put(&mut copy, 3_999, &[1, 2]);
        (0..=GAPS).for_each(|it| gaps.put(&mut copy, 2 * it + 1, &[1]));
        assert_eq!(copy.len(), 2 * GAPS);
        gaps.put(&mut copy, 0, &[7; 4_000]);
        assert_eq!(gaps.reach(&copy, 0), 4_000);
        assert_eq!(copy[..2], [7, 1]);
    }
}
