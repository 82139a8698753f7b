//! What the `quorate` program needs to change the members of a hybrid group, and to follow the changes.

use super::{KnownMembers, MemberChange};
use crate::client::session::Failure;
use crate::config::council;
use crate::config::hybrid::Config;
use crate::group::council::Asked;
use crate::group::hybrid::Present;
use crate::group::hybrid::waiting::Pending;
use quorate::group::Answer;
use quorate::id::NodeId;
use serde::de::DeserializeOwned;

/// The number of the request that only a node answers which waits to be added.
pub const WAITING: u64 = crate::wire::diagnostics::WAITING;

/// The id of the node at each slot.
#[must_use]
pub fn ids(config: &Config) -> Vec<u64> {
    config.ids()
}

/// The configuration with this council of its members. It keeps the other tables, for nodes that become members by the files.
#[must_use]
pub fn with_council(config: &Config, council: council::Config) -> Config {
    let is_other = |it: &&council::Member| council.members.iter().all(|own| own.slot != it.slot);
    let tables = config.council.members.iter().chain(&config.removed);
    Config { removed: tables.filter(is_other).cloned().collect(), council, ..config.clone() }
}

/// Whether the configuration gives the members the slots that they have in this answer about the generation.
#[must_use]
pub fn suits(answer: &str, config: &Config) -> bool {
    Present::suits(answer, config)
}

/// Whether a member says in such an answer that it has no slot for this node. Older programs do not say.
#[must_use]
pub fn file_lacks(answer: &str, node: u64) -> bool {
    Present::nodes_in(answer).is_some_and(|mut all| all.all(|it| it != node))
}

/// Whether a member says in such an answer that this node has another key there than in the configuration.
#[must_use]
pub fn has_other_key(answer: &str, config: &Config, node: u64) -> bool {
    let says = || {
        let place = config.ids().iter().position(|it| *it == node)?;
        let table = config.council.members.iter().find(|it| usize::from(it.slot) == place)?;
        let (slot, _) = Present::ids_in(answer).find(|it| it.1 == node)?;
        Present::has_in(answer, slot, node, &table.key.parse().ok()?)
    };
    says() == Some(false)
}

/// The same change, which may leave the group without a quorum that runs if `is_forced`.
#[must_use]
pub const fn forced(mut change: MemberChange, is_forced: bool) -> MemberChange {
    change.is_forced = is_forced;
    change
}

/// The same change, which leaves a group without a list of its nodes while the files of all members have them.
#[must_use]
pub const fn using_files(mut change: MemberChange) -> MemberChange {
    change.may_use_files = true;
    change
}

/// The same addition, which removes this member in the same step.
#[must_use]
pub const fn replacing(mut change: MemberChange, lost: Option<NodeId>) -> MemberChange {
    change.replaces = lost;
    change
}

/// The request in [`Step::Send`](super::Step::Send), for a client that encodes it itself.
#[must_use]
pub fn asked_in<C: DeserializeOwned>(bytes: &[u8]) -> Option<Asked<C, ()>> {
    postcard::from_bytes(bytes).ok()
}

/// [`MemberChange::hear`] for such a client.
///
/// # Errors
/// The same.
pub fn hear(change: &mut MemberChange, generation: u32, answer: Answer) -> Result<(), Failure> {
    change.take(generation, answer)
}

/// Whether the group has taken the node of this addition as pending, and has not admitted it.
#[must_use]
pub fn is_pending(change: &MemberChange) -> bool {
    change.is_pending()
}

/// Whether the addition is complete with that when its time is over.
#[must_use]
pub fn may_stay_pending(change: &MemberChange) -> bool {
    change.may_stay_pending()
}

/// The nodes that a correct member has named as pending in the last round.
#[must_use]
pub fn pending(known: &KnownMembers) -> Vec<NodeId> {
    known.pending().into_iter().flatten().map(|it| it.node).collect()
}

/// The same by one member's answer about the generation. `None` if its group keeps no nodes pending.
#[must_use]
pub fn pending_in(answer: &str) -> Option<Vec<NodeId>> {
    Some(Pending::named_in(answer)?.into_iter().map(|it| it.node).collect())
}
