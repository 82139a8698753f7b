//! Passes the answers to this node's introduction to the gate, and words what follows from them.

use super::lines::RUNS_WITH_OLDER;
use super::{Ends, Gone, GroupRecord, NoLink};
use crate::wire::address_book::Book;
use crate::wire::introduction::{Answer, Description, Refusal};
use crate::wire::protocol::Welcome;
use quorate::__private::gate::Misfit;
use quorate::id::EntryId;

/// Why a founder does not speak to another one.
const OTHER_FOLDER: &str = "it had another data folder when this node first met it, and that one may have acknowledged writes; check that no two \
    nodes have its id, and start the other founders, or, if the group was never used, empty the data folders of all founders";

impl GroupRecord {
    /// What the answer of a member to the introduction means.
    pub(crate) fn hear(&mut self, book: &Book, ends: &Ends, answer: &Answer) -> Result<(), NoLink> {
        let by = &answer.by;
        if ends.is_inquiry() {
            return Err(self.hear_inquired(book, ends, answer));
        }
        self.moved.remove(&ends.to);
        self.gate.note_answer(&book.members, ends.to, Some(&by.for_gate()));
        self.note_stranger(ends.to, answer);
        match &answer.refusal {
            None => self.accepted(book, ends, Some(by)),
            Some(refusal) => self.refused(book, ends, Some(by), refusal),
        }
    }

    /// What the answer of a member to the old hello means.
    pub(crate) fn hear_old(
        &mut self,
        book: &Book,
        ends: &Ends,
        welcome: &Welcome,
    ) -> Result<(), NoLink> {
        if ends.is_inquiry() {
            // The answer to the old hello does not tell how the other node stands.
            if let Some(copied) = &mut self.copied {
                copied.consent(ends.to);
                copied.told_by(ends.to, EntryId::ZERO);
            }
            return Err(NoLink::Silent);
        }
        self.moved.remove(&ends.to);
        self.gate.note_answer(&book.members, ends.to, None);
        if matches!(welcome, Welcome::Here { .. }) {
            return self.accepted(book, ends, None);
        }
        self.refused(book, ends, None, &Refusal::Hello(welcome.clone()))
    }

    fn accepted(
        &mut self,
        book: &Book,
        ends: &Ends,
        by: Option<&Description>,
    ) -> Result<(), NoLink> {
        let peer = by.map(Description::for_gate);
        let (disk, doubted) = (by.map(|it| it.node.incarnation), self.doubted.remove(&ends.to));
        let has_applied = disk.is_some_and(|it| doubted == Some((it, true)));
        let accepted =
            self.decide(|gate| gate.accepted(&book.members, ends.to, peer.as_ref(), has_applied));
        let doubts = disk.filter(|_| accepted == Err(Misfit::TwoNodes));
        self.doubted.extend(doubts.map(|it| (ends.to, (it, false))));
        self.gate.asks_others |= doubts.is_some() != doubted.is_some();
        match accepted {
            Ok(()) => {
                self.copied.iter_mut().for_each(|it| it.accepted_by(ends.to));
                Ok(())
            }
            Err(Misfit::Foreign(why)) => self.refused(book, ends, by, &Refusal::of(why)),
            Err(Misfit::TwoNodes) => Err(NoLink::Misfit(OTHER_FOLDER.to_owned())),
            Err(Misfit::Older) => Err(NoLink::Misfit(format!("it {RUNS_WITH_OLDER}"))),
        }
    }

    pub(super) fn refused(
        &mut self,
        book: &Book,
        ends: &Ends,
        by: Option<&Description>,
        refusal: &Refusal,
    ) -> Result<(), NoLink> {
        if *refusal == Refusal::Hello(Welcome::Full) {
            return Err(NoLink::Silent);
        }
        let (why, by) = (self.explain(by, refusal), by.map(Description::for_gate));
        let said = format!("node {} at {}: {why}", ends.to, ends.address);
        let is_over = self.gate.refused(&book.members, ends.to, by.as_ref(), refusal.for_gate());
        let objects = self.gate.objection().is_some();
        if (is_over || objects) && self.gate.is_final(refusal.for_gate()) {
            self.store_refusal(&said, *refusal == Refusal::Outdated);
        }
        if !is_over {
            if objects {
                self.objection.get_or_insert(said);
            }
            return Err(NoLink::Misfit(why));
        }
        Err(NoLink::Over(match refusal {
            Refusal::Outdated => Gone::Outlived(self.gate.me.node.incarnation),
            Refusal::Hello(Welcome::Outlived { by }) => Gone::Outlived(*by),
            _ => Gone::Left,
        }))
    }

    /// Stores why the node ends, because its next start may not reach the member that has said so.
    pub(super) fn store_refusal(&mut self, said: &str, is_outdated: bool) {
        let advice =
            if is_outdated { "" } else { "; to found a new group instead, empty the data folder" };
        self.outdated = Some(format!("{said}{advice}; the node stops"));
        self.keep();
    }

    /// Why the node must end, if it has stored a refusal.
    pub(crate) fn outdated(&self) -> Option<&str> {
        self.outdated.as_deref()
    }
}
