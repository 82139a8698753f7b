//! Each change of the members ends a council, and the next *generation* of it begins from the last state. The group goes on meanwhile.
//!
//! A member keeps the signed [ends](super::ends), for nodes that were away or are new. It believes an end if more of the members that it
//! trusts have signed it than may lie. It trusts the members of its generation, and its contacts if they are newer. Without a seat it has only its [`Trust`].

use super::constitution::Constitution;
use super::ends::{End, Ends};
use super::messages::Topic;
use super::recovery::new_council;
use super::roll_call::RollCall;
use super::{Hybrid, Phase, Trust};
use crate::bounded::{List, Map, apart};
use crate::codec::{Malformed, decode_all};
use crate::event::{Event, Ignored};
use crate::group::PENDING;
use crate::group::wiring::{Governing, Wiring};
use crate::id::{Index, NodeId};
use crate::limits::MOST;
use crate::member::mode::Context;
use crate::member::records::Kind;
use crate::member::requests::NeedEnd;
use crate::member::{Config, ConfigError, Keys, PublicKey, RecoverError, State, log};
use crate::quorum;
use crate::replica::backup::RESTORED;
use crate::time::{Instant, Span};

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Generations<P> {
    pub(super) ends: Ends<P>,
    /// Whom this node takes for the members until it has a seat.
    pub(super) trust: Trust,
    /// The pending nodes whose proof this member waits for.
    pub(super) challenged: List<NodeId, PENDING>,
    pub(super) roll_call: Option<RollCall<P>>,
    /// The first generation that this member knows itself to be in.
    pub(super) seated_in: u32,
    /// The record by which it has joined in this run, or zero.
    pub(super) joined_with: u64,
    /// Whether it has got a later end that it cannot believe, and has known no leader since.
    pub(super) is_outdated: bool,
    /// Those of the nodes of other generations.
    pub(super) pauses: Pauses,
    /// Those of the members that have wished for a backup.
    #[cfg(feature = "alloc")]
    pub(super) backups: Pauses,
}

impl<P> Generations<P> {
    #[inline(always)]
    pub(super) fn new(seated_in: u32, config: &Config) -> Self {
        Self {
            ends: Ends::new(),
            trust: Trust::in_contacts(config),
            challenged: List::new(),
            roll_call: None,
            seated_in,
            joined_with: 0,
            is_outdated: false,
            pauses: Pauses::new(),
            #[cfg(feature = "alloc")]
            backups: Pauses::new(),
        }
    }
}

/// Until when each node gets no further message of one kind.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Pauses(Map<NodeId, Instant, { 2 * MOST.members }>);

impl Pauses {
    pub(super) const fn new() -> Self {
        Self(Map::new())
    }

    /// A node that finds no room has no pause.
    pub(super) fn pause(&mut self, node: NodeId, until: Instant) {
        let _ = self.0.insert(node, until);
    }

    /// Whether a node may get a message now. If so, its pause begins.
    pub(super) fn take_turn(&mut self, node: NodeId, cx: &Context<'_>) -> bool {
        self.take_turn_of(cx.own.config.timeout.divided(4), node, cx)
    }

    /// The same with a pause of this length.
    #[inline]
    pub(super) fn take_turn_of(&mut self, pause: Span, node: NodeId, cx: &Context<'_>) -> bool {
        let until = cx.now.mono.after(pause);
        self.0.retain(|_, until| cx.now.mono < *until);
        self.0.get(&node).is_none() && self.0.insert(node, until).is_ok()
    }
}

/// What an end means for a member.
enum News {
    None,
    Signed,
    /// Too few of the members that it trusts have signed.
    Unproven,
}

impl<S: State, K: Keys> Hybrid<S, K> {
    /// The generation of this member's council, once it has had a seat.
    pub(super) fn generation(&self) -> Option<u32> {
        (!matches!(self.phase, Phase::Outside(_))).then(|| self.host.ring.generation())
    }

    /// Asks a node that is ahead for the next end, or sends the next one to a node that is behind.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn compare_generations(
        &mut self,
        node: NodeId,
        theirs: Option<u32>,
        outsider: Option<NeedEnd>,
        cx: &mut Context<'_>,
    ) {
        let own = self.generation();
        let differ = theirs > own || self.generations.ends.next_for(node, theirs).is_some();
        if !(differ || outsider.is_some()) || !self.generations.pauses.take_turn(node, cx) {
            return;
        }
        if let Some(need) = outsider {
            self.answer_outsider(node, need, cx);
        }
        if theirs > own {
            return self.ask_for_end(node, cx);
        }
        let ends = &self.generations.ends;
        let Some(next) = ends.next_for(node, theirs) else { return };
        cx.send(node, encoding!(Topic::End, next.end));
        // The node may trust no signer of that one, because it lacks the ends before, or has only the present members as contacts.
        let has_gap = theirs != next.begins.checked_sub(1);
        if let Some(last) = ends.all().last().filter(|it| has_gap && it.begins > next.begins) {
            cx.send(node, encoding!(Topic::End, last.end));
        }
    }

    /// All members that this one knows may have left. So without a leader it also asks the contacts that have joined after them.
    pub(super) fn look_for_later_members(&mut self, cx: &mut Context<'_>) {
        if self.group.replica().raft().leader().is_some() {
            self.generations.is_outdated = false;
            return;
        }
        let own = cx.own;
        for contact in own.config.contacts.iter() {
            if self.is_later(contact.id) && self.generations.pauses.take_turn(contact.id, cx) {
                self.ask_for_end(contact.id, cx);
            }
        }
    }

    fn is_later(&self, node: NodeId) -> bool {
        self.host.ring.nodes.iter().all(|known| known.id < node)
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn hear_end(
        &mut self,
        from: NodeId,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        match self.take_end(from, bytes, cx)? {
            News::None if self.generation().is_none() => {
                self.generations.trust.follow(bytes, &cx.own.config, &self.host.ring.keys);
            }
            News::None | News::Signed => {}
            News::Unproven => {
                self.generations.is_outdated = true;
                cx.event(Event::Unheeded { from, why: Ignored::UnknownSigners });
            }
        }
        Ok(())
    }

    #[inline(never)]
    fn take_end(
        &mut self,
        from: NodeId,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<News, Malformed> {
        let end = decode_all::<End<K::Proof>>(bytes)?;
        let news = self.judge(from, &end, cx)?;
        if matches!(news, News::Signed) {
            self.enter(end, cx).map_err(|_| Malformed)?;
        }
        Ok(news)
    }

    #[inline(never)]
    fn judge(
        &self,
        from: NodeId,
        end: &End<K::Proof>,
        cx: &Context<'_>,
    ) -> Result<News, Malformed> {
        let ring = &self.host.ring;
        let mut next = Constitution::<K>::new(&cx.own.config);
        end.restore(&mut next)?;
        let ended = next.charter().generation().checked_sub(1).ok_or(Malformed)?;
        let (contacts, has_seat) = (&cx.own.config.contacts, self.generation().is_some());
        let is_listed = next.slot_of(cx.own.node).is_some() && cx.own.node <= next.newest();
        if self.generation().map_or(!is_listed, |own| ended < own) {
            return Ok(News::None);
        }
        // Older contacts may have left long ago, and their keys may be anybody's.
        let are_newer = has_seat && contacts.iter().any(|it| self.is_later(it.id));
        let trusted: [List<PublicKey, { MOST.members }>; 2] = [
            if has_seat {
                List::first_of(ring.bounds.members.iter().filter_map(|it| ring.key_at(it)))
            } else {
                self.generations.trust.keys()
            },
            List::first_of(contacts.iter().filter(|_| are_newer).filter_map(|it| it.key)),
        ];
        let [members, _] = &trusted;
        let keys = &ring.keys;
        let scope = ring.scope;
        // A correct member of the council has all signatures, and a newcomer may need each of them.
        let is_fellow = self.generation() == Some(ended) && ring.is_member(from);
        let is_signed = if is_fellow {
            end.signers(&next, members, keys, scope) >= quorum::byzantine(members.len())
        } else {
            trusted.iter().any(|it| end.is_signed(&next, it, keys, scope))
                && end.is_whole(&next, keys, scope)
        };
        Ok(if is_signed { News::Signed } else { News::Unproven })
    }

    /// Goes on to the next council if this one has ended, and its last checkpoint is stable. Returns whether it did.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn follow_end(&mut self, cx: &mut Context<'_>) -> bool {
        let end = self.council.last_state().and_then(|(proof, state)| {
            Some(End { proof: proof.clone(), state: List::copy_of(state)? })
        });
        end.is_some_and(|it| self.enter(it, cx).is_ok())
    }

    /// Replaces the council by the one that follows an end.
    #[inline(never)]
    fn enter(&mut self, end: End<K::Proof>, cx: &mut Context<'_>) -> Result<(), RecoverError> {
        let mut next = Constitution::<K>::new(&cx.own.config);
        end.restore(&mut next)?;
        let seed = new_council(cx.own, &next, Some(end.proof.stable.checkpoint))?;
        if self.generation().is_none() {
            let (slot, charter) = (next.slot_of(cx.own.node).ok_or(Malformed)?, next.charter());
            if next.node_at(slot).and_then(|it| it.key) != Some(self.host.ring.keys.public()) {
                self.phase = Phase::Stopped(crate::member::Stop::OtherKey);
                return Ok(());
            }
            // If the slot may have had another owner, the changes that both take without a quorum need different actors.
            // In a restored group, that owner may have been a member of the former one.
            let end = charter.opening().end.entry.index;
            let is_used = charter.seats().len() >= charter.most_seats || end.number() >= RESTORED;
            let since = if is_used { end } else { Index::ZERO };
            let raft = log::protocol(cx.own, (slot, since), charter.members())?;
            self.group.reseat(raft).map_err(ConfigError::Hybrid)?;
            (self.host.ring.me, self.generations.seated_in) = (slot, charter.generation());
            self.record_seat(cx);
        }
        cx.record(Kind::End, encoding!(end));
        self.host.last_state.forget();
        let legacy = self.council.legacy();
        apart(|| self.council = seed.assemble(cx.own));
        self.council.give_shares();
        // A correct member has made this state, and it was read above.
        cx.has_halted |= self.council.resume([(end.proof.stable.checkpoint, &*end.state)]).is_err();
        self.council.inherit(legacy);
        self.generations.ends.keep(end, &next);
        self.generations.is_outdated = false;
        self.generations.roll_call = None;
        self.host.ring.follow(&self.council);
        self.agreement.renumber(self.host.ring.me);
        apart(|| self.wiring = Wiring::new(self.host.ring.me, self.council.others()));
        self.council.write_image(None, &mut self.host.with(cx));
        self.phase = self.first_phase(cx.own.node);
        Ok(())
    }
}
