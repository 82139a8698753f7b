//! Gossip: discovers the nodes of a cluster of up to [`NODES`] nodes, and which of them are alive.
//!
//! It implements SWIM (Das, Gupta, Motivala, DSN 2002) with the local health of Lifeguard (Dadgar,
//! Phillips, Currey, arXiv 1707.00788). It is for *discovery*: its results are hints, and it never
//! changes a Raft configuration. It believes all nodes, so hosts must authenticate messages.
//!
//! **State**: a [`Record`] of each other node with its incarnation, state and address; the updates
//! that still have to be disseminated; the present probe; this node's own record and local health.
//!
//! **Inputs** [`Input`]: join, leave, messages and ticks. **Outputs** [`Output`]: messages, and
//! changes of the state of nodes.
//!
//! **Rules**
//!
//! 1. Records have a total order, and only a later one replaces an earlier one ([`Record::merge`]).
//!    There is one exception (memberlist#358): if the stored incarnation is implausibly far ahead
//!    of the one that the node itself sends (see [`may_follow`](Incarnation::may_follow)), the
//!    node's own message wins. If an unknown node is reported with an incarnation implausibly far
//!    ahead of this node's own, only a message from that node itself is believed.
//! 2. A node does not adopt the verdict `Down` of another node. It only starts a suspicion, with a
//!    shorter timeout, and each node confirms the failure with its own timer.
//! 3. A ping tells a suspected node that it is suspected. That node refutes the suspicion by
//!    raising its incarnation. No other message about the suspicion is sent to it, and the
//!    refutation is not disputed (foca#25).
//! 4. If a message shows that its sender has an outdated record of itself, the answer includes the
//!    newer record.
//! 5. Each round probes every other node once, in a random order that differs from round to round.
//! 6. Nodes that are down, and seeds at which no live node is known, are contacted for ever, one of
//!    each per interval. So the parts of a partitioned cluster find each other again.
//! 7. If this node was paused, it declares no node down: it cancels its probe and restarts all
//!    suspicion timeouts.
//! 8. When the table is full, a new node replaces the one that has been down or gone for longest.
//!    Live nodes are never removed.
//! 9. A new node asks a seed for the list of nodes, page by page, and continues from where it was
//!    if a page is lost.
//!
//! **Leaving**: the leaving node tells four others at once, and these disseminate it. If all four
//! messages are lost, the others take the node for failed; nothing else goes wrong.
//!
//! **Differences from SWIM**: a node that does not answer is probed a second time before other
//! nodes are asked to probe it. With 5 % packet loss this takes a tenth of the messages that asking
//! three others takes. Suspicions, refutations and departures do not only travel with probes: a
//! node that receives one for the first time also sends it to two others at once. These are the
//! nodes at twice its own position in the list of nodes and the one after it (a de Bruijn graph).
//! This takes two messages per node and a logarithmic number of steps, and gives two paths to each
//! node. In simulations of 2,000 clusters of 64 nodes for five minutes each, with 5 % packet loss,
//! no live node was declared down; in four clusters one was if nodes that had not received the
//! suspicion did not pass on the refutation. Sending to two random nodes instead is slower by a
//! third.
//!
//! **Difference from Lifeguard**: confirmations by other nodes do not shorten a suspicion. The
//! first node declares the suspect down before it can receive an independent suspicion of a second
//! node.
//!
//! # What the host must do
//!
//! | duty | otherwise |
//! |---|---|
//! | Give [`Input::Join`] after each start, and send each message with its updates. | Nodes do not find each other. |
//! | Authenticate each message. | Anybody can add, move and remove nodes. |
//! | Give each node its own id, and act on [`Output::Outlived`]. | The others ignore this node. |
//! | After [`Input::Leave`], run until [`Output::Left`]. | The others take the node for failed. |
//! | Tick at the [deadline](crate::Machine::deadline), which each step can move. | Failures are not noticed. |
//!
//! `examples/membership.rs` lets nodes join, fail and leave.

mod config;
mod dissemination;
mod join;
mod members;
mod message;
#[cfg(feature = "alloc")]
mod owned;
mod probe;
mod receive;
mod record;
mod updates;

pub use config::Config;
pub use message::{Input, Kind, Message, Output, Updates};
#[cfg(feature = "alloc")]
pub use owned::OwnedInput;
pub use record::{Record, State, Update};

use crate::bounded::{List, Map};
use crate::event::{Event, Ignored};
use crate::id::{Incarnation, NodeId};
use crate::limits::{Limit, NODES, SEEDS, UPDATES};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::membership::Address;
use crate::rng::Rng;
use crate::time::{Instant, Now, Span};
use dissemination::UpdateQueue;
use members::Member;
use probe::Probe;

/// An outbox for the outputs of gossip.
trait Out: Outbox<Output> {}
impl<X: Outbox<Output> + ?Sized> Out for X {}

/// The result of handling a message or an update.
type Handled<T = ()> = Result<T, Ignored>;

/// A node that takes part in gossip.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Gossip {
    config: Config,
    now: Instant,
    rng: Rng,
    // This node's own record, and whether it takes part.
    me: Record,
    has_joined: bool,
    // The score of this node's local health (Lifeguard, section IV.A): 0 is good.
    score: u8,
    // All other known nodes.
    members: Map<NodeId, Member, NODES>,
    queue: UpdateQueue,
    // The seed of the order of this round, and the last node probed with its place in that order.
    round: u64,
    probed: (u64, NodeId),
    probe: Option<Probe>,
    // The number of the last probe.
    probes: u32,
    next_probe: Instant,
    next_expiry: Instant,
    next_heal: Instant,
    // The seeds, the next one to contact first.
    seeds: List<Address, SEEDS>,
    // Where to continue the list of nodes that a seed is sending; `None` if it is complete.
    next_page: Option<NodeId>,
    // Whether there is an update that must be sent at once, without waiting for a probe.
    is_urgent: bool,
    // How many more times urgent updates may be sent at once in this probe interval.
    urgent: u8,
    // The highest incarnation reported to the host as [`Output::Outlived`].
    reported_outlived: Incarnation,
    // The deadline.
    next_due: Instant,
}

impl Gossip {
    /// The end of time stands for "never".
    const NEVER: Instant = Instant::from_micros(u64::MAX);
    const MOST_CHANGES: usize = UPDATES.saturating_add(1);
    const MOST_RELAYS: usize = 4;
    const SUCCESSORS: usize = 2;
    const MOST_SCORE: u8 = 8;
    const MOST_URGENT: u8 = 8;
    /// For each update, and for the sender itself: a change of state, and a ping to the suspected
    /// node. Then: a probe through relays, or the messages of leaving; urgent updates to two nodes;
    /// two answers; a ping to a node that is down, and a message to a seed.
    const MOST_OUTPUTS: usize =
        Self::MOST_CHANGES.saturating_mul(2).saturating_add(Self::MOST_RELAYS).saturating_add(9);

    /// Creates a node that has not joined yet.
    #[must_use]
    pub fn new(config: Config) -> Self {
        let (nodes, updates) = (config.nodes.clamp(1, NODES), config.updates.clamp(2, UPDATES));
        let relays = config.relays.min(Self::MOST_RELAYS);
        // Zero stands for an unknown incarnation.
        let incarnation = config.incarnation.max(Incarnation::new(1));
        let mut rng = Rng::new(config.seed);
        Self {
            config: Config { relays, nodes, updates, ..config },
            now: Instant::ORIGIN,
            me: Record { incarnation, state: State::Alive, address: config.address },
            has_joined: false,
            score: 0,
            members: Map::new(),
            queue: UpdateQueue::default(),
            round: config.seed,
            probed: (0, NodeId::ZERO),
            probe: None,
            // Start at a random number, so that late answers to probes from before a restart do not
            // match.
            probes: u32::try_from(rng.draw() >> 32).unwrap_or(0),
            rng,
            next_probe: Instant::ORIGIN,
            next_expiry: Self::NEVER,
            next_heal: Instant::ORIGIN,
            seeds: List::new(),
            next_page: None,
            is_urgent: false,
            urgent: Self::MOST_URGENT,
            reported_outlived: Incarnation::ZERO,
            next_due: Self::NEVER,
        }
    }

    /// This node's own record.
    #[must_use]
    pub const fn me(&self) -> Record {
        self.me
    }

    /// The record of a node, if it is known.
    #[must_use]
    pub fn record(&self, node: NodeId) -> Option<Record> {
        if node == self.config.me { Some(self.me) } else { self.known(node) }
    }

    /// All other known nodes, in the order of their ids.
    pub fn nodes(&self) -> impl Iterator<Item = Update> {
        self.members.iter().map(|(node, member)| Update { node: *node, record: member.record })
    }

    /// The score of this node's local health, from 0 (good) to 8. The intervals and timeouts of
    /// probes, and suspicion timeouts, are `1 + score` times as long (Lifeguard, section IV.A).
    #[must_use]
    pub const fn local_health(&self) -> u8 {
        self.score
    }

    /// The time at which a span ends, multiplied according to the local health.
    fn after(&self, span: Span) -> Instant {
        self.now.after(span.times(u64::from(self.score).saturating_add(1)))
    }

    fn worsen(&mut self) {
        self.score = self.score.saturating_add(1).min(Self::MOST_SCORE);
    }

    /// Checks whether this node was paused. If so, it may have missed messages, so it cancels its
    /// probe and restarts suspicion timeouts.
    fn check_pause<X: Out + ?Sized>(&mut self, out: &mut X) {
        let late = self.now.since(self.next_due);
        if late <= self.config.probe_timeout {
            return;
        }
        out.event(Event::Overslept { late });
        self.worsen();
        self.probe = None;
        self.next_probe = self.next_probe.max(self.now.after(self.config.probe_timeout));
        self.restart_suspicions();
    }

    /// Sends urgent updates, and computes the deadline.
    fn settle<X: Out + ?Sized>(&mut self, out: &mut X) {
        let is_urgent = core::mem::take(&mut self.is_urgent);
        if !self.has_joined {
            self.next_due = Self::NEVER;
            return;
        }
        if is_urgent && self.urgent > 0 {
            self.urgent = self.urgent.saturating_sub(1);
            self.send_urgent(out);
        }
        let probe = self.probe.map_or(self.next_probe, |probe| probe.due);
        let next = probe.min(self.next_heal).min(self.next_expiry);
        self.next_due = next.max(self.now.after(Span::micros(1)));
    }
}

impl Machine for Gossip {
    type Input<'a> = Input<'a>;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, Self::MOST_OUTPUTS)?;
        match input {
            Input::Join { seeds } if seeds.len() > SEEDS => return Err(Limit::Seeds.into()),
            Input::Leave if !self.has_joined => return Err(Refused::Meaningless),
            _ => {}
        }
        self.now = self.now.max(now.mono);
        self.check_pause(out);
        match input {
            Input::Join { seeds } => self.join(seeds),
            Input::Leave => self.leave(out),
            Input::Message { from, message, updates } => {
                if let Err(why) = self.receive(from, message, updates, out) {
                    out.event(Event::Unheeded { from: message.sender, why });
                }
            }
            Input::Tick if self.has_joined => {
                self.expire_suspicions(out);
                self.continue_probe(out);
                self.reconnect(out);
            }
            Input::Tick => {}
        }
        self.settle(out);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        (self.next_due < Self::NEVER).then_some(self.next_due)
    }

    fn max_outputs(&self) -> usize {
        Self::MOST_OUTPUTS
    }
}
