//! The member's part in the [agreement](crate::rules::agreement) on an edition. The leader raises it once any member has decreed that.

use super::Raft;
use super::messages::UPGRADE;
use crate::codec::{Malformed, decode_all};
use crate::id::{ClientId, Members, Slot};
use crate::member::State;
use crate::member::ceiling;
use crate::member::encoded::Command;
use crate::member::mode::Context;
use crate::quorum::majority;
use crate::replica::{Input, Request};
use crate::rules::agreement::Group;

impl<S: State> Raft<S> {
    #[inline(never)]
    pub(super) fn hear_upgrade(
        &mut self,
        from: Slot,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let answer = self.agreement.hear(cx.now.mono, from, decode_all(bytes)?, &|_, ()| true);
        if let Some(answer) = answer {
            self.send(from, UPGRADE, encoding!(answer), cx);
        }
        Ok(())
    }

    /// Asks and decrees when that is due.
    #[inline(never)]
    pub(super) fn follow_agreement(&mut self, cx: &mut Context<'_>) {
        let raft = self.replica.raft();
        // The book also has the nodes that have joined, and are not in the configuration yet.
        let others: Members = self.book.others().map(|(slot, _)| slot).collect();
        let voters = raft.configuration().electorate();
        let group = Group {
            edition: self.replica.state().edition(),
            members: raft.configuration().members().and(others),
            voters,
            quorum: majority::size(voters.len()),
            round: cx.own.config.timeout,
        };
        let settled = ceiling::settle(&mut self.agreement, &mut self.replica, |it| {
            it.settle(cx.now.mono, group, &|_| ())
        });
        cx.report_rules(settled.risen);
        for message in settled.messages.iter() {
            others.iter().for_each(|to| self.send(to, UPGRADE, encoding!(message), cx));
        }
        if self.replica.leads_and_is_current()
            && let Some(raise) = self.agreement.take_raise(1)
        {
            // A second raise to the same edition changes nothing, so each run has a session of its own, which no client can have used up.
            let client = ClientId::new(!cx.own.run.number >> 2);
            let command = Command::Raise(raise.to.into());
            let sequence = raise.to.sequence();
            // One at a time, because a batch may be that small. If the replica refuses, the next round tries again.
            for request in
                [Request::Open { client }, Request::Command { client, sequence, command }]
            {
                let _ = self.step(Input::Submit { requests: &[request] }, cx);
            }
        }
    }
}
