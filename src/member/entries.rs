//! The encoding of entries, which is the same in frames and in records. A member with an allocator makes it once.
//!
//! A leader encodes new entries for its file, and copies those bytes into the frame for each follower. A follower stores the bytes that it has
//! received. Every value has exactly one encoding, so these are the bytes that it would have made itself.

use super::State;
use super::buffers::{Encoding, Target, bytes_in};
use super::encoded::Encoded;
use super::log;
use super::mode::Context;
use super::records::Kind;
use crate::bounded::List;
use crate::codec::{Codec, NoRoom};
use crate::id::{Index, Term};
use crate::limits::{IS_INLINE, MOST, by_backend};
use crate::raft::{Message, Raft, Write};
use crate::replica::{Header, Output, Replica};

/// Entries from the first to the last.
type Range = (Index, Index);

fn range_of(header: &Header) -> Option<Range> {
    match header.message {
        Message::Append { prev, count, .. } if !header.bare => {
            Some((prev.index.next(), prev.index.plus(count.into())))
        }
        _ => None,
    }
}

/// The term of a member that follows another one. It can lead only in a later term.
pub(super) fn followed_term(raft: &Raft) -> Option<Term> {
    raft.leader().filter(|it| *it != raft.config().me).map(|_| raft.term())
}

/// The bytes of the entries that one step of the replica appends.
#[derive(Default)]
pub(super) struct NewEntries<'a> {
    range: Option<Range>,
    received: Option<&'a [u8]>,
    made: List<u8, { by_backend(usize::MAX, 0) }>,
}

impl<'a> NewEntries<'a> {
    /// For a step that takes this message.
    pub(super) fn received(header: &Header, bytes: &'a [u8]) -> Self {
        let range = range_of(header);
        Self { range, received: range.map(|_| bytes), made: List::new() }
    }

    /// Forgets the received bytes unless nothing but their message can have appended the entries in their range. A hybrid member may ignore
    /// a liar's message, and append others at the same indexes in the same step. Those are an opening, whose term is certified, or its
    /// own as a leader. `followed` is what [`followed_term`] was before the step.
    pub(super) fn keep_if_taken(&mut self, raft: &Raft, followed: Option<Term>) {
        let is_of_a_leader = |(first, last): Range| {
            raft.log().run_at(first).is_some_and(|it| last <= it.last && !it.term.is_certified())
        };
        if IS_INLINE || followed != Some(raft.term()) || !self.range.is_some_and(is_of_a_leader) {
            *self = Self::default();
        }
    }

    fn bytes_of(&self, range: Option<Range>) -> Option<&[u8]> {
        let is_known = !IS_INLINE && range.is_some() && range == self.range;
        is_known.then(|| self.received.unwrap_or(&self.made))
    }

    /// Performs an output of the replica, unless it is a message to send.
    #[inline]
    pub(super) fn perform<S: State>(
        &mut self,
        replica: &Replica<Encoded<S>>,
        output: &Output,
        cx: &mut Context<'_>,
    ) {
        if let Output::Persist { receipt, write: write @ Write::Append { first, last, .. } } =
            *output
            && !IS_INLINE
            && last.above(first) < MOST.batch as u64
        {
            if self.range.is_none() {
                let all: Encoding<'_> =
                    &|sink| replica.entries(first, last).try_for_each(|it| it.encode(sink));
                self.made =
                    bytes_in(&mut cx.buffers.new_entries, usize::MAX, all).unwrap_or_default();
                self.range = Some((first, last));
            }
            if let Some(bytes) = self.bytes_of(Some((first, last))) {
                cx.journal.written.log = Some(receipt);
                cx.record_with(Kind::LogWrite, encoding!(write), bytes);
                return;
            }
        }
        match output {
            Output::Applied { .. } | Output::Submitted { .. } if !IS_INLINE => {
                cx.follow(replica, *output);
            }
            _ => log::perform(replica, *output, cx),
        }
    }

    /// Writes what travels with a header.
    #[inline]
    pub(super) fn encode_body<S: State>(
        &self,
        replica: &Replica<Encoded<S>>,
        header: &Header,
        sink: &mut Target<'_>,
    ) -> Result<(), NoRoom> {
        match self.bytes_of(range_of(header)) {
            Some(bytes) => sink.put(bytes),
            None if matches!(header.message, Message::Matched { .. }) => Ok(()),
            None => log::encode_body(replica, header, sink),
        }
    }

    /// Keeps the room for the next step.
    #[inline]
    pub(super) fn end(&mut self, cx: &mut Context<'_>) {
        if !self.made.is_empty() {
            cx.buffers.new_entries.keep(&mut self.made);
        }
    }
}
