//! Keeps the client of one application from sending requests to the members of another.
//!
//! Members tell their interface with their status. Until `f + 1` of them have told one that fits, the client asks for it in front of each
//! request, which costs no round trip. It gives a request up when `f + 1` have told one that does not fit, so liars alone refuse nothing.
//! Meanwhile a member's last number and its answer to a read count only if the request fits it, so liars alone let nothing through.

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
    /// The signed question, and its name.
    question: Option<(Arc<Request>, Digest)>,
    fitting: Members,
    /// The present request fits these members, and perhaps other kinds of request do not.
    accepting: Members,
    refusing: Members,
}

impl Caller {
    /// The same client, which checks the types of the members if it `is_of_application`.
    #[must_use]
    pub(crate) fn checking(self, is_of_application: bool) -> Self {
        Self { doubt: is_of_application.then(Doubt::default), ..self }
    }

    /// Whether the present request is known to fit this member.
    pub(super) fn fits(&self, member: Slot) -> bool {
        self.doubt.as_ref().is_none_or(|it| it.accepting.contains(member))
    }

    /// How many such members have told the last number. The numbers of others may be left over from a request that was given up.
    pub(super) fn numbers_told(&self) -> usize {
        self.pending.iter().flat_map(|it| it.refusals.keys()).filter(|it| self.fits(**it)).count()
    }

    /// Forgets what the members have told, unless it has ended the doubt, and asks them again.
    pub(super) fn renew_doubt(&mut self, out: &mut Vec<Call>) {
        self.doubt = self.doubt.take().map(|_| Doubt::default());
        self.ask_for_interface(out);
    }

    pub(super) fn ask_for_interface(&mut self, out: &mut Vec<Call>) {
        let group = &self.group;
        let Some(doubt) = &mut self.doubt else { return };
        if doubt.question.is_none()
            && let Some(it) =
                Request::sign(&group.keys, &group.scope, self.client, 0, status::QUESTION)
        {
            let name = group.verifier.name_of(&it);
            doubt.question = Some((Arc::new(it), name));
        }
        out.extend(doubt.question.iter().map(|it| Call::Send(group.members, Arc::clone(&it.0))));
    }

    /// Takes a reply, if it is to that question.
    pub(super) fn note_interface<S: Service>(
        &mut self,
        reply: &Reply,
        out: &mut Vec<Call>,
    ) -> Option<()> {
        let doubt = self.doubt.as_mut().filter(|_| reply.is_stale && reply.sequence == 0)?;
        let told = status::interface_in(&reply.result, doubt.question.as_ref()?.1)?;
        self.group.verifier.reply(reply.clone(), true).ok()?;
        let misfit = Interface::compare(&Interface::of_service::<S>(), &told);
        let are_enough = |all: &mut Members| {
            *all = all.with(reply.from).shared(self.group.members);
            all.len() > quorum::liars(self.group.members.len())
        };
        if self.pending.as_ref().is_some_and(|it| misfit.of(it.kind == Kind::Command).is_none()) {
            doubt.accepting = doubt.accepting.with(reply.from);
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
