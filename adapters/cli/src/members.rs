//! `quorate members`, `leave` and `transfer`: lists the members of a group, removes one, and makes one the leader.

use crate::arguments::Group;
use crate::council::change::PENDING;
use crate::output::{Waiting, plain, show, show_json, table};
use crate::verdict::{Failure, Verdict};
use quorate::id::{GroupId, NodeId};
use quorate_host::__private::pending_in;
use quorate_host::wire::diagnostics::GENERATION;
use quorate_host::wire::protocol::Member;
use quorate_std::client::Failure as NoAnswer;
use std::time::Duration;

/// How long to wait for one node.
const ONE: Duration = Duration::from_secs(1);

/// Lists the members as the first node that answers knows them. Another node can be a little behind.
pub(crate) fn show_members(group: &Group, json: bool) -> Verdict {
    let waiting = Waiting::show("waiting for the list of members");
    let found = group.asker().members(&group.nodes, GroupId::new(group.number), group.timeout);
    drop(waiting);
    let members = found?;
    if json {
        return members.iter().try_for_each(show_json);
    }
    list(&members)?;
    // The members of a hybrid group have no incarnations.
    let is_hybrid = members.iter().all(|it| it.life.is_none());
    let pending = is_hybrid.then(|| pending(group)).flatten().unwrap_or_default();
    pending.iter().try_for_each(|it| show(&format!("node {it} is pending: {PENDING}")))
}

/// The pending nodes, as the first node that answers knows them.
fn pending(group: &Group) -> Option<Vec<NodeId>> {
    let asker = group.asker();
    let number = GroupId::new(group.number);
    let ask = |address: &String| asker.answer(address, number, ONE, GENERATION).ok();
    pending_in(&group.nodes.iter().find_map(ask)??)
}

fn list(members: &[Member]) -> Verdict {
    let head = ["NODE", "INCARNATION", "SLOT", "ADDRESS", "ROLE", "LEAVING"];
    let rows: Vec<_> = members.iter().map(cells).collect();
    table(&head, &rows).iter().try_for_each(|line| show(line))?;
    let votes = members.iter().filter(|it| it.role == "leader" || it.role == "voter").count();
    show(&format!("{} members, {votes} of them vote", members.len()))
}

fn cells(member: &Member) -> Vec<String> {
    let Member { node, life, slot, address, role, leaves } = member;
    let incarnation = life.map_or("-".to_owned(), |number| number.to_string());
    let leaves = if *leaves { "yes" } else { "no" };
    vec![
        node.to_string(),
        incarnation,
        // A node of a cluster may have no replica of the directory.
        if *slot == u8::MAX { "-".to_owned() } else { slot.to_string() },
        plain(address),
        plain(role),
        leaves.to_owned(),
    ]
}

/// Tells the group to remove a node, and waits until the node has left.
pub(crate) fn leave(node: u64, group: &Group) -> Verdict {
    match group.number {
        0 => crate::census::watching((&group.asker(), &group.nodes), || dismiss(node, group)),
        _ => dismiss(node, group),
    }
}

fn dismiss(node: u64, group: &Group) -> Verdict {
    let waiting = Waiting::show(&format!("waiting for node {node} to leave"));
    let left = group.asker().leave(
        &group.nodes,
        GroupId::new(group.number),
        group.timeout,
        NodeId::new(node),
    );
    drop(waiting);
    match left {
        Ok(()) if group.number == 0 => show(&format!("node {node} has left the cluster")),
        Ok(()) => show(&format!("node {node} has left group {}", group.number)),
        Err(NoAnswer::Unknown { within }) if group.number == 0 => Err(Failure::NoAnswer(format!(
            "node {node} is told to leave but has not left within {within:?}; it will once its replicas have moved, and each move \
             needs a quorum of its group: see `quorate status --group 0`"
        ))),
        Err(NoAnswer::Unknown { within }) => Err(Failure::NoAnswer(format!(
            "node {node} is told to leave but has not left within {within:?}; it will as soon as the group \
             can do without it: see `quorate members`"
        ))),
        Err(failure) => Err(failure.into()),
    }
}

/// Tells the leader to hand leadership to a node, and waits until that node takes commands.
pub(crate) fn transfer(node: u64, group: &Group) -> Verdict {
    let waiting = Waiting::show(&format!("waiting for node {node} to lead"));
    let (number, successor) = (GroupId::new(group.number), NodeId::new(node));
    let led = group.asker().transfer(&group.nodes, number, group.timeout, successor);
    drop(waiting);
    led?;
    show(&format!("node {node} leads group {}", group.number))
}
