//! Checks of the states that a user's state machine goes through: what can be wrong with them, and the
//! state after each entry, as the first member that applied the entry wrote it.

use super::difference::Difference;
use super::group::SimulatedGroup;
use super::hosted::Hosted;
use super::oracle::{Verdict, Violation};
use crate::trace::What as Shape;
use quorate::id::EntryId;
use quorate_host::sorted::SortedMap;
use std::fmt;

/// What a state machine does wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Cause {
    /// A state that was restored from a snapshot is not the state that wrote the snapshot.
    Restore,
    /// `restore` returned an error for bytes that `snapshot` wrote.
    RestoreRefuses,
    /// `snapshot` returned an error although there was room.
    SnapshotRefuses,
    /// Equal states that applied the same command differ.
    Apply,
    /// Members that applied the same commands differ.
    Members,
    /// A command is not the same after it was written to a log and read again.
    Command,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Restore => "`restore` does not bring back what `snapshot` wrote",
            Self::RestoreRefuses => "`restore` refuses what `snapshot` wrote",
            Self::SnapshotRefuses => "`snapshot` returns an error although there is room",
            Self::Apply => "`apply` gives different results for equal states and the same command",
            Self::Members => "members that applied the same commands have different states",
            Self::Command => "a command changes when it is written to the log and read again",
        })
    }
}

impl Cause {
    /// What to look for in the state machine.
    const fn advice(self) -> &'static str {
        match self {
            Self::Restore => {
                "A part of the state is missing in the snapshot, or `restore` loses it, or keeps a part of \
                 the state that was there before."
            }
            Self::RestoreRefuses => "`restore` must accept everything that `snapshot` can write.",
            Self::SnapshotRefuses => "`snapshot` must return `NoRoom` only if the sink does.",
            Self::Apply => {
                "`apply` depends on something that is neither in the state nor in the command, such as a \
                 global variable, a clock, a random number or the order of a `HashMap`."
            }
            Self::Members => {
                "`apply` depends on something that is not in the log, such as a clock or a random number, or \
                 on a part of the state that the snapshot does not contain."
            }
            Self::Command => {
                "The log is written with postcard. It does not keep fields with serde's attribute `skip`, and \
                 cannot read commands with `tag`, `untagged` or `skip_serializing_if`."
            }
        }
    }
}

/// What is wrong with the state of a member.
///
/// `{}` writes it in one line, `{:#}` in several, with the bytes around the difference.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Mismatch {
    /// What the state machine does wrong.
    pub cause: Cause,
    /// The slot of the member.
    pub member: usize,
    /// The last entry that the snapshot covers, if the state was compared with one that was restored from a
    /// snapshot.
    pub snapshot: Option<EntryId>,
    /// The last command that was applied before the difference was found: its place in the log, and its
    /// debug form.
    pub command: Option<(EntryId, String)>,
    /// Where the two states differ.
    pub difference: Option<Difference>,
    /// The two responses to the command, each in its debug form and with its origin, if those differ.
    pub responses: Option<[String; 2]>,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if f.alternate() {
            return self.in_lines(f);
        }
        write!(f, "n{}: {}", self.member, self.cause)?;
        if let Some(snapshot) = self.snapshot {
            write!(f, ", snapshot at {snapshot}")?;
        }
        if let Some((at, command)) = &self.command {
            write!(f, ", after the command {command} at {at}")?;
        }
        if let Some([one, other]) = &self.responses {
            write!(f, ": the responses are {one} and {other}")?;
        }
        self.difference.as_ref().map_or(Ok(()), |difference| write!(f, ": {difference}"))
    }
}

impl Mismatch {
    fn in_lines(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.cause)?;
        writeln!(f, "  member    n{}", self.member)?;
        if let Some(snapshot) = self.snapshot {
            writeln!(f, "  snapshot  at {snapshot}")?;
        }
        if let Some((at, command)) = &self.command {
            writeln!(f, "  command   {command} at {at}")?;
        }
        if let Some([one, other]) = &self.responses {
            writeln!(f, "  responses {one} and {other}")?;
        }
        if let Some(difference) = &self.difference {
            writeln!(f, "  differs   {difference}")?;
            difference.show(f)?;
        }
        writeln!(f, "  {}", self.cause.advice())?;
        if self.difference.as_ref().is_some_and(|difference| difference.is_reordered) {
            writeln!(
                f,
                "  Both consist of the same bytes in another order. `snapshot` must write equal states as \
                 equal bytes, and the order of a `HashMap` is not fixed."
            )?;
        }
        Ok(())
    }
}

/// A state and the response to the command that led to it, as bytes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Outcome {
    /// The state, as `snapshot` writes it.
    pub state: Vec<u8>,
    /// The response.
    pub response: Vec<u8>,
}

/// The outcome of each entry on the first member that applied it.
#[derive(Debug, Default)]
pub struct StateLog {
    outcomes: SortedMap<u64, (usize, Outcome)>,
    bytes: usize,
    /// What members applied in the last step, if the event log is wanted.
    pub(super) applied: Option<Vec<String>>,
}

/// How many bytes of outcomes are kept.
const KEPT: usize = 64 << 20;

impl StateLog {
    /// Compares an outcome with that of the first member that applied the entry, if it is still kept.
    ///
    /// # Errors
    /// The slot of the other member, and its outcome.
    pub fn check(
        &mut self,
        slot: usize,
        entry: EntryId,
        outcome: &Outcome,
    ) -> Result<(), (usize, Outcome)> {
        let index = entry.index.number();
        if let Some(first) = self.outcomes.get(&index) {
            return if first.1 == *outcome { Ok(()) } else { Err(first.clone()) };
        }
        self.bytes += outcome.state.len() + outcome.response.len();
        self.outcomes.insert(index, (slot, outcome.clone()));
        while self.bytes > KEPT {
            let Some((_, (_, oldest))) = self.outcomes.pop_first() else { break };
            self.bytes -= oldest.state.len() + oldest.response.len();
        }
        Ok(())
    }

    /// Adds a command to the event log, if that is wanted.
    pub fn tell(&mut self, line: impl FnOnce() -> String) {
        if let Some(applied) = &mut self.applied {
            applied.push(line());
        }
    }
}

impl<H: Hosted> SimulatedGroup<H> {
    /// Checks the states that a member went through in its last step.
    pub(super) fn check_states(&mut self, slot: u8) -> Verdict {
        let me = usize::from(slot);
        let Some(machine) = &self.members[me].machine else { return Ok(()) };
        self.state_log.applied = self.trace.is_some().then(Vec::new);
        let checked = machine.check_states(me, &mut self.state_log);
        for line in self.state_log.applied.take().into_iter().flatten() {
            self.tell(slot, Shape::Note, || line);
        }
        checked.map_err(|mismatch| {
            let what = mismatch.to_string();
            self.mismatch = Some(*mismatch);
            Violation { oracle: "R12", what }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_marker_stands_below_the_byte_that_differs() {
        let difference = Difference::of(
            ["one", "the other"],
            [b"the quick brown fox", b"the quick green fox jumps"],
        );
        let (cause, command, responses) = (Cause::Restore, None, None);
        let mismatch =
            Mismatch { cause, member: 1, snapshot: None, command, difference, responses };
        let text = format!("{mismatch:#}");
        let lines: Vec<_> = text.lines().collect();
        let marker = lines.iter().position(|line| line.trim() == "^^").expect("a marker");
        let column = lines[marker].find("^^").expect("it is there");
        assert_eq!(&lines[marker - 2][column..column + 2], "62");
        assert_eq!(&lines[marker - 1][column..column + 2], "67");
    }

    #[test]
    fn the_state_log_keeps_the_outcome_of_the_first_member() {
        let (entry, mut log) = (EntryId::ZERO, StateLog::default());
        let [one, other] = [b'1', b'2'].map(|byte| Outcome { state: vec![byte], response: vec![] });
        assert_eq!(log.check(0, entry, &one), Ok(()));
        assert_eq!(log.check(1, entry, &one), Ok(()));
        assert_eq!(log.check(2, entry, &other), Err((0, one)));
    }
}
