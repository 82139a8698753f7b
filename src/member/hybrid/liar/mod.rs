//! A member of the [sandbox](crate::member::sandbox) that lies. Its machine runs as usual, and it changes what that sends.

mod forger;
mod lies;

pub(in crate::member) use forger::{Forger, encoded};
pub use lies::{false_notes, false_points, false_time};

use crate::codec::Codec;
use crate::group::Answer;
use crate::id::NodeId;
use crate::member::ceiling::Effect;
use crate::member::frames::{Fragments, Head};
use crate::member::requests::Verdict;
use crate::member::sandbox::Tamper;
use crate::member::{Bytes, Config, Input, Output};
use crate::rng::Rng;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use lies::{garble, pick};

/// Changes, drops, repeats and invents the messages of one member, and signs them with its key.
pub struct Liar {
    forger: Forger,
    frame: usize,
    rng: Rng,
    /// It lies in one of so many messages.
    rarity: u64,
    /// A bit for each topic in which it lies. One that lies in all would never lead.
    topics: u64,
    /// Of what it hears, and of what it sends.
    fragments: [Fragments; 2],
    /// A few messages of each topic, to replay.
    overheard: BTreeMap<(u8, u64), Vec<u8>>,
}

impl Liar {
    /// The liar for this node. `None` if the group has no keys.
    #[must_use]
    pub fn new(config: &Config, node: NodeId, seed: u64) -> Option<Self> {
        let mut rng = Rng::new(seed);
        let (rarity, topics) = (1 << rng.below(6), rng.draw() | rng.draw());
        let (fragments, overheard) = Default::default();
        Some(Self {
            forger: Forger::new(config, node)?,
            frame: config.frame,
            rng,
            rarity,
            topics,
            fragments,
            overheard,
        })
    }

    /// The message that a frame completes.
    fn overhear(&mut self, way: usize, peer: NodeId, mut bytes: &[u8]) -> Option<(Head, Vec<u8>)> {
        let mut head = Head::decode(&mut bytes).ok()?;
        let message = match head.fragment.take() {
            Some(it) => self.fragments.get_mut(way)?.take(peer, it, bytes)?.to_vec(),
            None => bytes.to_vec(),
        };
        // Some places are seldom overwritten, and so keep old messages.
        let place = self.rng.draw().trailing_zeros() / 3;
        self.overheard.insert((lies::topic_of(&message)?, place.into()), message.clone());
        Some((head, message))
    }

    fn lies_for(&mut self, to: NodeId, message: Vec<u8>) -> [Option<Vec<u8>>; 2] {
        let is_meant = lies::topic_of(&message).is_some_and(|it| self.topics >> it & 1 == 1);
        if !lies::is_rare(&message) && (!is_meant || self.rng.below(self.rarity) > 0) {
            return [Some(message), None];
        }
        let old = pick(&mut self.rng, &self.overheard.values().collect::<Vec<_>>()).copied();
        let mut lie = old.filter(|_| self.rng.below(4) == 0).unwrap_or(&message).clone();
        match self.rng.below(8) {
            0 => return [None, None],
            1 => return [old.cloned(), Some(message)],
            2..5 => garble(&mut lie, &mut self.rng),
            _ => lie = self.forger.falsify(to, &lie, &mut self.rng).unwrap_or(lie),
        }
        [self.forger.message(&lie).or(Some(lie)), Some(message).filter(|_| self.rng.below(3) == 0)]
    }
}

impl Tamper for Liar {
    /// It answers a signed request before any correct member does. Liars often choose the same answer.
    fn hear(&mut self, input: Input<'_>) -> Vec<Output> {
        let (to, request) = match input {
            Input::Request { from, bytes } => (from, bytes),
            Input::Frame { from, bytes } => {
                self.overhear(0, from, bytes);
                return Vec::new();
            }
            _ => return Vec::new(),
        };
        let verdicts = [
            Verdict::Applied(Effect::Done(0_u64)),
            Verdict::Void,
            Verdict::Last(u64::MAX),
            Verdict::Last(0),
            Verdict::Said(Answer::Full),
        ];
        let verdict = pick(&mut self.rng, &verdicts);
        let answer = verdict.and_then(|it| self.forger.answer(request, &encoded(it)));
        let bytes = answer.and_then(|it| Bytes::copy_of(&it));
        bytes.map(|bytes| Output::Answer { to, bytes }).into_iter().collect()
    }

    fn replace(&mut self, output: Output) -> Vec<Output> {
        let mut all = Vec::new();
        match output {
            Output::Send { to, bytes } => {
                let Some((head, message)) = self.overhear(1, to, &bytes) else { return all };
                for it in self.lies_for(to, message).into_iter().flatten() {
                    head.frames(
                        (self.frame, self.rng.draw()),
                        &|sink| sink.put(&it),
                        &mut |bytes| {
                            all.push(Output::Send { to, bytes });
                        },
                    );
                }
            }
            Output::Answer { to, mut bytes } if self.rng.below(self.rarity) == 0 => {
                garble(&mut bytes, &mut self.rng);
                all.push(Output::Answer { to, bytes });
            }
            other => all.push(other),
        }
        all
    }
}
