//! A shop gets its second release while a clerk works: `cargo run -p quorate-tokio --example upgrade`.
//!
//! `first.rs` and `second.rs` are the releases. Three nodes run in one process, with real sockets and disks. They are upgraded one by
//! one, and one returns to the first release on the way. Then the second release restores a backup of the first. Add `-- --log` to
//! see what the nodes say.

mod first;
mod second;

use first::Command::{Deliver, Sell};
use quorate_tokio::application::Hosted;
use quorate_tokio::{
    Asker, Builder, Failure, Group, GroupSetup, Guarantee, Node, Recovery, ServerConfig, restore,
};
use second::Command::Refund;
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::watch;
use tracing_subscriber::filter::LevelFilter;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The timeout of each request. It is long, because the machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);

enum Running {
    First(Node<Hosted<first::Shop>>),
    Second(Node<Hosted<second::Shop>>),
}

struct Site {
    setup: GroupSetup,
    folder: TempDir,
    nodes: BTreeMap<u64, Running>,
}

impl Site {
    fn config(&self, id: u64) -> Result<ServerConfig> {
        Ok(self
            .setup
            .node(id, self.folder.path().join(id.to_string()))
            .explicit_founding()
            .build()?)
    }

    async fn stop(&mut self, id: u64) -> Result<()> {
        match self.nodes.remove(&id) {
            Some(Running::First(node)) => Ok(node.shutdown().await?),
            Some(Running::Second(node)) => Ok(node.shutdown().await?),
            None => Ok(()),
        }
    }

    async fn restart(&mut self, id: u64, version: u32) -> Result<()> {
        self.stop(id).await?;
        let config = self.config(id)?;
        let node = match version {
            1 => Running::First(Node::run(Builder::raft_application(config)).await?),
            _ => Running::Second(Node::run(Builder::raft_application(config)).await?),
        };
        self.nodes.insert(id, node);
        Ok(())
    }
}

/// What the clerk was told.
#[derive(Clone, Copy, Default)]
struct Ledger {
    stock: u64,
    /// The sales by the rule of each release.
    sales: [u64; 2],
}

/// Delivers and sells with a client of the first release. Each response must follow from all earlier ones, so it fails if a node
/// loses a command or replays one by another rule.
async fn clerk(shop: Group<first::Shop>, told: watch::Sender<Ledger>) -> Result<Ledger> {
    let mut it = *told.borrow();
    while told.send(it).is_ok() {
        let delivered = shop.propose(Deliver(10)).await?;
        assert_eq!(delivered, it.stock + 10);
        it.stock = shop.propose(Sell(7)).await?;
        match delivered - it.stock {
            7 if it.sales[1] == 0 => it.sales[0] += 1,
            5 => it.sales[1] += 1,
            sold => panic!("{sold} items were sold after these sales: {:?}", it.sales),
        }
    }
    Ok(it)
}

#[tokio::main]
async fn main() -> Result<()> {
    if !std::env::args().any(|it| it == "--log") {
        tracing_subscriber::fmt().with_max_level(LevelFilter::ERROR).init();
    }
    tokio::time::timeout(5 * PATIENCE, story()).await??;
    println!("upgrade: ok");
    Ok(())
}

async fn story() -> Result<()> {
    // Outgoing connections get higher ports, so none of them takes that of a stopped node.
    let ports = 10_000 + std::process::id() % 1_000 * 20..32_768;
    let free = ports.map(|it| format!("127.0.0.1:{it}")).filter(|it| TcpListener::bind(it).is_ok());
    let setup =
        (1..=3).zip(free).fold(GroupSetup::new(), |it, (id, address)| it.member(id, address));
    let mut site = Site { setup, folder: tempfile::tempdir()?, nodes: BTreeMap::new() };
    for id in 1..=3 {
        site.restart(id, 1).await?;
    }
    Asker::new(None).found(&site.config(1)?, PATIENCE).await?;
    let old = Group::<first::Shop>::connect(&site.setup, None)?.within(PATIENCE);
    let new = Group::<second::Shop>::connect(&site.setup, None)?.within(PATIENCE);

    old.propose(Deliver(100)).await?;
    let (saved, backup) = (old.propose(Sell(7)).await?, site.folder.path().join("backup"));
    old.backup(&backup).await?;
    println!("upgrade: version 1 has saved a backup with a stock of {saved}");

    let (told, mut ledger) = watch::channel(Ledger { stock: saved, ..Ledger::default() });
    let clerk = tokio::spawn(clerk(old, told));
    for (id, version) in [(1, 2), (2, 2), (1, 1), (3, 2)] {
        site.restart(id, version).await?;
        let before = ledger.borrow().sales[0];
        ledger.wait_for(|it| it.sales[0] > before + 50).await?;
        assert!(matches!(new.propose(Refund).await, Err(Failure::Refused(_))));
        println!(
            "upgrade: node {id} runs version {version}; the old rule holds, and refunds are refused"
        );
    }
    site.restart(1, 2).await?;
    ledger.wait_for(|it| it.sales[1] > 50).await?;
    drop(ledger);
    let Ledger { stock, sales: [before, after] } = clerk.await??;
    assert_eq!(new.propose(Refund).await?, stock + 1);
    println!(
        "upgrade: the group has version 2, with {before} sales by the old rule and {after} by the new one"
    );

    for id in 1..=3 {
        site.restart(id, 2).await?;
    }
    assert_eq!(new.read((), Guarantee::Linearizable).await?.answer, stock + 1);
    println!("upgrade: all nodes have replayed both kinds with their results");
    let refusal =
        site.restart(1, 1).await.err().ok_or("version 1 has opened the data of version 2")?;
    println!("upgrade: version 1 is now refused: {refusal}");

    for id in 1..=3 {
        site.stop(id).await?;
        std::fs::remove_dir_all(site.folder.path().join(id.to_string()))?;
    }
    restore(Recovery::raft_application::<second::Shop>(site.config(1)?), &backup).await?;
    site.restart(1, 2).await?;
    let restored = Group::<second::Shop>::connect(&site.setup, None)?.within(PATIENCE);
    assert_eq!(restored.propose(Refund).await?, saved + 1);
    println!("upgrade: version 2 has restored the backup, and takes refunds");
    site.stop(1).await
}
