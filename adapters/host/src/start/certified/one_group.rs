//! Restores one group of a cluster from a certified state, while the others serve.

use super::{Refusal, Trust, about, first, kept, refusal, replica};
use crate::client::hybrid_cluster::Transport;
use crate::client::hybrid_cluster::operator::Operator;
use crate::client::hybrid_cluster::operator::lives::Lost;
use crate::client::session::Failure;
use crate::group::hybrid::certified_backup::{Listed, Listings, Signers, checked, listings_in};
use crate::group::hybrid::seating::REUSING;
use crate::group::hybrid::signed_log::{Log, Logged, agreed};
use crate::group::hybrid_cluster::annex::Life;
use crate::group::hybrid_cluster::directory::Node;
use crate::group::hybrid_cluster::site::Site;
use crate::service::Service;
use crate::signing::state_digest;
use crate::storage::backup::{self, Backup};
use quorate::StateMachine as _;
use quorate::codec::Codec;
use quorate::id::{ClientId, Digest, EntryId, GroupId, Index, Members, NodeId, Slot};
use quorate::limits::Limits;
use quorate::quorum;
use quorate::raft::Write;
use quorate::replica::{Replica, base_of};

/// Fetches something from the node at an address.
type Fetch<'a> = &'a mut dyn FnMut(&str) -> Option<Backup>;

/// Where the state comes from.
pub enum Source<'a> {
    /// A backup, and that of the directory from the same time. The second is needed if other nodes have the group by now.
    Backup(&'a Backup, Option<&'a Backup>),
    /// The replicas that are left. This fetches the certified backup of the node at an address. The entries that more logs have than may
    /// lie follow the newest one.
    Survivors(Fetch<'a>),
}

/// A group that was restored.
#[non_exhaustive]
pub struct Restored {
    /// Whether an earlier command had begun this restore.
    pub is_repeated: bool,
    /// The state with which it has begun. A repeated command may not know it.
    pub state: Option<Backup>,
    /// The states of the survivors whose logs go on after that one, each on its node's word alone.
    pub dropped: Vec<(NodeId, Backup)>,
    /// The clients that stay locked out.
    pub locked_out: Vec<ClientId>,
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

/// Restores a group that has no quorum. The `stopped` nodes need not confirm that they have dropped it. `logs` fetches the
/// [signed log](crate::client::backup::Download::signed_log) of the node at an address. `empty` makes the empty state.
///
/// # Errors
/// [`Failure`]. The same call may be repeated.
pub fn restore<S: Service<Command: Codec>, C: Service<Command: Codec>>(
    operator: &mut Operator<'_, C, impl Transport<C>>,
    (group, stopped): (GroupId, &[NodeId]),
    (source, logs): (Source<'_>, Fetch<'_>),
    empty: fn() -> S,
) -> Result<Restored, Failure> {
    let refused = |it: Refusal| Failure::Refused(it.0);
    let mut lost = operator.look_at(group, stopped)?;
    let digest =
        if let Source::Backup(it, _) = source { Some(state_digest(&it.state)) } else { None };
    let is_repeated = operator.has_begun(&lost, digest)?;
    let mut state = None;
    let mut dropped = Vec::new();
    let mut locked_out = Vec::new();
    if !is_repeated {
        let remains = Remains::<S>::of(&lost, logs, empty).map_err(refused)?;
        let (backup, clients);
        (backup, clients, dropped) = remains.first_state(source).map_err(refused)?;
        locked_out.extend(clients.iter().filter(|it| it.1.is_none()).map(|it| it.0));
        let replica = replica(&lost.file.directory, &backup, empty()).map_err(refused)?;
        let founders = lost.founders()?;
        let at = operator.position(&lost, replica.applied())?;
        let digest = digest.unwrap_or_else(|| state_digest(&backup.state));
        let (life, first) =
            life(&lost, (replica, digest), (at, founders), clients).map_err(refused)?;
        lost = operator.begin_life(&lost, founders, (life, &first))?;
        state = Some(backup);
    } else if let Source::Backup(backup, directory) = source {
        state = site(&lost).and_then(|it| of_file::<S>(&lost, &it, backup, directory)).ok();
    }
    operator.finish_life(&lost)?;
    let nodes = lost.placement.nodes_at(lost.placement.members).iter();
    let nodes = nodes.filter_map(|it| Some(lost.directory.nodes.get(&it)?.id)).collect();
    let at = lost.life.map_or(Index::ZERO, |it| it.at);
    Ok(Restored { is_repeated, state, dropped, locked_out, at, nodes })
}

fn site(lost: &Lost) -> Result<Site, Refusal> {
    let site = Site::of(&lost.file, &lost.directory, lost.group, Slot::new(0));
    Ok(Site { life: lost.life.clone(), ..site.ok_or_else(|| refusal(Failure::nonsense()))? })
}

/// The backup without its proof, if correct members have certified it.
fn of_file<S: Service<Command: Codec>>(
    lost: &Lost,
    site: &Site,
    backup: &Backup,
    directory: Option<&Backup>,
) -> Result<Backup, Refusal> {
    checked::<S>(backup, Signers::Only(&site.trusted())).or_else(|why| {
        let advice =
            "if other nodes had the group then, keep the file beside the `0.backup` of its folder";
        let directory = directory.ok_or_else(|| about(lost.group, &format!("{why}; {advice}")))?;
        Trust::of_cluster(lost.file.clone(), directory)?.checked::<S>(lost.group, backup)
    })
}

/// A first state, the clients that are listed with it, and [`Restored::dropped`].
type Beginning = (Backup, Vec<Listed>, Vec<(NodeId, Backup)>);

/// What the nodes that run have of a lost group.
struct Remains<'a, S: Service> {
    lost: &'a Lost,
    site: Site,
    addresses: Vec<String>,
    /// The log of each member that has signed one.
    logs: Vec<(NodeId, Log<S::Command>)>,
    empty: fn() -> S,
}

impl<'a, S: Service<Command: Codec>> Remains<'a, S> {
    fn of(lost: &'a Lost, fetch: Fetch<'_>, empty: fn() -> S) -> Result<Self, Refusal> {
        let site = site(lost)?;
        let members = lost.placement.nodes_at(lost.placement.members);
        let mut addresses = Vec::new();
        let mut logs = Vec::new();
        for address in site.asked().node.members.into_iter().map(|it| it.address) {
            let Some(at) = site.node_with(&address).filter(|it| !lost.stopped.contains(*it)) else {
                continue;
            };
            let node = lost.directory.nodes.get(&at).filter(|_| members.contains(at));
            let log =
                |it: &Node| Some((it.id, Log::checked(&fetch(&address)?, lost.group, it.key)?));
            logs.extend(node.and_then(log));
            addresses.push(address);
        }
        Ok(Self { lost, site, addresses, logs, empty })
    }

    fn first_state(&self, source: Source<'_>) -> Result<Beginning, Refusal> {
        let trusted = self.site.trusted();
        let mut listings = Vec::from_iter(self.logs.iter().map(|it| it.1.listings::<S>(&trusted)));
        let state = match source {
            Source::Backup(backup, directory) => {
                listings.push(listings_in::<S>(backup));
                of_file::<S>(self.lost, &self.site, backup, directory)?
            }
            Source::Survivors(fetch) => self.agreed_state(fetch, &mut listings)?,
        };
        let newest = listings.into_iter().flatten().max_by_key(|it| it.as_of);
        let dropped = self.logs.iter().filter_map(|(node, log)| {
            let entries = Some(log.after(state.last)).filter(|it| !it.is_empty())?;
            Some((*node, self.continued(&state, entries)?))
        });
        let dropped = dropped.collect();
        Ok((state, kept(newest, &self.lost.directory), dropped))
    }

    /// The newest certified state, continued with the entries that a correct member has.
    fn agreed_state(
        &self,
        fetch: Fetch<'_>,
        listings: &mut Vec<Option<Listings>>,
    ) -> Result<Backup, Refusal> {
        let certified = self.addresses.iter().filter_map(|address| {
            let backup = fetch(address)?;
            let plain = self.site.checked::<S>(&backup).ok()?;
            listings.push(listings_in::<S>(&backup));
            Some(plain)
        });
        let base = certified.max_by_key(|it| it.last.index);
        let start = base.as_ref().map_or(EntryId::ZERO, |it| it.last);
        let logs = Vec::from_iter(self.logs.iter().map(|it| it.1.after(start)));
        let entries = agreed(&logs, quorum::liars(self.lost.placement.members.len()));
        let group = self.lost.group;
        let base = base.or_else(|| self.founded().filter(|_| !entries.is_empty())).ok_or_else(|| {
            Refusal(format!(
                "no replica of group {group} has given a certified state, and too few have signed their logs, because some may lie; \
                 use `quorate group restore {group} FILE` with a backup"
            ))
        })?;
        self.continued(&base, entries).ok_or_else(|| {
            Refusal(format!(
                "this program cannot apply the log of group {group}; run the command with the program of the nodes"
            ))
        })
    }

    /// The state before the first entry, unless the group was restored before.
    fn founded(&self) -> Option<Backup> {
        let mut state = (self.empty)();
        state.set_rules_number(crate::start::hybrid_cluster::rules());
        let replica = backup::empty_replica(&self.lost.file.directory.node, state).ok()?;
        Backup::of(&replica, (self.lost.group.number(), 0)).filter(|_| self.lost.life.is_none())
    }

    /// The state after these further entries.
    fn continued(&self, state: &Backup, entries: &[Logged<S::Command>]) -> Option<Backup> {
        let mut replica = replica(&self.lost.file.directory, state, (self.empty)()).ok()?;
        let base = base_of(&state.state).ok()?;
        let mut index = state.last.index;
        replica.replay(&Write::Rebase { term: state.last.term, vote: None, base }, &[]).ok()?;
        for (term, entry) in entries {
            index = index.next();
            let write = Write::Append { term: *term, first: index, last: index };
            replica.replay(&write, std::slice::from_ref(entry)).ok()?;
        }
        replica.apply_whole_log();
        Backup::of(&replica, (state.group, state.node)).filter(|it| it.last.index == index)
    }
}

/// The next life of the group, and its first state.
fn life<S: Service<Command: Codec>>(
    lost: &Lost,
    (replica, source): (Replica<S>, Digest),
    (at, founders): (Index, Members),
    clients: Vec<Listed>,
) -> Result<(Life, Vec<u8>), Refusal> {
    let why = "the group was restored too often; restore the whole cluster with `quorate restore`";
    let generation = lost.placement.next_life().ok_or_else(|| refusal(why))?;
    let (members, mut charter) = (Members::first(founders.len()), Vec::new());
    // With lower rules the group would begin at civil time, which may have been set past the end of a lease (C24). All nodes know these.
    let rules = replica.state().rules_number().unwrap_or_default().max(REUSING);
    let mut first = first(replica, (at, members), clients, |it| it.set_rules_number(rules))?;
    first.rules = rules;
    let begun = first.charter::<S>(members, &Limits::default()).map_err(refusal)?;
    let begun = begun.charter().clone().in_generation(generation);
    begun.snapshot(&mut charter).map_err(|_| refusal(backup::Error::State))?;
    Ok((Life { source, at, charter, former: Members::NONE }, first.snapshot))
}
