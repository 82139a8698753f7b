//! Tests an application in the simulator: `cargo run -p quorate-sim --features swarm --example simulated_shop`.

mod shop;

use quorate_sim::Simulation;
use shop::Command::{Deliver, Sell, Visit};
use shop::Shop;

fn simulation() -> Simulation<Shop> {
    let items = ["tea", "milk"].map(String::from);
    let commands = items.clone().map(|it| [Deliver(it.clone(), 2), Sell(it), Visit]).concat();
    Simulation::new(commands, items)
        .invariant("no stock is negative", |shop: &Shop| shop.stock.values().all(|it| *it >= 0))
}

fn main() {
    // The body of a `#[test]`.
    println!("{}", simulation().run(0..10).unwrap());

    // The body of a target for cargo-fuzz: `fuzz_target!(|bytes: &[u8]| simulation().fuzz(bytes));`
    simulation().fuzz(b"A fuzzer chooses the kind of the nodes, each command and each fault with bytes like these.");

    // A condition that the shop does not keep shows what a report looks like.
    let small =
        simulation().invariant("the shelves hold 3", |it| it.stock.values().sum::<i64>() <= 3);
    println!("\nWith an invariant that does not hold:\n\n{}\n", small.run(0..8).unwrap_err());
    println!("simulated_shop: ok");
}
