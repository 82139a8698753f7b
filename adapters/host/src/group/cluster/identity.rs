//! What a node tells a client that asks [which group](crate::client::session::KnownGroup) it has reached.
//!
//! A node that takes part knows the incarnations of all nodes, and no other set of nodes has these. So their hash is the identity of
//! all its groups. It changes when a node is replaced, and clients follow, because they know the other nodes.

use super::Io;
use super::clients::reply;
use super::driver::Driver;
use super::known::Known;
use super::state::RequestOf;
use crate::service::Service;
use crate::wire::diagnostics::IDENTITY;
use crate::wire::protocol::Ask;
use crate::wire::report::{Listed, Report};
use quorate::codec::digest;
use quorate::id::{GroupId, Incarnation, Index, NodeId};

impl<S: Service> Driver<S> {
    /// Whether a request asks for the identity.
    #[doc(hidden)]
    pub const fn asks_for_identity(request: &RequestOf<S>) -> bool {
        request.number == IDENTITY && matches!(request.ask, Ask::Status)
    }

    /// Answers such a request, whether the node takes part in its groups or not.
    #[doc(hidden)]
    pub fn identify(&self, known: &Known, group: GroupId, connection: u64, io: &mut impl Io) {
        let me = self.settings.me;
        let mark = |node: NodeId| {
            let other = known.nodes.get(&node).map(|it| it.incarnation);
            (if node == me { known.own } else { other }).map(Incarnation::number)
        };
        let listed = self.settings.nodes.iter().map(|it| Listed {
            node: it.node,
            mark: mark(it.node),
            address: it.address.clone(),
        });
        let marks: Option<Vec<_>> =
            listed.clone().map(|it| it.mark.map(u64::to_le_bytes)).collect();
        let identity = marks.map(|marks| digest(marks.as_flattened()));
        let last = self.node.group(group).map_or(Index::ZERO, |it| it.raft().log().last().index);
        let others = listed.filter(|it| it.node != me).collect();
        let me = Listed { node: me, mark: mark(me), address: String::new() };
        let report = Report { identity, last, me, others };
        reply::<S>(group, (connection, IDENTITY), report.answer(), io);
    }
}
