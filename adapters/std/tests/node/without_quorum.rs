//! A test of nodes that go on without a quorum, with real connections and disks.

use crate::clients::{acquire, name, raft, until};
use quorate::data::{self, Response};
use quorate::id::ClientId;
use quorate::lease::Table;
use quorate::time::Span;
use quorate_host::client::session::ReplyOf;
use quorate_host::config::settings::Settings;
use quorate_host::service::data::{Answer, Beside, Query};
use quorate_host::service::either::Extended;
use quorate_host::service::lease::table;
use quorate_host::wire::degraded::{accepting, age_in};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Hello, ReplyBody, Request, Welcome};
use quorate_kit::sockets::{self, Nodes};
use quorate_kit::{PATIENCE, Plan, await_some};
use quorate_std::client::{Client, Failure};
use quorate_std::node::Node;
use quorate_std::{GroupId, ServerConfig};
use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

const GROUP: GroupId = GroupId::new(1);
/// The timeout of a client that is to fail soon.
const BRIEFLY: Duration = Duration::from_millis(300);

type State = Beside<Table>;

/// Three nodes, which take changes without a quorum for so many seconds.
fn plan(seconds: u64) -> Plan {
    raft(3).with(move |it| it.max_divergence_duration(Duration::from_secs(seconds)))
}

/// Three running nodes, which take changes without a quorum for longer than a test lasts.
fn three() -> Nodes {
    Nodes::new(plan(600)).holding(sockets::State::Data).started()
}

/// Three new nodes that have counted 1 with a quorum, and the client that has asked for it.
///
/// If the first election is slow, a node takes the change alone. Then another group is started.
fn three_that_counted_one() -> (Nodes, Client<State>) {
    await_some("a new group that takes a change with a quorum", || {
        let nodes = three();
        let mut group = client(&nodes, PATIENCE);
        let (sum, age) = add(&mut group, 1).inspect_err(|failure| println!("{failure}")).ok()?;
        assert_eq!(sum, 1);
        age.is_none().then_some((nodes, group))
    })
}

fn client(nodes: &Nodes, timeout: Duration) -> Client<State> {
    Client::new(&nodes.addresses(), GROUP, timeout).unwrap()
}

/// Adds to the counter. Returns it, and how old the state of a node is that answered without a quorum.
fn add(client: &mut Client<State>, amount: i64) -> Result<(i64, Option<Span>), Failure> {
    let add = data::Command::Add { name: name("visits"), amount };
    match client.command_anyway(Extended::Second(add))? {
        (Extended::Second(Response::Count(count)), age) => Ok((count, age)),
        other => panic!("{other:?}"),
    }
}

fn count(client: &mut Client<State>) -> Result<(i64, Option<Span>), Failure> {
    match client.query_anyway(Extended::Second(Query::One { name: name("visits") }))? {
        (Extended::Second(Answer::Entry(entry)), age) => Ok((entry.count, age)),
        other => panic!("{other:?}"),
    }
}

/// Repeats a request until it is answered. A node answers without a quorum only after two seconds.
fn until_answered<T>(mut ask: impl FnMut() -> Result<T, Failure>) -> T {
    let start = Instant::now();
    loop {
        match ask() {
            Ok(answer) => return answer,
            Err(failure @ Failure::NoAnswer { .. }) => {
                assert!(start.elapsed() < PATIENCE, "{failure}");
            }
            Err(failure) => panic!("{failure}"),
        }
    }
}

#[test]
fn the_file_says_for_how_long_a_node_takes_changes() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("node.toml");
    let node = "[node]\nid = 1\nlisten = \"127.0.0.1:1\"\ndata = \"data\"\n";
    let member = "[[member]]\nid = 1\naddress = \"127.0.0.1:1\"\n";
    let load = |group: &str| {
        fs::write(&file, format!("{node}[consensus_group]\n{group}\n{member}")).unwrap();
        Settings::load(&file).map(|settings| settings.degraded.longest)
    };
    assert_eq!(load("max_divergence_duration_ms = 3000").unwrap(), Span::secs(3));
    assert_eq!(load("").unwrap(), Span::secs(30));
    let wrong = load("max_divergence_duration_ms = \"long\"").unwrap_err().to_string();
    assert!(wrong.contains("node.toml"), "{wrong}");
}

#[test]
fn a_change_without_a_quorum_survives_a_restart_and_is_merged() {
    let mut nodes = three();
    // An ordinary command, because the client repeats only such a one after an election.
    let one = Extended::Second(data::Command::Add { name: name("visits"), amount: 1 });
    client(&nodes, PATIENCE).command(one).unwrap();
    // The first node must have the change before it is alone.
    nodes.await_agreement();
    nodes.stop(2);
    nodes.stop(3);

    let mut alone = client(&nodes, PATIENCE);
    let (sum, age) = until_answered(|| add(&mut alone, 10));
    assert_eq!(sum, 11);
    assert!(age.is_some(), "the answer says that there was no quorum");
    // A client that does not accept such answers gets none, and a lease always needs a quorum.
    let add_more = data::Command::Add { name: name("visits"), amount: 100 };
    let refused = client(&nodes, BRIEFLY).command(Extended::Second(add_more));
    assert!(matches!(refused, Err(Failure::NoAnswer { .. })), "{refused:?}");
    let refused = alone.command_anyway(Extended::First(acquire("db", "ann")));
    let why = refused.unwrap_err().to_string();
    assert!(why.contains("no quorum, which this command needs"), "{why}");

    nodes.stop(1);
    nodes.plan = plan(3);
    let ServerConfig::Raft(config, settings) = nodes.config(1) else { panic!("it is a Raft node") };
    nodes.adopt(1, Node::start_mergeable(&config, settings, State::new(table()), None).unwrap());
    assert_eq!(until_answered(|| count(&mut alone)).0, 11);
    // It takes changes again, for three seconds, which began before that answer. A slow node only refuses sooner.
    let answered = Instant::now();
    let mut sum = 11;
    let refused = loop {
        let sent = answered.elapsed();
        match add(&mut alone, 1) {
            Ok((now, _)) => {
                assert!(sent < Duration::from_secs(15), "it takes a change after {sent:?}");
                sum += 1;
                assert_eq!(now, sum);
            }
            Err(refused) => break refused.to_string(),
        }
        // The time must run out before the room does.
        thread::sleep(Duration::from_millis(10));
    };
    assert!(refused.contains("takes no more changes"), "{refused}");
    assert_eq!(count(&mut alone).unwrap().0, sum, "it still answers reads");

    await_merge(&mut nodes, sum);
    let mut group = client(&nodes, PATIENCE);
    // An ordinary read waits for a leader, and the client then asks that node.
    group.query(Extended::Second(Query::One { name: name("visits") })).unwrap();
    assert_eq!(add(&mut group, 1), Ok((sum + 1, None)));
}

/// Three nodes that have counted 1, of which only the first still runs. It takes changes for a long time.
fn one_of_three() -> Nodes {
    let (mut nodes, mut group) = three_that_counted_one();
    nodes.await_agreement();
    nodes.stop(2);
    nodes.stop(3);
    let (sum, age) = count(&mut group).unwrap();
    assert!(sum == 1 && age.is_some());
    nodes
}

/// Starts the other nodes, and waits until the group has this sum.
fn await_merge(nodes: &mut Nodes, sum: i64) {
    nodes.start_all([2, 3]);
    let mut group = client(nodes, PATIENCE);
    until("the merge", || count(&mut group).unwrap() == (sum, None));
}

#[test]
fn a_repeated_request_gets_its_answer_when_the_quorum_is_back() {
    let mut nodes = one_of_three();
    let address = nodes.address(1);
    let add_ten = || {
        let mut stream = TcpStream::connect(&address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.write_all(&frame::encode(Kind::Hello, GROUP, &Hello::Client).unwrap()).unwrap();
        let _: Welcome = frame::read(&mut stream, &mut Vec::new(), Kind::Hello, GROUP).unwrap();
        let command =
            Extended::<(), _>::Second(data::Command::Add { name: name("visits"), amount: 10 });
        let request =
            quorate::replica::Request::Command { client: ClientId::new(7), sequence: 1, command };
        let request = Request { number: accepting(1), ask: Ask::<_, ()>::Submit(request) };
        stream.write_all(&frame::encode(Kind::Request, GROUP, &request).unwrap()).unwrap();
        let reply: ReplyOf<State> =
            frame::read(&mut stream, &mut Vec::new(), Kind::Reply, GROUP).unwrap();
        assert_eq!(reply.body, ReplyBody::Done(Extended::Second(Response::Count(11))));
        age_in(reply.number).unwrap()
    };
    let age = add_ten();
    await_merge(&mut nodes, 11);
    assert!(add_ten() >= age);
    assert_eq!(count(&mut client(&nodes, PATIENCE)), Ok((11, None)));
}

#[test]
fn a_disk_that_failed_once_takes_changes_again() {
    let mut nodes = one_of_three();
    let obstacle = nodes.folder(1).join("aside");
    fs::write(&obstacle, "a file in the place of the folder").unwrap();
    let mut alone = client(&nodes, PATIENCE);
    let began = Instant::now();
    assert!(matches!(add(&mut alone, 10), Err(Failure::Unknown { .. })));
    let refused = add(&mut alone, 100).unwrap_err();
    assert!(matches!(refused, Failure::NoAnswer { .. }), "{refused}");
    assert!(refused.to_string().contains("disk") && began.elapsed() < PATIENCE / 2, "{refused}");

    fs::remove_file(obstacle).unwrap();
    assert_eq!(until_answered(|| add(&mut alone, 1_000)).0, 1_011);
    nodes.restart(1);
    await_merge(&mut nodes, 1_011);
}

#[test]
fn a_request_is_not_sent_on_a_connection_that_has_ended() {
    let (mut nodes, mut group) = three_that_counted_one();
    nodes.stop_all();
    let add = Extended::Second(data::Command::Add { name: name("visits"), amount: 1 });
    let failure = group.within(BRIEFLY).command(add.clone()).unwrap_err();
    assert!(matches!(failure, Failure::NoAnswer { within: BRIEFLY, .. }), "{failure}");
    assert!(matches!(group.within(Duration::ZERO).command(add), Err(Failure::Refused(_))));
}
