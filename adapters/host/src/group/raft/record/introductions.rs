//! Accepts or refuses the introduction of a peer, and remembers the peer's run.

use super::founding::two_nodes;
use super::{GroupRecord, knows, names};
use crate::storage::group_file::Remembered;
use crate::wire::address_book::{Book, Entry};
use crate::wire::introduction::{Description, Refusal};
use crate::wire::protocol::{Hello, Welcome};
use quorate::id::{Index, Slot};
use quorate::membership::roster::MemberId;

/// The most nodes that the file remembers, apart from the members.
const MOST_PEERS: usize = 64;

impl GroupRecord {
    /// Decides about a member that connects, and returns its slot. `peer` is what it says about itself, unless
    /// it sent an old hello.
    pub(crate) fn receive(
        &mut self,
        book: &Book,
        hello: &Hello,
        peer: Option<&Description>,
    ) -> Result<(Slot, MemberId), Refusal> {
        let Hello::Member { from, since, address, to, incarnation } = *hello else {
            return Err(Refusal::Hello(Welcome::NotAMember));
        };
        if to == self.me.node.node {
            let is_meant = incarnation.is_none_or(|it| it == self.me.node.incarnation);
            let is_same = |peer: &Description| peer.is_founded && peer.founders == self.me.founders;
            if let Some(known) = incarnation.filter(|_| !is_meant && peer.is_some_and(is_same)) {
                let why = self.explain(None, &Refusal::Hello(Welcome::OtherLife { known }));
                self.refuse_to_found(format!("node {}: {why}", from.node));
            }
            if is_meant && since == Index::ZERO && !self.me.is_founded && !names(book, from.node) {
                self.refuse_to_found(format!(
                    "node {} counts this node among the founders of its group, but the configuration file \
                     of this node does not name node {}; make the files of all founders name the same \
                     members",
                    from.node, from.node
                ));
                return Err(Refusal::OtherFounders);
            }
            if let Some(peer) = peer.filter(|it| names(book, it.node.node)) {
                self.note_founder(book, peer);
            }
            self.compare(book, peer, incarnation == Some(self.me.node.incarnation))?;
        }
        let identified = book.identify(from, since, (to, incarnation));
        let newer = match &identified {
            Err(Welcome::NotAMember | Welcome::OtherLife { .. }) => {
                peer.and_then(|peer| book.newer_member(peer.slot, since, self.is_of_group(peer)))
            }
            _ => None,
        };
        let slot = newer.map_or(identified, Ok).map_err(Refusal::Hello)?;
        self.check_run(book, slot, newer.is_some(), from, peer)?;
        if newer.is_some() {
            let address = crate::wire::address_book::written(address);
            let (node, incarnation) = (from.node, Some(from.incarnation));
            let entry = Entry { node, incarnation, since, address, leaves: false };
            self.newer.insert(slot, entry);
        }
        if let Some(peer) = peer {
            self.learn(peer);
        }
        self.addresses.insert(from.node, address);
        Ok((slot, from))
    }

    /// Whether a peer may be of the same group.
    pub(super) fn compare(
        &self,
        book: &Book,
        peer: Option<&Description>,
        knows_me: bool,
    ) -> Result<(), Refusal> {
        let Some(peer) = peer.filter(|_| self.is_used) else { return Ok(()) };
        let (mine, theirs) = (self.me.identity, peer.identity);
        let differs = mine.is_some() && theirs.is_some() && mine != theirs;
        let is_known = knows_me && knows(book, peer.node);
        match (self.me.is_founded, peer.is_founded) {
            (true, true) if differs && !is_known => Err(Refusal::OtherGroup),
            // A node that has joined with other limits would have another state.
            (true, true)
                if crate::wire::state_limits::differ(&self.me.founders, &peer.founders) =>
            {
                Err(Refusal::OtherFounders)
            }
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
    pub(super) fn check_run(
        &mut self,
        book: &Book,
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
                // A founder that still asks cannot tell to which of two groups it belongs.
                self.refuse_to_found(two_nodes(from.node));
                return Err(Refusal::Hello(Welcome::OtherLife { known: known.incarnation }));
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
                self.kept.peers.retain(|node, _| names(book, *node));
            }
            self.kept.peers.insert(from.node, now);
            self.keep();
        }
        Ok(())
    }

    /// Takes the identity of a peer of the same group if the rules say so.
    pub(super) fn learn(&mut self, peer: &Description) {
        let (mine, theirs) = (self.me.identity, peer.identity);
        if let Some(theirs) = theirs.filter(|_| !self.me.is_founded) {
            self.identities.insert(peer.node.node, theirs);
        }
        self.me.identity = match (self.me.is_founded, peer.is_founded) {
            (false, true) => {
                // The group exists. From now on members of another one are refused.
                self.me.is_founded = theirs.is_some();
                self.kept.peers.retain(|node, _| *node == peer.node.node);
                theirs.or(mine)
            }
            (true, false) => mine, // The peer has only a proposal.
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
pub(super) fn is_older(peer: &Description, known: &Remembered) -> bool {
    peer.run < known.run || (peer.run != known.run && peer.last < known.last)
}
