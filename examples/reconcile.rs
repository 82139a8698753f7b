//! Three replicas count on both sides of a partition, and then agree: `cargo run --example reconcile`.

use quorate::codec::{Codec, decode_all};
use quorate::crdt::{Actor, Document};
use quorate::reconcile::{Config, Output, OwnedInput, Reconciler};
use quorate::{Machine, hlc::Stamp, id::*, rules::RulesNumber, time::*};
use std::collections::VecDeque;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The place of a counter in the document.
const VISITS: u8 = 0;
const ALL: Members = Members::first(3);

struct World {
    replicas: Vec<Reconciler<u8, ()>>,
    disks: [Vec<u8>; 3],
    millis: u64,
}

fn start(me: Slot, document: Document<u8, ()>) -> Reconciler<u8, ()> {
    Reconciler::new(Config::new(), ALL.without(me), document).durable()
}

impl World {
    /// Runs for a second in which messages pass between these replicas, and returns all counts.
    fn run(&mut self, connected: Members) -> Result<Vec<i64>> {
        for _ in 0..100 {
            self.millis += 10;
            let now = Now { mono: Instant::from_micros(self.millis * 1_000), wall: None };
            let mut inputs: VecDeque<_> = ALL.iter().map(|it| (it, OwnedInput::Tick)).collect();
            while let Some((me, input)) = inputs.pop_front() {
                let replica = &mut self.replicas[me.position()];
                let reaches = |to| connected.contains(me) && connected.contains(to);
                for output in replica.step_vec(now, input.input())? {
                    match output {
                        Output::Send { to, message } if reaches(to) => {
                            inputs.push_back((to, OwnedInput::Message { from: me, message }))
                        }
                        Output::Store { number, .. } => {
                            // A real host writes a new file, syncs it, renames it, and syncs the folder.
                            self.disks[me.position()].clear();
                            replica.document().encode(&mut self.disks[me.position()])?;
                            inputs.push_back((me, OwnedInput::Stored(number)));
                        }
                        _ => {}
                    }
                }
            }
        }
        let counts = self.replicas.iter().map(|it| it.document().count(&VISITS)).collect();
        println!("  their counts are {counts:?}");
        Ok(counts)
    }
}

fn main() -> Result<()> {
    let replicas = ALL.iter().map(|me| start(me, Document::with_rules(RulesNumber::NEWEST)));
    let mut world = World { replicas: replicas.collect(), disks: Default::default(), millis: 1 };

    println!("the replicas add 1, 10 and 100 while the third is cut off");
    for (me, amount) in ALL.iter().zip([1, 10, 100]) {
        let (replica, actor) = (&mut world.replicas[me.position()], Actor::new(me, Index::ZERO));
        let dot = replica.document().next(actor, Stamp::at_millis(world.millis));
        replica.change(&replica.document().add(dot, &VISITS, amount)?)?;
    }
    assert_eq!(world.run(Members::first(2))?, [11, 11, 100]);

    println!("the third restarts from its disk, and the partition heals");
    world.replicas[2] = start(Slot::new(2), decode_all(&world.disks[2])?);
    assert_eq!(world.run(ALL)?, [111; 3]);
    println!("reconcile: ok");
    Ok(())
}
