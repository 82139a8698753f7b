//! A test of nodes that go on without a quorum, with real connections and disks.

use crate::ports::free_addresses;
use quorate::data::{self, Response};
use quorate::id::ClientId;
use quorate::lease::{self, Name, Table};
use quorate::time::Span;
use quorate_host::client::session::ReplyOf;
use quorate_host::config::Config;
use quorate_host::config::settings::Settings;
use quorate_host::service::data::{Answer, Beside, Query};
use quorate_host::service::either::Extended;
use quorate_host::service::lease::table;
use quorate_host::wire::degraded::{accepting, age_in};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Hello, ReplyBody, Request, Welcome};
use quorate_std::client::{Client, Failure};
use quorate_std::node::Node;
use quorate_std::{GroupId, ask};
use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

const GROUP: GroupId = GroupId::new(1);
const PATIENCE: Duration = Duration::from_secs(60);
/// The timeout of a client that is to fail soon.
const BRIEFLY: Duration = Duration::from_millis(300);

type State = Beside<Table>;

/// The configuration files of three nodes, which take changes without a quorum for three seconds, and the nodes' addresses.
fn files(folder: &Path) -> (Vec<PathBuf>, Vec<String>) {
    let addresses: Vec<_> = free_addresses(3).iter().map(ToString::to_string).collect();
    let mut group = "[consensus_group]\nmax_divergence_duration_ms = 3000\n".to_owned();
    for (id, address) in (1..).zip(&addresses) {
        writeln!(group, "[[member]]\nid = {id}\naddress = \"{address}\"").unwrap();
    }
    let write = |(id, address): (usize, &String)| {
        let path = folder.join(format!("{id}.toml"));
        let node = format!("[node]\nid = {id}\nlisten = \"{address}\"\ndata = \"{id}\"\n");
        fs::write(&path, node + &group).unwrap();
        path
    };
    ((1..).zip(&addresses).map(write).collect(), addresses)
}

fn start(file: &Path) -> Node {
    let (config, settings) = (Config::load(file).unwrap(), Settings::load(file).unwrap());
    Node::start_mergeable(&config, settings, State::new(table()), None).unwrap()
}

fn stop(node: Node) {
    node.stop();
    node.wait().unwrap();
}

fn client(addresses: &[String], timeout: Duration) -> Client<State> {
    Client::new(addresses, GROUP, timeout).unwrap()
}

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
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
fn a_change_without_a_quorum_survives_a_restart_and_is_merged() {
    let folder = tempfile::tempdir().unwrap();
    let (files, addresses) = files(folder.path());
    let mut nodes: Vec<_> = files.iter().map(|it| start(it)).collect();
    // An ordinary command, because the client repeats only such a one after an election.
    let one = Extended::Second(data::Command::Add { name: name("visits"), amount: 1 });
    client(&addresses, PATIENCE).command(one).unwrap();
    // The first node must have the change before it is alone.
    let is_applied = |address| ask::status(address, GROUP, PATIENCE).unwrap().applied;
    while is_applied(&addresses[0]) < addresses.iter().map(|it| is_applied(it)).max().unwrap() {
        thread::sleep(Duration::from_millis(10));
    }
    nodes.drain(1..).for_each(stop);

    let mut alone = client(&addresses, PATIENCE);
    let (sum, age) = until_answered(|| add(&mut alone, 10));
    assert_eq!(sum, 11);
    assert!(age.is_some(), "the answer says that there was no quorum");
    // A client that does not accept such answers gets none, and a lease always needs a quorum.
    let add_more = data::Command::Add { name: name("visits"), amount: 100 };
    let refused = client(&addresses, BRIEFLY).command(Extended::Second(add_more));
    assert!(matches!(refused, Err(Failure::NoAnswer { .. })), "{refused:?}");
    let (scope, holder, duration) = (name("db"), name("ann"), Span::secs(60));
    let acquire = lease::Command::Acquire { scope, holder, duration };
    let refused = alone.command_anyway(Extended::First(acquire));
    let why = refused.unwrap_err().to_string();
    assert!(why.contains("no quorum, which this command needs"), "{why}");

    nodes.drain(..).for_each(stop);
    nodes.push(start(&files[0]));
    assert_eq!(until_answered(|| count(&mut alone)).0, 11);
    // It takes changes again, for three seconds.
    let start_of_changes = Instant::now();
    let mut sum = 11;
    let refused = loop {
        match add(&mut alone, 1) {
            Ok((now, _)) => {
                sum += 1;
                assert_eq!(now, sum);
            }
            Err(refused) => break refused.to_string(),
        }
        // The time must run out before the room does.
        thread::sleep(Duration::from_millis(10));
        let lasted = start_of_changes.elapsed();
        assert!(lasted < Duration::from_secs(15), "it takes changes for {lasted:?}");
    };
    assert!(refused.contains("takes no more changes"), "{refused}");
    assert_eq!(count(&mut alone).unwrap().0, sum, "it still answers reads");

    nodes.extend(files[1..].iter().map(|it| start(it)));
    let mut group = client(&addresses, PATIENCE);
    let (began, mut merged) = (Instant::now(), (0, None));
    while merged != (sum, None) {
        assert!(began.elapsed() < PATIENCE, "{merged:?}, and the group should have {sum}");
        merged = count(&mut group).unwrap();
    }
    assert_eq!(add(&mut group, 1), Ok((sum + 1, None)));
    nodes.into_iter().for_each(stop);
}

/// Three nodes that have counted 1, of which only the first still runs. It takes changes for a long time.
fn one_of_three(folder: &Path) -> (Node, Vec<PathBuf>, Vec<String>) {
    let (files, addresses) = files(folder);
    for file in &files {
        fs::write(file, fs::read_to_string(file).unwrap().replace("= 3000", "= 600000")).unwrap();
    }
    let mut nodes: Vec<_> = files.iter().map(|it| start(it)).collect();
    let mut group = client(&addresses, PATIENCE);
    assert_eq!(add(&mut group, 1), Ok((1, None)));
    let status = |address: &String| ask::status(address, GROUP, PATIENCE).unwrap();
    while addresses.iter().any(|it| status(it).last > status(&addresses[0]).applied) {
        thread::sleep(Duration::from_millis(10));
    }
    nodes.drain(1..).for_each(stop);
    let (sum, age) = count(&mut group).unwrap();
    assert!(sum == 1 && age.is_some());
    (nodes.remove(0), files, addresses)
}

/// Starts the other nodes, and waits until the group has this sum.
fn await_merge(files: &[PathBuf], addresses: &[String], sum: i64) -> Vec<Node> {
    let nodes = files[1..].iter().map(|it| start(it)).collect();
    let (mut group, began) = (client(addresses, PATIENCE), Instant::now());
    while count(&mut group).unwrap() != (sum, None) {
        assert!(began.elapsed() < PATIENCE, "{:?}", count(&mut group));
        thread::sleep(Duration::from_millis(10));
    }
    nodes
}

#[test]
fn a_repeated_request_gets_its_answer_when_the_quorum_is_back() {
    let folder = tempfile::tempdir().unwrap();
    let (first, files, addresses) = one_of_three(folder.path());
    let add_ten = || {
        let mut stream = TcpStream::connect(&addresses[0]).unwrap();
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
    let others = await_merge(&files, &addresses, 11);
    assert!(add_ten() >= age);
    assert_eq!(count(&mut client(&addresses, PATIENCE)), Ok((11, None)));
    others.into_iter().chain([first]).for_each(stop);
}

#[test]
fn a_disk_that_failed_once_takes_changes_again() {
    let folder = tempfile::tempdir().unwrap();
    let (first, files, addresses) = one_of_three(folder.path());
    let obstacle = folder.path().join("1/aside");
    fs::write(&obstacle, "a file in the place of the folder").unwrap();
    let mut alone = client(&addresses, PATIENCE);
    let began = Instant::now();
    assert!(matches!(add(&mut alone, 10), Err(Failure::Unknown { .. })));
    let refused = add(&mut alone, 100).unwrap_err();
    assert!(matches!(refused, Failure::NoAnswer { .. }), "{refused}");
    assert!(refused.to_string().contains("disk") && began.elapsed() < PATIENCE / 2, "{refused}");

    fs::remove_file(obstacle).unwrap();
    assert_eq!(until_answered(|| add(&mut alone, 1_000)).0, 1_011);
    stop(first);
    let first = start(&files[0]);
    await_merge(&files, &addresses, 1_011).into_iter().chain([first]).for_each(stop);
}

#[test]
fn a_request_is_not_sent_on_a_connection_that_has_ended() {
    let folder = tempfile::tempdir().unwrap();
    let (files, addresses) = files(folder.path());
    let nodes: Vec<_> = files.iter().map(|it| start(it)).collect();
    let mut group = client(&addresses, PATIENCE);
    assert_eq!(add(&mut group, 1), Ok((1, None)));
    nodes.into_iter().for_each(stop);
    let add = Extended::Second(data::Command::Add { name: name("visits"), amount: 1 });
    let failure = group.within(BRIEFLY).command(add.clone()).unwrap_err();
    assert!(matches!(failure, Failure::NoAnswer { within: BRIEFLY, .. }), "{failure}");
    assert!(matches!(group.within(Duration::ZERO).command(add), Err(Failure::Refused(_))));
}
