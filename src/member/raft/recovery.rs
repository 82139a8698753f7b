//! Makes a member from its records.

use super::links::Links;
use super::{Phase, Raft};
use crate::bounded::{List, Map};
use crate::id::{EntryId, Index, Slot};
use crate::member::config::slot_among;
use crate::member::encoded::Encoded;
use crate::member::mode::{Own, Run};
use crate::member::records::{Kind, Records};
use crate::member::{Config, RecoverError, State, log};
use crate::membership::gate::{
    self, Book, Compared, Description, Entry, Gate, Kept, Page, Quarantine,
};
use crate::membership::roster::MemberId;
use crate::replica::Replica;
use crate::time::Now;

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

impl<S: State> Raft<S> {
    pub(super) fn from_records(
        now: Now,
        own: &Own,
        state: Encoded<S>,
        records: Records<'_>,
    ) -> Result<Self, RecoverError> {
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
        let mut book = Book::new(
            (MemberId { node: own.node, incarnation: own.run.incarnation }, slot, since),
            page,
        );
        let replica = Self::recover_replica(now, own, &book, state, records)?;
        book.follow(&replica, true, drop, |_, _| ());
        let mut links = Links::default();
        links.follow(&book);
        Ok(Self {
            gate: Self::open_gate(
                own,
                records.last(Kind::Gate)?.unwrap_or_default(),
                &book,
                &replica,
            ),
            compared: Compared::new(replica.raft().term()),
            replica,
            book,
            phase,
            links,
            promise: 0,
            challenges: Map::new(),
            answers: Map::new(),
            changed_after: 0,
            last_change: EntryId::ZERO,
            removals: List::new(),
            repeat_at: now.mono,
            record_at: now.mono,
        })
    }

    pub(super) fn recover_replica(
        now: Now,
        own: &Own,
        book: &Book<()>,
        state: Encoded<S>,
        records: Records<'_>,
    ) -> Result<Replica<Encoded<S>>, RecoverError> {
        let config = log::config(own, (book.slot, book.since), own.config.founding_slots());
        let newest = log::snapshots(records).max_by_key(|it| it.0.boundary.index);
        let mut replica = log::recover(config, state, newest, records)?;
        replica.reuse_founders_slots();
        // The wall clock may have been set while the member was down.
        now.wall.into_iter().for_each(|it| replica.trust_wall_clock_since(now, it));
        Ok(replica)
    }

    pub(super) fn open_gate(
        own: &Own,
        kept: Kept,
        book: &Book<()>,
        replica: &Replica<Encoded<S>>,
    ) -> Gate {
        let (Run { starts, number, .. }, last) = (own.run, replica.raft().log().last());
        let me = Description {
            node: book.me,
            slot: book.slot,
            identity: Some(number),
            is_founded: last > EntryId::ZERO,
            // The fingerprint in each frame covers the founders and the limits.
            founders: List::new(),
            run: gate::Run { starts, number },
            last: gate::stored(replica.raft().term(), last),
        };
        let mut gate = Gate::open_strict(kept, book.since, me);
        gate.note_last(last);
        gate
    }
}
