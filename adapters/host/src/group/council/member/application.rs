//! The member's part in [comparing](crate::group::comparison) the replicas of an application. Checkpoints would show a difference much later.
//! It also says why it drops a command, because the client only learns that the outcome is unknown.

use super::{Effect, Member, RULES};
use crate::group::council::wire::Packet;
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::service::sealed::SEALED;
use quorate::council::Work;
use quorate::id::Slot;
use quorate::time::{Instant, Span};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The least time between two lines about dropped commands.
const QUIET: Span = Span::secs(60);

#[derive(Default)]
pub(super) struct Dropped {
    /// The version that a command has needed in vain.
    needed: Option<u32>,
    quiet_until: Instant,
}

impl<S: Service> Member<S> {
    pub(super) fn note_version(&mut self, work: &Work<S::Command>) {
        if let Work::Command(it) = work
            && S::command_version(it) > self.expected_version()
            && S::rules_raised_by(it).is_none()
        {
            self.dropped.needed = Some(S::command_version(it));
        }
    }

    /// The line about the commands that were dropped since the last call.
    pub(crate) fn line_about_dropped(&mut self, now: Instant) -> Option<Line> {
        let has_unread = self.host.verifier.has_unread.swap(false, Ordering::Relaxed);
        let text = match self.dropped.needed.take() {
            _ if now < self.dropped.quiet_until => return None,
            Some(needed) => format!(
                "drops a signed command that needs version {needed} of the application, because the group has version {}; upgrade and start all nodes",
                self.council().state().group_version()
            ),
            None if has_unread => "cannot read a signed request, and stays behind if the others execute it; start the newer program here, \
                and declare each new command in `version_needed_by`".to_owned(),
            None => return None,
        };
        self.dropped.quiet_until = now.after(QUIET);
        Some(Line::new(Level::Warn, text))
    }

    pub(super) fn hear_trail(&mut self, now: Instant, from: Slot, bytes: &[u8]) {
        let (state, from) = (self.core.council().state(), ("member", from.number().into()));
        let Some(vitals) = state.vitals(SEALED) else { return };
        self.mismatches.extend(self.comparison.hear(
            now,
            from,
            bytes,
            (vitals, &|it| state.state_hash(it, SEALED)),
        ));
        self.mismatches.truncate(self.core.others().len());
    }

    /// Sends the trail when that is due. Returns the lines about members that differ, and about dropped commands.
    pub(crate) fn compare(&mut self, now: Instant, effects: &mut Vec<Effect>) -> Vec<Line> {
        let (state, others) = (self.core.council().state(), self.core.others());
        if let Some(vitals) = state.vitals(SEALED).filter(|it| self.comparison.is_due(now, it)) {
            let numbers = Vec::from_iter(others.iter().map(|it| it.number().into()));
            let bytes = self.comparison.tell(vitals, &|it| state.state_hash(it, SEALED), &numbers);
            effects
                .extend(bytes.map(|it| Effect::Send(others, Arc::new(Packet::Payload(RULES, it)))));
        }
        let dropped = S::IS_APPLICATION.0.then(|| self.line_about_dropped(now)).flatten();
        self.mismatches.extend(dropped);
        std::mem::take(&mut self.mismatches)
    }
}
