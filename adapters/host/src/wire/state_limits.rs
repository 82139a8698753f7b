//! How the limits of a group's state travel between founders: as one more founder, whose number no node can have. So founders with
//! other limits refuse each other, and the introductions of groups with the usual limits stay as they are.

use quorate::__private::gate::LIMITS_MARK;
use quorate::id::NodeId;
use quorate::limits::{Limits, MOST};

/// The founder that stands for these limits. None if they are the usual ones.
pub(crate) fn founder_for(limits: &Limits) -> Option<NodeId> {
    let are_usual = (limits.sessions, limits.leases) == (MOST.sessions, MOST.leases);
    let number = LIMITS_MARK | (limits.sessions as u64) << 32 | limits.leases as u64;
    (!are_usual).then(|| NodeId::new(number))
}

/// The founders that are nodes.
pub(crate) fn nodes(founders: &[NodeId]) -> impl Iterator<Item = NodeId> {
    founders.iter().copied().filter(|it| it.number() < LIMITS_MARK)
}

/// The limits that one of the founders stands for, as text.
fn limits(founders: &[NodeId]) -> Option<String> {
    let number = founders.iter().map(|it| it.number()).find(|it| *it >= LIMITS_MARK)?;
    let (sessions, leases) = (number >> 32 & 0x7fff_ffff, number & 0xffff_ffff);
    Some(format!(" with sessions = {sessions} and leases = {leases}"))
}

/// Founders as text, with the limits that one of them may stand for.
pub(crate) fn written(founders: &[NodeId]) -> String {
    let nodes: Vec<_> = nodes(founders).map(|it| it.to_string()).collect();
    format!("{}{}", nodes.join(", "), limits(founders).unwrap_or_default())
}

/// Why two members refuse each other, of which one has joined with other limits.
pub(crate) fn of_joined(theirs: &[NodeId], mine: &[NodeId]) -> String {
    let [theirs, mine] = [theirs, mine]
        .map(|it| limits(it).unwrap_or_else(|| " without `sessions` and `leases`".to_owned()));
    format!(
        "it runs{theirs}, and this node{mine}; correct the file of the node that has joined, empty its data folder, and run \
         `quorate replace` there"
    )
}
