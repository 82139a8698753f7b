//! A connection that this node opens to another member, and what a refusal of it means.

use crate::wire::protocol::{Hello, Welcome};
use quorate::id::Incarnation;
use quorate::id::{GroupId, NodeId};
use std::fmt;
use std::net::SocketAddr;

/// The two ends of a connection that this node opens to another member.
#[derive(Clone, Debug)]
pub struct Ends {
    /// The group.
    pub group: GroupId,
    /// The hello that this node sends.
    pub hello: Hello,
    /// The other node.
    pub to: NodeId,
    /// Its address.
    pub address: String,
}

impl Ends {
    /// Whether the other node is no member, and is only asked who it is.
    pub(crate) const fn is_inquiry(&self) -> bool {
        matches!(self.hello, Hello::Client)
    }

    /// The addresses to try, in this order: those that the name stands for now, then the one that the member
    /// gave when it last connected to this node. That one is marked, if it is another.
    #[must_use]
    pub fn addresses(
        &self,
        resolved: impl IntoIterator<Item = SocketAddr>,
        given: Option<SocketAddr>,
    ) -> Vec<(SocketAddr, bool)> {
        let mut all: Vec<_> = resolved.into_iter().map(|address| (address, false)).collect();
        all.extend(
            given.filter(|given| !all.contains(&(*given, false))).map(|given| (given, true)),
        );
        all
    }
}

/// Why a member does not accept a connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NoLink {
    /// It does not answer, or is busy. Try again.
    Silent,
    /// It refuses this node for a reason that may not go away by itself. Log it, and try again.
    Misfit(String),
    /// This node is no longer a member. Do not try again.
    Over(Gone),
}

impl fmt::Display for NoLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Silent => f.write_str("the member does not answer; try again"),
            Self::Misfit(why) => write!(f, "the member refuses this node: {why}"),
            Self::Over(Gone::Left) => f.write_str("this node has left the group; stop it"),
            Self::Over(Gone::Outlived(by)) => {
                write!(f, "a later incarnation of this node ({by}) is a member; stop this one")
            }
        }
    }
}

impl std::error::Error for NoLink {}

/// What a member's answer to the hello means to the node that connects.
///
/// # Errors
/// [`NoLink`], if the member refused the connection.
pub fn linked(welcome: &Welcome) -> Result<(), NoLink> {
    Err(NoLink::Misfit(match welcome {
        Welcome::Here { .. } => return Ok(()),
        Welcome::Departed => return Err(NoLink::Over(Gone::Left)),
        Welcome::Outlived { by } => return Err(NoLink::Over(Gone::Outlived(*by))),
        Welcome::NotThatNode { life } => format!("it is {life}"),
        Welcome::NotAMember => "it does not count this node as a member".to_owned(),
        Welcome::OtherLife { known } => format!(
            "it knows an earlier incarnation of this node ({known}); if the data was lost, run \
             `quorate replace` with an empty data folder"
        ),
        Welcome::Full => "it has no room for a connection".to_owned(),
    }))
}

/// Why a node is no longer a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Gone {
    /// It has left the group.
    Left,
    /// A later incarnation of the node is a member.
    Outlived(Incarnation),
}
