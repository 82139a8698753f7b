//! A first leader whose entries have reached no majority.
//!
//! Such a leader has its identity for good, and so have the founders that it has accepted. The other founders may go on with
//! another identity, for example after a restart. A founder that has applied no entry asks such a node which members it knows. It
//! takes that node's identity if all of this holds:
//!
//! 1. The node has the same founders and is ahead: it has applied an entry, or its log ends in a later term, or in the same term and
//!    its identity is smaller. So two nodes never exchange their identities.
//! 2. The node knows this founder or one that this founder has met, or their logs share a term. Otherwise it may be of a foreign
//!    group. Then it must know no other incarnation of this founder, and this founder must be unable to replace a committed
//!    entry there: its log is empty, or ends before the term of the node's first entry or of one that the node has applied.
//! 3. No founder that this one has met has another incarnation now. Such a founder has forgotten its votes. In a strict founding
//!    only one of its disks has voted, so it is enough that the node knows this founder. It is also enough that each of the two has the
//!    other in its roster. Otherwise a first leader could not return once its group has replaced a disk.
//! 4. One leader has written each term that both logs have, as far as their [`FirstTerms`] tell. The driver compares the entries with
//!    those of each later leader (`first_entries.rs`).
//! 5. This founder has kept the identity that it took last for long enough to elect a leader. Otherwise it would go back and forth
//!    between two first leaders that cannot reach each other. That time doubles with each change. It is twice as long if only its
//!    smaller identity puts the node ahead. Otherwise that node could follow a third one while this founder follows it, again and again.
//!    Until the time is over, the founder does not return to the smaller identity of a member that it knows either. Two such members
//!    would hold each other back.
//!
//! Two nodes that have applied entries of the [same log](Gate::has_same_log) take the smaller identity, if 3 and 4 hold. One log can have
//! two identities if an earlier release took part in the founding, or if a member has lost its identity (`identity.rs`). Without this
//! rule, neither side might have a quorum.
//!
//! A node with a provisional identity may have neither its first entry nor the list of founders. So it also takes the identity of a node
//! that has applied an entry, if they have the same log, or if each of the two has the other in its roster. Two groups can have such
//! rosters too, because a leader also enters the disks of founders that it has only met. So the peer must not [dispute](disputes) a disk
//! in this node's roster. That is no proof: a second group can also arise from an image of a disk, or before the roster has that disk.
//! A host therefore keeps a second copy of the identity, and a strict founding rules out the second group.

use super::{Book, Description, Entry, FirstTerms, Gate, identity};
use crate::StateMachine;
use crate::id::{EntryId, Index, Term};
use crate::membership::roster::MemberId;
use crate::replica::Replica;
use crate::time::{Instant, Span};

/// How often the time doubles for which a founder keeps an identity.
const DOUBLINGS: u32 = 6;

/// How a node's log begins, and when the node may take another identity.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Beginning {
    terms: FirstTerms,
    applied_term: Term,
    last_term: Term,
    now: Instant,
    election_timeout: Span,
    /// How often the node has taken another identity, and until when it keeps the last one.
    changes: u32,
    keeps_until: Instant,
}

/// How far a node's log has come.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Progress {
    /// The last entry.
    pub last: EntryId,
    /// Whether the node has applied an entry.
    pub has_applied: bool,
    /// The term of the last entry that it has applied.
    pub applied_term: Term,
    /// Which leaders wrote the first terms.
    pub first_terms: FirstTerms,
}

impl Gate {
    /// What this node tells a founder that it may have overtaken.
    pub fn progress<A>(&self, book: &Book<A>) -> Progress {
        let Beginning { applied_term, terms: first_terms, .. } = self.beginning;
        Progress {
            last: self.last,
            has_applied: book.page.as_of > Index::ZERO,
            applied_term,
            first_terms,
        }
    }

    /// Records the time, and the terms in the node's log.
    #[inline]
    pub(super) fn note_terms<S: StateMachine>(&mut self, now: Instant, replica: &Replica<S>) {
        let (it, log) = (&mut self.beginning, replica.raft().log());
        (it.now, it.election_timeout) = (now, replica.raft().config().election_timeout);
        it.applied_term = replica.applied().entry.term;
        if it.last_term != log.last().term && log.start().index == Index::ZERO {
            it.last_term = log.last().term;
            let stamp = |at| replica.entries(at, at).next().map(|it| it.stamp).unwrap_or_default();
            it.terms = FirstTerms::of(log.runs().iter().map(|run| (run.term, stamp(run.first))));
        }
    }

    /// The members in this node's roster, and the other founders that it has met.
    pub fn known_members<A>(&self, book: &Book<A>) -> impl Iterator<Item = MemberId> {
        book.page.members.values().filter_map(|entry| {
            let met = self.kept.peers.get(&entry.node).map(|it| it.incarnation);
            let own = Some(self.me.node).filter(|it| it.node == entry.node);
            let incarnation = entry.incarnation.or(met).or(own.map(|it| it.incarnation))?;
            Some(MemberId { node: entry.node, incarnation })
        })
    }

    /// Whether this node may take the identity of a peer, as far as the peer's description tells.
    fn may_follow<A>(&self, book: &Book<A>, peer: &Description) -> bool {
        let (Some(mine), Some(theirs)) = (self.me.identity, peer.identity) else { return false };
        let has_applied = book.page.as_of > Index::ZERO;
        let may_take = if has_applied { identity::prevails(theirs, mine) } else { theirs != mine };
        let may_be_related = peer.founders == self.me.founders || identity::is_provisional(mine);
        may_take && may_be_related && self.me.is_founded && peer.is_founded
    }

    /// Records what another founder says about itself.
    pub(super) fn note_founder<A>(&mut self, book: &Book<A>, by: &Description) {
        let asked = self.overtaking(book).count();
        self.founders_said.retain(|node, _| book.names(*node));
        if self.me.is_founded {
            let _ = self.founders_said.insert(by.node.node, by.clone());
        }
        self.asks_others |= self.overtaking(book).count() != asked;
    }

    /// Keeps a node with entries and without an identity from taking that of a first leader before it has asked (`identity.rs`).
    pub(super) fn doubt_first_leader(&mut self, peer: &Description) {
        let is_marked = peer.is_founded && peer.identity.is_some_and(identity::is_of_first_leader);
        if is_marked && self.me.identity.is_none() && self.last.index > Index::ZERO {
            self.ensure_identity();
            self.asks_others = true;
        }
    }

    /// The founders that may have gone on without this one.
    pub fn overtaking<'a, A>(&self, book: &'a Book<A>) -> impl Iterator<Item = &'a Entry<A>> {
        let may_follow = move |node| {
            self.founders_said.get(node).is_some_and(|peer| self.may_follow(book, peer))
        };
        book.others().map(|(_, it)| it).filter(move |it| may_follow(&it.node))
    }

    /// Whether this founder has applied nothing, and has taken its identity too recently to take a smaller one.
    pub(super) fn keeps_identity(&self) -> bool {
        self.beginning.applied_term == Term::ZERO && self.beginning.now < self.beginning.keeps_until
    }

    /// The disks of other founders that this node has met.
    fn met(&self) -> impl Iterator<Item = MemberId> {
        self.kept
            .peers
            .iter()
            .map(|(node, it)| MemberId { node: *node, incarnation: it.incarnation })
    }

    /// Whether these members include this node, or one that it has met.
    fn is_acquainted(&self, known: &[MemberId]) -> bool {
        known.contains(&self.me.node) || self.met().any(|it| known.contains(&it))
    }

    /// Whether the log of a node that knows these members begins with the same entry as this node's. A timestamp alone does not tell,
    /// because two groups without wall clocks may begin with the same one. Acquaintance alone does not tell either, because founders that
    /// have met may end up in two groups. So a node that has started from a snapshot cannot show this.
    pub fn has_same_log(&self, progress: &Progress, known: &[MemberId]) -> bool {
        self.beginning.terms.begins_like(&progress.first_terms) && self.is_acquainted(known)
    }

    /// Takes the identity of a node that knows these members, if the rules of this module hold. Returns whether it has.
    pub fn follow_founders<A>(
        &mut self,
        book: &Book<A>,
        (by, progress): (&Description, &Progress),
        known: &[MemberId],
    ) -> bool {
        let is_the_same = |id: MemberId| {
            let says = self.founders_said.get(&id.node).map(|it| &it.node);
            known.iter().find(|it| it.node == id.node).or(says).is_none_or(|it| *it == id)
        };
        let is_mutual = known.contains(&self.me.node) && book.knows(by.node);
        let is_known = is_mutual || (self.is_strict && known.contains(&self.me.node));
        let is_provisional = self.me.identity.is_some_and(identity::is_provisional);
        let has_same_log = self.has_same_log(progress, known);
        let is_disputed = book.others().any(|(_, entry)| disputes(known, entry));
        let is_related = has_same_log || (is_mutual && !is_disputed);
        let regains = is_provisional && is_related && progress.has_applied;
        let is_behind = if book.page.as_of == Index::ZERO {
            self.is_overtaken(by, progress, known)
        } else {
            progress.has_applied && has_same_log
        };
        let follows = self.may_follow(book, by)
            && (regains || (is_behind && by.founders == self.me.founders))
            && (self.met().all(is_the_same) || is_known)
            && self.beginning.terms.agreement(&progress.first_terms).all(|it| it);
        if follows {
            let it = &mut self.beginning;
            it.changes = DOUBLINGS.min(it.changes.saturating_add(1));
            it.keeps_until = it.now.after(it.election_timeout.times(1 << it.changes));
            (self.me.identity, self.has_changed, self.asks_others) = (by.identity, true, true);
            if self.me.founders.is_empty() {
                self.me.founders.clone_from(&by.founders);
            }
            self.keep_identity();
        }
        follows
    }

    /// The conditions 1, 2 and 5 of this module.
    fn is_overtaken(&self, by: &Description, progress: &Progress, known: &[MemberId]) -> bool {
        let Beginning { terms, now, keeps_until, election_timeout, changes, .. } = self.beginning;
        let is_ahead = progress.has_applied
            || (progress.last.term, self.me.identity) > (self.last.term, by.identity);
        let is_behind = self.is_blank()
            || self.last.term < progress.applied_term.max(progress.first_terms.first());
        let is_related = self.is_acquainted(known)
            || terms.agreement(&progress.first_terms).next().is_some()
            || (is_behind && known.iter().all(|it| it.node != self.me.node.node));
        let is_tie = !progress.has_applied && progress.last.term == self.last.term;
        let longer = if is_tie { 1 << changes } else { 0 };
        is_ahead && is_related && now >= keeps_until.after(election_timeout.times(longer))
    }
}

/// Whether a peer knows another disk for this member, and not the one in the entry. A second group does so for its erased founder. A
/// group that has replaced the disk knows both, because it keeps the former one until all members know of the removal.
fn disputes<A>(known: &[MemberId], entry: &Entry<A>) -> bool {
    let Some(incarnation) = entry.incarnation else { return false };
    let member = MemberId { node: entry.node, incarnation };
    !known.contains(&member) && known.iter().any(|it| it.node == entry.node)
}
