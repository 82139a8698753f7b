//! A member of a group that tolerates lying members has missed migrations, and catches up while the group goes on.

use crate::hybrid::configs;
use quorate::group::Decree;
use quorate::id::{ClientId, GroupId};
use quorate::lease::custody::{Command, Response};
use quorate::lease::{Custody, Name};
use quorate::time::Span;
use quorate_host::config::council;
use quorate_host::config::hybrid::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Rules};
use quorate_host::service::lease;
use quorate_host::signing::Keys;
use quorate_host::wire::diagnostics;
use quorate_std::ask;
use quorate_std::council::client::Client;
use quorate_std::hybrid::Node;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// More than one offer lists them. All have the same key.
const CLIENTS: u64 = 50;
const FIRST: u64 = 100;
const LONG: Duration = Duration::from_secs(120);

fn start(config: &Config) -> Node {
    let state = lease::custody(config.holders.iter().copied()).unwrap();
    Node::start(config, Settings::default(), state, None, Box::new(|_| {})).unwrap()
}

fn end(node: Node) {
    node.stop();
    node.wait().unwrap();
}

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
fn await_epoch(config: &Config, earliest: u32) -> u32 {
    let began = Instant::now();
    loop {
        let line = ask::answer(&config.node.node.listen, GroupId::new(9), LONG, diagnostics::EPOCH);
        let line = line.ok().flatten().unwrap_or_default();
        let epoch = line
            .strip_prefix("takes part in epoch ")
            .and_then(|it| it.split(',').next()?.parse().ok());
        if let Some(epoch) = epoch.filter(|it| *it >= earliest) {
            return epoch;
        }
        assert!(began.elapsed() < LONG, "{line}");
        thread::sleep(Duration::from_millis(5));
    }
}

/// How long after its start the member takes part again, and how many epochs it has missed.
fn time_to_catch_up(migrations: u64) -> (Duration, u32) {
    let folder = tempfile::tempdir().unwrap();
    let keys = || Keys::load_or_create(&folder.path().join("client")).unwrap();
    let (mut configs, ids) = (configs(folder.path()), FIRST..FIRST + CLIENTS);
    for config in &mut configs {
        config
            .council
            .clients
            .extend(ids.clone().map(|id| council::Client { id, key: keys().public().to_string() }));
        config.holders.extend(ids.clone().map(|id| (ClientId::new(id), Name::new("ann").unwrap())));
    }
    let mut nodes: Vec<_> = configs.iter().map(start).collect();
    let connect =
        |id| Client::new(&configs[0].council, keys(), ClientId::new(id), 1, LONG).unwrap();
    let mut clients: Vec<_> = ids.map(connect).collect();
    let left_in = await_epoch(&configs[3], 2);
    end(nodes.remove(3));
    thread::scope(|scope| {
        for (nth, client) in clients.iter_mut().enumerate() {
            scope.spawn(move || {
                (0..migrations / CLIENTS).for_each(|it| migrate(client, &format!("{nth}/{it}")))
            });
        }
    });
    clients.truncate(1);

    let (newest, is_done) = (await_epoch(&configs[0], 0), AtomicBool::new(false));
    let took = thread::scope(|scope| {
        let more = (0..1_000).take_while(|_| !is_done.load(Ordering::Relaxed));
        scope.spawn(|| more.for_each(|it| migrate(&mut clients[0], &format!("more/{it}"))));
        let began = Instant::now();
        nodes.push(start(&configs[3]));
        await_epoch(&configs[3], newest);
        is_done.store(true, Ordering::Relaxed);
        began.elapsed()
    });
    // No epoch ends without the report of the member that has returned.
    end(nodes.remove(2));
    migrate(&mut clients[0], "last");
    nodes.into_iter().for_each(end);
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
