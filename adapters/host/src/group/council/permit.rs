//! What the certificate of a peer allows on the port of a council. The peer needs a listed key in any case.
//!
//! | the peer wants to | its certificate is |
//! |---|---|
//! | connect as a member | that of a node |
//! | read, or ask for a member's status | of any role |
//! | send a command | of the role `lease` or `administer` |
//! | send a command with the operator's key | of the role `administer` |

use super::{Asked, status};
use crate::signing::Request;
use crate::tls::{Guest, Identity, Role, group_of_council};
use quorate::group::OPERATOR;
use quorate::id::{ClientId, GroupId};

/// What the certificate of a peer allows. Without TLS that is everything.
#[derive(Clone, Copy, Debug)]
pub struct Permit {
    role: Role,
    is_node: bool,
}

impl Permit {
    /// The permit of a peer of the member that has this identity, in the council of this number. `None` if it may do nothing.
    #[must_use]
    pub fn of(guest: &Guest, identity: Option<&Identity>, council: GroupId) -> Option<Self> {
        let group = group_of_council(identity, council);
        Some(Self { role: guest.role(group)?, is_node: guest.is_node(group) })
    }

    /// The permit of a peer in one group of a cluster. A role in group 0 counts in all groups. A peer with any role may read the
    /// directory, and only an administrator may change it.
    pub(crate) fn in_cluster(guest: &Guest, group: GroupId) -> Option<Self> {
        let (in_all, is_node) = (guest.role(GroupId::ZERO), guest.is_node(GroupId::ZERO));
        let role = match in_all {
            Some(Role::Administer) => in_all,
            _ if group == GroupId::ZERO => {
                guest.groups().into_iter().find_map(|it| guest.role(it)).map(|_| Role::Read)
            }
            _ => in_all.max(guest.role(group)),
        };
        role.map(|role| Self { role, is_node })
    }

    /// As [`check_commands`](Self::check_commands), for one group of a cluster.
    pub(crate) fn check_in_cluster(
        identity: Option<&Identity>,
        group: GroupId,
        client: ClientId,
    ) -> Result<(), String> {
        let needed = role_for_commands(client);
        match identity.map(|it| Self::in_cluster(&it.as_guest(), group)) {
            Some(permit) if permit.is_none_or(|it| it.role < needed) => {
                Err(needed.is_missing_in(group))
            }
            _ => Ok(()),
        }
    }

    /// Tells a client beforehand whether the members accept its commands. They close the connection without an answer if not.
    ///
    /// # Errors
    /// Why they do not, in one line.
    pub fn check_commands(
        identity: Option<&Identity>,
        council: GroupId,
        client: ClientId,
    ) -> Result<(), String> {
        let Some(own) = identity else { return Ok(()) };
        let (group, needed) = (group_of_council(identity, council), role_for_commands(client));
        if own.as_guest().role(group) >= Some(needed) {
            return Ok(());
        }
        let needed = needed.word();
        Err(format!(
            "your certificate does not allow this request: it needs the role `{needed}` in group {group}; \
             `quorate keys --role {needed}` makes such a certificate"
        ))
    }

    /// Whether the peer may connect as a member.
    pub(crate) const fn is_node(self) -> bool {
        self.is_node
    }

    /// The role that a request needs, if the peer lacks it.
    pub(crate) fn lacks(self, request: &Request) -> Option<Role> {
        let needed = role_for_commands(request.client);
        (self.role < needed && !changes_nothing(request)).then_some(needed)
    }
}

fn role_for_commands(client: ClientId) -> Role {
    if client == OPERATOR { Role::Administer } else { Role::Lease }
}

/// Whether a request is a read, or a question for a member's status or the client's last number.
fn changes_nothing(request: &Request) -> bool {
    let kind = postcard::take_from_bytes::<Asked<(), ()>>(&request.command);
    matches!(kind, Ok((Asked::Read(()) | Asked::StaleRead(()), _)))
        || request.command.is_empty()
        || status::is_question(request)
}
