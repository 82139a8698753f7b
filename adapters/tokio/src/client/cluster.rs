//! The signed requests of a handle to a cluster whose nodes may lie. One task sends those of all groups.

use crate::client::council::links::{self, Greet};
use crate::task::boxed;
use quorate::client::broadcast::Kind;
use quorate::id::{GroupId, Slot};
use quorate::time::Span;
use quorate_host::client::hybrid_cluster::desk::{Desk, Errand};
use quorate_host::client::hybrid_cluster::{Client, Outcome};
use quorate_host::client::links::Links;
use quorate_host::client::session::Failure;
use quorate_host::clock::Clock;
use quorate_host::service::application::{Application, Hosted};
use quorate_host::tls::Identity;
use quorate_host::wire::frame;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::sleep_until;
use tokio::{runtime, select};

/// How many requests, and how many reads from the connections, may wait for the task. A read has at most so many frames.
const WAITING: usize = 64;

/// The task ends when the last clone is dropped.
#[derive(Clone)]
pub(super) struct Courier(mpsc::Sender<Errand>);

impl Courier {
    pub(super) fn start<A: Application>(
        client: Client<Hosted<A>>,
        identity: Option<Identity>,
    ) -> Result<Self, Failure> {
        let (errands, waiting) = mpsc::channel(WAITING);
        let runtime =
            runtime::Handle::try_current().map_err(|it| Failure::Refused(it.to_string()))?;
        runtime.spawn(boxed(run(Desk::new(client), identity, waiting)));
        Ok(Self(errands))
    }

    pub(super) async fn ask(
        &self,
        group: GroupId,
        kind: Kind,
        asked: Vec<u8>,
        within: Duration,
    ) -> Outcome {
        let (outcome, ended) = oneshot::channel();
        let tell = Box::new(move |it| drop(outcome.send(it)));
        // If the runtime shuts down, it drops the request, which ends the wait for it.
        drop(self.0.send(Errand { request: (group, kind, asked, within.into()), tell }).await);
        ended.await.unwrap_or(Err(Failure::Unknown { within }))
    }
}

async fn run<A: Application>(
    mut desk: Desk<Hosted<A>>,
    identity: Option<Identity>,
    mut errands: mpsc::Receiver<Errand>,
) {
    let (clock, mut nodes, mut tasks) = (Clock::default(), BTreeMap::new(), JoinSet::new());
    let (heard, mut arrived) = mpsc::channel(WAITING);
    let (heard, only, mut new, mut frames) =
        ((heard, WAITING), Slot::new(0), Vec::new(), Vec::new());
    loop {
        desk.settle(clock.now());
        for (to, frames) in desk.client.take_frames() {
            let node = nodes.entry(to).or_insert_with_key(|to| {
                let (greet, from) = (desk.client.greeter(to), Arc::new(to.clone()));
                let greet: Greet = Arc::new(move |_, nonce| greet(nonce));
                let replies = (&heard, move |it| Some((Arc::clone(&from), it)));
                let mut node = Links::new(frame::Kind::Request, GroupId::ZERO);
                node.add(
                    only,
                    links::open(
                        &mut tasks,
                        (only, to.address.clone()),
                        (GroupId::ZERO, identity.as_ref()),
                        &greet,
                        replies,
                    ),
                );
                node
            });
            node.send_frames(frames);
        }
        let until =
            desk.client.deadline().unwrap_or_else(|| clock.now().mono.after(Span::secs(600)));
        select! {
            count = errands.recv_many(&mut new, WAITING) => if count == 0 { return },
            _ = arrived.recv_many(&mut frames, WAITING) => {}
            () = sleep_until(clock.at(until).into()) => {}
        }
        new.drain(..).for_each(|it| desk.take(clock.now(), it));
        frames
            .drain(..)
            .flatten()
            .for_each(|(from, what)| desk.client.hear(clock.now(), &from, what));
    }
}
