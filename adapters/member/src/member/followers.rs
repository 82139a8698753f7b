//! Tells those who follow a member what it applies.

use super::{SendMode, SendState};
use crate::limits::{FOLLOWERS, LAG};
use crate::queue::Queue;
use crate::{Error, Pending};
use quorate::member::Member;
use quorate::{Position, StateMachine};
use std::fmt;
use std::sync::Arc;

/// What a [`Follower`] gets. That type has an example.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Applied<S: StateMachine> {
    /// The whole state after this entry. It comes first, after the member has caught up by a snapshot, and after the follower has lagged by
    /// more than [`LAG`] commands.
    State(Position, S),
    /// The next command that had an effect.
    Command(Position, S::Command),
}

/// What a member applies, in its order and without a gap. It comes from [`Handle::follow`](crate::Handle::follow).
///
/// ```
/// # use quorate_member::{Applied, Error, Follower, quorate::lease::Table};
/// fn print_all(mut follower: Follower<Table>) -> Result<(), Error> {
///     loop {
///         match follower.next().wait()? {
///             Applied::Command(at, command) => println!("{}: {command:?}", at.entry.index),
///             _ => println!("begins anew with a whole state"),
///         }
///     }
/// }
/// ```
pub struct Follower<S: StateMachine>(pub(super) Arc<Queue<Applied<S>>>);

impl<S: StateMachine> Follower<S> {
    /// The next item. If you drop the result before it has come, the next call gets that item. After the last one, the error says why the
    /// member has ended.
    #[allow(clippy::should_implement_trait, reason = "as in a stream, the item is not there yet")]
    pub fn next(&mut self) -> Pending<Applied<S>> {
        Pending::next_of(&self.0)
    }
}

impl<S: StateMachine> fmt::Debug for Follower<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Follower").finish_non_exhaustive()
    }
}

/// The loop's end of a [`Follower`]. The follower ends when this is dropped, also in a panic.
pub(super) struct Subscription<S: StateMachine> {
    queue: Arc<Queue<Applied<S>>>,
    /// It gets the state once its queue is empty, so a slow follower causes no more clones than it takes.
    needs_state: bool,
}

impl<S: StateMachine> Subscription<S> {
    pub(super) fn of(follower: &Follower<S>) -> Self {
        Self { queue: Arc::clone(&follower.0), needs_state: true }
    }

    pub(super) fn end(self, why: Error) {
        self.queue.close(why);
    }
}

pub(super) struct Followers<S: StateMachine>(Vec<Subscription<S>>);

impl<S: SendState> Followers<S> {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    pub(super) fn add(&mut self, subscription: Subscription<S>) {
        self.forget_dropped();
        if self.0.len() < FOLLOWERS {
            self.0.push(subscription);
        } else {
            subscription.end(Error::Busy);
        }
    }

    fn forget_dropped(&mut self) {
        self.0.retain(|it| Arc::strong_count(&it.queue) > 1);
    }

    pub(super) fn note_restore(&mut self) {
        self.0.iter_mut().for_each(|it| it.needs_state = true);
    }

    pub(super) fn pass_commands<M: SendMode<State = S>>(&mut self, member: &Member<M>) {
        for it in self.0.iter_mut().filter(|it| !it.needs_state) {
            let mut all = member.applied_commands();
            it.needs_state = all.any(|(at, command)| {
                it.queue.offer(Applied::Command(at, command.clone()), LAG).is_err()
            });
        }
    }

    /// Call this after the steps of a turn.
    pub(super) fn pass_states<M: SendMode<State = S>>(&mut self, member: &Member<M>) {
        self.forget_dropped();
        for it in self.0.iter_mut().filter(|it| it.needs_state && it.queue.len() == 0) {
            it.queue.push(Applied::State(member.applied(), member.state().clone()));
            it.needs_state = false;
        }
    }

    pub(super) fn end(&mut self, why: &Error) {
        self.0.drain(..).for_each(|it| it.end(why.clone()));
    }
}

impl<S: StateMachine> Drop for Subscription<S> {
    fn drop(&mut self) {
        self.queue.close(Error::of_dropped_loop());
    }
}
