//! The beginning of a run: the nodes, their clients and their configuration files. Also what operators change in these files.

use super::Kind;
use super::coverage::Mark;
use super::deployment::{Deployment, self_name};
use super::files::{File, GROUP};
use super::liar::{Command, Liar};
use super::node::Node;
use super::state::{AnyCommand, State};
use crate::swarm::oracle::{Verdict, ensure};
use quorate::__private::sandbox::Family;
use quorate::id::GroupId;
use quorate::time::Span;
use quorate_host::config::Member;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

impl Deployment {
    /// An address that no node has used.
    pub(super) fn new_address(&mut self) -> SocketAddr {
        let [.., high, middle, low] = self.world.queue.number().to_be_bytes();
        SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, high, middle, low)), self.settings.kind.port())
    }

    /// Adds the founders of a group. They do not run yet.
    pub(super) fn add_group(&mut self, group: usize, size: u64) {
        let settings = self.settings;
        let members: Vec<_> = (1..=size).map(|id| (id, self.new_address())).collect();
        for &(id, address) in &members {
            let file = File::new(settings, (id, address), &members, true);
            self.nodes.push(Node::new(group, id, address, file));
        }
    }

    /// Adds the clients of a group or a cluster, whose nodes have the places from `first` on.
    pub(super) fn add_clients(&mut self, group: usize, first: usize) {
        let clients = match self.settings.kind {
            Kind::Raft => vec![(group, GROUP); 3 - group],
            Kind::Hybrid => vec![(group, GROUP); 2],
            Kind::Council => Vec::new(),
            Kind::Cluster | Kind::HybridCluster => self
                .settings
                .groups()
                .chain([GROUP])
                .map(|it| (it.number() as usize - 1, it))
                .collect(),
        };
        let round_trip = self.settings.conditions.client_link.latency.times(2);
        let timeout = Span::micros(self.settings.election * 3 / 2).plus(round_trip).times(20);
        for (history, id) in clients {
            let seed = self.world.rng.draw();
            self.offices.add(group, first..self.nodes.len(), seed);
            self.callers.add(history, group, id, timeout, seed);
        }
        self.add_signers::<State>(first);
    }

    /// Lets a founder lie from its next start on.
    pub(super) fn make_liar(&mut self, at: usize) {
        self.make_liar_with::<AnyCommand>(at);
    }

    /// The same in groups whose commands have the type `C`.
    pub(super) fn make_liar_with<C: Command>(&mut self, at: usize) {
        let (seed, node) = (self.world.rng.draw(), &mut self.nodes[at]);
        let liar = self.liar.get_or_insert_with(|| Liar::new(seed));
        node.file.council().into_iter().for_each(|it| liar.found::<C>(it));
        node.lies = true;
        self.liars.insert(node.id);
        self.world.log(|| format!("{} lies", self_name(at)));
    }

    /// Creates the groups of a cluster. Only the operator of a hybrid cluster waits for that, so its nodes must run.
    pub(super) fn create_groups(&mut self) -> Verdict {
        let last = GroupId::new(self.settings.used);
        match self.nodes[0].file.clone() {
            File::Cluster(_) => {
                self.settings.groups().for_each(|it| self.directory.create(it.number()))
            }
            File::HybridCluster(file) => {
                let until = self.world.now + self.settings.patience();
                self.console.is_quiet = true;
                while let Err(failure) =
                    self.operate_cluster(&file, &|it| it.create(GROUP, last).map(drop))?
                {
                    ensure(self.world.now < until, "N6", || {
                        format!("no group is created: {failure}")
                    })?;
                }
                self.console.is_quiet = false;
            }
            _ => {}
        }
        Ok(())
    }

    /// Creates the groups and their clients, and starts most of the nodes.
    pub(super) fn set_up(&mut self) -> Verdict {
        let settings = self.settings;
        // Two Raft groups that were set up apart.
        let second = (settings.kind == Kind::Raft).then(|| 1 + self.world.rng.below(3));
        for (group, size) in [settings.nodes.into()].into_iter().chain(second).enumerate() {
            let first = self.nodes.len();
            self.add_group(group, size);
            self.add_clients(group, first);
        }
        if settings.kind.is_signed() && self.world.rng.below(2) == 0 {
            let at = self.any_node();
            self.make_liar(at);
        }
        if self.has(Family::Releases) {
            self.choose_keeper();
        }
        for at in 0..self.nodes.len() {
            if self.world.rng.below(6) == 0 {
                self.misconfigure(at);
            }
            if self.world.rng.below(6) > 0 {
                self.start(at)?;
            }
            let pause = self.world.rng.below(300_000);
            self.run(pause)?;
        }
        self.upgrade_keeper()?;
        self.create_groups()
    }

    /// Removes a member from the configuration file of a founder that has not started yet.
    fn misconfigure(&mut self, at: usize) {
        let (own, group) = (self.nodes[at].id, self.nodes[at].group);
        let is_first = !self.nodes.iter().any(|it| it.group == group && it.is_misconfigured);
        let node = &mut self.nodes[at];
        let Some(config) = node.file.of_raft().filter(|it| is_first && it.members.len() >= 3)
        else {
            return;
        };
        let count = config.members.len() as u64;
        let other = 1 + (own + self.world.rng.below(count - 1)) % count;
        config.members.retain(|it| it.id != other || it.id == own);
        node.is_misconfigured = config.members.len() as u64 != count;
        self.marks.hit(Mark::Misconfigured);
        self.world.log(|| format!("the file of {} lacks member {other}", self_name(at)));
    }

    /// Writes all members and their present addresses into the file of a Raft node. Stops the node if that changes the file.
    pub(super) fn correct(&mut self, at: usize) {
        let group = self.nodes[at].group;
        let all = self.nodes.iter().filter(|it| it.group == group && !it.is_copy);
        let member = |it: &Node| Member { id: it.id, address: self.settings.written(it.address) };
        let members: Vec<_> = all.map(member).collect();
        let node = &mut self.nodes[at];
        let Some(config) = node.file.of_raft().filter(|it| it.members != members) else { return };
        (config.members, node.is_misconfigured) = (members, false);
        self.stop(at, false);
        self.world.log(|| format!("the file of {} is corrected", self_name(at)));
    }

    /// Moves a Raft node to another address, which only its own file has. A node of the other group may take over the
    /// former one.
    pub(super) fn move_node(&mut self, at: usize) -> Verdict {
        if self.nodes[at].is_copy {
            return Ok(());
        }
        if self.settings.has_names {
            super::platform::locked(&self.names).renumber(self.world.now % self.settings.election);
        }
        let (former, address) = (self.nodes[at].address, self.new_address());
        let group = self.nodes[at].group;
        let mut others = (0..self.nodes.len()).filter(|it| self.nodes[*it].group != group);
        // Founders cannot tell a founder of another group from one of their own, so both groups must exist.
        let exists = |group| self.commit_of(group).is_some();
        let is_free = self.is_whole(group) && exists(1 - group) && self.world.rng.below(2) == 0;
        if let Some(other) = others.next_back().filter(|_| is_free) {
            self.settle_at(at, address)?;
            self.marks.hit(Mark::TookAddress);
            return self.settle_at(other, former);
        }
        self.marks.hit(Mark::Moved);
        self.settle_at(at, address)
    }

    fn settle_at(&mut self, at: usize, address: SocketAddr) -> Verdict {
        let runs = self.nodes[at].process.is_some();
        self.stop(at, false);
        let node = &mut self.nodes[at];
        node.address = address;
        if let Some(config) = node.file.of_raft() {
            config.node.listen = address.to_string();
            let own = config.members.iter_mut().filter(|it| it.id == node.id);
            own.for_each(|it| it.address = self.settings.written(address));
        }
        self.world.log(|| format!("{} moves to {address}", self_name(at)));
        if runs { self.start(at) } else { Ok(()) }
    }
}
