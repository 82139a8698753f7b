//! Tests of a group that tolerates lying members, in one process with real ports and disks.

use crate::clients::{acquire, client};
use quorate::group::Decree;
use quorate::lease::{Command, Response, Table};
use quorate_host::config::settings::Settings;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Rules};
use quorate_host::service::lease::{Answer, Query, table};
use quorate_kit::sockets::{CLERK, Nodes, clerk};
use quorate_kit::{Kind, PATIENCE, Plan};
use quorate_std::council::client::Client as Critical;
use quorate_std::hybrid::Node;

/// Group 9, in which the clerk speaks for the holder Ann.
pub(crate) fn plan() -> Plan {
    Plan::of(Kind::Hybrid).with(|group| group.id(9).holder(CLERK.number(), clerk().public(), "ann"))
}

fn start(nodes: &mut Nodes, id: u8) {
    let logger = Box::new(move |line: &str| println!("{id}: {line}"));
    let node = Node::start(&nodes.hybrid_config(id), Settings::default(), table(), None, logger);
    nodes.adopt(id, node.unwrap());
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
    let mut nodes = Nodes::new(plan());
    (1..=4).for_each(|id| start(&mut nodes, id));
    let mut normal = client::<Table>(&nodes);
    let council = nodes.hybrid_config(2).council;
    let mut client = Critical::new(&council, clerk(), CLERK, 1, PATIENCE).unwrap();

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
    for id in 1..=4 {
        nodes.stop(id);
        let scope = format!("scope{id}");
        let granted = critical(&mut client, acquire(&scope, "ann"));
        assert!(matches!(granted, Decided::Done(Response::Granted { .. })), "{granted:?}");
        start(&mut nodes, id);
    }
    let leases = match normal.query(Query::List { prefix: String::new() }).unwrap() {
        Answer::Leases(leases) => leases.len(),
        other => panic!("{other:?}"),
    };
    assert_eq!(leases, 6);
}
