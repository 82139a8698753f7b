//! The payloads of the positions in the window.

use super::Council;
use super::request::{Batch, Request};
use crate::bounded::{Map, apart};
use crate::id::{Digest, Index};
use crate::limits::{IS_INLINE, SLOTS, by_backend};
use crate::state_machine::StateMachine;

/// The most payloads stored: one window each for two views. A board has room for half a window, and asks its host again for any other.
const MOST: usize = by_backend(2 * SLOTS, SLOTS / 2);

/// When a payload is executed. The last in this order is discarded first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    At(Index),
    Perhaps,
    Past,
}

impl<S: StateMachine> Council<S> {
    /// Stores a payload. Returns whether it is stored now.
    pub(super) fn keep_payload(
        &mut self,
        digest: Digest,
        requests: &[Request<S::Command>],
    ) -> bool {
        let held = &self.payloads.payloads;
        if IS_INLINE && held.is_full() && held.get(&digest).is_none() {
            // The next payload to execute stays, because the host is asked for it only once.
            let needed_at = |digest: &Digest| {
                let mut at = self.committed.iter().filter(|it| it.1.digest == *digest).peekable();
                let is_committed = at.peek().is_some();
                match at.find(|it| *it.0 > self.executed) {
                    Some((index, _)) => Need::At(*index),
                    None if is_committed => Need::Past,
                    None => Need::Perhaps,
                }
            };
            if let Some(last) = held.iter().map(|it| *it.0).max_by_key(needed_at) {
                self.payloads.forget(last);
            }
        }
        self.payloads.keep(digest, requests)
    }
}

/// Payloads by digest.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Payloads<C> {
    payloads: Map<Digest, Batch<C>, MOST>,
}

impl<C: Clone> Payloads<C> {
    #[inline(always)]
    pub(super) const fn new() -> Self {
        Self { payloads: Map::new() }
    }

    pub(super) fn get(&self, digest: Digest) -> Option<&Batch<C>> {
        self.payloads.get(&digest)
    }

    #[cfg(all(test, feature = "alloc"))]
    pub(super) fn len(&self) -> usize {
        self.payloads.len()
    }

    fn keep(&mut self, digest: Digest, requests: &[Request<C>]) -> bool {
        if self.payloads.get(&digest).is_some() {
            return true;
        }
        // The batch is filled in its place, so the stack of a board need not hold it.
        requests.len() <= crate::limits::MOST.batch
            && apart(|| self.payloads.insert(digest, Batch::new()).is_ok())
            && self.payloads.get_mut(&digest).is_some_and(|it| it.extend(requests).is_ok())
    }

    /// Discards a payload.
    pub(super) fn forget(&mut self, digest: Digest) {
        self.payloads.remove(&digest);
    }

    /// Discards all payloads but the needed ones. One payload may be needed at several positions.
    pub(super) fn keep_only(&mut self, is_needed: impl Fn(Digest) -> bool) {
        let mut unneeded = self.first_unneeded(&is_needed);
        while let Some(digest) = unneeded {
            self.payloads.remove(&digest);
            unneeded = self.first_unneeded(&is_needed);
        }
    }

    fn first_unneeded(&self, is_needed: &impl Fn(Digest) -> bool) -> Option<Digest> {
        self.payloads.iter().map(|it| *it.0).find(|it| !is_needed(*it))
    }
}

#[cfg(test)]
#[cfg(not(feature = "alloc"))]
mod tests {
    use super::*;
    use crate::codec::{Malformed, NoRoom, Sink};
    use crate::council::{Config, Work};
    use crate::hlc::{self, Stamp};
    use crate::id::{ClientId, Members, Slot};
    use crate::pbft::{self, Value};
    use crate::state_machine::Position;
    use std::vec::Vec;

    struct Stateless;

    impl StateMachine for Stateless {
        type Command = ();
        type Response = ();

        fn apply(&mut self, _: Position, (): &()) {}

        fn snapshot<K: Sink + ?Sized>(&self, _: &mut K) -> Result<(), NoRoom> {
            Ok(())
        }

        fn restore(&mut self, _: &[u8]) -> Result<(), Malformed> {
            Ok(())
        }
    }

    /// Offers the payloads with these names to a member that has committed others, from the first position on.
    fn kept(committed: &[u8], offered: impl Iterator<Item = u8>) -> Vec<u8> {
        let pbft = pbft::Config::lan(Slot::new(0), Members::first(4), 1);
        let pbft = pbft::Config { slots: 4, interval: 1, ..pbft };
        let clock = hlc::Config { max_offset: pbft.max_offset, reserve: None };
        let config = Config { pbft, clock, epoch: 1, depth: 1 };
        let mut council = Council::new(config, Stateless).unwrap();
        for (index, name) in (1..=u64::MAX).zip(committed) {
            let value = Value { digest: Digest::new([*name; 32]), stamp: Stamp::ZERO };
            council.committed.insert(Index::new(index), value).unwrap();
        }
        for name in offered {
            let request = Request { client: ClientId::new(1), sequence: 1, work: Work::Read };
            assert!(council.keep_payload(Digest::new([name; 32]), &[request]));
        }
        (0..=u8::MAX).filter(|it| council.payload(Digest::new([*it; 32])).is_some()).collect()
    }

    #[test]
    fn a_payload_that_is_not_committed_makes_room_first() {
        let kept = kept(&[200, 1, 100], [200, 1, 100].into_iter().chain(10..50));
        assert_eq!(kept.len(), MOST);
        assert!([200, 1, 100, 49].iter().all(|it| kept.contains(it)), "{kept:?}");
    }

    #[test]
    fn among_committed_payloads_the_last_one_makes_room() {
        let committed: Vec<u8> = (1..=100).rev().take(MOST).collect();
        let kept = kept(&committed, committed.iter().copied().chain([200]));
        let lost: Vec<_> = committed.iter().filter(|it| !kept.contains(it)).collect();
        assert_eq!(lost, [committed.last().unwrap()]);
    }
}
