//! What a node knows of its group and of the other members' runs, and what it decides from that: whether a
//! founder may found the group, which introductions to refuse, and when the words of peers end the node.
//!
//! **The identity of a group** is a random number. It tells groups apart that have the same number.
//!
//! 1. A founder whose log is empty takes the identity of the first member of an existing group that accepts
//!    it. Until then founders take the smallest of the random numbers that they hear from each other. A leader
//!    with an empty log takes a number of its own, and with its first entry a founder takes that leader's identity.
//! 2. Two members with different identities belong to one group only if each knows the incarnation of the
//!    other. Then both take the smaller identity. Otherwise they refuse each other.
//! 3. A node that has joined takes the identity of the first member that accepts it. A group that version 0.1
//!    founded has none until a newer program leads it.
//! 4. A founder whose first entries were never committed takes the identity with which the other founders went on (`overtaken.rs`).
//!
//! **Founding.** A founder whose log is empty has promised nothing yet. It first asks the other founders, and
//! takes no part in elections until all of them have accepted it, or a majority has and the others were silent
//! for `PATIENCE`. If a member of an existing group refuses it, the node ends and founds nothing.
//!
//! **Runs.** A node remembers the greatest run of each peer, and the last entry that the peer is known to
//! have stored. It refuses a peer that comes back with less. That peer ends as soon as one member with the
//! same identity has refused it: it has forgotten entries that it acknowledged, so its vote could elect a
//! leader that lacks them.
//!
//! **Ends.** Other words of peers end a node with a log only if they come from a majority of the other
//! members, or if the node's own log says that it is leaving.
//!
//! A node also waits if its data folder is a copy (`copy.rs`), or if it was restored and may have rivals (`rivals.rs`).
//!
//! The record is kept in the file `group` of the data folder. If it is lost, the node learns it again.

mod away;
mod copy;
mod first_frame;
mod inquiries;
mod link;
mod overtaken;
pub(crate) mod rivals;

pub use first_frame::{FirstAnswer, Peer, Received};
pub use link::{Ends, Gone, NoLink, linked};

use crate::logging::{Level, Line};
use crate::storage::group_file::{Kept, Remembered, decode, encode};
use crate::storage::records::Record;
use crate::wire::address_book::{Book, Entry};
use crate::wire::introduction::{Answer, Description, Refusal, Run};
use crate::wire::protocol::{Hello, Welcome};
use away::Away;
use quorate::codec::digest;
use quorate::id::{EntryId, Index, Members, NodeId, Slot};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::time::{Instant, Span};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::SocketAddr;

/// How long a founder waits for the other founders once a majority of them has accepted it.
const PATIENCE: Span = Span::secs(3);
/// After what time a founder that waits says for which others.
const WARNING: Span = Span::secs(2);
/// How long the only founder of a group waits for nodes that count it as a founder of theirs.
const ALONE: Span = Span::millis(400);
/// After how many records of the peers' entries the file is written.
const KEEP: u32 = 10;
/// The most nodes that the file remembers, apart from the members.
const MOST_PEERS: usize = 64;
/// How many lines about a peer a node remembers.
const LAST_LINES: usize = 4;
/// The most peers about which a node remembers lines.
const MOST_LOGGED: usize = 64;

/// Why a peer is refused as outdated.
const RUNS_WITH_OLDER: &str = "runs with a copy of a data folder, or with older data than before";

/// Whether a founder may found the group or take part in it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Founding {
    /// It still asks the others.
    Asks,
    /// It follows a leader. It does not campaign, and votes only for a log with this entry or a newer one.
    Follows(EntryId),
    /// It takes part.
    TakesPart,
    /// It must end, for this reason.
    Refused(String),
}

/// What a node knows of its group.
#[derive(Debug)]
pub(crate) struct GroupRecord {
    /// If not, nothing is kept, and no introduction is compared.
    is_used: bool,
    /// What is to be written, and what is to be logged, until the host takes it.
    pub(crate) to_write: Vec<Record>,
    pub(crate) to_log: Vec<Line>,
    me: Description,
    kept: Kept,
    /// Whether the node still asks whether the group exists.
    asks: Option<Asking>,
    copied: Option<copy::Copied>,
    rivals: Option<rivals::Rivals>,
    /// The highest position of the log that this node knows, the end of its own log, and whether it knows a leader.
    reached: Index,
    last: EntryId,
    has_leader: bool,
    beginning: overtaken::Beginning,
    /// Whether the [inquiries](Self::inquiries) may have changed, until the event loop takes that.
    asks_others: bool,
    /// What peers say about the end of this node, and whether they have proved to be of its group.
    ends: BTreeMap<NodeId, (Gone, bool)>,
    /// The last lines that were logged about each peer.
    logged: BTreeMap<NodeId, Vec<String>>,
    /// The address that each member gave when it last connected.
    addresses: BTreeMap<NodeId, Address>,
    /// Set once the node has ended, so that another process may use the data folder.
    is_closed: bool,
    /// The members that have answered this run's introductions, whatever they said.
    answered: Vec<NodeId>,
    /// The random number that becomes the identity of a group that has none.
    number: Option<u64>,
    /// How often the entries of peers were recorded since the file was written, and whether any has changed.
    records: u32,
    is_stale: bool,
    /// The identity that each founder gave, until this node's group exists.
    identities: BTreeMap<NodeId, u64>,
    /// What each founder last said about itself, until this node applies an entry.
    founders_said: BTreeMap<NodeId, Description>,
    /// Members that joined with entries that this node's log lacks, until the event loop takes them.
    newer: BTreeMap<Slot, Entry>,
    /// Whether this node's identity has changed since it introduced itself.
    has_changed: bool,
    /// The address at which this node told other members to reach it, until the event loop takes it.
    own_address: Option<Address>,
    /// The members to which there is no connection. The event loop may connect anew to a member that is away.
    away: BTreeMap<NodeId, Away>,
    /// The members that this node last reached at another address than the address book has.
    moved: BTreeMap<NodeId, SocketAddr>,
}

/// The answers to a founder that asks.
#[derive(Default, Debug)]
struct Asking {
    began: Option<Instant>,
    accepted: Vec<NodeId>,
    refused: Option<String>,
}

impl GroupRecord {
    /// The record of a host that does not use introductions.
    pub(crate) fn unused(me: MemberId, slot: Slot) -> Self {
        let me = Description {
            node: me,
            slot,
            identity: None,
            is_founded: true,
            founders: Vec::new(),
            run: Run::default(),
            last: EntryId::ZERO,
        };
        Self {
            is_used: false,
            to_write: Vec::new(),
            to_log: Vec::new(),
            moved: BTreeMap::new(),
            me,
            kept: Kept::default(),
            asks: None,
            copied: None,
            rivals: None,
            reached: Index::ZERO,
            last: EntryId::ZERO,
            has_leader: false,
            beginning: overtaken::Beginning::default(),
            asks_others: false,
            ends: BTreeMap::new(),
            logged: BTreeMap::new(),
            addresses: BTreeMap::new(),
            own_address: None,
            away: BTreeMap::new(),
            answered: Vec::new(),
            number: None,
            records: 0,
            is_stale: false,
            identities: BTreeMap::new(),
            founders_said: BTreeMap::new(),
            newer: BTreeMap::new(),
            has_changed: false,
            is_closed: false,
        }
    }

    /// The record of a node that starts. `me` says whether its log holds anything, and contains a random
    /// number as the identity, which counts if the node must make one.
    pub(crate) fn open(file: Option<Vec<u8>>, since: Index, mut me: Description) -> Self {
        // A founder whose group did not exist yet begins anew.
        let kept = file.and_then(decode).unwrap_or_default();
        let number = me.identity;
        me.is_founded |= since > Index::ZERO || kept.identity.is_some();
        let kept = if me.is_founded { kept } else { Kept::default() };
        if me.is_founded {
            me.identity = kept.identity;
            if !kept.founders.is_empty() {
                me.founders.clone_from(&kept.founders);
            }
        }
        let asks = (!me.is_founded).then(Asking::default);
        let mut record = Self { is_used: true, kept, asks, ..Self::unused(me.node, me.slot) };
        record.reached = since;
        (record.me, record.number) = (me, number);
        record.keep_identity();
        record
    }

    /// What this node says about itself.
    pub(crate) fn me(&self) -> &Description {
        &self.me
    }

    /// How far a node that has started may take part in its group now. Its durable log ends with `last`.
    pub(crate) fn admission(&mut self, now: Instant, book: &Book, last: EntryId) -> Founding {
        let mut verdict = self.founding(now, book);
        if verdict == Founding::TakesPart {
            verdict = self.admit_copy(now, book, last);
        }
        if verdict == Founding::TakesPart { self.await_rivals(now) } else { verdict }
    }

    /// Whether a founder may take part in its group now.
    fn founding(&mut self, now: Instant, book: &Book) -> Founding {
        let Some(asks) = &mut self.asks else { return Founding::TakesPart };
        if let Some(why) = &asks.refused {
            return Founding::Refused(why.clone());
        }
        if self.me.is_founded {
            // A member of an existing group has accepted this node.
            self.asks = None;
            return Founding::TakesPart;
        }
        let waited = now.since(*asks.began.get_or_insert(now));
        let others = book.others().count();
        let is_majority = (asks.accepted.len() + 1) * 2 > others + 1;
        let may = match others {
            0 => waited >= ALONE,
            _ => asks.accepted.len() >= others || (is_majority && waited >= PATIENCE),
        };
        if !may {
            if waited >= WARNING {
                self.log_missing(book);
            }
            return Founding::Asks;
        }
        self.asks = None;
        Founding::TakesPart
    }

    /// Logs which founders have not accepted this one yet.
    fn log_missing(&mut self, book: &Book) {
        let has_accepted = |node| self.asks.as_ref().is_some_and(|it| it.accepted.contains(&node));
        let missing: Vec<_> = book.others().filter(|(_, it)| !has_accepted(it.node)).collect();
        for (_, entry) in missing {
            let (node, address) = (entry.node, &entry.address);
            self.log(
                node,
                format!("waits for node {node} at {address}, to found the group or to learn of it"),
            );
        }
    }

    /// Records that the node's log has an entry: its group exists. `leader` names the node that has sent the entry,
    /// if it was another one.
    pub(crate) fn log_has_entries(&mut self, leader: impl FnOnce() -> Option<NodeId>) {
        if !self.me.is_founded {
            self.me.is_founded = true;
            let identity = leader().and_then(|leader| self.identities.get(&leader));
            self.me.identity = identity.copied().or(self.me.identity);
            self.identities.clear();
            // Founders without entries learn that the group exists, and remember its members.
            self.has_changed = true;
            self.keep_identity();
        }
    }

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

    /// Gives the group of a first leader an identity that no other first leader has. A founder that has lost its disk can elect two
    /// leaders of one term, and their logs must never meet.
    pub(crate) fn lead_first(&mut self) {
        self.me.identity = self.number.map(|own| digest(&own.to_le_bytes()));
        (self.has_changed, self.asks_others) = (true, true);
        self.keep_identity();
    }

    /// Whether this node is a founder that has no entry yet.
    pub(crate) fn is_blank(&self) -> bool {
        self.is_used && self.reached == Index::ZERO
    }

    /// Whether this node has an identity to keep. Members of hybrid groups have their keys.
    pub(crate) const fn is_used(&self) -> bool {
        self.is_used
    }

    /// Gives the group an identity if it has none: it was founded by a program that knew no identities. Only the
    /// leader does this.
    pub(crate) fn lead(&mut self) {
        if self.me.identity.is_none() {
            self.me.identity = self.number;
            self.has_changed = true;
            self.keep_identity();
        }
    }

    /// The members that connected although this node's log lacks the entries with which they joined.
    #[inline]
    pub(crate) fn take_newer(&mut self) -> Option<BTreeMap<Slot, Entry>> {
        (!self.newer.is_empty()).then(|| std::mem::take(&mut self.newer))
    }

    /// Whether a peer has proved that it belongs to this node's group.
    fn is_of_group(&self, peer: &Description) -> bool {
        self.me.is_founded && peer.identity.is_some() && peer.identity == self.me.identity
    }

    /// Whether the node must introduce itself again, because its identity has changed.
    pub(crate) fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }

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

    /// The address that a member gave when it last connected.
    pub(crate) fn address(&self, node: NodeId) -> Option<Address> {
        self.addresses.get(&node).copied()
    }

    /// Records the address that this node gave to a member.
    pub(crate) fn reached_others_from(&mut self, address: Address) {
        self.own_address = Some(address);
    }

    /// The address that this node last gave to a member, once.
    pub(crate) fn take_own_address(&mut self) -> Option<Address> {
        self.own_address.take()
    }

    /// Records the last entries that peers are known to have stored.
    pub(crate) fn stored(&mut self, peers: impl Iterator<Item = (MemberId, EntryId)>) {
        for (id, last) in peers {
            let known = self.kept.peers.get_mut(&id.node);
            if let Some(known) = known.filter(|known| known.incarnation == id.incarnation) {
                self.is_stale |= last > known.last;
                known.last = known.last.max(last);
            }
        }
        self.records += 1;
        if self.is_stale && self.records >= KEEP {
            self.write(Record::Progress);
        }
    }

    /// Whether a node that starts must wait for its [admission](Self::admission).
    pub(crate) fn asks(&self) -> bool {
        self.asks.is_some() || self.copied.is_some() || self.rivals.is_some()
    }

    /// Whether a peer may be of the same group.
    fn compare(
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
    fn check_run(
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
    fn learn(&mut self, peer: &Description) {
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

    fn refused(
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

    fn refuse_to_found(&mut self, why: String) {
        if let Some(asks) = &mut self.asks {
            asks.refused.get_or_insert(why);
        }
    }

    /// A refusal as one line, with what to do. It follows the name of the node that refused.
    fn explain(&self, by: Option<&Description>, refusal: &Refusal) -> String {
        let asks = self.asks.is_some();
        let number = |identity: Option<u64>| identity.map_or("unknown".to_owned(), written);
        match refusal {
            Refusal::OtherGroup => format!(
                "it belongs to another group with the same number (identity {}, here {}); if the group was recovered \
                 or restored without this node, let it join with an empty data folder; otherwise give each group a \
                 number of its own, and check the address",
                number(by.and_then(|by| by.identity)),
                number(self.me.identity)
            ),
            Refusal::OtherFounders if self.me.is_founded && by.is_some_and(|by| by.is_founded) => {
                crate::wire::state_limits::of_joined(by.map_or(&[], |by| &by.founders), &self.me.founders)
            }
            Refusal::OnlyAsked(..) => "it refuses this node".to_owned(),
            Refusal::OtherFounders => {
                format!(
                    "its configuration file names the founders {}, and the file of this node {}; make them \
                     equal",
                    by.map_or_else(String::new, |by| crate::wire::state_limits::written(&by.founders)),
                    crate::wire::state_limits::written(&self.me.founders)
                )
            }
            Refusal::Outdated => "it remembers a later run of this node, so the data folder is a copy or was \
                                  replaced by older data; stop one of the copies, and run `quorate replace` \
                                  with an empty data folder"
                .to_owned(),
            Refusal::Hello(Welcome::OtherLife { known } | Welcome::Outlived { by: known }) if asks => {
                format!(
                    "the group exists and knows another incarnation of this node ({known}), whose data is \
                     not in this data folder; run `quorate replace --config FILE --join HOST:PORT`, then start the \
                     node again"
                )
            }
            Refusal::Hello(Welcome::NotAMember | Welcome::Departed) if asks => {
                "the group exists and has no such member; to join it, remove the [[member]] tables from the \
                 configuration file of this node and start it with --join HOST:PORT"
                    .to_owned()
            }
            Refusal::Hello(Welcome::Departed) => "it says that this node has left the group".to_owned(),
            Refusal::Hello(Welcome::Outlived { by }) => {
                format!("it says that a later incarnation of this node ({by}) is a member")
            }
            Refusal::Hello(welcome) => match crate::group::raft::record::linked(welcome) {
                Err(NoLink::Misfit(why)) => why,
                _ => "it refuses this node".to_owned(),
            },
        }
    }

    /// Logs that a member was refused, once for each reason.
    pub(crate) fn log_refusal(&mut self, hello: &Hello, peer: &Description, refusal: &Refusal) {
        let Hello::Member { from, address, .. } = hello else { return };
        let what = match refusal {
            Refusal::OtherGroup => format!(
                "belongs to another group with the same number (identity {})",
                peer.identity.map_or("unknown".to_owned(), written)
            ),
            Refusal::OtherFounders => {
                "has a configuration file with other founders, `sessions` or `leases`".to_owned()
            }
            Refusal::Outdated => RUNS_WITH_OLDER.to_owned(),
            Refusal::Hello(_) | Refusal::OnlyAsked(..) => return,
        };
        let address = crate::wire::address_book::written(*address);
        self.log(from.node, format!("node {} at {address} is refused: it {what}", from.node));
    }

    /// Logs a line about a peer, unless it was one of the last few about that peer. Two nodes with one number
    /// would otherwise fill the log.
    pub(crate) fn log(&mut self, node: NodeId, line: String) {
        if self.logged.len() >= MOST_LOGGED {
            self.logged.clear();
        }
        let last = self.logged.entry(node).or_default();
        if last.contains(&line) {
            return;
        }
        last.truncate(LAST_LINES - 1);
        last.insert(0, line.clone());
        self.say(&line);
    }

    /// Logs a line that an operator should look at.
    pub(crate) fn say(&mut self, line: &str) {
        self.to_log.push(Line::new(Level::Warn, line).by(self.me.node.node));
    }

    fn keep_identity(&mut self) {
        // A founder that asks has only a proposal.
        let identity = self.me.identity.filter(|_| self.me.is_founded);
        if self.kept.identity != identity {
            self.kept.identity = identity;
            self.kept.founders.clone_from(&self.me.founders);
            self.keep();
        }
    }

    /// Writes the file for the last time.
    pub(crate) fn close(&mut self) {
        self.keep();
        self.is_closed = true;
    }

    fn keep(&mut self) {
        self.write(Record::Group);
    }

    fn write(&mut self, as_record: fn(Vec<u8>) -> Record) {
        (self.records, self.is_stale) = (0, false);
        if self.is_used && !self.is_closed {
            self.to_write.push(as_record(encode(&self.kept)));
        }
    }
}

/// Whether a run of a peer has less than this node remembers of it.
fn is_older(peer: &Description, known: &Remembered) -> bool {
    peer.run < known.run || (peer.run != known.run && peer.last < known.last)
}

/// Why a founder does not found a group.
fn two_nodes(node: NodeId) -> String {
    format!(
        "two nodes are node {node} of this group; check the addresses in the configuration files, or give \
         each group a number of its own"
    )
}

/// Whether the address book contains this incarnation of a node.
fn knows(book: &Book, id: MemberId) -> bool {
    let mut members = book.page().members.values();
    members.any(|entry| entry.node == id.node && entry.incarnation == Some(id.incarnation))
}

/// Whether the address book contains any incarnation of a node.
fn names(book: &Book, node: NodeId) -> bool {
    book.page().members.values().any(|entry| entry.node == node)
}

/// The identity of a group as it is shown.
pub(crate) fn written(identity: u64) -> String {
    format!("{identity:016x}")
}

#[cfg(test)]
mod tests;
