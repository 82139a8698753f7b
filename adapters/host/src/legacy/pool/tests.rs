//! Tests of the threads that check signatures.

use super::*;
use crate::signing::queues::FEW;
use std::sync::mpsc::{Receiver, Sender, channel, sync_channel};

type Held = (Pool<u8, u32>, Sender<()>, Receiver<(u8, u32)>);

/// A pool in which each job blocks until it is released, and then reports itself.
fn held(threads: usize, depth: usize) -> Held {
    let ((go, going), (done, results)) = (channel(), channel());
    let (going, done) = (Mutex::new(going), Mutex::new(done));
    let work = move |jobs: Vec<(u8, u32)>| {
        for job in jobs {
            going.lock().unwrap().recv().unwrap();
            done.lock().unwrap().send(job).unwrap();
        }
        Vec::new()
    };
    let pool = Pool::new(threads, depth, |_| true, work);
    (pool.unwrap(), go, results)
}

#[test]
fn the_jobs_of_one_sender_are_done_in_order_on_several_threads() {
    let (done, results) = channel();
    let done = Mutex::new(done);
    let work = move |jobs: Vec<(u8, u32)>| {
        for (sender, job) in &jobs {
            // Some jobs take longer. A second thread would overtake them if it were allowed to.
            (0..job % 7 * 50).for_each(|_| thread::yield_now());
            done.lock().unwrap().send((*sender, *job)).unwrap();
        }
        // From some jobs on, their sender is served alone.
        jobs.into_iter().filter(|it| it.1 == 100 && it.0 < 2).map(|it| it.0).collect()
    };
    let pool = Pool::new(4, 1_000, |job| job % 10 > 0, work).unwrap();
    let senders = 5;
    for job in 0..200 {
        (0..senders).for_each(|sender| pool.offer(sender, job).unwrap());
    }
    let mut next = [0; 5];
    for (sender, job) in results.iter().take(200 * usize::from(senders)) {
        assert_eq!(job, next[usize::from(sender)], "of sender {sender}");
        next[usize::from(sender)] += 1;
    }
    assert_eq!(next, [200; 5]);
}

#[test]
fn a_caller_does_only_few_small_jobs_of_senders_that_spoil_nothing() {
    const LARGE: u32 = 1;
    const FORGED: u32 = 2;
    // For each call, whether the caller has done its jobs. A new pool's thread takes whatever it finds, so it is kept busy.
    let by_caller = |calls: &[&[(u8, u32)]]| -> Vec<bool> {
        let (caller, (done, results)) = (thread::current().id(), channel());
        let gate = Arc::new(Mutex::new(()));
        let passed = Arc::clone(&gate);
        let work = move |jobs: Vec<(u8, u32)>| {
            let is_caller = thread::current().id() == caller;
            done.send(is_caller).unwrap();
            drop((!is_caller).then(|| passed.lock().unwrap()));
            jobs.into_iter().filter(|it| it.1 == FORGED).map(|it| it.0).collect()
        };
        let pool = Pool::new(1, 9, |job| *job != LARGE, work).unwrap();
        let _closed = gate.lock().unwrap();
        pool.offer(9, 0).unwrap();
        assert_eq!(results.recv(), Ok(false));
        let call = |jobs: &&[(u8, u32)]| {
            pool.offer_or_do(jobs.to_vec());
            results.try_recv().is_ok()
        };
        calls.iter().map(call).collect()
    };
    assert_eq!(by_caller(&[&[(1, 0), (2, 0), (1, 0)], &[(1, 0)]]), [true, true]);
    assert_eq!(by_caller(&[&[(1, 0); FEW + 1], &[(2, 0)]]), [false, false], "too many wait");
    assert_eq!(by_caller(&[&[(1, 0), (2, LARGE)]]), [false]);
    assert_eq!(by_caller(&[&[(1, FORGED)], &[(2, 0)], &[(1, 0)]]), [true, true, false]);
    assert_eq!(by_caller(&[&[(9, 0)]]), [false], "its earlier job is not done yet");
}

#[test]
fn a_sender_that_floods_fills_its_own_queue_and_others_wait_one_turn() {
    let (pool, go, results) = held(1, 4);
    let mut refused = 0;
    (0..100).for_each(|job| refused += u32::from(pool.offer(1, job).is_err()));
    // Four jobs wait, and up to four are being done.
    assert!((92..=96).contains(&refused), "{refused}");
    assert_eq!(pool.offer(2, 7), Ok(()));
    (0..5).for_each(|_| go.send(()).unwrap());
    let first: Vec<_> = results.iter().take(5).collect();
    assert!(first.contains(&(2, 7)), "{first:?}");
    drop(go);
}

#[test]
fn a_queue_that_became_empty_is_served_again() {
    let (pool, go, results) = held(2, 1);
    for job in 0..50 {
        while pool.offer(1, job).is_err() {
            thread::yield_now();
        }
        go.send(()).unwrap();
        assert_eq!(results.recv(), Ok((1, job)));
    }
    assert!(!pool.queues.lock().jobs.has_line());
}

#[test]
fn dropping_the_pool_waits_for_its_threads_and_drops_the_jobs_that_wait() {
    let (done, results) = sync_channel(0);
    let done = Mutex::new(done);
    let work = move |jobs: Vec<(u8, u32)>| {
        for (_, job) in jobs {
            // The receiver may be gone.
            let _ = done.lock().unwrap().send(job);
        }
        Vec::new()
    };
    let pool = Pool::new(2, 10, |_| true, work).unwrap();
    (0..10).for_each(|job| pool.offer(1, job).unwrap());
    assert_eq!(results.recv(), Ok(0));
    drop(results);
    drop(pool);
}
