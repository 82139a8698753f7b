//! What a node tells a client that asks [which group](crate::client::session::KnownGroup) it has reached.
//!
//! All groups of a cluster have the identity in its map. Until there is one, they have the hash of the incarnations of all nodes,
//! which no other set of nodes has. Clients follow when the identity changes, because they know the other nodes.

use super::Io;
use super::clients::reply;
use super::driver::Driver;
use super::known::Known;
use super::state::RequestOf;
use crate::service::Service;
use crate::service::application::shape::Interface;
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
            let met = known.nodes.get(&node).map(|it| it.incarnation);
            let other = self.view.record(node).map_or(met, |it| it.incarnation);
            (if node == me { known.own } else { other }).map(Incarnation::number)
        };
        let listed = self.view.nodes().into_iter().map(|node| Listed {
            node,
            mark: mark(node),
            address: self.view.address(node),
        });
        let marks: Option<Vec<_>> =
            listed.clone().map(|it| it.mark.map(u64::to_le_bytes)).collect();
        let hash = marks.filter(|it| !it.is_empty()).map(|marks| digest(marks.as_flattened()));
        let identity = self.view.membership().map(|it| it.identity).or(hash);
        let last = self.node.group(group).map_or(Index::ZERO, |it| it.raft().log().last().index);
        let others = listed.filter(|it| it.node != me).collect();
        let me = Listed { node: me, mark: mark(me), address: String::new() };
        let interface = (group != GroupId::ZERO).then(Interface::of_service::<S>);
        let report = Report { identity, last, me, others };
        reply::<S>(
            group,
            (connection, IDENTITY),
            report.answer(&interface.unwrap_or_default()),
            io,
        );
    }
}
