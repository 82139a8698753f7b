//! Which seat a new member gets, and the list of the nodes in a request.

use super::change::{refused, taken};
use crate::client::session::Failure;
use crate::config::hybrid::Config;
use crate::config::{self, council};
use crate::signing::PublicKey;
use crate::signing::words::Names;
use quorate::group::{Seat, Seats};
use quorate::id::{Members, NodeId, Slot};

/// A node that was removed keeps its id in a configuration, and has no address.
pub(super) fn was_member(config: &Config, node: NodeId) -> bool {
    config.node.members.iter().any(|it| it.id == node.number() && it.address.is_empty())
}

/// Whether every seat has had an owner before this node.
pub(super) fn is_full(config: &Config, node: NodeId) -> bool {
    config.ids().get(..Members::MOST).is_some_and(|ids| ids.iter().all(|it| *it < node.number()))
}

pub(super) fn key_at(config: &Config, slot: Slot) -> Option<PublicKey> {
    config.council.members.iter().find(|it| it.slot == slot.number())?.key.parse().ok()
}

/// The slot of a new node, if the members could start with it. It may have the addresses of one that is not `staying`.
pub(super) fn slot_for(
    config: &Config,
    (present, staying): (Members, Members),
    node: NodeId,
    addresses: [&String; 2],
    key: &PublicKey,
) -> Result<Slot, Failure> {
    let id = node.number();
    let ids = config.ids();
    let mut config = config.clone();
    let highest = present.iter().filter_map(|it| ids.get(it.position())).max();
    if let Some(highest) = highest.filter(|it| **it >= id) {
        return refused(format!(
            "node {highest} is a member, so a new one needs a higher id than that; {id} is not"
        ));
    }
    let [address, council] = addresses.map(|it| config::address(it).map_err(Failure::Refused));
    let address = address?;
    let council = council?;
    let slot = if is_full(&config, node) {
        // That of the oldest former member.
        let free = Members::first(Members::MOST)
            .minus(present)
            .iter()
            .min_by_key(|it| ids.get(it.position()));
        let Some(slot) = free else {
            return refused(format!(
                "the group has {} members, which is the most; remove one first",
                Members::MOST
            ));
        };
        slot.number()
    } else if (!ids.is_sorted() && ids.iter().any(|it| *it >= id))
        || (ids.len() >= Members::MOST && was_member(&config, node))
    {
        return taken(node);
    } else {
        ids.iter().filter(|it| **it < id).count() as u8
    };
    let by_slot = ids.iter().take(Members::MOST).filter(|it| **it < id);
    let by_slot = by_slot
        .filter_map(|id| config.node.members.iter().find(|it| it.id == *id))
        .cloned()
        .collect();
    (config.node.members, config.is_seated) = (by_slot, true);
    let is_member = |id| staying.iter().any(|it| ids.get(it.position()) == Some(&id));
    let nodes = config.node.members.iter().filter(|it| is_member(it.id)).map(|it| &it.address);
    config.council.members.retain(|it| staying.contains(Slot::new(it.slot)));
    let mut used = nodes.chain(config.council.members.iter().map(|it| &it.address));
    if address == council || used.any(|it| [&address, &council].contains(&it)) {
        return refused(format!(
            "node {id} needs two addresses that no member has, unless it replaces that member; {address} and {council} are not"
        ));
    }
    match config.node.members.get_mut(usize::from(slot)) {
        Some(former) => *former = config::Member { id, address },
        None => config.node.members.push(config::Member { id, address }),
    }
    config.council.members.push(council::Member { slot, address: council, key: key.to_string() });
    // The node of this configuration may have been removed.
    config.council.me = Slot::new(slot);
    let names = Names(config.ids());
    config.council.check().map_err(|it| Failure::Refused(names.in_line(&it.0)))?;
    Ok(Slot::new(slot))
}

/// The seat of a node.
pub(super) fn seat(node: NodeId, key: [u8; 32], addresses: [&str; 2]) -> Result<Seat, Failure> {
    Seat::new(node, key, addresses).map_or_else(
        || {
            refused(format!(
                "an address of node {node} is too long; a host name has at most 253 bytes"
            ))
        },
        Ok,
    )
}

/// The first nodes of a configuration, with the addresses of these members. The `new` one takes its slot, or follows them.
pub(super) fn seats(
    config: &Config,
    (members, count): (Members, usize),
    new: Option<(Slot, Seat)>,
) -> Result<Seats, Failure> {
    let mut all = Vec::new();
    for (slot, id) in (0..=u8::MAX).map(Slot::new).zip(config.ids()).take(count) {
        let node =
            config.node.members.iter().find(|it| it.id == id).filter(|_| members.contains(slot));
        let addresses = [node.map(|it| it.address.as_str()), config.council.address(slot)];
        let key = key_at(config, slot).map_or([0; 32], |it| *it.bytes());
        all.push(seat(NodeId::new(id), key, addresses.map(Option::unwrap_or_default))?);
    }
    if let Some((slot, seat)) = new {
        match all.get_mut(slot.position()) {
            Some(former) => *former = seat,
            None => all.push(seat),
        }
    }
    let mut seats = Seats::new();
    // A group has no more seats than the list has room for.
    all.into_iter().for_each(|it| drop(seats.push(it)));
    Ok(seats)
}
