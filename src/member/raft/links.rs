//! Gives datagrams what the gate expects of connections: an introduction or an answer is recent, and newer than the last one.
//!
//! A member hands out [`Token`]s. A frame that returns one was written after it.

use crate::bounded::Map;
use crate::id::{EntryId, NodeId};
use crate::limits::MOST;
use crate::member::mode::{Context, Run};
use crate::membership::gate::Book;
use crate::membership::roster::MemberId;
use crate::pace::Retry;
use crate::time::Instant;

/// For how many election timeouts a token counts.
const FRESH: u64 = 4;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Token {
    run: u64,
    /// It rises within a run, from 1.
    pub(super) serial: u64,
    micros: u64,
}

crate::impl_codec!(struct Token { run, serial, micros });

impl Token {
    /// Whether this run has issued the token a short time ago.
    pub(super) fn is_fresh(self, cx: &Context<'_>) -> bool {
        let age = cx.now.mono.since(Instant::from_micros(self.micros));
        self.run == cx.own.run.number && age <= cx.own.config.timeout.times(FRESH)
    }
}

/// A run of a peer, and the identity that it gives its group.
pub(super) type Speaker = (Run, Option<u64>);

/// What this member and one other have agreed on.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Link {
    /// Whom the gate has let in last, and the last token that was issued before.
    pub(super) speaker: Option<Speaker>,
    met_after: u64,
    /// The seal that makes that durable.
    pub(super) promise: u64,
    /// Whether this member has accepted the speaker's introduction, and the speaker this member's.
    pub(super) receives: bool,
    pub(super) sends: bool,
    /// Answers to earlier introductions than this one are out of date.
    pub(super) answered: u64,
    /// Whether the last answer came from another group that has applied entries.
    pub(super) is_foreign: bool,
    /// The last entry that the speaker has called durable.
    pub(super) stored: EntryId,
    pub(super) knock_at: Instant,
    /// Set while knocks stay without an accepted introduction. Each one causes an introduction, which is long.
    pub(super) knocks: Option<Retry>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Links {
    /// The serial number of the last token.
    pub(super) issued: u64,
    pub(super) to: Map<NodeId, Link, { MOST.members }>,
}

impl Links {
    pub(super) const fn issue(&mut self, cx: &Context<'_>) -> Token {
        self.issued = self.issued.saturating_add(1);
        Token { run: cx.own.run.number, serial: self.issued, micros: cx.now.mono.as_micros() }
    }

    /// Another speaker of a node counts only with a token from after this member met the present one, so none follows its successor.
    pub(super) fn is_current(
        &self,
        node: NodeId,
        speaker: Speaker,
        token: Token,
        cx: &Context<'_>,
    ) -> bool {
        let follows = |it: &Link| it.speaker == Some(speaker) || token.serial > it.met_after;
        token.is_fresh(cx) && self.to.get(&node).is_none_or(follows)
    }

    /// The link to a speaker that the gate has let in.
    pub(super) fn meet(
        &mut self,
        node: NodeId,
        speaker: Speaker,
        promise: u64,
    ) -> Option<&mut Link> {
        let link = self.to.get_mut(&node)?;
        if link.speaker != Some(speaker) {
            *link = Link {
                speaker: Some(speaker),
                met_after: self.issued,
                promise,
                answered: link.answered,
                ..Link::default()
            };
        }
        Some(link)
    }

    /// The link to a node, if this run is its speaker.
    pub(super) fn of_run(&mut self, node: NodeId, run: Run) -> Option<&mut Link> {
        self.to.get_mut(&node).filter(|it| it.speaker.is_some_and(|it| it.0 == run))
    }

    /// Makes all members meet this one again.
    pub(super) fn close(&mut self) {
        let answered = self.issued.saturating_add(1);
        for it in self.to.values_mut() {
            *it = Link {
                receives: false,
                sends: false,
                is_foreign: false,
                answered,
                knock_at: Instant::ORIGIN,
                knocks: None,
                ..*it
            };
        }
    }

    /// Keeps one link for each other member.
    pub(super) fn follow(&mut self, book: &Book<()>) {
        self.to.retain(|node, _| book.others().any(|it| it.1.node == *node));
        book.others().for_each(|it| _ = self.to.or_insert(it.1.node, Link::default()));
    }

    /// The peers that this member has met, with their links.
    pub(super) fn met(&self) -> impl Iterator<Item = (MemberId, &Link)> {
        self.to.iter().filter_map(|(&node, it)| {
            Some((MemberId { node, incarnation: it.speaker?.0.incarnation }, it))
        })
    }
}
