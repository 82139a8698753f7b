//! The handles with which the tests reach the kit's nodes, and what several tests ask through them.

use quorate::lease::{self, Name};
use quorate::time::Span;
use quorate_kit::shop::{Command, Shop};
use quorate_kit::sockets::Nodes;
use quorate_kit::{Kind, PATIENCE, Plan, await_some};
use quorate_std::{
    Application, Change, Client, Failure, Group, Guarantee, Node, NodeId, Role, Service,
};
use std::fmt::Debug;

pub(crate) fn raft(founders: u8) -> Plan {
    Plan::of(Kind::Raft).founders(founders)
}

/// A client with the addresses of all founders.
pub(crate) fn client<S: Service>(nodes: &Nodes) -> Client<S> {
    Client::new(&nodes.addresses(), nodes.group(), PATIENCE).unwrap()
}

/// The handle of a program without a node. The role counts only with TLS.
pub(crate) fn connect<A: Application>(nodes: &Nodes, role: Role) -> Group<A> {
    Group::connect(&nodes.setup(), nodes.identity(role)).unwrap().within(PATIENCE)
}

/// The handle that a node provides.
pub(crate) fn group_of<A: Application>(nodes: &Nodes, id: u8) -> Group<A> {
    nodes.on_threads(id).group().unwrap().within(PATIENCE)
}

pub(crate) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(crate) fn acquire(scope: &str, holder: &str) -> lease::Command {
    lease::Command::Acquire { scope: name(scope), holder: name(holder), duration: Span::secs(600) }
}

#[track_caller]
pub(crate) fn refusal<T: Debug>(outcome: Result<T, Failure>) -> String {
    match outcome {
        Err(Failure::Refused(why)) => why,
        other => panic!("{other:?}"),
    }
}

/// The stock and the visits.
#[track_caller]
pub(crate) fn state(shop: &Group<Shop>) -> (i64, i64) {
    state_with(shop, Guarantee::Linearizable)
}

#[track_caller]
pub(crate) fn state_with(shop: &Group<Shop>, guarantee: Guarantee) -> (i64, i64) {
    let summary = shop.read(None, guarantee).unwrap().answer;
    (summary.stock, summary.visits)
}

#[track_caller]
pub(crate) fn until(what: &str, mut holds: impl FnMut() -> bool) {
    await_some(what, || holds().then_some(()));
}

/// The first three changes say how things stand.
pub(crate) fn stands(shop: &Group<Shop>, wanted: &Change) -> bool {
    shop.changes().take(3).any(|it| it.unwrap() == *wanted)
}

/// A new member may first have to catch up, and on a busy machine another one may be elected at any time.
pub(crate) fn hands_over(shop: &Group<Shop>, to: u64) {
    let to = NodeId::new(to);
    until("the handover", || {
        shop.transfer_leadership(to).is_ok() && stands(shop, &Change::Leader(Some(to)))
    });
}

/// Checks that the node is ready and has metrics, and that the handle sees how the command is applied.
pub(crate) fn is_watched<A: Application<Command = Command>>(
    node: &Node,
    group: &Group<A>,
    command: Command,
) {
    until("readiness", || node.ready().is_ok());
    assert!(!node.metrics().unwrap().figures.is_empty());
    let mut applied = group.applied();
    let before = applied.next().unwrap().unwrap();
    group.propose(command).unwrap();
    assert!(applied.next().unwrap().unwrap() > before);
}

/// Repeats a request while its timeout ends before a node has it, which a slow machine can cause.
#[track_caller]
pub(crate) fn once_sent<T>(mut ask: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
    await_some("a request that reaches a node", || match ask() {
        Err(Failure::NoAnswer { .. }) => None,
        outcome => Some(outcome),
    })
}
