//! Detects silent members. Only a member's own messages show that it is alive. What others say about it is
//! ignored.
//!
//! The detector watches the others, and pings them, only while this member waits for the primary. At other
//! times the machine ignores a suspicion, and an idle group is to be silent.

use super::{Effect, Member};
use crate::group::council::Packet;
use crate::service::Service;
use quorate::council::Input;
use quorate::id::{Incarnation, Members, NodeId, Slot};
use quorate::machine::Machine;
use quorate::membership::detector::{self, Detector, Message, Output, Verdict};
use quorate::pbft;
use quorate::time::Now;
use std::sync::Arc;

fn node_of(slot: Slot) -> NodeId {
    NodeId::new(u64::from(slot.number()))
}

/// A failure detector that suspects a silent member after half of the request timeout.
pub(crate) fn detector(config: &pbft::Config) -> Result<Detector, detector::ConfigError> {
    let (timeout, longest) = (config.timeout.divided(2), config.timeout);
    let lan = detector::Config::lan(node_of(config.me), Incarnation::new(config.boot));
    Detector::new(detector::Config { timeout, longest, ..lan })
}

impl<S: Service> Member<S> {
    /// Watches all other members, from now on if it does not yet.
    pub(super) fn watch(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let members = self.council.pbft().config().members;
        let nodes: Vec<_> = members.iter().map(node_of).collect();
        self.sense(now, detector::Input::Peers(&nodes), effects);
    }

    /// Notes that a message from a member has arrived.
    pub(super) fn note_heard(&mut self, now: Now, from: Slot, effects: &mut Vec<Effect>) {
        let from = node_of(from);
        // A connection always belongs to the current incarnation, and the first incarnation is 1.
        if let Some(known) = self.detector.incarnation(from) {
            let incarnation = known.max(Incarnation::ZERO.next());
            self.sense(now, detector::Input::Heard { from, incarnation }, effects);
        }
    }

    /// Handles a ping or pong.
    pub(super) fn on_detector_message(
        &mut self,
        now: Now,
        from: Slot,
        sign: Message,
        effects: &mut Vec<Effect>,
    ) {
        self.health.hear(now.mono, from, sign);
        if self.health.withholds_pong(now.mono, sign) {
            return;
        }
        if self.detector.verdict(node_of(from)).is_none() {
            // The detector answers only members that it watches.
            self.watch(now, effects);
        }
        let message = match sign {
            // A lying member could otherwise make this one doubt itself.
            Message::Ping { incarnation, number, .. } => {
                Message::Ping { incarnation, number, doubts: None }
            }
            Message::Pong { .. } => sign,
        };
        self.sense(now, detector::Input::Message { from: node_of(from), message }, effects);
    }

    /// Handles the passing of time. If this member waits for the primary and the primary is silent, tells the
    /// machine, for which that counts as an expired timer.
    pub(super) fn check_primary(&mut self, now: Now, effects: &mut Vec<Effect>) {
        if self.council.pbft().waits_for_primary() {
            self.watch(now, effects);
        } else {
            self.sense(now, detector::Input::Peers(&[]), effects);
        }
        self.sense(now, detector::Input::Tick, effects);
        let primary = self.council.pbft().primary();
        let node = node_of(primary);
        // A member that was never heard may still be starting.
        let is_known = self.detector.incarnation(node) > Some(Incarnation::ZERO);
        let was_heard = is_known || self.has_voted(primary);
        let is_silent = self.detector.verdict(node).is_some_and(|it| it != Verdict::Alive);
        if was_heard && is_silent {
            self.feed(now, Input::Suspect(primary), effects);
        }
    }

    fn sense(&mut self, now: Now, input: detector::Input<'_>, effects: &mut Vec<Effect>) {
        let mut out = Vec::new();
        // Cannot fail: a group never has more members than a detector can watch.
        let _ = self.detector.step(now, input, &mut out);
        for output in out {
            if let Output::Send { to, message } = output {
                let members = self.council.pbft().config().members;
                let to: Members = members.iter().filter(|it| node_of(*it) == to).collect();
                effects.push(Effect::Send(to, Arc::new(Packet::Sign(message))));
            }
        }
    }
}
