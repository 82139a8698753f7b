//! The chain of signed ends, by which members and clients follow any number of changes of the members.
//!
//! Each change ends a council. Its members sign its last state, and that state lists the next members with their keys. So a client or
//! node that trusts the members of one generation can learn those of the next, if `f + 1` of them have signed.
//!
//! A new member lacks the ends from before its arrival. It fetches them, because the members that have them may be replaced next. It never
//! knew their signers, so it keeps an end only when `f + 1` present members have sent the same state.

use super::Hybrid;
use super::constitution::Constitution;
use super::generations::Pauses;
use super::keyring::{name_of_statement, state_digest};
use super::messages::Topic;
use crate::bounded::{List, Map};
use crate::certificates::SignedStable;
use crate::codec::{Codec, Count, Malformed};
use crate::council::Council;
use crate::council::member::StateBytes;
use crate::group::wiring::Governing;
use crate::id::{Digest, NodeId, Slot};
use crate::limits::{MOST, by_backend};
use crate::member::buffers::Encoding;
use crate::member::frames::Window;
use crate::member::mode::Context;
use crate::member::records::Kind;
use crate::member::requests::{Caller, EndPart, NeedEnd, Reply};
use crate::member::{Keys, PublicKey, State};
use crate::pbft::{Scope, Statement};
use crate::quorum;
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::Instant;

/// How many ends a member keeps. A node or client that has missed more needs the present members as its contacts.
const ENDS: usize = by_backend(256, 2);

/// A member asks for missing ends at least once in so many election timeouts.
const LONGEST_PAUSE: u64 = 1_024;

/// After a pause of so many, it takes them for lost.
const PATIENCE: u64 = 8;

/// The bytes of an answer to a client that are not of the end.
const AROUND_A_PART: usize = 32;

/// The last state of a council, with the signatures of its checkpoint.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct End<P> {
    pub(super) proof: SignedStable<P>,
    pub(super) state: StateBytes,
}

crate::impl_codec!(struct End<P> { proof, state });

impl<P> End<P> {
    pub(super) fn restore<K: Keys>(&self, into: &mut Constitution<K>) -> Result<(), Malformed> {
        into.restore(Council::<Constitution<K>>::state_in(&self.state)?)
    }

    /// Whether it has enough signatures to be passed on. A liar could send a true end with so few that only some nodes believe it. The
    /// state lacks the key of a member whose slot has a new owner, so one signature of a quorum may be beyond checking.
    pub(super) fn is_whole<K: Keys<Proof = P>>(
        &self,
        next: &Constitution<K>,
        keys: &K,
        scope: Scope,
    ) -> bool {
        let former = next.charter().former();
        let listed: List<_, { MOST.members }> =
            List::first_of(former.iter().filter_map(|it| next.node_at(it)?.key));
        let least = quorum::byzantine(former.len().saturating_add(1)).saturating_sub(1);
        self.signers(next, &listed, keys, scope) >= least
    }

    /// Whether more of the `trusted` keys have signed it than may lie.
    pub(super) fn is_signed<K: Keys<Proof = P>>(
        &self,
        next: &Constitution<K>,
        trusted: &[PublicKey],
        keys: &K,
        scope: Scope,
    ) -> bool {
        self.signers(next, trusted, keys, scope) > quorum::liars(trusted.len())
    }

    /// How many of these keys have signed it. `next` is its state.
    pub(super) fn signers<K: Keys<Proof = P>>(
        &self,
        next: &Constitution<K>,
        trusted: &[PublicKey],
        keys: &K,
        scope: Scope,
    ) -> usize {
        let SignedStable { stable, certificate } = &self.proof;
        let is_of_state = stable.checkpoint.state == state_digest::<K>(&self.state);
        let ended = next.charter().generation().checked_sub(1);
        let Some(epoch) = ended.filter(|_| is_of_state) else { return 0 };
        let said = Statement::Checkpoint(stable.checkpoint);
        let has_signed = |key: &&PublicKey| {
            let mut all = stable.signers.iter().zip(certificate.signatures.iter());
            all.any(|(slot, proof)| {
                let has_new_owner = !next.charter().former().contains(slot);
                let is_listed = next.node_at(slot).and_then(|it| it.key) == Some(**key);
                let name = || name_of_statement::<K>(&Scope { epoch, ..scope }, &said, slot);
                (is_listed || has_new_owner) && keys.verify(key, name().bytes(), proof)
            })
        };
        trusted.iter().filter(has_signed).count()
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Kept<P> {
    /// The generation that it begins.
    pub(super) begins: u32,
    /// The highest id among the members before and after it.
    newest: NodeId,
    pub(super) end: End<P>,
}

/// The ends that a member keeps.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Ends<P> {
    /// The oldest comes first. There may be gaps.
    kept: List<Kept<P>, ENDS>,
    /// The state that each member has sent for a missing end.
    offers: Map<(u32, Slot), Digest, { ENDS * MOST.members }>,
    /// When the member next asks for missing ends, and how many election timeouts it waits after that.
    asks_at: Instant,
    pause: u64,
    /// The members that have just got older ends.
    served: Pauses,
}

impl<P> Ends<P> {
    #[inline(always)]
    pub(super) const fn new() -> Self {
        Self {
            kept: List::new(),
            offers: Map::new(),
            asks_at: Instant::ORIGIN,
            pause: 1,
            served: Pauses::new(),
        }
    }

    pub(super) fn all(&self) -> &[Kept<P>] {
        &self.kept
    }

    /// The first end after a generation, of those since this node or a later one has been a member.
    pub(super) fn next_for(&self, node: NodeId, after: Option<u32>) -> Option<&Kept<P>> {
        self.kept.iter().skip_while(|it| it.newest < node).find(|it| Some(it.begins) > after)
    }

    pub(super) fn keep<K: Keys>(&mut self, end: End<P>, next: &Constitution<K>) {
        let begins = next.charter().generation();
        if begins < self.oldest_wanted() {
            return;
        }
        self.kept.drop_front(usize::from(self.kept.is_full()));
        let place = self.kept.partition_point(|it| it.begins < begins);
        let _ = self.kept.insert(place, Kept { begins, newest: next.newest(), end });
        let oldest = self.oldest_wanted();
        self.offers.retain(|&(offered, _), _| offered != begins && offered >= oldest);
        self.asks_at = Instant::ORIGIN;
        self.pause = 1;
    }

    /// Whether the member lacks ends that it can still hope for. It names no newcomer then, because those that have the ends may leave next.
    pub(super) fn is_fetching(&self) -> bool {
        self.pause <= PATIENCE && self.missing().next().is_some()
    }

    fn oldest_wanted(&self) -> u32 {
        let last = self.kept.last().map_or(0, |it| it.begins);
        last.saturating_add(1).saturating_sub(ENDS.try_into().unwrap_or(u32::MAX)).max(1)
    }

    /// The ends that this member should keep and lacks, the newest first.
    fn missing(&self) -> impl Iterator<Item = u32> {
        let last = self.kept.last().map_or(0, |it| it.begins);
        let lacks = |begins: &u32| self.kept.binary_search_by_key(begins, |it| it.begins).is_err();
        (self.oldest_wanted()..last).rev().filter(lacks)
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    /// Asks the other members for the ends that this one lacks. Heartbeats cause enough steps, so this needs no deadline.
    #[inline(never)]
    pub(super) fn fetch_missing_ends(&mut self, cx: &mut Context<'_>) {
        // A program with rules 7 would report the question as malformed.
        let may_ask = self.constitution().rules_number() >= Some(RulesNumber::EIGHTH);
        let ends = &mut self.generations.ends;
        if !may_ask || cx.now.mono < ends.asks_at {
            return;
        }
        ends.asks_at = cx.now.mono.after(cx.own.config.timeout.times(ends.pause));
        ends.pause = ends.pause.saturating_mul(2).min(LONGEST_PAUSE);
        let newest = ends.missing().next();
        if let Some(newest) = newest {
            self.constitution().tell(self.council.others(), Topic::NeedOlderEnds(newest), cx);
        }
    }

    /// Sends the end that begins this generation and those before it, as many as a part of a state has bytes.
    #[inline(never)]
    pub(super) fn send_older_ends(&mut self, to: NodeId, newest: u32, cx: &mut Context<'_>) {
        if !self.generations.ends.served.take_turn(to, cx) {
            return;
        }
        let older = self.generations.ends.all().iter().rev().filter(|it| it.begins <= newest);
        let totals = older.clone().scan(0_usize, |sum, it| {
            *sum = sum.saturating_add(Count::of(&it.end));
            Some(*sum)
        });
        let most = super::recovery::sizes(&cx.own.config).part;
        let sent = older.take(totals.take_while(|it| *it <= most).count().max(1));
        let ends: Encoding<'_> = &|sink| sent.clone().try_for_each(|it| it.end.encode(sink));
        cx.send(to, encoding!(Topic::OlderEnds; |sink| ends(sink)));
    }

    /// Counts a member's word for the first end in these bytes, if that is missing.
    #[inline(never)]
    pub(super) fn hear_older_end(
        &mut self,
        from: Slot,
        bytes: &mut &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let end = End::<K::Proof>::decode(bytes)?;
        let mut next = Constitution::<K>::new(&cx.own.config);
        end.restore(&mut next)?;
        let begins = next.charter().generation();
        let ends = &mut self.generations.ends;
        if ends.missing().all(|it| it != begins) {
            return Ok(());
        }
        let ring = &self.host.ring;
        if !end.is_whole(&next, &ring.keys, ring.scope) {
            return Err(Malformed);
        }
        let state = end.proof.stable.checkpoint.state;
        let _ = ends.offers.insert((begins, from), state);
        let members = ring.bounds.members;
        let alike = members.iter().filter(|it| ends.offers.get(&(begins, *it)) == Some(&state));
        if alike.count() > quorum::liars(members.len()) {
            cx.record(Kind::OlderEnd, encoding!(end));
            ends.keep(end, &next);
            // The members leave a pause between two answers.
            ends.asks_at = cx.now.mono.after(cx.own.config.timeout.divided(3));
        }
        Ok(())
    }

    /// Gives a client a part of the next end, if there is one.
    #[inline(never)]
    pub(super) fn send_part_of_end(&self, to: Caller, need: NeedEnd, cx: &mut Context<'_>) {
        let Some(it) = self.generations.ends.next_for(need.newest, Some(need.after)) else {
            return;
        };
        let Ok(length) = Count::of(&it.end).try_into() else { return };
        let part = EndPart { begins: it.begins, offset: need.offset, length };
        let most = cx.own.config.frame.saturating_sub(AROUND_A_PART);
        let window = Window { skipped: need.offset as usize, most };
        cx.answer(to, encoding!(Reply::End, part; |sink| window.write(encoding!(it.end), sink)));
    }
}
