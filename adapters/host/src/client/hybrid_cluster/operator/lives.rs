//! The steps with which the operator lets one group begin its next [life](crate::group::hybrid_cluster::annex).
//!
//! - **The state** must be certified. `restore` also reads the `0.backup` beside the file if other nodes have the group by now. `recover` takes
//!   the newest certified state of a survivor, and the entries after it that `f + 1` survivors [sign](crate::group::hybrid::signed_log).
//! - **Former replicas** end before the new ones start. `--stopped` declares that the nodes which do not answer are stopped, and not only cut
//!   off. A node that starts asks the others which groups were restored, and then runs no former replica. If too few answer within two seconds,
//!   it runs all its replicas until they do. So do not start such nodes where they reach each other and not the rest, or with a program without rules 7.
//! - **Leases.** The command names those in the state. Their holders may have renewed them since, and others may hold later ones. The group
//!   knows neither, and may grant such a lease again. Its fencing tokens begin above those of all former lives, whatever the operator's wall clock shows.
//!   Its time goes on from that of the state, so those leases last longer. No warning or metric blames a clock for that.
//! - **Lost** are all later commands. The clients stay as the newest certified state of the council lists them. The group signs under new
//!   numbers, so no former message or request counts.

use super::super::plan::{Nodes, plan};
use super::{ATTEMPT, Operator, Transport, is_ready, refused};
use crate::client::group::SignedRequest;
use crate::client::session::Failure;
use crate::config::hybrid_cluster::{Config, LEAST};
use crate::group::hybrid::{Certified, Epoch, Rules};
use crate::group::hybrid_cluster::annex::{Amendment, Life, STATES};
use crate::group::hybrid_cluster::directory::{Answer, DIRECTORY, Directory, Placement, Query};
use crate::service::Service;
use crate::signing::{MOST_COMMAND, state_digest};
use crate::storage::backup::{Basis, Reached, first_position};
use quorate::client::broadcast::Kind;
use quorate::codec::Codec;
use quorate::id::{Digest, GroupId, Index, Members, NodeId};
use quorate::quorum;

/// The bytes of a first state in one command.
const PART: usize = MOST_COMMAND - 1_000;
const OVERTAKEN: &str = "another command has changed the group, or restores another one; run this one again when that has ended";

/// A group that is to be restored, as the directory has it.
pub(crate) struct Lost {
    pub(crate) group: GroupId,
    pub(crate) file: Config,
    pub(crate) directory: Directory,
    pub(crate) placement: Placement,
    pub(crate) life: Option<Life>,
    /// The nodes that are declared stopped.
    pub(crate) stopped: Members,
    is_settled: bool,
    /// No log of the group has begun after this position.
    floor: Index,
    nodes: Nodes,
}

fn ids(directory: &Directory, nodes: Members) -> String {
    let all = nodes.iter().filter_map(|it| directory.nodes.get(&it));
    Vec::from_iter(all.map(|it| it.id.to_string())).join(",")
}

impl Lost {
    /// Refuses to go on while one of these nodes may run a former replica.
    fn exclude(&self, nodes: Members) -> Result<(), Failure> {
        if nodes.minus(self.stopped).is_empty() {
            return Ok(());
        }
        let [open, all] =
            [nodes.minus(self.stopped), nodes.and(self.stopped)].map(|it| ids(&self.directory, it));
        refused(format!(
            "group {} has replicas on nodes that do not answer ({open}), and they may still grant leases; start these nodes, or make sure \
             that their disks never start again and give --stopped {all}",
            self.group
        ))
    }

    /// The nodes that get the new replicas.
    pub(crate) fn founders(&self) -> Result<Members, Failure> {
        let (mut directory, running) =
            (self.directory.clone(), self.nodes.answering.minus(self.stopped));
        directory.groups.remove(&self.group);
        let nodes = Nodes { staying: running, answering: running, ..self.nodes };
        match plan(&directory, nodes, &[self.group]).0[..] {
            [(_, founders)] if founders.len() >= LEAST => Ok(founders),
            _ => refused(format!(
                "fewer than {LEAST} nodes answer; start others, or add one with `quorate cluster add`"
            )),
        }
    }
}

impl<S: Service<Command: Codec>, T: Transport<S>> Operator<'_, S, T> {
    fn request<R>(&mut self, group: GroupId, request: SignedRequest<R>) -> Result<R, Failure> {
        let ticket = self.client.ask(
            self.transport.now(),
            group,
            (request.kind, request.asked),
            self.within,
        );
        (request.read)(self.client.finish(self.transport, ticket)?)
    }

    /// The present epoch of a group. Only a quorum can answer that.
    fn epoch(&mut self, group: GroupId) -> Result<u32, Failure> {
        self.request(group, SignedRequest::<Epoch>::query::<Rules<S>>(())?).map(|it| it.number)
    }

    /// Lets a group certify its present state. Returns the earliest epoch that a backup of it has.
    pub(crate) fn certify(&mut self, group: GroupId) -> Result<u32, Failure> {
        let next = self.epoch(group)?.saturating_add(1);
        let asked = Certified::request_for_backup(next).unwrap_or_default();
        self.request(
            group,
            SignedRequest { kind: Kind::StaleRead, asked, read: Box::new(move |_| Ok(next)) },
        )
    }

    pub(crate) fn look_at(&mut self, group: GroupId, stopped: &[NodeId]) -> Result<Lost, Failure> {
        if group == DIRECTORY {
            return refused(
                "group 0 is the directory; if it is lost, restore the whole cluster with `quorate restore`",
            );
        }
        let (mut directory, mut nodes) = self.survey()?;
        if nodes.answering.len() < nodes.replication_factor.into() {
            // A survey misses a node that is slow.
            self.pause(ATTEMPT);
            (directory, nodes) = self.survey()?;
        }
        if let Some(it) = stopped.iter().find(|it| directory.slots_of(Some(**it)).is_empty()) {
            return refused(format!(
                "there is no node {it}; `quorate cluster show` lists the nodes"
            ));
        }
        let stopped = directory
            .nodes
            .iter()
            .filter(|it| stopped.contains(&it.1.id))
            .map(|it| *it.0)
            .collect();
        self.await_rules(crate::group::hybrid::seating::REUSING)?;
        self.read_life(group, (directory, nodes), stopped)
    }

    fn read_life(
        &mut self,
        group: GroupId,
        (directory, nodes): (Directory, Nodes),
        stopped: Members,
    ) -> Result<Lost, Failure> {
        let epoch = self.epoch(DIRECTORY)?;
        let read =
            self.request(DIRECTORY, SignedRequest::certified(&Query::Life(group), epoch)?)?;
        let Answer::Life(Some(placement), life, is_settled) = read.answer else {
            return refused(format!(
                "group {group} does not exist; `quorate group list` shows the groups"
            ));
        };
        if directory.groups.get(&group) != Some(&placement) {
            return refused(OVERTAKEN);
        }
        let floor = life.iter().map(|it| it.at).fold(read.at.entry.index, Index::max);
        let file = self.client.config.clone();
        Ok(Lost { group, file, directory, placement, life, stopped, is_settled, floor, nodes })
    }

    /// Whether an earlier command has begun this restore, of the backup with this digest or of a survivor's state. Otherwise the group must
    /// be lost.
    pub(crate) fn has_begun(
        &mut self,
        lost: &Lost,
        source: Option<Digest>,
    ) -> Result<bool, Failure> {
        let Lost { group, ref directory, ref placement, ref life, .. } = *lost;
        let is_same = life
            .as_ref()
            .is_some_and(|life| source.map_or(!lost.is_settled, |it| it == life.source));
        let seated = placement.nodes_at(placement.seated());
        if is_same && seated.shared(lost.stopped).is_empty() {
            return Ok(true);
        }
        let (mut silent, until) = (seated, self.after(ATTEMPT.times(2)));
        while !silent.is_empty() && self.transport.now().mono < until {
            let said =
                self.standings(directory, [group].into_iter(), silent).into_values().flatten();
            silent = silent.minus(said.map(|it| it.0).collect());
        }
        let may_work = seated.minus(silent).len() >= quorum::byzantine(placement.members.len());
        if !(may_work && life.as_ref().is_none_or(Life::is_open) && self.epoch(group).is_ok()) {
            return lost.exclude(silent).map(|()| false);
        } else if is_same {
            return Ok(true);
        }
        refused(format!(
            "group {group} has a quorum, so nothing is lost; remove its dead nodes with `quorate cluster remove` or `quorate cluster replace`"
        ))
    }

    /// Where the next log of the group begins, whose state has `applied` so much. Its fencing tokens are above all earlier ones.
    pub(crate) fn position(
        &self,
        lost: &Lost,
        applied: quorate::Position,
    ) -> Result<Index, Failure> {
        let reached = Reached { index: applied.entry.index.max(lost.floor), stamp: applied.stamp };
        first_position(Basis::Directory(self.transport.now().wall), reached)
            .or_else(|why| refused(why.to_string()))
    }

    /// Gives the directory the first state, and ends the former life. Returns the group in the new one.
    pub(crate) fn begin_life(
        &mut self,
        lost: &Lost,
        founders: Members,
        (life, state): (Life, &[u8]),
    ) -> Result<Lost, Failure> {
        let full = format!(
            "the directory holds at most {} MiB for all unfinished restores; repeat those that were interrupted, or restore the whole \
             cluster with `quorate restore`",
            STATES >> 20
        );
        if state.len() > STATES {
            return refused(full);
        }
        for (offset, part) in (0..).step_by(PART).zip(state.chunks(PART)) {
            self.amend(Amendment::Stage(offset, part.to_vec()), &full)?;
        }
        let (group, generation, state) =
            (lost.group, lost.placement.generation, state_digest(state));
        let at = life.at;
        self.amend(Amendment::Restore { group, generation, founders, state, life }, OVERTAKEN)?;
        let directory = self.directory()?;
        let begun = self.read_life(group, (directory, lost.nodes), lost.stopped)?;
        if begun.life.as_ref().is_some_and(|it| it.at == at) {
            Ok(begun)
        } else {
            refused(OVERTAKEN)
        }
    }

    /// Starts the new replicas once the former ones have ended, and waits until they need the first state no more.
    pub(crate) fn finish_life(&mut self, lost: &Lost) -> Result<(), Failure> {
        let (group, generation, directory) =
            (lost.group, lost.placement.generation, &lost.directory);
        if let Some(life) = lost.life.as_ref().filter(|it| !it.is_open()) {
            lost.exclude(self.await_version(directory, life.former.minus(lost.stopped)))?;
            self.amend(Amendment::Open(group, generation), OVERTAKEN)?;
        }
        let has_quorum = |said: &_, it: &Placement| is_ready(said, it, (it.generation, it.members));
        let late = self.await_groups(
            (directory, lost.nodes.answering, self.within),
            vec![group],
            has_quorum,
        );
        self.stuck(&late, "is restored, but has no quorum (if it is lost again, name its dead nodes with --stopped)")?;
        if !lost.is_settled {
            self.certify(group)?;
            self.amend(Amendment::Settle(group, generation), OVERTAKEN)?;
        }
        Ok(())
    }
}
