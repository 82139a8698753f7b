//! Writes the [records](super::records) of a member, and knows which of them are durable.
//!
//! 1. A start begins with a sync, because the records that it has read may be only in the page cache.
//! 2. The member takes part once an image of this start is durable. So it never appends to a write that was cut off.
//! 3. A file is erased only while the image in the other one is durable.

#[cfg(feature = "alloc")]
mod draft;

use super::buffers::Encoding;
#[cfg(not(feature = "alloc"))]
use super::buffers::length_of;
#[cfg(feature = "alloc")]
use super::buffers::{Buffer, USUAL};
use super::mode::{Context, FIRST_FORMAT, FORMAT, Own};
use super::records::{Found, Kind, Seal};
use super::sum::Sum;
use super::{Bytes, Output, Receipt};
use crate::codec::{NoRoom, Sink};
use crate::limits::{FRAME, by_backend};
use crate::rules::RulesNumber;
use crate::time::{Instant, Span};
use crate::{pbft, raft};
use core::mem::take;

/// A file grows to three times its image and so many bytes more, before the member writes the next image. With an allocator it
/// also grows to three times the snapshots and half of the log that this image would have.
const SLACK: usize = by_backend(1 << 20, 16 << 10);

/// What the machines hear when a sync has ended. Each confirms its earlier ones too.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Written {
    pub(super) log: Option<raft::Receipt>,
    pub(super) snapshot: Option<raft::Snapshot>,
    /// These two have the generation of their council.
    pub(super) council: Option<(u32, pbft::Receipt)>,
    pub(super) checkpoint: Option<(u32, pbft::Checkpoint)>,
    pub(super) change: Option<u64>,
}

/// The sync that is under way.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Sync {
    /// The last seal that it covers.
    number: u64,
    written: Written,
    began: Instant,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Journal {
    file: usize,
    format: u8,
    /// The bytes that the host has not got yet.
    buffer: Bytes,
    /// The sum of the file and of so many of those bytes.
    sum: Sum,
    summed: usize,
    /// The length of the file with all of them.
    length: usize,
    /// The length at the last seal, and that at which the next image is due.
    sealed_length: usize,
    longest: usize,
    slack: usize,
    /// The next image also waits until the file has this length, and while there is a draft.
    #[cfg(feature = "alloc")]
    shortest: usize,
    #[cfg(feature = "alloc")]
    draft: Option<draft::Draft>,
    #[cfg(feature = "alloc")]
    appended: Option<draft::Slices>,
    /// The numbers of the last seal, and of the last that is known to be durable.
    sealed: u64,
    durable: Option<u64>,
    /// The seal of an image that is not durable yet.
    image: Option<u64>,
    /// Whether an image of this start is durable.
    is_open: bool,
    /// Whether the last seal of this start is written, and not durable yet.
    is_closing: bool,
    syncing: Option<Sync>,
    #[cfg(feature = "alloc")]
    sync_time: Span,
    /// For the next sync.
    pub(super) written: Written,
}

impl Journal {
    pub(super) fn new(own: &Own, found: &Found<'_>) -> Self {
        Self {
            file: found.file,
            format: FIRST_FORMAT,
            buffer: Bytes::new(),
            sum: Sum::NEW,
            summed: 0,
            length: 0,
            sealed_length: 0,
            longest: 0,
            slack: own.config.limits().entries.saturating_mul(256).min(SLACK),
            #[cfg(feature = "alloc")]
            shortest: 0,
            #[cfg(feature = "alloc")]
            draft: None,
            #[cfg(feature = "alloc")]
            appended: None,
            sealed: found.last.map_or(0, |it| it.number),
            durable: None,
            image: None,
            is_open: false,
            is_closing: false,
            syncing: None,
            #[cfg(feature = "alloc")]
            sync_time: Span::ZERO,
            written: Written::default(),
        }
    }

    pub(super) const fn is_open(&self) -> bool {
        self.is_open
    }

    #[cfg(feature = "alloc")]
    pub(super) const fn has_newest_format(&self) -> bool {
        self.format == FORMAT
    }

    pub(super) const fn is_closing(&self) -> bool {
        self.is_closing
    }

    pub(super) const fn is_syncing(&self) -> bool {
        self.syncing.is_some()
    }

    /// When the sync that is under way began.
    pub(super) fn syncs_since(&self) -> Option<Instant> {
        self.syncing.as_ref().map(|it| it.began)
    }

    /// How long the last sync took. A board does not measure that.
    #[cfg_attr(
        not(feature = "alloc"),
        expect(clippy::unused_self, reason = "it has no use for it")
    )]
    pub(super) const fn sync_time(&self) -> Span {
        #[cfg(feature = "alloc")]
        return self.sync_time;
        #[cfg(not(feature = "alloc"))]
        Span::ZERO
    }

    /// Whether the next image is due.
    const fn is_long(&self) -> bool {
        #[cfg(feature = "alloc")]
        if self.length < self.shortest || self.draft.is_some() {
            return false;
        }
        self.length >= self.longest
    }

    /// The checksum of the file, with the bytes that the host has not got yet.
    #[inline]
    fn checksum(&mut self) -> u64 {
        self.sum.add(self.buffer.get(self.summed..).unwrap_or_default());
        self.summed = self.buffer.len();
        self.sum.value
    }

    /// Whether the present step has written a record.
    pub(super) const fn has_records(&self) -> bool {
        self.length > self.sealed_length
    }

    /// Whether the record is durable for which [`Context::record`] has returned this number.
    pub(super) fn is_durable(&self, number: u64) -> bool {
        self.durable >= Some(number)
    }
}

/// The limits keep every record below 4 GiB.
fn head_of(kind: Kind, length: usize) -> [u8; 5] {
    let [first, second, third, fourth] = u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes();
    [kind as u8, first, second, third, fourth]
}

/// Appends to the present file.
impl Sink for Context<'_> {
    #[cfg_attr(feature = "alloc", inline(always))]
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.journal.length = self.journal.length.saturating_add(bytes.len());
        self.journal.buffer.extend(bytes).or_else(|_| self.put_in_parts(bytes))
    }
}

impl Context<'_> {
    #[inline(never)]
    fn put_in_parts(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        for part in bytes.chunks(FRAME) {
            if self.journal.buffer.extend(part).is_err() {
                self.flush();
                self.journal.buffer.put(part)?;
            }
        }
        Ok(())
    }

    /// Writes a record, and returns the number of the seal that will cover it.
    pub(super) fn record(&mut self, kind: Kind, content: Encoding<'_>) -> u64 {
        self.record_with(kind, content, &[])
    }

    /// The same for a record that ends with long bytes, which are not copied first.
    #[cfg(feature = "alloc")]
    pub(super) fn record_with(&mut self, kind: Kind, content: Encoding<'_>, rest: &[u8]) -> u64 {
        let start = self.journal.buffer.len();
        let mut buffer = Buffer(take(&mut self.journal.buffer).into_vec());
        buffer.0.reserve(USUAL);
        // These sinks take any number of bytes.
        let _ = buffer.put(&head_of(kind, 0)).and(content(&mut buffer));
        let Buffer(mut bytes) = buffer;
        let record = bytes.get_mut(start..).unwrap_or_default();
        self.journal.length = self.journal.length.saturating_add(record.len());
        if let Some((head, content)) = record.split_first_chunk_mut() {
            *head = head_of(kind, content.len().saturating_add(rest.len()));
        }
        let too_long = (bytes.len() > FRAME).then(|| bytes.split_off(start));
        self.journal.buffer = Bytes::from_vec(bytes).unwrap_or_default();
        if let Some(record) = too_long {
            let _ = self.put_in_parts(&record);
        }
        let _ = self.put(rest);
        self.journal.sealed.saturating_add(1)
    }

    #[cfg(not(feature = "alloc"))]
    pub(super) fn record_with(&mut self, kind: Kind, content: Encoding<'_>, rest: &[u8]) -> u64 {
        let head = head_of(kind, length_of(content).saturating_add(rest.len()));
        let _ = self.put(&head).and(content(self)).and(self.put(rest));
        self.journal.sealed.saturating_add(1)
    }

    fn flush(&mut self) {
        self.journal.checksum();
        self.journal.summed = 0;
        let file = self.journal.file;
        let bytes = take(&mut self.journal.buffer);
        self.journal.buffer = self.lend(Output::Append { file, bytes }).take();
    }

    fn seal(&mut self) {
        let Journal { sealed, durable, .. } = *self.journal;
        let seal = Seal {
            salt: self.own.run.incarnation.number(),
            number: sealed.saturating_add(1),
            durable: durable.unwrap_or(0),
            checksum: self.journal.checksum(),
        };
        self.record_seal(seal);
        self.journal.sealed = seal.number;
        self.journal.sealed_length = self.journal.length;
        self.flush();
    }

    fn take_sync(&mut self, receipt: Receipt) -> Option<Sync> {
        let is_meant =
            |it: &mut Sync| (self.own.run.number, it.number) == (receipt.run, receipt.number);
        let sync = self.journal.syncing.take_if(is_meant)?;
        self.journal.durable = Some(sync.number);
        #[cfg(feature = "alloc")]
        {
            self.journal.sync_time = self.now.mono.since(sync.began);
        }
        Some(sync)
    }

    /// Takes the end of a sync, and returns what it has made durable.
    #[cfg_attr(feature = "alloc", inline)]
    pub(super) fn confirm(&mut self, receipt: Receipt) -> Option<Written> {
        let Sync { number, written, .. } = self.take_sync(receipt)?;
        if self.journal.image.take_if(|it| *it <= number).is_some() {
            self.journal.is_open = true;
            // From now on, the loss of the new file must not look like a return to the old one.
            self.seal();
            self.output(Output::Erase { file: self.journal.file ^ 1 });
        }
        Some(written)
    }

    /// Ends a step: seals its records, lets `image` write everything anew if that is due, and begins a sync.
    pub(super) fn finish(&mut self, image: impl FnOnce(&mut Self)) {
        if self.journal.has_records() {
            self.seal();
        }
        let it = &mut *self.journal;
        if it.durable.is_some() && it.image.is_none() && it.is_long() {
            (it.file, it.length, it.sum) = (it.file ^ 1, 0, Sum::NEW);
            if !it.is_open {
                self.output(Output::Erase { file: self.journal.file });
            }
            self.journal.image = Some(self.record_head());
            image(self);
            self.seal();
            self.journal.longest =
                self.journal.length.saturating_mul(3).saturating_add(self.journal.slack);
        }
        self.begin_sync();
    }

    /// Changes to the newer format once the state has rules 8. Until then an older program must be able to read the files.
    #[inline]
    pub(super) fn follow_rules(&mut self, rules: Option<RulesNumber>) {
        if self.journal.format != FORMAT && rules >= Some(RulesNumber::EIGHTH) {
            self.journal.format = FORMAT;
            if self.journal.length > 0 {
                self.record_head();
            }
        }
    }

    /// Says whose file this is, and which format the next records have. Returns as [`record`](Self::record).
    #[cold]
    fn record_head(&mut self) -> u64 {
        let head = self.own.head(self.journal.format);
        let origin = self.own.origin;
        let number = self.record(Kind::Head, encoding!(head, origin));
        if self.journal.format == FORMAT {
            let salt = self.own.run.incarnation.number();
            let checksum = self.journal.checksum();
            let seal = Seal { salt, number: Seal::SWITCH, durable: 0, checksum };
            self.journal.sum.switch();
            self.record_seal(seal);
        }
        number
    }

    #[inline]
    fn record_seal(&mut self, seal: Seal) {
        let words = seal.words().map(u64::to_le_bytes);
        let mut record = [0; 45];
        let (head, content) = record.split_at_mut(5);
        head.copy_from_slice(&head_of(Kind::Seal, size_of_val(&words)));
        content.copy_from_slice(words.as_flattened());
        // This sink takes any number of bytes.
        let _ = self.put(&record);
    }

    /// Lets the records so far count, although the member is about to stop. No later record does.
    pub(super) fn seal_last(&mut self) {
        self.seal();
        self.begin_sync();
        self.journal.is_closing = !self.has_halted;
    }

    /// Takes the end of a sync after the [last seal](Self::seal_last), and begins another one if that is not durable yet.
    pub(super) fn confirm_last(&mut self, receipt: Receipt) {
        self.take_sync(receipt);
        self.begin_sync();
        self.journal.is_closing = self.journal.is_syncing();
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    fn begin_sync(&mut self) {
        let it = &mut *self.journal;
        if it.syncing.is_none() && !it.is_durable(it.sealed) {
            it.syncing = Some(Sync {
                number: it.sealed,
                written: take(&mut it.written),
                began: self.now.mono,
            });
            self.output(Output::Sync(Receipt {
                run: self.own.run.number,
                number: self.journal.sealed,
            }));
        }
    }
}
