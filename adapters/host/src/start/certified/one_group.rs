//! Restores one group of a cluster from a certified state, while the others serve.

use super::{Refusal, Trust, about, first, refusal, replica};
use crate::client::hybrid_cluster::Transport;
use crate::client::hybrid_cluster::operator::Operator;
use crate::client::hybrid_cluster::operator::lives::Lost;
use crate::client::session::Failure;
use crate::group::hybrid::certified_backup::{Signers, checked};
use crate::group::hybrid::seating::REUSING;
use crate::group::hybrid_cluster::annex::Life;
use crate::group::hybrid_cluster::site::Site;
use crate::service::Service;
use crate::signing::state_digest;
use crate::storage::backup::{self, Backup};
use quorate::StateMachine as _;
use quorate::codec::Codec;
use quorate::id::{Digest, GroupId, Index, Members, NodeId, Slot};
use quorate::limits::Limits;
use quorate::replica::Replica;

/// Where the state comes from.
pub enum Source<'a> {
    /// A backup, and that of the directory from the same time. The second is needed if other nodes have the group by now.
    Backup(&'a Backup, Option<&'a Backup>),
    /// The replicas that are left. This fetches the certified backup of the node at an address.
    Survivors(&'a mut dyn FnMut(&str) -> Option<Backup>),
}

/// A group that was restored.
#[non_exhaustive]
pub struct Restored {
    /// Whether an earlier command had begun this restore.
    pub is_repeated: bool,
    /// The state with which it has begun. A repeated command may not know it.
    pub state: Option<Backup>,
    /// All new fencing tokens are above this.
    pub at: Index,
    /// The nodes that have it now.
    pub nodes: Vec<NodeId>,
}

/// Lets a group certify its present state. Returns the earliest epoch that a backup of it has.
///
/// # Errors
/// [`Failure`].
pub fn certify<S: Service<Command: Codec>>(
    operator: &mut Operator<'_, S, impl Transport<S>>,
    group: GroupId,
) -> Result<u32, Failure> {
    operator.certify(group)
}

/// Restores a group that has no quorum. The `stopped` nodes need not confirm that they have dropped it. `empty` is the empty state.
///
/// # Errors
/// [`Failure`]. The same call may be repeated.
pub fn restore<S: Service<Command: Codec>, C: Service<Command: Codec>>(
    operator: &mut Operator<'_, C, impl Transport<C>>,
    (group, stopped): (GroupId, &[NodeId]),
    source: Source<'_>,
    empty: S,
) -> Result<Restored, Failure> {
    let refused = |it: Refusal| Failure::Refused(it.0);
    let mut lost = operator.look_at(group, stopped)?;
    let digest =
        if let Source::Backup(it, _) = source { Some(state_digest(&it.state)) } else { None };
    let is_repeated = operator.has_begun(&lost, digest)?;
    let mut state = None;
    if !is_repeated {
        let backup = certified::<S>(&lost, source).map_err(refused)?;
        let replica = replica(&lost.file.directory, &backup, empty).map_err(refused)?;
        let founders = lost.founders()?;
        let at = operator.position(&lost, replica.applied())?;
        let digest = digest.unwrap_or_else(|| state_digest(&backup.state));
        let (life, first) = life(&lost, (replica, digest), (at, founders)).map_err(refused)?;
        lost = operator.begin_life(&lost, founders, (life, &first))?;
        state = Some(backup);
    } else if digest.is_some() {
        state = certified::<S>(&lost, source).ok();
    }
    operator.finish_life(&lost)?;
    let nodes = lost.placement.nodes_at(lost.placement.members).iter();
    let nodes = nodes.filter_map(|it| Some(lost.directory.nodes.get(&it)?.id)).collect();
    Ok(Restored { is_repeated, state, at: lost.life.map_or(Index::ZERO, |it| it.at), nodes })
}

/// The backup without its proof, if correct members have certified it.
fn certified<S: Service<Command: Codec>>(
    lost: &Lost,
    source: Source<'_>,
) -> Result<Backup, Refusal> {
    let group = lost.group;
    let site = Site::of(&lost.file, &lost.directory, group, Slot::new(0));
    let site =
        Site { life: lost.life.clone(), ..site.ok_or_else(|| refusal(Failure::nonsense()))? };
    match source {
        Source::Backup(backup, directory) => checked::<S>(backup, Signers::Only(&site.trusted())).or_else(|why| {
            let advice = "if other nodes had the group then, keep the file beside the `0.backup` of its folder";
            let directory = directory.ok_or_else(|| about(group, &format!("{why}; {advice}")))?;
            Trust::of_cluster(lost.file.clone(), directory)?.checked::<S>(group, backup)
        }),
        Source::Survivors(fetch) => {
            let runs = |address: &String| site.node_with(address).is_some_and(|it| !lost.stopped.contains(it));
            let addresses = site.asked().node.members.into_iter().map(|it| it.address).filter(runs);
            let all = addresses.filter_map(|it| site.checked::<S>(&fetch(&it)?).ok());
            all.max_by_key(|it| it.last.index).ok_or_else(|| {
                Refusal(format!(
                    "no replica of group {group} has given a certified state, and a single one may lie; use `quorate group restore \
                     {group} FILE` with a backup"
                ))
            })
        }
    }
}

/// The next life of the group, and its first state.
fn life<S: Service<Command: Codec>>(
    lost: &Lost,
    (replica, source): (Replica<S>, Digest),
    (at, founders): (Index, Members),
) -> Result<(Life, Vec<u8>), Refusal> {
    let why = "the group was restored too often; restore the whole cluster with `quorate restore`";
    let generation = lost.placement.next_life().ok_or_else(|| refusal(why))?;
    let (members, mut charter) = (Members::first(founders.len()), Vec::new());
    // With lower rules the group would begin at civil time, which may have been set past the end of a lease (C24). All nodes know these.
    let rules = replica.state().rules_number().unwrap_or_default().max(REUSING);
    let mut first = first(replica, (at, members), |it| it.set_rules_number(rules))?;
    first.rules = rules;
    let begun = first.charter::<S>(members, &Limits::default()).map_err(refusal)?;
    let begun = begun.charter().clone().in_generation(generation);
    begun.snapshot(&mut charter).map_err(|_| refusal(backup::Error::State))?;
    Ok((Life { source, at, charter, former: Members::NONE }, first.snapshot))
}
