//! What liars remember of the messages of a run.

use crate::choices::Choices;

/// How many messages of each kind the liars remember.
const REMEMBERED: usize = 6;

/// Adds a packet to a sample of all that were ever sent. In a full sample it replaces a random one.
pub(crate) fn add_to_sample<P>(sample: &mut Vec<P>, most: usize, packet: P, rng: &mut Choices) {
    if sample.len() < most {
        sample.push(packet);
    } else {
        sample[rng.below(most as u64) as usize] = packet;
    }
}

/// The messages that the liars have overheard, by kind. The first of each kind is the newest.
#[derive(Debug)]
pub(crate) struct Overheard<P>(Vec<(u64, Vec<P>)>);

impl<P> Default for Overheard<P> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<P: Clone> Overheard<P> {
    pub(crate) fn add(&mut self, kind: u64, packet: &P, rng: &mut Choices) {
        let Some((_, known)) = self.0.iter_mut().find(|it| it.0 == kind) else {
            return self.0.push((kind, vec![packet.clone(); REMEMBERED]));
        };
        // Each place is replaced a quarter as often as the one before, so some messages are old.
        let places = 1 + rng.draw().trailing_zeros() as usize / 2;
        known.iter_mut().take(places).for_each(|it| *it = packet.clone());
    }

    /// A message of this kind, most often the newest. Without a kind that occurred, a kind is chosen first, so that rare
    /// ones are as likely as heartbeats.
    pub(crate) fn any(&self, kind: Option<u64>, rng: &mut Choices) -> Option<P> {
        let any = self.0.get(rng.below(self.0.len().max(1) as u64) as usize);
        let (_, known) = self.0.iter().find(|it| Some(it.0) == kind).or(any)?;
        known.get((rng.below(2) * rng.below(REMEMBERED as u64)) as usize).cloned()
    }
}
