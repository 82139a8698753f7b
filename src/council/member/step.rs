//! Steps the machine, and passes on its outputs and events.

use super::{CouncilMember, Host, SignedRequest, StateBytes};
use crate::bounded::{List, apart};
use crate::council::{Input, Output};
use crate::hlc::Stamp;
use crate::limits::{MOST, REQUESTS, inline};
use crate::machine::{Collect, Machine, Refused};
use crate::pbft::Checkpoint;
use crate::state_machine::StateMachine;
use crate::time::Now;

/// The outputs of a step. Without an allocator there is room for the most of one step of the protocol, and
/// for the answers. [`Machine::max_outputs`] would take three times as much stack.
pub(super) type Outputs =
    List<Output, { inline(7 * super::SHORT_WINDOW as usize + REQUESTS + MOST.batch + 28) }>;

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
        self.take_overflow(now, host);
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
