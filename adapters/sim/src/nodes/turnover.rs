//! The nodes of a cluster come and go while there are faults, and the operator waits for no change to end.
//!
//! Nodes join, leave, are evicted and lose their disks. Links break in one direction, and the nodes of another cluster take free
//! addresses. When the faults end, the operator does what the logs advise, and the cluster must become whole.

use super::coverage::{Mark, ServerMark};
use super::data_folder::DataFolder;
use super::deployment::{Deployment, self_name};
use super::faults::Fault;
use super::files::File;
use super::lines::Who;
use super::node::{Damage, Node};
use super::state::Request;
use super::tenants::Tenancy;
use crate::swarm::oracle::{Verdict, Violation, ensure};
use crate::world::SECOND;
use quorate::id::{GroupId, Index, Members, NodeId};
use quorate::raft::Raft;
use quorate_host::group::cluster::directory::{Command, DIRECTORY};
use quorate_host::sorted::SortedSet;
use quorate_host::wire::diagnostics::FIGURES;
use quorate_host::wire::protocol::Ask;

/// The most nodes. With more than nine, some have no replica of the directory, and gossip vouches for them.
const PLACES: usize = 10;
/// How many things happen in a run.
const STEPS: usize = 80;
const HOUR: u64 = 3_600 * SECOND;

/// The state of such a run.
#[derive(Default)]
pub(super) struct Turnover {
    /// The data folders of another cluster with the same addresses.
    foreign: Vec<DataFolder>,
    /// The place at which one of them runs, and the folder that belongs there.
    displaced: Option<(usize, DataFolder)>,
    /// The places of the nodes that have lost a disk since the cluster was whole.
    weak: SortedSet<usize>,
}

impl Deployment {
    fn turnover(&mut self) -> &mut Turnover {
        self.turnover.get_or_insert_default()
    }

    pub(super) fn turn_over(&mut self) -> Verdict {
        self.turnover().foreign = self.other_cluster()?;
        self.found_cluster()?;
        self.contest_leases()?;
        for _ in 0..STEPS {
            self.upset()?;
            let pause = self.world.rng.pick([0, 1, 2, 5, 50, 200, 700, 1_500]);
            self.watch_for(pause * 1_000)?;
        }
        self.make_whole()?;
        // Each node is needed for a majority once.
        for down in self.members().chunks(usize::from(self.settings.replicas / 2)) {
            for &at in down.iter().filter(|at| !self.nodes[**at].is_gone).collect::<Vec<_>>() {
                self.stop(at, true);
                self.nodes[at].absent_until = u64::MAX;
            }
            self.contest_leases()?;
            self.make_whole()?;
        }
        self.require_progress()
    }

    fn found_cluster(&mut self) -> Verdict {
        self.add_group(0, self.settings.nodes.into());
        for id in self.nodes.len() as u64 + 1..=PLACES as u64 {
            let address = self.new_address();
            let file = File::new(self.settings, (id, address), &[], true);
            self.nodes.push(Node { is_gone: true, ..Node::new(0, id, address, file) });
        }
        self.nodes.iter_mut().for_each(|it| it.is_leaving = self.settings.evicts);
        self.add_clients(0, 0);
        self.create_groups()?;
        self.make_whole()
    }

    /// Runs a cluster with the same files, in which some disks are replaced. Returns its data folders.
    fn other_cluster(&mut self) -> Result<Vec<DataFolder>, Violation> {
        let mut other = Self::new(self.world.rng.draw(), self.settings.kind, false);
        (other.settings, other.turnover) = (self.settings, Some(Turnover::default()));
        other.found_cluster()?;
        for _ in 0..self.world.rng.below(3) {
            let at = other.any_member();
            other.empty(at);
            other.make_whole()?;
        }
        // No clock is behind the log of a foreign node.
        self.world.now = other.world.now;
        Ok(other
            .nodes
            .iter()
            .take(self.settings.nodes.into())
            .map(|it| it.data.copy(false))
            .collect())
    }

    /// In each group one tenant holds a lease throughout, and the other one asks for it.
    fn contest_leases(&mut self) -> Verdict {
        self.settings.groups().try_for_each(|group| {
            let of = Tenancy { tenant: 0, group, scope: "crown" };
            self.hold(of, HOUR).and_then(|_| self.hold(of.rival(), SECOND)).map(drop)
        })
    }

    /// Lets one thing happen.
    fn upset(&mut self) -> Verdict {
        let (at, other) = (self.any_member(), self.any_member());
        let [from, to] = [at, other].map(|it| self.nodes[it].address.ip());
        let tolerated = usize::from(self.settings.replicas / 2);
        match self.world.rng.below(44) {
            0..=4 => self.stop(at, true),
            5..=11 => {
                self.end_displacement();
                let down = self.members().into_iter().find(|it| *it >= at && !self.runs(*it));
                return self.start(down.unwrap_or(at));
            }
            12..=15 if at != other => {
                let ways = 1 + self.world.rng.below(2) as usize;
                self.world.splits.cuts.extend([(from, to), (to, from)].into_iter().take(ways));
                self.world.log(|| format!("{from} does not reach {to}, in {ways} directions"));
            }
            16..=18 => self.mend_machines(),
            19..=21 if self.turnover().weak.len() < tolerated => self.empty(at),
            22..=26 => {
                self.turnover().weak.clone().into_iter().for_each(|it| self.ask_to_replace(it))
            }
            27..=29 => self.directory.churn(),
            30..=31 if !self.runs(at) => return self.displace(at),
            32 => return self.fault_for(Fault::HangDisk, at, 5 * SECOND),
            33 => return self.make_whole(),
            34..=40 => return self.add_newcomer(),
            41..=43 => self.ask_to_leave(at),
            _ => {}
        }
        Ok(())
    }

    /// Whether a node of this cluster runs at this place.
    fn runs(&self, at: usize) -> bool {
        self.nodes[at].process.is_some() && self.nodes[at].damage != Some(Damage::Foreign)
    }

    fn empty(&mut self, at: usize) {
        self.end_displacement();
        self.stop(at, true);
        (self.nodes[at].data, self.nodes[at].damage) =
            (DataFolder::default(), Some(Damage::Emptied));
        self.turnover().weak.insert(at);
        self.marks.hit(Mark::Emptied);
        self.world.log(|| format!("{} loses its disk", self_name(at)));
    }

    fn displace(&mut self, at: usize) -> Verdict {
        self.end_displacement();
        let Some(foreign) = self.turnover().foreign.get(at).map(|it| it.copy(false)) else {
            return Ok(());
        };
        let own = std::mem::replace(&mut self.nodes[at].data, foreign);
        (self.turnover().displaced, self.nodes[at].damage) =
            (Some((at, own)), Some(Damage::Foreign));
        self.marks.hit(Mark::TookAddress);
        self.world.log(|| format!("a foreign node takes the address of {}", self_name(at)));
        self.start(at)
    }

    fn end_displacement(&mut self) {
        let Some((at, own)) = self.turnover().displaced.take() else { return };
        self.stop(at, false);
        let damage = self.turnover().weak.contains(&at).then_some(Damage::Emptied);
        (self.nodes[at].data, self.nodes[at].damage, self.nodes[at].ended) = (own, damage, None);
    }

    /// A node joins. Its id may be that of one that has left.
    fn add_newcomer(&mut self) -> Verdict {
        let mut places = usize::from(self.settings.nodes)..PLACES;
        let Some(at) = places.find(|at| self.nodes[*at].is_gone) else { return Ok(()) };
        // The operator may still replace the earlier node with this id.
        let damage = self.turnover().weak.contains(&at).then_some(Damage::Emptied);
        let Node { id, address, ref file, .. } = self.nodes[at];
        // A request to leave may still be under way.
        let is_leaving = self.nodes[at].is_leaving;
        self.nodes[at] = Node { is_leaving, damage, ..Node::new(0, id, address, file.clone()) };
        self.marks.note(ServerMark::Arrived);
        self.start_with_join(at)
    }

    fn start_with_join(&mut self, at: usize) -> Verdict {
        let others = self.nodes.iter().filter(|it| it.id != self.nodes[at].id);
        self.nodes[at].join = others.map(|it| self.settings.written(it.address)).collect();
        self.stop(at, false);
        self.start(at)
    }

    fn ask_to_leave(&mut self, at: usize) {
        let request =
            Request { number: 0, ask: Ask::Leave { node: NodeId::new(self.nodes[at].id) } };
        self.nodes[at].is_leaving = true;
        self.world.log(|| format!("{} is told to leave", self_name(at)));
        self.running().into_iter().for_each(|to| self.ask(Who::Directory, to, DIRECTORY, &request));
    }

    fn ask_to_replace(&mut self, at: usize) {
        let (command, client) =
            (Command::Replace(NodeId::new(self.nodes[at].id)), self.world.rng.draw() >> 2);
        self.world.log(|| format!("the operator replaces {}", self_name(at)));
        self.running().into_iter().for_each(|to| self.send_to_directory(to, (0, client), command));
    }

    fn running(&self) -> Vec<usize> {
        (0..PLACES).filter(|at| self.runs(*at)).collect()
    }

    /// Lets time pass, in which the clients go on.
    fn watch_for(&mut self, span: u64) -> Verdict {
        let until = self.world.now + span;
        while self.world.now < until {
            self.run((until - self.world.now).min(20_000))?;
            if self.world.rng.below(3) == 0 {
                self.act(false)?;
            }
            self.settings.groups().try_for_each(|it| self.check_tolerance(it))?;
        }
        Ok(())
    }

    /// N11. Each majority that the newest committed configuration needs is one of enough voters. Each of them has a log, except for the
    /// founders and those that the faults have taken.
    pub(super) fn check_tolerance(&self, group: GroupId) -> Verdict {
        let (running, down): (Vec<_>, Vec<_>) =
            self.members().into_iter().partition(|at| self.runs(*at));
        let all = Vec::from_iter(running.iter().filter_map(|at| self.nodes[*at].raft_in(group)));
        // After a restart, a leader knows what is committed only once an entry of its own term is.
        let knows = |it: &&&Raft| it.leads() && it.log().term_at(it.commit()) == Some(it.term());
        let Some(newest) = all.iter().max_by_key(|it| (it.commit(), it.leads())).filter(knows)
        else {
            return Ok(());
        };
        let (now, founders) =
            (newest.log().configuration_at(newest.commit()), newest.config().voters);
        let with_log: Members =
            all.iter().filter(|it| it.durable() > Index::ZERO).map(|it| it.config().me).collect();
        let lost = self.turnover.as_ref().map_or(0, |it| it.weak.len());
        // A leader that is cut off may not know that its members have moved on.
        let is_current = self.world.splits.cuts.is_empty() && down.is_empty();
        let is_enough = |voters: Members| {
            voters.len() >= usize::from(self.settings.replicas).min(founders.len())
                && (!is_current || voters.minus(with_log).minus(founders).len() <= lost)
        };
        ensure(
            is_enough(now.voters()) && (!now.is_joint() || is_enough(now.outgoing())),
            "N11",
            || format!("group {group} has {now}, and {with_log:?} have a log"),
        )
    }

    /// Ends the faults, and follows the advice of the nodes until the cluster is whole.
    fn make_whole(&mut self) -> Verdict {
        self.world.log(|| "the faults end".to_owned());
        self.end_displacement();
        self.mend_machines();
        let began = self.world.now;
        // A request that is under way, or a successor that was replaced too, shows only a moment later.
        let mut whole_for = 0;
        while whole_for < 2 {
            let waited = self.world.now - began;
            self.members().into_iter().try_for_each(|at| self.follow_advice(at, waited))?;
            self.watch_for(SECOND)?;
            match self.disagreement()? {
                None => whole_for += 1,
                Some(what) => {
                    ensure(waited < self.settings.patience(), "N6", || what)?;
                    whole_for = 0;
                }
            }
        }
        self.turnover().weak.clear();
        self.nodes.iter_mut().for_each(|it| it.damage = None);
        Ok(())
    }

    fn follow_advice(&mut self, at: usize, waited: u64) -> Verdict {
        let is_weak = self.turnover().weak.contains(&at);
        if !self.runs(at) {
            // A command that was repeated may have replaced the successor too.
            if is_weak && self.nodes[at].ended.is_some() {
                self.empty(at);
            }
            return self.start(at);
        }
        let figures = self.figures(at, ["nodes_silent", "nodes"])?;
        let says = |part| figures.is_none() && self.nodes[at].has_said(part);
        // An evicted node whose partners have all left cannot learn of it.
        let is_forgotten =
            waited > 20 * SECOND && figures.is_some_and(|[silent, all]| silent + 1 == all);
        if waited > 10 * SECOND && says("use --join") && self.nodes[at].join.is_empty() {
            self.start_with_join(at)?;
        } else if is_forgotten || says("start this node with --join") {
            self.depart(at)?;
        } else if is_weak && says("quorate group replace") {
            self.ask_to_replace(at);
        }
        Ok(())
    }

    /// Switches off a node that the cluster does not have any more.
    pub(super) fn depart(&mut self, at: usize) -> Verdict {
        self.switch_off(at);
        self.marks.note(ServerMark::Departed);
        self.world.log(|| format!("{} is switched off", self_name(at)));
        ensure(self.nodes[at].is_leaving, "N4", || format!("{} has left unasked", self_name(at)))
    }

    /// Some figures of a node, if it takes part.
    fn figures<const N: usize>(
        &mut self,
        at: usize,
        names: [&str; N],
    ) -> Result<Option<[usize; N]>, Violation> {
        let all = self.question(&self.nodes[at].address.to_string(), FIGURES)?;
        let find = |name| {
            all.as_ref()?
                .lines()
                .find_map(|it| it.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
        };
        Ok(Vec::from_iter(names.into_iter().filter_map(find)).try_into().ok())
    }

    /// `None` if all nodes take part and agree on the nodes, and each group has its replicas and moves no more.
    fn disagreement(&mut self) -> Result<Option<String>, Violation> {
        let names =
            ["replicas", "groups", "nodes", "nodes_leaving", "nodes_silent", "groups_moving"];
        let (all, mut replicas, mut groups) = (self.members(), 0, 0);
        for &at in &all {
            match self.figures(at, names)? {
                Some([own, known, nodes, 0, 0, 0]) if nodes == all.len() => {
                    (replicas, groups) = (replicas + own, groups.max(known))
                }
                other => {
                    return Ok(Some(format!(
                        "{} of {all:?} has {other:?} for {names:?}",
                        self_name(at)
                    )));
                }
            }
        }
        let is_whole =
            replicas == groups * usize::from(self.settings.replicas) && !self.directory.is_busy();
        Ok((!is_whole).then(|| {
            format!("{groups} groups have {replicas} replicas, or the directory does not answer")
        }))
    }
}
