//! The packets whose signatures wait to be checked, in an order that is fair to all senders.
//!
//! Each sender has a queue. A batch takes several queues, in turn, and one job from each of them after the other, up to [`BATCH`]
//! jobs: checking them together costs less. A large job ends the batch. No other batch takes from these queues until this one is done.
//! Then they go to the end of the line. So the jobs of one sender are done in the order in which they were sent. A sender that floods
//! fills only its own queue, and has one turn in each round like every other.
//!
//! If one signature of a batch is wrong, each one must be checked alone. A lying sender could cause that every time. So a sender that
//! has spoiled a batch is served alone from then on, one job in each turn. The last [`SPOILERS`] of them are remembered.

use crate::sorted::SortedMap;
use std::collections::VecDeque;

/// The most jobs in a batch.
pub(crate) const BATCH: usize = 64;

/// The most jobs that a caller does itself: one signature of each other member in a group of four.
pub(crate) const FEW: usize = 3;

/// How many senders the pool remembers for having spoiled a batch.
pub(crate) const SPOILERS: usize = 64;

pub(crate) struct Queues<K, T> {
    /// The queue of each sender that is in line or being served.
    waiting: SortedMap<K, VecDeque<T>>,
    /// The senders in the order of their turns.
    line: VecDeque<K>,
    /// The senders that are served alone, the oldest first.
    spoilers: VecDeque<K>,
}

impl<K, T> Default for Queues<K, T> {
    fn default() -> Self {
        let (line, spoilers) = (VecDeque::new(), VecDeque::new());
        Self { waiting: SortedMap::new(), line, spoilers }
    }
}

impl<K: Ord + Clone, T> Queues<K, T> {
    /// Adds a job to a sender's queue, unless that has `depth` jobs.
    pub(crate) fn add(&mut self, sender: K, job: T, depth: usize) -> Result<(), T> {
        match self.waiting.get_mut(&sender) {
            Some(queue) if queue.len() >= depth => return Err(job),
            Some(queue) => queue.push_back(job),
            None if depth == 0 => return Err(job),
            None => {
                self.waiting.insert(sender.clone(), [job].into());
                self.line.push_back(sender);
            }
        }
        Ok(())
    }

    /// Whether a sender waits for its turn.
    pub(crate) fn has_line(&self) -> bool {
        !self.line.is_empty()
    }

    /// The senders of a batch that is done go to the end of the line.
    pub(crate) fn finish(&mut self, senders: Vec<K>, spoilers: Vec<K>) {
        spoilers.into_iter().for_each(|it| self.serve_alone(it));
        for sender in senders {
            if self.waiting.get(&sender).is_some_and(|queue| !queue.is_empty()) {
                self.line.push_back(sender);
            } else {
                self.waiting.remove(&sender);
            }
        }
    }

    /// Whether all jobs are small that the next batch could contain.
    pub(crate) fn are_small(&self, is_small: &impl Fn(&T) -> bool) -> bool {
        let mut queues = self.line.iter().take(BATCH).filter_map(|it| self.waiting.get(it));
        queues.all(|queue| queue.iter().take(BATCH).all(is_small))
    }

    /// Whether the line has at least one job and at most [`FEW`], all of them small and of senders that share batches.
    pub(crate) fn are_few(&self, is_small: &impl Fn(&T) -> bool) -> bool {
        let jobs = self.line.iter().filter_map(|it| self.waiting.get(it)).flatten();
        (1..=FEW).contains(&jobs.take(FEW.saturating_add(1)).count())
            && self.are_small(is_small)
            && !self.line.iter().any(|it| self.spoilers.contains(it))
    }

    /// The senders to serve next: one of so many parts of the line, or one sender that is served alone.
    pub(crate) fn next(&mut self, threads: usize) -> Vec<K> {
        let share = self.line.len().div_ceil(threads).min(BATCH);
        let is_alone = |it: &K| self.spoilers.contains(it);
        let together = self.line.iter().take(share).take_while(|it| !is_alone(it)).count();
        let count = together.max(1).min(self.line.len());
        self.line.drain(..count).collect()
    }

    /// One job of each of these senders in turn, until there are no more, the batch is full, or a job is
    /// large. Senders that got no turn go back to the front of the line. Otherwise those behind a sender of
    /// large jobs would never be served.
    pub(crate) fn jobs_of(
        &mut self,
        senders: &mut Vec<K>,
        is_small: &impl Fn(&T) -> bool,
    ) -> Vec<(K, T)> {
        let is_alone = senders.first().is_some_and(|it| self.spoilers.contains(it));
        let most = if is_alone { 1 } else { BATCH };
        let mut jobs = Vec::new();
        loop {
            let before = jobs.len();
            for (nth, sender) in senders.iter().enumerate() {
                let queue = self.waiting.get_mut(sender);
                let Some(job) = queue.and_then(VecDeque::pop_front) else { continue };
                let goes_on = is_small(&job);
                jobs.push((sender.clone(), job));
                if jobs.len() >= most || !goes_on {
                    if before == 0 {
                        let left = senders.split_off(nth.saturating_add(1));
                        left.into_iter().rev().for_each(|it| self.line.push_front(it));
                    }
                    return jobs;
                }
            }
            if jobs.len() == before {
                return jobs;
            }
        }
    }

    fn serve_alone(&mut self, spoiler: K) {
        if self.spoilers.contains(&spoiler) {
            return;
        }
        if self.spoilers.len() >= SPOILERS {
            self.spoilers.pop_front();
        }
        self.spoilers.push_back(spoiler);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A state in which these jobs wait, with all their senders in line.
    fn waiting(queues: &[(u8, &[u32])]) -> Queues<u8, u32> {
        let waiting = queues.iter().map(|(sender, jobs)| (*sender, jobs.iter().copied().collect()));
        let line = queues.iter().map(|it| it.0).collect();
        Queues { waiting: waiting.collect(), line, ..Queues::default() }
    }

    #[test]
    fn a_batch_takes_one_job_of_each_sender_in_turn_up_to_a_large_one() {
        let mut state = waiting(&[(1, &[1, 2, 3]), (2, &[1]), (3, &[1, 99, 3]), (4, &[1])]);
        let mut senders = state.next(1);
        assert_eq!(senders, [1, 2, 3, 4]);
        let jobs = state.jobs_of(&mut senders, &|job| *job != 99);
        assert_eq!(jobs, [(1, 1), (2, 1), (3, 1), (4, 1), (1, 2), (3, 99)]);
        assert_eq!((state.waiting[&1].len(), state.waiting[&3].len()), (1, 1));
        let mut state = waiting(&[(1, &[7; 100]), (2, &[7; 100]), (3, &[7])]);
        assert_eq!(state.next(2), [1, 2], "another thread has its share");
        assert_eq!(state.jobs_of(&mut vec![1, 2], &|_| true).len(), BATCH);
    }

    // The senders behind a large job were taken together with it and got no turn. They must not go to the end
    // of the line.
    #[test]
    fn senders_behind_a_large_job_are_served_next() {
        let mut state = waiting(&[(1, &[99, 99]), (2, &[1]), (3, &[99]), (4, &[1])]);
        let mut senders = state.next(1);
        assert_eq!(state.jobs_of(&mut senders, &|job| *job != 99), [(1, 99)]);
        assert_eq!((senders, &state.line), (vec![1], &VecDeque::from([2, 3, 4])));
        let mut senders = state.next(1);
        assert_eq!(state.jobs_of(&mut senders, &|job| *job != 99), [(2, 1), (3, 99)]);
        assert_eq!((senders, &state.line), (vec![2, 3], &VecDeque::from([4])));
    }

    #[test]
    fn a_sender_that_has_spoiled_a_batch_is_served_alone() {
        let mut state = waiting(&[(1, &[1, 2]), (2, &[1]), (3, &[1, 2]), (4, &[1])]);
        state.serve_alone(3);
        assert_eq!(state.next(1), [1, 2]);
        assert_eq!(state.next(1), [3]);
        assert_eq!(state.jobs_of(&mut vec![3], &|_| true), [(3, 1)]);
        assert_eq!(state.next(1), [4]);
        assert_eq!(state.next(1), [0; 0]);
        (0..=u8::MAX).for_each(|sender| state.serve_alone(sender));
        assert_eq!(state.spoilers.len(), SPOILERS);
    }
}
