//! An Embassy program around one [`Member`], without an allocator. `host.rs` is its event loop.
#![no_std]
#![deny(unsafe_code)]

pub mod chip;
mod clock;
mod host;
pub mod keys;
pub mod packet;
pub mod plant;
mod queue;
mod tally;

use chip::Identity;
use host::{Modes, Wire, serve};
use keys::Ed25519;
use packet::Report;
use plant::Plant;
use quorate::id::NodeId;
use quorate::member::{Hybrid, Member, Merging, Raft, Start};
use tally::Tally;

type AllModes = Merging<Hybrid<Plant, Ed25519>>;

impl Modes for AllModes {
    #[inline(always)] // As `Plant::default`.
    fn start(Identity { address, random }: Identity) -> Start<Plant, Ed25519> {
        Start::new(&plant::hybrid_config(), NodeId::new(address.into()), Plant::default(), random)
            .with_keys(Ed25519::of(address))
    }

    fn describe(member: &Member<Self>) -> Report {
        let parts = (0..plant::PRODUCTS).map(|it| member.state().parts.count(&it)).sum();
        let pressure = member.state().pressure;
        Report { parts, pressure, is_degraded: member.is_degraded(), ..Report::default() }
    }
}

impl Modes for Raft<Tally> {
    fn start(Identity { address, random }: Identity) -> Start<Tally> {
        Start::new(&plant::raft_config(), NodeId::new(address.into()), Tally(0), random)
    }

    fn describe(member: &Member<Self>) -> Report {
        Report { parts: member.state().0, ..Report::default() }
    }
}

/// Runs a member with Raft, PBFT and changes without a quorum.
pub fn run_all_modes(wire: Wire) -> ! {
    #[embassy_executor::task]
    async fn member(me: Identity, wire: Wire) {
        serve::<AllModes>(me, wire).await
    }
    chip::run(|tasks, me| tasks.spawn(member(me, wire).expect("the task starts once")))
}

/// Runs a member with Raft alone.
pub fn run_raft(wire: Wire) -> ! {
    #[embassy_executor::task]
    async fn member(me: Identity, wire: Wire) {
        serve::<Raft<Tally>>(me, wire).await
    }
    chip::run(|tasks, me| tasks.spawn(member(me, wire).expect("the task starts once")))
}
