//! Lets a fuzzer run a whole group of your state machine, in memory. `examples/fuzz` is a complete target for `cargo fuzz run`.

pub use super::sandbox::TestKeys;

use super::sandbox::{Finding, Observer, Purpose, SandboxKeys, Schedule, Setup};
use super::{Mode, State};
use crate::codec::{Count, digest};
use crate::id::{Index, NodeId};
use crate::state_machine::{Position, StateMachine};
use alloc::{collections::BTreeMap, format, string::String, vec::Vec};

/// The longest command that may be critical, and a frame with room for it.
const LONGEST: usize = super::requests::CRITICAL;
const FRAME: usize = 2 * LONGEST;

/// Runs a group of four in the mode `M`, from this first state. A [`Hybrid`](super::Hybrid) one takes [`TestKeys`].
///
/// Each two bytes choose an action: a client sends one of the commands, datagrams get lost, the network splits, a member crashes, and so on.
/// No member lies. Then the faults end, and the group must answer again. Equal arguments give equal runs. Commands of more than 8 KiB are
/// left out, and without a command nothing runs.
///
/// ```
/// use quorate::lease::{Command, Name, Table};
/// use quorate::member::{Raft, fuzz};
/// use quorate::time::Span;
///
/// let (scope, duration) = (Name::new("door")?, Span::secs(1));
/// let commands = [Name::new("ann")?, Name::new("bob")?].map(|holder| Command::Acquire { scope, holder, duration });
/// let table = Table::new(Default::default(), Default::default());
/// fuzz::group::<Raft<_>>(table, &commands, b"the fuzzer's bytes", |it| it.list("", None).count() <= 1)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// What was found, in words: a state for which `holds` is false, a snapshot that does not restore its state, two members with different
/// snapshots after the same entries, a member that stops, or a group that does not recover.
pub fn group<M: Mode<Keys: SandboxKeys>>(
    state: M::State,
    commands: &[<M::State as StateMachine>::Command],
    bytes: &[u8],
    holds: impl Fn(&M::State) -> bool,
) -> Result<(), String> {
    let commands: Vec<_> = commands.iter().filter(|it| Count::of(*it) <= LONGEST).collect();
    if commands.is_empty() {
        return Ok(());
    }
    let (seed, bytes) = bytes.split_first().unwrap_or((&0, &[]));
    let mut checks =
        Checks { first: state.clone(), commands, holds: &holds, digests: BTreeMap::new() };
    let setup = Setup::new((*seed).into(), 4, FRAME);
    Schedule::<M>::new(setup, state, &mut checks).and_then(|it| it.run(bytes)).map_err(|it| it.1)
}

struct Checks<'a, S: State> {
    first: S,
    commands: Vec<&'a S::Command>,
    holds: &'a dyn Fn(&S) -> bool,
    /// Of the snapshot after each entry.
    digests: BTreeMap<Index, u64>,
}

fn snapshot(state: &impl State) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    state.snapshot(&mut bytes).ok().map(|()| bytes)
}

impl<S: State> Observer<S> for Checks<'_, S> {
    fn command(&mut self, _: Purpose, choice: u8) -> Option<S::Command> {
        self.commands.get(usize::from(choice).checked_rem(self.commands.len())?).copied().cloned()
    }

    fn applied(&mut self, node: NodeId, at: Position, state: &S) -> Result<(), Finding> {
        let (index, mut copy) = (at.entry.index, self.first.clone());
        copy.set_rules_number(super::config::FIRST_RULES);
        let restores = |it: &Vec<u8>| {
            copy.restore(it).is_ok() && (self.holds)(&copy) && snapshot(&copy).as_ref() == Some(it)
        };
        let what = match snapshot(state).filter(restores).map(|it| digest(&it)) {
            _ if !(self.holds)(state) => "has a state for which the condition does not hold",
            None => "has a state that its snapshot does not restore",
            Some(it) if *self.digests.entry(index).or_insert(it) != it => {
                "has another state than a member had there; `apply` must be deterministic, and `snapshot` complete"
            }
            Some(_) => return Ok(()),
        };
        Err(("M3", format!("after entry {index}, node {node} {what}")))
    }
}
