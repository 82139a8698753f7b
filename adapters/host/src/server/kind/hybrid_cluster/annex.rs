//! How a node follows the clients and the addresses that the directory lists.

use super::HybridClusterNode;
use super::replica::Replica;
use crate::config::hybrid::Config;
use crate::group::hybrid_cluster::directory::DIRECTORY;
use crate::group::running::named;
use crate::server::Io;
use crate::signing::words::Names;
use quorate::time::Span;

/// How long a command of the operator may take to reach all groups, and how often the log says then that it has not.
const REMINDS: Span = Span::secs(60);

impl HybridClusterNode {
    /// The generation and the configuration of the directory's member, if they have changed.
    pub(super) fn take_config(&mut self, io: &mut Io) -> Option<(u32, Config)> {
        let entered = self.groups.of_directory().and_then(|it| it.entered.take());
        if !std::mem::take(&mut self.groups.is_amended) && entered.is_none() {
            return None;
        }
        self.entered = entered.or(self.entered.take());
        let (generation, mut config) = *self.entered.clone()?;
        let directory = &self.groups.directory;
        directory.give_addresses(&mut config);
        directory.give_clients(&mut config);
        self.port.follow_clients(io, directory.annex.clients.iter().map(|(id, it)| (*id, it.0)));
        self.remind_at = Some(io.now.mono.after(REMINDS));
        if let Some(member) = self.groups.of_directory().and_then(Replica::member_mut) {
            member.reconfigure(&config, &Names(config.ids()));
        }
        Some((generation, config))
    }

    /// Says which command of the operator is missing, until none is.
    pub(super) fn remind(&mut self, io: &mut Io) {
        if self.remind_at.take_if(|at| *at <= io.now.mono).is_none() {
            return;
        }
        // A member that has not listed its clients yet may still list a former key.
        let mut is_open = self.groups.iter().any(|it| !it.1.standing().is_ready);
        for line in self.former_key().into_iter().chain(self.other_address()) {
            io.warn(line);
            is_open = true;
        }
        self.remind_at = is_open.then(|| io.now.mono.after(REMINDS));
    }

    fn former_key(&self) -> Option<String> {
        self.groups.directory.annex.clients.iter().find_map(|(client, (key, _))| {
            let has_former = |it: &Replica| {
                let listed = it.member().and_then(|it| it.key_of(*client));
                key.is_some() && listed.is_some() && listed != *key
            };
            let open = self.groups.iter().filter(|it| it.0 != DIRECTORY && has_former(it.1));
            Some(format!(
                "the new key of client {client} is missing in {}, so its commands wait there; run `quorate council client {client}` again",
                named(open.map(|it| it.0))?
            ))
        })
    }

    fn other_address(&self) -> Option<String> {
        let (me, council) = (self.out.own.id.node, &self.config.directory.council);
        let listed = &self.groups.directory.nodes.values().find(|it| it.id == me)?.addresses[1];
        (self.liveness.silent == self.nodes && council.address(council.me)? != listed).then(|| {
            format!(
                "no node connects to this one, and the directory has its address as {listed}; if it has moved, run `quorate cluster add \
                 {me}` with its file"
            )
        })
    }
}
