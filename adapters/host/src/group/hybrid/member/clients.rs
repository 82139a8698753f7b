//! The member's part in listing the clients: it offers those of its file, and follows what the charter says of their keys.

use super::{Effect, HybridMember};
use crate::config::hybrid::Config;
use crate::group::council::{self, Understood};
use crate::group::hybrid::listing::{Tables, give_keys};
use crate::group::hybrid::rules::is_critical;
use crate::group::hybrid::{GroupHolder, Rules};
use crate::group::raft::member::Host;
use crate::service::Service;
use crate::service::rules::is_too_new;
use crate::signing::LogHash;
use quorate::codec::Codec;
use quorate::group::{Decree, Offer, lister_of};
use quorate::time::{Instant, Now};

#[derive(Default)]
pub(super) struct Listing {
    /// None if the runtime has not given the file.
    tables: Option<Tables>,
    /// The count of the charter's changes that the member has followed.
    changes: Option<u64>,
    /// When the member next looks whether it has an offer to make. None if the group has all clients of the file.
    offers_at: Option<Instant>,
}

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// The same member, which offers the clients of its file.
    pub(crate) fn with_tables(mut self, tables: Tables) -> Self {
        self.clients.tables = Some(tables);
        self
    }

    /// Takes the clients that the directory of its cluster lists now.
    pub(crate) fn follow_cluster(&mut self, config: &Config) {
        self.steady = None;
        let listed = self.council.council().state().charter().clients();
        if let Some(tables) = &mut self.clients.tables {
            tables.1 = Tables::of(config).1;
            give_keys(listed, Some(tables), &self.council.verifier());
            self.clients.changes = None;
            return;
        }
        // This is the directory. Its charter lacks them if the cluster was restored.
        let new = config.clients().filter(|it| {
            config.of_cluster.binary_search(&it.0).is_ok() && listed.get(it.0).is_none()
        });
        self.verifier().replace_client_keys(&Vec::from_iter(new.map(|it| (it.0, Some(it.1)))));
    }

    pub(super) const fn may_offer(&self) -> bool {
        self.clients.tables.is_some() && self.clients.offers_at.is_some()
    }

    /// Whether critical commands find the holders of all clients in the state.
    pub(crate) fn has_all_clients(&self) -> bool {
        self.clients.tables.is_none()
            || self.council.council().state().charter().clients().is_complete()
    }

    /// Whether a request with a signature that was valid may go to the council now. Otherwise its client sends it again.
    pub(super) fn admits(&self, request: &Understood<Rules<S>>) -> bool {
        let listed = self.council.council().state().charter().clients();
        let client = request.signed.client;
        match listed.get(client) {
            Some(it)
                if self.clients.tables.as_ref().is_some_and(|all| all.overrules(client, it)) =>
            {
                false
            }
            // The operator may have changed the key since the signature was checked.
            Some(it) if it.is_from_operator => {
                self.verifier().request(request.signed.clone(), true).is_ok()
            }
            Some(_) => true,
            None => !(listed.is_complete() && is_critical(&request.request.work)),
        }
    }

    /// Follows a change of the list, and makes an offer if one is due. Returns whether it has made one.
    pub(super) fn follow_clients(
        &mut self,
        now: Now,
        new: &mut Vec<council::Effect>,
        effects: &mut Vec<Effect<S::Command>>,
    ) -> bool {
        let listed = self.council.council().state().charter().clients();
        if self.clients.changes.replace(listed.changes()) != Some(listed.changes()) {
            self.clients.offers_at = Some(now.mono);
            let changed = give_keys(listed, self.clients.tables.as_ref(), &self.council.verifier());
            let lines = self.clients.tables.as_ref().map(|it| it.differences(listed));
            self.node.driver.observer_mut().note_differences(lines.unwrap_or_default());
            changed
                .into_iter()
                .for_each(|client| self.council.drop_request(self.clock.at(now), client, new));
        }
        let Some(offer) = self.due_offer(now) else { return false };
        let client = lister_of(self.me);
        let last = self.council.council().answer(client).map_or(0, |it| it.sequence);
        self.submit(now, (client, last.saturating_add(1)), Decree::Offer(offer), new, effects);
        true
    }

    fn due_offer(&mut self, now: Now) -> Option<Offer<S::Command>> {
        let council = self.council.council();
        self.clients.offers_at.filter(|at| *at <= now.mono)?;
        if is_too_new(council.state(), &Decree::Offer(Offer::new())) {
            return None;
        }
        let listed = council.state().charter().clients();
        let offer = self
            .clients
            .tables
            .as_ref()
            .map(|it| it.offer::<S>(listed))
            .filter(|it| !it.is_empty());
        self.clients.offers_at =
            offer.is_some().then(|| now.mono.after(council.pbft().config().timeout));
        offer.filter(|it| !listed.has_offered::<LogHash, _>(self.me, it))
    }
}
