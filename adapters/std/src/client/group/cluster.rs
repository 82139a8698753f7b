//! The signed requests of a handle to a cluster whose nodes may lie. One thread sends those of all groups.

use super::Group;
use crate::client::boxed;
use crate::client::council::cluster::Connections;
use quorate::client::broadcast::Kind;
use quorate::id::GroupId;
use quorate::time::Span;
use quorate_host::client::hybrid_cluster::desk::{Desk, Errand};
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::client::hybrid_cluster::{Client, Outcome, Transport};
use quorate_host::client::session::Failure;
use quorate_host::service::application::{Application, Hosted};
use quorate_host::tls::Identity;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::Duration;

/// The thread ends when this is dropped.
pub(super) struct Courier {
    /// Each waiting thread has at most one request here. `None` ends the thread.
    errands: Sender<Option<Errand>>,
    wake: Box<dyn Fn() + Send + Sync>,
}

impl Courier {
    pub(super) fn start<A: Application>(
        client: Client<Hosted<A>>,
        identity: Option<Identity>,
    ) -> Result<Self, Failure> {
        let (connections, (errands, waiting)) = (Connections::new(identity), mpsc::channel());
        let (wake, thread) =
            (Box::new(connections.waker()), thread::Builder::new().name("signed".to_owned()));
        let started = thread.spawn(boxed(move || run(Desk::new(client), connections, &waiting)));
        started
            .map(|_| Self { errands, wake })
            .map_err(|it| Failure::Refused(format!("cannot start a thread: {it}")))
    }

    pub(super) fn ask(
        &self,
        group: GroupId,
        kind: Kind,
        asked: Vec<u8>,
        within: Duration,
    ) -> Outcome {
        let (outcome, ended) = mpsc::channel();
        self.send(Some(Errand {
            request: (group, kind, asked, within.into()),
            tell: Box::new(move |it| drop(outcome.send(it))),
        }));
        ended.recv().unwrap_or(Err(Failure::Unknown { within }))
    }

    fn send(&self, errand: Option<Errand>) {
        // If the thread has ended, the request is dropped, which ends the wait for it.
        drop(self.errands.send(errand));
        (self.wake)();
    }
}

impl Drop for Courier {
    fn drop(&mut self) {
        self.send(None);
    }
}

fn run<A: Application>(
    mut desk: Desk<Hosted<A>>,
    mut connections: Connections,
    errands: &Receiver<Option<Errand>>,
) {
    let now = <Connections as Transport<Hosted<A>>>::now;
    loop {
        for errand in errands.try_iter() {
            let Some(errand) = errand else { return };
            desk.take(now(&connections), errand);
        }
        desk.settle(now(&connections));
        let until =
            desk.client.deadline().unwrap_or_else(|| now(&connections).mono.after(Span::secs(600)));
        connections.exchange(&mut desk.client, until);
    }
}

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
