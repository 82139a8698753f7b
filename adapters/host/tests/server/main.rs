//! The server through its public API, without sockets, threads or sleeps.

mod any_input;
mod application;
mod clients;
mod clock_steps;
mod cluster;
mod cluster_faults;
mod cluster_states;
mod connections;
mod copies;
mod costs;
mod databases;
mod early_reports;
mod files;
mod floors;
mod foreign;
mod founding;
mod groups;
mod groups_copy;
mod hybrid;
mod hybrid_cluster;
mod joins;
mod kinds;
mod lanes;
mod large_states;
mod leaders;
mod links;
mod members;
mod mixed;
mod names;
mod older_copies;
mod overload;
mod placement;
mod placement_faults;
mod procedures;
mod promises;
mod queues;
mod read_lease;
mod refounding;
mod regions;
mod releases;
mod renewal;
mod replacements;
mod restores;
mod shelves;
mod sick_groups;
mod signed;
mod signers;
mod sizes;
mod slots;
mod slow_links;
mod starting;
mod stopping;
mod streams;
mod tls;
mod trials;
mod verification;
mod vouching;
mod without_quorum;
mod writer;

#[test]
fn a_server_of_each_kind_takes_any_input() {
    let seeds = std::env::var("SEEDS").map_or(24, |it| it.parse().unwrap());
    for seed in 0..seeds {
        println!("seed {seed}");
        let mut rng = quorate::rng::Rng::new(seed);
        let rest = (0..600).map(|_| rng.draw() as u8);
        any_input::run(&Vec::from_iter([seed as u8].into_iter().chain(rest)));
    }
}
