//! How founders enter the roster, and how nodes join and leave.
//!
//! A node applies to any member, which tells the leader. The leader challenges the node and admits it. The node applies again until the
//! entry is committed, and then gets its seat. The replica does the rest.

use super::links::Token;
use super::messages::{Content, Message, Seat};
use super::{End, Phase, Raft};
use crate::codec::Malformed;
use crate::id::{Index, Members, NodeId, Slot};
use crate::limits::Limit;
use crate::machine::Refused;
use crate::member::State;
use crate::member::encoded::Command;
use crate::member::log;
use crate::member::mode::{Context, Drive};
use crate::member::records::{Kind, Records};
use crate::membership::Address;
use crate::membership::gate::{ABSENT, Book, Kept, Quarantine, Refusal, belonging};
use crate::membership::roster::{MemberId, Unfit};
use crate::replica::Input;
use crate::time::{Instant, Span};

/// After so many election timeouts without an answer, a newcomer that does not vote yet gives way to another one.
const LONG_SILENCE: u64 = 64;

/// After so many, a member that is to be replaced gives way to its successor.
const SILENCE: u64 = 8;

/// A node that the host wants removed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Removal {
    pub(super) node: NodeId,
    /// The node that must vote before.
    pub(super) successor: Option<NodeId>,
}

crate::impl_codec!(struct Removal { node, successor });

/// A replacement of which a member has told the leader.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Succession {
    removal: Removal,
    /// The member repeats it while its host wants it.
    until: Instant,
}

impl<S: State> Raft<S> {
    /// Whether this member leads, and has applied every change of the roster that it or an earlier leader was asked for.
    fn may_change_roster(&self) -> bool {
        self.replica.leads_and_is_current() && self.replica.applied().entry >= self.last_change
    }

    /// If the replica refuses the change, the node that wants it asks again.
    fn change_roster(&mut self, input: Input<'_, Command>, cx: &mut Context<'_>) {
        let is_admission = matches!(input, Input::Admit { .. });
        match self.may_change_roster().then(|| self.feed(input, cx)) {
            Some(Ok(())) => self.last_change = self.replica.raft().log().last(),
            Some(Err(Refused::Unfit(Unfit::NoSeat))) if is_admission => {
                if let Some(life) = self.dead_newcomer(cx.own.config.timeout.times(LONG_SILENCE)) {
                    self.change_roster(Input::Dismiss(life), cx);
                }
            }
            _ => {}
        }
    }

    /// A node that has died before it became a voter. It learns of no removal, so no slot is given again while it is a member. The leader
    /// removes it when another node finds no slot.
    ///
    /// **Rejected design:** *giving slots again without its knowledge.* Its log may have a promotion that was never committed. It would then
    /// count the votes of new owners as those of the former ones.
    fn dead_newcomer(&self, silence: Span) -> Option<MemberId> {
        let sight = self.replica.raft().sight(Some(silence))?;
        let slots = sight.configuration.learners().shared(sight.silent);
        let mut members = slots.iter().filter_map(|it| self.replica.roster().member(it));
        members.find(|it| !it.leaves).map(|it| it.life)
    }

    fn enter(&mut self, life: MemberId, founder: Option<Slot>, cx: &mut Context<'_>) {
        self.change_roster(
            Input::Admit { life, address: Address::default(), founder, replaces: None },
            cx,
        );
    }

    /// Admits a node. If it is to replace a member that does not answer, that member is removed first. Otherwise the group would have one
    /// more voter and no more running ones, and the death of the newcomer could end its quorum.
    fn admit_after_predecessor(&mut self, life: MemberId, cx: &mut Context<'_>) {
        let mut wanted = self.successions.iter().filter(|it| cx.now.mono < it.until);
        let succession = wanted.find(|it| it.removal.successor == Some(life.node));
        let predecessor = succession.and_then(|it| self.replica.roster().latest(it.removal.node));
        let sight = self.replica.raft().sight(Some(cx.own.config.timeout.times(SILENCE)));
        match predecessor.filter(|it| !it.1.leaves).zip(sight) {
            Some(((slot, it), sight)) if sight.silent.contains(slot) => {
                self.change_roster(Input::Dismiss(it.life), cx);
            }
            // It answers again soon, or counts as silent.
            Some(((slot, _), sight)) if !sight.alive.contains(slot) => {}
            _ => self.enter(life, None, cx),
        }
    }

    /// The leader enters each founder with the incarnation that its gate remembers, so that members which join later know it too.
    #[inline(never)]
    pub(super) fn enter_founders(&mut self, cx: &mut Context<'_>) {
        if !self.may_change_roster() {
            return;
        }
        let listed: Members = self.replica.roster().members().map(|it| it.0).collect();
        if self.replica.raft().configuration().members().minus(listed).is_empty() {
            self.lists_founders = true;
            return;
        }
        if let Some((slot, id)) = self.gate.unlisted_founder(&self.book, |it| listed.contains(it)) {
            self.enter(id, Some(slot), cx);
        }
    }

    /// Handles a request that only the leader can, or sends it there.
    pub(super) fn tell_leader(&mut self, request: Content, cx: &mut Context<'_>) {
        match self.replica.raft().leader() {
            Some(leader) if leader != self.book.slot => {
                self.send(leader, request, encoding!(()), cx);
            }
            _ => self.hear_as_leader(request, cx),
        }
    }

    pub(super) fn hear_as_leader(&mut self, request: Content, cx: &mut Context<'_>) {
        let roster = self.replica.roster();
        match request {
            _ if !self.may_change_roster() => {}
            Content::Applicant(node) => self.challenge(node, cx),
            Content::Succession(removal) => {
                self.successions.retain(|it| it.removal.successor != removal.successor);
                self.successions.drop_front(usize::from(self.successions.is_full()));
                let until = cx.now.mono.after(cx.own.config.timeout.times(2));
                let _ = self.successions.push(Succession { removal, until });
            }
            // A request about another roster may be late, and mean an earlier member with this id.
            Content::Remove(node, changed) if changed == roster.changed() => {
                let founder = self.book.others().find(|it| it.1.node == node).map(|it| it.0);
                match roster.latest(node) {
                    Some((_, it)) if !it.leaves => self.change_roster(Input::Dismiss(it.life), cx),
                    // Only a node in the roster can be removed.
                    None if founder.is_some() => {
                        self.enter(MemberId { node, incarnation: ABSENT }, founder, cx);
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }

    /// A request to join counts only if it was written after the last change of the members, so a late one brings no removed node back.
    pub(super) fn hear_join(
        &mut self,
        id: MemberId,
        challenge: Token,
        name: Token,
        cx: &mut Context<'_>,
    ) {
        let is_current = challenge.is_fresh(cx) && challenge.serial > self.changed_after;
        let may_answer = self.may_change_roster() && cx.journal.is_durable(self.promise);
        let Some(identity) = self.gate.me.identity.filter(|_| is_current && may_answer) else {
            return;
        };
        let roster = self.replica.roster();
        let seat = match roster.latest(id.node) {
            None if self.book.names(id.node) => return,
            None => return self.admit_after_predecessor(id, cx),
            Some((_, it)) if it.life != id => {
                Err(Refusal::OtherLife { known: it.life.incarnation })
            }
            Some((_, it)) if it.leaves => Err(Refusal::Departed),
            Some((slot, it)) => {
                let (applied, belong) = belonging(&self.replica);
                Ok(Seat {
                    identity,
                    slot,
                    since: it.since,
                    page: self.book.page_for_others(roster, applied, belong, drop),
                })
            }
        };
        let message = Message::Seated(name, seat);
        cx.send(id.node, encoding!(message));
    }

    /// Handles a message while this node has no seat.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn hear_as_applicant(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        match message {
            Message::Challenge(challenge) => {
                let message = Message::Join { challenge, name: self.links.issue(cx) };
                cx.send(from, encoding!(message));
            }
            // The contacts may have left since the node was admitted.
            Message::Knock => cx.send(from, encoding!(Message::Apply)),
            Message::Seated(name, _) if !name.is_fresh(cx) => {}
            Message::Seated(_, Ok(seat)) => self.take_seat(seat, cx)?,
            Message::Seated(_, Err(refusal)) => self.end(End::after(refusal), cx),
            _ => {}
        }
        Ok(())
    }

    fn take_seat(
        &mut self,
        Seat { identity, slot, since, page }: Seat,
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        if since == Index::ZERO {
            return Err(Malformed);
        }
        let book = Book::new((self.book.me, slot, since), page);
        let raft = log::protocol(cx.own, (slot, since), cx.own.config.founding_slots());
        self.replica.reseat(raft.map_err(|_| Malformed)?);
        self.recover_replica(Records::default())?;
        self.gate = super::recovery::open_gate(
            cx.own,
            Kept { identity: Some(identity), ..Kept::default() },
            &book,
            self.replica.raft(),
        );
        (self.book, self.phase) = (book, Phase::Introducing(Quarantine::Begins));
        self.obey_book(cx);
        self.gate.keep();
        self.obey_gate(cx);
        Ok(())
    }

    /// Stores a book that has changed, and links the members in it.
    pub(super) fn obey_book(&mut self, cx: &mut Context<'_>) {
        self.store_book(cx);
        self.links.follow(&self.book);
        self.agreement.renumber(self.book.slot);
        self.changed_after = self.links.issued;
    }

    pub(super) fn store_book(&self, cx: &mut Context<'_>) {
        cx.record(Kind::Book, encoding!(self.book.slot, self.book.since, self.book.page));
    }

    fn check_removal(&self, Removal { node, successor }: Removal) -> Result<(), Unfit> {
        if !self.book.names(node) {
            return Err(Unfit::NotHere);
        }
        let another_stays = self.book.page.members.values().any(|it| it.node != node && !it.leaves);
        if another_stays || successor.is_some() { Ok(()) } else { Err(Unfit::LastMember) }
    }

    /// The request takes the place of one with the same node or the same successor.
    pub(super) fn begin_removal(&mut self, new: Removal) -> Result<(), Refused> {
        if new.successor == Some(new.node) {
            return Err(Refused::Meaningless);
        }
        // The removal of a successor ends its replacement, also if it has never joined.
        let ends = |it: &Removal| new.successor.is_none() && it.successor == Some(new.node);
        let ends_replacement = self.removals.iter().any(ends);
        if ends_replacement && !self.book.names(new.node) {
            self.removals.retain(|it| !ends(it));
            return Ok(());
        }
        self.check_removal(new).map_err(Refused::Unfit)?;
        // Without a free slot the old member must stop first, and the others must be a majority then.
        let members = self.replica.roster().members().count();
        let is_full = members >= self.replica.raft().config().limits.members;
        if new.successor.is_some_and(|it| !self.book.names(it)) && is_full && members < 3 {
            return Err(Refused::Unfit(Unfit::NoSeat));
        }
        self.removals.retain(|it| !ends(it));
        self.removals.retain(|it| {
            it.node != new.node && (new.successor.is_none() || it.successor != new.successor)
        });
        self.removals.push(new).map_err(|_| Limit::Requests.into())
    }

    /// What to ask of the leader for a removal now.
    fn request_for(&self, removal: Removal) -> Option<Content> {
        let roster = self.replica.roster();
        let raft = self.replica.raft();
        let remove = Content::Remove(removal.node, roster.changed());
        let Some(successor) = removal.successor else { return Some(remove) };
        let Some((slot, member)) = roster.latest(successor) else {
            return Some(Content::Succession(removal));
        };
        let is_applied = raft.log().configured().at <= self.replica.applied().entry.index;
        let votes = raft.configuration().voters().contains(slot) && !member.leaves;
        (is_applied && votes).then_some(remove)
    }

    /// Asks the leader for each removal until it is committed, or has become impossible.
    pub(super) fn repeat_removals(&mut self, cx: &mut Context<'_>) {
        let (mut removals, roster) = (core::mem::take(&mut self.removals), self.replica.roster());
        let stays = |node| roster.latest(node).is_none_or(|it| !it.1.leaves);
        removals.retain(|it| {
            self.check_removal(*it).is_ok() && stays(it.node) && it.successor.is_none_or(stays)
        });
        for removal in removals.iter() {
            if let Some(request) = self.request_for(*removal) {
                self.tell_leader(request, cx);
            }
        }
        self.removals = removals;
    }
}
