//! A small seeded random number generator, the only source of randomness.
//!
//! It implements `SplitMix64` (Steele, Lea, Flood, OOPSLA 2014), which has eight bytes of state, and every
//! state is valid. It draws the jitter of timeouts and the nodes that gossip contacts. It is not
//! cryptographically secure.

/// A seeded generator. Equal seeds give equal numbers on every target.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Rng(u64);

impl Rng {
    /// A generator with this seed.
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// The next 64 bits.
    #[inline]
    pub fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A random number below `bound`, or zero if `bound` is zero. It scales by multiplication, so small
    /// bounds are drawn evenly too.
    #[inline]
    pub fn below(&mut self, bound: u64) -> u64 {
        let wide = u128::from(self.draw()).wrapping_mul(u128::from(bound));
        u64::try_from(wide >> 64).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_match_the_published_sequence_of_splitmix64() {
        let mut rng = Rng::new(1_234_567);
        assert_eq!(rng.draw(), 6_457_827_717_110_365_317);
        assert_eq!(rng.draw(), 3_203_168_211_198_807_973);
    }

    #[test]
    fn numbers_below_a_small_bound_are_drawn_evenly() {
        let mut rng = Rng::new(7);
        let mut seen = [0_u32; 3];
        for _ in 0..300 {
            seen[usize::try_from(rng.below(3)).unwrap()] += 1;
        }
        assert!(seen.iter().all(|&n| n > 60), "{seen:?}");
        assert_eq!(rng.below(0), 0);
        assert_eq!(rng.below(1), 0);
    }
}
