//! The driver's part in raising the [rules number](crate::service::rules) of a Raft group.

use super::{Core, Driver, Io};
use crate::group::agreement::{self, Agreement, Group};
use crate::observer::rules_line;
use crate::service::Service;
use crate::service::rules::{Edition, Policy, raise_command, raise_requests};
use crate::service::sealed::SEALED;
use quorate::id::{Members, Slot};
use quorate::replica::Input;
use quorate::rules::RulesNumber;
use quorate::time::Now;

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// `None` if neither the rules number nor a version can rise.
    pub(super) fn agreement(me: Slot, policy: Policy, has_rules: bool) -> Option<Agreement> {
        let most = if has_rules { RulesNumber::NEWEST } else { RulesNumber::FIRST };
        (has_rules || S::IS_APPLICATION.0)
            .then(|| Agreement::new(me, policy).up_to(most).of_version(S::program_version(SEALED)))
    }

    #[inline]
    pub(super) fn edition(&self) -> Edition {
        Edition {
            version: self.core.vitals(SEALED).map_or(1, |it| it.version),
            ..Edition::of(self.core.replica().state())
        }
    }

    /// Handles another member's message about the rules number.
    pub(super) fn hear_rules(&mut self, now: Now, from: Slot, bytes: &[u8], io: &mut impl Io) {
        let heard = self.agreement.as_mut().zip(agreement::decode(bytes));
        let answer = heard.and_then(|(it, message)| it.hear(now.mono, from, message, &|_, _| true));
        answer.into_iter().for_each(|it| self.send_beside(from, &agreement::encode(it), io));
    }

    /// Asks and decrees when that is due. As the leader, raises the number once a member has decreed that.
    #[cold]
    pub(super) fn follow_rules(&mut self, now: Now, io: &mut impl Io) {
        let edition = self.edition();
        let Some(agreement) = &mut self.agreement else { return };
        let (replica, raft) = (self.core.replica(), self.core.replica().raft());
        // The book also has the nodes that have joined and are not in the configuration yet.
        let joined: Members = self.book.others().map(|(slot, _)| slot).collect();
        let (members, voters) =
            (raft.configuration().members().and(joined), raft.configuration().electorate());
        let quorum = (voters.len() / 2).saturating_add(1);
        let round = agreement::round(raft.config().election_timeout);
        let group = Group { edition, members, voters, quorum, round };
        let settled = agreement.settle(now.mono, group, &|_| None);
        // Before it has applied an entry of its term, a leader does not know whether its log has the command already.
        let leads = raft.leads() && replica.applied().entry.term == raft.term();
        let raise = if leads { agreement.take_raise(1) } else { None };

        for bytes in settled.messages.iter().copied().map(agreement::encode) {
            members
                .without(self.book.slot())
                .iter()
                .for_each(|to| self.send_beside(to, &bytes, io));
        }
        if let Some(to) = settled.risen {
            io.log(&rules_line(to.number()).by(self.book.me().node));
        }
        let requests = raise.and_then(|it| Some(raise_requests(it.to, raise_command::<S>(it.to)?)));
        // If the replica refuses, the next round tries again.
        let _ = requests.map(|it| self.feed(now, Input::Submit { requests: &it }, io));
    }
}
