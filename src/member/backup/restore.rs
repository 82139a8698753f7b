//! Makes a founder from a backup. The backup becomes records in memory, which the member reads like those of its files. Its first image then
//! stores them, all or not at all.

use super::origin::{Origin, Restored};
use super::{BackupError, MAGIC, checksum_of};
use crate::codec::{Codec, Malformed, NoRoom, Sink, digest};
use crate::group::Checkpoint;
use crate::id::{Members, Slot};
use crate::limits::{LONGEST_SNAPSHOT, MOST};
use crate::member::config::{FIRST_RULES, slot_among};
use crate::member::encoded::Encoded;
use crate::member::keys::HashOf;
use crate::member::mode::MERGES;
use crate::member::records::{Kind, Records};
use crate::member::{Config, Member, Mode, RecoverError, Start, State, log};
use crate::membership::founding::Stage;
use crate::membership::gate::Kept;
use crate::raft::{self, Write};
use crate::replica::backup::{base_of, first_position_above};
use crate::rules::RulesNumber;
use crate::time::Now;
use alloc::vec::Vec;

/// The arguments of [`Start::from_backup`].
#[derive(Clone)]
pub(in crate::member) struct Source {
    pub(in crate::member) bytes: Vec<u8>,
    pub(in crate::member) former: Config,
    pub(in crate::member) floor: u64,
}

/// The first snapshot of the new group.
struct First {
    snapshot: Vec<u8>,
    rules: RulesNumber,
}

impl Source {
    /// The checksum with which the bytes end.
    fn checksum(&self) -> Option<u64> {
        self.bytes.last_chunk().copied().map(u64::from_le_bytes)
    }

    fn is_source_of(&self, origin: &Origin) -> bool {
        origin
            .restored
            .is_some_and(|it| Some(it.checksum) == self.checksum() && it.floor == self.floor)
    }

    /// The bytes between the head and the checksum, if a member of the former group has written them in this mode.
    fn content(&self, mode: u8) -> Result<&[u8], BackupError> {
        let [name @ .., known] = MAGIC;
        let (summed, _) = self.bytes.split_last_chunk::<8>().ok_or(BackupError::Damaged)?;
        let is_whole = self.checksum() == Some(checksum_of(summed));
        let mut bytes =
            summed.strip_prefix(&name).filter(|_| is_whole).ok_or(BackupError::Damaged)?;
        match <(u8, u8, u64)>::decode(&mut bytes) {
            Ok((format, ..)) if format != known => Err(BackupError::Unreadable),
            Ok((_, theirs, _)) if theirs != mode => Err(BackupError::OtherMode),
            Ok((.., group)) if group != self.former.fingerprint() => Err(BackupError::OtherGroup),
            Ok(_) => Ok(bytes),
            Err(Malformed) => Err(BackupError::Unreadable),
        }
    }
}

impl First {
    /// Lets a group of these voters begin with the state in a snapshot of the former one. That group's sessions and members are left out.
    fn new<S: State>(
        former: &[u8],
        state: S,
        voters: Members,
        floor: u64,
        ceiling: u32,
    ) -> Result<Self, BackupError> {
        if former.len() > LONGEST_SNAPSHOT {
            return Err(BackupError::TooLarge);
        }
        let base = base_of(former).map_err(|Malformed| BackupError::Unreadable)?;
        let at =
            first_position_above(floor, base.snapshot.boundary.index).ok_or(BackupError::Floor)?;
        let alone =
            raft::Config { limits: MOST, ..raft::Config::lan(Slot::new(0), Members::first(1), 1) };
        let protocol = raft::Raft::new(alone).map_err(|_| BackupError::Unreadable)?;
        let mut replica = log::replica(protocol, Encoded::new(state));
        crate::StateMachine::set_rules_number(replica.first_state(), FIRST_RULES);
        replica.resume(base.snapshot, former).map_err(|_| BackupError::Unreadable)?;
        replica.begin_group(at, |it| {
            // No member of the new group completes a merge that was under way.
            it.pieces.clear();
            it.set_ceiling(ceiling);
            Ok::<_, BackupError>(())
        })?;
        let mut snapshot = Vec::new();
        let written = replica.write_backup_as(|_| None::<()>, (0, voters), &mut snapshot);
        if written.is_err() || snapshot.len() > LONGEST_SNAPSHOT {
            return Err(BackupError::TooLarge);
        }
        Ok(Self { snapshot, rules: replica.state().edition().rules })
    }

    /// The records of a founder that waits for the act, and whose log begins after this snapshot.
    fn records(&self, mark: u64) -> Result<Vec<u8>, BackupError> {
        let base = base_of(&self.snapshot).map_err(|Malformed| BackupError::Unreadable)?;
        let rebase = Write::Rebase { term: base.snapshot.boundary.term, vote: None, base };
        // Founders with entries cannot change their identity, so all begin with the same one.
        let gate = Kept { identity: Some(mark), ..Kept::default() };
        let mut records = Vec::new();
        append(&mut records, Kind::Founding, &Stage::Blank, &[])?;
        append(&mut records, Kind::Gate, &gate, &[])?;
        append(&mut records, Kind::Snapshot, &base.snapshot, &self.snapshot)?;
        append(&mut records, Kind::LogWrite, &rebase, &[])?;
        Ok(records)
    }
}

fn append(
    records: &mut Vec<u8>,
    kind: Kind,
    value: &impl Codec,
    rest: &[u8],
) -> Result<(), NoRoom> {
    let length = crate::codec::Count::of(value).saturating_add(rest.len());
    (kind as u8, u32::try_from(length).map_err(|_| NoRoom)?).encode(records)?;
    value.encode(records)?;
    records.put(rest)
}

/// Whether no act has chosen these files. Their member has then promised nothing.
fn are_blank(records: Records<'_>) -> Result<bool, RecoverError> {
    let are_empty = records.of(Kind::Head).next().is_none();
    Ok(are_empty || records.last(Kind::Founding)? == Some(Stage::Blank))
}

impl<M: Mode> Member<M> {
    /// As [`recover`](Self::recover), with the backup that was in `start`.
    #[cold]
    pub(in crate::member) fn restore(
        now: Now,
        start: Start<M::State, M::Keys>,
        source: &Source,
        files: [&[u8]; 2],
    ) -> Result<Self, RecoverError> {
        let Start { config, node, state, random, keys, .. } = start;
        if config.group == source.former.group {
            return Err(BackupError::SameGroup.into());
        }
        if !config.founds_explicitly || slot_among(&config.founders, node).is_none() {
            return Err(BackupError::NotFounder.into());
        }
        let (mut own, found) = match Self::open((config, node, random), &state, files) {
            Err(RecoverError::OtherConfig) => Err(BackupError::FilesInUse.into()),
            other => other,
        }?;
        let made;
        let records = if source.is_source_of(&own.origin) {
            found.records
        } else if are_blank(found.records)? {
            source.former.check()?;
            let content = source.content(M::NUMBER & !MERGES)?;
            let former = M::snapshot_in(content, &source.former, keys.as_ref())?;
            let voters = own.config.founding_slots();
            let ceiling = own.config.first_ceiling(M::MEMBER_IN_SNAPSHOT);
            let first = First::new(former, state.clone(), voters, source.floor, ceiling)?;
            let restored = Restored {
                checksum: source.checksum().ok_or(BackupError::Damaged)?,
                floor: source.floor,
                mark: digest(&first.snapshot).max(1),
                first: Checkpoint::first_of::<HashOf<M::Keys>>(&first.snapshot)
                    .map_err(|Malformed| BackupError::Unreadable)?,
                rules: first.rules,
            };
            own.origin = Origin { restored: Some(restored) };
            made = first.records(restored.mark)?;
            Records::new(&made)
        } else {
            return Err(BackupError::FilesInUse.into());
        };
        let seed = M::prepare(now, &own, keys, records)?;
        let mut member = Self::assemble(now, (own, &found), seed, state);
        member.read(now, records)?;
        Ok(member)
    }
}
