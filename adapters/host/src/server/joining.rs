//! How the node of an application joins a running group.

use super::Builder;
use crate::client::admin::AdminRequest;
use crate::client::group::WITHIN;
use crate::client::join::{Joining, NotJoined};
use crate::client::session::Failure;
use crate::config::ServerConfig;
use crate::service::application::{Application, Hosted};
use crate::start::StartError;
use crate::tls::Identity;
use crate::wire::protocol::ReplyBody;
use quorate::id::GroupId;

/// What a Raft node asks of its group before it starts.
#[doc(hidden)]
pub struct Applicant {
    /// The node's certificate.
    pub identity: Option<Identity>,
    /// The group.
    pub group: GroupId,
    member: String,
    joining: Joining,
}

fn failed(why: impl Into<NotJoined>) -> StartError {
    StartError::Join(Box::new(why.into()))
}

impl Applicant {
    /// The request that the runtime must run.
    #[must_use]
    pub fn request(&self) -> AdminRequest {
        self.joining.request(std::slice::from_ref(&self.member), WITHIN)
    }

    /// Records the outcome in the data folder. This blocks.
    ///
    /// # Errors
    /// [`StartError::Join`].
    pub fn settle(self, outcome: Result<ReplyBody<(), ()>, Failure>) -> Result<(), StartError> {
        self.joining.settle(outcome.map_err(failed)?).map(drop).map_err(failed)
    }
}

impl<A: Application> Builder<Hosted<A>> {
    /// A node that joins the group of the member at this address. If there is an applicant, it must settle before the node is opened.
    /// This blocks.
    ///
    /// # Errors
    /// [`StartError`].
    #[doc(hidden)]
    pub fn join(
        config: ServerConfig,
        member: &str,
    ) -> Result<(Self, Option<Applicant>), StartError> {
        Self::join_with(config, member, Self::application)
    }

    /// The same for the node that `build` describes.
    ///
    /// # Errors
    /// [`StartError`].
    #[doc(hidden)]
    pub fn join_with(
        config: ServerConfig,
        member: &str,
        build: impl FnOnce(ServerConfig) -> Self,
    ) -> Result<(Self, Option<Applicant>), StartError> {
        let ServerConfig::Raft(node, settings) = &config else {
            return Ok((build(config).joining(member), None));
        };
        let identity = settings.clone().complete(node).map_err(StartError::Settings)?.identity;
        let applicant = Joining::open(node).map_err(failed)?.map(|joining| Applicant {
            identity,
            group: joining.group(),
            member: member.to_owned(),
            joining,
        });
        Ok((build(config), applicant))
    }
}
