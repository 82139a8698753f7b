//! Groups with Raft and PBFT, each node in its own process. The ids of the nodes begin at 11, so that none is also a slot.

mod clients;
mod identities;
mod leases;
mod lost_disk;
mod pending;
mod reads;
mod replacing;
mod settings;
mod speakers;
mod status;
mod without_quorum;
mod words;

use crate::groups::launch;
use quorate_kit::processes::{Group, Launch};
use quorate_kit::{Kind, await_some};

fn hybrid(founders: u8) -> Launch {
    launch(Kind::Hybrid, founders).numbered_from(11).set("election_timeout_ms", 400)
}

/// Waits until a new group has raised its rules and listed its clients, each with an epoch, and has a leader.
fn await_clients(group: &Group) {
    await_some("the epoch that lists the clients", || {
        let status = group.ask("status");
        // On a busy machine the next epoch may begin before the first look.
        let is_in = |epoch| status.out.contains(&format!("takes part in epoch {epoch}"));
        (status.code == Some(0) && (2..10).any(is_in)).then_some(())
    });
}
