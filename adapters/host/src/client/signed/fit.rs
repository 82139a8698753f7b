//! Keeps the client of one application from sending requests to the members of another.
//!
//! Members tell their interface with their status. Until `f + 1` of them have told one that fits, the client asks for it in front of each
//! request, which costs no round trip. It gives a request up when `f + 1` have told one that does not fit, so liars alone refuse nothing.
//! A command waits for the numbers of `f + 1` members whose commands fit, so liars alone let nothing through.

use super::{Call, Caller};
use crate::group::council::status;
use crate::service::Service;
use crate::service::application::shape::Interface;
use crate::signing::{Reply, Request};
use quorate::Position;
use quorate::client::broadcast::{Answer, Kind, Outcome};
use quorate::id::{Digest, Members, Slot};
use quorate::quorum;
use std::sync::Arc;

/// Begins the answer of a request that was given up, and is followed by the reason. No answer of a service begins like this.
pub(crate) const MISFIT: &[u8] = b"\xff\xff\xff\xff\xffmisfit";

/// What the members have told since the present request began.
#[derive(Default)]
pub(super) struct Doubt {
    /// The name of the question.
    question: Option<Digest>,
    fitting: Members,
    /// Their commands fit, and perhaps their queries do not.
    taking_commands: Members,
    refusing: Members,
}

impl Caller {
    /// The same client, which checks the types of the members if it `is_of_application`.
    #[must_use]
    pub(crate) fn checking(self, is_of_application: bool) -> Self {
        Self { doubt: is_of_application.then(Doubt::default), ..self }
    }

    /// Whether a member's answer to the question for the last number counts. It may be left over from a request that was given up,
    /// and then it arrives before the member's interface.
    pub(super) fn takes_commands(&self, member: Slot) -> bool {
        self.doubt.as_ref().is_none_or(|it| it.taking_commands.contains(member))
    }

    pub(super) fn ask_for_interface(&mut self, out: &mut Vec<Call>) {
        let group = &self.group;
        if let Some(doubt) = &mut self.doubt
            && let Some(it) =
                Request::sign(&group.keys, &group.scope, self.client, 0, status::QUESTION)
        {
            doubt.question = Some(group.verifier.name_of(&it));
            out.push(Call::Send(group.members, Arc::new(it)));
        }
    }

    /// Takes a reply, if it is to that question.
    pub(super) fn note_interface<S: Service>(
        &mut self,
        reply: &Reply,
        out: &mut Vec<Call>,
    ) -> Option<()> {
        let doubt = self.doubt.as_mut().filter(|_| reply.is_stale && reply.sequence == 0)?;
        let told = status::interface_in(&reply.result, doubt.question?)?;
        self.group.verifier.reply(reply.clone(), true).ok()?;
        let misfit = Interface::compare(&Interface::of_service::<S>(), &told);
        let are_enough = |all: &mut Members| {
            *all = all.with(reply.from).shared(self.group.members);
            all.len() > quorum::liars(self.group.members.len())
        };
        if misfit.of(true).is_none() {
            doubt.taking_commands = doubt.taking_commands.with(reply.from);
        }
        if misfit.is_none() {
            return are_enough(&mut doubt.fitting).then(|| self.doubt = None);
        }
        // A command that was sent may take effect.
        let pending = self
            .pending
            .as_ref()
            .filter(|it| it.kind != Kind::Command || it.numbered_at.is_some())?;
        let why =
            misfit.of(pending.kind == Kind::Command).filter(|_| are_enough(&mut doubt.refusing))?;
        let at = Position { entry: reply.entry, stamp: reply.stamp };
        let answer = [MISFIT, b"the group ", why.as_bytes()].concat();
        self.give_up(Outcome::Done(Answer { at, answer }), out);
        Some(())
    }
}
