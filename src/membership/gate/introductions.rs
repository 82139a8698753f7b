//! Accepts or refuses the introduction of a peer, and remembers the peer's run.

use super::{
    Book, Description, Gate, Greeting, MOST_PEERS, Objection, Refusal, Remembered, identity,
};
use crate::id::{Index, Slot};
use crate::membership::roster::MemberId;

impl Gate {
    /// Decides about a member that connects, and returns its slot and whether the book must [expect](Book::expect) it. `peer` is what
    /// it says about itself, unless it sent an old hello.
    pub fn receive<A>(
        &mut self,
        book: &Book<A>,
        greeting: Greeting,
        peer: Option<&Description>,
    ) -> Result<(Slot, bool), Refusal> {
        let Greeting { from, since, to, incarnation } = greeting;
        if to == self.me.node.node {
            let is_meant = incarnation.is_none_or(|it| it == self.me.node.incarnation);
            let is_same = |peer: &Description| peer.is_founded && peer.founders == self.me.founders;
            if let Some(known) = incarnation.filter(|_| !is_meant && peer.is_some_and(is_same)) {
                self.refuse_to_found(Objection::KnownAs(known));
            }
            if is_meant && since == Index::ZERO && !self.me.is_founded && !book.names(from.node) {
                self.refuse_to_found(Objection::Unnamed);
                return Err(Refusal::OtherFounders);
            }
            if let Some(peer) = peer.filter(|it| book.names(it.node.node)) {
                self.note_founder(book, peer);
                self.doubt_first_leader(peer);
            }
            self.compare(book, peer, incarnation == Some(self.me.node.incarnation))?;
        }
        // Only the roster of its own group has the incarnation of a founder that has not learnt the identity yet.
        let is_in_roster = self.is_strict && incarnation == Some(self.me.node.incarnation);
        let is_of_group = |peer| self.is_of_group(peer) || (is_in_roster && !self.me.is_founded);
        let identified = book.identify(from, since, (to, incarnation));
        let newer = match &identified {
            Err(Refusal::NotAMember | Refusal::OtherLife { .. }) => {
                peer.and_then(|peer| book.newer_member(peer.slot, since, is_of_group(peer)))
            }
            _ => None,
        };
        let slot = newer.map_or(identified, Ok)?;
        self.check_run(book, slot, newer.is_some(), from, peer)?;
        if let Some(peer) = peer {
            self.learn(peer);
        }
        if let Some(asks) = &mut self.asks {
            asks.is_in_roster |= is_in_roster;
        }
        Ok((slot, newer.is_some()))
    }

    /// Whether a peer may be of the same group.
    pub fn compare<A>(
        &self,
        book: &Book<A>,
        peer: Option<&Description>,
        knows_me: bool,
    ) -> Result<(), Refusal> {
        let Some(peer) = peer.filter(|_| self.is_used) else { return Ok(()) };
        let (mine, theirs) = (self.me.identity, peer.identity);
        let differs = mine.is_some() && theirs.is_some() && mine != theirs;
        let is_known = knows_me && book.knows(peer.node);
        let may_unite = is_known
            && mine.zip(theirs).is_some_and(|(mine, theirs)| identity::may_unite(mine, theirs));
        match (self.me.is_founded, peer.is_founded) {
            (true, true) if differs && !may_unite => Err(Refusal::OtherGroup),
            // A node that has joined with other limits would have another state.
            (true, true) if self.me.limits() != peer.limits() => Err(Refusal::OtherFounders),
            (false, false) if self.me.founders != peer.founders => Err(Refusal::OtherFounders),
            // A founder that comes late must mean the same group. One that is no founder is no member either.
            (true, false) | (false, true)
                if self.me.founders != peer.founders
                    && self.me.founders.contains(&peer.node.node)
                    && peer.founders.contains(&self.me.node.node) =>
            {
                Err(Refusal::OtherFounders)
            }
            _ => Ok(()),
        }
    }

    /// Refuses a run of a peer that has less than an earlier one, and remembers the others.
    pub(super) fn check_run<A>(
        &mut self,
        book: &Book<A>,
        slot: Slot,
        is_newer: bool,
        from: MemberId,
        peer: Option<&Description>,
    ) -> Result<(), Refusal> {
        if !self.is_used {
            return Ok(());
        }
        let known = self.kept.peers.get(&from.node).copied();
        let same = known.filter(|known| known.incarnation == from.incarnation);
        if let (None, Some(known)) = (same, known) {
            // The roster does not contain this founder yet. The first incarnation that took part counts.
            let is_in_roster =
                is_newer || book.entry(slot).is_some_and(|entry| entry.incarnation.is_some());
            if !is_in_roster {
                return Err(Refusal::OtherLife { known: known.incarnation });
            }
        }
        let (run, last) = peer.map_or_else(Default::default, |peer| (peer.run, peer.last));
        if peer.zip(same).is_some_and(|(peer, known)| is_older(peer, &known)) {
            return Err(Refusal::Outdated);
        }
        let before = same.unwrap_or(Remembered { incarnation: from.incarnation, run, last });
        let now = Remembered { run: run.max(before.run), last: last.max(before.last), ..before };
        if known != Some(now) {
            if self.kept.peers.len() >= MOST_PEERS {
                self.kept.peers.retain(|node, _| book.names(*node));
            }
            let _ = self.kept.peers.insert(from.node, now);
            self.keep();
        }
        Ok(())
    }

    /// Whether this node remembers more of this incarnation of a peer than the peer has.
    pub fn remembers_more(&self, peer: &Description) -> bool {
        let known = self.kept.peers.get(&peer.node.node);
        known.is_some_and(|it| it.incarnation == peer.node.incarnation && is_older(peer, it))
    }

    /// Takes the identity of a peer of the same group if the rules say so.
    pub(super) fn learn(&mut self, peer: &Description) {
        let (mine, theirs) = (self.me.identity, peer.identity);
        if let Some(theirs) = theirs.filter(|_| !self.me.is_founded) {
            let _ = self.identities.insert(peer.node.node, theirs);
        }
        self.me.identity = match (self.me.is_founded, peer.is_founded) {
            (false, true) => {
                // The group exists. From now on members of another one are refused.
                self.me.is_founded = theirs.is_some();
                theirs.or(mine)
            }
            (true, false) => mine, // The peer has only a proposal.
            _ if self.keeps_identity() => mine,
            _ => mine.into_iter().chain(theirs).min(),
        };
        self.has_changed |= self.me.identity != mine;
        if self.me.founders.is_empty() {
            self.me.founders.clone_from(&peer.founders);
        }
        self.keep_identity();
    }
}

/// Whether a run of a peer has less than this node remembers of it.
fn is_older(peer: &Description, known: &Remembered) -> bool {
    peer.run < known.run || (peer.run != known.run && peer.last < known.last)
}
