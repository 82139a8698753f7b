//! Checks the sizes of the machines on the backend under test against the table in `docs/performance.md`. Run with
//! `--nocapture` to print them.

use quorate::Machine as _;
use quorate::id::{ClientId, Members, Slot};
use quorate::member::{self, Hybrid, Keys, Member, Merging, Raft};
use quorate::membership::{self, gossip};
use quorate::replica::{Input, Output, Replica, Request};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{bounded, client, council, hlc, lease, limits, node, pbft, raft, replica};
use quorate::{data::Data, group, reconcile, replica::detached};

/// The limits were changed when this was built, with `QUORATE_ENTRIES=16` for example.
fn are_chosen() -> bool {
    let source = include_str!("../src/limits.rs");
    std::env::vars_os().any(|it| source.contains(&format!("option_env!({:?})", it.0)))
}

/// The size of a type on this backend according to `docs/performance.md`, in bytes.
fn documented(name: &str) -> usize {
    let (start, column) = (format!("| `{name}`"), if bounded::BACKEND == "alloc" { 2 } else { 3 });
    let rows =
        include_str!("../docs/performance.md").lines().filter(|line| line.starts_with(&start));
    let bytes = |row: &str| row.split('|').nth(column)?.trim().replace(',', "").parse().ok();
    rows.filter_map(bytes)
        .next()
        .unwrap_or_else(|| panic!("docs/performance.md says nothing of {name}"))
}

/// Keys with the proofs of Ed25519.
struct Unused;

impl Keys for Unused {
    type Proof = [u8; 64];
    type Hasher = ();
    fn update((): &mut (), _: &[u8]) {}
    fn finish((): ()) -> [u8; 32] {
        [0; 32]
    }
    fn public(&self) -> [u8; 32] {
        [0; 32]
    }
    fn sign(&self, _: &[u8; 32]) -> [u8; 64] {
        [0; 64]
    }
    fn verify(&self, _: &[u8; 32], _: &[u8; 32], _: &[u8; 64]) -> bool {
        false
    }
}

fn row<T>(name: &str) {
    let size = size_of::<T>();
    println!("{:<10} {name:<32} {size:>7} bytes", bounded::BACKEND);
    if are_chosen() {
        return; // The page has the sizes with the usual limits.
    }
    let documented = documented(name);
    assert!(
        size <= documented,
        "{name} has grown to {size} bytes; docs/performance.md says {documented}"
    );
    assert!(
        documented - size <= documented / 20,
        "{name} has {size} bytes; docs/performance.md still says {documented}"
    );
}

#[test]
fn the_sizes_of_the_machines_are_documented() {
    row::<raft::Message>("raft::Message");
    row::<raft::Raft>("raft::Raft");
    row::<replica::Replica<lease::Table>>("replica::Replica<lease::Table>");
    row::<lease::Table>("lease::Table");
    row::<lease::Holder>("lease::Holder");
    row::<lease::Fence>("lease::Fence");
    row::<pbft::Message>("pbft::Message");
    row::<pbft::ViewChange>("pbft::ViewChange");
    row::<pbft::Pbft>("pbft::Pbft");
    row::<council::Council<lease::Table>>("council::Council<lease::Table>");
    row::<client::Client<lease::Command, lease::Response>>("client::Client");
    row::<membership::Detector>("membership::Detector");
    row::<gossip::Message>("gossip::Message");
    row::<gossip::Gossip>("membership::Gossip");
    row::<node::Node<lease::Table>>("node::Node<lease::Table>");
    row::<node::Turns>("node::Turns");
    row::<hlc::Clock>("hlc::Clock");
    row::<replica::Witness>("replica::Witness");
    row::<detached::Detached<detached::Commands<u64>>>("replica::detached::Detached");
    row::<client::broadcast::Client<lease::Command, lease::Response>>("client::broadcast::Client");
    row::<group::Group<lease::Table, Unused>>("group::Group<lease::Table>");
    row::<group::Degraded<Data>>("group::Degraded<Data>");
    row::<reconcile::Reconciler<u8, u64>>("reconcile::Reconciler<u8, u64>");
    row::<Member<Raft<lease::Table>>>("Member<Raft<lease::Table>>");
    row::<Member<Hybrid<lease::Table, Unused>>>("Member<Hybrid<lease::Table>>");
    row::<Member<Merging<Hybrid<Data, Unused>>>>("Member<Merging<Hybrid<Data>>>");
    row::<member::Client<Data, Unused>>("member::Client<Data>");
}

/// The largest snapshot of a board whose table and sessions are full, with the longest names.
#[test]
fn a_full_lease_table_fits_into_a_snapshot() {
    let limits = limits::BOARD;
    let raft = raft::Config { limits, ..raft::Config::lan(Slot::new(0), Members::first(1), 1) };
    let config =
        replica::Config { raft, clock: hlc::Config::default(), roster: Default::default() };
    let table = lease::Table::new(lease::Config::default(), limits);
    let mut board = Replica::new(config, table).expect("a good configuration");
    let mut outputs = bounded::List::<Output, 256>::new();
    let mut largest = 0;
    let mut step = |micros: u64, input: Input<'_, lease::Command>| {
        let now = Now::both(Instant::from_micros(micros), Wall::from_micros(1 << 50 | micros));
        let mut next = Some(input);
        while let Some(input) = next.take() {
            board.step(now, input, &mut outputs).expect("the input is accepted");
            for output in outputs.iter() {
                match output {
                    Output::Persist { receipt, .. } => next = Some(Input::Persisted(*receipt)),
                    Output::Store { snapshot } => {
                        largest = largest.max(snapshot.size);
                        next = Some(Input::Stored(*snapshot));
                    }
                    _ => {}
                }
            }
            outputs.truncate(0);
        }
        board.raft().leads()
    };
    let mut micros = 0;
    while !step(micros, Input::Tick) {
        micros += 10_000;
    }
    let name = |number: usize| {
        let text = format!("{number:0>width$}", width = lease::Name::LONGEST);
        lease::Name::new(&text).expect("the longest name")
    };
    for number in 0..limits.entries * 2 + limits.leases {
        let client = ClientId::new((u64::MAX / 2).wrapping_add((number % limits.sessions) as u64));
        // Refused where the scope is held, which is the longest answer.
        let scope = name(number % limits.leases);
        let command =
            lease::Command::Acquire { scope, holder: name(number), duration: Span::secs(900) };
        let command = Request::Command { client, sequence: 1 + number as u64, command };
        micros += 1_000;
        step(micros, Input::Submit { requests: &[Request::Open { client }, command] });
    }
    println!(
        "{:<10} {:<32} {largest:>7} bytes",
        bounded::BACKEND,
        "a full snapshot, without members"
    );
    assert!(largest > 0, "the replica took no snapshot: QUORATE_SNAPSHOT is too low");
}
