//! The probes by which a member asks before it retransmits. A probe is a ping of the failure detector, which every release answers. Its
//! number is the time at which it was sent, with a mark that no number of the detector has.

use super::step::Outputs;
use super::{CouncilMember, Host, Packet, SignedRequest};
use crate::council::Output;
use crate::id::{Incarnation, Members, Slot};
use crate::membership::detector::Message;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

const MARK: u64 = 1 << 63;

/// When the ping with this number was sent, if it was a probe.
pub(super) fn time_of(number: u64) -> Option<Instant> {
    number.checked_sub(MARK).map(Instant::from_micros)
}

impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    /// Sends a probe to a member, if the machine wants one.
    pub(super) fn send_probe(&mut self, now: Now, to: Slot, host: &mut impl Host<S, P, Q>) {
        if self.council.pbft.take_probe(to) {
            let incarnation = Incarnation::new(self.council.pbft().config().boot);
            let ping =
                Message::Ping { incarnation, number: now.mono.as_micros() | MARK, doubts: None };
            host.send(Members::only(to), Packet::Detector(ping));
        }
    }

    /// Handles the answer to a probe.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn on_echo(
        &mut self,
        now: Now,
        from: Slot,
        sent_at: Instant,
        host: &mut impl Host<S, P, Q>,
    ) {
        let mut outputs = Outputs::new();
        // A step of the machine has room for the same copies.
        let mut keep = |it| _ = outputs.push(Output::Pbft(it));
        self.council.pbft.on_echo(now.mono, from, sent_at, &mut keep);
        self.perform_all(now, &outputs, host);
        self.send_probe(now, from, host);
    }
}
