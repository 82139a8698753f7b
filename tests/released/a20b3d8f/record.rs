//! Makes what needs the library of the release: some folders, and `frames.txt`. A test here does nothing without its variable.

use super::library::{open_ledger, open_shop};
use super::shop::{HostedLedger, HostedShop, Ledger, Order};
use super::{RULES, forms};
use crate::a5e9f02 as earlier;
use crate::shared::asking::next_frame;
use crate::shared::forms::hex;
use crate::shared::record_frames::{self, Sampler};
use crate::shared::world::{Open, World};
use quorate::id::{ClientId, GroupId};
use quorate::limits::Limits;
use quorate::replica::Request;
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

/// Three new nodes. Their logs are short, so they soon have snapshots.
fn found(name: &str, table: &str, open: Open) -> Option<World> {
    let home = PathBuf::from(env::var_os("QUORATE_FOLDERS")?).join(name);
    fs::create_dir(&home).unwrap();
    let mut world =
        World::new(home, Now::both(Instant::ORIGIN, Clock::default().now().wall?), open);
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
    assert_eq!(world.nodes_with_rules(1, RULES), [1, 2, 3]);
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

/// Node 3 lacks more than the logs have. The last commands are only in the logs, and not in the databases or the backup.
#[test]
fn databases() {
    for (name, table) in [("database", ""), ("databases", "[groups]\n")] {
        let Some(mut world) = found(name, table, open_ledger) else { return };
        let mut folder = world.home.join("data1/database");
        if name == "databases" {
            let group = GroupId::new(1);
            world.command::<Directory>(
                0,
                1,
                directory::Command::Create { first: group, last: group },
            );
            world.pass(Span::secs(1));
            folder = fs::read_dir(folder).unwrap().next().unwrap().unwrap().path();
        }
        let append = |world: &mut World, bytes: std::ops::Range<u8>| {
            bytes
                .for_each(|it| drop(world.command::<HostedLedger>(1, it.into(), Command::Own(it))));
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
}

/// Writes all frames of a run to a file in the folder `QUORATE_TRAFFIC`, for `tools/spoken.py`.
pub fn traffic(folder: &str, world: &World) {
    let Some(to) = env::var_os("QUORATE_TRAFFIC") else { return };
    let bytes = Vec::from_iter(world.traffic.iter().flat_map(|it| it.borrow().bytes.clone()));
    let mut rest = &bytes[..];
    let lines: String =
        std::iter::from_fn(|| next_frame(&mut rest)).map(|it| hex(&it) + "\n").collect();
    fs::write(Path::new(&to).join(folder), lines).unwrap();
}

#[test]
fn frames() {
    let Some(sent) = env::var_os("QUORATE_SENT") else { return };
    let mut sampler = Sampler::default();
    earlier::forms::each(&mut sampler);
    forms::each(&mut sampler);
    let sent = fs::read_to_string(sent).unwrap();
    let text = record_frames::text(
        &forms::all(),
        &[earlier::frames::FRAMES],
        &sent,
        &sampler,
        forms::made(),
    );
    fs::write(Path::new(env!("CARGO_MANIFEST_DIR")).join("a20b3d8f/frames.txt"), text).unwrap();
}
