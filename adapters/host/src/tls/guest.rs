//! The other end of a connection that this node has accepted: who it may be, and what it may ask.

use super::{any_node, name, one_node};
use crate::service::Service;
use crate::wire::diagnostics::{
    CERTIFIED_BACKUP, SIGNED_LOG, UNSIGNED_STATE, export_asked, part_asked,
};
use crate::wire::frame::{self, Kind};
use crate::wire::introduction::FirstFrame;
use crate::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request};
use crate::wire::transfer::Transfer;
use quorate::StateMachine;
use quorate::id::{GroupId, NodeId};
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;

/// What a client may do. Each role includes those before it.
///
/// ```
/// # use quorate_host::tls::Role;
/// assert!(Role::Read < Role::Lease && Role::Lease < Role::Administer);
/// assert_eq!(Role::Lease.word(), "lease"); // As in `quorate keys --client ann --role lease`.
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum Role {
    /// Read the state, the status and the list of members.
    Read,
    /// Send commands to the state machine, such as those for leases.
    Lease,
    /// Add and remove members, hand leadership over, and take backups.
    Administer,
}

impl Role {
    /// All roles, the lowest first.
    pub const ALL: [Self; 3] = [Self::Read, Self::Lease, Self::Administer];

    /// The word for the role, in certificates and on command lines.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Lease => "lease",
            Self::Administer => "administer",
        }
    }

    /// The frame that refuses a request, unless a client with this role may send it.
    pub fn refuse<S: Service>(
        role: Option<Self>,
        group: GroupId,
        request: &Request<S::Command, S::Query>,
    ) -> Option<Vec<u8>> {
        let needed = Self::needed_for(request);
        if role >= Some(needed) {
            return None;
        }
        let body = ReplyBody::Rejected(needed.is_missing_in(group));
        let reply: Reply<<S as StateMachine>::Response, S::Answer> =
            Reply { number: request.number, body };
        frame::encode(Kind::Reply, group, &reply).ok()
    }

    /// What a client is told that lacks this role.
    pub(crate) fn is_missing_in(self, group: GroupId) -> String {
        let needed = self.word();
        format!(
            "your certificate does not allow this request: it needs the role `{needed}` in group {group}"
        )
    }

    /// The role that a client needs for a request.
    pub(crate) fn needed_for<C, Q>(request: &Request<C, Q>) -> Self {
        match request.ask {
            Ask::Status
                if part_asked(request.number).or(export_asked(request.number)).is_some()
                    || matches!(request.number, CERTIFIED_BACKUP | SIGNED_LOG | UNSIGNED_STATE) =>
            {
                Self::Administer
            }
            Ask::Status if Transfer::asked(request.number).is_some() => Self::Administer,
            Ask::Query(_) | Ask::Status | Ask::Members => Self::Read,
            Ask::Submit(_) => Self::Lease,
            Ask::Join { .. } | Ask::Leave { .. } => Self::Administer,
        }
    }
}

/// The other end of a connection, as far as TLS has shown who that is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Guest {
    /// The connection has no TLS. Every client that can connect may do everything.
    Anybody,
    /// The other end has shown no certificate.
    Unknown,
    /// The other end has shown this certificate, which the authority has signed.
    Holder(CertificateDer<'static>),
}

impl Guest {
    /// The other end of a TLS connection.
    #[must_use]
    pub fn with(certificates: Option<&[CertificateDer<'_>]>) -> Self {
        let own = certificates.and_then(<[_]>::first);
        own.map_or(Self::Unknown, |certificate| Self::Holder(certificate.clone().into_owned()))
    }

    pub(super) fn is_called(&self, name: &ServerName<'_>) -> bool {
        match self {
            Self::Anybody => true,
            Self::Unknown => false,
            Self::Holder(certificate) => ParsedCertificate::try_from(certificate)
                .is_ok_and(|certificate| verify_server_name(&certificate, name).is_ok()),
        }
    }

    /// Whether the other end may be a member of a group.
    pub(crate) fn is_node(&self, group: GroupId) -> bool {
        self.is_called(&any_node(group))
    }

    /// The groups whose names the certificate seems to contain. Its bytes are searched, so this proves nothing.
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        let Self::Holder(certificate) = self else { return Vec::new() };
        let text = String::from_utf8_lossy(certificate);
        let number = |rest: &str| rest.split_once(".quorate.internal")?.0.parse().ok();
        text.split(".group-").skip(1).filter_map(number).map(GroupId::new).collect()
    }

    /// What the other end may do as a client of a group. `None`: nothing.
    #[must_use]
    pub fn role(&self, group: GroupId) -> Option<Role> {
        if self.is_node(group) {
            return Some(Role::Administer);
        }
        let mut roles = Role::ALL.into_iter().rev();
        roles.find(|role| self.is_called(&name(role.word(), group)))
    }

    /// Checks the first frame of a connection. Only node 2 may say that it is node 2.
    ///
    /// # Errors
    /// `frame::Error::Forbidden`. Close the connection.
    pub fn check(&self, group: GroupId, first: &FirstFrame) -> Result<(), frame::Error> {
        let from = match first {
            FirstFrame::Introduction(Hello::Member { from, .. }, _)
            | FirstFrame::Member { from, .. } => from.node,
            FirstFrame::Inquiry | FirstFrame::Introduction(Hello::Client, _)
                if self.role(group).is_none() =>
            {
                let why = format!("its certificate gives it no role in group {group}");
                return Err(frame::Error::Forbidden(why));
            }
            _ => return Ok(()),
        };
        self.check_node(group, from)
    }

    /// Checks that the other end may say that it is this node.
    pub(crate) fn check_node(&self, group: GroupId, from: NodeId) -> Result<(), frame::Error> {
        if self.is_called(&one_node(group, from)) {
            return Ok(());
        }
        let why = format!("its certificate is not that of node {from} of group {group}");
        Err(frame::Error::Forbidden(why))
    }
}
