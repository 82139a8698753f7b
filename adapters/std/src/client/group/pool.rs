//! Lends clients to threads, each of which sends one request with one.

use crate::workers::lock;
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Numbered places for clients. Each *lane* has at most `limit` of them at a time, and serves threads in the order of their arrival.
pub(super) struct Pool<T> {
    places: Mutex<Places<T>>,
    returned: Condvar,
    limit: usize,
}

struct Places<T> {
    /// The one that was used last is used next, so a handle with few requests makes only one client.
    free: Vec<(usize, Option<T>)>,
    /// The tickets of the threads in each lane, one for each. The first `limit` of them have a place.
    lanes: Vec<VecDeque<u64>>,
    last_ticket: u64,
}

/// Leaves the lane and returns the place, also after a panic.
struct Loan<'a, T> {
    pool: &'a Pool<T>,
    lane: usize,
    ticket: u64,
    place: Option<(usize, Option<T>)>,
}

impl<T> Pool<T> {
    pub(super) fn new(lanes: usize, limit: usize) -> Arc<Self> {
        let free = (0..lanes * limit).rev().map(|nth| (nth, None)).collect();
        let places =
            Mutex::new(Places { free, lanes: vec![VecDeque::new(); lanes], last_ticket: 0 });
        Arc::new(Self { places, returned: Condvar::new(), limit })
    }

    /// Waits for a place, and calls `work` with its number, its client if it has one, and what is left of the time. `Err` has the limit,
    /// if no place became free in time.
    pub(super) fn lend<R>(
        &self,
        lane: usize,
        within: Duration,
        work: impl FnOnce(usize, &mut Option<T>, Duration) -> R,
    ) -> Result<R, usize> {
        let (began, mut places) = (Instant::now(), lock(&self.places));
        places.last_ticket = places.last_ticket.wrapping_add(1);
        let ticket = places.last_ticket;
        places.lanes[lane].push_back(ticket);
        let waits =
            |it: &mut Places<T>| it.lanes[lane].iter().take(self.limit).all(|it| *it != ticket);
        let has_waited = waits(&mut places);
        let waited = self.returned.wait_timeout_while(places, within, waits);
        places = waited.unwrap_or_else(PoisonError::into_inner).0;
        let left = if has_waited { within.saturating_sub(began.elapsed()) } else { within };
        let is_late = has_waited && (left.as_millis() == 0 || waits(&mut places));
        let place = if is_late { None } else { places.free.pop() };
        drop(places);
        let mut loan = Loan { pool: self, lane, ticket, place };
        let (nth, kept) = loan.place.as_mut().ok_or(self.limit)?;
        // A panic drops the client, whose request has not ended.
        let mut client = kept.take();
        let outcome = work(*nth, &mut client, left);
        *kept = client;
        Ok(outcome)
    }
}

impl<T> Drop for Loan<'_, T> {
    fn drop(&mut self) {
        let mut places = lock(&self.pool.places);
        places.lanes[self.lane].retain(|it| *it != self.ticket);
        places.free.extend(self.place.take());
        self.pool.returned.notify_all();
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
