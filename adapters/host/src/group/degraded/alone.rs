//! [`Degraded`] with its records and its clients.

use super::{Merging, Seen};
use crate::group::raft::driver::Errand;
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::service::application::MERGEABLE_BYTES;
use crate::sorted::SortedMap;
use crate::storage::divergence::Divergence;
use crate::storage::unmerged::Changes;
use crate::wire::degraded::{accepts, answered};
use crate::wire::protocol::{Ask, ReplyBody, Request};
use quorate::__private::merging::{self, Obstacle, Session};
use quorate::__private::wiring::lacks_leader;
use quorate::codec::{Codec, decode_all};
use quorate::crdt::Actor;
use quorate::crdt::Document;
use quorate::group::degraded::{Config, Happened, Input, Output};
use quorate::group::{Degraded, Mergeable};
use quorate::id::{ClientId, EntryId, Index, Slot};
use quorate::raft::Raft;
use quorate::replica;
use quorate::rng::Rng;
use quorate::time::{Instant, Now, Span};
use quorate::{Machine, Refused};

/// The most clients that wait until their changes are durable.
const WAITING: usize = 4_096;
/// The pause between two attempts to write to a disk that has failed.
const REPAIR: Span = Span::millis(500);
/// Why a change is refused then.
const NO_DISK: &str =
    "it cannot write to its disk at present; free some space there, or see its log";
/// Why a removed node refuses one.
const REMOVED: &str =
    "it is no member any more, so the group would never merge the change; ask a member";

/// What a node does about its quorum.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Normal,
    Degraded,
    /// It has been degraded for so long that it takes no more changes.
    Overdue,
}

/// The part of a member that goes on without a quorum.
pub(crate) struct Merger<S: Service + Mergeable> {
    rng: Rng,
    degraded: Degraded<S>,
    disk: Divergence,
    /// The connection and the number of the last change that each client waits for.
    waiting: SortedMap<ClientId, (u64, u64)>,
    errands: Vec<Errand<S>>,
    session: Session,
    config: Config,
    /// Whether the node has had no entry, and has taken no change, since its start.
    is_blank: bool,
    /// What the log has said last.
    phase: Phase,
    obstacle: Option<Obstacle>,
    /// The number of the last record that the disk was given.
    written: u64,
    /// Up to which entry the log may contain changes of this node, while the records have neither a document nor that entry.
    unrecorded: Option<Index>,
    /// From when on a disk that has failed may be tried again.
    repair_at: Instant,
    is_removed: bool,
}

type Stored<S> = Document<<S as Mergeable>::Place, <S as Mergeable>::Data>;

impl<S: Service + Mergeable> Merger<S> {
    /// For a node that starts, with what was on its disk. `seed` must be random.
    pub(crate) fn new(
        replica: Seen<'_, S>,
        config: Config,
        (disk, document): (Divergence, Option<Stored<S>>),
        seed: u64,
    ) -> Self {
        let mut rng = Rng::new(seed);
        let last = replica.raft.log().last().index;
        let merged_at = disk.merged_at.map_or(last, |it| it.index);
        let unrecorded = (document.is_none() && disk.merged_at.is_none()).then_some(last);
        let degraded =
            Degraded::new(config, actor_of(replica.raft, rng.draw())).restarted(merged_at);
        let degraded = match document {
            Some(document) => degraded.restored(replica.present.state, document),
            None => degraded,
        };
        Self {
            degraded,
            disk,
            waiting: SortedMap::new(),
            errands: Vec::new(),
            session: Session::new(rng.draw()),
            rng,
            config,
            is_blank: last == Index::ZERO,
            phase: Phase::Normal,
            obstacle: None,
            written: 0,
            unrecorded,
            repair_at: Instant::ORIGIN,
            is_removed: false,
        }
    }

    fn feed(
        &mut self,
        replica: Seen<'_, S>,
        now: Now,
        happened: Happened<'_, S>,
    ) -> Result<(), Refused> {
        self.is_blank &= self.degraded.document().is_none();
        let raft = replica.raft;
        if self.is_blank && raft.log().last() != EntryId::ZERO {
            // The group has accepted this data folder, so it keeps one actor across its restarts.
            (self.degraded, self.is_blank) =
                (Degraded::new(self.config, actor_of(raft, self.rng.draw())), false);
        }
        let mut out = Vec::new();
        let input = Input { present: replica.present, happened };
        merging::step(&mut self.degraded, now, input, replica.measured, &mut out)?;
        if out.is_empty() {
            return Ok(());
        }
        for output in out {
            match output {
                Output::StoreAll { number, document } => {
                    (self.written, self.unrecorded) = (number, None);
                    self.disk.replace(number, bytes_of(&document));
                }
                Output::Store { number, delta } => {
                    self.written = number;
                    match self.degraded.document().filter(|_| self.disk.is_long()) {
                        Some(document) => self.disk.replace(number, bytes_of(document)),
                        None => self.disk.append(number, bytes_of(&delta)),
                    }
                }
                Output::Forget => self.forget(replica, 0),
                Output::Keep { values, document } => self.disk.keep(values, bytes_of(&document)),
                Output::Answer { client, sequence: _ } => {
                    let response = self.degraded.answer(client).cloned();
                    if let Some(((connection, number), response)) =
                        self.waiting.remove(&client).zip(response)
                    {
                        let number = without_quorum(number);
                        let body = ReplyBody::Done(response);
                        self.errands.push(Errand::Reply { connection, number, body });
                    }
                }
                Output::Send { to, message } => {
                    self.errands.push(Errand::Send { to, bytes: bytes_of(&message) });
                }
                Output::Merge(part) => {
                    let requests = vec![self.session.open(), self.session.request(S::merge(part))];
                    self.errands.push(Errand::Submit(requests));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The last applied entry, if the records may name it. A program that knows only rules before 3 cannot read that.
    fn recordable(&self, replica: Seen<'_, S>) -> Option<EntryId> {
        let may = replica.present.state.rules_number().is_some_and(|it| it.number() >= 3);
        may.then_some(replica.applied)
    }

    /// Removes the records, because the replica has applied all changes of this node.
    fn forget(&mut self, replica: Seen<'_, S>, number: u64) {
        if let Some(entry) = self.recordable(replica) {
            self.unrecorded = None;
            self.disk.merged(number, entry);
        } else {
            self.unrecorded = Some(replica.applied.index);
            self.disk.replace(number, Vec::new());
        }
    }

    /// Tells clients that their changes may be merged or not.
    fn give_up(&mut self, requests: impl IntoIterator<Item = (u64, u64)>) {
        let reply =
            |(connection, number)| Errand::Reply { connection, number, body: ReplyBody::Unknown };
        self.errands.extend(requests.into_iter().map(reply));
    }

    /// After the disk has failed: ends the wait of clients, and writes the whole document anew from time to time.
    fn repair(&mut self, replica: Seen<'_, S>, now: Instant) {
        self.abandon();
        if now >= self.repair_at && self.disk.needs_document() {
            self.repair_at = now.after(REPAIR);
            match self.degraded.document() {
                Some(document) => self.disk.replace(self.written, bytes_of(document)),
                None => self.forget(replica, self.written),
            }
        }
    }

    /// Logs when the node has lost or found its quorum, or takes no more changes.
    fn follow_phase(&mut self, now: Instant) {
        let (phase, line) = match (self.degraded.is_degraded(), self.degraded.is_overdue(now)) {
            (false, _) => (Phase::Normal, "this node reaches a quorum again"),
            (true, false) => (
                Phase::Degraded,
                "this node reaches no quorum; clients that accept it get answers from an old state, and can change data that merge later",
            ),
            (true, true) => (
                Phase::Overdue,
                "max_divergence_duration_ms has passed without a quorum; this node takes no more changes until it has one, still answers \
                 reads, and passes its changes to every member that it reaches",
            ),
        };
        if std::mem::replace(&mut self.phase, phase) != phase {
            self.errands.push(Errand::Log(line.to_owned()));
        }
    }

    /// Logs when the node begins to keep its changes from the leader.
    fn follow_obstacle(&mut self) {
        let obstacle = merging::obstacle(&self.degraded);
        let is_new = std::mem::replace(&mut self.obstacle, obstacle) != obstacle;
        let why = match obstacle.filter(|_| is_new) {
            Some(Obstacle::Document) => "its data would be more than one document can hold",
            Some(Obstacle::Snapshot) => "its state would come too near to its limit",
            None => return,
        };
        let text = format!(
            "the group cannot merge the changes that this node has from a time without a quorum, because {why}; they stay in this \
             node's data folder, and are merged once you have removed enough from the group"
        );
        self.errands.push(Errand::Line(Line::new(Level::Warn, text)));
    }

    /// What the node does without a quorum, in one line for operators.
    fn line(&self) -> String {
        let refuses = match self.phase {
            Phase::Overdue => {
                "; max_divergence_duration_ms has passed, so it takes no more".to_owned()
            }
            _ if self.disk.durable().is_none() => format!("; {NO_DISK}"),
            _ => String::new(),
        };
        let bytes = self.degraded.diverged();
        format!(
            "has no quorum: answers from an old state, and has {bytes} bytes of changes that the group lacks{refuses}"
        )
    }

    /// Answers a request without a quorum.
    fn answer_alone(
        &mut self,
        replica: Seen<'_, S>,
        now: Now,
        (connection, number): (u64, u64),
        ask: Ask<S::Command, S::Query>,
    ) -> Option<ReplyBody<S::Response, S::Answer>> {
        match ask {
            Ask::Submit(replica::Request::Open { .. }) => Some(ReplyBody::Opened),
            Ask::Submit(replica::Request::Command { client, sequence, command }) => {
                let is_new = !self.degraded.has_answered(client, sequence);
                if is_new && self.is_removed {
                    return Some(ReplyBody::Busy(REMOVED.to_owned()));
                }
                if is_new && self.disk.durable().is_none() {
                    return Some(ReplyBody::Busy(NO_DISK.to_owned()));
                }
                // The command that merges a change has more bytes than the change, and must fit into the log.
                if is_new
                    && S::may_diverge(&command)
                    && S::weight(&command) > MERGEABLE_BYTES as u64
                {
                    return Some(ReplyBody::Busy(format!(
                        "without a quorum a command may have {MERGEABLE_BYTES} bytes, whatever `max_command_bytes` is; try again \
                         when more members run"
                    )));
                }
                if is_new && self.waiting.len() >= WAITING {
                    return Some(ReplyBody::Busy(
                        "too many changes wait for its disk; try again later".to_owned(),
                    ));
                }
                let earlier = self.waiting.insert(client, (connection, number));
                let happened = Happened::Write { client, sequence, command: &command };
                let Err(refused) = self.feed(replica, now, happened) else {
                    self.give_up(earlier);
                    return None;
                };
                self.waiting.remove(&client);
                self.waiting.extend(earlier.map(|it| (client, it)));
                Some(ReplyBody::Busy(refused.to_string()))
            }
            Ask::Query(query) => {
                let state = self.degraded.state().unwrap_or(replica.present.state);
                Some(crate::service::queries::reply_to(state, &query))
            }
            _ => None,
        }
    }
}

/// The actor of a member. Two data folders must not have the same, or the changes of one would pass for merged
/// once the other has taken a later one. Only founders could: `since` is zero for all of them.
fn actor_of(raft: &Raft, random: u64) -> Actor {
    // The positions of a recovered group begin at the time of the recovery, in microseconds.
    const RECOVERED: u64 = 1 << 40;
    let (start, last) = (raft.log().start().index, raft.log().last().index);
    let since = match raft.config().since {
        // The folder may have been emptied.
        Index::ZERO if last == Index::ZERO => Index::new(random >> 24),
        // Rounded to a second, so that a log that is shortened seldom makes another actor.
        Index::ZERO if start.number() >= RECOVERED => Index::new(start.number() >> 20 << 20),
        since => since,
    };
    Actor::new(raft.config().me, since)
}

/// The number of the reply to a request that is answered without a quorum. The driver knows the age of the state, and puts it in.
fn without_quorum(number: u64) -> u64 {
    if accepts(number) { answered(number, Span::micros(u64::MAX)) } else { number }
}

pub(super) fn bytes_of(value: &impl Codec) -> Vec<u8> {
    // The record of a usual change fits, so its vector is not moved while it grows.
    let mut bytes = Vec::with_capacity(256);
    // A vector takes any number of bytes.
    let _ = value.encode(&mut bytes);
    bytes
}

impl<S: Service + Mergeable> Merging<S> for Merger<S> {
    fn disk(&mut self) -> &mut Divergence {
        &mut self.disk
    }

    fn deadline(&self) -> Option<Instant> {
        self.degraded.deadline()
    }

    fn after(&self) -> Span {
        self.config.after
    }

    fn farewell(&self, replica: Seen<'_, S>) -> Option<String> {
        let changes =
            Changes::between(replica.present.state.document(), self.degraded.document()?)?;
        Some(format!(
            "this node ends with changes that were taken without a quorum, and that the group may lack ({changes}); they stay in {}, so \
             keep that folder until they are merged",
            self.disk.folder.display()
        ))
    }

    fn known_commit(&self) -> EntryId {
        self.disk.merged_at.unwrap_or(EntryId::ZERO)
    }

    fn trouble(&self) -> Option<String> {
        self.degraded.is_degraded().then(|| self.line())
    }

    fn figures(&self) -> [(&'static str, u64); 3] {
        [
            ("degraded", u64::from(self.phase != Phase::Normal)),
            ("degraded_overdue", u64::from(self.phase == Phase::Overdue)),
            ("unmerged_bytes", self.degraded.diverged() as u64),
        ]
    }

    fn copy(&self) -> Option<S> {
        self.degraded.state().cloned()
    }

    fn response(&self, client: ClientId, sequence: u64) -> Option<S::Response> {
        self.degraded
            .answer(client)
            .filter(|_| self.degraded.has_answered(client, sequence))
            .cloned()
    }

    fn abandon(&mut self) {
        let waiting = std::mem::take(&mut self.waiting);
        self.give_up(waiting.into_values());
    }

    fn set_removed(&mut self, is_removed: bool) {
        self.is_removed = is_removed;
    }

    fn take(
        &mut self,
        replica: Seen<'_, S>,
        now: Now,
        connection: u64,
        request: Request<S::Command, S::Query>,
    ) -> Option<Request<S::Command, S::Query>> {
        let is_meant =
            accepts(request.number) && matches!(request.ask, Ask::Submit(_) | Ask::Query(_));
        if is_meant && !self.degraded.is_degraded() && lacks_leader(replica.raft, now.mono) {
            // Otherwise the driver could answer first, from a state without this node's changes.
            let _ = self.feed(replica, now, Happened::Nothing);
        }
        // The log does not know a change that was taken without a quorum, and would apply it again.
        let is_repeated = matches!(
            request.ask,
            Ask::Submit(replica::Request::Command { client, sequence, .. }) if self.degraded.has_answered(client, sequence)
        );
        if !(is_repeated || is_meant && self.degraded.is_degraded()) {
            return Some(request);
        }
        let Request { number, ask } = request;
        if let Some(body) = self.answer_alone(replica, now, (connection, number), ask) {
            let number = without_quorum(number);
            self.errands.push(Errand::Reply { connection, number, body });
        }
        None
    }

    fn hear(&mut self, replica: Seen<'_, S>, now: Now, from: Slot, bytes: &[u8]) {
        if let Ok(message) = decode_all(bytes) {
            // Only a change by a client can be refused.
            let _ = self.feed(replica, now, Happened::Message { from, message: &message });
        }
    }

    fn errands(&mut self, replica: Seen<'_, S>, now: Now) -> Vec<Errand<S>> {
        let durable = self.disk.durable();
        let _ = self.feed(replica, now, Happened::Stored(durable.unwrap_or(0)));
        if self.unrecorded.zip(self.recordable(replica)).is_some_and(|(upto, at)| at.index >= upto)
        {
            self.forget(replica, 0);
        }
        if durable.is_none() {
            self.repair(replica, now.mono);
        }
        self.follow_phase(now.mono);
        self.follow_obstacle();
        std::mem::take(&mut self.errands)
    }
}
