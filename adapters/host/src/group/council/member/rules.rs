//! The member's part in raising the [rules number](crate::service::rules): it signs its decrees, and submits those of `f + 1` members
//! as one request.
//!
//! Each message travels as a payload with the digest [`RULES`]. Version 0.1.0 drops a payload that it has not asked for.

use super::{Effect, Member};
use crate::group::agreement::{self, Agreement, Group, Message, Standing};
use crate::group::council::Asked;
use crate::group::council::wire::{Packet, read};
use crate::service::Service;
use crate::service::rules::{Edition, Policy, raise_command};
use crate::service::sealed::SEALED;
use crate::signing::{Request, Signature};
use quorate::Event;
use quorate::id::{Digest, Members, Slot};
use quorate::quorum;
use quorate::time::Now;
use std::sync::Arc;

/// The digest of a message about the rules number. No payload has it.
pub(crate) const RULES: Digest = Digest::new(*b"quorate: which rules do you know");

fn send(to: Members, message: Message) -> Effect {
    Effect::Send(to, Arc::new(Packet::Payload(RULES, agreement::encode(message))))
}

/// The sequence number and the command of the request that raises the number.
fn raise<S: Service>(to: Edition) -> Option<(u64, Vec<u8>)> {
    Some((to.sequence(), Asked::<_, ()>::Command(raise_command::<S>(to)?).to_bytes()?))
}

impl<S: Service> Member<S> {
    /// The same member, with this policy for the rules number.
    #[must_use]
    pub fn with_rules_policy(mut self, policy: Policy) -> Self {
        self.agreement = Agreement::new(self.me, policy).of_version(S::program_version(SEALED));
        self
    }

    /// The same member, for the directory of a cluster whose other groups have an application of this version.
    pub(crate) fn of_version(self, version: u32) -> Self {
        Self { agreement: self.agreement.of_version(version), ..self }
    }

    /// The version that the council has, or the next one if it is about to rise.
    pub(crate) fn expected_version(&self) -> u32 {
        let version = self.core.council().state().group_version();
        let will_rise = self.agreement.expects_soon(version);
        version.saturating_add(will_rise.into())
    }

    fn edition(&self) -> Option<Edition> {
        let state = self.core.council().state();
        state.rules_number().map(|_| Edition::of(state))
    }

    /// As [`Agreement::allow`].
    pub(crate) fn raise_rules_up_to(&mut self, most: Edition) {
        self.agreement.allow(most);
    }

    /// The rules number for operators. `None` if the state has none.
    pub(crate) fn rules(&self) -> Option<Standing> {
        self.edition().map(|it| self.agreement.standing(it))
    }

    /// Handles another member's message about the rules number.
    pub(super) fn hear_rules(
        &mut self,
        now: Now,
        from: Slot,
        bytes: &[u8],
        effects: &mut Vec<Effect>,
    ) {
        let Some(message) = agreement::decode(bytes) else {
            return self.hear_trail(now.mono, from, bytes);
        };
        let is_valid = |to, signature: &Option<Signature>| {
            raise::<S>(to).zip(*signature).is_some_and(|((sequence, command), signature)| {
                self.host.verifier.decree(sequence, &command, (from, signature)).is_ok()
            })
        };
        let answer = self.agreement.hear(now.mono, from, message, &is_valid);
        effects.extend(answer.map(|it| send(Members::only(from), it)));
        self.follow_rules(now, effects);
    }

    /// Asks and decrees when that is due, and submits the request once enough members have decreed.
    pub(super) fn follow_rules(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let Some(edition) = self.edition().filter(|it| !self.agreement.is_settled(*it)) else {
            return;
        };
        let config = self.core.council().pbft().config();
        let members = config.members;
        let round = agreement::round(config.timeout);
        let (others, quorum) = (members.without(self.me), quorum::correct(members.len()));
        let group = Group { edition, members, voters: members, quorum, round };
        let sign = |to| raise::<S>(to).map(|(sequence, it)| self.host.signer.decree(sequence, &it));
        let settled = self.agreement.settle(now.mono, group, &sign);
        effects.extend(settled.messages.iter().map(|it| send(others, *it)));
        effects
            .extend(settled.risen.map(|to| Effect::Event(Event::RulesRaised { to: to.number() })));

        let needed = quorum::liars(members.len()).saturating_add(1);
        let request = self.agreement.take_raise(needed).and_then(|agreed| {
            let (sequence, command) = raise::<S>(agreed.to)?;
            let decrees = agreed.proofs.iter().map(|(from, it)| Some((*from, (*it)?)));
            Request::decreed(sequence, &command, &decrees.collect::<Option<Vec<_>>>()?)
        });
        if let Some(request) = request.and_then(|it| read(&self.host.verifier, it).ok()) {
            let packet = Packet::Request(Box::new(request.signed.clone()));
            effects.push(Effect::Send(others, Arc::new(packet)));
            self.request(now, self.me, request, effects);
        }
    }
}
