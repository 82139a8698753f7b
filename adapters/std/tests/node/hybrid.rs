//! Tests of a group that tolerates lying members, in one process with real ports and disks.

use crate::ports::free_addresses;
use quorate::group::Decree;
use quorate::id::ClientId;
use quorate::lease::{Command, Name, Response, Table};
use quorate::time::Span;
use quorate_host::config::hybrid::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Rules};
use quorate_host::service::lease::{Answer, Query, table};
use quorate_host::signing::Keys;
use quorate_std::council::client::Client as Critical;
use quorate_std::hybrid::Node;
use quorate_std::{Client, GroupId};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(30);

pub(crate) fn configs(folder: &Path) -> Vec<Config> {
    let addresses = free_addresses(8);
    let mut group = String::from("[consensus_group]\nid = 9\ntolerates = \"byzantine\"\n");
    for id in 1..=4 {
        let (address, council) = (addresses[id - 1], addresses[id + 3]);
        fs::create_dir_all(folder.join(format!("{id}/council"))).unwrap();
        let key = Keys::load_or_create(&folder.join(format!("{id}/council/key"))).unwrap().public();
        write!(
            group,
            "[[member]]\nid = {id}\naddress = \"{address}\"\ncouncil = \"{council}\"\nkey = \"{key}\"\n"
        )
        .unwrap();
    }
    let key = Keys::load_or_create(&folder.join("client")).unwrap().public();
    write!(group, "[[client]]\nid = 7\nkey = \"{key}\"\nholder = \"ann\"\n").unwrap();
    let node = |id: usize| {
        let address = addresses[id - 1];
        let text = format!("[node]\nid = {id}\nlisten = \"{address}\"\ndata = \"{id}\"\n");
        let path = folder.join(format!("{id}.toml"));
        fs::write(&path, format!("{text}{group}")).unwrap();
        Config::load(&path).unwrap().expect("it tolerates liars")
    };
    (1..=4).map(node).collect()
}

fn start(config: &Config) -> Node {
    let id = config.node.node.id;
    let logger = Box::new(move |line: &str| println!("{id}: {line}"));
    Node::start(config, Settings::default(), table(), None, logger).unwrap()
}

fn name(of: &str) -> Name {
    Name::new(of).unwrap()
}

fn acquire(scope: &str, holder: &str) -> Command {
    Command::Acquire { scope: name(scope), holder: name(holder), duration: Span::secs(600) }
}

fn critical(client: &mut Critical, command: Command) -> Decided<Response> {
    let asked = Asked::<_, ()>::Command(Decree::Critical(command));
    match client.ask::<Rules<Table>>(&asked).unwrap().1 {
        Answered::Done(decided) => decided,
        other => panic!("{other:?}"),
    }
}

#[test]
fn normal_and_critical_commands_reach_one_state_and_outlive_restarts() {
    let folder = tempfile::tempdir().unwrap();
    let configs = configs(folder.path());
    let mut nodes: Vec<_> = configs.iter().map(start).collect();
    let addresses: Vec<_> = configs[0].node.members.iter().map(|it| it.address.clone()).collect();
    let mut normal = Client::<Table>::new(&addresses, GroupId::new(9), PATIENCE).unwrap();
    let keys = Keys::load_or_create(&folder.path().join("client")).unwrap();
    let mut client =
        Critical::new(&configs[1].council, keys, ClientId::new(7), 1, PATIENCE).unwrap();

    let granted = normal.command(acquire("one", "ann")).unwrap();
    assert!(matches!(granted, Response::Granted { .. }), "{granted:?}");
    let granted = critical(&mut client, acquire("two", "bob"));
    assert!(matches!(granted, Decided::Done(Response::Granted { .. })), "{granted:?}");
    // Each kind of command sees the effects of the other.
    let held = critical(&mut client, acquire("one", "eve"));
    assert!(matches!(held, Decided::Done(Response::Held { .. })), "{held:?}");
    let held = normal.command(acquire("two", "eve")).unwrap();
    assert!(matches!(held, Response::Held { .. }), "{held:?}");

    // One member at a time is restarted; the group goes on.
    for (at, config) in configs.iter().enumerate() {
        let node = nodes.remove(at);
        node.stop();
        node.wait().unwrap();
        let scope = format!("scope{at}");
        let granted = critical(&mut client, acquire(&scope, "ann"));
        assert!(matches!(granted, Decided::Done(Response::Granted { .. })), "{granted:?}");
        nodes.insert(at, start(config));
    }
    let leases = match normal.query(Query::List { prefix: String::new() }).unwrap() {
        Answer::Leases(leases) => leases.len(),
        other => panic!("{other:?}"),
    };
    assert_eq!(leases, 6);
    drop((normal, client));
    nodes.iter().for_each(Node::stop);
    nodes.into_iter().for_each(|it| it.wait().unwrap());
}
