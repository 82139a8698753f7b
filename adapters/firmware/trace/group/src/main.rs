//! Runs a hundred seeds of a group with all three modes. Each line has a seed, the hash of its trace, and how many normal, critical and
//! merged commands have taken effect. `adapters/firmware/traces` compares what a board and this computer print.
#![cfg_attr(target_os = "none", no_std, no_main)]

mod keys;
mod world;

#[cfg(target_os = "none")]
use quorate_firmware::{console, say as println, stack};
use world::World;

fn run(world: &mut World, seeds: u64) {
    for seed in 0..seeds {
        // A few runs are long enough to fill logs and documents. The emulator is too slow for more.
        let rounds = if seed < 97 { 1 } else { 5 };
        let (trace, [normal, critical, merged]) = world.run(seed, rounds);
        println!("{seed} {trace:016x} {normal} {critical} {merged}");
    }
}

#[cfg(target_os = "none")]
#[cortex_m_rt::entry]
fn main() -> ! {
    static mut WORLD: World = World::new(); // In an entry function, this is a reference.
    let ((), stack) = stack::used_by(|| run(WORLD, 100));
    let (member, client) = (size_of::<world::Board>(), size_of::<world::User>());
    println!("bytes: member {member}, client {client}, stack {stack}");
    let spare = 12 << 10; // For the buffers of a firmware, and the stack of real cryptography.
    console::exit(member + client + stack + spare <= 256 << 10)
}

/// An argument asks for another number of seeds.
#[cfg(not(target_os = "none"))]
fn main() {
    let seeds = std::env::args().nth(1).map_or(100, |it| it.parse().expect("a number"));
    run(&mut World::new(), seeds);
}
