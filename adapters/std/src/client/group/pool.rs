//! Lends clients to threads, each of which sends one request with one.

use crate::workers::lock;
use quorate_host::__private::{CommandWindow, time_left};
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Numbered places for clients. Each *lane* has at most `limit` of them at a time, and serves threads in the order of their arrival.
pub(super) struct Pool<T> {
    places: Mutex<Places<T>>,
}

struct Places<T> {
    limit: usize,
    window: CommandWindow,
    /// How many places there are. The free one that was used last is used next, so a handle with few requests makes only one client.
    count: usize,
    free: Vec<(usize, Option<T>)>,
    /// What wakes each thread in each lane. The first `limit` of them have a place.
    lanes: Vec<VecDeque<Arc<Condvar>>>,
}

/// Leaves the lane and returns the place, also after a panic.
struct Loan<'a, T> {
    pool: &'a Pool<T>,
    lane: usize,
    ticket: Arc<Condvar>,
    place: Option<(usize, Option<T>)>,
}

impl<T> Pool<T> {
    pub(super) fn new(lanes: usize, limit: usize) -> Arc<Self> {
        let places = Places {
            limit,
            window: CommandWindow::default(),
            count: 0,
            free: Vec::new(),
            lanes: vec![VecDeque::new(); lanes],
        };
        Arc::new(Self { places: Mutex::new(places) })
    }

    /// Lets the limit of a pool for commands follow their window.
    pub(super) fn count_command(&self, was_crowded_out: bool) {
        let Places { limit, window, lanes, .. } = &mut *lock(&self.places);
        if window.count(was_crowded_out).is_gt() {
            lanes[0].get(*limit).inspect(|next| next.notify_one());
        }
        *limit = window.size();
    }

    /// Waits for a place, and calls `work` with its number, its client if it has one, and what is left of the time. `Err` has the limit,
    /// if no place became free in time.
    pub(super) fn lend<R>(
        &self,
        lane: usize,
        within: Duration,
        work: impl FnOnce(usize, &mut Option<T>, Duration) -> R,
    ) -> Result<R, usize> {
        let (began, ticket, mut places) =
            (Instant::now(), Arc::<Condvar>::default(), lock(&self.places));
        places.lanes[lane].push_back(Arc::clone(&ticket));
        let mut left = Some(within);
        if places.lanes[lane].len() > places.limit {
            let waits = |it: &mut Places<T>| {
                !it.lanes[lane].iter().take(it.limit).any(|it| Arc::ptr_eq(it, &ticket))
            };
            places = ticket
                .wait_timeout_while(places, within, waits)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
            left = time_left(within, began.elapsed())
                .filter(|it| it.as_millis() > 0 && !waits(&mut places));
        }
        let (place, limit) = (left.map(|_| places.take()), places.limit);
        drop(places);
        let mut loan = Loan { pool: self, lane, ticket, place };
        let ((nth, kept), left) = loan.place.as_mut().zip(left).ok_or(limit)?;
        // A panic drops the client, whose request has not ended.
        let mut client = kept.take();
        let outcome = work(*nth, &mut client, left);
        *kept = client;
        Ok(outcome)
    }
}

impl<T> Places<T> {
    fn take(&mut self) -> (usize, Option<T>) {
        self.free.pop().unwrap_or_else(|| {
            self.count += 1;
            (self.count - 1, None)
        })
    }
}

impl<T> Drop for Loan<'_, T> {
    fn drop(&mut self) {
        let Places { limit, free, lanes, .. } = &mut *lock(&self.pool.places);
        let lane = &mut lanes[self.lane];
        if let Some(own) = lane.iter().position(|it| Arc::ptr_eq(it, &self.ticket)) {
            lane.remove(own);
        }
        free.extend(self.place.take());
        lane.get(limit.saturating_sub(1)).inspect(|next| next.notify_one());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::panic::{AssertUnwindSafe, catch_unwind};

    const SHORT: Duration = Duration::from_millis(10);

    #[test]
    fn a_full_lane_holds_no_other_up() {
        let pool = Pool::<()>::new(2, 1);
        let others = |_, _: &mut _, _| [0, 1].map(|lane| pool.lend(lane, SHORT, |nth, _, _| nth));
        assert_eq!(pool.lend(0, SHORT, others), Ok([Err(1), Ok(1)]));
    }

    #[test]
    fn a_thread_that_waits_comes_before_one_that_asks_again() {
        let pool = Pool::<&str>::new(1, 1);
        let swap = |name| pool.lend(0, Duration::MAX, |_, last, _| last.replace(name));
        std::thread::scope(|scope| {
            let until_another_waits = |_, _: &mut _, _| {
                scope.spawn(|| swap("waiting"));
                while lock(&pool.places).lanes[0].len() < 2 {
                    std::thread::sleep(SHORT);
                }
            };
            pool.lend(0, SHORT, until_another_waits).unwrap();
            assert_eq!(swap("again"), Ok(Some("waiting")));
        });
    }

    #[test]
    fn a_client_is_used_again_unless_its_thread_has_panicked() {
        let pool = Pool::new(1, 1);
        let swap = || pool.lend(0, SHORT, |_, client, _| client.replace(7));
        assert_eq!([swap(), swap()], [Ok(None), Ok(Some(7))]);
        let panicking = || pool.lend(0, SHORT, |_, _, _| panic!("in a user's `Serialize`"));
        assert!(catch_unwind(AssertUnwindSafe(panicking)).is_err());
        assert_eq!(swap(), Ok(None));
    }
}
