//! The [`Machine`] trait: how a host drives a protocol.
//!
//! `step(now, input, outbox)` has two parts. One `match` on the input changes the state. Then `settle` compares the state with
//! what the host was told last, and outputs every difference: an acknowledgement whose write is now durable, a commit index
//! that rose. Nothing waits in a queue, so nothing in a queue can become outdated.
//!
//! - A refusal changes nothing. Only a host's own request or an unsuitable outbox is refused. A machine ignores a peer's message that it
//!   cannot use, and reports an event.
//! - The host may perform outputs in any order and at any time, once it has encoded them. Only log writes keep their order.
//!
//! **Rejected designs**
//!
//! - *An internal queue of outputs that the caller polls.* It is hidden state that grows, and a rule in prose must say when to drain
//!   it. Here the caller owns the outbox, and the borrow checker states the rule.
//! - *A storage trait that the step calls.* The state would no longer be a value that can be cloned, hashed, replayed and explored.

#[cfg(feature = "alloc")]
pub(crate) mod owned;

use crate::event::Event;
use crate::hlc;
use crate::id::Slot;
use crate::limits::Limit;
use crate::time::{Instant, Now};
use crate::unfit::Unfit;
use core::fmt;

/// A protocol as a pure state machine: no clock, socket, disk or thread.
///
/// Every step has two parts. First one `match` on the input changes the state. Then one pass (`settle`)
/// compares the state with what the host was last told, and outputs the difference. No output is kept for a
/// later step, so none can be stale. Equal states given equal inputs make equal outputs.
///
/// ```
/// # use quorate::{Machine, Refused, lease::Table, replica::{Input, Output, Replica}, time::Now};
/// fn tick_if_due(replica: &mut Replica<Table>, now: Now, out: &mut Vec<Output>) -> Result<(), Refused> {
///     match replica.deadline() {
///         Some(deadline) if deadline <= now.mono => replica.step(now, Input::Tick, out),
///         _ => Ok(()),
///     }
/// }
/// ```
pub trait Machine {
    /// What the host gives the machine. Payloads are borrowed from the host's buffers.
    type Input<'a>;
    /// What the machine asks the host to do.
    type Output;

    /// Takes one input and puts what the host must do into `out`.
    ///
    /// The host must *encode* the outputs before the next step. After that it may perform them in any order
    /// and at any time, except that log writes keep their order among themselves.
    ///
    /// # Errors
    /// A step refuses only a request of the host itself, or an outbox that is too small or not empty. Then
    /// the state is unchanged and `out` received nothing. A message from a peer is never refused: an invalid
    /// one is ignored and reported as an [`Event`].
    fn step<X: Outbox<Self::Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Self::Input<'_>,
        out: &mut X,
    ) -> Result<(), Refused>;

    /// When the host should next send a tick, if at all. After a tick the deadline is later than `now`.
    fn deadline(&self) -> Option<Instant>;

    /// The most outputs that one step can make.
    fn max_outputs(&self) -> usize;

    /// Takes one input and returns the outputs in a `Vec`: a shorthand for tests and examples.
    ///
    /// # Errors
    /// As [`step`](Machine::step).
    #[cfg(feature = "alloc")]
    fn step_vec(
        &mut self,
        now: Now,
        input: Self::Input<'_>,
    ) -> Result<alloc::vec::Vec<Self::Output>, Refused> {
        let mut out = alloc::vec::Vec::new();
        self.step(now, input, &mut out)?;
        Ok(out)
    }
}

/// Where a machine puts its outputs. The caller provides it.
pub trait Outbox<O> {
    /// Whether the outbox holds no outputs.
    fn is_empty(&self) -> bool;

    /// How many more outputs fit.
    fn room(&self) -> usize;

    /// Takes an output. A machine calls this at most [`room`](Outbox::room) times in one step.
    fn push(&mut self, output: O);

    /// Lets the host perform an output at once, without taking it. If this returns true, the machine does not [push](Outbox::push) the
    /// output, and uses its bytes again. Only a [`Member`](crate::member::Member) asks, and it then needs no allocation for frames and records.
    fn perform(&mut self, _: &O) -> bool {
        false
    }

    /// How many payload bytes the host would send along with an output. A machine that limits bytes asks this
    /// before it decides how much to send. Zero if the outbox does not know.
    fn weight(&self, _: &O) -> u64 {
        0
    }

    /// Whether every log write is durable as soon as the machine has output it. A Raft member or a replica then
    /// acknowledges entries in the step that appends them, and needs no
    /// [`Input::Persisted`](crate::raft::Input::Persisted). Other machines ignore this.
    ///
    /// A host may return true if its storage is memory, or if it performs no other output of a step, and answers
    /// no client, before the writes of that step are durable. If such a write fails, the host must drop the
    /// machine.
    fn writes_are_durable(&self) -> bool {
        false
    }

    /// Receives an event for logs and metrics. The default ignores it, which costs nothing.
    fn event(&mut self, _: Event) {}
}

/// Refuses an outbox that is not empty, or that has less room than a step may need.
#[inline]
pub(crate) fn check_outbox<O, X: Outbox<O> + ?Sized>(out: &X, needs: usize) -> Result<(), Refused> {
    if !out.is_empty() {
        Err(Refused::OutboxNotEmpty)
    } else if out.room() < needs {
        Err(Refused::OutboxTooSmall { needs })
    } else {
        Ok(())
    }
}

#[cfg(feature = "alloc")]
impl<O> Outbox<O> for alloc::vec::Vec<O> {
    fn is_empty(&self) -> bool {
        self.is_empty()
    }
    fn room(&self) -> usize {
        usize::MAX
    }
    fn push(&mut self, output: O) {
        self.push(output);
    }
}

impl<O, const N: usize> Outbox<O> for crate::bounded::List<O, N> {
    fn is_empty(&self) -> bool {
        self.len() == 0
    }
    fn room(&self) -> usize {
        N.saturating_sub(self.len())
    }
    fn push(&mut self, output: O) {
        // A machine never pushes without room, so no output is lost here.
        let _ = self.push(output);
    }
}

/// Keeps the outputs of a step until the step has ended, and passes its events on.
pub(crate) struct Collect<'a, O, F, const N: usize>(
    pub(crate) &'a mut crate::bounded::List<O, N>,
    pub(crate) F,
);

impl<O, F: FnMut(Event), const N: usize> Outbox<O> for Collect<'_, O, F, N> {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The owner of a list that is shorter than [`Machine::max_outputs`] must check after the step that it is not full.
    fn room(&self) -> usize {
        usize::MAX
    }

    fn push(&mut self, output: O) {
        let _ = self.0.push(output);
    }

    fn event(&mut self, event: Event) {
        self.1(event);
    }
}

/// Why a request of the host was refused. The machine's state is unchanged.
///
/// ```
/// # use quorate::{Machine, Refused, id::*, lease::Table, limits::SERVER, raft, replica::*, time::Now};
/// # let raft = raft::Config::lan(Slot::new(0), Members::first(3), 1);
/// # let config = Config { raft, clock: Default::default(), roster: Default::default() };
/// # let mut replica = Replica::new(config, Table::new(Default::default(), SERVER))?;
/// let requests = [Request::Open { client: ClientId::new(7) }];
/// let refused = replica.step_vec(Now::mono(0), Input::Submit { requests: &requests });
/// assert_eq!(refused, Err(Refused::NotLeader { leader: None }));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub enum Refused {
    /// The outbox still holds the outputs of the last step: encode and remove them first.
    OutboxNotEmpty,
    /// The outbox has less room than a step may need: give it room for `needs` outputs.
    OutboxTooSmall {
        /// [`Machine::max_outputs`].
        needs: usize,
    },
    /// This member is not the leader: send the request to the leader, if one is known.
    NotLeader {
        /// The leader, if this member knows it.
        leader: Option<Slot>,
    },
    /// The request would exceed a limit: try again after more entries were committed or compacted.
    Full(Limit),
    /// The no-op entry of this leader, or the last configuration change, is not committed yet: try again once
    /// it is.
    Changing,
    /// This slot would become a voter but lacks too many entries, or receives them too slowly: keep it as a
    /// learner, and try again later.
    Lagging {
        /// The slot that lags.
        slot: Slot,
    },
    /// A leadership transfer is in progress: ask the next leader, or try again after an election timeout.
    Transferring,
    /// The request is invalid: it is empty, names something that does not exist, or asks for a configuration
    /// that one step cannot reach.
    Meaningless,
    /// The clock cannot make a timestamp now.
    Clock(hlc::Error),
    /// The request does not fit the group's current members.
    Unfit(Unfit),
    /// The machine has stopped for good, because a write failed or its state is inconsistent: restart it from
    /// disk.
    Stopped,
    /// The group has no quorum, and this command may not take effect without one: try again later.
    NeedsQuorum,
    /// The group has no quorum, and this member has taken as many changes as it may without one: try again later.
    Diverged,
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutboxNotEmpty => f.write_str("the outbox still holds the last step's outputs"),
            Self::OutboxTooSmall { needs } => {
                write!(f, "the outbox needs room for {needs} outputs")
            }
            Self::NotLeader { leader: Some(leader) } => {
                write!(f, "this member does not lead; member {leader} does")
            }
            Self::NotLeader { leader: None } => {
                f.write_str("no leader is known; try again after an election")
            }
            Self::Full(limit) => write!(f, "the limit `{limit:?}` is reached; try again later"),
            Self::Changing => {
                f.write_str("an earlier change is not committed yet; try again in a moment")
            }
            Self::Lagging { slot } => {
                write!(f, "slot {slot} lags too far behind to vote; let it learn, and try again")
            }
            Self::Transferring => {
                f.write_str("leadership is being handed over; ask the next leader")
            }
            Self::Meaningless => {
                f.write_str("the request is empty, or names what does not exist or cannot be")
            }
            Self::Clock(error) => error.fmt(f),
            Self::Unfit(why) => why.fmt(f),
            Self::Stopped => f.write_str("the machine has stopped; restart it from its disk"),
            Self::NeedsQuorum => f.write_str(
                "the group has no quorum, which this command needs; try again when more members run",
            ),
            Self::Diverged => f.write_str(
                "the time or the bytes for changes without a quorum are used up, so it takes no more changes until it has one",
            ),
        }
    }
}

impl core::error::Error for Refused {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounded::List;

    /// Outputs its input twice in every step.
    struct Echo;

    impl Machine for Echo {
        type Input<'a> = u8;
        type Output = u8;

        fn step<X: Outbox<u8> + ?Sized>(
            &mut self,
            _: Now,
            input: u8,
            out: &mut X,
        ) -> Result<(), Refused> {
            check_outbox(out, 2)?;
            out.push(input);
            out.push(input);
            Ok(())
        }

        fn deadline(&self) -> Option<Instant> {
            None
        }

        fn max_outputs(&self) -> usize {
            2
        }
    }

    const NOW: Now = Now::mono(0);

    #[test]
    fn a_list_is_an_outbox_with_limited_room() {
        let mut out = List::<u8, 2>::new();
        assert_eq!(Echo.step(NOW, 7, &mut out), Ok(()));
        assert_eq!(&*out, &[7, 7]);
        assert_eq!(Echo.step(NOW, 8, &mut out), Err(Refused::OutboxNotEmpty));
        let needs = Refused::OutboxTooSmall { needs: 2 };
        assert_eq!(Echo.step(NOW, 7, &mut List::<u8, 1>::new()), Err(needs));
    }

    #[test]
    #[cfg(feature = "alloc")]
    fn a_vector_is_an_outbox_with_unlimited_room() {
        let mut out = Echo.step_vec(NOW, 7).unwrap();
        assert_eq!(out, [7, 7]);
        assert_eq!(Echo.step(NOW, 8, &mut out), Err(Refused::OutboxNotEmpty));
    }
}
