//! The handles with which the tests reach the kit's nodes, and what several tests ask through them.

use quorate::lease::{self, Name};
use quorate::time::Span;
use quorate_host::wire::diagnostics::FIGURES;
use quorate_kit::shop::{Command, Shop};
use quorate_kit::sockets::Nodes;
use quorate_kit::{Kind, PATIENCE, Plan, Runtime};
use quorate_tokio::application::{self, Hosted};
use quorate_tokio::{Failure, Group, Handle, Service};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The shop through the handle for any [`Service`].
pub(crate) type ShopHandle = Handle<Hosted<Shop>>;

pub(crate) fn raft(founders: u8) -> Plan {
    Plan::of(Kind::Raft).founders(founders)
}

pub(crate) fn on_tokio(plan: Plan) -> Nodes {
    Nodes::new(plan).on(Runtime::Tokio)
}

/// A handle with the addresses of all founders.
pub(crate) fn connect<S: Service>(nodes: &Nodes) -> Handle<S> {
    Handle::new(&nodes.addresses(), nodes.group(), PATIENCE).unwrap()
}

/// The handle that a node provides.
pub(crate) fn handle_of(nodes: &Nodes, id: u8) -> ShopHandle {
    nodes.on_tokio(id).handle().within(PATIENCE)
}

/// The handle that a node provides to its application.
pub(crate) fn group_of(nodes: &Nodes, id: u8) -> Group<Shop> {
    nodes.on_tokio::<Hosted<Shop>>(id).group().within(PATIENCE)
}

/// Lists a number, and returns how many are listed.
pub(crate) async fn order(handle: &ShopHandle, number: u64) -> Result<u64, Failure> {
    let command = application::Command::Own(Command::Order(number, String::new()));
    Ok(handle.propose(command).await?.own().unwrap() as u64)
}

/// All listed numbers, in the order in which they were applied.
pub(crate) async fn orders(handle: &ShopHandle) -> Vec<u64> {
    handle.read(None).await.unwrap().orders
}

pub(crate) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(crate) fn acquire(scope: &str, holder: &str) -> lease::Command {
    lease::Command::Acquire { scope: name(scope), holder: name(holder), duration: Span::secs(600) }
}

/// One counter of a node.
pub(crate) async fn figure(nodes: &Nodes, id: u8, name: &str) -> u64 {
    let all = quorate_tokio::answer(&nodes.address(id), nodes.group(), PATIENCE, FIGURES).await;
    let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok();
    all.unwrap().lines().find_map(value).unwrap()
}

/// Calls `holds` until it is true. `what` names the event in the failure.
pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let looking = async {
        while !holds().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(timeout(PATIENCE, looking).await.is_ok(), "waited in vain for {what}");
}
