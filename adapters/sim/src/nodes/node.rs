//! A machine in the network: its address, its clocks, its data folder, and what is wrong with it.

use super::data_folder::DataFolder;
use super::files::File;
use super::runtime::Process;
use super::state::State;
use crate::world::Clocks;
use quorate::__private::sandbox::{Clock, Setting};
use quorate::id::{GroupId, Index};
use quorate::membership::roster::MemberId;
use quorate::raft::Raft;
use quorate::replica::Replica;
use quorate::time::{Instant, Now};
use std::net::SocketAddr;

/// What was done to a node's data folder that only replacing the node puts right.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Damage {
    /// It was emptied.
    Emptied,
    /// An older copy was put back.
    RolledBack,
    /// A copy runs on another machine.
    Copied,
    /// A backup was restored in it, and perhaps in those of other nodes too.
    Restored,
    /// It is empty or of a group that was lost, and another node was restored.
    OfLostGroup,
    /// It is that of a Raft node that has not joined yet, so the node does not start.
    New,
    /// It is that of another cluster.
    Foreign,
}

/// A node, whether it runs or not.
pub(super) struct Node {
    /// Which of the groups it belongs to. The nodes of a cluster are one.
    pub(super) group: usize,
    pub(super) id: u64,
    pub(super) address: SocketAddr,
    pub(super) file: File,
    pub(super) data: DataFolder,
    /// An older copy of its data folder, and where its log ended then.
    pub(super) backup: Option<DataFolder>,
    pub(super) backed_up: Index,
    pub(super) clocks: Clocks,
    /// How the family `wall-clocks` has set its wall clock.
    pub(super) wall: Clock,
    /// When the machine last lost power. Its uptime begins there.
    pub(super) booted_at: u64,
    pub(super) process: Option<Process>,
    /// The incarnation of a Raft node, since it first ran with this data folder.
    pub(super) incarnation: Option<MemberId>,
    /// The members that it knew when it last stopped.
    pub(super) knew: Vec<MemberId>,
    pub(super) damage: Option<Damage>,
    /// Why the process ended by itself, or did not start.
    pub(super) ended: Option<String>,
    /// Until when it is not started, until when its process takes no step, and until when its jobs hang.
    pub(super) absent_until: u64,
    pub(super) frozen_until: u64,
    pub(super) hangs_until: u64,
    /// Whether its disk confirms nothing.
    pub(super) is_stalled: bool,
    /// Whether the operator gives a wrong key when adding it.
    pub(super) has_wrong_key: bool,
    /// Whether this is a second machine with a copy of another node's data folder.
    pub(super) is_copy: bool,
    /// Whether that machine was switched off for good.
    pub(super) is_gone: bool,
    /// Whether its configuration file names other founders than those of the others.
    pub(super) is_misconfigured: bool,
    pub(super) lies: bool,
    /// The addresses that it gets with `--join`.
    pub(super) join: Vec<String>,
    /// Whether the operator has tried to remove it. Then it may end.
    pub(super) is_leaving: bool,
}

impl Node {
    /// A node with an empty data folder.
    pub(super) fn new(group: usize, id: u64, address: SocketAddr, file: File) -> Self {
        Self {
            group,
            id,
            address,
            file,
            data: DataFolder::default(),
            backup: None,
            backed_up: Index::ZERO,
            clocks: Clocks::starting_at(1),
            wall: Clock::TRUE,
            booted_at: 0,
            process: None,
            incarnation: None,
            knew: Vec::new(),
            damage: None,
            ended: None,
            absent_until: 0,
            frozen_until: 0,
            hangs_until: 0,
            is_stalled: false,
            has_wrong_key: false,
            is_copy: false,
            is_gone: false,
            is_misconfigured: false,
            lies: false,
            join: Vec::new(),
            is_leaving: false,
        }
    }

    /// What its clocks show at this simulated time.
    pub(super) fn now(&self, at: u64) -> Now {
        Now { wall: self.wall.show(self.unset(at)).wall, ..self.clocks.show(at) }
    }

    pub(super) fn set_wall_clock(&mut self, setting: Setting, at: u64) {
        self.wall.set(setting, self.unset(at));
    }

    /// The time from which `wall` differs.
    fn unset(&self, at: u64) -> Now {
        Now { mono: Instant::from_micros(at), ..self.clocks.show(at) }
    }

    /// The Raft member of a node that runs. In a cluster it is that of the directory.
    pub(super) fn raft(&self) -> Option<&Raft> {
        self.process.as_ref()?.server.raft()
    }

    /// Its Raft member in this group. A node with a single group has no other.
    pub(super) fn raft_in(&self, group: GroupId) -> Option<&Raft> {
        match self.file {
            File::Cluster(_) | File::HybridCluster(_) => {
                self.process.as_ref()?.server.raft_in(group)
            }
            _ => self.raft(),
        }
    }

    /// The replica of a Raft node that runs.
    pub(super) fn replica(&self) -> Option<&Replica<State>> {
        self.process.as_ref()?.server.replica()
    }

    /// How far it has applied its log. Where that cannot be seen, how far it knows the log to be committed.
    pub(super) fn applied(&self) -> Option<Index> {
        let of_state = self
            .process
            .as_ref()
            .filter(|it| it.roster().is_some())
            .and_then(|it| it.server.applied());
        of_state.or_else(|| self.raft().map(Raft::commit))
    }

    /// Whether the node knows this incarnation of a member.
    pub(super) fn knows(&self, id: MemberId) -> bool {
        self.process
            .as_ref()
            .and_then(Process::roster)
            .map_or(self.knew.contains(&id), |it| it.find(id).is_some())
    }

    /// Whether its present process has logged a line with this text.
    pub(super) fn has_said(&self, part: &str) -> bool {
        self.process.as_ref().is_some_and(|it| it.said(part) > 0)
    }

    /// Whether the node runs, and answers without delay.
    pub(super) fn is_prompt(&self, now: u64) -> bool {
        let goes_on = self.process.as_ref().is_some_and(|it| !it.must_stop && !it.may_fail);
        goes_on && !self.is_stalled && now >= self.frozen_until.max(self.hangs_until)
    }
}
