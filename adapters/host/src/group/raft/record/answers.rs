//! Takes the answers of peers to this node's introduction, and decides whether their refusals end the node.

use super::founding::two_nodes;
use super::lines::RUNS_WITH_OLDER;
use super::{Ends, Gone, GroupRecord, NoLink};
use crate::wire::address_book::Book;
use crate::wire::introduction::{Answer, Description, Refusal};
use crate::wire::protocol::Welcome;
use quorate::id::{EntryId, Members, NodeId};

impl GroupRecord {
    /// Whether all other members have answered the introductions of this run. One of them may remember that this
    /// node had more.
    pub(crate) fn was_answered_by_all(&self, book: &Book) -> bool {
        book.others().all(|(_, entry)| self.answered.contains(&entry.node))
    }

    fn note_answer(&mut self, by: NodeId) {
        if !self.answered.contains(&by) && self.answered.len() < Members::MOST {
            self.answered.push(by);
        }
    }

    /// What the answer of a member to the introduction means.
    pub(crate) fn hear(&mut self, book: &Book, ends: &Ends, answer: &Answer) -> Result<(), NoLink> {
        let by = &answer.by;
        if ends.is_inquiry() {
            return Err(self.hear_inquired(book, ends, answer));
        }
        self.moved.remove(&ends.to);
        self.note_answer(ends.to);
        self.note_stranger(ends.to, answer);
        if by.node.node == ends.to {
            self.note_founder(book, by);
        }
        let Some(refusal) = &answer.refusal else {
            if let Err(refusal) = self.compare(book, Some(by), true) {
                return self.refused(book, ends, Some(by), &refusal);
            }
            let known = self.kept.peers.get(&ends.to);
            if self.asks.is_some() && known.is_some_and(|it| it.incarnation != by.node.incarnation)
            {
                self.refuse_to_found(two_nodes(ends.to));
                return Err(NoLink::Misfit(two_nodes(ends.to)));
            }
            if self.check_run(book, by.slot, true, by.node, Some(by)) == Err(Refusal::Outdated) {
                return Err(NoLink::Misfit(format!("it {RUNS_WITH_OLDER}")));
            }
            self.learn(by);
            self.accepted(ends.to);
            return Ok(());
        };
        self.refused(book, ends, Some(by), refusal)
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
        self.note_answer(ends.to);
        if matches!(welcome, Welcome::Here { .. }) {
            self.accepted(ends.to);
            return Ok(());
        }
        self.refused(book, ends, None, &Refusal::Hello(welcome.clone()))
    }

    fn accepted(&mut self, by: NodeId) {
        if let Some(copied) = &mut self.copied {
            copied.accepted_by(by);
        }
        self.ends.remove(&by);
        if let Some(asks) = self.asks.as_mut().filter(|asks| !asks.accepted.contains(&by)) {
            asks.accepted.push(by);
        }
    }

    pub(super) fn refused(
        &mut self,
        book: &Book,
        ends: &Ends,
        by: Option<&Description>,
        refusal: &Refusal,
    ) -> Result<(), NoLink> {
        let why = self.explain(by, refusal);
        let is_passing = matches!(refusal, Refusal::Hello(Welcome::Full));
        let is_elsewhere = matches!(refusal, Refusal::Hello(Welcome::NotThatNode { .. }));
        if is_passing {
            return Err(NoLink::Silent);
        }
        if self.asks.is_some() {
            // This node has just taken the identity of one first leader, and there is another one.
            let is_rival = *refusal == Refusal::OtherGroup
                && by.is_some_and(|by| by.founders == self.me.founders);
            if by.is_none_or(|by| by.is_founded) && !is_elsewhere && !is_rival {
                self.refuse_to_found(format!("node {} at {}: {why}", ends.to, ends.address));
            }
            return Err(NoLink::Misfit(why));
        }
        let gone = match refusal {
            Refusal::Hello(Welcome::Departed) => Gone::Left,
            Refusal::Hello(Welcome::Outlived { by }) => Gone::Outlived(*by),
            Refusal::Outdated => Gone::Outlived(self.me.node.incarnation),
            _ => {
                self.ends.remove(&ends.to);
                return Err(NoLink::Misfit(why));
            }
        };
        let is_proved =
            by.is_some_and(|by| by.identity.is_some() && by.identity == self.me.identity);
        self.ends.insert(ends.to, (gone, is_proved));
        let has_forgotten = is_proved && *refusal == Refusal::Outdated;
        if !has_forgotten && !self.is_over(book) {
            return Err(NoLink::Misfit(why));
        }
        if *refusal == Refusal::Outdated {
            let why = format!("node {} at {}: {why}; the node stops", ends.to, ends.address);
            self.kept.outdated = Some(why);
            self.keep();
        }
        Err(NoLink::Over(gone))
    }

    /// Whether the words of peers end this node.
    fn is_over(&self, book: &Book) -> bool {
        let others = book.others().map(|(_, entry)| entry.node);
        let (mut count, mut words, mut proved) = (0, 0, 0);
        for node in others {
            count += 1;
            if let Some((_, is_proved)) = self.ends.get(&node) {
                words += 1;
                proved += usize::from(*is_proved);
            }
        }
        let leaves = book.entry(book.slot()).is_some_and(|entry| entry.leaves);
        (words * 2 > count && (words > 1 || proved > 0)) || (leaves && words > 0)
    }

    /// Why the node must end, if its data folder is a copy or older than what peers remember.
    pub(crate) fn outdated(&self) -> Option<&str> {
        self.kept.outdated.as_deref()
    }
}
