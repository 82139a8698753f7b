//! A test of nodes on tokio that go on without a quorum.

use crate::ports::free_addresses;
use crate::tally::Tally;
use quorate::data::{Command, Response};
use quorate::lease::{self, Name, Table};
use quorate::time::Span;
use quorate_host::config::settings::Settings;
use quorate_host::service::data::{Answer, Beside, Query};
use quorate_host::service::either::Extended;
use quorate_host::service::lease::table;
use quorate_tokio::{Config, Failure, GroupId, Handle, Node, SESSIONS};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(60);

type State = Beside<Table>;

/// The configuration files of three nodes, and the nodes' addresses.
pub(crate) fn files(folder: &Path) -> (Vec<String>, Vec<String>) {
    let addresses: Vec<_> = free_addresses(3).iter().map(ToString::to_string).collect();
    let mut group = String::new();
    for (id, address) in (1..).zip(&addresses) {
        writeln!(group, "[[member]]\nid = {id}\naddress = \"{address}\"").unwrap();
    }
    let write = |(id, address): (usize, &String)| {
        let path = folder.join(format!("{id}.toml"));
        let node = format!("[node]\nid = {id}\nlisten = \"{address}\"\ndata = \"{id}\"\n");
        fs::write(&path, node + &group).unwrap();
        path.to_str().unwrap().to_owned()
    };
    ((1..).zip(&addresses).map(write).collect(), addresses)
}

async fn start(file: &str) -> Node<State> {
    let file = Path::new(file);
    let (config, settings) = (Config::load(file).unwrap(), Settings::load(file).unwrap());
    Node::start_mergeable(&config, settings, State::new(table()), None).await.unwrap()
}

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

/// Adds to the counter, and returns it.
async fn add(handle: &Handle<State>, amount: i64) -> Result<(i64, Option<Span>), Failure> {
    let add = Command::Add { name: name("visits"), amount };
    match handle.propose_anyway(Extended::Second(add)).await? {
        (Extended::Second(Response::Count(count)), age) => Ok((count, age)),
        other => panic!("{other:?}"),
    }
}

async fn count(handle: &Handle<State>) -> (i64, Option<Span>) {
    let query = Extended::Second(Query::One { name: name("visits") });
    match handle.read_anyway(query).await.unwrap() {
        (Extended::Second(Answer::Entry(entry)), age) => (entry.count, age),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_takes_changes_without_a_quorum_and_the_group_merges_them() {
    let folder = tempfile::tempdir().unwrap();
    let (files, addresses) = files(folder.path());
    let first = start(&files[0]).await;
    let (second, third) = (start(&files[1]).await, start(&files[2]).await);
    let group = Handle::<State>::new(&addresses, GroupId::new(1), PATIENCE).unwrap();
    // An ordinary command, because the client repeats only such a one after an election.
    group
        .propose(Extended::Second(Command::Add { name: name("visits"), amount: 1 }))
        .await
        .unwrap();
    second.shutdown().await.unwrap();
    third.shutdown().await.unwrap();

    let alone = Handle::<State>::new(&addresses, GroupId::new(1), PATIENCE).unwrap();
    let answered = async {
        loop {
            match add(&alone, 10).await {
                Ok(answer) => return answer,
                Err(failure) => assert!(matches!(failure, Failure::NoAnswer { .. }), "{failure}"),
            }
        }
    };
    // A node answers without a quorum only after two seconds.
    let (sum, age) = timeout(PATIENCE, answered).await.unwrap();
    assert!(sum == 11 && age.is_some(), "{sum}, {age:?}");
    let (read, age) = count(&alone).await;
    assert!(read == 11 && age.is_some(), "{read}, {age:?}");
    let add_more = Command::Add { name: name("visits"), amount: 100 };
    let refused =
        alone.within(Duration::from_millis(300)).propose(Extended::Second(add_more)).await;
    assert!(matches!(refused, Err(Failure::NoAnswer { .. })), "{refused:?}");
    let (scope, holder, duration) = (name("db"), name("ann"), Span::secs(60));
    let acquire = lease::Command::Acquire { scope, holder, duration };
    let refused = alone.propose_anyway(Extended::First(acquire)).await.unwrap_err().to_string();
    assert!(refused.contains("no quorum, which this command needs"), "{refused}");

    let (second, third) = (start(&files[1]).await, start(&files[2]).await);
    let merged = async { while count(&group).await != (11, None) {} };
    timeout(PATIENCE, merged).await.unwrap();
    for node in [first, second, third] {
        node.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_state_machine_is_read_at_once_while_other_requests_wait() {
    let folder = tempfile::tempdir().unwrap();
    let (files, addresses) = files(folder.path());
    let start = async |file: &str| {
        Node::start(&Config::load(Path::new(file)).unwrap(), Tally::default()).await.unwrap()
    };
    let (first, second, third) =
        (start(&files[0]).await, start(&files[1]).await, start(&files[2]).await);
    let group = Handle::<Tally>::new(&addresses, GroupId::new(1), 10 * PATIENCE).unwrap();
    assert_eq!(group.propose(7).await, Ok(1));
    let is_everywhere = async || {
        let all: Vec<_> = group.status().await.into_iter().map(|it| it.1.unwrap()).collect();
        all.iter().all(|it| it.last == all[0].applied)
    };
    timeout(PATIENCE, async { while !is_everywhere().await {} }).await.unwrap();
    second.shutdown().await.unwrap();
    third.shutdown().await.unwrap();
    let lost = Instant::now();
    first.shutdown().await.unwrap();
    // The leader has closed the connection. Once the handle has seen that, it knows that no node has received this.
    tokio::time::sleep(Duration::from_millis(500)).await;
    let brief = group.within(Duration::from_millis(300));
    assert!(matches!(brief.propose(8).await, Err(Failure::NoAnswer { .. })));

    let first = start(&files[0]).await;
    for group in std::iter::repeat_n(group.clone(), 2 * SESSIONS) {
        tokio::spawn(async move { group.read(()).await });
    }
    for _ in 0..2 {
        let least = Span::from(lost.elapsed());
        let (numbers, age) = timeout(PATIENCE, group.read_anyway(())).await.unwrap().unwrap();
        assert!(numbers == [7] && age >= Some(least), "{numbers:?}, {age:?}, {least:?}");
    }
    let refused = timeout(PATIENCE, group.propose_anyway(9)).await.unwrap().unwrap_err();
    assert!(refused.to_string().contains("no quorum, which this command needs"), "{refused}");
    let failure = timeout(PATIENCE, brief.read(())).await.unwrap().unwrap_err();
    assert!(failure.to_string().contains("other requests were under way"), "{failure}");
    first.shutdown().await.unwrap();
}
