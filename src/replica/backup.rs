//! Backups: the state of a group, from which a new group can begin.
//!
//! A backup has the form of a snapshot. It contains the state and the sessions, but neither the members of the
//! group nor their configuration. Instead it names one member, with slot 0: the new group begins with that one,
//! and others join it. So no member of the former group belongs to the new one.
//!
//! The first entry of the new group has a higher index than any entry of the former group, also than those that the
//! backup lacks. Fencing tokens are log positions, so the new group gives none of them a second time.

use super::snapshot::{configuration_of, encode};
use super::{Output, Replica};
use crate::codec::{Codec, Malformed, NoRoom, Sink, digest};
use crate::id::{EntryId, Index, Members};
use crate::machine::Outbox;
use crate::membership::Roster;
use crate::raft::{Base, Configuration, Snapshot};
use crate::state_machine::StateMachine;

/// Counting does not reach this position, and each group that began anew has passed it. As a wall clock in microseconds, it is 1974.
pub const RESTORED: u64 = 1 << 47;
/// Readers of JSON represent all tokens up to 2^53 exactly. A group does not count that far from here.
pub const HIGHEST_FLOOR: u64 = (1 << 53) - RESTORED;
/// How many entries the former group may have written above a floor: those of 79 days, at 10,000 a second.
pub const MARGIN: u64 = 1 << 36;

/// The position after which a new group begins: a multiple of the margin that is at least one margin above the floor and the last
/// entry of the former state. `None` if that leaves no room for new fencing tokens.
#[must_use]
pub fn first_position_above(floor: u64, last: Index) -> Option<Index> {
    let floor = Some(floor.max(last.number()).max(RESTORED)).filter(|it| *it <= HIGHEST_FLOOR)?;
    floor.checked_add(MARGIN)?.checked_next_multiple_of(MARGIN).map(Index::new)
}

impl<S: StateMachine> Replica<S> {
    /// Writes a backup of the state as of [`applied`](Self::applied).
    ///
    /// # Errors
    /// [`NoRoom`] if the sink is too small.
    pub fn write_backup<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        let alone = Configuration::of(Members::first(1));
        self.write_state(&alone, &Roster::new(), sink)
    }

    /// Like [`write_backup`](Self::write_backup), for a replica of another state with the same snapshots: one of the two wraps the
    /// other. `convert` gives a response the other form. The other replica has room for so many `sessions`, and its group has these
    /// `voters`.
    ///
    /// # Errors
    /// [`NoRoom`] if the sink is too small.
    #[doc(hidden)]
    pub fn write_backup_as<R: Codec, K: Sink + ?Sized>(
        &self,
        convert: impl Fn(&S::Response) -> Option<R>,
        (sessions, voters): (usize, Members),
        sink: &mut K,
    ) -> Result<(), NoRoom> {
        let sessions = self.sessions.converted(convert, sessions);
        encode(
            (self.applied, &Configuration::of(voters), &sessions, &Roster::new()),
            &self.state,
            sink,
        )
    }

    /// Applies every entry of the log, whether it is committed or not. Call this only if a majority of the group is lost
    /// for good, on a replica that was recovered from its disk and takes no step any more. Its
    /// [backup](Self::write_backup) then contains all that this member knows.
    ///
    /// An entry that was not committed may take effect that way, as it may after any election.
    pub fn apply_whole_log(&mut self) {
        self.from_raft.committed = self.raft.log().last().index;
        self.apply(&mut Ignoring);
    }

    /// Lets a replica that has applied nothing, and that takes no step, stand for one that has applied this entry. No log can begin
    /// after an entry of term zero.
    #[doc(hidden)]
    pub fn assume_applied(&mut self, at: crate::Position) {
        self.applied = at;
        self.clock.raise(at.stamp);
    }

    /// Lets a new group begin with the state of this replica, which must take no step any more. Its next
    /// [backup](Self::write_backup) is the first snapshot of that group. The last entry that it covers gets the index `at`,
    /// or keeps its own if that is higher. `prepare` can change the state before.
    ///
    /// # Errors
    /// The error of `prepare`.
    pub fn begin_group<E>(
        &mut self,
        at: Index,
        prepare: impl FnOnce(&mut S) -> Result<(), E>,
    ) -> Result<(), E> {
        prepare(&mut self.state)?;
        self.applied.entry.index = self.applied.entry.index.max(at);
        self.state.group_begins(self.applied.entry.index);
        Ok(())
    }
}

/// What a log that continues after a snapshot with these bytes begins with.
///
/// # Errors
/// [`Malformed`] if the bytes are no snapshot.
pub fn base_of(snapshot: &[u8]) -> Result<Base, Malformed> {
    let boundary = EntryId::decode(&mut &*snapshot)?;
    let configuration = configuration_of(snapshot, boundary)?;
    let size = u32::try_from(snapshot.len()).map_err(|_| Malformed)?;
    let snapshot = Snapshot { boundary, size, digest: digest(snapshot) };
    Ok(Base { snapshot, configuration })
}

/// Takes outputs that are not performed.
struct Ignoring;

impl Outbox<Output> for Ignoring {
    fn is_empty(&self) -> bool {
        true
    }

    fn room(&self) -> usize {
        usize::MAX
    }

    fn push(&mut self, _: Output) {}
}

#[cfg(test)]
#[cfg(feature = "alloc")]
#[allow(clippy::arithmetic_side_effects, reason = "a test that overflows has failed")]
mod tests {
    use super::*;
    use crate::hlc;
    use crate::id::{ClientId, Slot};
    use crate::lease::{self, Command, Name, Table};
    use crate::limits::SERVER;
    use crate::machine::Machine;
    use crate::membership::roster;
    use crate::raft;
    use crate::replica::{Config, Input, Request};
    use crate::time::{Instant, Now, Span, Wall};
    use alloc::vec::Vec;

    fn config(boot: u64) -> Config {
        let raft = raft::Config { boot, ..raft::Config::lan(Slot::new(0), Members::first(1), 1) };
        Config { raft, clock: hlc::Config::default(), roster: roster::Config::default() }
    }

    fn table() -> Table {
        Table::new(lease::Config::default(), SERVER)
    }

    /// Makes the only member of a group grant a lease, and confirms its writes unless they shall stay uncommitted.
    fn grant(replica: &mut Replica<Table>, (sequence, scope): (u64, &str), is_durable: bool) {
        let (client, scope) = (ClientId::new(7), Name::new(scope).unwrap());
        let command = Command::Acquire { scope, holder: scope, duration: Span::secs(60) };
        let requests = [Request::Open { client }, Request::Command { client, sequence, command }];
        let mut inputs: Vec<Input<'_, Command>> = Vec::new();
        for millis in 1..2_000 {
            let now = Now::both(
                Instant::from_micros(millis * 1_000),
                Wall::from_micros((5_000 + millis) * 1_000),
            );
            if replica.raft().leads() && millis == 1_999 {
                inputs.push(Input::Submit { requests: &requests });
            }
            inputs.push(Input::Tick);
            while let Some(input) = inputs.pop() {
                for output in replica.step_vec(now, input).unwrap() {
                    if let Output::Persist { receipt, .. } = output
                        && (is_durable || millis < 1_999)
                    {
                        inputs.push(Input::Persisted(receipt));
                    }
                }
            }
        }
    }

    #[test]
    fn a_new_group_has_the_whole_log_and_continues_at_a_later_position() {
        let mut replica = Replica::new(config(1), table()).unwrap();
        grant(&mut replica, (1, "first"), true);
        grant(&mut replica, (2, "second"), false);
        assert_eq!(replica.state().len(), 1, "the second grant is not committed");
        replica.apply_whole_log();
        assert_eq!(replica.state().len(), 2);

        let mut state = Vec::new();
        replica.begin_group(Index::new(1_000_000), |_| Ok::<_, ()>(())).unwrap();
        replica.write_backup(&mut state).unwrap();
        let base = base_of(&state).unwrap();
        assert_eq!(base.snapshot.boundary.index, Index::new(1_000_000));
        let mut new = Replica::recover(config(2), table(), Some((base.snapshot, &state))).unwrap();
        assert!(new.roster().is_empty() && new.state().len() == 2);
        grant(&mut new, (3, "third"), true);
        let token = |scope: &str| {
            let scope = Name::new(scope).unwrap();
            new.state().lease(&scope).unwrap().token.index()
        };
        assert!(token("second") < Index::new(100) && token("third") > Index::new(1_000_000));
        assert!(base_of(&state[..20]).is_err());
        // A client that watched the former group learns that it must list the leases again.
        assert!(new.state().watch(Index::new(500)).is_err());
    }
}
