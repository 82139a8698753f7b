//! Reads from a group with Raft and PBFT whose members are too old to sign them.

use crate::output::tell;
use crate::threads::until_enough;
use crate::verdict::Failure;
use quorate::id::GroupId;
use quorate::lease::Table;
use quorate::quorum;
use quorate_host::wire::diagnostics;
use quorate_std::ask::Asker;
use quorate_std::client::Client;
use std::time::Duration;

/// How long to wait until a node says which version it has.
const ONE: Duration = Duration::from_secs(2);

/// The way through Raft.
pub(crate) struct Unsigned {
    client: Client<Table>,
    asker: Asker,
    nodes: Vec<String>,
    group: GroupId,
    liars: usize,
    /// Whether reads must take this way, once that is known.
    is_needed: Option<bool>,
}

impl Unsigned {
    pub(crate) fn new(
        config: &quorate_host::config::hybrid::Config,
        asker: Asker,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let nodes: Vec<_> = config.node.members.iter().map(|it| it.address.clone()).collect();
        let (group, liars) = (config.council.group, quorum::liars(config.council.members.len()));
        let client =
            Client::new(&nodes, group, timeout).map_err(|it| Failure::Usage(it.to_string()))?;
        let client = client.with_identity(asker.identity().cloned());
        Ok(Self { client, asker, nodes, group, liars, is_needed: None })
    }

    /// The client, if more nodes have version 0.1.0 than may lie. So no liar can make a read unsigned. The user is told once.
    pub(crate) fn if_needed(&mut self) -> Option<&mut Client<Table>> {
        let Self { asker, nodes, group, liars, .. } = self;
        let is_needed = self.is_needed.get_or_insert_with(|| {
            let (asker, group) = (asker.clone(), *group);
            let is_old = move |node: String| {
                let figures = asker.answer(&node, group, ONE, diagnostics::FIGURES).ok()?;
                Some(!figures.unwrap_or_default().contains("rules_known"))
            };
            let most = nodes.len().saturating_sub(*liars);
            let are_most_new = |old: &[bool]| old.iter().filter(|it| !**it).count() >= most;
            let old = until_enough(nodes.clone(), is_old, are_most_new);
            let are_old = old.into_iter().filter(|it| *it).count() > *liars;
            if are_old {
                tell("members of version 0.1.0 sign no reads, so Raft's leader answers, and it may lie; upgrade them");
            }
            are_old
        });
        is_needed.then_some(&mut self.client)
    }
}
