//! Drives a [`Node`]: passes events to it, performs its outputs, and gives each client exactly one reply to each
//! request.
//!
//! In a turn, in this order:
//!
//! 1. What has become durable goes to the groups at once. Messages and requests wait in a queue of their group.
//! 2. The groups take turns with their messages, and then with their requests. So one that has much to do does not stop the
//!    others. Commands that wait together in one group become one batch, and so do reads.
//! 3. Timers that are due are handled.
//! 4. All messages for one node leave in one frame.
//!
//! Each output is encoded before the next step, because it refers to the state of its replica.

mod input;
mod output;

use super::Io;
use super::alone::DegradedGroups;
use super::application::Applications;
use super::clients::reply;
use super::clocks::Clocks;
use super::databases::Databases;
use super::exchange::Exchange;
use super::floors::Floors;
use super::jobs::{Jobs, Stepped};
use super::known::Life;
use super::lateness::Lateness;
use super::liveness::Liveness;
use super::planner::Planner;
use super::queues::{Backlog, Queues};
use super::refounding::Refounding;
use super::refounding::protocol::Asked;
use super::rules::Raising;
use super::settings::Settings;
use super::spreading::Spreading;
use super::state::{CommandOf, QueryOf, RequestOf, State};
use super::view::View;
use super::wire::{Batch, Frames};
use crate::group::log_budget::{BUDGET, LogBudget};
use crate::group::raft_member::Clients;
use crate::observer::ClusterObserver;
use crate::observer::health::Health;
use crate::service::Service;
use crate::service::sealed::SEALED;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::backup::transfer::Kept;
use crate::storage::store::Done;
use crate::wire::protocol::ReplyBody;
use quorate::Machine as _;
use quorate::id::{GroupId, Incarnation, NodeId, Slot, Term};
use quorate::node::{Input, Node};
use quorate::time::{Instant, Now};

/// The most messages that wait in one group, and the most requests. Further requests are refused, and further messages are dropped.
pub const WAITING: usize = 4_096;
/// The most of each that wait in all groups together.
pub const WAITING_IN_ALL: usize = 32_768;

/// Something that happened to a node.
#[non_exhaustive]
pub enum Event<S: Service> {
    /// Messages of another node with this life have arrived.
    Node(NodeId, Life, Batch<S>),
    /// A client's request to a group has arrived on this connection.
    Request(u64, GroupId, RequestOf<S>),
    /// This has become durable. The log's last durable record has this number.
    Disk(Vec<(GroupId, Done)>, u64),
    /// The log needs these groups to be written anew.
    Stale(Vec<GroupId>),
    /// The node was asked to stop: it hands leadership over first.
    HandOver,
    /// So many more records beside the groups are durable.
    #[doc(hidden)]
    Asides(usize),
    /// The operator wants a lost group founded again, on this connection.
    #[doc(hidden)]
    #[non_exhaustive]
    Refound(u64, Asked),
}

/// What the host keeps of a group.
pub(super) struct Group<S: Service> {
    pub(super) queues: Queues<S>,
    pub(super) clients: Clients<CommandOf<S>, QueryOf<S>>,
    /// How many snapshots are being written.
    pub(super) storing: u32,
    /// Whether the log needs the group to be written anew.
    pub(super) is_stale: bool,
    /// Since when it [holds back](super::first_candidate) its questions for votes.
    pub(super) holds_back: Option<Instant>,
    /// The epoch of the placement in which this node got its replica.
    pub(super) since: u64,
    /// The epoch of the placement whose slots the replica has. This spares each message a look at the map.
    pub(super) epoch: Option<u64>,
    /// The epoch and the term in which it has last appended a configuration, and when.
    pub(super) proposal: Option<(u64, Term)>,
    pub(super) proposed_at: Instant,
    /// Whether the last leader has asked it to campaign.
    was_asked: bool,
    /// Whether its application has applied entries since it has sent its trail.
    pub(super) has_changed: bool,
    /// Since when it knows of no leader, if it has known of one since the start.
    pub(super) lost_at: Option<Instant>,
    /// When it has last applied an entry.
    pub(super) applied_at: Option<Instant>,
    /// Until when the log does not warn again that its state is near the limit.
    pub(super) quiet_until: Instant,
}

impl<S: Service> Group<S> {
    pub(super) fn since(since: u64) -> Self {
        Self {
            queues: Queues::default(),
            clients: Clients::default(),
            storing: 0,
            is_stale: false,
            holds_back: None,
            since,
            epoch: None,
            proposal: None,
            proposed_at: Instant::ORIGIN,
            was_asked: false,
            has_changed: false,
            lost_at: None,
            applied_at: None,
            quiet_until: Instant::ORIGIN,
        }
    }
}

/// A node with its groups, and the clients that wait for its replies.
pub struct Driver<S: Service> {
    pub(super) node: Node<State<S>>,
    pub(super) settings: Settings<S>,
    pub(super) groups: SortedMap<GroupId, Group<S>>,
    pub(super) backlog: Backlog,
    pub(crate) log_budget: LogBudget,
    lateness: Lateness,
    /// The groups that may have collected reads.
    pub(super) reading: SortedSet<GroupId>,
    pub(super) outbox: Stepped,
    pub(super) jobs: Jobs,
    pub(super) databases: Databases<S>,
    pub(crate) frames: SortedMap<NodeId, Frames>,
    /// An encoded message.
    item: Vec<u8>,
    /// The last durable record of a group in the log. Records about other nodes do not count: each would make the others
    /// write one.
    last: u64,
    /// Whether the directory has changed since the groups were compared with it.
    pub(super) directory_changed: bool,
    /// Whether the directory has had all entries of its log since this start. Before, it may list groups that were removed.
    pub(super) knows_directory: bool,
    /// The groups that may have other members than they should, and when to take the next steps.
    pub(super) changing: SortedSet<GroupId>,
    pub(super) change_at: Instant,
    /// The nodes of which the log says that they do not answer.
    pub(super) silent: SortedSet<NodeId>,
    /// Set once the node was asked to stop: until when it waits for others to lead.
    pub(super) leaving: Option<Instant>,
    pub(super) raising: Raising,
    pub(super) applications: Applications,
    /// Set while the data folder is a copy.
    pub(crate) floors: Option<Floors>,
    /// The nodes that have started with a copy of their data folder, each with that start.
    pub(super) copies: SortedMap<NodeId, Incarnation>,
    pub(crate) health: Health,
    pub(super) observer: ClusterObserver,
    pub(super) backup: Kept,
    pub(super) clocks: Clocks,
    pub(super) spreading: Spreading,
    pub(crate) view: View,
    /// The nodes with their slots, as the groups know them. Empty without a map.
    pub(super) present: Vec<(NodeId, Slot)>,
    pub(super) exchange: Exchange,
    pub(super) liveness: Liveness,
    pub(crate) planner: Planner,
    pub(crate) refounding: Refounding,
    pub(super) alone: DegradedGroups<S>,
    /// Whether the failure detector has found a node down in this turn.
    has_lost_node: bool,
    pub(super) now: Now,
}

impl<S: Service> Driver<S> {
    pub(crate) fn new(
        node: Node<State<S>>,
        settings: Settings<S>,
        (view, life): (View, Life),
        raising: Raising,
    ) -> Self {
        let placed = |group| {
            let (map, placement) = view.map().and_then(|it| Some((it, it.groups.get(&group)?)))?;
            let own = placement.on(view.me, &map.membership)?;
            Some(Group { epoch: Some(placement.epoch), ..Group::since(own.epoch) })
        };
        let groups =
            node.groups().map(|it| (it, placed(it).unwrap_or_else(|| Group::since(0)))).collect();
        let present = view.membership().into_iter().flat_map(|it| it.present());
        Self {
            frames: view.others().into_iter().map(|node| (node, Frames::default())).collect(),
            present: present.map(|(node, it)| (node, it.slot)).collect(),
            exchange: Exchange::default(),
            liveness: Liveness::new(view.me, life.start(), settings.election_timeout),
            planner: Planner::default(),
            refounding: Refounding::default(),
            view,
            node,
            settings,
            groups,
            backlog: Backlog::default(),
            log_budget: LogBudget::new(BUDGET),
            lateness: Lateness::default(),
            reading: SortedSet::new(),
            outbox: Stepped::default(),
            jobs: Jobs::default(),
            databases: Databases::default(),
            item: Vec::new(),
            last: life.last,
            directory_changed: true,
            knows_directory: false,
            changing: SortedSet::new(),
            change_at: Instant::ORIGIN,
            silent: SortedSet::new(),
            leaving: None,
            applications: Applications::new(
                raising.start.0,
                raising.start.1,
                S::program_version(SEALED),
            ),
            raising,
            floors: None,
            copies: SortedMap::new(),
            health: Health::default(),
            observer: ClusterObserver::default(),
            backup: Kept::default(),
            clocks: Clocks::default(),
            spreading: Spreading::default(),
            alone: DegradedGroups::default(),
            has_lost_node: false,
            now: Now::mono(0),
        }
    }

    /// The number of the node.
    pub fn me(&self) -> NodeId {
        self.settings.me
    }

    /// The node.
    pub fn node(&self) -> &Node<State<S>> {
        &self.node
    }

    /// When to take the next [`turn`](Self::turn) if nothing happens.
    pub fn deadline(&self) -> Option<Instant> {
        let has_wishes = !self.view.wishes.is_empty() && self.planner.deadline().is_none();
        if !self.backlog.is_empty() || !self.reading.is_empty() || has_wishes {
            return Some(Instant::ORIGIN);
        }
        let change_at = (!self.changing.is_empty()).then_some(self.change_at);
        let floors = self.floors.as_ref().map(Floors::deadline);
        let others = [
            self.leaving,
            change_at,
            self.raising.deadline(),
            self.applications.deadline(),
            floors,
            self.spreading.deadline(),
            self.planner.deadline(),
            self.liveness.deadline(),
            self.alone.deadline(),
            self.databases.deadline(),
            self.log_budget.deadline(),
        ];
        self.node.deadline().into_iter().chain(others.into_iter().flatten()).min()
    }

    /// Whether the node was asked to stop and may: it leads no group, or has waited for two election timeouts.
    pub fn has_handed_over(&self, now: Instant) -> bool {
        let leads = |group| self.node.group(group).is_some_and(|it| it.raft().leads());
        self.leaving.is_some_and(|until| until <= now || !self.node.groups().any(leads))
    }

    /// Handles events, lets the groups take turns, and handles the timers that are due.
    pub fn turn(&mut self, now: Now, events: impl Iterator<Item = Event<S>>, io: &mut impl Io) {
        self.now = now;
        self.backup.drop_old(now.mono);
        for event in events {
            self.take(event, io);
        }
        let ticks = self.work(io);
        self.begin_reads(io);
        for _ in 0..ticks {
            if self.node.deadline().is_none_or(|at| at > now.mono) {
                break;
            }
            self.step(Input::Tick, io);
        }
        let due = self.node.deadline();
        let timeout = self.lateness.end(now.mono, due, self.settings.election_timeout);
        quorate::__private::node::set_election_timeout(&mut self.node, timeout);
        let due = if self.backlog.is_empty() { due } else { Some(now.mono) };
        self.backlog.throttle.end(now.mono, due);
        if std::mem::take(&mut self.has_lost_node) {
            self.wake_lonely_leaders(io);
        }
        self.follow_alone(io);
        self.follow_directory(io);
        self.follow_refounding(io);
        self.follow_floors(io);
        self.change_members(io);
        self.follow_rules(io);
        if S::IS_APPLICATION.0 {
            self.follow_applications();
        }
        self.clocks
            .follow(now, &mut self.frames)
            .into_iter()
            .for_each(|it| io.log(&it.by(self.me())));
        self.follow_gossip();
        self.spread(io);
        self.send_wishes();
        self.plan(io);
        if self.log_budget.is_due(now.mono) {
            self.look_at_memory(io);
        }
        self.follow_databases(io);
        if now.mono >= self.observer.look_at {
            self.observe(io);
        }
        self.flush(io);
    }

    /// Refuses a request, because the node does not take part in its groups yet. The client asks another node; if it were
    /// told that this one is busy, it would ask it again.
    pub fn refuse(group: GroupId, connection: u64, number: u64, io: &mut impl Io) {
        reply::<S>(group, (connection, number), ReplyBody::NotLeader { leader: None }, io);
    }

    /// Refuses a request for good.
    pub(crate) fn reject(group: GroupId, from: (u64, u64), why: String, io: &mut impl Io) {
        reply::<S>(group, from, ReplyBody::Rejected(why), io);
    }
}
