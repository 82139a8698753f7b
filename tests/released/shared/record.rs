//! Makes the folders that need the library of the newest release. A test here does nothing without its variable.

use super::asking::next_frame;
use super::forms::hex;
use super::nodes::{open_ledger, open_shop};
use super::shop::{HostedLedger, HostedShop, Ledger, Order, in_second_version};
use super::world::{Open, World};
use quorate::id::{ClientId, GroupId};
use quorate::limits::Limits;
use quorate::replica::Request;
use quorate::rules::RulesNumber;
use quorate::time::{Instant, Now, Span};
use quorate_host::clock::Clock;
use quorate_host::degraded::request::accepting;
use quorate_host::groups::directory::{self, Directory};
use quorate_host::protocol::{Ask, ReplyBody};
use quorate_host::service::application::Command;
use quorate_host::service::rules::Policy;
use quorate_host::storage::backup::export_database;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::{env, fs};

/// A world whose time begins now.
pub fn world_in(home: PathBuf, open: Open) -> World {
    World::new(home, Now::both(Instant::ORIGIN, Clock::default().now().wall.unwrap()), open)
}

/// Three new nodes. Their logs are short, so they soon have snapshots.
fn found(name: &str, table: &str, open: Open) -> Option<World> {
    let home = PathBuf::from(env::var_os("QUORATE_FOLDERS")?).join(name);
    fs::create_dir(&home).unwrap();
    let mut world = world_in(home, open);
    let members = [1, 2, 3]
        .map(|id| format!("[[member]]\nid = {id}\naddress = \"127.0.0.1:700{id}\"\n"))
        .concat();
    for id in 1..=3 {
        let node =
            format!("[node]\nid = {id}\nlisten = \"127.0.0.1:700{id}\"\ndata = \"data{id}\"\n");
        fs::write(world.file(id), node + table + &members).unwrap();
    }
    world.limits = |usual| Limits { entries: 96, runs: 32, batch: 8, window: 32, ..usual };
    world.rules = Policy::Raise;
    world.start_all();
    world.pass(Span::secs(4));
    Some(world)
}

fn save(world: &World, mut content: Value) {
    content["wall_ms"] = json!(world.now.wall.unwrap().as_micros() / 1_000);
    fs::write(world.home.join("content.json"), content.to_string()).unwrap();
}

/// Node 1 takes a visit without a quorum, and says what it has then.
fn visit_alone(world: &mut World, client: u64, word: &str) -> Value {
    world.pass(Span::secs(1));
    world.kill(2);
    world.kill(3);
    world.pass(Span::secs(2));
    let (client, command) = (ClientId::new(client), Command::Own(Order::Visit(word.to_owned())));
    world.ask::<HostedShop>(1, accepting(1), Ask::Submit(Request::Open { client }));
    world.ask::<HostedShop>(
        1,
        accepting(2),
        Ask::Submit(Request::Command { client, sequence: 1, command }),
    );
    let ReplyBody::Answer(state) = world.ask::<HostedShop>(1, accepting(3), Ask::Query(())) else {
        panic!("no answer")
    };
    json!(state)
}

/// The snapshots and the logs each have a merge, and node 1 has a change that the group lacks. The leader serves reads by lease.
#[test]
fn application() {
    let Some(mut world) =
        found("application", "[consensus_group]\nread_lease_drift_ppm = 1000\n", open_shop)
    else {
        return;
    };
    assert_eq!(world.nodes_with_rules(1, RulesNumber::NEWEST.number()), [1, 2, 3]);
    let mut clients = 1..;
    for (round, sales) in [(1, 0), (2, 50)] {
        let visits = [
            Order::Visit(format!("kept-{round}")),
            Order::Visit("gone".into()),
            Order::Untag("gone".into()),
        ];
        for order in [&[Order::Deliver(100)][..], &vec![Order::Sell; sales], &visits].concat() {
            world.command::<HostedShop>(1, clients.next().unwrap(), Command::Own(order));
        }
        let state = visit_alone(&mut world, 1_000 + round, &format!("alone-{round}"));
        world.start(2);
        world.start(3);
        world.until("the change is merged", |it| {
            (json!(it.query::<HostedShop>(1, ())) == state).then_some(())
        });
    }
    let state = world.query::<HostedShop>(1, ());
    let changed = visit_alone(&mut world, 2_000, "unmerged");
    save(&world, json!({ "state": state, "state_with_changes": changed }));
}

/// The group has sold with both versions. The raise is in the logs of the first folder, and in the snapshots of the second.
#[test]
fn applications_of_the_second_version() {
    for (name, sales) in [("application_2", 2), ("application_2_snapshot", 50)] {
        let Some(mut world) = found(name, "", open_shop) else { return };
        world.command::<HostedShop>(1, 1, Command::Own(Order::Deliver(200)));
        world.command::<HostedShop>(1, 2, Command::Own(Order::Sell));
        in_second_version(|| {
            world.start_all();
            world.until("the version is 2", |it| {
                (it.nodes_with_figure(1, "application_version 2") == [1, 2, 3]).then_some(())
            });
            for client in 3..3 + sales {
                world.command::<HostedShop>(1, client, Command::Own(Order::Sell));
            }
            let state = world.query::<HostedShop>(1, ());
            world.pass(Span::secs(1));
            save(&world, json!({ "state": state }));
        });
    }
}

#[test]
fn databases() {
    fill_ledger("database", "");
    fill_ledger("databases", "[groups]\n");
    in_second_version(|| fill_ledger("database_2", ""));
}

/// Node 3 lacks more than the logs have. The last commands are only in the logs, and not in the databases or the backup.
fn fill_ledger(name: &str, table: &str) {
    let Some(mut world) = found(name, table, open_ledger) else { return };
    let mut folder = world.home.join("data1/database");
    if name == "databases" {
        let group = GroupId::new(1);
        world.command::<Directory>(0, 1, directory::Command::Create { first: group, last: group });
        world.pass(Span::secs(1));
        folder = fs::read_dir(folder).unwrap().next().unwrap().unwrap().path();
    }
    let append = |world: &mut World, bytes: std::ops::Range<u8>| {
        bytes.for_each(|it| drop(world.command::<HostedLedger>(1, it.into(), Command::Own(it))));
        hex(&world.query::<HostedLedger>(1, ()))
    };
    append(&mut world, 1..4);
    world.pass(Span::secs(2));
    world.kill(3);
    let saved = append(&mut world, 4..60);
    world.pass(Span::secs(2));
    export_database(
        Ledger::open(&folder).unwrap(),
        fs::File::create(world.home.join("backup")).unwrap(),
    )
    .unwrap();
    let state = append(&mut world, 60..63);
    save(&world, json!({ "state": state, "backup": saved }));
}

/// Writes all frames of a run to a file in the folder `QUORATE_TRAFFIC`, for `tools/spoken.py`. Returns whether it has.
pub fn traffic(run: &str, world: &World) -> bool {
    let Some(to) = env::var_os("QUORATE_TRAFFIC") else { return false };
    let bytes = Vec::from_iter(world.traffic.iter().flat_map(|it| it.borrow().bytes.clone()));
    let mut rest = &bytes[..];
    let lines: String =
        std::iter::from_fn(|| next_frame(&mut rest)).map(|it| hex(&it) + "\n").collect();
    fs::write(Path::new(&to).join(run), lines).unwrap();
    true
}
