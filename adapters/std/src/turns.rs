//! Decides which thread runs the event loop.
//!
//! Waking a thread costs more than a usual turn. So a thread that brings events takes one turn itself if no other thread is
//! taking one. The loop's own thread takes the turns for deadlines, and for events that arrived during another turn. Events are
//! handled in the order of their arrival, and one turn runs at a time.
//!
//! A thread in a turn neither reads its socket nor writes to the disk. So after a long turn only the loop's own thread takes turns
//! for a while.

use crate::stream::lock;
use quorate_host::group::Stopped;
use quorate_host::work::{AT_ONCE, EVENTS};
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A turn that takes this time is long.
const LONG: Duration = Duration::from_millis(20);
/// How long after a long turn other threads take none.
const CAUTION: Duration = Duration::from_secs(1);
/// The pause after a long turn of another thread. That thread reads the heartbeats that it has missed before a timer expires.
const CATCH_UP: Duration = Duration::from_millis(2);
/// The longest sleep of the loop's own thread.
const SLEEP: Duration = Duration::from_secs(60);

/// The result of a turn: how the loop has ended, or its next deadline.
pub(crate) type Next = ControlFlow<Result<(), Stopped>, Option<Instant>>;

/// Takes a turn, and removes the events from the list.
type Turn<E> = Box<dyn FnMut(&mut Vec<E>) -> Next + Send>;

/// An event loop and the events that wait for it.
pub(crate) struct Turns<E> {
    state: Mutex<State<E>>,
    /// Wakes the loop's own thread.
    bell: Condvar,
    /// Wakes the threads that wait for room in the queue.
    room: Condvar,
}

struct State<E> {
    waiting: VecDeque<E>,
    /// The loop with its buffer. None during a turn, and while the loop does not run.
    free: Option<(Turn<E>, Vec<E>)>,
    ended: Option<Result<(), Stopped>>,
    deadline: Instant,
    /// When the loop's own thread wakes up by itself.
    alarm: Instant,
    /// From when on the loop's own thread may take turns, and other threads.
    own_from: Instant,
    others_from: Instant,
}

impl<E> Turns<E> {
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        let state = State {
            waiting: VecDeque::new(),
            free: None,
            ended: None,
            deadline: now,
            alarm: now,
            own_from: now,
            others_from: now,
        };
        Self { state: Mutex::new(state), bell: Condvar::new(), room: Condvar::new() }
    }

    /// Adds events once there is room, and takes a turn if the loop is free. Returns `false` once the loop has ended.
    pub(crate) fn bring(&self, events: impl IntoIterator<Item = E>) -> bool {
        let Some(mut state) = self.add(events) else { return false };
        if Instant::now() >= state.others_from {
            state = self.turn(state, CATCH_UP);
        }
        let has_work = !state.waiting.is_empty() || state.deadline < state.alarm;
        // A thread that is in a turn comes here after it.
        let must_wake = state.free.is_some() && (has_work || state.ended.is_some());
        drop(state);
        if must_wake {
            self.bell.notify_one();
        }
        true
    }

    /// Adds an event once there is room. For threads that must not take a turn, such as those of the user.
    pub(crate) fn post(&self, event: E) {
        drop(self.add([event]));
        self.bell.notify_one();
    }

    /// Makes the loop take a turn soon, with this event unless the queue is full. Never waits.
    pub(crate) fn nudge(&self, event: E) {
        let mut state = lock(&self.state);
        if state.waiting.len() < EVENTS {
            state.waiting.push_back(event);
        }
        self.bell.notify_one();
    }

    fn add(&self, events: impl IntoIterator<Item = E>) -> Option<MutexGuard<'_, State<E>>> {
        let is_full = |state: &mut State<E>| state.waiting.len() >= EVENTS && state.ended.is_none();
        let state = self.room.wait_while(lock(&self.state), is_full);
        let mut state = state.unwrap_or_else(PoisonError::into_inner);
        state.ended.is_none().then(|| {
            state.waiting.extend(events);
            state
        })
    }

    /// Runs the loop on its own thread until it has ended, and drops it there.
    pub(crate) fn run(
        &self,
        turn: impl FnMut(&mut Vec<E>) -> Next + Send + 'static,
    ) -> Result<(), Stopped> {
        let mut state = lock(&self.state);
        state.free = Some((Box::new(turn), Vec::new()));
        while state.ended.is_none() {
            let now = Instant::now();
            let due = if state.waiting.is_empty() { state.deadline } else { now };
            state.alarm = if state.free.is_some() { due.max(state.own_from) } else { now + SLEEP };
            state = match state.alarm.saturating_duration_since(now) {
                Duration::ZERO => self.turn(state, Duration::ZERO),
                time => {
                    self.bell.wait_timeout(state, time).unwrap_or_else(PoisonError::into_inner).0
                }
            };
        }
        drop(state);
        self.close()
    }

    /// Refuses all further events, and returns how the loop has ended.
    pub(crate) fn close(&self) -> Result<(), Stopped> {
        let mut state = lock(&self.state);
        let ended = state.ended.replace(Ok(()));
        let rest = (state.free.take(), std::mem::take(&mut state.waiting));
        drop(state);
        self.room.notify_all();
        drop(rest); // After the lock: this may wait for threads that bring events.
        ended.unwrap_or(Ok(()))
    }

    /// Takes a turn if the loop is free. If the turn is long, the next one waits for `pause`.
    fn turn<'a>(
        &'a self,
        mut state: MutexGuard<'a, State<E>>,
        pause: Duration,
    ) -> MutexGuard<'a, State<E>> {
        let Some((mut turn, mut events)) = state.free.take() else { return state };
        let count = state.waiting.len();
        events.extend(state.waiting.drain(..count.min(AT_ONCE)));
        drop(state);
        if count >= EVENTS {
            self.room.notify_all();
        }
        let begun = Instant::now();
        let panicked = |_| Next::Break(Err(Stopped("the node has panicked".to_owned())));
        let next = catch_unwind(AssertUnwindSafe(|| turn(&mut events))).unwrap_or_else(panicked);
        let now = Instant::now();
        let mut state = lock(&self.state);
        if now.duration_since(begun) >= LONG {
            (state.own_from, state.others_from) = (now + pause, now + CAUTION);
        }
        match next {
            Next::Continue(deadline) => state.deadline = deadline.unwrap_or(now + SLEEP),
            Next::Break(ended) => state.ended = Some(ended),
        }
        state.free = Some((turn, events));
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::mpsc::channel;
    use std::thread::{self, JoinHandle};

    const PATIENCE: Duration = Duration::from_secs(20);

    type Running<E> = (Arc<Turns<E>>, JoinHandle<Result<(), Stopped>>);

    /// A loop whose own thread has taken the first turn and sleeps.
    fn start<E: Send + 'static>(
        turn: impl FnMut(&mut Vec<E>) -> Next + Send + 'static,
    ) -> Running<E> {
        let turns = Arc::new(Turns::new());
        let own = Arc::clone(&turns);
        let own = thread::spawn(move || own.run(turn));
        while lock(&turns.state).alarm <= Instant::now() {
            thread::yield_now();
        }
        // On a busy machine the first turn may have been long.
        lock(&turns.state).others_from = Instant::now();
        (turns, own)
    }

    #[test]
    fn more_events_than_fit_are_all_handled_in_the_order_of_each_thread() {
        let mut next = [0; 3];
        let (turns, own) = start(move |events: &mut Vec<(usize, usize)>| {
            assert!(events.len() <= AT_ONCE);
            for (from, number) in events.drain(..) {
                assert_eq!(std::mem::replace(&mut next[from], number + 1), number);
            }
            if next == [20 * EVENTS; 3] { Next::Break(Ok(())) } else { Next::Continue(None) }
        });
        thread::scope(|scope| {
            for (from, size) in [1, 64, EVENTS].into_iter().enumerate() {
                let (turns, all) = (&turns, Vec::from_iter((0..20 * EVENTS).map(|it| (from, it))));
                scope.spawn(move || assert!(all.chunks(size).all(|it| turns.bring(it.to_vec()))));
            }
        });
        own.join().unwrap().unwrap();
        assert!(!turns.bring([(0, 0)]), "the loop has ended");
    }

    #[test]
    fn a_thread_takes_the_turn_itself_but_not_after_a_long_one() {
        let (tell, told) = channel();
        let (turns, own) = start(move |events| {
            for time in events.drain(..) {
                thread::sleep(time);
                tell.send(thread::current().id()).unwrap();
            }
            Next::Continue(None)
        });
        for (time, thread) in [(LONG, thread::current().id()), (Duration::ZERO, own.thread().id())]
        {
            turns.bring([time]);
            assert_eq!(told.recv_timeout(PATIENCE), Ok(thread));
        }
    }

    #[test]
    fn a_deadline_from_the_turn_of_another_thread_is_kept() {
        let (tell, told) = channel();
        let (turns, _) = start(move |events| {
            tell.send(events.len()).unwrap();
            Next::Continue(events.pop())
        });
        turns.bring([Instant::now() + LONG]);
        assert_eq!([(); 3].map(|()| told.recv_timeout(PATIENCE)), [Ok(0), Ok(1), Ok(0)]);
    }

    #[test]
    fn a_panic_in_the_turn_of_another_thread_ends_the_loop() {
        let (turns, own) = start(|events| {
            assert!(events.is_empty(), "the state machine panics");
            Next::Continue(None)
        });
        turns.bring([()]);
        assert_eq!(own.join().unwrap().unwrap_err().0, "the node has panicked");
    }
}
