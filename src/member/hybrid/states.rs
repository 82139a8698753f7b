//! The records of the council's states.
//!
//! Each position has a checkpoint (C5), and a state has an answer for every client and all commands that wait. So from rules 8 on a record
//! holds only the *difference* from the state of the record before it. The council's member still holds that state, so the difference needs no copy.
//!
//! A record is the checkpoint, and then the state or [`MARK`] and pieces. A *piece* is some new bytes, and then a range of the former state.

use super::keyring::state_digest;
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink, take};
use crate::council::member::{SHORT_WINDOW, StateBytes};
use crate::limits::{COUNCIL_STATE, by_backend};
use crate::member::Keys;
use crate::member::mode::Context;
use crate::member::records::{Kind, Records};
use crate::pbft::Checkpoint;
use core::ops::Range;

/// A state begins with its position, which is never this one. So a program that knows no differences refuses the files.
const MARK: [u8; 8] = [0xff; 8];
/// The most differences in a row. A restart copies the state once for each.
const CHAINED: u8 = 64;
/// The length of the blocks of the former state that are looked for. A board has short states, and flash that wears out.
const BLOCK: usize = by_backend(32, 16);

/// The state in the last record of the present file, if the next record may refer to it.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct LastState(Option<Last>);

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Last {
    checkpoint: Checkpoint,
    chained: u8,
}

impl LastState {
    /// Call this when an image or a council begins, because a restart reads no earlier record.
    pub(super) const fn forget(&mut self) {
        self.0 = None;
    }

    /// Writes a state, as its difference from `former` if that is in the last record. The next record may be a difference if the council
    /// `has_rules_8`.
    pub(super) fn record(
        &mut self,
        checkpoint: Checkpoint,
        state: &[u8],
        former: Option<(Checkpoint, &[u8])>,
        has_rules_8: bool,
        cx: &mut Context<'_>,
    ) {
        let last = self.0.take().filter(|it| it.chained < CHAINED);
        let chained = match (last, former) {
            (Some(last), Some((at, former))) if last.checkpoint == at => {
                cx.record(
                    Kind::CouncilState,
                    encoding!(checkpoint; |sink| write_difference(former, state, sink)),
                );
                last.chained.saturating_add(1)
            }
            _ => {
                cx.record_with(Kind::CouncilState, encoding!(checkpoint), state);
                0
            }
        };
        self.0 = has_rules_8.then_some(Last { checkpoint, chained });
    }
}

/// Where the blocks of a state begin, by their hashes. A collision only makes the difference longer.
struct Blocks<'a> {
    state: &'a [u8],
    starts: List<usize, { 2 * COUNCIL_STATE / BLOCK }>,
}

impl<'a> Blocks<'a> {
    fn of(state: &'a [u8]) -> Self {
        let mut it = Self { state, starts: List::new() };
        let blocks = state.as_chunks().0;
        it.starts.fill_up_to(blocks.len().saturating_mul(2), || 0);
        for (start, block) in (0..state.len()).step_by(BLOCK).zip(blocks) {
            let place = it.place_of(block);
            it.starts.get_mut(place).into_iter().for_each(|it| *it = start);
        }
        it
    }

    fn place_of(&self, block: &[u8; BLOCK]) -> usize {
        let words = block.as_chunks().0.iter().map(|it| u64::from_le_bytes(*it));
        let mix = |hash: u64, word: u64| {
            (hash.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15)
        };
        let place = (words.fold(0_u64, mix) >> 32).wrapping_mul(self.starts.len() as u64) >> 32;
        usize::try_from(place).unwrap_or(0)
    }

    /// The first place in these bytes with a block of the state, and where the state has that block.
    fn first_in(&self, bytes: &[u8]) -> Option<(usize, usize)> {
        bytes.windows(BLOCK).enumerate().find_map(|(at, window)| {
            let block = window.first_chunk()?;
            let start = *self.starts.get(self.place_of(block))?;
            (self.state.get(start..)?.first_chunk() == Some(block)).then_some((at, start))
        })
    }

    /// How many of these bytes are new, and the range of the state that equals those after them.
    fn piece_of(&self, bytes: &[u8]) -> Option<(usize, Range<usize>)> {
        let (at, start) = self.first_in(bytes)?;
        let (new_before, new_after) = bytes.split_at_checked(at)?;
        let (old_before, old_after) = self.state.split_at_checked(start)?;
        let before = equal(new_before.iter().rev(), old_before.iter().rev());
        let blocks = equal(new_after.as_chunks::<BLOCK>().0, old_after.as_chunks().0);
        let whole = blocks.saturating_mul(BLOCK);
        let after = whole.saturating_add(equal(new_after.get(whole..)?, old_after.get(whole..)?));
        Some((at.saturating_sub(before), start.saturating_sub(before)..start.saturating_add(after)))
    }
}

/// How many items at the beginning are equal.
fn equal<T: PartialEq>(
    one: impl IntoIterator<Item = T>,
    other: impl IntoIterator<Item = T>,
) -> usize {
    one.into_iter().zip(other).take_while(|(one, other)| one == other).count()
}

fn write_difference(former: &[u8], mut state: &[u8], sink: &mut dyn Sink) -> Result<(), NoRoom> {
    let number = |it: usize| u32::try_from(it).map_err(|_| NoRoom);
    let blocks = Blocks::of(former);
    sink.put(&MARK)?;
    while !state.is_empty() {
        let (new, kept) = blocks.piece_of(state).unwrap_or((state.len(), 0..0));
        (number(new)?, number(kept.start)?, number(kept.len())?).encode(sink)?;
        sink.put(state.get(..new).ok_or(NoRoom)?)?;
        state = state.get(new.saturating_add(kept.len())..).ok_or(NoRoom)?;
    }
    Ok(())
}

/// The state in a record that follows the one of `former`.
fn read_state(former: &[u8], record: &[u8]) -> Result<StateBytes, Malformed> {
    let Some(mut pieces) = record.strip_prefix(&MARK) else {
        return List::copy_of(record).ok_or(Malformed);
    };
    let mut state = StateBytes::new();
    while !pieces.is_empty() {
        let (new, start, length) = <(u32, u32, u32)>::decode(&mut pieces)?;
        let mut kept = former.get(start as usize..).ok_or(Malformed)?;
        state.extend(take(&mut pieces, new as usize)?).map_err(|_| Malformed)?;
        state.extend(take(&mut kept, length as usize)?).map_err(|_| Malformed)?;
    }
    Ok(state)
}

/// Shows `each` the states of the last window, in the order of their records.
#[cfg_attr(not(feature = "alloc"), inline(never))]
pub(super) fn read_recent<K: Keys>(
    records: Records<'_>,
    mut each: impl FnMut(Checkpoint, &[u8]) -> Result<(), Malformed>,
) -> Result<(), Malformed> {
    let all = records
        .of(Kind::CouncilState)
        .filter_map(|mut it| Some((Checkpoint::decode(&mut it).ok()?, it)));
    let newest = all.clone().map(|it| it.0.index).max().unwrap_or_default();
    let is_recent = |it: &Checkpoint| newest.above(it.index) <= SHORT_WINDOW.into();
    let older = all.clone().take_while(|it| !is_recent(&it.0)).enumerate();
    let last_whole = older.filter(|(_, it)| !it.1.starts_with(&MARK)).last().map_or(0, |it| it.0);
    let mut state = StateBytes::new();
    for (checkpoint, record) in all.skip(last_whole) {
        state = read_state(&state, record)?;
        if is_recent(&checkpoint) {
            if state_digest::<K>(&state) != checkpoint.state {
                return Err(Malformed);
            }
            each(checkpoint, &state)?;
        }
    }
    Ok(())
}

#[cfg(test)]
#[cfg(feature = "alloc")]
mod tests {
    use super::*;
    use crate::rng::Rng;
    use alloc::vec::Vec;

    fn difference(former: &[u8], state: &[u8]) -> Vec<u8> {
        let mut record = Vec::new();
        write_difference(former, state, &mut record).unwrap();
        assert_eq!(&*read_state(former, &record).unwrap(), state);
        record
    }

    #[test]
    fn a_difference_restores_the_state_and_has_little_but_the_new_bytes() {
        let rng = &mut Rng::new(1);
        let below = |rng: &mut Rng, end: usize| usize::try_from(rng.below(end as u64)).unwrap();
        for length in [0, 1, BLOCK - 1, BLOCK, BLOCK + 1, 500, 20_000].repeat(20) {
            let former: Vec<u8> = (0..length).map(|_| rng.draw().to_le_bytes()[0]).collect();
            let mut state = former.clone();
            state.rotate_left(below(rng, length + 1));
            state.truncate(length - below(rng, length / 4 + 1));
            let at = below(rng, state.len() + 1);
            state.splice(at..at, [7; 100]);
            assert!(difference(&former, &state).len() < 100 + 10 * BLOCK);
            difference(&state, &former);
            difference(&former, &[]);
        }
    }

    #[test]
    fn a_difference_that_is_cut_or_lacks_its_former_state_is_refused() {
        let former: Vec<u8> = (0..=255).collect();
        let record = difference(&former, &[&[9; 5], &former[..]].concat());
        assert_eq!(read_state(&former[..255], &record), Err(Malformed));
        for length in MARK.len() + 1..record.len() {
            assert_eq!(read_state(&former, &record[..length]), Err(Malformed));
        }
    }
}
