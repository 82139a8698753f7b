//! The source of the choices in a run: a seeded generator, or the bytes of a fuzzer.

use quorate::rng::Rng;
use std::vec::IntoIter;

/// Makes the choices of a run. While it has bytes, each choice takes the next one. So a run does not depend on a byte until it
/// has made all choices before it.
#[derive(Clone, Debug)]
pub(crate) struct Choices {
    generator: Rng,
    bytes: Option<IntoIter<u8>>,
}

impl Choices {
    /// Choices that the seed makes alone.
    pub(crate) const fn new(seed: u64) -> Self {
        Self { generator: Rng::new(seed), bytes: None }
    }

    /// Choices that these bytes make. The seed makes those after the last byte.
    pub(crate) fn steered(seed: u64, bytes: &[u8]) -> Self {
        Self { generator: Rng::new(seed), bytes: Some(Vec::from(bytes).into_iter()) }
    }

    /// Whether there are bytes, used or not.
    pub(crate) const fn is_steered(&self) -> bool {
        self.bytes.is_some()
    }

    /// Whether there were bytes, and all are used.
    pub(crate) fn is_spent(&self) -> bool {
        self.bytes.as_ref().is_some_and(|it| it.len() == 0)
    }

    /// The generator, for code that takes no other source.
    pub(crate) const fn generator(&mut self) -> &mut Rng {
        &mut self.generator
    }

    fn byte(&mut self) -> Option<u64> {
        self.bytes.as_mut()?.next().map(u64::from)
    }

    /// Any 64 bits. A byte chooses among 256 of them.
    pub(crate) fn draw(&mut self) -> u64 {
        let drawn = self.generator.draw();
        self.byte().map_or(drawn, |byte| Rng::new(drawn ^ byte).draw())
    }

    /// A number below `bound`, or zero if `bound` is zero. A byte chooses a 256th of the range, and the generator a number in it.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        let drawn = self.generator.draw();
        let byte = if bound > 1 { self.byte() } else { None };
        let share = byte.map_or(drawn, |byte| byte << 56 | drawn >> 8);
        ((u128::from(share) * u128::from(bound)) >> 64) as u64
    }

    /// A number from `least` to `most` on a logarithmic scale: each doubling is about as likely as the next.
    pub(crate) fn scaled(&mut self, least: u64, most: u64) -> u64 {
        let (least, most) = (least.max(1), most.max(least).max(1));
        loop {
            let from = least << self.below(u64::from((most / least).ilog2()) + 1);
            let drawn = from + self.below(from);
            // Fewer numbers are left of the last doubling, so it is less likely. Bytes get no second choice.
            if drawn <= most || most == least || self.is_steered() {
                return drawn.min(most);
            }
        }
    }

    /// One of these.
    pub(crate) fn pick<T: Copy, const N: usize>(&mut self, of: [T; N]) -> T {
        of[self.below(N as u64) as usize]
    }

    /// Chooses among cases that are tried one after another. Call the result with the weight of each, out of `total`, until it returns true.
    pub(crate) fn roll(&mut self, total: u64) -> impl FnMut(u64) -> bool + use<> {
        let mut roll = self.below(total);
        move |weight| {
            let is_meant = roll < weight;
            roll = roll.saturating_sub(weight);
            is_meant
        }
    }

    /// What a byte does to a packet: an extra delay for each copy that arrives, in microseconds. Without a byte, or if
    /// the packet does not cross the network, one copy arrives on time.
    pub(crate) fn copies(&mut self, crosses: bool) -> impl Iterator<Item = u64> + use<> {
        let copies = match crosses.then(|| self.byte()).flatten() {
            Some(232..240) => [None, None],
            Some(240..248) => [Some(0), Some(1 << self.below(22))],
            Some(248..) => [Some(1 << self.below(22)), None],
            _ => [Some(0), None],
        };
        copies.into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_bytes_the_generator_chooses() {
        let (mut choices, mut rng) = (Choices::new(7), Rng::new(7));
        for bound in [0, 1, 3, 1_000, u64::MAX] {
            assert!(choices.copies(true).eq([0]));
            assert_eq!((choices.below(bound), choices.draw()), (rng.below(bound), rng.draw()));
        }
        assert!(!choices.is_spent());
    }

    #[test]
    fn each_byte_makes_one_choice() {
        let mut choices = Choices::steered(7, &[0, 255, 128, 0, 232, 240, 0]);
        assert_eq!([4, 1, 4, 4].map(|bound| choices.below(bound)), [0, 0, 3, 2]);
        assert_eq!([(); 3].map(|()| choices.copies(true).count()), [1, 0, 2]);
        assert!(choices.is_spent());
    }
}
