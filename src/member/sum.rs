//! The checksum of a member's file. It finds damage, and no forgery.
//!
//! A file begins with FNV-1a, which takes single bytes. After the seal [`SWITCH`](super::records::Seal::SWITCH) the sum takes words of 8
//! bytes. Each word changes the sum by a bijection, so damage within one word is always found.
//!
//! **Rejected designs**
//!
//! - *One multiplication for each word.* A flip of a word's highest bit changes one bit of the product. A flip in the next word undoes it.
//! - *A CRC.* Without the processor's instruction it needs tables of 8 KiB to be as fast.

use super::frames::Checksum;
use crate::codec::Sink;

/// The sum of the bytes so far, however they were divided.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Sum {
    pub(super) value: u64,
    /// How many bytes of the next word the value has. `None` before the switch.
    filled: Option<u8>,
}

const fn mix(value: u64) -> u64 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    value.wrapping_mul(ODD).rotate_left(32).wrapping_mul(ODD)
}

impl Sum {
    pub(super) const NEW: Self = Self { value: Checksum::NEW.0, filled: None };

    /// Takes words from now on.
    pub(super) const fn switch(&mut self) {
        self.filled = Some(0);
    }

    pub(super) fn add(&mut self, mut bytes: &[u8]) {
        let Some(filled) = &mut self.filled else {
            let mut sum = Checksum(self.value);
            let _ = sum.put(bytes);
            self.value = sum.0;
            return;
        };
        // A board saves the flash of this shortcut.
        if !crate::limits::IS_INLINE
            && let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk())
        {
            let used = u32::from(*filled) << 3;
            let value = mix(self.value ^ u64::from_le_bytes(*first).wrapping_shl(used));
            bytes = bytes.get(8_usize.saturating_sub((*filled).into())..).unwrap_or_default();
            let (words, rest) = bytes.as_chunks();
            *filled = u8::try_from(rest.len()).unwrap_or(0);
            let unused = u64::BITS.saturating_sub(u32::from(*filled) << 3);
            self.value = words.iter().fold(value, |sum, it| mix(sum ^ u64::from_le_bytes(*it)))
                ^ u64::from_le_bytes(*last).checked_shr(unused).unwrap_or(0);
            return;
        }
        for byte in bytes {
            self.value ^= u64::from(*byte).wrapping_shl(u32::from(*filled) << 3);
            *filled = filled.wrapping_add(1) % 8;
            if *filled == 0 {
                self.value = mix(self.value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum_of<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> u64 {
        let mut sum = Sum::NEW;
        sum.switch();
        parts.into_iter().for_each(|it| sum.add(it));
        sum.value
    }

    fn sample() -> [u8; 43] {
        let mut rng = crate::rng::Rng::new(1);
        core::array::from_fn(|_| rng.draw().to_le_bytes()[0] | 1)
    }

    #[test]
    fn the_sum_is_part_of_the_format() {
        assert_eq!(
            sum_of([&b"The quick brown fox jumps over the lazy dog"[..]]),
            0x28f3_8452_4bde_2f56
        );
    }

    #[test]
    fn the_division_of_the_bytes_does_not_count() {
        let bytes = sample();
        for first in 0..bytes.len() {
            for size in 1..bytes.len() {
                let (head, rest) = bytes.split_at(first);
                let parts = [head].into_iter().chain(rest.chunks(size));
                assert_eq!(sum_of(parts), sum_of(bytes.chunks(1)));
            }
        }
    }

    #[test]
    fn up_to_three_flipped_bits_are_found() {
        for bytes in [[0; 24], [0xff; 24], *sample().first_chunk().unwrap()] {
            let whole = sum_of([&bytes[..]]);
            for one in 0..192 {
                for two in one..192 {
                    for three in two..192 {
                        let mut damaged = bytes;
                        for bit in [one, two, three] {
                            let bit: usize = bit;
                            damaged[bit / 8] &= !(1 << (bit % 8));
                            damaged[bit / 8] |= !bytes[bit / 8] & 1 << (bit % 8);
                        }
                        assert_ne!(sum_of([&damaged[..]]), whole);
                    }
                }
            }
        }
    }

    #[test]
    fn each_run_of_zeros_or_erased_flash_is_found() {
        let bytes = sample().map(|it| it & 0x7f);
        for blank in [0, 0xff] {
            for start in 0..bytes.len() {
                for end in start..bytes.len() {
                    let mut damaged = bytes;
                    damaged[start..=end].fill(blank);
                    assert_ne!(sum_of([&damaged[..]]), sum_of([&bytes[..]]));
                }
            }
        }
    }
}
