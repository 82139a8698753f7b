//! Steps the machine, and passes on its outputs and events.

use super::{Effect, Member};
use crate::group::collecting::Collecting;
use crate::service::Service;
use crate::signing::{Request, shared, state_digest};
use quorate::council::{Input, Output};
use quorate::hlc::Stamp;
use quorate::limits::REQUESTS;
use quorate::machine::Machine;
use quorate::pbft::Checkpoint;
use quorate::time::Now;
use quorate::{Event, Outbox, Refused};

#[derive(Default)]
pub(super) struct Out {
    pub(super) outputs: Vec<Output>,
    events: Vec<Event>,
}

impl Out {
    pub(super) fn collect(&mut self) -> impl Outbox<Output> {
        Collecting(&mut self.outputs, |event| self.events.push(event))
    }
}

impl<S: Service> Member<S> {
    /// Steps the machine, then does what has become possible. Returns whether the machine accepted the input.
    pub(super) fn feed(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let is_taken = self.step(now, input, effects).is_ok();
        self.go_on(now, effects);
        is_taken
    }

    /// Gives the machine the payloads that it needs, and proposes the requests that wait. If more batches can
    /// be executed, proposes nothing yet: the machine sets a deadline for them, because this step may already
    /// have taken long.
    pub(super) fn go_on(&mut self, now: Now, effects: &mut Vec<Effect>) {
        self.fetch_claimed(now, effects);
        while self.council.waiting() < REQUESTS
            && let Some((from, request)) = self.overflow.pop()
        {
            self.take_request(now, from, request, effects);
        }
        loop {
            if let Some(digest) = self.wanted.pop() {
                self.load_payload(now, digest, effects);
            } else if self.council.has_more() || !self.propose(now, effects) {
                return;
            }
        }
    }

    pub(super) fn step(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refused> {
        let mut out = Out::default();
        let restored = match input {
            Input::Restore { checkpoint, .. } => Some(checkpoint.stamp),
            _ => None,
        };
        let before = self.council.at().stamp;
        let is_taken = self.council.step(now, input, &mut out.collect());
        self.take_events(&mut out, effects);
        is_taken?;
        if restored.is_some() {
            self.executed.follow(self.council.clients());
        }
        self.verifier.follow_rules(self.council.state().rules_number());
        self.note_executed(restored.unwrap_or(before));
        self.perform_all(now, out.outputs, effects);
        self.current.clear();
        self.sharing.clear();
        Ok(())
    }

    pub(super) fn take_events(&mut self, out: &mut Out, effects: &mut Vec<Effect>) {
        out.events.iter().for_each(|event| self.counters.count_event(*event));
        effects.extend(out.events.drain(..).map(Effect::Event));
    }

    pub(super) fn perform_all(
        &mut self,
        now: Now,
        outputs: Vec<Output>,
        effects: &mut Vec<Effect>,
    ) {
        let mut answers = Vec::new();
        for output in outputs {
            match output {
                Output::Pbft(output) => self.perform(output, effects),
                Output::Reply { client } => answers.extend(self.answer(client)),
                Output::Snapshot { index, stamp } => {
                    let mut bytes = Vec::new();
                    if self.council.snapshot(&mut bytes).is_ok() {
                        let state = state_digest(&bytes);
                        let checkpoint = Checkpoint { index, state, stamp };
                        self.keep_state(checkpoint, bytes, effects);
                    }
                }
                Output::Payload { digest, .. } => self.wanted.push(digest),
                Output::Fetch(_) => self.request_missing(now, effects),
            }
        }
        self.reply(answers, effects);
    }

    /// Remembers which requests were executed in this step: the answers to them have a timestamp after `before`.
    fn note_executed(&mut self, before: Stamp) {
        if self.council.at().stamp <= before {
            return;
        }
        let payload = self.council.executed_payload().and_then(|it| self.payloads.get(&it));
        let requests = payload.and_then(|(_, bytes)| Request::read_all(bytes)).unwrap_or_default();
        for it in &requests {
            if let Some(last) = self.council.answer(it.client).filter(|it| it.at.stamp > before) {
                let waited = self.requests.get(&it.client).filter(|(_, waited)| waited == it);
                let name = waited.map_or_else(|| self.verifier.name_of(it), |(name, _)| *name);
                self.executed.push(it.client, it.sequence, name, last.sequence);
                let (content, path) = shared::split(&it.command);
                if self.verifier.takes_shared()
                    && path.is_some()
                    && content.len() <= shared::MOST_CONTENT
                {
                    self.sharing.insert(name);
                }
            }
        }
        self.current = requests;
    }
}
