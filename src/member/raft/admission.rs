//! Carries introductions and answers between the gates of two members: a knock, a challenge, the introduction, and its answer.

use super::links::Token;
use super::messages::{Answer, Content, Envelope, HasLeft, LINKED, Message};
use super::{End, Phase, Raft};
use crate::bounded::List;
use crate::id::{EntryId, Index, NodeId, Slot};
use crate::member::State;
use crate::member::buffers::Encoding;
use crate::member::mode::{Context, Run};
use crate::member::records::Kind;
use crate::membership::gate::{
    Description, Entry, Greeting, Misfit, Objection, Quarantine, Refusal, Urgency, Verdict,
};
use crate::membership::roster::MemberId;
use crate::pace::Retry;

/// After how many election timeouts a member that was accepted introduces itself again. So it learns that it was removed.
pub(super) const AGAIN: u64 = 8;

impl<S: State> Raft<S> {
    /// A member sends only to a run that has accepted it, and that it durably remembers.
    pub(super) fn send(
        &self,
        to: Slot,
        content: Content,
        rest: Encoding<'_>,
        cx: &mut Context<'_>,
    ) {
        let Some(entry @ &Entry { node, .. }) = self.book.entry(to) else { return };
        let link =
            self.links.to.get(&node).filter(|it| it.sends && cx.journal.is_durable(it.promise));
        let Some((run, _)) = link.and_then(|it| it.speaker) else { return };
        if self.book.is_seat_of((to, entry), MemberId { node, incarnation: run.incarnation }) {
            let (log, durable) = (self.replica.raft().log(), self.replica.raft().durable());
            let stored = log.term_at(durable).map_or(EntryId::ZERO, |it| EntryId::new(it, durable));
            let envelope = Envelope { to: run.number, identity: self.gate.me.identity, stored };
            cx.send(node, encoding!(LINKED, envelope, content; |sink| rest(sink)));
        }
    }

    /// A frame counts for a slot only if it is meant for this run, and the gate has accepted its sender's run and identity.
    #[inline]
    pub(super) fn admit(
        &mut self,
        (node, run): (NodeId, Run),
        envelope: Envelope,
        cx: &Context<'_>,
    ) -> Option<Slot> {
        let slot = self.slot_of(MemberId { node, incarnation: run.incarnation })?;
        let link = self.links.to.get_mut(&node)?;
        let is_accepted = link.receives && link.speaker == Some((run, envelope.identity));
        (is_accepted && envelope.to == cx.own.run.number).then(|| {
            link.stored = link.stored.max(envelope.stored);
            slot
        })
    }

    pub(super) fn slot_of(&self, id: MemberId) -> Option<Slot> {
        let mut all = self.book.page.members.iter();
        all.find(|it| self.book.is_seat_of((*it.0, it.1), id)).map(|it| *it.0)
    }

    pub(super) fn knock(&mut self, cx: &mut Context<'_>) {
        for (node, link) in self.links.to.iter_mut() {
            if link.knock_at <= cx.now.mono {
                let heartbeat = self.replica.raft().config().heartbeat;
                let retry =
                    link.knocks.get_or_insert(Retry::between(heartbeat, cx.own.config.timeout));
                link.knock_at = cx.now.mono.after(retry.wait());
                retry.repeat(cx.now.mono);
                cx.send(*node, encoding!(Message::Knock));
            }
        }
    }

    pub(super) fn challenge(&mut self, node: NodeId, cx: &mut Context<'_>) {
        let message = Message::Challenge(self.links.issue(cx));
        cx.send(node, encoding!(message));
    }

    /// A member describes itself only while all that its gate has promised is durable.
    #[inline(never)]
    pub(super) fn send_descriptions(&mut self, cx: &mut Context<'_>) {
        if !cx.journal.is_durable(self.promise) {
            return;
        }
        for (&to, &challenge) in core::mem::take(&mut self.challenges).iter() {
            let incarnation = match self.book.others().find(|it| it.1.node == to) {
                Some((_, entry)) => entry.incarnation,
                None if self.phase == Phase::Running && self.is_stranger(to, cx.own) => None,
                None => continue,
            };
            let greeting = Greeting { from: self.book.me, since: self.book.since, to, incarnation };
            let (name, by) = (self.links.issue(cx), self.gate.me.clone());
            let message = Message::Introduction { challenge, name, greeting, by };
            cx.send(to, encoding!(message));
        }
        for (&node, &(to, refusal)) in core::mem::take(&mut self.answers).iter() {
            let has_applied = self.book.page.as_of > Index::ZERO;
            let standing = (refusal == Some(Refusal::OtherGroup)).then(|| {
                (
                    self.gate.progress(&self.book),
                    List::first_of(self.gate.known_members(&self.book)),
                )
            });
            let message = Message::Answer(Answer {
                to,
                by: self.gate.me.clone(),
                refusal,
                has_applied,
                standing,
            });
            if refusal == Some(Refusal::Departed) && self.has_applied_removal_of(node) {
                cx.send(node, encoding!(message, HasLeft::ForGood));
            } else {
                cx.send(node, encoding!(message));
            }
        }
    }

    pub(super) fn hear_introduction(
        &mut self,
        run: Run,
        name: Token,
        (greeting, by): (Greeting, &Description),
        cx: &mut Context<'_>,
    ) {
        let MemberId { node, incarnation } = by.node;
        self.note_stored(cx);
        let received = self.gate.receive(&self.book, greeting, Some(by));
        self.obey_gate(cx);
        if let Ok((slot, is_newer)) = received {
            let entry = Entry {
                node,
                incarnation: Some(incarnation),
                since: greeting.since,
                address: (),
                leaves: false,
            };
            if is_newer && self.book.expect(slot, entry) {
                self.obey_book(cx);
            }
            if let Some(link) = self.links.meet(node, (run, by.identity), self.promise) {
                link.receives = true;
            }
        } else if let Some(link) = self.links.of_run(node, run) {
            link.receives = false;
        }
        // A peer that gets no answer knocks again.
        let _ = self.answers.insert(node, (name, received.err()));
    }

    pub(super) fn hear_answer(&mut self, run: Run, answer: &Answer, cx: &mut Context<'_>) {
        let Answer { to, by, refusal, has_applied, standing } = answer;
        let node = by.node.node;
        let Some(link) = self.links.to.get_mut(&node).filter(|it| it.answered <= to.serial) else {
            return;
        };
        let has_same_log = standing
            .as_ref()
            .is_some_and(|(progress, known)| self.gate.has_same_log(progress, known));
        link.answered = to.serial;
        link.is_foreign = *has_applied && *refusal == Some(Refusal::OtherGroup) && !has_same_log;
        self.note_stored(cx);
        self.gate.note_answer(&self.book, node, Some(by));
        match refusal.map_or_else(
            || self.gate.accepted(&self.book, node, Some(by), *has_applied),
            |it| Err(Misfit::Foreign(it)),
        ) {
            Ok(()) => {
                self.store_gate(cx);
                if let Some(link) = self.links.meet(node, (run, by.identity), self.promise) {
                    (link.sends, link.knock_at) =
                        (true, cx.now.mono.after(cx.own.config.timeout.times(AGAIN)));
                    link.knocks = None;
                }
            }
            Err(Misfit::Foreign(refusal)) => self.hear_refusal(run, by, refusal, cx),
            Err(Misfit::TwoNodes | Misfit::Older) => {}
        }
        if let Some((progress, known)) = standing {
            self.gate.follow_founders(&self.book, (by, progress), known);
        }
        self.obey_gate(cx);
    }

    fn hear_refusal(&mut self, run: Run, by: &Description, refusal: Refusal, cx: &mut Context<'_>) {
        if let Some(link) = self.links.of_run(by.node.node, run).filter(|it| it.sends) {
            (link.sends, link.knock_at) = (false, cx.now.mono);
        }
        // Incarnations are random numbers here, so a lower one may be the later one.
        let refusal = match refusal {
            Refusal::OtherLife { known } => Refusal::Outlived { by: known },
            other => other,
        };
        // Only a founder that has applied nothing can still take the identity of another log.
        let foreign = self.links.to.values().filter(|it| it.is_foreign).count();
        let is_outside =
            self.book.page.as_of > Index::ZERO && foreign > self.links.to.len().div_ceil(2);
        if self.gate.refused(&self.book, by.node.node, Some(by), refusal) || is_outside {
            self.end(End::after(refusal), cx);
        }
    }

    /// Tells the gate how much the peers have stored, before it judges their next runs.
    pub(super) fn note_stored(&mut self, cx: &mut Context<'_>) {
        self.gate.stored(self.links.met().map(|(id, it)| (id, it.stored)));
        self.store_gate(cx);
    }

    fn store_gate(&mut self, cx: &mut Context<'_>) {
        while let Some((urgency, kept)) = self.gate.take_write() {
            let seal = cx.record(Kind::Gate, encoding!(kept));
            if urgency == Urgency::Promise {
                self.promise = seal;
            }
        }
    }

    /// A member with a new identity closes all links, so no entry travels under a former one.
    #[inline]
    pub(super) fn obey_gate(&mut self, cx: &mut Context<'_>) {
        if self.gate.has_write() {
            self.store_gate(cx);
        }
        if self.gate.take_change() {
            self.links.close();
        }
    }

    /// Lets a member that waits take part, once the gate allows it.
    pub(super) fn await_admission(&mut self, mut quarantine: Quarantine, cx: &mut Context<'_>) {
        let by_all = || self.gate.was_answered_by_all(&self.book);
        let may_listen = quarantine.is_over(cx.now.mono, cx.own.config.timeout, by_all);
        self.phase = Phase::Introducing(quarantine);
        self.gate.outwait(self.founders_patience(cx.own));
        let verdict = self.gate.founding(cx.now.mono, &self.book);
        self.store_gate(cx);
        match verdict {
            Verdict::TakesPart if may_listen => self.phase = Phase::Running,
            Verdict::TakesPart | Verdict::Asks { .. } => {}
            Verdict::Refused(Objection::KnownAs(known)) => {
                self.end(End::after(Refusal::OtherLife { known }), cx);
            }
            Verdict::Refused(Objection::Refused(refusal)) => self.end(End::after(refusal), cx),
            // The fault is another node's, so this founder asks anew, as after a restart.
            Verdict::Refused(Objection::Unnamed) => {
                self.gate = super::recovery::open_gate(
                    cx.own,
                    self.gate.kept().clone(),
                    &self.book,
                    self.replica.raft(),
                );
                self.phase = Phase::Introducing(Quarantine::Begins);
                self.answers.clear();
                self.links.close();
            }
        }
    }
}
