//! A member of a group that tolerates lying members has missed migrations, and catches up while the group goes on.

use crate::hybrid::plan;
use quorate::group::Decree;
use quorate::id::ClientId;
use quorate::lease::custody::{Command, Response};
use quorate::lease::{Custody, Name};
use quorate::time::Span;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Rules};
use quorate_host::wire::diagnostics;
use quorate_kit::sockets::{Nodes, State, clerk};
use quorate_kit::{PATIENCE, await_some};
use quorate_std::council::client::Client;
use quorate_std::{GroupSetup, ask};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// More than one offer lists them. All have the same key.
const CLIENTS: u64 = 50;
const FIRST: u64 = 100;

/// Passes a scope that is free to Bob.
fn migrate(client: &mut Client, scope: &str) {
    let (scope, to) = (Name::new(scope).unwrap(), Name::new("bob").unwrap());
    let command = Command::Migrate { scope, to, duration: Span::secs(3_600) };
    let (_, answer) =
        client.ask::<Rules<Custody>>(&Asked::Command(Decree::Critical(command))).unwrap();
    assert!(
        matches!(answer, Answered::Done(Decided::Done(Response::Migrated { .. }))),
        "{answer:?}"
    );
}

/// Waits until a node takes part in this epoch or a later one, and returns that.
fn await_epoch(nodes: &Nodes, id: u8, earliest: u32) -> u32 {
    let group = nodes.group();
    await_some("an epoch", || {
        let line = ask::answer(&nodes.address(id), group, PATIENCE, diagnostics::EPOCH).ok()??;
        let epoch = line.strip_prefix("takes part in epoch ")?.split(',').next()?.parse().ok()?;
        (epoch >= earliest).then_some(epoch)
    })
}

/// How long after its start the member takes part again, and how many epochs it has missed.
fn time_to_catch_up(migrations: u64) -> (Duration, u32) {
    let ids = FIRST..FIRST + CLIENTS;
    let add = |group: GroupSetup, id| group.holder(id, clerk().public(), "ann");
    let plan = plan().with(move |group| (FIRST..FIRST + CLIENTS).fold(group, add));
    let mut nodes = Nodes::new(plan).holding(State::Custody).started();
    let council = nodes.hybrid_config(1).council;
    let connect = |id| Client::new(&council, clerk(), ClientId::new(id), 1, PATIENCE).unwrap();
    let mut clients: Vec<_> = ids.map(connect).collect();
    let left_in = await_epoch(&nodes, 4, 2);
    nodes.stop(4);
    thread::scope(|scope| {
        for (nth, client) in clients.iter_mut().enumerate() {
            scope.spawn(move || {
                (0..migrations / CLIENTS).for_each(|it| migrate(client, &format!("{nth}/{it}")))
            });
        }
    });
    clients.truncate(1);

    let newest = await_epoch(&nodes, 1, 0);
    let is_done = AtomicBool::new(false);
    let took = thread::scope(|scope| {
        let more = (0..1_000).take_while(|_| !is_done.load(Ordering::Relaxed));
        scope.spawn(|| more.for_each(|it| migrate(&mut clients[0], &format!("more/{it}"))));
        let began = Instant::now();
        nodes.start(4);
        await_epoch(&nodes, 4, newest);
        is_done.store(true, Ordering::Relaxed);
        began.elapsed()
    });
    // No epoch ends without the report of the member that has returned.
    nodes.stop(3);
    migrate(&mut clients[0], "last");
    (took, newest - left_in)
}

#[test]
fn a_member_that_has_missed_migrations_catches_up() {
    assert!(time_to_catch_up(100).1 >= 2);
}

#[test]
#[ignore = "takes some minutes"]
fn how_long_a_member_needs_after_missed_migrations() {
    for migrations in [100, 1_000, 10_000] {
        let (took, epochs) = time_to_catch_up(migrations);
        println!("{migrations} migrations in {epochs} epochs: {took:?}");
    }
}
