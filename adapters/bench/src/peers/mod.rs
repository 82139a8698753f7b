//! The loads of the peers, which run under the same conditions as Quorate: one thread, messages in queues in
//! memory, entries of 64 bytes. An entry counts when it is applied on every node.

mod malachite;
mod omnipaxos;
mod openraft;
mod raft_rs;
mod uhlc;

use crate::load::{Measured, Shape};
use raft_rs::{Group, Mode};

/// Runs a load of a peer: see [`load::run`](crate::load::run).
pub(crate) fn run(words: &[&str], units: u64) -> Option<Measured> {
    let commit = |words: &[&str], mode, wire| {
        let shape = Shape::parse(words)?;
        let mut group = Group::new(shape.nodes, mode, wire, false);
        group.commit(shape, units);
        Some(group.measured())
    };
    match words {
        ["raft-rs", "plain", shape @ ..] => commit(shape, Mode::Plain, false),
        ["raft-rs", "multi", shape @ ..] => commit(shape, Mode::Multi, false),
        ["raft-rs", "plain-wire", shape @ ..] => commit(shape, Mode::Plain, true),
        ["raft-rs", "multi-wire", shape @ ..] => commit(shape, Mode::Multi, true),
        ["raft-rs", "elect"] => {
            let mut group = Group::new(3, Mode::Plain, false, true);
            group.elect_in_turn(units);
            Some(group.measured())
        }
        ["raft-rs", "idle"] => {
            let mut group = Group::new(3, Mode::Plain, false, false);
            group.idle(units);
            Some(group.measured())
        }
        ["raft-rs", "hold"] => Some(crate::load::hold(units, raft_rs::idle_follower)),
        ["omnipaxos", shape @ ..] => Some(omnipaxos::run::<Vec<u8>>(Shape::parse(shape)?, units)),
        ["omnipaxos-tuned", shape @ ..] => {
            Some(omnipaxos::run::<[u8; 64]>(Shape::parse(shape)?, units))
        }
        ["openraft", nodes, clients] => {
            Some(openraft::commit(nodes.parse().ok()?, clients.parse().ok()?, units))
        }
        ["malachite", "null"] => Some(malachite::run(false, units)),
        ["malachite", "signed"] => Some(malachite::run(true, units)),
        ["uhlc", "stamp"] => Some(crate::load::silently(|| uhlc::stamp(units))),
        ["uhlc", "update"] => Some(crate::load::silently(|| uhlc::update(units))),
        _ => None,
    }
}
