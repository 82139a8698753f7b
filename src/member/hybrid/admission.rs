//! When a member begins to take part, and when one that was removed may stop.
//!
//! A change of the members replaces only the council. A removed member serves the others until a quorum holds the opening.

use super::messages::Topic;
use super::{Hybrid, Phase};
use crate::certificates::Signed;
use crate::codec::{Malformed, decode_all};
use crate::council::member::{Joining, Questions, Scoped};
use crate::group::Mode;
use crate::group::wiring::Governing;
use crate::id::{Members, NodeId, Slot};
use crate::member::config::slot_among;
use crate::member::mode::{Context, Run};
use crate::member::records::Kind;
use crate::member::{Keys, State};
use crate::pbft::Message;
use crate::quorum;

impl<S: State, K: Keys> Hybrid<S, K> {
    /// The phase in which a member with a seat begins in the present council.
    pub(super) fn first_phase(&self, me: NodeId) -> Phase {
        let ring = &self.host.ring;
        let charter = self.constitution().charter();
        let was_member = charter.former().contains(ring.me);
        let has_new_owner = charter.members().contains(ring.me) && !was_member;
        let leaving = Phase::Leaving(Members::NONE, Questions::default());
        // The charter may have given the slot to a successor, while its council still needs this member.
        match slot_among(&ring.nodes, me).map(|it| ring.bounds.members.contains(it)) {
            Some(true) if self.has_joined => Phase::Beginning(self.generations.joined_with),
            Some(true) => Phase::Asking(Joining::default()),
            Some(false) if self.has_joined && was_member => leaving,
            // It may be the only member that has the signatures of the end.
            None if self.has_joined && has_new_owner => leaving,
            _ => Phase::Left,
        }
    }

    pub(super) fn advance_phase(&mut self, cx: &mut Context<'_>) {
        let (now, council) = (cx.now.mono, self.council.council());
        let (config, nodes) = (council.pbft().config(), council.state());
        match &mut self.phase {
            Phase::Outside(questions) if questions.due() <= now => {
                questions.ask(now, config);
                self.introduce_myself(cx);
            }
            Phase::Asking(it) if it.has_quorum(now, config) => {
                // Otherwise a crash could leave a signature at other members, and files that say that there is none.
                (self.has_joined, self.generations.joined_with) =
                    (true, cx.record(Kind::Joined, encoding!(())));
                self.phase = Phase::Beginning(self.generations.joined_with);
            }
            Phase::Asking(it) if it.deadline() <= now => {
                nodes.tell(it.ask(now, config), Topic::Question(self.host.ring.generation()), cx);
            }
            Phase::Beginning(record) if cx.journal.is_durable(*record) => {
                self.phase = Phase::Running;
                self.council.watch(cx.now, &mut self.host.with(cx));
                self.council.begin(cx.now, &mut self.host.with(cx));
            }
            // Before that, this member may be the only correct one that has the entries.
            Phase::Leaving(holders, _)
                if holders.len() >= quorum::correct(config.members.len()) =>
            {
                self.phase = Phase::Left;
            }
            Phase::Leaving(holders, questions) if questions.due() <= now => {
                questions.ask(now, config);
                nodes.tell(
                    config.members.minus(*holders),
                    Topic::MayLeave(nodes.charter().opening().epoch),
                    cx,
                );
                nodes.tell(config.members, Topic::NeedEnd(Some(self.host.ring.generation())), cx);
            }
            _ => {}
        }
    }

    /// Answers a member with new files.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn testify(&self, of: Slot, run: Run, cx: &mut Context<'_>) {
        let testimony = self.host.witness.testify(of, &self.host.ring.scope, self.council.vault());
        self.constitution().send(
            Members::only(of),
            Topic::Testimony(self.host.ring.generation(), run.number),
            encoding!(testimony),
            cx,
        );
    }

    /// Any message that this member's key has signed in this group proves that its files were lost.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn hear_testimony(&mut self, from: Slot, bytes: &[u8]) -> Result<(), Malformed> {
        let (Phase::Asking(joining), ring) = (&mut self.phase, &self.host.ring) else {
            return Ok(());
        };
        let (present, stored) =
            decode_all::<(Option<Signed<Message, _>>, Option<Scoped<K::Proof>>)>(bytes)?;
        let is_own = |(it, scope): Scoped<K::Proof>| {
            ring.has_signed(
                &ring.keys.public(),
                scope.epoch,
                (it.what.into(), ring.me, &it.signature),
            )
        };
        joining.count(from, true);
        if present.map(|it| (it, ring.scope)).into_iter().chain(stored).any(is_own) {
            self.phase = Phase::Stopped(crate::member::Stop::LostDisk);
        }
        Ok(())
    }

    /// Whether this member has the entries up to the opening of this epoch.
    pub(super) fn holds(&self, epoch: u32) -> bool {
        self.has_log() && self.group.opening().epoch >= epoch && self.group.mode() != Mode::Behind
    }

    /// Tells a removed member that this one no longer needs it.
    pub(super) fn release(&self, node: NodeId, epoch: u32, cx: &mut Context<'_>) {
        if self.holds(epoch) {
            cx.send(node, encoding!(Topic::Holds(epoch)));
        }
    }

    pub(super) fn count_holder(&mut self, from: Slot, epoch: u32) {
        let is_meant = epoch == self.constitution().charter().opening().epoch;
        if let (Phase::Leaving(holders, _), true) = (&mut self.phase, is_meant) {
            *holders = holders.with(from);
        }
    }
}
