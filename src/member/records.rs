//! The format of a member's two files, and how they are read.
//!
//! A *record* is its kind, its length as a `u32`, and its content. A [`Seal`] ends the records of each step, which count all or not at all.
//! A file begins with an *image*: the records of everything that the member keeps. The file with the newer whole image counts.
//!
//! Each seal says which earlier one was durable. That tells a write that a crash has cut off from later damage.
//!
//! Zeros between records are padding, and no checksum covers them. A host that writes whole words adds them at a sync, so no record
//! spans one.

use super::RecoverError;
use super::sum::Sum;
use crate::codec::{Codec, decode_all, digest, take};

/// What a record holds. The numbers are part of the format.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Whose files these are. It begins each image.
    Head = 0x51,
    Seal = 0xa5,
    /// The writes of Raft that follow replace all earlier ones.
    LogImage = 1,
    LogWrite = 2,
    Snapshot = 3,
    /// The stage of a founder in the explicit founding.
    Founding = 4,
    /// In format 2: further bytes of the last snapshot before it.
    Slice = 5,
    /// In format 2, in a hybrid group: the log begins at this snapshot. The earlier writes have the entries after it.
    LogStart = 6,
    /// With Raft alone: the identity and the runs of the peers; the member's slot and its book; and why it must never run again.
    Gate = 8,
    Book = 9,
    Ended = 10,
    /// An entry that is committed, although the member could not compact its log up to there.
    Committed = 11,
    /// The proof that a council has ended.
    End = 16,
    Seat = 17,
    /// The member may have signed something.
    Joined = 18,
    Witness = 19,
    /// The writes, payloads and names of the council that follow replace all earlier ones.
    CouncilImage = 20,
    CouncilWrite = 21,
    Payload = 22,
    Executed = 23,
    CouncilState = 24,
    /// An end from before the last one, which the member has fetched. An image has it among the other ends.
    OlderEnd = 25,
    /// The document with the changes that the log lacks, and a later change of it.
    Document = 32,
    Change = 33,
    /// The log has all changes of this member, up to this entry.
    Merged = 34,
    Applied = 35,
    Orphans = 36,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Seal {
    /// The incarnation. No client knows it, so no command passes for a seal.
    pub(super) salt: u64,
    pub(super) number: u64,
    /// The last seal that was durable when this one was written.
    pub(super) durable: u64,
    /// Of all bytes of the file before this record.
    pub(super) checksum: u64,
}

impl Seal {
    /// The number of a seal that lets no record count. From its first byte on, the [sum](super::sum) takes words.
    ///
    /// It follows a head of format 2. A program with rules 7 takes it for the newest seal, and refuses that format. Without it, such a
    /// program would take the later records for a write that was cut off.
    pub(super) const SWITCH: u64 = u64::MAX;

    /// The content of its record. The last word shows that the others are whole.
    pub(super) fn words(self) -> [u64; 5] {
        let Self { salt, number, durable, checksum } = self;
        [
            salt,
            number,
            durable,
            checksum,
            digest([salt, number, durable, checksum].map(u64::to_le_bytes).as_flattened()),
        ]
    }

    /// The seal with which these bytes begin.
    pub(super) fn at(bytes: &[u8]) -> Option<Self> {
        let (_, content) = Records(bytes).split().filter(|it| it.0 == Kind::Seal as u8)?;
        let words @ [salt, number, durable, checksum, _] = decode_all(content).ok()?;
        Some(Self { salt, number, durable, checksum }).filter(|it| it.words() == words)
    }
}

/// Records that count, in the order of their writing.
#[derive(Clone, Copy, Default)]
pub(super) struct Records<'a>(&'a [u8]);

impl<'a> Records<'a> {
    /// Records that were made in memory.
    #[cfg(feature = "alloc")]
    pub(super) const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    fn split(&mut self) -> Option<(u8, &'a [u8])> {
        let (kind, length) = <(u8, u32)>::decode(&mut self.0).ok()?;
        Some((kind, take(&mut self.0, length as usize).ok()?))
    }

    fn skip_padding(&mut self) -> &mut Self {
        while let [0, rest @ ..] = self.0 {
            self.0 = rest;
        }
        self
    }

    /// The contents of the records of one kind.
    pub(super) fn of(mut self, kind: Kind) -> impl Iterator<Item = &'a [u8]> + Clone {
        core::iter::from_fn(move || self.skip_padding().split())
            .filter(move |it| it.0 == kind as u8)
            .map(|it| it.1)
    }

    /// The content of the next record of one kind. The later records remain.
    pub(super) fn take_next(&mut self, kind: Kind) -> Option<&'a [u8]> {
        let mut all = core::iter::from_fn(|| self.skip_padding().split());
        all.find(|it| it.0 == kind as u8).map(|it| it.1)
    }

    /// The contents of the records of one kind, up to the first record of the kind `end`.
    pub(super) fn until(mut self, end: Kind, kind: Kind) -> impl Iterator<Item = &'a [u8]> {
        core::iter::from_fn(move || self.skip_padding().split())
            .take_while(move |it| it.0 != end as u8)
            .filter(move |it| it.0 == kind as u8)
            .map(|it| it.1)
    }

    /// The last record of one kind.
    pub(super) fn last<T: Codec>(self, kind: Kind) -> Result<Option<T>, RecoverError> {
        Ok(self.of(kind).last().map(decode_all).transpose()?)
    }

    /// The records after the last one of this kind, or all.
    pub(super) fn after(mut self, kind: Kind) -> Self {
        let mut rest = self;
        while let Some((next, _)) = self.skip_padding().split() {
            if next == kind as u8 {
                rest = self;
            }
        }
        rest
    }
}

/// The part of a file that is whole.
#[derive(Clone, Copy)]
pub(super) struct Found<'a> {
    pub(super) file: usize,
    pub(super) records: Records<'a>,
    pub(super) last: Option<Seal>,
    rest: &'a [u8],
}

fn scan(file: usize, bytes: &[u8]) -> Found<'_> {
    let mut found = Found { file, records: Records::default(), last: None, rest: bytes };
    let (mut unread, mut sum) = (Records(bytes), Sum::NEW);
    loop {
        let from = unread.skip_padding().0;
        let Some((kind, _)) = unread.split() else { return found };
        if kind == Kind::Seal as u8 {
            let last @ Some(seal) = Seal::at(from).filter(|it| it.checksum == sum.value) else {
                return found;
            };
            if seal.number == Seal::SWITCH {
                sum.switch();
            } else {
                let records = Records(before(bytes, unread.0));
                found = Found { file, records, last, rest: unread.0 };
            }
        }
        sum.add(before(from, unread.0));
    }
}

fn before<'a>(whole: &'a [u8], rest: &[u8]) -> &'a [u8] {
    whole.get(..whole.len().saturating_sub(rest.len())).unwrap_or_default()
}

/// Finds the records that count.
pub(super) fn read([first, second]: [&[u8]; 2]) -> Result<Found<'_>, RecoverError> {
    let both @ [one, other] = [scan(0, first), scan(1, second)];
    let number = |it: Found<'_>| it.last.map_or(0, |it| it.number);
    let found = if number(one) > number(other) { one } else { other };
    let is_own = |seal: &Seal| found.last.is_none_or(|it| it.salt == seal.salt);
    let later =
        both.iter().flat_map(|it| (0..it.rest.len()).filter_map(|at| Seal::at(it.rest.get(at..)?)));
    let lacks_durable = later.filter(is_own).any(|it| it.durable > number(found));
    // The first image goes to the first file. Erased flash reads as 0xff.
    let is_blank = |it: &[u8]| it.iter().all(|it| [0, 0xff].contains(it));
    let may_be_new = || {
        is_blank(second) && first.first().is_none_or(|it| [0, 0xff, Kind::Head as u8].contains(it))
    };
    let is_sound = !lacks_durable
        && both.iter().flat_map(|it| &it.last).all(is_own)
        && (found.last.is_some() || may_be_new());
    if is_sound { Ok(found) } else { Err(RecoverError::Damaged) }
}
