//! A shop on four nodes with TLS, one of which may lie: `cargo run -p quorate-tokio --example shop`.
//!
//! `shop.rs` is the state machine. This file starts its nodes in one process, with real sockets and disks. It kills the leader, loses
//! the quorum, gets it back, and adds a fifth node. Add `-- --log` to see what the nodes say.
//!
//! Your own crate needs the feature `authority` to make certificates in this way.

mod shop;

use quorate_host::tls::Authority;
use quorate_tokio::application::Hosted;
use quorate_tokio::{
    Asker, Builder, Change, Group, GroupSetup, Guarantee, Keys, Mode, NewMember, Node, Role,
    ServerConfig,
};
use shop::Command::{Deliver, Sell, Visit};
use shop::Shop;
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};
use tracing_subscriber::filter::LevelFilter;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The timeout of each request. It is long, because the machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);

/// What the nodes are started from. In production each has its own machine, and only its own key and certificate.
struct Site {
    setup: GroupSetup,
    keys: BTreeMap<u64, Keys>,
    authority: Authority,
    folder: TempDir,
}

impl Site {
    /// Lists a member. It has one address for Raft, one for PBFT, and a key for its votes.
    fn list(&mut self, id: u64, [raft, pbft]: [String; 2]) -> Result<()> {
        let keys = Keys::generate()?;
        self.setup = self.setup.clone().signing_member(id, raft, pbft, keys.public());
        self.keys.insert(id, keys);
        Ok(())
    }

    fn config(&self, id: u64) -> Result<ServerConfig> {
        let node = self.setup.node(id, self.folder.path().join(id.to_string())).explicit_founding();
        Ok(node.keys(self.keys[&id].clone()).identity(self.authority.node(id)?).build()?)
    }

    /// Starts a node from its data folder. If the folder is empty, the node waits for the founding.
    async fn start(&self, id: u64) -> Result<Node<Hosted<Shop>>> {
        Ok(Node::run(Builder::application(self.config(id)?)).await?)
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    // Nodes log to the program's subscriber of `tracing`, or else to standard error.
    if !std::env::args().any(|it| it == "--log") {
        tracing_subscriber::fmt().with_max_level(LevelFilter::ERROR).init();
    }
    timeout(5 * PATIENCE, story()).await??;
    println!("shop: ok");
    Ok(())
}

async fn story() -> Result<()> {
    // The clerk signs critical commands, and the operator changes the members.
    let (clerk, operator, mut free) = (Keys::generate()?, Keys::generate()?, free_addresses());
    let setup = GroupSetup::new().client(1, clerk.public()).operator(operator.public());
    // All nodes share one disk, which may be busy. So they wait longer than usual for each other.
    let setup = setup.election_timeout(Duration::from_millis(300));
    let mut site = Site {
        setup: setup.request_timeout(Duration::from_secs(4)),
        keys: BTreeMap::new(),
        authority: Authority::generate(1)?,
        folder: tempfile::tempdir()?,
    };
    for id in 1..=4 {
        site.list(id, [free()?, free()?])?;
    }
    let mut nodes = BTreeMap::new();
    for id in 1..=4 {
        nodes.insert(id, site.start(id).await?);
    }
    let administrator = site.authority.client(Role::Administer)?;
    Asker::new(Some(administrator.clone())).found(&site.config(1)?, PATIENCE).await?;

    // One handle takes all commands. The state machine says which way each one goes.
    let shop = Group::<Shop>::connect(&site.setup, Some(administrator))?;
    let shop = shop.signed_by(clerk)?.within(PATIENCE);
    shop.propose(Deliver(tea(), 10)).await?; // Critical: PBFT orders it, so no liar can undo it.
    assert!(shop.propose(Sell(tea())).await?); // Normal: Raft orders it.
    assert!(!shop.propose(Sell("milk".into())).await?, "there is no milk");
    shop.propose(Visit).await?; // Mergeable: with a quorum, Raft orders it too.
    check(&shop, (9, 1), "four nodes have taken a delivery, a sale and a visit").await?;

    // Three of four nodes are a quorum for both protocols.
    let leader = leader_of(&shop).await?;
    nodes.remove(&leader).ok_or("the leader is no node")?.kill().await?;
    println!("shop: node {leader} was the leader and is dead");
    assert!(shop.propose(Sell(tea())).await?);
    shop.propose(Deliver(tea(), 5)).await?;
    check(&shop, (13, 1), "three nodes have taken a sale and a delivery").await?;

    // Two are none. A node's own handle asks that node first, and tells what it notices.
    let (second, node) = nodes.pop_last().ok_or("no node runs")?;
    node.kill().await?;
    let near = nodes.values().next().ok_or("no node runs")?.group().within(PATIENCE);
    let mut changes = near.changes();
    while changes.next().await? != Change::Mode(Mode::WithoutQuorum) {}
    println!("shop: node {second} is dead too, and the quorum is lost");
    assert!(near.within(Duration::from_secs(1)).propose(Sell(tea())).await.is_err());
    near.propose(Visit).await?;
    near.propose(Visit).await?;
    let read = near.read(tea(), Guarantee::PossiblyStale).await?;
    let age = read.age.ok_or("an answer without a quorum has an age")?;
    assert_eq!(read.answer, (13, 3));
    println!("shop: a sale has failed, two visits count: tea 13, visits 3, at most {age:?} old");

    // The dead nodes recover from their disks, and the group merges the two visits.
    for id in [leader, second] {
        nodes.insert(id, site.start(id).await?);
    }
    while shop.read(tea(), Guarantee::Linearizable).await?.answer.1 < 3 {
        sleep(Duration::from_millis(50)).await;
    }
    check(&shop, (13, 3), "the quorum is back, and the visits are merged").await?;

    // The four learn of the fifth node from the operator's command. None of them is started again.
    site.list(5, [free()?, free()?])?;
    let fifth = site.config(5)?;
    shop.signed_by(operator)?.add_member(NewMember::of(&fifth)?).await?;
    nodes.insert(5, Node::join(fifth, &nodes[&1].address().to_string()).await?);
    assert_eq!(shop.members().await?.len(), 5);
    println!("shop: node 5 has joined");

    // A critical command needs four of five nodes. So without node 4 it needs the new one.
    nodes.remove(&4).ok_or("node 4 does not run")?.shutdown().await?;
    shop.propose(Deliver(tea(), 7)).await?;
    check(&shop, (20, 3), "node 4 has stopped, and the others have taken a delivery").await?;
    // Members that lag sign an earlier state.
    let signed = async {
        while shop.read(tea(), Guarantee::Signed).await?.answer != (20, 3) {}
        Result::Ok(())
    };
    timeout(PATIENCE, signed).await??;
    println!("shop: two members have signed that answer, so no liar has made it up");

    for node in nodes.into_values() {
        node.shutdown().await?;
    }
    Ok(())
}

fn tea() -> String {
    "tea".to_owned()
}

/// Checks the stock of tea and the visits. The read shows every command that a quorum has acknowledged.
async fn check(shop: &Group<Shop>, expected: (i64, i64), stage: &str) -> Result<()> {
    let (stock, visits) = shop.read(tea(), Guarantee::Linearizable).await?.answer;
    println!("shop: {stage}: tea {stock}, visits {visits}");
    assert_eq!((stock, visits), expected);
    Ok(())
}

async fn leader_of(shop: &Group<Shop>) -> Result<u64> {
    let mut changes = shop.changes();
    loop {
        if let Change::Leader(Some(node)) = changes.next().await? {
            return Ok(node.number());
        }
    }
}

/// Finds free ports. Outgoing connections get higher ones, so none of these takes the port of a dead node.
fn free_addresses() -> impl FnMut() -> Result<String> {
    let first = 10_000 + std::process::id() % 1_000 * 20;
    let mut all = (first..32_768).map(|port| format!("127.0.0.1:{port}"));
    move || Ok(all.find(|it| TcpListener::bind(it).is_ok()).ok_or("no port is free")?)
}
