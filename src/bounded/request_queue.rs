//! The requests that wait at a member of a Byzantine group, in the order of their arrival and by a key.

use super::{List, Tree};
use crate::limits::REQUESTS;
use core::hash::{Hash, Hasher};

/// So many are searched one by one, which costs less than an index.
const FEW: usize = if REQUESTS < 16 { REQUESTS } else { 16 };
const REST: usize = REQUESTS - FEW;

/// At most [`REQUESTS`] values. The cost of finding or removing one grows with the logarithm of their number.
#[derive(Clone, Debug)]
pub(crate) struct RequestQueue<K, V> {
    front: List<(K, V), FEW>,
    /// Those behind the front, under rising tickets.
    rest: Tree<u64, (K, V), REST>,
    tickets: Tree<K, u64, REST>,
    last_ticket: u64,
}

impl<K: Copy + Ord, V> RequestQueue<K, V> {
    #[inline(always)]
    pub(crate) const fn new() -> Self {
        Self { front: List::new(), rest: Tree::new(), tickets: Tree::new(), last_ticket: 0 }
    }

    pub(crate) fn len(&self) -> usize {
        self.front.len().saturating_add(self.rest.len())
    }

    /// The front is empty only if the rest is.
    pub(crate) fn first(&self) -> Option<&(K, V)> {
        self.front.first()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &(K, V)> + Clone {
        self.front.iter().chain(self.rest.values())
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.front.iter_mut().chain(self.rest.iter_mut().map(|it| it.1)).map(|it| &mut it.1)
    }

    pub(crate) fn get(&self, key: K) -> Option<&V> {
        let behind = || self.rest.get(self.tickets.get(&key)?);
        self.front.iter().find(|it| it.0 == key).or_else(behind).map(|it| &it.1)
    }

    fn pair_mut(&mut self, key: K) -> Option<&mut (K, V)> {
        let found = self.front.iter_mut().find(|it| it.0 == key);
        found.or_else(|| self.rest.get_mut(self.tickets.get(&key)?))
    }

    pub(crate) fn get_mut(&mut self, key: K) -> Option<&mut V> {
        self.pair_mut(key).map(|it| &mut it.1)
    }

    /// Appends a value under a key that no other has. Returns whether there was room.
    pub(crate) fn push(&mut self, key: K, value: V) -> bool {
        let Err(pair) = self.front.push((key, value)) else { return true };
        self.last_ticket = self.last_ticket.wrapping_add(1);
        self.rest.insert(self.last_ticket, pair).is_ok()
            && self.tickets.insert(key, self.last_ticket).is_ok()
    }

    /// Gives a value a key that no other has. It keeps its place.
    pub(crate) fn rename(&mut self, from: K, to: K) {
        self.pair_mut(from).into_iter().for_each(|it| it.0 = to);
        if let Some(ticket) = self.tickets.remove(&from) {
            // The removal has made room.
            let _ = self.tickets.insert(to, ticket);
        }
    }

    pub(crate) fn remove(&mut self, key: K) -> Option<V> {
        let Some(position) = self.front.iter().position(|it| it.0 == key) else {
            return self.remove_behind(key).map(|it| it.1);
        };
        let removed = self.front.remove(position);
        if let Some(next) = self.rest.first().map(|it| it.1.0).and_then(|it| self.remove_behind(it))
        {
            // The removal has made room.
            let _ = self.front.push(next);
        }
        removed.map(|it| it.1)
    }

    pub(crate) fn shrink(&mut self) {
        self.front.shrink();
    }

    fn remove_behind(&mut self, key: K) -> Option<(K, V)> {
        self.rest.remove(&self.tickets.remove(&key)?)
    }
}

/// The tickets do not count: they show only how the queue came about.
impl<K: Copy + Ord, V: PartialEq> PartialEq for RequestQueue<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: Copy + Ord, V: Eq> Eq for RequestQueue<K, V> {}

impl<K: Copy + Ord + Hash, V: Hash> Hash for RequestQueue<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len().hash(state);
        self.iter().for_each(|it| it.hash(state));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_acts_as_a_list_while_it_fills_up_and_drains() {
        let (mut queue, mut list) = (RequestQueue::new(), List::<(u64, u64), REQUESTS>::new());
        let (mut rng, mut refused) = (crate::rng::Rng::new(1), 0);
        for new in 0..6_000 {
            let at = usize::try_from(rng.below(list.len() as u64 + 1)).unwrap();
            let key = list.get(at).map_or(u64::MAX, |it| it.0);
            assert_eq!(queue.get(key), list.get(at).map(|it| &it.1));
            match (rng.below(6), new < 3_000) {
                (0, _) => {
                    queue.rename(key, new);
                    list.get_mut(at).into_iter().for_each(|it| it.0 = new);
                }
                (1, false) | (2.., true) => {
                    refused += usize::from(list.is_full());
                    assert_eq!(queue.push(new, new), list.push((new, new)).is_ok());
                }
                _ => assert_eq!(queue.remove(key), list.remove(at).map(|it| it.1)),
            }
            assert!(queue.iter().eq(list.iter()) && queue.first() == list.first());
        }
        assert!(refused > 0 && queue.len() < FEW);
    }
}
