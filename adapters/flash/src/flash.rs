//! The storage of one replica.

use crate::Error;
use crate::record::{Kind, Start};
use crate::recovery::Log;
use crate::region::{Payload, Record, Region, Walk, measure, region_of};
use core::ops::RangeBounds;
use embedded_storage::nor_flash::NorFlash;
use quorate::StateMachine;
use quorate::codec::{Codec, Sink, decode_all};
use quorate::id::Incarnation;
use quorate::raft::{Receipt, Snapshot, Write};
use quorate::replica::{Entry, Input, Output, RecoverError, Replica};

/// The longest encoding of a [`Write`] without its entries.
const WRITE: usize = 64;

/// The length of an encoded [`Snapshot`], which stands before its bytes.
const NAME: usize = 28;

/// The log and the snapshots of one replica, on NOR flash.
///
/// `LONGEST` is the length of the longest record in bytes: an entry, with up to 64 bytes that say where it belongs.
/// [`resume`](Self::resume) needs that much stack.
#[derive(Debug)]
pub struct Flash<D, const LONGEST: usize = 512> {
    region: Region<D>,
    phase: Phase,
    log: Log,
    erases: u32,
    /// What is durable, and was not yet returned by [`done`](Self::done).
    persisted: Option<Receipt>,
    stored: Option<Snapshot>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// The replica was not resumed yet.
    Opened,
    Ready,
    /// A call has begun and did not succeed.
    Failed,
}

impl<D: NorFlash> Flash<D> {
    /// Opens a region of the device, or all of it (`..`). A region that was never used must be erased.
    ///
    /// The device may be a `&mut` to a driver.
    ///
    /// # Errors
    /// [`Error::Range`], [`Error::TooSmall`], [`Error::NotErased`], [`Error::Damaged`] or [`Error::Device`]. The region is
    /// unchanged.
    pub fn open(device: D, range: impl RangeBounds<u32>) -> Result<Self, Error<D::Error>> {
        Self::open_for(device, range)
    }
}

impl<D: NorFlash, const LONGEST: usize> Flash<D, LONGEST> {
    /// As [`open`](Flash::open), for entries of another length: `Flash::<_, 2048>::open_for(device, range)`.
    ///
    /// # Errors
    /// As [`open`](Flash::open).
    pub fn open_for(device: D, range: impl RangeBounds<u32>) -> Result<Self, Error<D::Error>> {
        let mut region = region_of(device, range)?;
        let mut log = region.find()?;
        log.life.0 = log.life.0.saturating_add(1);
        let erases = [region.start_of(0)?, region.start_of(1)?];
        let erases = erases.into_iter().flatten().map(|start| start.erases).max().unwrap_or(0);
        Ok(Self { region, phase: Phase::Opened, log, erases, persisted: None, stored: None })
    }

    /// How often a replica was started from this region, this time included. Use it as
    /// [`boot`](quorate::raft::Config::boot).
    #[must_use]
    pub const fn boot(&self) -> u64 {
        self.log.life.0
    }

    /// The incarnation that was [recorded](Self::record_incarnation) last, or zero.
    #[must_use]
    pub const fn incarnation(&self) -> Incarnation {
        self.log.life.1
    }

    /// How often each sector was erased. An erase that a power cut interrupted may not be counted.
    #[must_use]
    pub const fn erases(&self) -> u32 {
        self.erases.div_ceil(2)
    }

    /// Lets a new replica continue from its newest snapshot and its log. Call this once, before the replica's first step,
    /// also if the region is new.
    ///
    /// # Errors
    /// [`Error`]. The replica must not be used then.
    pub fn resume<S>(&mut self, replica: &mut Replica<S>) -> Result<(), Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        if self.phase != Phase::Opened {
            return Err(Error::NotReady);
        }
        self.phase = Phase::Failed;
        self.check_size(replica)?;
        self.restore(replica)?;
        self.phase = Phase::Ready;
        // The boot number must not be used again once the replica has taken a step.
        self.update(replica, None, |flash| flash.write_life(Kind::Life))
    }

    /// Records which incarnation of its node the replica is. It is a number that no earlier flash of this node had, such as the
    /// time when this one was first used. So the other members notice if a board has lost its flash, and with it its votes.
    ///
    /// # Errors
    /// As [`perform`](Self::perform).
    pub fn record_incarnation<S>(
        &mut self,
        incarnation: Incarnation,
        replica: &Replica<S>,
    ) -> Result<(), Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        self.update(replica, None, |flash| {
            flash.log.life.1 = incarnation;
            flash.write_life(Kind::Life)
        })
    }

    /// Performs those outputs of a step that are for the flash. After that, pass what [`done`](Self::done) returns to the
    /// replica. Call this before the replica's next step.
    ///
    /// # Errors
    /// [`Error`]. Pass [`Input::PersistFailed`] to the replica: it stops for good. Only a restart shows what is on the flash.
    pub fn perform<S>(
        &mut self,
        outputs: &[Output],
        replica: &Replica<S>,
    ) -> Result<(), Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        for output in outputs {
            match output {
                Output::Persist { receipt, write } => {
                    self.persist(write, replica)?;
                    self.persisted = Some(*receipt);
                }
                Output::Store { snapshot } => {
                    self.store(snapshot, replica)?;
                    self.stored = Some(*snapshot);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The next input that tells the replica what is durable. None if it knows everything.
    pub fn done<C>(&mut self) -> Option<Input<'static, C>> {
        // A receipt also confirms every write before it.
        let persisted = self.persisted.take().map(Input::Persisted);
        persisted.or_else(|| self.stored.take().map(Input::Stored))
    }

    /// Makes the write of an [`Output::Persist`] durable, with its entries. [`perform`](Self::perform) does this.
    ///
    /// # Errors
    /// As [`perform`](Self::perform).
    pub fn persist<S>(&mut self, write: &Write, replica: &Replica<S>) -> Result<(), Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        self.update(replica, None, |flash| match write {
            Write::Rebase { .. } => flash.write_image(replica),
            _ => flash.write(Kind::Write, write, replica),
        })
    }

    /// Makes the snapshot of an [`Output::Store`] durable. [`perform`](Self::perform) does this.
    ///
    /// # Errors
    /// As [`perform`](Self::perform).
    pub fn store<S>(
        &mut self,
        snapshot: &Snapshot,
        replica: &Replica<S>,
    ) -> Result<(), Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        if replica.bytes_of(snapshot).len() != snapshot.size as usize {
            return Ok(()); // Another one has replaced it in the meantime.
        }
        self.update(replica, Some(snapshot), |flash| flash.write_snapshot(snapshot, replica))
    }

    /// Appends to the log. If the area is full, or has a sector that is worn out, the present state is written to the other area
    /// instead. It contains what was to be appended.
    fn update<S>(
        &mut self,
        replica: &Replica<S>,
        snapshot: Option<&Snapshot>,
        append: impl FnOnce(&mut Self) -> Result<(), Error<D::Error>>,
    ) -> Result<(), Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        if self.phase != Phase::Ready {
            return Err(Error::NotReady);
        }
        self.phase = Phase::Failed;
        if append(self).is_err() {
            self.change_area(replica, snapshot)?;
        }
        self.phase = Phase::Ready;
        Ok(())
    }

    /// Writes the present state to the other area, with the newest snapshot. That area counts from its seal on, and until then the
    /// old one does.
    #[inline(never)] // The stack of the usual way need not hold this.
    fn change_area<S>(
        &mut self,
        replica: &Replica<S>,
        snapshot: Option<&Snapshot>,
    ) -> Result<(), Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        let stored = self.log.snapshot.take();
        let length = match snapshot {
            Some(snapshot) => snapshot.size.saturating_add(NAME as u32),
            None => stored.map_or(0, |stored| stored.header.length),
        };
        let needed = Region::<D>::size(0)
            .saturating_add(Region::<D>::size(length))
            .saturating_add(self.image_size(replica)?);
        if needed > self.region.length {
            return Err(self.region.too_small(needed));
        }
        self.erases = self.erases.saturating_add(1);
        let generation = self.log.end.generation.saturating_add(1);
        let start = Start { generation, erases: self.erases };
        self.log.end = self.region.begin(1 ^ self.log.end.area, start)?;
        if let Some(snapshot) = snapshot {
            self.write_snapshot(snapshot, replica)?;
        } else if let Some(stored) = stored {
            self.log.snapshot = Some(self.region.copy(&mut self.log.end, &stored)?);
        }
        self.write_image(replica)
    }

    /// Writes everything that the log must contain, except the snapshot, and seals it.
    #[inline(never)] // As above.
    fn write_image<S>(&mut self, replica: &Replica<S>) -> Result<(), Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        let needed = self.image_size(replica)?;
        if needed > self.region.room(&self.log.end) {
            return Err(self.region.too_small(needed));
        }
        let image = self.log.end;
        replica.image().try_for_each(|write| self.write(Kind::Image, &write, replica))?;
        self.write_life(Kind::Seal)?;
        self.log.image = image;
        Ok(())
    }

    fn write_snapshot<S: StateMachine>(
        &mut self,
        snapshot: &Snapshot,
        replica: &Replica<S>,
    ) -> Result<(), Error<D::Error>> {
        let payload = |sink: &mut dyn Sink| {
            snapshot.encode(&mut *sink)?;
            sink.put(replica.bytes_of(snapshot))
        };
        let record = self.region.append(&mut self.log.end, Kind::Snapshot, &payload)?;
        self.log.snapshot = Some(record);
        Ok(())
    }

    /// Appends a write.
    fn write<S>(
        &mut self,
        kind: Kind,
        write: &Write,
        replica: &Replica<S>,
    ) -> Result<(), Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        each_record(write, replica, &mut |payload| {
            Self::length_of(payload)?;
            self.region.append(&mut self.log.end, kind, payload).map(|_| ())
        })
    }

    fn write_life(&mut self, kind: Kind) -> Result<(), Error<D::Error>> {
        let life = self.log.life;
        let payload = |sink: &mut dyn Sink| life.encode(&mut *sink);
        self.region.append(&mut self.log.end, kind, &payload).map(|_| ())
    }

    /// How many bytes [`write_image`](Self::write_image) writes.
    fn image_size<S>(&self, replica: &Replica<S>) -> Result<u32, Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        let mut size = Region::<D>::size(size_of::<[u64; 2]>() as u32);
        let mut add = |payload: Payload<'_>| {
            size = size.saturating_add(Region::<D>::size(Self::length_of(payload)?));
            Ok(())
        };
        replica.image().try_for_each(|write| each_record(&write, replica, &mut add))?;
        Ok(size)
    }

    /// The length of a write with its entry. Refuses one that a restart could not read.
    fn length_of(payload: Payload<'_>) -> Result<u32, Error<D::Error>> {
        let (length, _) = measure(payload).unwrap_or((u32::MAX, 0));
        Self::check_length(length).map(|()| length)
    }

    fn check_length(length: u32) -> Result<(), Error<D::Error>> {
        let longest = LONGEST as u32;
        if length > longest { Err(Error::TooLong { length, longest }) } else { Ok(()) }
    }

    /// Refuses a region that could become too small later, when the log and the snapshot have reached their limits.
    fn check_size<S: StateMachine>(&self, replica: &Replica<S>) -> Result<(), Error<D::Error>> {
        let limits = &replica.raft().config().limits;
        let size = |length: usize| u64::from(Region::<D>::size(length as u32));
        let entry = WRITE.saturating_add(size_of::<Entry<S::Command>>());
        Self::check_length(entry as u32)?;
        let entries = size(entry).saturating_mul(limits.entries as u64);
        let snapshot = size(limits.snapshot.saturating_add(NAME));
        let needed =
            entries.saturating_add(snapshot).saturating_add(size(WRITE)).saturating_add(size(0));
        let needed = u32::try_from(needed).unwrap_or(u32::MAX);
        if needed > self.region.length { Err(self.region.too_small(needed)) } else { Ok(()) }
    }

    /// Restores the newest snapshot, and replays the log from its last whole image on.
    fn restore<S>(&mut self, replica: &mut Replica<S>) -> Result<(), Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        if let Some(record) = self.log.snapshot {
            self.restore_snapshot(&record, replica)?;
        }
        let mut walk = Walk::from(self.log.image);
        let mut is_sealed = false;
        while let Some(record) = self.region.next(&mut walk)? {
            match record.header.kind {
                // A later image has no seal. A power cut has interrupted it.
                Kind::Image if is_sealed => {}
                Kind::Image | Kind::Write => self.replay(&record, replica)?,
                Kind::Seal => is_sealed = true,
                Kind::Snapshot | Kind::Life => {}
            }
        }
        Ok(())
    }

    fn restore_snapshot<S: StateMachine>(
        &mut self,
        record: &Record,
        replica: &mut Replica<S>,
    ) -> Result<(), Error<D::Error>> {
        let mut name = None;
        self.region.payload(record, &mut |bytes| {
            name = name.or_else(|| Snapshot::decode(&mut &*bytes).ok());
        })?;
        let snapshot = name.ok_or(Error::Replica(RecoverError::Snapshot))?;
        let (mut skip, mut read) = (NAME, Ok(()));
        let restored = replica.resume_from(snapshot, |sink| {
            let mut put = Ok(());
            read = self.region.payload(record, &mut |bytes| {
                let (_, bytes) = bytes.split_at(skip.min(bytes.len()));
                skip = 0;
                put = put.and_then(|()| sink.put(bytes));
            });
            put
        });
        read.and(restored.map_err(Error::Replica))
    }

    fn replay<S>(
        &mut self,
        record: &Record,
        replica: &mut Replica<S>,
    ) -> Result<(), Error<D::Error>>
    where
        S: StateMachine<Command: Codec>,
    {
        Self::check_length(record.header.length)?;
        let (mut buffer, mut filled) = ([0; LONGEST], 0_usize);
        self.region.payload(record, &mut |bytes| {
            let free = buffer.get_mut(filled..).unwrap_or_default();
            free.iter_mut().zip(bytes).for_each(|(to, from)| *to = *from);
            filled = filled.saturating_add(bytes.len());
        })?;
        let mut bytes = buffer.get(..filled).unwrap_or_default();
        let malformed = |_| Error::Replica(RecoverError::Entries);
        let write = Write::decode(&mut bytes).map_err(malformed)?;
        let replayed = if bytes.is_empty() {
            replica.replay(&write, &[])
        } else {
            let entry = decode_all::<Entry<S::Command>>(bytes).map_err(malformed)?;
            replica.replay(&write, core::slice::from_ref(&entry))
        };
        replayed.map_err(Error::Replica)
    }
}

/// Passes the records of a write to `take`. Each entry has a record of its own, so a restart needs room for only one.
#[inline(never)] // Otherwise its frame is in that of each caller.
fn each_record<S, E>(
    write: &Write,
    replica: &Replica<S>,
    take: &mut dyn FnMut(Payload<'_>) -> Result<(), E>,
) -> Result<(), E>
where
    S: StateMachine<Command: Codec>,
{
    let Some((first, last)) = write.entries() else {
        return take(&|sink| write.encode(&mut *sink));
    };
    let mut index = first;
    for entry in replica.entries(first, last) {
        take(&|sink| {
            match *write {
                Write::Append { term, .. } => {
                    Write::Append { term, first: index, last: index }.encode(&mut *sink)?;
                }
                _ => write.encode(&mut *sink)?,
            }
            entry.encode(&mut *sink)
        })?;
        index = index.next();
    }
    Ok(())
}
