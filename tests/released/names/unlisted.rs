//! What the releases have offered beyond the list: some hidden items, unwind safety, and functions whose bounds have no name.

use quorate::StateMachine;
use quorate::data::{self, Data};
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::lease::{Custody, Name};
use quorate::member::{Hybrid, Merging, Raft, fuzz};
use quorate_host::client::changes::{Answers, Tracker};
use quorate_host::client::group::Router;
use quorate_host::group::hybrid_cluster::directory::Directory;
use quorate_host::service::application::Hosted;
use quorate_host::wire::protocol::ReplyBody;
use quorate_sim::nodes::application::script::Action;
use quorate_std::council::cluster::Connections;
use quorate_std::{Application, Failure, Operator, PublicKey};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

const fn begin(tracker: &mut Tracker) {
    tracker.begin();
}

fn ask(tracker: &mut Tracker) {
    let [_, _] = tracker.questions().unwrap();
    let answers: Answers = Ok([ReplyBody::Unknown, ReplyBody::Unknown]);
    tracker.hear(answers, Duration::ZERO).unwrap();
}

fn is_fault(action: Action) -> bool {
    match action {
        Action::Command(_) | Action::Unsigned(_) | Action::Query(..) => false,
        Action::Fault(..) => true,
    }
}

fn unwinds(router: Router) -> impl UnwindSafe + RefUnwindSafe {
    router
}

/// The bounds of these methods have no public name.
fn operate<A: Application>(
    operator: &mut Operator<'_, Hosted<A>, Connections>,
    node: NodeId,
    group: GroupId,
    tell: &mut dyn FnMut(usize),
) {
    let _: &mut Operator<'_, Hosted<A>, Connections> = operator.force();
    let _: Result<Directory, Failure> = operator.directory();
    let _: Result<u32, Failure> = operator.create(group, group);
    let _: Result<u32, Failure> = operator.remove(group, group);
    let _: Result<usize, Failure> = operator.add_node(node, tell);
    let _: Result<usize, Failure> = operator.replace_node(node, node, tell);
    let _: Result<usize, Failure> = operator.remove_node(node, tell);
    let _: Result<usize, Failure> = operator.balance(tell);
    let _: Result<usize, Failure> = operator.cancel_moves();
    let _: Result<usize, Failure> =
        operator.set_client(ClientId::ZERO, None::<PublicKey>, None::<Name>);
}

/// The bound on the mode's keys has no public name.
fn fuzz_without_keys(
    state: Data,
    commands: &[data::Command],
    bytes: &[u8],
    holds: fn(&Data) -> bool,
) {
    let _: Result<(), String> = fuzz::group::<Raft<Data>>(state.clone(), commands, bytes, holds);
    let _: Result<(), String> = fuzz::group::<Merging<Raft<Data>>>(state, commands, bytes, holds);
}

fn fuzz_with_keys(state: Custody, commands: &[<Custody as StateMachine>::Command], bytes: &[u8]) {
    let _: Result<(), String> =
        fuzz::group::<Hybrid<Custody, fuzz::TestKeys>>(state, commands, bytes, |_| true);
}
