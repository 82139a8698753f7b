//! Five nodes find each other by gossip. One fails, and one leaves: `cargo run --example membership`.
//!
//! Gossip only says who is alive. Who votes in a group is decided in its log, by `membership::roster`.

use quorate::membership::{Address, gossip::*};
use quorate::{Machine, Refused, id::*, time::*};
use std::collections::{BTreeMap, VecDeque};

/// A real host puts an IP address and a port into these bytes.
fn address(node: u8) -> Address {
    Address::new([node; Address::BYTES])
}

#[derive(Default)]
struct Cluster {
    nodes: BTreeMap<u8, Gossip>,
    inputs: VecDeque<(u8, OwnedInput)>,
    millis: u64,
}

impl Cluster {
    /// Runs for half a minute, and returns what node 1 then believes of the others.
    fn run(&mut self) -> Result<Vec<State>, Refused> {
        for _ in 0..3_000 {
            self.millis += 10;
            self.inputs.extend(self.nodes.keys().map(|it| (*it, OwnedInput::Tick)));
            while let Some((me, input)) = self.inputs.pop_front() {
                self.step(me, &input)?;
            }
        }
        Ok(self.nodes[&1].nodes().map(|it| it.record.state).collect())
    }

    fn step(&mut self, me: u8, input: &OwnedInput) -> Result<(), Refused> {
        let Some(node) = self.nodes.get_mut(&me) else { return Ok(()) };
        let now = Now { mono: Instant::from_micros(self.millis * 1_000), wall: None };
        for output in node.step_vec(now, input.input())? {
            match output {
                Output::Send { to, message, updates } => {
                    let (from, updates) = (address(me), updates.to_vec());
                    let input = OwnedInput::Message { from, message, updates };
                    self.inputs.push_back((to.bytes()[0], input));
                }
                Output::Left(it) if it.record.address == address(me) => {
                    drop(self.nodes.remove(&me))
                }
                Output::Up(it) | Output::Down(it) | Output::Left(it) if me == 1 => {
                    let (other, state) = (it.node.number(), it.record.state);
                    println!("{:7} ms: node 1 sees node {other} as {state:?}", self.millis);
                }
                _ => {}
            }
        }
        Ok(())
    }
}

fn main() -> Result<(), Refused> {
    let mut cluster = Cluster::default();
    println!("five nodes start, and know only the address of node 1");
    for me in 1..=5 {
        let config = Config::lan(NodeId::new(me.into()), address(me), Incarnation::new(1));
        let seeds = if me == 1 { vec![] } else { vec![address(1)] };
        cluster.nodes.insert(me, Gossip::new(config));
        cluster.inputs.push_back((me, OwnedInput::Join { seeds }));
    }
    assert_eq!(cluster.run()?, [State::Alive; 4]);
    assert!(cluster.nodes.values().all(|it| it.nodes().count() == 4));

    println!("node 4 fails, and node 5 leaves");
    cluster.nodes.remove(&4);
    cluster.inputs.push_back((5, OwnedInput::Leave));
    assert_eq!(cluster.run()?, [State::Alive, State::Alive, State::Down, State::Left]);
    println!("membership: ok");
    Ok(())
}
