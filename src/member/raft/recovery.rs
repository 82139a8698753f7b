//! Makes a member from its records.

use super::links::Links;
use super::{Phase, Raft};
use crate::bounded::{List, Map};
use crate::codec::Malformed;
use crate::id::{EntryId, Index, Slot};
use crate::member::config::slot_among;
use crate::member::encoded::Encoded;
use crate::member::frames::Fragments;
use crate::member::mode::Drive;
use crate::member::mode::{Own, Run};
use crate::member::records::{Kind, Records};
use crate::member::{Config, RecoverError, State, log};
use crate::membership::gate::{
    self, Book, Compared, Description, Entry, Gate, Kept, Page, Quarantine,
};
use crate::membership::roster::MemberId;
use crate::raft;
use crate::time::{Instant, Now};

fn page_of_founders(config: &Config) -> Page<()> {
    let mut page = Page { belong: config.founding_slots(), ..Page::default() };
    for (slot, it) in page.belong.iter().zip(config.founders.iter()) {
        page.members.or_insert(
            slot,
            Entry {
                node: it.id,
                incarnation: None,
                since: Index::ZERO,
                address: (),
                leaves: false,
            },
        );
    }
    page
}

pub(in crate::member) struct Seed {
    raft: raft::Raft,
    book: Book<()>,
    gate: Gate,
    phase: Phase,
}

impl Seed {
    pub(super) fn new(own: &Own, records: Records<'_>) -> Result<Self, RecoverError> {
        let as_founder = || {
            Some((
                slot_among(&own.config.founders, own.node)?,
                Index::ZERO,
                page_of_founders(&own.config),
            ))
        };
        let seat = records.last(Kind::Book)?.or_else(as_founder);
        let phase = match records.last(Kind::Ended)? {
            Some(end) => Phase::Ended(end),
            None if seat.is_some() => Phase::Introducing(Quarantine::Begins),
            None => Phase::Applying,
        };
        // Without a seat the replica only holds the first state, and takes no step.
        let (slot, since, page) = seat.unwrap_or((Slot::new(0), Index::ZERO, Page::default()));
        let book = Book::new(
            (MemberId { node: own.node, incarnation: own.run.incarnation }, slot, since),
            page,
        );
        // With `?` a board's stack would hold further copies of the protocol.
        match log::protocol(own, (slot, since), own.config.founding_slots()) {
            Ok(raft) => {
                Ok(Self { gate: open_gate(own, Kept::default(), &book, &raft), raft, book, phase })
            }
            Err(error) => Err(error.into()),
        }
    }
}

impl<S: State> Raft<S> {
    #[inline(always)]
    pub(super) fn around(
        own: &Own,
        Seed { raft, book, gate, phase }: Seed,
        state: Encoded<S>,
    ) -> Self {
        Self {
            gate,
            agreement: own.config.agreement::<S, _>(book.slot, Self::MEMBER_IN_SNAPSHOT),
            compared: Compared::new(raft.term()),
            replica: log::replica(raft, state),
            book,
            phase,
            links: Links::default(),
            fragments: Fragments::new(),
            promise: 0,
            challenges: Map::new(),
            answers: Map::new(),
            changed_after: 0,
            last_change: EntryId::ZERO,
            lists_founders: false,
            committed: EntryId::ZERO,
            removals: List::new(),
            successions: List::new(),
            repeat_at: Instant::ORIGIN,
            record_at: Instant::ORIGIN,
        }
    }

    #[inline(never)]
    pub(super) fn read(
        &mut self,
        now: Now,
        own: &Own,
        records: Records<'_>,
    ) -> Result<(), RecoverError> {
        self.recover_replica(records)?;
        self.book.follow(&self.replica, true, drop, |_, _| ());
        self.links.follow(&self.book);
        let (kept, raft) = (records.last(Kind::Gate)?.unwrap_or_default(), self.replica.raft());
        self.gate = open_gate(own, kept, &self.book, raft);
        self.compared = Compared::new(raft.term());
        (self.repeat_at, self.record_at) = (now.mono, now.mono);
        if let Some(entry) = records.last(Kind::Committed)? {
            self.committed = entry;
            self.replica.recall_commit(entry);
        }
        Ok(())
    }

    pub(super) fn recover_replica(&mut self, records: Records<'_>) -> Result<(), Malformed> {
        let replica = &mut self.replica;
        let newest = log::snapshots(records).max_by_key(|it| it.snapshot.boundary.index);
        log::recover(replica, newest, records)?;
        replica.reuse_founders_slots();
        Ok(())
    }
}

pub(super) fn open_gate(own: &Own, kept: Kept, book: &Book<()>, raft: &raft::Raft) -> Gate {
    let (Run { starts, number, .. }, last) = (own.run, raft.log().last());
    let me = Description {
        node: book.me,
        slot: book.slot,
        identity: Some(number),
        is_founded: last > EntryId::ZERO,
        // The fingerprint in each frame covers the founders and the limits.
        founders: List::new(),
        run: gate::Run { starts, number },
        last: gate::stored(raft.term(), last),
    };
    let mut gate = Gate::open_strict(kept, book.since, me);
    gate.note_last(last);
    gate
}
