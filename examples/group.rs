//! Three replicas in memory: `cargo run --example group`.
//!
//! `tests/million.rs` runs the loop for a million entries.

use quorate::replica::{Config, *};
use quorate::{Machine, id::*, lease::*, limits::SERVER, raft, time::*};
use std::collections::VecDeque;

/// Three replicas of a lease table, all in memory, append and apply so many log entries.
pub fn replicate(entries: u64) -> Result<(), Box<dyn std::error::Error>> {
    let member = |slot| {
        let raft = raft::Config::lan(Slot::new(slot), Members::first(3), 1);
        let config = Config { raft, clock: Default::default(), roster: Default::default() };
        Replica::new(config, Table::new(Default::default(), SERVER))
    };
    let mut group = [member(0)?, member(1)?, member(2)?];
    let (scope, holder, duration) = (Name::new("door")?, Name::new("ann")?, Span::secs(10));
    let (client, mut sequence) = (ClientId::new(7), 0);
    let (mut network, mut out, mut micros) = (VecDeque::new(), Vec::new(), 0);

    while group.iter().any(|replica| replica.applied().entry.index < Index::new(entries)) {
        // Deliver a message. If there is none, one replica after the other looks at the time.
        micros += 1_000;
        let now = Now::both(Instant::from_micros(micros), Wall::from_micros(micros));
        let idle = (Slot::new((micros / 1_000 % 3) as u8), None);
        let (me, packet) = network.pop_front().unwrap_or(idle);
        let replica = &mut group[me.position()];
        let mut inputs = vec![packet.as_ref().map_or(Input::Tick, Packet::input)];
        // The client asks the leader. It numbers its commands, so each takes effect once.
        let mut requests = vec![Request::Open { client }];
        if packet.is_none() && replica.raft().leads() {
            for _ in 0..1_000 {
                sequence += 1;
                let command = Command::Acquire { scope, holder, duration };
                requests.push(Request::Command { client, sequence, command });
            }
            inputs.push(Input::Submit { requests: &requests });
        }
        while let Some(input) = inputs.pop() {
            replica.step(now, input, &mut out)?;
            for output in out.drain(..) {
                match output {
                    // A host with a disk writes and syncs first.
                    Output::Persist { receipt, .. } => inputs.push(Input::Persisted(receipt)),
                    Output::Store { snapshot } => inputs.push(Input::Stored(snapshot)),
                    Output::Send { to, header } => {
                        let packet = replica.packet(&header);
                        network.extend(to.iter().map(|peer| (peer, Some(packet.clone()))));
                    }
                    // For clients: `replica.outcome(client, sequence)` has the answers.
                    Output::Applied { .. } | Output::Submitted { .. } => {}
                    Output::Leading => println!("replica {} is elected", me.number()),
                    Output::Following { .. } | Output::Reading { .. } => {}
                    Output::Readable { .. } | Output::Unreadable { .. } => {}
                    Output::NotTransferred { .. } => {}
                }
            }
        }
    }
    for replica in &group {
        assert_eq!(replica.state().lease(&scope).map(|it| it.holder), Some(holder));
    }
    println!("all have applied {entries} entries, and agree that {holder} holds the {scope}");
    Ok(())
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    replicate(10_000)?;
    println!("group: ok");
    Ok(())
}
