//! Asks the nodes of a hybrid group who its members are.

use crate::client::ask::Asker;
use crate::client::council::sender::{Ended, Sender};
use quorate::client::broadcast::Kind;
use quorate::codec::Codec;
use quorate::id::GroupId;
use quorate_host::__private::FETCH;
use quorate_host::client::members::KnownMembers;
use quorate_host::client::session::KnownGroup;
use quorate_host::config::hybrid::Config;
use quorate_host::group::hybrid::Rules;
use quorate_host::service::Service;
use quorate_host::tls::Identity;
use tokio::select;
use tokio::time::{Instant, sleep};

/// Follows the changes of the members. Its futures may be dropped at any time.
pub(super) struct Follower {
    known: KnownMembers,
    identity: Option<Identity>,
}

impl Follower {
    pub(super) fn new(config: &Config, identity: Option<&Identity>) -> Self {
        Self { known: KnownMembers::new(config.clone()), identity: identity.cloned() }
    }

    /// See [`KnownMembers::sharing`].
    pub(super) fn sharing(self, shared: KnownGroup) -> Self {
        Self { known: self.known.sharing(shared), ..self }
    }

    /// Asks one node under this number.
    async fn answer(&self, address: &str, number: u64) -> Option<String> {
        let group = GroupId::new(self.known.config().node.group.id);
        Asker::new(self.identity.clone())
            .patient(FETCH)
            .answer(address, group, KnownMembers::ATTEMPT, number)
            .await
    }

    /// Asks until the round is over. Returns early, and `true`, if the members have changed.
    async fn look<S: Service<Command: Codec>>(&mut self) -> bool {
        let before = self.known.generation();
        while let Some((address, number)) = self.known.question() {
            let began = Instant::now();
            let answer = self.answer(&address, number).await;
            self.known.hear::<S>(answer, began.elapsed());
            if self.known.generation() != before {
                return true;
            }
        }
        false
    }

    /// Waits until the members have changed.
    pub(super) async fn change<S: Service<Command: Codec>>(&mut self) {
        loop {
            sleep(KnownMembers::PAUSE).await;
            if self.look::<S>().await {
                return;
            }
        }
    }

    /// Sends a request to the council, and to each one that follows it until there is an answer.
    pub(super) async fn ask<S: Service<Command: Codec>>(
        &mut self,
        sender: &mut Sender,
        kind: Kind,
        asked: &[u8],
    ) -> Ended {
        sender.begin(0, kind, asked)?;
        loop {
            select! {
                biased;
                ended = sender.finish::<Rules<S>>() => return ended,
                () = self.change::<S>() => {}
            }
            sender.follow(&self.known.config().council, self.identity.as_ref());
        }
    }
}
