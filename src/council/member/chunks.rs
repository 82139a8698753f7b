//! A member with an allocator fetches a state [in chunks](crate::transfer).
//!
//! A chunk is requested and sent like a payload, under a digest that names it. Members of earlier releases ignore that name. So a source that
//! has not answered to it is also asked for numbered parts, and for the whole state.
//!
//! The member asks all others whether they hold the state, which makes them keep it. It stays with an old state only while `f + 1` say so.
//! Otherwise a liar that alone holds the state could send it as slowly as it likes.

use super::states::{Part, Start};
use super::{CouncilMember, Host, PATIENCE, Packet, Served, SignedRequest};
use crate::Event;
use crate::id::{Members, Slot};
use crate::limits::COUNCIL_STATE;
use crate::pbft::Checkpoint;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};
use crate::transfer::{Chunk, Copies, Next, Request, Streams};

/// A member that holds the state answers a request for this offset with no bytes.
const BEYOND: u64 = u64::MAX;

/// The states that this member fetches and sends.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Transfers {
    copies: Copies<COUNCIL_STATE>,
    streams: Streams,
    /// The sources that have answered a request for an offset.
    take_offsets: Members,
    /// The members that have shown that they hold the state, and since when.
    holders: Members,
    counted_since: Instant,
    probed_at: Instant,
}

impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    /// Requests the state from which this member will continue.
    pub(super) fn request_states(&mut self, now: Now, host: &mut impl Host<S, P, Q>) {
        self.count_holders(now.mono);
        let wanted = self.council.fetching().next();
        self.want(now.mono, wanted, host);
        let Some(checkpoint) = wanted else { return };
        let timeout = self.council.pbft().config().timeout;
        let others = self.others();
        for source in self.transfers.copies.review(now.mono, timeout, others).iter() {
            let to = Members::only(source);
            let received = self.transfers.copies.received(source);
            // In this order: a member ignores the later requests if it has understood an earlier one.
            host.send(to, request(&checkpoint, Start::Offset(received as u64)));
            if !self.transfers.take_offsets.contains(source) {
                host.send(to, request(&checkpoint, self.part_at(received)));
                host.send(to, Packet::NeedState(checkpoint));
            }
        }
        if now.mono >= self.transfers.probed_at.after(timeout) {
            self.transfers.probed_at = now.mono;
            host.send(others, request(&checkpoint, Start::Offset(BEYOND)));
        }
    }

    fn count_holders(&mut self, now: Instant) {
        let config = self.council.pbft().config();
        if now < self.transfers.counted_since.after(config.timeout.times(PATIENCE)) {
            return;
        }
        let is_counted =
            self.council.fetching().next().map(|it| it.index) == self.transfers.copies.wanted();
        if is_counted && self.transfers.holders.len() < config.weak_quorum() {
            self.council.fetch_stable_state();
        }
        self.transfers.holders = Members::NONE;
        self.transfers.counted_since = now;
    }

    fn want(&mut self, now: Instant, state: Option<Checkpoint>, host: &mut impl Host<S, P, Q>) {
        let index = state.map(|it| it.index);
        if self.transfers.copies.wanted() == index {
            return;
        }
        if index.is_some() && self.transfers.copies.is_under_way() {
            host.event(Event::TooSlow { member: self.me() });
        }
        self.transfers.copies.want(index);
        self.transfers.take_offsets = Members::NONE;
        self.transfers.holders = Members::NONE;
        self.transfers.counted_since = now;
        self.transfers.probed_at = now;
    }

    /// The numbered part that has the byte at this offset.
    fn part_at(&self, offset: usize) -> Start {
        Start::Nth(offset.checked_div(self.sizes.part).unwrap_or(0) as u64)
    }

    /// Handles a part: the length of the whole state, and the bytes.
    pub fn on_part(
        &mut self,
        now: Now,
        from: Slot,
        part: Part,
        bytes: &[u8],
        host: &mut impl Host<S, P, Q>,
    ) {
        let Some((length, bytes)) = bytes.split_first_chunk() else { return };
        let Some(checkpoint) = self.council.fetching().next().filter(|it| part.is_of(it)) else {
            return;
        };
        self.transfers.holders = self.transfers.holders.with(from);
        let offset = match part.start {
            Start::Offset(offset) => {
                self.transfers.take_offsets = self.transfers.take_offsets.with(from);
                offset
            }
            Start::Nth(nth) => nth.saturating_mul(self.sizes.part as u64),
        };
        let Ok(offset) = usize::try_from(offset) else { return };
        let Ok(length) = usize::try_from(u64::from_le_bytes(*length)) else { return };
        let chunk = Chunk { from, of: checkpoint.index, length, offset, bytes };
        match self.transfers.copies.take(now.mono, chunk) {
            Some(Next::Ask(received)) => {
                let takes_offsets = self.transfers.take_offsets.contains(from);
                let next = if takes_offsets {
                    Start::Offset(received as u64)
                } else {
                    self.part_at(received)
                };
                host.send(Members::only(from), request(&checkpoint, next));
            }
            Some(Next::Whole(state)) if host.state_digest(&state) == checkpoint.state => {
                self.restore(now, checkpoint, state, host);
            }
            Some(Next::Whole(_)) | None => {}
        }
    }

    /// Sends what follows an offset in a state.
    pub(super) fn serve_chunks(
        &mut self,
        now: Instant,
        to: Slot,
        checkpoint: Checkpoint,
        position: u64,
        host: &mut impl Host<S, P, Q>,
    ) {
        let Some((_, state)) = self.states.get(&checkpoint.index) else { return };
        let Some(served) = self.served.or_insert(to, Served::none_at(now)) else { return };
        // A correct member never returns to an older state. Each change would begin a stream anew, so a liar could get states without end.
        if served.takes_offsets && served.state.is_some_and(|(last, _)| last > checkpoint.index) {
            return;
        }
        served.state = Some((checkpoint.index, now));
        served.takes_offsets = true;
        let length = (state.len() as u64).to_le_bytes();
        let mut send = |offset, bytes| {
            let name = Part::new(&checkpoint, Start::Offset(offset)).name();
            host.send(Members::only(to), Packet::Payload(name, [&length, bytes]));
        };
        if position == BEYOND {
            return send(BEYOND, &[]);
        }
        let timeout = self.council.pbft().config().timeout;
        let request = Request { from: to, of: checkpoint.index, position };
        let streams = &mut self.transfers.streams;
        for range in streams.chunks(now, timeout, request, state.len(), self.sizes.part).iter() {
            send(range.start as u64, state.get(range.clone()).unwrap_or_default());
        }
    }
}

fn request<'a, P, Q>(of: &Checkpoint, start: Start) -> Packet<'a, P, Q> {
    Packet::NeedPayload(Part::new(of, start).name())
}
