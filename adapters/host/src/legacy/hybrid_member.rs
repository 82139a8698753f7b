//! A member of a hybrid group that runs without a server.

use super::work::{self, Out, Work};
use crate::group::Stopped;
use crate::group::council::{self, Heard};
use crate::group::hybrid::{self, Effect, GroupCore, GroupHolder, Packet, Rules};
use crate::service::Service;
use crate::signing::{LogHash, Signer, Verifier};
use crate::storage::council::Done;
use quorate::codec::Codec;
use quorate::group::Group;
use quorate::id::{GroupId, Slot};
use quorate::time::{Instant, Now};
use std::sync::Arc;

/// A member, without its sockets and threads. What its node does goes through its [`Wires`](work::Wires).
pub struct Member<S: Service<Command: Codec>, M = GroupCore<S>>(
    pub(super) hybrid::HybridMember<S, M, Out>,
);

type Effects<S> = Vec<Effect<<S as quorate::StateMachine>::Command>>;

impl<S: Service<Command: Codec>, M: GroupHolder<S>> Member<S, M> {
    /// A member, from what was recovered.
    #[must_use]
    pub fn new(group: GroupId, council: council::Member<Rules<S>>, node: Work<S, M>) -> Self {
        Self(hybrid::HybridMember::new(group, council, node.0))
    }

    /// The group.
    #[must_use]
    pub fn group(&self) -> &Group<S, LogHash> {
        self.0.group()
    }

    /// The member of the council.
    #[must_use]
    pub const fn council(&self) -> &council::Member<Rules<S>> {
        self.0.council()
    }

    /// The verifier of the council, for use on any thread.
    #[must_use]
    pub fn verifier(&self) -> Arc<Verifier> {
        self.0.verifier()
    }

    /// The signer of the member.
    #[must_use]
    pub fn signer(&self) -> Arc<Signer> {
        self.0.signer()
    }

    /// Begins to take part. Call this once, first.
    pub fn wake(&mut self, now: Now, effects: &mut Effects<S>) {
        self.0.wake(now, effects);
    }

    /// When to call [`turn`](Self::turn) even if nothing happens.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.0.deadline()
    }

    /// Handles a checked packet of the council, or a client's critical request.
    pub fn hear(&mut self, now: Now, from: Slot, heard: Heard<Rules<S>>, effects: &mut Effects<S>) {
        self.0.hear(now, from, heard, effects);
    }

    /// Handles any other packet of a member. Returns the event for the node that it contains, if it does.
    pub fn receive(
        &mut self,
        now: Now,
        from: Slot,
        packet: Packet<S::Command>,
        effects: &mut Effects<S>,
    ) -> Option<work::Event<S>> {
        self.0.receive(now, from, packet, effects).map(work::Event::Driver)
    }

    /// Reports what the council's disk has made durable.
    pub fn done(&mut self, now: Now, done: Done, effects: &mut Effects<S>) {
        self.0.done(now, done, effects);
    }

    /// Reports that the council's disk has failed. The member stops for good.
    pub fn disk_failed(&mut self, now: Now, effects: &mut Effects<S>) {
        self.0.disk_failed(now, effects);
    }

    /// Handles the events of the node and the passing of time. Returns `false` once the node was asked to stop and may.
    ///
    /// # Errors
    /// [`Stopped`], if the node must end.
    pub fn turn(
        &mut self,
        now: Now,
        events: impl Iterator<Item = work::Event<S>>,
        effects: &mut Effects<S>,
    ) -> Result<bool, Stopped> {
        let mut inbox = self.0.node.host.sort(events);
        let goes_on = self.0.turn(now, &mut inbox, effects);
        self.0.node.host.release();
        goes_on
    }
}
