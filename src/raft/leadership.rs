//! The state of a leader: the progress of each follower, and rounds of heartbeats.
//!
//! The entries in flight to a follower are those between its last acknowledged index and the next index to
//! send; no table lists them. The leader numbers its rounds. A follower replies to each new round at once. A
//! round that a quorum has answered proves that the leader was still the leader when the round began, which
//! confirms every read requested before that (6.4).

use super::byzantine::Quorums;
use super::lease::Lease;
use super::read::ReadRequest;
use super::transfer::Transfer;
use super::{Config, Raft, Role};
use crate::bounded::List;
use crate::id::{Index, Members, Slot};
use crate::limits;
use crate::pace::Window;
use crate::time::{Instant, Span};

/// Stands for the round of an acknowledgement from before the group quiesced.
const BEFORE_QUIESCENCE: u64 = u64::MAX;

/// What the leader knows about one follower.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct Progress {
    /// The highest acknowledged index, and the round that the follower had received by then. It may be [presumed](Self::is_presumed).
    pub(super) matched: Index,
    pub(super) matched_in: u64,
    /// The next index to send.
    pub(super) next: Index,
    /// The leader does not know where the two logs agree, and so sends one message at a time.
    pub(super) probing: bool,
    /// The leader waits for the reply to that message.
    pub(super) waiting: bool,
    /// The newest commit index and round that were sent.
    pub(super) commit_sent: Index,
    pub(super) round_sent: u64,
    /// The newest round that the follower answered, and when its last message arrived.
    pub(super) round_heard: u64,
    pub(super) heard: Instant,
    /// The bytes that may be under way. The rounds of heartbeats measure the link, because their answers wait for no disk.
    pub(super) window: Window,
    /// The snapshot transfer to the follower, if there is one.
    pub(super) sending: Option<super::snapshot::Sending>,
    /// Whether the follower has replied to a chunk since it last had the log, or was silent.
    pub(super) is_receiving: bool,
    /// A read of the follower that waits for a round.
    pub(super) read_request: Option<ReadRequest>,
    /// The catch-up round (4.2.1): its last entry, when it began, and whether the follower received the
    /// previous one within an election timeout.
    catch_up_end: Index,
    catch_up_began: Instant,
    keeps_up: bool,
}

/// How a leader sends entries to a follower.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Pace {
    /// One message at a time, until the leader knows where the two logs agree.
    Probe,
    /// As many messages as the window allows.
    Replicate,
    /// Not at all: the follower needs entries that the leader has compacted, so it receives the snapshot.
    Snapshot,
}

/// A follower's progress as the leader knows it, for monitoring.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Peer {
    /// The highest acknowledged index.
    pub matched: Index,
    /// The next entry to send. During a snapshot transfer, the entry after the snapshot.
    pub next: Index,
    /// How entries are sent to the follower.
    pub pace: Pace,
    /// Whether the leader waits for a reply before it sends more entries.
    pub is_waiting: bool,
}

/// The state that only a leader has.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Leadership {
    /// The index of the no-op entry that began the term.
    noop_index: Index,
    next_heartbeat: Instant,
    /// The newest round begun; whether another one is needed; the newest round that a read of this member
    /// waits for; the newest round up to which such reads were reported.
    pub(super) round: u64,
    next_round_requested: bool,
    round_awaited: u64,
    round_reported: u64,
    /// The followers whose reads wait for a round.
    pub(super) read_requesters: Members,
    pub(super) lease: Lease,
    /// The group is idle and quiesced: the leader sends no heartbeats.
    pub(super) quiesced: bool,
    /// While it is: the followers that have not answered the last round with the whole log.
    pub(super) late: Members,
    /// Whether the last step has left entries or chunks that a follower's window has room for.
    pub(super) can_send_more: bool,
    /// The leadership transfer in progress.
    pub(super) transfer: Option<Transfer>,
    /// The progress by slot. Entries for slots that are not followers are unused.
    pub(super) peers: List<Progress, { limits::MOST.members }>,
}

impl Leadership {
    pub(super) fn new(config: &Config, now: Instant, members: Members, noop_index: Index) -> Self {
        let mut leading = Self {
            noop_index,
            next_heartbeat: now.after(config.heartbeat),
            round: 0,
            next_round_requested: false,
            round_awaited: 0,
            round_reported: 0,
            read_requesters: Members::NONE,
            lease: Lease::none(),
            quiesced: false,
            late: Members::NONE,
            can_send_more: false,
            transfer: None,
            peers: List::new(),
        };
        leading.track(members, now, noop_index);
        leading
    }

    /// Starts to track these members. Anything known about previous owners of their slots is dropped.
    pub(super) fn track(&mut self, members: Members, now: Instant, next: Index) {
        let unknown = || Progress {
            matched: Index::ZERO,
            matched_in: 0,
            next,
            probing: true,
            waiting: false,
            commit_sent: Index::ZERO,
            round_sent: 0,
            round_heard: 0,
            heard: now,
            window: Window::NEW,
            sending: None,
            is_receiving: false,
            read_request: None,
            catch_up_end: next,
            catch_up_began: now,
            keeps_up: false,
        };
        self.read_requesters = self.read_requesters.minus(members);
        for slot in members.iter() {
            if let Some(peer) = self.peers.get_mut(slot.position()) {
                *peer = unknown();
            }
        }
        let end = members.iter().last().map_or(0, |slot| slot.position().saturating_add(1));
        self.peers.fill_up_to(end, unknown);
    }

    /// These followers held the log up to `last` when the group quiesced.
    pub(super) fn presume_log(&mut self, members: Members, last: Index) {
        for slot in members.iter() {
            if let Some(peer) = self.peers.get_mut(slot.position()) {
                peer.matched = last;
                peer.matched_in = BEFORE_QUIESCENCE;
                peer.probing = false;
            }
        }
    }

    /// Drops the progress of all followers while the group is quiesced.
    pub(super) fn drop_progress(&mut self) {
        self.peers = List::new();
    }

    pub(super) const fn noop_index(&self) -> Index {
        self.noop_index
    }

    /// When the next heartbeat is due, or a leadership transfer times out.
    #[inline]
    pub(super) fn next_deadline(&self) -> Instant {
        let transfer = self.transfer.map_or(self.next_heartbeat, |transfer| transfer.until());
        self.next_heartbeat.min(transfer)
    }

    /// The highest index that the follower has acknowledged.
    pub(super) fn matched(&self, slot: Slot) -> Index {
        self.peers.get(slot.position()).map_or(Index::ZERO, Progress::acknowledged)
    }

    pub(super) fn restart_heartbeat(&mut self, now: Instant, heartbeat: Span) {
        self.next_heartbeat = now.after(heartbeat);
    }

    /// Treats every follower as just heard, and the last heartbeat as just sent.
    pub(super) fn restart_waits(&mut self, now: Instant, heartbeat: Span) {
        self.restart_heartbeat(now, heartbeat);
        self.peers.iter_mut().for_each(|peer| (peer.heard, peer.catch_up_began) = (now, now));
    }

    /// The same, and forgets the read lease and what was measured.
    pub(super) fn without_time(&mut self, now: Instant, heartbeat: Span) {
        self.restart_waits(now, heartbeat);
        self.lease.end();
        self.can_send_more = false;
        self.peers.iter_mut().for_each(|peer| peer.window = Window::NEW);
    }

    /// Begins a round if a heartbeat is due. Campaign requests without a reply may then be sent again.
    pub(super) fn heartbeat_if_due(&mut self, now: Instant, config: &Config) {
        if now < self.next_heartbeat {
            return;
        }
        self.next_heartbeat = now.after(config.heartbeat);
        self.next_round(now);
        self.transfer.iter_mut().for_each(|transfer| transfer.requested = false);
        for peer in self.peers.iter_mut() {
            // A silent follower may return behind another link.
            if now.since(peer.heard) > config.election_timeout {
                peer.window = Window::NEW;
                peer.is_receiving = false;
            }
            peer.window.sent(now, self.round);
            peer.sending.iter_mut().for_each(|it| it.heartbeat(self.round));
        }
    }

    /// Requests another round, and returns its number. A read that arrives now must wait for it.
    pub(super) const fn request_round(&mut self) -> u64 {
        self.next_round_requested = true;
        self.round.saturating_add(1)
    }

    /// The same for a read of this member itself.
    pub(super) fn read_in_round(&mut self) -> u64 {
        if self.round_awaited <= self.round_reported {
            self.round_reported = self.round; // No own read waits for a round up to this one.
        }
        self.round_awaited = self.request_round();
        self.round_awaited
    }

    /// Returns the round that names a read which need not wait: the newest one. If another round was
    /// requested, this begins it first, because the reads that wait for it need not wait any more either. So
    /// no name is reported twice.
    pub(super) fn read_at_once(&mut self, now: Instant) -> u64 {
        if self.next_round_requested {
            self.next_round(now);
        }
        self.round_reported = self.round_reported.max(self.round);
        self.round
    }

    fn next_round(&mut self, now: Instant) {
        (self.round, self.next_round_requested) = (self.round.saturating_add(1), false);
        self.lease.round_began(self.round, now);
    }

    /// Whether nothing but entries and rounds is in progress.
    pub(super) const fn only_replicates(&self) -> bool {
        !self.quiesced && self.transfer.is_none()
    }

    /// Whether a read waits for a round.
    pub(super) const fn has_waiting_reads(&self) -> bool {
        self.round_awaited > self.round_reported || !self.read_requesters.is_empty()
    }

    /// Whether a read or the read lease waits for a round.
    pub(super) const fn awaits_round(&self) -> bool {
        self.has_waiting_reads() || self.lease.is_timing()
    }

    /// Begins the requested round, unless one is still unanswered.
    #[inline]
    pub(super) fn begin_round(&mut self, quorums: Quorums<'_>, me: Slot, now: Instant) {
        if self.next_round_requested && self.round_confirmed(quorums, me) >= self.round {
            self.next_round(now);
        }
    }

    /// The newest round that a quorum has answered.
    #[inline(never)]
    pub(super) fn round_confirmed(&self, quorums: Quorums<'_>, me: Slot) -> u64 {
        let heard = |slot: Slot| match self.peers.get(slot.position()) {
            _ if slot == me => self.round,
            Some(peer) => peer.round_heard,
            None => 0,
        };
        quorums.reached(heard).unwrap_or(0)
    }

    /// The newest round that confirms reads of this member which were not reported yet.
    pub(super) fn confirmed_reads(&mut self, confirmed: u64) -> Option<u64> {
        let is_new = self.round_awaited > self.round_reported && confirmed > self.round_reported;
        self.round_reported = if is_new { confirmed } else { self.round_reported };
        is_new.then_some(confirmed)
    }

    /// Whether a slot can become a voter without delaying commits: it lacks at most `lag` entries of a log
    /// that ends at `last`, and keeps up.
    pub(super) fn keeps_up(&self, slot: Slot, last: Index, lag: u64) -> bool {
        let is_near = |peer: &Progress| peer.keeps_up && last.above(peer.matched) <= lag;
        self.peers.get(slot.position()).is_some_and(is_near)
    }

    /// When a quorum last answered. This member itself counts as answering now.
    pub(super) fn quorum_heard(&self, quorums: Quorums<'_>, me: Slot, now: Instant) -> Instant {
        let heard = |slot: Slot| match self.peers.get(slot.position()) {
            Some(peer) if slot != me => peer.heard,
            _ => now,
        };
        quorums.reached(heard).unwrap_or(Instant::ORIGIN)
    }

    /// Whether all these members have acknowledged the whole log and have answered the newest round.
    pub(super) fn all_have(&self, last: Index, members: Members) -> bool {
        let is_there = |peer: &Progress| peer.matched == last && peer.round_heard == self.round;
        let mut all = members.iter();
        self.round > 0 && all.all(|slot| self.peers.get(slot.position()).is_some_and(is_there))
    }
}

impl Raft {
    /// The progress of each follower, by slot. Empty unless this member is the leader.
    pub fn peers(&self) -> impl Iterator<Item = (Slot, Peer)> {
        let leading = if let Role::Leader(leading) = &self.role { Some(leading) } else { None };
        let receivers = leading.map_or(Members::NONE, |_| self.log_receivers());
        receivers.iter().filter_map(move |slot| {
            if leading?.quiesced {
                let (matched, pace) = (self.log.last().index, Pace::Replicate);
                return Some((
                    slot,
                    Peer { matched, next: matched.next(), pace, is_waiting: false },
                ));
            }
            let progress = leading?.peers.get(slot.position())?;
            let under_way = progress.next.previous().above(progress.matched);
            let (pace, is_waiting) = match progress {
                _ if progress.next <= self.log.start().index => (Pace::Snapshot, true),
                Progress { probing: true, waiting, .. } => (Pace::Probe, *waiting),
                _ => (Pace::Replicate, under_way >= self.config.limits.window as u64),
            };
            let next = progress.next.max(self.log.start().index.next());
            Some((slot, Peer { matched: progress.acknowledged(), next, pace, is_waiting }))
        })
    }
}

impl Progress {
    /// Whether the follower has not answered since the group was quiesced. It may have died meanwhile, or got an older copy of its files.
    /// So `matched` only says which entries are under way.
    pub(super) const fn is_presumed(&self) -> bool {
        self.matched_in == BEFORE_QUIESCENCE
    }

    pub(super) const fn acknowledged(&self) -> Index {
        if self.is_presumed() { Index::ZERO } else { self.matched }
    }

    /// Forgets what was only presumed.
    pub(super) const fn doubt(&mut self) {
        if self.is_presumed() {
            self.matched = Index::ZERO;
            self.matched_in = 0;
        }
    }

    /// Begins the next catch-up round, up to `last`, if the follower has received the entries of the previous
    /// one.
    pub(super) fn update_catch_up(&mut self, last: Index, now: Instant, timeout: Span) {
        if self.matched >= self.catch_up_end {
            self.keeps_up = now.since(self.catch_up_began) < timeout;
            (self.catch_up_end, self.catch_up_began) = (last, now);
        }
    }
}
