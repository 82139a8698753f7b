//! What a replica asks of its peers, and how it answers them.

use super::Part;
use crate::bounded::Map;
use crate::codec::{Codec, Count, Digester};
use crate::crdt::{self, Document, Progress, Wanted};
use crate::event::{Event, Ignored};
use crate::id::{Members, Slot};
use crate::limits::MOST;
use crate::machine::Outbox;
use crate::pace::Retry;
use crate::time::{Instant, Span};

/// How many parts a peer gets again without a wait: at first, and after each part that has arrived before the peer asked again.
const PROMPT_REPETITIONS: u8 = 8;

/// How replicas exchange a document.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct Config {
    /// How often a replica asks a peer that has sent nothing new.
    pub interval: Span,
    /// About how many bytes of a document one message contains.
    pub bytes: usize,
}

impl Config {
    /// Asks every 200 ms, for parts of at most 8 KiB.
    #[must_use]
    pub const fn new() -> Self {
        Self { interval: Span::millis(200), bytes: 8 << 10 }
    }

    /// How long a transfer may stand still before another peer may begin one.
    pub(crate) const fn patience(&self) -> Span {
        self.interval.times(10)
    }

    /// When a part may be repeated. A peer that asks once per interval gets the first repetition, and two within the patience.
    const fn retry(&self) -> Retry {
        Retry::between(self.interval.divided(2), self.interval.times(4))
    }
}

impl Default for Config {
    fn default() -> Self {
        Self::new()
    }
}

/// A message between two replicas.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[cfg_attr(feature = "arbitrary", arbitrary(bound = "K: Part + arbitrary::Arbitrary<'arbitrary>"))]
#[cfg_attr(feature = "arbitrary", arbitrary(bound = "T: Part + arbitrary::Arbitrary<'arbitrary>"))]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a part must be inline")]
pub enum Message<K, T> {
    /// Says what the sender has seen, and asks for what it lacks.
    Ask {
        /// What it has seen.
        wanted: Wanted,
        /// The digest of its document.
        digest: u64,
    },
    /// A part of what the receiver lacked.
    Part(crdt::Part<K, T>),
}

/// What a host must do.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a part must be inline")]
pub enum Output<K, T> {
    /// Send this message. It may be lost.
    Send {
        /// The peer.
        to: Slot,
        /// The message.
        message: Message<K, T>,
    },
    /// The message that the last input contained has changed the document.
    Joined,
    /// Replace the stored document by [the present one](super::Reconciler::document), sync, and give
    /// [`Input::Stored`](super::Input::Stored). A host that has several of these may skip all but the last.
    /// Only a [durable](super::Reconciler::durable) reconciler outputs this.
    #[non_exhaustive]
    Store {
        /// The number of this write.
        number: u64,
    },
}

/// What a replica remembers of a peer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Peer {
    /// When to ask it next.
    ask_at: Instant,
    /// If its whole document is wanted. Before rules 3 also how far that has come.
    all_after: Option<Progress>,
    /// How often in a row its digest differed.
    doubts: u32,
    /// The digest of the question for which it has got its last part, and when it may get that part again.
    served: Option<u64>,
    retry: Retry,
    /// Whether it has repeated that question.
    has_asked_again: bool,
    /// Whether its last part was a repetition.
    has_lost_part: bool,
    /// How many repeated questions still count as proof of a loss.
    prompt_repetitions: u8,
}

impl Peer {
    /// Whether to answer this question with a part. On a slow link a repeated question may have crossed the part, so it gets another one
    /// only when that is overdue (rule 6).
    fn may_get_part(&mut self, now: Instant, question: u64) -> bool {
        let is_repeated = self.served.replace(question) == Some(question);
        self.has_asked_again = is_repeated;
        if !is_repeated {
            self.retry.begin(now);
        } else if let Some(left) = self.prompt_repetitions.checked_sub(1) {
            self.prompt_repetitions = left;
            self.retry.repeat(now);
            self.retry.end_back_off();
        } else if now >= self.retry.due() {
            self.retry.repeat(now);
        } else {
            return false;
        }
        self.has_lost_part = is_repeated;
        true
    }

    /// How long its next part may be. A part is lost with any of its frames (rule 7).
    const fn part_bytes(&self, config: &Config) -> usize {
        if self.served.is_some() || self.has_lost_part {
            config.bytes.div_ceil(2)
        } else {
            config.bytes
        }
    }

    /// Another question than the last one shows that the part has arrived.
    fn note_question(&mut self, now: Instant, question: u64) {
        if self.served.take_if(|it| *it != question).is_some() {
            self.retry.answered(now);
            if !self.has_asked_again {
                self.prompt_repetitions = PROMPT_REPETITIONS;
            }
        }
    }
}

fn digest_of(wanted: &Wanted) -> u64 {
    let mut digester = Digester::new(Count::of(wanted));
    // A digester has room for everything.
    let _ = wanted.encode(&mut digester);
    digester.finish()
}

/// The peers of a replica. The document is elsewhere, so that it can be a part of another state.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Exchange {
    config: Config,
    peers: Map<Slot, Peer, { MOST.members }>,
    /// Who has sent the last part that waits in the document, and until when no other peer may begin a transfer in its place.
    source: Option<(Slot, Instant)>,
}

impl Exchange {
    /// The most outputs of one call of [`receive`](Self::receive) and one of [`ask`](Self::ask).
    pub const MOST: usize = MOST.members.saturating_add(2);

    /// A replica without peers.
    #[must_use]
    pub const fn new(config: Config) -> Self {
        Self { config, peers: Map::new(), source: None }
    }

    /// Exchanges the document with these peers from now on.
    pub fn set_peers(&mut self, peers: Members) {
        let former: Members = self.peers.iter().map(|it| *it.0).collect();
        former.minus(peers).iter().for_each(|gone| {
            self.peers.remove(&gone);
        });
        for slot in peers.iter().take(MOST.members) {
            if self.peers.get(&slot).is_none() {
                let retry = self.config.retry();
                let peer = Peer {
                    ask_at: Instant::ORIGIN,
                    all_after: None,
                    doubts: 0,
                    served: None,
                    retry,
                    has_asked_again: false,
                    has_lost_part: false,
                    prompt_repetitions: PROMPT_REPETITIONS,
                };
                let _ = self.peers.insert(slot, peer);
            }
        }
    }

    /// When to call [`ask`](Self::ask).
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.peers.iter().map(|(_, peer)| peer.ask_at).min()
    }

    /// Asks the peers whose turn it is.
    pub fn ask<K: Part, T: Part, X: Outbox<Output<K, T>> + ?Sized>(
        &mut self,
        now: Instant,
        document: &Document<K, T>,
        out: &mut X,
    ) {
        let interval = self.config.interval;
        for (slot, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.ask_at <= now) {
            peer.ask_at = now.after(interval);
            let mut wanted = document.wanted();
            wanted.all_after = peer.all_after;
            let message = Message::Ask { wanted, digest: document.digest() };
            out.push(Output::Send { to: *slot, message });
        }
    }

    /// Handles a message of a peer.
    pub fn receive<K: Part, T: Part, X: Outbox<Output<K, T>> + ?Sized>(
        &mut self,
        now: Instant,
        document: &mut Document<K, T>,
        from: Slot,
        message: &Message<K, T>,
        out: &mut X,
    ) {
        let Some(peer) = self.peers.get_mut(&from) else {
            return out.event(Event::Ignored { from, why: Ignored::Stranger });
        };
        let is_busy =
            document.is_receiving() && self.source.is_some_and(|it| it.0 != from && now < it.1);
        match message {
            Message::Ask { wanted, digest } => {
                let is_same = wanted.seen == *document.seen();
                if !is_same || *digest == document.digest() {
                    peer.doubts = 0;
                } else if peer.all_after.is_none() && !document.is_receiving() {
                    // Both have seen the same changes and hold different values (rule 2).
                    let pause =
                        self.config.interval.times((1_u64 << peer.doubts.min(6)).saturating_sub(1));
                    (peer.doubts, peer.ask_at) = (peer.doubts.saturating_add(1), now.after(pause));
                    peer.all_after = Some(Progress::START);
                }
                let question = digest_of(wanted);
                peer.note_question(now, question);
                if let Some(part) = document.answer(wanted, peer.part_bytes(&self.config))
                    && peer.may_get_part(now, question)
                {
                    out.push(Output::Send { to: from, message: Message::Part(part) });
                }
            }
            Message::Part(part)
                if part.delta.is_for_log() || (part.delta.begins_transfer() && is_busy) =>
            {
                out.event(Event::Ignored { from, why: Ignored::Stale });
            }
            Message::Part(part) => match document.join(&part.delta) {
                Ok(is_new) => {
                    if part.delta.is_staged() {
                        self.source = Some((from, now.after(self.config.patience())));
                    }
                    // Also if a liar sends parts without end, the next one must be a later one.
                    if is_new || part.delta.is_staged() || part.next > peer.all_after {
                        peer.ask_at = now;
                    }
                    peer.all_after = part.next;
                    if is_new {
                        out.push(Output::Joined);
                    }
                }
                Err(crdt::Error::Gap) => {
                    peer.all_after = None;
                    out.event(Event::Ignored { from, why: Ignored::Stale });
                }
                Err(_) => out.event(Event::Ignored { from, why: Ignored::NoRoom }),
            },
        }
    }
}

crate::impl_codec!(enum Message<K, T> { 0 => Ask { wanted, digest }, 1 => Part(part) });
crate::codec::serde_as_bytes!(Message<K, T>);
