//! Follows the members of a hybrid group along the chain of signed ends. One node that has the chain is enough, and it may lie.
//!
//! While a request is under way, the client asks one node after the other for the next end, one in each election timeout, and
//! more rarely after each round without news. An end may be
//! longer than a frame, so it comes in parts. Without an allocator a client has no room for it, and keeps its contacts.

use super::{Context, Output, Own};
use crate::bounded::List;
use crate::codec::Codec;
use crate::id::NodeId;
use crate::limits::{IS_INLINE, MOST, by_backend};
use crate::member::Keys;
use crate::member::hybrid::Trust;
use crate::member::requests::{Ask, Attempt, EndPart, NeedEnd, WITH_END};
use crate::pace::Retry;
use crate::time::Instant;

/// The most bytes of an end. A liar can make a client store so many.
const END: usize = by_backend(16 << 20, 0);

/// A node that brings no new end within so many waits loses its turn, although it keeps sending.
const TURN: u64 = 8;

/// The longest wait for a part, in election timeouts.
const LONGEST_WAIT: u64 = 16;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Chain {
    pub(super) trust: Trust,
    /// The nodes that were asked and have had no turn since. So a late answer counts.
    asked: List<NodeId, { by_backend(MOST.members, 0) }>,
    last_asked: NodeId,
    /// When the next node is asked. `None` before the first request.
    asks_at: Option<Instant>,
    pause: Retry,
    /// The nodes that were asked since that pause has last changed.
    asks: usize,
    /// Whether the next question was put off since the last one.
    is_put_off: bool,
    turn: Option<Turn>,
    /// How many election timeouts the client waits for a part. That doubles when an end stays incomplete.
    wait: u64,
}

/// The node that is giving its ends.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Turn {
    source: NodeId,
    /// The last end that it has given, and the parts of the next one.
    after: u32,
    bytes: List<u8, END>,
    /// When it has begun or last brought an end, and when its last part has come.
    began_at: Instant,
    heard_at: Instant,
}

impl Chain {
    pub(super) fn new(own: &Own) -> Self {
        Self {
            trust: Trust::in_contacts(&own.config),
            asked: List::new(),
            last_asked: NodeId::ZERO,
            asks_at: None,
            pause: own.retry(),
            asks: 0,
            is_put_off: false,
            turn: None,
            wait: 1,
        }
    }

    /// Ends the back-off, because a request begins or a node has had news.
    pub(super) fn hurry(&mut self, own: &Own) {
        self.pause = own.retry();
        self.asks = 0;
    }

    /// A member is crowded, so the next question waits. It does so once, because that member may lie.
    pub(super) fn put_off(&mut self, own: &Own) {
        if !core::mem::replace(&mut self.is_put_off, true) {
            self.asks_at = self.asks_at.map(|it| it.after(own.config.timeout.times(LONGEST_WAIT)));
        }
    }

    /// When to call [`settle`](Self::settle), while a request is under way.
    pub(super) fn deadline(&self, own: &Own) -> Option<Instant> {
        let wait = own.config.timeout.times(self.wait);
        self.turn.as_ref().map(|it| it.heard_at.after(wait)).or(self.asks_at)
    }

    /// Asks the next of these nodes, if that is due.
    pub(super) fn settle<R>(&mut self, nodes: &[NodeId], cx: &mut Context<'_, R>) {
        let now = cx.now.mono;
        let later = now.after(self.pause.wait());
        self.end_late_turn(cx);
        if IS_INLINE || self.turn.is_some() || now < *self.asks_at.get_or_insert(later) {
            return;
        }
        self.asks_at = Some(later);
        self.is_put_off = false;
        self.asks = self.asks.saturating_add(1);
        if self.asks >= nodes.len() {
            self.asks = 0;
            self.pause.repeat(now);
        }
        if let Some(&next) = nodes.iter().min_by_key(|it| (**it <= self.last_asked, **it)) {
            self.last_asked = next;
            self.expect(next);
            self.ask(next, self.trust.generation, 0, cx);
        }
    }

    fn end_late_turn<R>(&mut self, cx: &Context<'_, R>) {
        let wait = cx.own.config.timeout.times(self.wait);
        let now = cx.now.mono;
        let is_late = |it: &mut Turn| {
            now.since(it.heard_at) >= wait || now.since(it.began_at) >= wait.times(TURN)
        };
        if self.turn.take_if(is_late).is_some_and(|it| !it.bytes.is_empty()) {
            self.wait = self.wait.saturating_mul(2).min(LONGEST_WAIT);
        }
    }

    fn expect(&mut self, node: NodeId) {
        self.asked.retain(|it| *it != node);
        self.asked.drop_front(usize::from(self.asked.is_full()));
        let _ = self.asked.push(node);
    }

    fn ask<R>(&self, node: NodeId, after: u32, offset: usize, cx: &mut Context<'_, R>) {
        let offset = offset.try_into().unwrap_or(u32::MAX);
        let need = NeedEnd { after, newest: self.trust.newest(), offset };
        // A pool finds the client by this number. No signed request has the attempt zero.
        let attempt = Attempt { client: !cx.own.number, number: 0 };
        if let Some(bytes) = cx.frame(attempt, Ask::Ticket, encoding!(WITH_END, need)) {
            (cx.out)(Output::Send { to: node, bytes });
        }
    }

    /// Takes a part of an end. The [trusted](Self::trust) nodes may have changed afterwards.
    pub(super) fn hear<R>(
        &mut self,
        from: NodeId,
        mut bytes: &[u8],
        keys: &impl Keys,
        cx: &mut Context<'_, R>,
    ) {
        let Some(part) = EndPart::decode(&mut bytes).ok().filter(|_| !IS_INLINE) else { return };
        let now = cx.now.mono;
        self.end_late_turn(cx);
        if self.turn.is_none() && part.offset == 0 && self.asked.contains(&from) {
            let after = self.trust.generation;
            let bytes = List::new();
            self.turn = Some(Turn { source: from, after, bytes, began_at: now, heard_at: now });
        }
        let Some(turn) = self.turn.as_mut().filter(|it| it.source == from) else { return };
        self.asked.retain(|it| *it != from);
        let is_next = part.begins > turn.after && part.offset as usize == turn.bytes.len();
        if !is_next || turn.bytes.extend(bytes).is_err() {
            return;
        }
        turn.heard_at = now;
        let mut is_news = false;
        if turn.bytes.len() >= part.length as usize {
            is_news = self.trust.follow(&core::mem::take(&mut turn.bytes), &cx.own.config, keys);
            turn.after = if is_news { self.trust.generation } else { part.begins };
            turn.began_at = if is_news { now } else { turn.began_at };
        }
        let after = turn.after;
        let offset = turn.bytes.len();
        if is_news {
            self.expect(from);
            self.hurry(cx.own);
        }
        self.ask(from, after, offset, cx);
    }
}
