//! A replicated key-value store. Its three nodes run in one process, with real files and real sockets.
//!
//! `cargo run -p quorate-tokio --example kv` writes and reads a value, kills the leader, writes with the
//! other two nodes, and restarts the killed node from its data folder.

use quorate_tokio::application::Hosted;
use quorate_tokio::{
    Application, Asker, Builder, Group, GroupSetup, Guarantee, Node, Position, ServerConfig,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

/// The replicated state: every node holds a copy.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Store(BTreeMap<String, String>);

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Command {
    Set(String, String),
    Remove(String),
}

impl Application for Store {
    type Command = Command;
    type Response = Option<String>; // The previous value.
    type Query = String;
    type Answer = Option<String>;

    fn apply(&mut self, _: Position, command: &Command) -> Option<String> {
        match command.clone() {
            Command::Set(key, value) => self.0.insert(key, value),
            Command::Remove(key) => self.0.remove(&key),
        }
    }

    fn answer(&self, key: &String) -> Option<String> {
        self.0.get(key).cloned()
    }
}

type Error = Box<dyn std::error::Error>;

const PATIENCE: Duration = Duration::from_secs(30);

fn main() -> Result<(), Error> {
    let folder = tempfile::tempdir()?;
    let members = free_addresses()?.into_iter();
    let setup = members.fold(GroupSetup::new(), |it, (id, address)| it.member(id, address));
    let config = |id: u64| {
        setup.node(id, folder.path().join(format!("node-{id}"))).explicit_founding().build()
    };
    let mut nodes = BTreeMap::new();
    for id in 1..=3 {
        nodes.insert(id, start(config(id)?)?);
    }
    // An operator does this once. Nodes with empty folders wait for it, so lost disks found no second group.
    let tasks = Runtime::new()?;
    tasks.block_on(Asker::new(None).found(&config(1)?, PATIENCE))?;

    // A service clones the handle into its tasks, and writes `group.propose(command).await`.
    let group = nodes[&1].1.group();
    let any_node = nodes[&1].1.handle(); // It asks all nodes for their status.
    let propose = |command| tasks.block_on(group.propose(command));
    let set = |value: &str| propose(Command::Set("colour".to_owned(), value.to_owned()));
    let get = |from: &Group<Store>| {
        tasks.block_on(from.read("colour".to_owned(), Guarantee::Linearizable)).map(|it| it.answer)
    };
    let status = || tasks.block_on(any_node.status()).into_iter().filter_map(|(_, it)| it.ok());

    assert_eq!(set("red")?, None);
    assert_eq!(set("blue")?.as_deref(), Some("red"));
    assert_eq!(get(&group)?.as_deref(), Some("blue"));
    println!("kv: the colour is blue");

    let leader = until(|| status().find(|node| node.role == "leader")).node;
    let (runtime, _) = nodes.remove(&leader).ok_or("no such node")?;
    runtime.shutdown_background(); // The node stops at once, as in a power cut.
    println!("kv: node {leader} was the leader and is dead");

    assert_eq!(set("green")?.as_deref(), Some("blue"));
    assert_eq!(get(&group)?.as_deref(), Some("green"));
    println!("kv: the other two have elected a leader, and the colour is green");

    // The threads of the killed node may lock its data folder for a moment longer.
    nodes.insert(leader, until(|| start(config(leader).ok()?).ok()));
    until(|| {
        let applied: Vec<u64> = status().map(|node| node.applied).collect();
        (applied.len() == 3 && applied.iter().all(|it| *it == applied[0])).then_some(())
    });
    let restarted = nodes[&leader].1.group(); // It asks this node first.
    assert_eq!(get(&restarted)?.as_deref(), Some("green"));
    println!("kv: node {leader} has restarted from its disk and caught up");

    assert_eq!(propose(Command::Remove("colour".to_owned()))?.as_deref(), Some("green"));
    for (runtime, node) in nodes.into_values() {
        runtime.block_on(node.shutdown())?;
    }
    println!("kv: ok");
    Ok(())
}

/// Starts a node on a runtime of its own, so that the example can kill it.
fn start(config: ServerConfig) -> Result<(Runtime, Node<Hosted<Store>>), Error> {
    let runtime = Runtime::new()?;
    let node = runtime.block_on(Node::run(Builder::raft_application(config)))?;
    Ok((runtime, node))
}

/// Three addresses with ports that no program uses.
fn free_addresses() -> Result<BTreeMap<u64, String>, Error> {
    let sockets = [1, 2, 3].map(|id| (id, TcpListener::bind("127.0.0.1:0")));
    sockets.into_iter().map(|(id, socket)| Ok((id, socket?.local_addr()?.to_string()))).collect()
}

/// Calls `found` until it returns something.
fn until<T>(mut found: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(began.elapsed() < PATIENCE, "waited for {PATIENCE:?} in vain");
        std::thread::sleep(Duration::from_millis(10));
    }
}
