//! The operator's procedures in a cluster whose nodes may lie.

use super::Group;
use crate::client::council::cluster::Connections;
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::client::session::Failure;
use quorate_host::service::application::{Application, Hosted};

impl<A: Application> Group<A> {
    /// Creates and removes groups, and adds and removes nodes, in a cluster whose nodes may lie. The handle must be
    /// [signed by](Self::signed_by) the operator. Its timeout holds for each step of a procedure.
    ///
    /// ```
    /// # use quorate_std::{Application, Failure, Group, GroupId, Keys};
    /// fn create_shards<A: Application>(any: &Group<A>, operator: Keys) -> Result<u32, Failure> {
    ///     any.signed_by(operator)?.operate(|it| it.create(GroupId::new(1), GroupId::new(100)))
    /// }
    /// ```
    ///
    /// # Errors
    /// [`Failure::Refused`] for another kind of node, or without the operator's key. Otherwise what `work` returns.
    pub fn operate<T>(
        &self,
        work: impl FnOnce(&mut Operator<'_, Hosted<A>, Connections>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut connections = Connections::new(self.router.contact().identity.clone());
        work(&mut Operator::new(
            &mut self.router.cluster_operator()?,
            &mut connections,
            self.router.signed_timeout().into(),
        ))
    }
}
