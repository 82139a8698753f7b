//! A node: many Raft groups on one machine, which share one failure detector and one timer.
//!
//! Each group is a [`Replica`](replica::Replica) and knows nothing of the other groups. The node
//! routes messages to them, watches the other nodes for all of them, and tells the host when the
//! next one is due.
//!
//! **State**: the replica of each group, the nodes that have its slots, and its timer; the
//! [`Detector`], which watches the nodes of all groups; the progress of a sweep over the groups.
//!
//! **Inputs** [`Input`]: ticks, the host's inputs for a group, and messages from other nodes.
//!
//! **Outputs** [`Output`]: the outputs of the replicas, each with its group, and those of the
//! detector.
//!
//! **Rules**
//!
//! 1. A message goes to the group that it names, if its sender has a slot there. Otherwise it is
//!    ignored and reported as [`Event::Misrouted`]. In both cases it is a sign of life for the
//!    detector.
//! 2. Each step runs at most one replica. A tick handles only what has been due for longest, so a
//!    group that is always due cannot starve the others.
//! 3. Group timers fire at multiples of [`Config::grain`], in the order in which they became due.
//!    So the heartbeats of all groups go out together, and a host can send one frame to each node
//!    for all of them.
//! 4. A quiesced group has no timer and costs nothing. If the detector suspects the node of its
//!    leader, the group becomes due at once, and its tick becomes a
//!    [`Suspect`](replica::Input::Suspect). The node checks this after each step of the group. When
//!    the detector begins to suspect a node, a sweep checks all groups, a few with each tick. The
//!    check uses the detector's present verdict and nothing is queued, so a node that has recovered
//!    meanwhile is not suspected.
//! 5. The detector watches exactly the nodes of the open groups. A change takes effect with the
//!    next tick.
//!
//! **Invariants**: the places of groups have no gaps; a group has a timer exactly if something is
//! due for it; a node is watched exactly if it has a slot in an open group.
//!
//! Groups that use clock-based leases detect a clock that goes back, as they do without a node. A
//! host that has more work than time can share the time among the groups with [`Turns`].
//!
//! # What the host must do
//!
//! The duties of a [replica](crate::replica#what-the-host-must-do) for each group, and these:
//!
//! | duty | otherwise |
//! |---|---|
//! | Name the group in every message and write, and return each receipt to its group. | Logs are mixed, or writes count that are not durable. |
//! | Keep the nodes of each group's slots up to date. | Messages of new members are ignored. |
//! | Send the detector's messages. | Live nodes are suspected, and quiesced groups wake up. |
//! | Tick again while the [deadline](crate::Machine::deadline) is in the past. | Heartbeats are late, and groups lose their leaders. |
//!
//! **Rejected designs**
//!
//! - *One heartbeat message for many groups.* It would be a second protocol beside Raft's. Groups send heartbeats at the same moments,
//!   the host puts those for one node into one frame, and idle groups quiesce.

mod groups;
#[cfg(feature = "alloc")]
mod large;
mod lifecycle;
#[cfg(feature = "alloc")]
pub(crate) mod memory;
mod message;
#[cfg(feature = "alloc")]
mod owned;
mod peers;
mod suspicion;
pub(crate) mod timeout;
mod timers;
mod turns;

pub use message::{Config, Input, Output};
#[cfg(feature = "alloc")]
pub use owned::OwnedInput;
pub use turns::Turns;

use crate::event::{Event, Ignored};
use crate::id::{GroupId, NodeId, Slot};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::membership::detector::{self, Detector};
use crate::replica;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};
use groups::{Groups, Hosted, Place};
use peers::Peers;
use suspicion::Sweep;
use timeout::SharedTimeout;
use timers::Timers;

/// Many Raft groups on one machine.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Node<S: StateMachine> {
    config: Config,
    /// The latest time given in a step.
    now: Instant,
    detector: Detector,
    peers: Peers,
    groups: Groups<S>,
    timers: Timers,
    sweep: Sweep,
    /// The highest `max_outputs` of all replicas that were opened.
    max_replica_outputs: usize,
    /// `None` while each replica has its own setting.
    defers_commits: Option<bool>,
    election_timeout: SharedTimeout,
}

/// The kinds of work that can be due. If several are due at the same time, the first in this order
/// comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Due {
    /// Giving the detector the new set of nodes to watch.
    Watch,
    Detector,
    Sweep,
    Group(Place),
}

impl<S: StateMachine> Node<S> {
    /// The next work, and when it is due.
    fn due(&self) -> Option<(Instant, Due)> {
        let watch = self.peers.have_changed.then_some((Instant::ORIGIN, Due::Watch));
        let detector = self.detector.deadline().map(|at| (at, Due::Detector));
        let sweep = (self.sweep.left > 0).then_some((self.sweep.at, Due::Sweep));
        let group = self.timers.first().map(|(at, place)| (self.next_grain(at), Due::Group(place)));
        // Without link-time optimisation, an iterator over the four costs an idle node 5 % more instructions.
        let earlier = |one: Option<(Instant, Due)>, other: Option<(Instant, Due)>| {
            one.zip(other).map(|(one, other)| one.min(other)).or(one).or(other)
        };
        earlier(earlier(watch, detector), earlier(sweep, group))
    }

    /// Does the work that has been due for longest. Returns the place of the group that was
    /// stepped, if any.
    fn tick<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) -> Option<Place> {
        let (_, due) = self.due().filter(|(at, _)| *at <= self.now)?;
        match due {
            Due::Watch => {
                self.peers.have_changed = false;
                self.step_detector(detector::Input::Peers(&self.peers.nodes()), out);
            }
            Due::Detector => self.step_detector(detector::Input::Tick, out),
            Due::Sweep => self.sweep(),
            Due::Group(place) => {
                let suspected =
                    self.groups.get(place).and_then(|hosted| self.suspected_leader(hosted));
                let input = suspected.map_or(replica::Input::Tick, replica::Input::Suspect);
                // A replica refuses these only after it has stopped. Then it has no deadline
                // either.
                let _ = self.step_group(now, place, input, out);
                return Some(place);
            }
        }
        None
    }

    /// Steps the replica of a group.
    fn step_group<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        place: Place,
        input: replica::Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        let latest = self.now.max(now.mono);
        let Hosted { id, replica, .. } = self.groups.get_mut(place).ok_or(Refused::Meaningless)?;
        // A group with clock-based leases must notice a clock that goes back. For all others, time
        // never goes back.
        let goes_by_clock = replica.raft().config().clock_drift.is_some();
        let now = if goes_by_clock { now } else { Now { mono: latest, ..now } };
        let group = *id;
        if let Some(defers) = self.defers_commits {
            replica.defer_commits(defers);
        }
        self.election_timeout.apply(latest, replica);
        replica.step(
            now,
            input,
            &mut WrappingOutbox { out, wrap: |output| Output::Group { group, output } },
        )
    }

    fn next_grain(&self, at: Instant) -> Instant {
        let grain = self.config.grain.as_micros();
        at.as_micros().checked_next_multiple_of(grain).map_or(at, Instant::from_micros)
    }

    /// The group that a message is for, and the slot of its sender.
    fn route(&self, from: NodeId, group: GroupId) -> Result<(Place, Slot), Ignored> {
        let place = self.groups.place(group).ok_or(Ignored::NoGroup)?;
        let hosted = self.groups.get(place).ok_or(Ignored::NoGroup)?;
        let slot = self.peers.slot_of(&hosted.nodes, from).ok_or(Ignored::Stranger)?;
        match hosted.replica.raft().stopped() {
            None => Ok((place, slot)),
            Some(_) => Err(Ignored::Stopped),
        }
    }
}

impl<S: StateMachine> Machine for Node<S> {
    type Input<'a> = Input<'a, S::Command>;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        let latest = self.now.max(now.mono);
        let stepped = match input {
            Input::Group { input: replica::Input::Message { .. }, .. } => {
                return Err(Refused::Meaningless);
            }
            Input::Group { group, input } => {
                let place = self.groups.place(group).ok_or(Refused::Meaningless)?;
                self.step_group(now, place, input, out)?;
                Some(place)
            }
            Input::Tick => {
                self.now = latest;
                self.tick(now, out)
            }
            Input::Detector { from, message } => {
                self.now = latest;
                self.step_detector(detector::Input::Message { from, message }, out);
                None
            }
            Input::Message { from, incarnation, group, header, entries, chunk } => {
                self.now = latest;
                self.step_detector(detector::Input::Heard { from, incarnation }, out);
                match self.route(from, group) {
                    Ok((place, from)) => {
                        let input = replica::Input::Message { from, header, entries, chunk };
                        let _ = self.step_group(now, place, input, out); // Not refused: it has not stopped.
                        Some(place)
                    }
                    Err(why) => {
                        out.event(Event::Misrouted { from, group, why });
                        None
                    }
                }
            }
        };
        self.now = latest;
        if let Some(place) = stepped {
            self.schedule(place);
        }
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.due().map(|(at, _)| at)
    }

    fn max_outputs(&self) -> usize {
        // A message steps the detector, and then a replica.
        self.detector.max_outputs().saturating_add(self.max_replica_outputs)
    }
}

/// The outbox for the detector or a replica. It wraps each output in an [`Output`] of the node.
struct WrappingOutbox<'a, X: ?Sized, F> {
    out: &'a mut X,
    wrap: F,
}

impl<O, X: Outbox<Output> + ?Sized, F: FnMut(O) -> Output> Outbox<O> for WrappingOutbox<'_, X, F> {
    fn is_empty(&self) -> bool {
        true // Checked only before the step, when it has no output of this machine yet.
    }
    fn room(&self) -> usize {
        self.out.room()
    }
    fn push(&mut self, output: O) {
        self.out.push((self.wrap)(output));
    }
    fn writes_are_durable(&self) -> bool {
        self.out.writes_are_durable()
    }
    fn event(&mut self, event: Event) {
        self.out.event(event);
    }
}
