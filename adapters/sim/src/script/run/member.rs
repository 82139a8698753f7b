//! A node of a script: its machine, its disk, its clock, and the outputs that wait.

use super::is_down;
use crate::raft::{Outputs, Setup};
use crate::script::language::Node;
use quorate::Machine;
use quorate::event::Event;
use quorate::id::{Index, Members, Slot};
use quorate::limits::Limits;
use quorate::raft::{Base, Input, Message, Output, Raft, Receipt, Snapshot, Write};
use quorate::time::{Instant, Now, Span};

/// As in etcd's tests, the election timeout is three heartbeat intervals.
pub(super) const ELECTION_TIMEOUT: Span = Span::millis(150);
pub(super) const HEARTBEAT: Span = Span::millis(50);

/// A node: its machine while it runs, and what survives a crash.
pub(in crate::script) struct Member {
    pub(super) me: Node,
    pub(in crate::script) machine: Option<Raft>,
    /// The state on its disk, while it is down.
    pub(super) stopped: Option<Raft>,
    /// The voters of an empty log.
    pub(super) voters: Members,
    pub(super) limits: Limits,
    pub(super) disk: Disk,
    pub(super) now: Instant,
    pub(super) starts: u64,
    /// The outputs of the machine that were not carried out yet.
    pub(in crate::script) pending: Vec<Pending>,
    /// The last entry that the machine reported as committed.
    pub(in crate::script) applied: Index,
}

#[derive(Default)]
pub(super) struct Disk {
    pub(super) base: Option<Base>,
    pub(super) writes: Vec<Write>,
}

/// An output that waits. A `Rebase` is replaced at once by the writes that it stands for.
pub(in crate::script) enum Pending {
    Write { receipt: Receipt, writes: Vec<Write>, replaces_all: bool },
    Send { to: Members, message: Message },
    Store(Snapshot),
    Report(Output),
}

impl Member {
    pub(super) fn leads(&self) -> bool {
        self.machine.as_ref().is_some_and(Raft::leads)
    }

    /// The machine, or, while the node is down, the state on its disk.
    pub(in crate::script) fn shown(&self) -> Option<&Raft> {
        self.machine.as_ref().or(self.stopped.as_ref())
    }

    /// Recovers the state on the disk: a machine that has not taken a step.
    pub(super) fn on_disk(&self) -> Option<Raft> {
        let (voters, limits) = (self.voters, self.limits);
        let setup = Setup {
            voters,
            limits,
            election_timeout: ELECTION_TIMEOUT,
            heartbeat: HEARTBEAT,
            ..Setup::of(1)
        };
        let config = setup.config(Slot::new(self.me), self.starts);
        let mut machine = Raft::recover(config, self.disk.base).ok()?;
        self.disk.writes.iter().for_each(|write| machine.replay(write));
        Some(machine)
    }

    /// Starts from the disk. A first tick sets the clock.
    pub(super) fn start(&mut self) {
        self.starts += 1;
        (self.machine, self.stopped) = (self.on_disk(), None);
        self.applied =
            self.machine.as_ref().map_or(Index::ZERO, |machine| machine.log().start().index);
        // The state line shows the result of the first step.
        let _ = self.step(Input::Tick);
    }

    /// Takes a step. Its outputs wait.
    pub(super) fn step(&mut self, input: Input) -> Result<Vec<Event>, String> {
        let Some(machine) = &mut self.machine else { return Err(is_down(self.me)) };
        let mut out = Outputs::with_room(machine.max_outputs());
        let now = Now { mono: self.now, wall: None };
        let taken = machine.step(now, input, &mut out);
        taken.map_err(|why| format!("! {} refuses: {why}", self.me))?;
        for output in out.outputs {
            self.pending.push(match output {
                Output::Persist { receipt, write: Write::Rebase { .. } } => {
                    let writes = machine.image().collect();
                    Pending::Write { receipt, writes, replaces_all: true }
                }
                Output::Persist { receipt, write } => {
                    Pending::Write { receipt, writes: vec![write], replaces_all: false }
                }
                Output::Send { to, message } => Pending::Send { to, message },
                Output::SnapshotReceived { snapshot } => Pending::Store(snapshot),
                Output::Committed { .. } | Output::NotTransferred { .. } => Pending::Report(output),
                // The state line shows them.
                _ => continue,
            });
        }
        Ok(out.events)
    }
}
