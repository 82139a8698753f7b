//! Steps the machine, and passes on its outputs and events.

use super::{CouncilMember, Host, SignedRequest, StateBytes, overflow};
use crate::bounded::{List, apart};
use crate::council::{Input, Output};
use crate::hlc::Stamp;
use crate::limits::{MOST, REQUESTS, inline, larger};
use crate::machine::{Collect, Machine, Refused};
use crate::pbft::Checkpoint;
use crate::state_machine::StateMachine;
use crate::time::Now;

const WINDOW: usize = super::SHORT_WINDOW as usize;

/// The most outputs in answer to an input. A tick forwards each request, leaves the view (2), adopts a checkpoint (2) and sends a status.
/// A status or an echo gets two votes for each position, two checkpoints, a message about the view, and a status. Other inputs get fewer.
const FOR_INPUT: usize = larger(REQUESTS + 5, 2 * WINDOW + 4);

/// The most outputs of `Pbft::settle` in one step of the council. That has up to three steps of the protocol, and only the first can bring a
/// message or a receipt.
///
/// - Each position has two. A vote is sent only after the receipt of its write, so never in the same step. Positions beyond the window have
///   no proposal yet, and the view changes before the first vote or not at all.
/// - Once: the own checkpoint, a divergence, leaving a view (2), entering one at its checkpoint (4), and the message about that view.
/// - In each of the three steps: a stable checkpoint (2), and the request for a payload.
const SETTLED: usize = 2 * WINDOW + 9 + 3 * 3;

/// The council's own outputs: the answers of one position, a repeated answer, a snapshot or a request for a payload or a state, and a word.
const OWN: usize = MOST.batch + 3;

/// The outputs of a step. [`Machine::max_outputs`] would take five times as much of a board's stack. One place stays free, so a full list
/// shows a mistake in this sum.
pub(super) type Outputs = List<Output, { inline(FOR_INPUT + SETTLED + OWN + 1) }>;

impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    /// Steps the machine, then does what has become possible. Returns whether the machine accepted the input.
    pub fn feed(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        host: &mut impl Host<S, P, Q>,
    ) -> bool {
        let is_taken = self.step(now, input, host).is_ok();
        self.go_on(now, host);
        is_taken
    }

    /// Gives the machine the payloads that it needs, and proposes the requests that wait. If more batches can
    /// be executed, proposes nothing yet: the machine sets a deadline for them, because this step may already
    /// have taken long.
    pub fn go_on(&mut self, now: Now, host: &mut impl Host<S, P, Q>) {
        self.fetch_claimed(now, host);
        if overflow::IS_NEEDED {
            self.take_overflow(now, host);
        }
        loop {
            if let Some(digest) = self.wanted.pop() {
                self.load_payload(now, digest, host);
            } else if self.council.has_more() || !self.propose(now, host) {
                return;
            }
        }
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn take_overflow(&mut self, now: Now, host: &mut impl Host<S, P, Q>) {
        while self.council.waiting() < REQUESTS
            && let Some((from, request)) = self.overflow.pop()
        {
            self.take_request(now, from, request, host);
        }
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn step(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        host: &mut impl Host<S, P, Q>,
    ) -> Result<(), Refused> {
        let mut outputs = Outputs::new();
        self.transition(now, input, &mut outputs, host)?;
        self.perform_all(now, &outputs, host);
        Ok(())
    }

    /// Steps the machine. The caller must perform the outputs before the next step.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn transition(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        outputs: &mut Outputs,
        host: &mut impl Host<S, P, Q>,
    ) -> Result<(), Refused> {
        let restored = match input {
            Input::Restore { checkpoint, .. } => Some(checkpoint.stamp),
            _ => None,
        };
        let before = self.council.at().stamp;
        self.council.step(now, input, &mut Collect(outputs, |it| host.event(it)))?;
        if restored.is_some() {
            self.executed.follow(self.council.clients());
        }
        self.plan_look(now);
        self.note_executed(restored.unwrap_or(before), host);
        Ok(())
    }

    pub(super) fn perform_all(
        &mut self,
        now: Now,
        outputs: &Outputs,
        host: &mut impl Host<S, P, Q>,
    ) {
        if outputs.is_full() {
            return host.overflowed();
        }
        for output in outputs.iter() {
            match *output {
                Output::Pbft(output) => self.perform(output, host),
                Output::Reply { client } => {
                    if let Some(last) = self.council.answer(client) {
                        self.executed.follow_client(client, last.sequence);
                    }
                    // Without the name of the request, the client could take this for the answer to another one.
                    if let Some(name) = self.executed.name_of_last(client) {
                        host.answer(&self.council, client, name);
                    }
                }
                Output::Snapshot { index, stamp } => apart(|| {
                    let mut bytes = StateBytes::new();
                    if self.council.snapshot(&mut bytes).is_ok() {
                        self.keep_state(
                            Checkpoint { index, state: host.state_digest(&bytes), stamp },
                            bytes,
                            host,
                        );
                    } else {
                        host.event(crate::Event::StateTooLarge {
                            limit: crate::limits::COUNCIL_STATE.try_into().unwrap_or(u32::MAX),
                        });
                    }
                }),
                Output::Payload { digest, .. } => drop(self.wanted.push(digest)),
                Output::Fetch(_) => self.request_states(now, host),
            }
        }
        host.stepped(&self.council);
    }

    /// Remembers which requests were executed in this step: the answers to them have a timestamp after `before`.
    fn note_executed(&mut self, before: Stamp, host: &mut impl Host<S, P, Q>) {
        if self.council.at().stamp <= before {
            return;
        }
        let Some((_, payload)) =
            self.council.executed_payload().and_then(|it| self.payloads.get(&it))
        else {
            return;
        };
        for it in Q::decode_all(payload) {
            let (client, sequence) = it.number();
            if let Some(last) = self.council.answer(client).filter(|it| it.at.stamp > before) {
                let waited = self.requests.get(&client).filter(|(_, waited)| *waited == it);
                let name = waited.map_or_else(|| host.name_of(&it), |(name, _)| *name);
                self.executed.push(client, sequence, name, last.sequence);
                host.executed(&self.council, name, it);
            }
        }
    }
}
