//! What a council continues when the members of its group have changed.

use crate::service::Service;
use quorate::council::{self, Council};
use quorate::hlc;
use quorate::id::{Members, Slot};
use quorate::pbft::{self, Checkpoint};

/// What a council continues: how many councils of the group were before it, and the last state of the one before.
#[derive(Default)]
pub(crate) struct Beginning {
    pub(crate) generation: u32,
    pub(crate) floor: Option<(Checkpoint, Vec<u8>)>,
    /// Whether the folder has [the file `steady`](crate::storage::steady_file).
    pub(crate) has_steady_clock: bool,
}

/// The state machine in a state of a council, if that belongs to the checkpoint. `machine` is restored from it.
pub(crate) fn state_in<S: Service + Clone>(
    checkpoint: Checkpoint,
    bytes: &[u8],
    machine: S,
) -> Option<S> {
    let pbft = pbft::Config::lan(Slot::new(0), Members::first(4), 0);
    let clock = hlc::Config { max_offset: pbft.max_offset, reserve: None };
    let config = council::Config { pbft, clock, epoch: 0, depth: 1 };
    let mut council = Council::new(config, machine).ok()?;
    council.recover(checkpoint, bytes).ok()?;
    Some(council.state().clone())
}
