//! The records and the messages of a replica.

use super::buffers::Target;
use super::encoded::{Command, Encoded};
use super::mode::{Context, Own};
use super::records::{Kind, Records};
use super::{ConfigError, State};
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc;
use crate::id::{Index, Members, Slot};
use crate::limits::{IS_INLINE, MOST};
use crate::membership::roster;
use crate::raft::{self, Message, Snapshot, Write};
use crate::replica::{self, Header, Output, Replica};
use crate::state_machine::StateMachine;

pub(super) type Entry = replica::Entry<Command>;
pub(super) type Entries = List<Entry, { MOST.batch }>;
pub(super) type Stored<'a> = (Snapshot, &'a [u8]);

/// The protocol of the replica in a slot, which the entry `since` has assigned.
pub(super) fn protocol(
    own: &Own,
    (me, since): (Slot, Index),
    voters: Members,
) -> Result<raft::Raft, ConfigError> {
    let (election_timeout, limits) = (own.config.timeout, own.config.limits());
    let lan = raft::Config::lan(me, voters, own.run.starts);
    let raft = raft::Config {
        since,
        seed: own.run.number ^ lan.seed,
        election_timeout,
        heartbeat: election_timeout.divided(5),
        clock_drift: own.config.clock_drift,
        limits,
        ..lan
    };
    raft::Raft::new(raft).map_err(ConfigError::Raft)
}

#[inline(always)]
pub(super) fn replica<S: State>(raft: raft::Raft, state: Encoded<S>) -> Replica<Encoded<S>> {
    Replica::with(raft, hlc::Config::default(), roster::Config::default(), state)
}

/// A snapshot in the records.
#[derive(Clone, Copy)]
pub(super) struct Recorded<'a> {
    pub(super) snapshot: Snapshot,
    /// The bytes in its first record. On a board these are all.
    first: &'a [u8],
    later: Records<'a>,
}

impl<'a> Recorded<'a> {
    fn slices(self) -> impl Iterator<Item = &'a [u8]> {
        self.later.until(Kind::Snapshot, Kind::Slice)
    }

    fn is_whole(self) -> bool {
        let length =
            || self.slices().map(<[u8]>::len).fold(self.first.len(), usize::saturating_add);
        IS_INLINE || length() >= self.snapshot.size as usize
    }

    fn write(self, sink: &mut dyn Sink) -> Result<(), NoRoom> {
        sink.put(self.first)?;
        if IS_INLINE { Ok(()) } else { self.slices().try_for_each(|it| sink.put(it)) }
    }

    #[cfg(feature = "alloc")]
    pub(super) fn bytes(self) -> alloc::vec::Vec<u8> {
        let mut bytes = alloc::vec::Vec::new();
        // This sink takes any number of bytes.
        let _ = self.write(&mut bytes);
        bytes
    }

    #[cfg(not(feature = "alloc"))]
    pub(super) const fn bytes(self) -> &'a [u8] {
        self.first
    }
}

/// The whole snapshots in the records, in the order of their writing.
pub(super) fn snapshots(mut records: Records<'_>) -> impl Iterator<Item = Recorded<'_>> {
    let next = move || {
        let mut first = records.take_next(Kind::Snapshot)?;
        let snapshot = Snapshot::decode(&mut first).ok();
        Some(snapshot.map(|snapshot| Recorded { snapshot, first, later: records }))
    };
    core::iter::from_fn(next).flatten().filter(|it| it.is_whole())
}

/// The snapshot at which the log begins.
pub(super) fn base(records: Records<'_>) -> Option<Recorded<'_>> {
    let log = records.after(Kind::LogImage);
    let of_image = || match Write::decode(&mut log.of(Kind::LogWrite).next()?) {
        Ok(Write::Rebase { base, .. }) => Some(base.snapshot),
        _ => None,
    };
    let later = if IS_INLINE { None } else { log.last(Kind::LogStart).ok()? };
    let start = later.or_else(of_image)?;
    snapshots(records).find(|it| it.snapshot == start)
}

#[cfg_attr(not(feature = "alloc"), inline(never))]
pub(super) fn recover<S: State>(
    replica: &mut Replica<Encoded<S>>,
    snapshot: Option<Recorded<'_>>,
    records: Records<'_>,
) -> Result<(), Malformed> {
    replica.first_state().set_rules_number(super::config::FIRST_RULES);
    if let Some(it) = snapshot {
        replica.resume_from(it.snapshot, |sink| it.write(sink)).map_err(|_| Malformed)?;
    }
    for mut bytes in records.after(Kind::LogImage).of(Kind::LogWrite) {
        replica
            .replay(&Write::decode(&mut bytes)?, &decode_entries(bytes)?)
            .map_err(|_| Malformed)?;
    }
    replica.keep_reserve();
    Ok(())
}

/// Writes the snapshots and the log.
pub(super) fn image<S: State>(replica: &Replica<Encoded<S>>, cx: &mut Context<'_>) {
    let snapshots = replica.stored_bytes().into_iter().chain(replica.pending_bytes());
    #[cfg(feature = "alloc")]
    let snapshots = {
        let appended = cx.journal.append_again();
        snapshots.filter(move |it| Some(it.0) != appended)
    };
    #[cfg(feature = "alloc")]
    if let Some(boundary) = cx.journal.drafted().map(|it| it.boundary.index) {
        snapshots.filter(|it| it.0.boundary.index > boundary).for_each(|it| store(it, cx));
        let writes = replica.image().filter_map(|it| from(boundary, it));
        return writes.for_each(|it| persist(replica, it, cx));
    }
    snapshots.for_each(|it| store(it, cx));
    replica.image().for_each(|it| persist(replica, it, cx));
}

/// The part of a write from the last entry of a snapshot on. That entry stays, because a restart drops the later ones if it contradicts the snapshot.
#[cfg(feature = "alloc")]
fn from(boundary: Index, write: Write) -> Option<Write> {
    match write {
        _ if write.entries().is_some_and(|(_, last)| last < boundary) => None,
        Write::Append { term, first, last } => {
            Some(Write::Append { term, first: first.max(boundary), last })
        }
        other => Some(other),
    }
}

/// Performs an output of the replica, unless it is a message to send.
pub(super) fn perform<S: State>(
    replica: &Replica<Encoded<S>>,
    output: Output,
    cx: &mut Context<'_>,
) {
    match output {
        // The checkpoint of a hybrid group is certified an epoch later. The file has the entries of that epoch already.
        #[cfg(feature = "alloc")]
        Output::Persist { receipt, write: Write::Rebase { term, vote, base } }
            if replica.raft().has_liars()
                && cx.journal.has_newest_format()
                && receipt.last() > base.snapshot.boundary.index =>
        {
            cx.journal.written.log = Some(receipt);
            cx.record(Kind::LogStart, encoding!(base.snapshot));
            persist(replica, Write::Ballot { term, vote }, cx);
        }
        Output::Persist { receipt, write: Write::Rebase { .. } } => {
            cx.journal.written.log = Some(receipt);
            // An image of a hybrid member would still have the former state.
            #[cfg(feature = "alloc")]
            if !replica.raft().has_liars() {
                cx.journal.note_compaction();
            }
            cx.record(Kind::LogImage, encoding!(()));
            replica.image().for_each(|it| persist(replica, it, cx));
        }
        Output::Persist { receipt, write } => {
            cx.journal.written.log = Some(receipt);
            persist(replica, write, cx);
        }
        #[cfg(feature = "alloc")]
        Output::Store { snapshot } if !replica.is_small(snapshot.size.into()) => {
            cx.store_in_slices(replica, snapshot);
        }
        Output::Store { snapshot } => {
            cx.journal.written.snapshot = Some(snapshot);
            store((snapshot, replica.bytes_of(&snapshot)), cx);
        }
        other => cx.follow(replica, other),
    }
}

pub(super) fn store((snapshot, bytes): Stored<'_>, cx: &mut Context<'_>) {
    cx.record_with(Kind::Snapshot, encoding!(snapshot), bytes);
}

/// A record has at most one batch of entries.
fn persist<S: State>(replica: &Replica<Encoded<S>>, mut write: Write, cx: &mut Context<'_>) {
    let mut record = |it: Write| {
        let entries =
            || it.entries().into_iter().flat_map(|(first, last)| replica.entries(first, last));
        cx.record(
            Kind::LogWrite,
            encoding!(it; |sink| entries().try_for_each(|it| it.encode(sink))),
        );
    };
    while let Write::Append { term, first, last } = write
        && last.above(first) >= MOST.batch as u64
    {
        let next = first.plus(MOST.batch as u64);
        record(Write::Append { term, first, last: next.previous() });
        write = Write::Append { term, first: next, last };
    }
    record(write);
}

pub(super) fn decode_entries(bytes: &[u8]) -> Result<Entries, Malformed> {
    let mut entries = Entries::new();
    read_entries(bytes, &mut entries)?;
    Ok(entries)
}

fn read_entries(mut bytes: &[u8], entries: &mut Entries) -> Result<(), Malformed> {
    while !bytes.is_empty() {
        entries.push(Entry::decode(&mut bytes)?).map_err(|_| Malformed)?;
    }
    Ok(())
}

/// Writes what travels with a header.
pub(super) fn encode_body<S: State>(
    replica: &Replica<Encoded<S>>,
    header: &Header,
    sink: &mut Target<'_>,
) -> Result<(), NoRoom> {
    replica.entries_of(header).try_for_each(|it| it.encode(sink))?;
    sink.put(replica.chunk_of(header))
}

/// Reads the entries in that, and returns its chunk.
#[cfg_attr(feature = "alloc", inline)]
pub(super) fn decode_body<'a>(
    header: &Header,
    bytes: &'a [u8],
    entries: &mut Entries,
) -> Result<&'a [u8], Malformed> {
    match header.message {
        _ if bytes.is_empty() => Ok(bytes),
        Message::Chunk { .. } => Ok(bytes),
        _ => read_entries(bytes, entries).map(|()| &[][..]),
    }
}
