//! The configuration of a node or a client in one generation: the nodes that the charter lists, or else those of the file.
//!
//! The charter decides the slot and the key of each node that it lists. The file may give another address for one, because an address
//! may work only on some machines.

use super::{StartError, council_of};
use crate::config::hybrid::{Config, as_client};
use crate::config::{self, council};
use crate::signing::PublicKey;
use quorate::group::{Seat, client_of};
use quorate::id::{GroupId, Members, Slot};
use quorate::rules::RulesNumber;

/// The rules with which a group that has used all its seats gives those of former members again.
pub(crate) const REUSING: RulesNumber = RulesNumber::new(7).expect("this program knows them");

/// The rules with which a new node is pending until it has shown its key.
pub(crate) const EXPECTING: RulesNumber = RulesNumber::new(8).expect("this program knows them");

/// The same configuration with these seats. A listed node that is not among `members` keeps only its id.
fn with_seats(config: &Config, seats: &[Seat], members: Members) -> Config {
    let (ids, mut next) = (config.ids(), config.clone());
    let Some(last) = seats.iter().map(|it| it.node.number()).max() else { return next };
    let table_of = |id: u64| {
        let place = ids.iter().position(|it| *it == id)?;
        config
            .council
            .members
            .iter()
            .chain(&config.removed)
            .find(|it| usize::from(it.slot) == place)
    };
    let (mut nodes, mut tables) = (Vec::new(), Vec::new());
    for (slot, seat) in (0..).zip(seats) {
        let (id, [address, council]) = (seat.node.number(), seat.addresses());
        if !members.contains(Slot::new(slot)) {
            nodes.push(config::Member { id, address: String::new() });
            continue;
        }
        let given = config.node.members.iter().find(|it| it.id == id && !it.address.is_empty());
        nodes.push(given.cloned().unwrap_or(config::Member { id, address: address.to_owned() }));
        let address = table_of(id).map_or(council, |it| &it.address).to_owned();
        tables.push(council::Member { slot, address, key: PublicKey::new(seat.key).to_string() });
    }
    // A node that waits to be listed needs a slot too.
    let me = config.node.node.id;
    nodes.extend(config.node.members.iter().filter(|it| it.id == me && me > last).cloned());
    let place = nodes.iter().position(|it| it.id == me).and_then(|it| u8::try_from(it).ok());
    let is_member = |id| (0..=u8::MAX).any(|it| client_of(Slot::new(it)).number() == id);
    next.council.clients.retain(|it| !is_member(it.id));
    next.council.clients.extend(tables.iter().map(as_client));
    next.council.me = Slot::new(place.unwrap_or(u8::MAX));
    (next.node.members, next.council.members, next.removed) = (nodes, tables, Vec::new());
    Config { is_seated: true, ..next }
}

/// The configuration in the generation with this number. `config` is that of a file, or of an earlier generation.
pub(super) fn config_in(
    config: &Config,
    (number, members): (u32, Members),
    seats: &[Seat],
) -> Result<Config, StartError> {
    let mut next = with_seats(config, seats, members);
    next.council.group = GroupId::new(next.node.group.id);
    let council = council_of(&next, number, members)?;
    let before = std::mem::replace(&mut next.council, council).members;
    // A later generation may have the other nodes of the file.
    next.removed.extend(before);
    next.removed.retain(|it| !members.contains(Slot::new(it.slot)));
    Ok(next)
}

/// The tables of the file that the charter overrules, in lines that say what to do.
pub(crate) fn overruled(file: &Config, seated: &Config) -> Vec<String> {
    let (in_file, in_group) = (file.ids(), seated.ids());
    let line = |table: &council::Member| {
        let id = in_file.get(usize::from(table.slot))?;
        let Some(place) = in_group.iter().position(|it| it == id) else {
            // A later node has the seat of this one.
            if in_group.len() >= Members::MOST && in_group.iter().any(|it| it > id) {
                return None;
            }
            return Some(format!(
                "the group does not list node {id}, so its [[member]] has no effect; delete it, or add the node with `add_member` \
                 or `quorate node add`"
            ));
        };
        let listed = seated.council.members.iter().find(|it| usize::from(it.slot) == place)?;
        (listed.key.parse::<PublicKey>().ok() != table.key.parse().ok()).then(|| {
            format!("node {id} has another `key` in this file than in the group, which counts; correct the file")
        })
    };
    file.council.members.iter().filter_map(line).collect()
}
