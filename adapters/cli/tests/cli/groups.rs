//! The groups with which many tests begin.

use crate::program::PROGRAM;
use quorate::id::GroupId;
use quorate_host::wire::frame;
use quorate_host::wire::protocol::Hello;
use quorate_kit::processes::{Group, Launch, NodeFile};
use quorate_kit::{Kind, Runtime, await_some};

/// Makes two tests of each function: one with nodes on threads and one with nodes on tokio.
macro_rules! on_each_runtime {
    ($($test:ident),* $(,)?) => {
        mod on_std {
            $(#[test] fn $test() { super::$test(quorate_kit::Runtime::Threads); })*
        }
        mod on_tokio {
            $(#[test] fn $test() { super::$test(quorate_kit::Runtime::Tokio); })*
        }
    };
}
pub(crate) use on_each_runtime;

pub(crate) const GROUP: GroupId = GroupId::new(1);

/// A group of so many founders. Where members are hybrid, the client 1 speaks for the holder `ann`.
pub(crate) fn launch_with_defaults(kind: Kind, founders: u8) -> Launch {
    Launch::new(PROGRAM, kind.founders(founders)).edit(move |file| {
        if kind.is_hybrid() {
            file.table("client").set("holder", "ann");
        }
    })
}

/// The same, and hybrid nodes get [a longer request timeout](slow_down_council).
pub(crate) fn launch(kind: Kind, founders: u8) -> Launch {
    let launch = launch_with_defaults(kind, founders);
    if kind.is_hybrid() { launch.edit(slow_down_council) } else { launch }
}

/// Members repeat their signed messages ten times in a request timeout. With the default of 1 s, hybrid nodes on a busy machine check
/// these signatures more slowly than they arrive, and no view begins. With 5 s a fifth as many arrive. `kinds.rs` tests the default.
pub(crate) fn slow_down_council(file: &mut NodeFile) {
    file.settings().set("request_timeout_ms", 5_000);
}

pub(crate) fn raft(founders: u8) -> Launch {
    launch(Kind::Raft, founders)
}

/// Starts a cluster in which every node has each group. It has the group 1.
pub(crate) fn cluster(founders: u8, runtime: Runtime) -> Group {
    let group = launch(Kind::Cluster, founders).on(runtime).start();
    // It is refused until the cluster has its map.
    group.ask(&format!("group replicas {founders}")).done();
    group
}

/// The first frame of a client of this group.
pub(crate) fn hello(group: GroupId) -> Vec<u8> {
    frame::encode(frame::Kind::Hello, group, &Hello::Client).unwrap()
}

pub(crate) const KEEP: &str = "--keep-rules";

/// Starts four nodes with [`KEEP`], and lets them grant one lease.
pub(crate) fn four_with_rules_1(kind: Kind) -> Group {
    let group = launch(kind, 4).start_with(KEEP);
    acquire(&group, 0);
    group
}

/// Acquires one more lease, and checks that the group still has all earlier ones.
#[track_caller]
pub(crate) fn acquire(group: &Group, earlier: usize) {
    group.ask(&format!("lease acquire n{earlier} --holder ann --for 1h")).done();
    let listed = group.ask("lease list --json").done();
    assert_eq!(listed.lines().count(), earlier + 1, "{listed}");
}

/// Waits until all nodes have applied every entry that any of them has. Returns the index of the last one.
pub(crate) fn await_applied(group: &Group) -> u64 {
    await_some("nodes that have applied everything", || {
        let all =
            group.ids().into_iter().map(|it| group.status_of(it)).collect::<Option<Vec<_>>>()?;
        let last = all.iter().map(|it| it.last).max()?;
        all.iter().all(|it| it.applied == last).then_some(last)
    })
}

/// Waits until a node has applied an entry.
pub(crate) fn await_entries(group: &Group, node: u8) {
    await_some("entries on the node", || group.status_of(node).filter(|it| it.applied > 0));
}

/// Waits until a node ends by itself with a failure, and returns its last line.
#[track_caller]
pub(crate) fn await_failure(group: &mut Group, node: u8) -> String {
    assert_ne!(group.await_end(node), Some(0));
    group.log(node).lines().last().expect("a line").to_owned()
}
