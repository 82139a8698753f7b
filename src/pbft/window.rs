//! The positions between the low and the high watermark: those above the stable checkpoint that
//! this member works on.

use super::message::{Claims, Phase, Value, is_quorum};
use super::votes::Votes;
use crate::bounded::List;
use crate::id::{Digest, Index, Members, Slot, View};
use crate::limits::SLOTS;

/// The state of one position.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Instance {
    /// The value that the primary of the present view proposed, or that the new-view message
    /// determines.
    pub(super) proposal: Option<Value>,
    /// Whether the payload is stored here, valid and durable.
    pub(super) has_payload: bool,
    /// Whether this member knows that the proposal is not dated before its requests. See `stamps`.
    pub(super) is_timely: bool,
    /// Whether no wall clock has to approve the proposal's stamp.
    pub(super) is_clockless: bool,
    /// The votes of the present view.
    pub(super) votes: Votes,
    /// The newest prepared certificate for this position: the view, the value, and the members that
    /// voted for it.
    pub(super) certificate: Option<(View, Value, Members)>,
    /// The committed value.
    pub(super) committed: Option<Value>,
    /// The numbers of two writes: this member's vote, and the prepared certificate.
    pub(super) voted_at: u64,
    pub(super) prepared_at: u64,
}

impl Instance {
    /// Discards the proposal and the votes when another view begins. The prepared certificate and
    /// the committed value stay.
    pub(super) fn clear(&mut self) {
        (self.proposal, self.has_payload, self.is_timely) = (None, false, false);
        self.is_clockless = false;
        (self.voted_at, self.prepared_at) = (0, 0);
        self.votes.clear();
    }

    /// Records the proposal. A payload that is available stays so.
    pub(super) fn propose(&mut self, value: Value, has_payload: bool) {
        self.proposal = Some(value);
        self.has_payload |= has_payload || value.is_null();
        self.votes.propose(value);
    }

    /// Counts a member's first vote. A value with the `Commit` votes of a quorum is committed,
    /// whatever the order of the votes, and whether or not this member is among the voters.
    pub(super) fn take(&mut self, phase: Phase, by: Slot, value: Value, members: Members) {
        self.votes.take(phase, by, value, self.proposal);
        let voters = self.votes.for_value(phase, value, self.proposal);
        if phase == Phase::Commit && is_quorum(voters, members) {
            self.committed.get_or_insert(value);
        }
    }
}

/// The positions above `low`, up to `size` of them.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Window {
    low: Index,
    size: u64,
    instances: List<Instance, SLOTS>,
}

impl Window {
    pub(super) const fn new(low: Index, size: u32) -> Self {
        Self { low, size: size as u64, instances: List::new() }
    }

    /// The low watermark: the position of the stable checkpoint.
    pub(super) const fn low(&self) -> Index {
        self.low
    }

    /// The high watermark: the highest position that this member works on.
    pub(super) const fn high(&self) -> Index {
        self.low.plus(self.size)
    }

    fn position(&self, index: Index) -> Option<usize> {
        if index > self.high() {
            return None;
        }
        usize::try_from(index.above(self.low).checked_sub(1)?).ok()
    }

    /// The state of a position; `None` if it is outside the window or was never touched.
    pub(super) fn at(&self, index: Index) -> Option<&Instance> {
        self.instances.get(self.position(index)?)
    }

    /// The state of a position, to change; `None` if it is outside the window.
    pub(super) fn at_mut(&mut self, index: Index) -> Option<&mut Instance> {
        let position = self.position(index)?;
        while self.instances.len() <= position {
            self.instances.push(Instance::default()).ok()?;
        }
        self.instances.get_mut(position)
    }

    /// The positions above `from` that have a state, lowest first.
    pub(super) fn iter_from(
        &self,
        from: Index,
    ) -> impl Iterator<Item = (Index, &Instance)> + Clone {
        let low = self.low;
        let all = self.instances.iter().enumerate();
        let named = all.map(move |(at, it)| (low.plus(at as u64).next(), it));
        named.skip(usize::try_from(from.above(low)).unwrap_or(usize::MAX))
    }

    /// Moves the low watermark up to a stable checkpoint and discards the positions up to there.
    pub(super) fn advance_watermarks(&mut self, low: Index) {
        let count = usize::try_from(low.above(self.low)).unwrap_or(usize::MAX);
        self.instances.drop_front(count);
        self.low = self.low.max(low);
    }

    pub(super) fn shrink(&mut self) {
        self.instances.shrink();
    }

    /// The positions where a payload is proposed.
    pub(super) fn proposals_of(&mut self, digest: Digest) -> impl Iterator<Item = &mut Instance> {
        self.instances
            .iter_mut()
            .filter(move |it| it.proposal.is_some_and(|it| it.digest == digest))
    }

    /// Discards the proposals and votes of all positions when another view begins.
    pub(super) fn clear(&mut self) {
        self.instances.iter_mut().for_each(Instance::clear);
    }

    /// All prepared certificates, in order of their positions.
    pub(super) fn certificates(&self) -> Claims {
        let mut claims = Claims::new();
        for (index, instance) in self.iter_from(self.low) {
            if let Some(certificate) = instance.certificate_at(index) {
                // A view-change message has room for as many certificates as the window has
                // positions.
                let _ = claims.push(certificate);
            }
        }
        claims
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_outside_the_window_are_not_stored() {
        let mut window = Window::new(Index::new(10), 4);
        for index in [0, 10, 15, u64::MAX] {
            assert!(window.at_mut(Index::new(index)).is_none(), "{index}");
        }
        assert!(window.at_mut(Index::new(14)).is_some());
        assert_eq!(window.instances.len(), 4);
    }

    #[test]
    fn positions_keep_their_values_when_the_watermarks_advance() {
        let mut window = Window::new(Index::ZERO, 8);
        let value = |of| Value { stamp: crate::hlc::Stamp::at_millis(of), ..Value::NULL };
        for index in 1..=8 {
            window.at_mut(Index::new(index)).unwrap().proposal = Some(value(index));
        }
        window.advance_watermarks(Index::new(5));
        assert_eq!(window.at(Index::new(5)), None);
        assert_eq!(window.at(Index::new(6)).unwrap().proposal, Some(value(6)));
        let named = window.iter_from(Index::new(6)).map(|it| it.0.number());
        assert!(named.eq(7..=8));
        window.advance_watermarks(Index::new(3));
        assert_eq!(window.high(), Index::new(13), "the watermarks never go back");
    }
}
