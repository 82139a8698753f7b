//! Drives a [`Node`]: passes events to it, performs its outputs, and gives each client exactly one reply to each
//! request.
//!
//! In a turn, in this order:
//!
//! 1. What has become durable goes to the groups at once. Messages and requests wait in a queue of their group.
//! 2. The groups take turns with their messages, and then with their requests. So one that has much to do does not stop the
//!    others. Commands that wait together in one group become one batch.
//! 3. Timers that are due are handled.
//! 4. All messages for one node leave in one frame.
//!
//! Each output is encoded before the next step, because it refers to the state of its replica.

use super::Io;
use super::alone::Alone;
use super::clients::{Clients, reply};
use super::clocks::Clocks;
use super::databases::Databases;
use super::directory::DIRECTORY;
use super::exchange::Exchange;
use super::floors::Floors;
use super::jobs::{Jobs, Stepped};
use super::known::Life;
use super::liveness::Liveness;
use super::objections::Objection;
use super::planner::Planner;
use super::queues::{Arrived, Backlog, Queues};
use super::rules::Raising;
use super::settings::Settings;
use super::spreading::{STEADY, Spreading};
use super::state::{CommandOf, RequestOf, State};
use super::view::View;
use super::wire::{Batch, Frames, Item, NODES, encode_item, encode_message};
use crate::group::raft::driver::BESIDE;
use crate::logging::{Level, Line};
use crate::observer::health::DiskProbe;
use crate::service::{Service, rules, size};
use crate::storage::backup::transfer::Kept;
use crate::storage::files::record_of;
use crate::storage::shared_log::Task;
use crate::storage::store::{self, Done};
use crate::wire::protocol::{Ask, MemberMessage, Outgoing, ReplyBody, parts_of};
use quorate::Machine as _;
use quorate::id::{GroupId, Incarnation, NodeId, Slot, Term};
use quorate::membership::detector::{self, Verdict};
use quorate::node::{Input, Node, Output};
use quorate::raft::{Message, Write};
use quorate::replica;
use quorate::time::{Instant, Now};
use std::collections::{BTreeMap, BTreeSet};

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
}

/// What the host keeps of a group.
pub(super) struct Group<S: Service> {
    pub(super) queues: Queues<S>,
    pub(super) clients: Clients<S>,
    /// How many snapshots are being written.
    pub(super) storing: u32,
    /// Whether the log needs the group to be written anew.
    pub(super) is_stale: bool,
    /// Since when it [holds back](super::successor) its questions for votes.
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
    pub(super) groups: BTreeMap<GroupId, Group<S>>,
    pub(super) backlog: Backlog,
    pub(super) outbox: Stepped,
    pub(super) jobs: Jobs,
    pub(super) databases: Databases<S>,
    pub(crate) frames: BTreeMap<NodeId, Frames>,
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
    pub(super) changing: BTreeSet<GroupId>,
    pub(super) change_at: Instant,
    /// The nodes of which the log says that they do not answer.
    pub(super) silent: BTreeSet<NodeId>,
    /// Set once the node was asked to stop: until when it waits for others to lead.
    pub(super) leaving: Option<Instant>,
    pub(super) raising: Raising,
    /// Set while the data folder is a copy.
    pub(crate) floors: Option<Floors>,
    /// The nodes that have started with a copy of their data folder, each with that start.
    pub(super) copies: BTreeMap<NodeId, Incarnation>,
    /// `None` unless a server runs the probes of the disk.
    pub(crate) probe: Option<DiskProbe>,
    pub(super) backup: Kept,
    pub(super) clocks: Clocks,
    pub(super) spreading: Spreading,
    pub(crate) view: View,
    /// The nodes with their slots, as the groups know them. Empty without a map.
    pub(super) present: Vec<(NodeId, Slot)>,
    pub(super) exchange: Exchange,
    pub(super) liveness: Liveness,
    pub(crate) planner: Planner,
    pub(super) alone: Alone<S>,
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
            view,
            node,
            settings,
            groups,
            backlog: Backlog::default(),
            outbox: Stepped::default(),
            jobs: Jobs::default(),
            databases: Databases::default(),
            item: Vec::new(),
            last: life.last,
            directory_changed: true,
            knows_directory: false,
            changing: BTreeSet::new(),
            change_at: Instant::ORIGIN,
            silent: BTreeSet::new(),
            leaving: None,
            raising,
            floors: None,
            copies: BTreeMap::new(),
            probe: None,
            backup: Kept::default(),
            clocks: Clocks::default(),
            spreading: Spreading::default(),
            alone: Alone::default(),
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
        if !self.backlog.is_empty() || has_wishes {
            return Some(Instant::ORIGIN);
        }
        let change_at = (!self.changing.is_empty()).then_some(self.change_at);
        let floors = self.floors.as_ref().map(Floors::deadline);
        let others = [
            self.leaving,
            change_at,
            self.raising.deadline(),
            floors,
            self.spreading.deadline(),
            self.planner.deadline(),
            self.liveness.deadline(),
            self.alone.deadline(),
            self.databases.deadline(),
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
        for _ in 0..ticks {
            if self.node.deadline().is_none_or(|at| at > now.mono) {
                break;
            }
            self.step(Input::Tick, io);
        }
        if std::mem::take(&mut self.has_lost_node) {
            self.wake_lonely_leaders(io);
        }
        self.follow_alone(io);
        self.follow_directory(io);
        self.follow_floors(io);
        self.change_members(io);
        self.follow_rules(io);
        self.follow_clocks(io);
        self.follow_gossip();
        self.spread(io);
        self.send_wishes();
        self.plan(io);
        self.follow_databases(io);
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

    fn take(&mut self, event: Event<S>, io: &mut impl Io) {
        match event {
            // A node that was replaced may still run.
            Event::Node(from, life, _) if !self.is_present(from, life.start()) => {}
            Event::Node(from, life, batch) => {
                let incarnation = life.start();
                self.hear_start(from, incarnation);
                for item in batch {
                    match item {
                        Item::Detector(message) => {
                            self.step(Input::Detector { from, message }, io);
                        }
                        Item::Group(NODES, message) => {
                            self.hear_rules((life.slot, from), &message.chunk);
                            self.hear_ends((from, incarnation), &message.chunk);
                            self.hear_clock(from, &message.chunk);
                            self.hear_map(from, &message.chunk, io);
                            self.hear_gossip(from, &message.chunk);
                            self.hear_alone(from, &message.chunk);
                            self.hear_leftover(from, &message.chunk, io);
                            self.hear_database(from, &message.chunk);
                        }
                        Item::Group(group, message) => {
                            self.queue_message(
                                group,
                                Arrived { from, incarnation, epoch: 0, message },
                                io,
                            );
                        }
                        Item::InEpoch(group, epoch, message) => {
                            self.queue_message(
                                group,
                                Arrived { from, incarnation, epoch, message },
                                io,
                            );
                        }
                        Item::Last(_) => {}
                    }
                }
            }
            Event::Request(connection, group, request) => {
                let objection = match &request.ask {
                    Ask::Submit(it) if rules::is_reserved::<State<S>>(it) => {
                        Some(Objection::Ever(rules::NOT_FOR_CLIENTS.to_owned()))
                    }
                    Ask::Submit(replica::Request::Command {
                        command: super::state::OneOf::Service(command),
                        ..
                    }) if self.node.group(group).is_some_and(|it| {
                        it.is_too_large()
                            && size::is_refused_for_size(it, command, S::shrinks(command))
                    }) =>
                    {
                        // A quiesced group has no timer by which it would measure its state again.
                        self.step(Input::Group { group, input: replica::Input::Tick }, io);
                        Some(Objection::Ever(size::TOO_LARGE.to_owned()))
                    }
                    _ => (group == DIRECTORY).then(|| self.objection(&request)).flatten(),
                };
                match objection {
                    Some(objection) => {
                        let body = match objection {
                            Objection::Now(why) => ReplyBody::Busy(why),
                            Objection::Ever(why) => ReplyBody::Rejected(why),
                        };
                        reply::<S>(group, (connection, request.number), body, io);
                    }
                    None => {
                        if let Some(left) = self.answer_alone(group, connection, request, io) {
                            self.queue_request(group, connection, left, io);
                        }
                    }
                }
            }
            Event::Disk(done, last) => {
                (self.liveness.writes_since, self.exchange.has_written) = (None, true);
                if !done.is_empty() {
                    self.last = last;
                }
                for (group, done) in done {
                    let input = match done {
                        Done::Persisted(receipt) => replica::Input::Persisted(receipt),
                        Done::Stored(snapshot) => {
                            if let Some(it) = self.groups.get_mut(&group) {
                                it.storing = it.storing.saturating_sub(1);
                            }
                            replica::Input::Stored(snapshot)
                        }
                    };
                    self.step(Input::Group { group, input }, io);
                    self.rewrite(group, io);
                }
            }
            Event::Stale(groups) => {
                for group in groups {
                    if let Some(it) = self.groups.get_mut(&group) {
                        it.is_stale = true;
                    }
                    self.rewrite(group, io);
                }
            }
            Event::HandOver => self.hand_over(io),
            Event::Asides(count) => self.stored_asides(count),
        }
    }

    /// Whether a node still has the slot that is in its [incarnation](Life::start).
    pub(crate) fn is_present(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let has = |slot: Slot| Life::slot_in(incarnation) == u64::from(slot.number());
        match self.view.membership() {
            Some(it) => {
                it.nodes.get(&node).is_some_and(|it| it.incarnation.is_some() && has(it.slot))
            }
            None => self.settings.slots().any(|(slot, it)| it == node && has(slot)),
        }
    }

    /// `is_current` if the message has the [epoch](Group::epoch) of its group. Then the slots of the replica tell who is a member.
    pub(super) fn receive(
        &mut self,
        group: GroupId,
        arrived: &Arrived<S>,
        is_current: bool,
        io: &mut impl Io,
    ) {
        let &Arrived {
            from,
            incarnation,
            epoch,
            message: MemberMessage { header, ref entries, ref chunk },
        } = arrived;
        if !is_current && !self.admits(group, from, epoch) {
            return self.step(sign_of_life(from, incarnation), io);
        }
        if matches!(header.message, Message::Campaign { .. }) {
            self.groups.entry(group).and_modify(|it| it.was_asked = true);
        }
        if !self.is_too_early(group, &header.message) {
            self.step(Input::Message { from, incarnation, group, header, entries, chunk }, io);
        }
        if self.has_lost_entries((from, incarnation), group, &header.message) {
            self.step(Input::Group { group, input: replica::Input::StepDown }, io);
        }
    }

    /// Steps the node, and performs the outputs. If it refuses a request, replies to its client.
    pub(super) fn step(&mut self, input: Input<'_, CommandOf<S>>, io: &mut impl Io) {
        let group = match &input {
            Input::Group { group, .. } => Some(*group),
            _ => None,
        };
        let stepping = match &input {
            Input::Group { group, .. } | Input::Message { group, .. } => Some(*group),
            Input::Tick => self.node.next_group(),
            Input::Detector { .. } => None,
        };
        let input =
            if S::IS_DETACHED { self.databases.admit(&self.node, input) } else { Ok(input) };
        let stepped = input.and_then(|it| self.node.step(self.now, it, &mut self.outbox));
        match stepping {
            Some(group) if S::IS_DETACHED => self.databases.stir(group),
            Some(group) => self.follow_size(group, io),
            None => {}
        }
        let mut outputs = std::mem::take(&mut self.outbox.outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Group { group, output }
                    if self.databases.holds(self.now.mono, group, output) => {}
                Output::Group { group, output } => self.perform(group, output, io),
                Output::Detector(output) => self.detected(output, io),
            }
        }
        self.outbox.outputs = outputs;
        if let (Err(refused), Some(group)) = (stepped, group)
            && let Some(it) = self.groups.get_mut(&group)
        {
            let (submitted, read) = it.clients.refused();
            for from in submitted {
                reply::<S>(group, from, self.refusal(group, refused), io);
            }
            if let Some(read) = read {
                let body = self.refusal(group, refused);
                self.end_read(group, read, || body, io);
            }
        }
    }

    pub(super) fn perform(&mut self, group: GroupId, output: replica::Output, io: &mut impl Io) {
        if matches!(&output, replica::Output::Send { header, .. } if self.holds_back(group, header))
        {
            return;
        }
        let Some(replica) = self.node.group(group) else { return };
        let Some(it) = self.groups.get_mut(&group) else { return };
        match output {
            replica::Output::Persist { receipt, write } => {
                self.liveness.writes_since.get_or_insert(self.now.mono);
                let rebase = matches!(write, Write::Rebase { .. });
                let record = record_of(replica, write);
                io.disk(Task::Group(group, store::Task::Write { receipt, record, rebase }));
            }
            replica::Output::Send { to, header } => {
                let epoch = it.epoch.unwrap_or(0);
                for header in parts_of(header) {
                    let entries = replica.entries_of(&header);
                    let message = Outgoing { header, entries, chunk: replica.chunk_of(&header) };
                    if encode_message((group, epoch), &message, &mut self.item).is_err() {
                        return;
                    }
                    for slot in to.iter() {
                        let node = self.node.node_in(group, slot);
                        if let Some(frames) = node.and_then(|node| self.frames.get_mut(&node)) {
                            frames.push(&self.item);
                        }
                    }
                }
            }
            replica::Output::Store { snapshot } => {
                it.storing = it.storing.saturating_add(1);
                let bytes = replica.bytes_of(&snapshot).to_vec();
                io.disk(Task::Group(group, store::Task::Snapshot { snapshot, bytes }));
            }
            replica::Output::Submitted { first, .. } => it.clients.submitted(first.index),
            replica::Output::Applied { index } => {
                self.directory_changed |= group == DIRECTORY;
                it.applied_at = Some(self.now.mono);
                if self.databases.has(group) {
                    self.answer_applied(group, index, io);
                } else {
                    for (from, body) in it.clients.applied(replica, index) {
                        reply::<S>(group, from, body, io);
                    }
                }
                self.alone.stir(group);
                if group != DIRECTORY {
                    self.owe_hints();
                }
            }
            replica::Output::Leading => {
                (it.holds_back, it.lost_at) = (None, None);
                self.alone.stir(group);
                if !std::mem::take(&mut it.was_asked) {
                    self.owe(group, STEADY);
                }
                self.raising.leads(group);
                self.may_change(group);
            }
            replica::Output::Following { leader } => self.follow(group, leader, io),
            replica::Output::NotTransferred { .. } => self.owe(group, STEADY),
            replica::Output::Reading { read } => it.clients.reading(read),
            replica::Output::Readable { read } => {
                for reading in it.clients.read_up_to(read) {
                    self.answer_read(group, reading, io);
                }
            }
            replica::Output::Unreadable { read } => {
                for reading in it.clients.read_up_to(read) {
                    let body = || ReplyBody::NotLeader { leader: None };
                    self.end_read(group, reading, body, io);
                }
            }
        }
    }

    fn detected(&mut self, output: detector::Output, io: &mut impl Io) {
        match output {
            detector::Output::Send { to, message } => {
                let is_ping = matches!(message, detector::Message::Ping { .. });
                if let Some(start) = self.vouches_for(to).filter(|_| is_ping) {
                    self.step(sign_of_life(to, start), io);
                } else if let Some(frames) = self.frames.get_mut(&to) {
                    frames.push(&encode_item(&Item::Detector(message)));
                }
            }
            detector::Output::Verdict { peer, verdict, .. } => {
                let line = match verdict {
                    Verdict::Alive if self.silent.remove(&peer) => {
                        self.has_returned(peer);
                        Line::new(Level::Info, format!("node {peer} answers again"))
                    }
                    Verdict::Down if self.silent.insert(peer) => {
                        self.has_lost_node = true;
                        Line::new(Level::Warn, format!("node {peer} does not answer"))
                    }
                    _ => return,
                };
                io.log(&line.by(self.settings.me));
            }
            detector::Output::Health { .. } | detector::Output::Outlived { .. } => {}
        }
    }

    /// Sends everything that this turn has for other nodes.
    fn flush(&mut self, io: &mut impl Io) {
        for (node, frames) in &mut self.frames {
            // With every frame, because frames may be lost: if this node comes back with less, all others must know.
            if !frames.is_empty() {
                frames.push(&encode_item(&Item::Last(self.last)));
            }
            frames.take().into_iter().for_each(|frame| io.send(*node, frame));
        }
    }
}

/// An input that only the failure detector takes into account, because no group has its number.
fn sign_of_life<'a, C>(from: NodeId, incarnation: Incarnation) -> Input<'a, C> {
    Input::Message { from, incarnation, group: NODES, header: BESIDE, entries: &[], chunk: &[] }
}
