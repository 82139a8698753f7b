//! The signed requests of an application's handle, in every kind of group.

use super::cluster::Courier;
use super::port::Port;
use super::queue::Timeout;
use super::signers::{Signers, Unsigned};
use crate::client::group::{Router, SignedRequest, of_call};
use crate::client::members::KnownMembers;
use crate::client::session::Failure;
use crate::group::hybrid::Rules;
use crate::service::application::{Application, Hosted};
use quorate::id::GroupId;
use std::fmt;

enum Way<A: Application> {
    Council(Signers),
    Hybrid(Signers),
    Cluster(Courier<Hosted<A>>),
}

/// Signs with the key of a router's client.
pub struct Signed<A: Application>(Way<A>);

impl<A: Application> fmt::Debug for Signed<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Signed")
    }
}

impl<A: Application> Signed<A> {
    /// In a group with PBFT alone it uses at most so many `ids` of the key, of which `sharers` have one connection to each member. This
    /// sends nothing.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the router has no client, or a key in its configuration is invalid.
    pub fn start(
        port: &Port,
        router: &Router,
        ids: usize,
        sharers: usize,
    ) -> Result<Self, Failure> {
        let contact = router.contact();
        Ok(Self(match (router.cluster_client::<A>()?, &contact.hybrid) {
            (Some(client), _) => Way::Cluster(Courier::start(port, client)),
            (None, Some(config)) => {
                let known = KnownMembers::new(config.clone()).sharing(contact.known.clone());
                Way::Hybrid(Signers::of_hybrid::<Hosted<A>>(port, known, router.caller(0)?))
            }
            (None, None) => {
                let callers = router.first_callers(ids)?;
                Way::Council(Signers::of_council(port, router.council()?, callers, sharers))
            }
        }))
    }

    /// Sends a request of a handle with this router. Only a cluster has another group than the handle's own.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn ask<T>(
        &self,
        router: &Router,
        group: GroupId,
        request: SignedRequest<T>,
    ) -> Result<T, Failure> {
        let SignedRequest { kind, asked, read } = request;
        let within = router.signed_timeout();
        let unsigned =
            |asked| Unsigned { kind, asked, timeout: Timeout::FromCall(within), waits: true };
        let ended = match &self.0 {
            Way::Council(it) => it.ask::<Hosted<A>>(unsigned(asked)).await,
            Way::Hybrid(it) => it.ask::<Rules<Hosted<A>>>(unsigned(asked)).await,
            Way::Cluster(it) => {
                let ended = it.ask(group, kind, asked, within).await;
                return read(ended.map_err(|it| of_call(it, within))?);
            }
        };
        read(ended.map_err(|it| it.failure(&router.contact().nodes, within))?)
    }
}
