//! Replication: the leader sends entries to its followers, and commits what a quorum holds (dissertation 3.5,
//! 3.6).
//!
//! Entries are not retransmitted on a timer. After a lost message, the follower rejects the next one, at the
//! latest the next heartbeat, and the leader sends the missing entries again. The follower's [window](crate::pace) bounds the bytes under way.

use super::byzantine::{Liars, Quorums};
use super::leadership::Progress;
use super::snapshot::Sending;
use super::{Message, Output, Raft, Role, Snapshot};
use crate::event::{Event, Ignored};
use crate::id::{EntryId, Index, Members, Slot, Term};
use crate::machine::Outbox;
use crate::pace::Window;
use crate::time::{Instant, Span};
use core::ops::Range;

impl Raft {
    /// Records a message from a follower of this leader, and returns the follower's progress. None if the
    /// message is outdated.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn record_reply<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        term: Term,
        round: u64,
        out: &mut X,
    ) -> Option<&mut Progress> {
        self.adopt(term, out);
        match &mut self.role {
            Role::Leader(leading) if term == self.term && round <= leading.round => {
                let peer = leading.peers.get_mut(from.position())?;
                peer.heard = self.now;
                if round > peer.round_heard {
                    peer.round_heard = round;
                    peer.window.answered(self.now, round, self.config.election_timeout);
                }
                Some(peer)
            }
            _ => {
                out.event(Event::Ignored { from, why: Ignored::Stale });
                None
            }
        }
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn on_matched<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        term: Term,
        matched: Index,
        round: u64,
        out: &mut X,
    ) -> Option<Message> {
        let (last, start) = (self.log.last().index, self.log.start().index);
        let (now, timeout) = (self.now, self.config.election_timeout);
        let measures_lag = self.config.promotion_lag.is_some();
        let peer = self.record_reply(from, term, round, out)?;
        if matched > last {
            out.event(Event::Ignored { from, why: Ignored::Impossible });
            return None;
        }
        if matched > peer.matched || peer.is_presumed() {
            if matched < last && !peer.probing {
                peer.count_delivery(now, matched, last, timeout, out);
            }
            (peer.matched, peer.matched_in) = (matched, round);
        }
        if matched >= start {
            peer.sending = None;
            peer.is_receiving = false;
        }
        peer.next = peer.next.max(peer.matched.next());
        (peer.probing, peer.waiting) = (false, false);
        let matched = peer.matched;
        if measures_lag {
            peer.update_catch_up(last, now, timeout);
        }
        if let Role::Leader(leading) = &mut self.role {
            leading.lease.acknowledged(from, matched);
        }
        None
    }

    pub(super) fn on_conflict<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        (term, round): (Term, u64),
        rejected: Index,
        hint: EntryId,
        out: &mut X,
    ) -> Option<Message> {
        // The follower's log could also contain what this log has up to the hint.
        let next = self.log.could_match(hint).index.next();
        let peer = self.record_reply(from, term, round, out)?;
        peer.doubt();
        if rejected <= peer.matched {
            // The rejection is outdated. But if the follower had received a newer round by then than when it
            // acknowledged the entries, it has lost them.
            let lost = round > peer.matched_in;
            let why = Ignored::Stale;
            let late = Event::Ignored { from, why };
            let event = Event::LogLost { by: from, matched: peer.matched };
            out.event(if lost { event } else { late });
            return None;
        }
        if peer.probing && rejected.next() != peer.next {
            out.event(Event::Ignored { from, why: Ignored::Stale });
            return None;
        }
        if !peer.probing {
            peer.window.lost();
        }
        peer.next = next.min(rejected).max(peer.matched.next());
        (peer.probing, peer.waiting) = (true, false);
        None
    }

    /// Begins the round that reads wait for, and raises the commit index if it may rise.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    pub(super) fn advance_commit(&mut self) {
        let configuration = &self.log.configured().configuration;
        let quorums = Quorums { configuration, liars: self.liars };
        let Role::Leader(leading) = &mut self.role else { return };
        leading.begin_round(quorums, self.config.me, self.now);
        // If there are other voters, every quorum contains one. So counting is useless until a follower holds more.
        if self.commit != self.log.last().index
            && (leading.peers.iter().any(|peer| peer.matched > self.commit)
                || configuration.voters().without(self.config.me).is_empty())
        {
            self.commit_held();
        }
    }

    /// Commits what a quorum holds, if its last entry is of this term. An older entry that a quorum holds can
    /// still be replaced until an entry of this term follows it (3.6.2, figure 3.7).
    fn commit_held(&mut self) {
        let Some(held) = self.held() else { return };
        if self.log.term_at(held) == Some(self.term) {
            match &mut self.liars {
                Liars::Some { holds_more, .. } if held < self.log.last().index => {
                    *holds_more = held > self.commit;
                }
                _ => self.commit_to(held),
            }
        }
    }

    /// The index up to which a quorum holds the log of this leader.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn held(&self) -> Option<Index> {
        let (me, durable) = (self.config.me, self.disk.durable());
        let quorums = Quorums { configuration: self.configuration(), liars: self.liars };
        let Role::Leader(leading) = &self.role else { return None };
        Some(quorums.committed(|slot| match leading.peers.get(slot.position()) {
            _ if slot == me => Some(durable),
            peer => peer.map(|peer| peer.matched),
        }))
    }

    /// Sends every follower the entries, rounds and commits that it lacks. Each receives at most two messages
    /// in one step. So an acknowledgement makes room for two messages, and the stream to a follower that lags
    /// doubles until the window is full.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    pub(super) fn send_entries<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let lacking = self.lacking(self.log_receivers(), out);
        if !lacking.is_empty() {
            let behind = self.send_next(lacking, out);
            if !behind.is_empty() {
                self.send_second(behind, out);
            }
        }
    }

    #[inline(never)]
    fn send_second<X: Outbox<Output> + ?Sized>(&mut self, behind: Members, out: &mut X) {
        let behind = self.send_next(self.lacking(behind, out), out);
        let can_send_more = !self.lacking(behind, out).is_empty();
        if let Role::Leader(leading) = &mut self.role {
            leading.can_send_more = can_send_more;
        }
    }

    /// Whether a tick would send more now. A host with short messages ticks until it would not, because one acknowledgement may cover many
    /// of them.
    pub(crate) fn take_wish_to_send(&mut self) -> bool {
        let Role::Leader(leading) = &mut self.role else { return false };
        core::mem::take(&mut leading.can_send_more)
    }

    /// Sends one message to each of these followers. Returns those that may need another.
    fn send_next<X: Outbox<Output> + ?Sized>(&mut self, lacking: Members, out: &mut X) -> Members {
        let (mut remaining, mut behind) = (lacking, Members::NONE);
        while let Some(first) = remaining.iter().next() {
            let Some(message) = &self.next_message(first, out) else { break };
            let gets_same = |&slot: &Slot| {
                self.are_level(first, slot) || self.is_next_message(slot, message, out)
            };
            let others: Members = remaining.without(first).iter().filter(gets_same).collect();
            let to = others.with(first);
            behind = behind.and(self.record_sent(to, message));
            remaining = remaining.minus(to);
            out.push(Output::Send { to, message: *message });
        }
        behind
    }

    #[cold]
    fn is_next_message<X: Outbox<Output> + ?Sized>(
        &self,
        slot: Slot,
        message: &Message,
        out: &X,
    ) -> bool {
        self.next_message(slot, out).as_ref() == Some(message)
    }

    /// Whether the next message to two followers is certainly the same, because the leader knows the same of both.
    #[inline]
    fn are_level(&self, one: Slot, other: Slot) -> bool {
        let Role::Leader(leading) = &self.role else { return false };
        let peers = &leading.peers;
        let (Some(a), Some(b)) = (peers.get(one.position()), peers.get(other.position())) else {
            return false;
        };
        let last = self.log.last().index;
        let pace = |peer: &Progress| (peer.probing, peer.waiting, peer.round_sent);
        let window = |peer| self.binding_window(peer).map(Window::bytes);
        let have_all = a.next > last && b.next > last;
        have_all
            || (a.next, a.matched) == (b.next, b.matched)
                && pace(a) == pace(b)
                && window(a) == window(b)
                && a.sending.is_none()
                && b.sending.is_none()
    }

    /// Those of these followers that need a message now.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn lacking<X: Outbox<Output> + ?Sized>(&self, followers: Members, out: &X) -> Members {
        let Role::Leader(leading) = &self.role else { return Members::NONE };
        let mut lacking = Members::NONE;
        for slot in followers.iter() {
            if let Some(peer) = leading.peers.get(slot.position())
                && self.needs_message(peer, leading.round, out)
            {
                lacking = lacking.with(slot);
            }
        }
        lacking
    }

    /// Whether a follower needs a message now.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn needs_message<X: Outbox<Output> + ?Sized>(
        &self,
        peer: &Progress,
        round: u64,
        out: &X,
    ) -> bool {
        if peer.round_sent < round {
            return true;
        }
        let last = self.log.last().index;
        if peer.next > last {
            // A new commit index is sent alone only if no entries follow that could carry it.
            return self.commit == last && peer.commit_sent < self.commit && !self.may_defer(peer);
        }
        if let Some(snapshot) = self.snapshot.filter(|_| peer.next <= self.log.start().index) {
            return !self.next_chunk(peer, &snapshot).is_empty();
        }
        if peer.probing { !peer.waiting } else { self.free_window(peer, out) > 0 }
    }

    /// Whether a follower may learn the commit index later. It must learn at once that a configuration is
    /// committed, because a leader that this removes then steps down.
    #[inline]
    fn may_defer(&self, peer: &Progress) -> bool {
        self.defers_commits && peer.commit_sent >= self.log.configured().at
    }

    /// A follower's window binds what is committed already. Clients wait for the other entries, so they wait for no window to grow.
    #[inline]
    fn binding_window<'a>(&self, peer: &'a Progress) -> Option<&'a Window> {
        (peer.next <= self.commit || peer.window.is_congested()).then_some(&peer.window)
    }

    /// How many more entries may be in flight to a follower (flow control).
    #[inline]
    fn free_window<X: Outbox<Output> + ?Sized>(&self, peer: &Progress, out: &X) -> u64 {
        let (limits, under_way) = (&self.config.limits, peer.next.previous().above(peer.matched));
        let most =
            || self.binding_window(peer).map_or(u32::MAX, Window::bytes).min(limits.window_bytes);
        if under_way > 0 && weight(peer.matched, under_way, out) >= u64::from(most()) {
            return 0;
        }
        (limits.window as u64).saturating_sub(under_way)
    }

    #[cold]
    fn next_chunk(&self, peer: &Progress, snapshot: &Snapshot) -> Range<u32> {
        Sending::of(peer.sending, snapshot).next_chunk(
            snapshot.size,
            &peer.window,
            &self.config.limits,
        )
    }

    /// How many of the next `count` entries fit into one message to a follower: at least one.
    fn fitting_count<X: Outbox<Output> + ?Sized>(
        &self,
        peer: &Progress,
        count: u64,
        out: &X,
    ) -> u64 {
        let most = || {
            self.binding_window(peer)
                .map_or(u32::MAX, Window::piece)
                .min(self.config.limits.batch_bytes)
        };
        let fits = |count| weight(peer.next.previous(), count, out) <= u64::from(most());
        if count <= 1 || fits(count) {
            return count;
        }
        let (mut fitting, mut too_many) = (1, count);
        while too_many.saturating_sub(fitting) > 1 {
            let middle = fitting.midpoint(too_many);
            if fits(middle) {
                fitting = middle;
            } else {
                too_many = middle;
            }
        }
        fitting
    }

    /// The next message for a follower.
    fn next_message<X: Outbox<Output> + ?Sized>(&self, slot: Slot, out: &X) -> Option<Message> {
        let Role::Leader(leading) = &self.role else { return None };
        let (peer, term, round) = (leading.peers.get(slot.position())?, self.term, leading.round);
        let (last, commit) = (self.log.last(), self.commit);
        if peer.next > last.index {
            let (prev, entries) = (last, term);
            return Some(Message::Append { term, prev, entries, count: 0, commit, round });
        }
        let index = peer.next.previous();
        let before = self.log.term_at(index);
        if let (None, Some(snapshot)) = (before, self.snapshot) {
            let Range { start: offset, end } = self.next_chunk(peer, &snapshot);
            let length = end.saturating_sub(offset);
            let Snapshot { boundary, digest, size } = snapshot;
            return Some(Message::Chunk { term, boundary, digest, size, offset, length, round });
        }
        let prev = EntryId::new(before?, index);
        let batch = self.config.limits.batch as u64;
        let most = match (peer.probing, peer.waiting) {
            (true, true) => 0,
            (true, false) => batch, // How far the follower lags is unknown, so the window does not apply.
            (false, _) => self.free_window(peer, out).min(batch),
        };
        let run = self.log.run_at(peer.next);
        let (entries, there) = run.map_or((term, 0), |run| (run.term, run.last.above(index)));
        let there = match self.log.next_change(peer.next) {
            // A configuration change is sent alone. Its message has no field for the round, so the round is
            // sent first.
            Some(change) if change.at == peer.next => {
                if most > 0 && peer.round_sent == round {
                    let (configuration, committed) =
                        (change.configuration, change.at <= self.commit);
                    let of = entries;
                    return Some(Message::Configure { term, prev, of, configuration, committed });
                }
                0
            }
            Some(change) => there.min(change.at.previous().above(index)),
            None => there,
        };
        let count = self.fitting_count(peer, there.min(most), out);
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        Some(Message::Append { term, prev, entries, count, commit, round })
    }

    /// Records that a message was sent to these followers. Returns those that may need another.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn record_sent(&mut self, to: Members, message: &Message) -> Members {
        let Role::Leader(leading) = &mut self.role else { return Members::NONE };
        let (mut behind, last) = (Members::NONE, self.log.last().index);
        for slot in to.iter() {
            let Some(peer) = leading.peers.get_mut(slot.position()) else { continue };
            peer.round_sent = leading.round;
            if let Message::Append { count, .. } = *message {
                peer.commit_sent = self.commit;
                peer.entries_sent(count);
                if peer.next > last {
                    continue;
                }
            } else {
                peer.other_sent(message, self.snapshot.as_ref());
            }
            behind = behind.with(slot);
        }
        behind
    }
}

/// The bytes of `count` entries after `before`. The outbox knows them by their indices.
#[inline]
fn weight<X: Outbox<Output> + ?Sized>(before: Index, count: u64, out: &X) -> u64 {
    let term = Term::ZERO;
    let prev = EntryId::new(term, before);
    let count = u32::try_from(count).unwrap_or(u32::MAX);
    let message =
        Message::Append { term, prev, entries: term, count, commit: Index::ZERO, round: 0 };
    out.weight(&Output::Send { to: Members::NONE, message })
}

impl Progress {
    /// The follower has acknowledged more entries of a log that ends at `last`.
    #[inline(never)]
    fn count_delivery<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Instant,
        matched: Index,
        last: Index,
        timeout: Span,
        out: &X,
    ) {
        let up_to = |index: Index| weight(self.matched, index.above(self.matched), out);
        let sent = self.next.previous();
        if sent < last || up_to(sent) >= u64::from(self.window.bytes() / 2) {
            self.window.delivered(now, up_to(matched.min(sent)), timeout);
        }
    }

    #[inline]
    fn entries_sent(&mut self, count: u32) {
        if self.probing {
            self.waiting = self.waiting || count > 0;
        } else {
            self.next = self.next.plus(u64::from(count));
        }
    }

    /// Records that a configuration change or a snapshot chunk was sent.
    #[cold]
    fn other_sent(&mut self, message: &Message, snapshot: Option<&Snapshot>) {
        match (message, snapshot) {
            (Message::Configure { .. }, _) => self.entries_sent(1),
            (Message::Chunk { length, .. }, Some(snapshot)) => {
                self.sending = Some(Sending::of(self.sending, snapshot).after(*length));
            }
            _ => {}
        }
    }
}
