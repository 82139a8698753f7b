//! Messages with entries that have overtaken earlier ones.
//!
//! Raft takes entries only in their order. It reports a gap as a loss, and the leader then sends all that was under way again. On a fast
//! link most datagrams overtake some other one. So a member with an allocator holds such a message back for a moment, as the network could have.

use super::Mode;
use super::mode::{Context, Run};
use crate::bounded::List;
use crate::codec::Malformed;
use crate::event::{Event, Ignored};
use crate::id::{Index, NodeId, Slot};
use crate::limits::{FRAME, IS_INLINE, by_backend};
use crate::raft::{Message, Raft};
use crate::time::Instant;

/// The most messages that wait, and the most bytes of each.
const MESSAGES: usize = by_backend(1_024, 0);
const LONGEST: usize = by_backend(FRAME / 64, 0);
/// A message waits for one part in so many of the election timeout.
const PATIENCE: u64 = 64;

/// What a mode may do with the message that it hears.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    MustTake,
    MayWait,
    /// The mode has left it, because it lacks the entry at this index.
    WaitsFor(Index),
}

impl Context<'_> {
    /// Whether the present message is held back, because its entries follow one that the member has not reached.
    pub(super) fn holds_back(&mut self, after: Index, reached: Index) -> bool {
        let waits = !IS_INLINE && self.order == Order::MayWait && after > reached;
        if waits {
            self.order = Order::WaitsFor(after);
        }
        waits
    }

    /// The same for a message of Raft.
    pub(super) fn holds_back_append(&mut self, raft: &Raft, from: Slot, message: &Message) -> bool {
        let &Message::Append { term, prev, .. } = message else { return false };
        let is_of_leader = term == raft.term() && raft.leader() == Some(from);
        is_of_leader && self.holds_back(prev.index, raft.log().last().index)
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Held {
    after: Index,
    until: Instant,
    from: NodeId,
    run: Run,
    bytes: List<u8, LONGEST>,
}

/// The messages that wait, in the order of their entries.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Early(List<Held, MESSAGES>);

impl Early {
    pub(super) const NONE: Self = Self(List::new());

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.0.first().map(|it| it.until)
    }

    /// Gives a message to the mode, now or later.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn hear(
        &mut self,
        mode: &mut impl Mode,
        (from, run): (NodeId, Run),
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let has_room = !self.0.is_full() && (..=LONGEST).contains(&bytes.len());
        cx.order = if has_room { Order::MayWait } else { Order::MustTake };
        mode.hear((from, run), bytes, cx)?;
        if let Order::WaitsFor(after) = cx.order
            && let Some(bytes) = List::copy_of(bytes)
        {
            let until = cx.now.mono.after(cx.own.config.timeout.divided(PATIENCE));
            let place = self.0.partition_point(|it| it.after <= after);
            let _ = self.0.insert(place, Held { after, until, from, run, bytes });
        }
        Ok(())
    }

    /// Gives the mode the messages that it can take now, or that have waited long enough.
    #[inline]
    pub(super) fn release(&mut self, mode: &mut impl Mode, cx: &mut Context<'_>) {
        let mut heard = 0_usize;
        for it in self.0.iter() {
            cx.order = if cx.now.mono < it.until { Order::MayWait } else { Order::MustTake };
            if mode.hear((it.from, it.run), &it.bytes, cx).is_err() {
                cx.event(Event::Unheeded { from: it.from, why: Ignored::Malformed });
            }
            if matches!(cx.order, Order::WaitsFor(_)) {
                break;
            }
            heard = heard.saturating_add(1);
        }
        self.0.drop_front(heard);
    }
}
