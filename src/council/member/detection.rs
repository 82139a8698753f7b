//! Detects silent members. Only a member's own messages show that it is alive. What others say about it is
//! ignored.
//!
//! The detector watches the others, and pings them, only while this member waits for the primary. At other
//! times the machine ignores a suspicion, and an idle group is to be silent.
//!
//! Only the primary is pinged again before it has answered. The others show merely whether this member is cut off, and they also answer
//! its statuses.

use super::{CouncilMember, Host, Packet, SignedRequest, probes};
use crate::bounded::List;
use crate::council::Input;
use crate::id::{Incarnation, Members, NodeId, Slot};
use crate::limits::MOST;
use crate::machine::Machine;
use crate::membership::detector::{self, Detector, Message, Output, Verdict};
use crate::pbft;
use crate::state_machine::StateMachine;
use crate::time::Now;

fn node_of(slot: Slot) -> NodeId {
    NodeId::new(u64::from(slot.number()))
}

/// The checked configuration of a failure detector that suspects a silent member after half of the request timeout.
pub(crate) fn detector(config: &pbft::Config) -> Result<detector::Config, detector::ConfigError> {
    let (timeout, longest) = (config.timeout.divided(2), config.timeout);
    let lan = detector::Config::lan(node_of(config.me), Incarnation::new(config.boot));
    let own = detector::Config { timeout, longest, ..lan };
    own.check().map(|()| own)
}

impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    /// Watches all other members, from now on if it does not yet.
    pub fn watch(&mut self, now: Now, host: &mut impl Host<S, P, Q>) {
        let members = self.council.pbft().config().members;
        let nodes = List::<_, { MOST.members }>::first_of(members.iter().map(node_of));
        self.sense(now, detector::Input::Peers(&nodes), host);
    }

    /// Notes that a message from a member has arrived.
    pub fn note_heard(&mut self, now: Now, from: Slot, host: &mut impl Host<S, P, Q>) {
        self.pinged = self.pinged.without(from);
        let from = node_of(from);
        // A connection always belongs to the current incarnation, and the first incarnation is 1.
        if let Some(known) = self.detector.incarnation(from) {
            let incarnation = known.max(Incarnation::ZERO.next());
            self.sense(now, detector::Input::Heard { from, incarnation }, host);
        }
    }

    /// Handles a ping or pong.
    pub fn on_detector_message(
        &mut self,
        now: Now,
        from: Slot,
        sign: Message,
        host: &mut impl Host<S, P, Q>,
    ) {
        if let Message::Pong { number, .. } = sign
            && let Some(sent_at) = probes::time_of(number)
        {
            return self.on_echo(now, from, sent_at, host);
        }
        if self.detector.verdict(node_of(from)).is_none() {
            // The detector answers only members that it watches.
            self.watch(now, host);
        }
        // `note_heard` may have guessed the first incarnation, and the boot numbers of a node with many groups are far above that.
        let known = self.detector.incarnation(node_of(from)).unwrap_or_default();
        let plausible = |it: Incarnation| if it.may_follow(known) { it } else { known };
        let message = match sign {
            // A lying member could otherwise make this one doubt itself.
            Message::Ping { incarnation, number, .. } => {
                Message::Ping { incarnation: plausible(incarnation), number, doubts: None }
            }
            Message::Pong { incarnation, number } => {
                Message::Pong { incarnation: plausible(incarnation), number }
            }
        };
        self.sense(now, detector::Input::Message { from: node_of(from), message }, host);
    }

    /// Handles the passing of time. If this member waits for the primary and the primary is silent, tells the
    /// machine, for which that counts as an expired timer.
    pub(super) fn check_primary(&mut self, now: Now, host: &mut impl Host<S, P, Q>) {
        if self.council.pbft().waits_for_primary() {
            self.watch(now, host);
        } else {
            self.pinged = Members::NONE;
            self.sense(now, detector::Input::Peers(&[]), host);
        }
        self.sense(now, detector::Input::Tick, host);
        let primary = self.council.pbft().primary();
        let node = node_of(primary);
        // A member that was never heard may still be starting.
        let is_known = self.detector.incarnation(node) > Some(Incarnation::ZERO);
        let was_heard = is_known || host.has_voted(primary);
        let is_silent = self.detector.verdict(node).is_some_and(|it| it != Verdict::Alive);
        if was_heard && is_silent {
            self.feed(now, Input::Suspect(primary), host);
        }
    }

    fn sense(&mut self, now: Now, input: detector::Input<'_>, host: &mut impl Host<S, P, Q>) {
        let mut out = List::<_, { Detector::MOST_OUTPUTS }>::new();
        // Cannot fail: a group never has more members than a detector can watch.
        let _ = self.detector.step(now, input, &mut out);
        for &output in out.iter() {
            if let Output::Send { to, message } = output {
                let members = self.council.pbft().config().members;
                let to: Members = members.iter().filter(|it| node_of(*it) == to).collect();
                if matches!(message, Message::Ping { .. }) {
                    let awaited = self.pinged.without(self.council.pbft().primary());
                    self.pinged = self.pinged.and(to);
                    if to.minus(awaited).is_empty() {
                        continue;
                    }
                }
                host.send(to, Packet::Detector(message));
            }
        }
    }
}
