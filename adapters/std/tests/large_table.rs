//! Measures how much the snapshots of a million leases delay commands, and how much memory such a node takes.

use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Term};
use quorate::lease::{Command, Name, Response, Table, Token};
use quorate::time::Span;
use quorate::{Position, StateMachine};
use quorate_host::clock::Clock;
use quorate_host::config::settings::Settings;
use quorate_host::wire::diagnostics::FIGURES;
use quorate_kit::sockets::Nodes;
use quorate_kit::{Kind, Plan};
use quorate_std::{Builder, Client, GroupId, Node, ask};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

const GROUP: GroupId = GroupId::new(1);
const LEASES: u64 = 1_000_000;
const CLIENTS: u64 = 16;
const DURATION: Span = Span::secs(3_600);
const WITHIN: Duration = Duration::from_secs(10);

fn name(number: u64) -> Name {
    Name::new(&format!("lease {number}")).unwrap()
}

/// The token of each lease is its number.
fn full_table() -> Table {
    let (mut table, now) =
        (quorate_host::service::lease::table(), Clock::default().now().wall.unwrap());
    assert!(table.resize(LEASES as usize));
    for number in 1..=LEASES {
        let at = Position {
            entry: EntryId::new(Term::new(1), Index::new(number)),
            stamp: Stamp::at_millis(now.as_millis()),
        };
        table.apply(
            at,
            &Command::Acquire { scope: name(number), holder: name(0), duration: DURATION },
        );
    }
    table
}

fn figure(address: &str, name: &str) -> u64 {
    let figures = ask::answer(address, GROUP, WITHIN, FIGURES).unwrap().unwrap();
    figures.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(' ')?.parse().ok()).unwrap()
}

/// A third of this process's memory, because it runs three nodes.
fn megabytes_of_a_node(field: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("this needs Linux");
    let value = status.lines().find_map(|it| it.strip_prefix(field)?.strip_suffix("kB")).unwrap();
    value.trim().parse::<u64>().unwrap() * 1_024 / 3_000_000
}

#[test]
#[ignore = "a measurement, for a release build on an idle machine"]
fn how_much_a_snapshot_of_a_million_leases_delays_commands() {
    let mut bytes = Vec::new();
    full_table().snapshot(&mut bytes).unwrap();
    let mut nodes = Nodes::new(Plan::of(Kind::Raft));
    let addresses = nodes.addresses();
    // No node shares its memory with another.
    let tables = [(); 3].map(|()| {
        let mut own = quorate_host::service::lease::table();
        own.restore(&bytes).unwrap();
        own
    });
    for (id, table) in (1..).zip(tables) {
        let builder = Builder::raft(nodes.raft_config(id), Settings::default(), table);
        nodes.adopt(id, Node::run(builder).unwrap());
    }
    drop(bytes);
    // It is odd while any node makes a snapshot.
    let (phase, is_over) = (AtomicU64::new(0), AtomicBool::new(false));
    let renew = |first: u64| {
        let (mut client, mut took) =
            (Client::<Table>::new(&addresses, GROUP, WITHIN).unwrap(), [Vec::new(), Vec::new()]);
        for number in (first..)
            .step_by(7_919)
            .map(|it| 1 + it % LEASES)
            .take_while(|_| !is_over.load(Relaxed))
        {
            let (began, before) = (Instant::now(), phase.load(Relaxed));
            let command =
                Command::Renew { scope: name(number), token: Token::new(Index::new(number)) };
            assert!(matches!(client.command(command).unwrap(), Response::Granted { .. }));
            took[usize::from(before % 2 == 1 || phase.load(Relaxed) != before)]
                .push(began.elapsed());
        }
        took
    };
    let all = |name| addresses.iter().map(|it| figure(it, name)).sum::<u64>();
    thread::sleep(Duration::from_secs(2));
    let elections = all("elections_started");
    let took = thread::scope(|scope| {
        let clients =
            Vec::from_iter((0..CLIENTS).map(|it| scope.spawn(move || renew(it * 61_000))));
        while all("snapshots_taken") < 3 * 6 {
            phase.fetch_add(
                (phase.load(Relaxed) % 2) ^ u64::from(all("snapshot_running") > 0),
                Relaxed,
            );
            thread::sleep(Duration::from_millis(20));
        }
        is_over.store(true, Relaxed);
        Vec::from_iter(clients.into_iter().map(|it| it.join().unwrap()))
    });
    let [without, during] = [0, 1].map(|kind| {
        let mut all = Vec::from_iter(took.iter().flat_map(|it| it[kind].clone()));
        all.sort();
        let (median, p99, most) =
            (all[all.len() / 2], all[all.len() * 99 / 100], all[all.len() - 1]);
        println!(
            "{} commands {} a snapshot: median {median:.1?}, p99 {p99:.1?}, most {most:.1?}",
            all.len(),
            ["without", "during"][kind]
        );
        p99
    });
    println!(
        "snapshot: {} MB; ratio of the p99: {:.2}",
        figure(&addresses[0], "state_bytes") / 1_000_000,
        during.div_duration_f64(without)
    );
    let [last, peak] = ["VmRSS:", "VmHWM:"].map(megabytes_of_a_node);
    println!("memory of a node: {last} MB at the end, {peak} MB at the peak");
    assert_eq!(all("elections_started"), elections);
    assert!(during <= 2 * without);
}
