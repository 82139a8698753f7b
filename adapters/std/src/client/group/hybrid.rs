//! The signed requests of a handle to a hybrid group. One thread sends them, so that the critical commands of many share a request.

use super::signer::Signer;
use crate::client::boxed;
use crate::workers::lock;
use quorate::client::broadcast::Kind;
use quorate_host::__private::{Batch, time_left};
use quorate_host::client::group::{Router, crowded};
use quorate_host::client::hybrid_cluster::Outcome;
use quorate_host::client::session::Failure;
use quorate_host::service::application::Application;
use std::collections::BTreeMap;
use std::sync::mpsc::{self, Sender, SyncSender};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

struct Waiting {
    kind: Kind,
    asked: Vec<u8>,
    since: Instant,
    within: Duration,
    outcome: Sender<Outcome>,
}

impl Waiting {
    fn time_left(&self) -> Option<Duration> {
        time_left(self.within, self.since.elapsed())
    }
}

#[derive(Default)]
struct Queue {
    /// The requests that were not sent, by their tickets. Each waiting thread has at most one here.
    waiting: BTreeMap<u64, Waiting>,
    last_ticket: u64,
    /// How many requests the last batch had.
    sent: usize,
}

/// The thread ends when this is dropped.
pub(super) struct Batcher {
    queue: Arc<Mutex<Queue>>,
    wake: SyncSender<()>,
}

impl Batcher {
    pub(super) fn start<A: Application>(router: Router) -> Result<Self, Failure> {
        let (queue, (wake, woken)) = (Arc::default(), mpsc::sync_channel(1));
        let (it, mut signer) = (Self { queue: Arc::clone(&queue), wake }, None);
        let run = move || {
            woken.iter().for_each(|()| while send::<A>(&router, &queue, &mut signer).is_some() {})
        };
        let started = thread::Builder::new().name("signed".to_owned()).spawn(boxed(run));
        started.map(|_| it).map_err(|it| Failure::Refused(format!("cannot start a thread: {it}")))
    }

    pub(super) fn ask(&self, router: &Router, kind: Kind, asked: Vec<u8>) -> Outcome {
        let ((outcome, ended), within) = (mpsc::channel(), router.signed_timeout());
        let mut queue = lock(&self.queue);
        queue.last_ticket += 1;
        let ticket = queue.last_ticket;
        queue
            .waiting
            .insert(ticket, Waiting { kind, asked, since: Instant::now(), within, outcome });
        drop(queue);
        // Fails if the thread is being woken already.
        let _ = self.wake.try_send(());
        ended.recv_timeout(within).unwrap_or_else(|_| {
            let mut queue = lock(&self.queue);
            Err(match queue.waiting.remove(&ticket) {
                Some(_) => crowded(&router.contact().nodes, within, queue.sent),
                None => Failure::Unknown { within },
            })
        })
    }
}

/// Sends the next batch, and tells its outcome. `None` if no request waits that has time left.
fn send<A: Application>(
    router: &Router,
    queue: &Mutex<Queue>,
    kept: &mut Option<Signer>,
) -> Option<()> {
    let mut queue = lock(queue);
    let (ticket, mut longest) =
        queue.waiting.iter().find_map(|it| Some((*it.0, it.1.time_left()?)))?;
    let mut first = queue.waiting.remove(&ticket)?;
    let mut signer = kept.take().map_or_else(|| Signer::start(router, 0), Ok);
    let (mut batch, mut all) =
        (Batch::of(first.kind, std::mem::take(&mut first.asked)), vec![first]);
    while let Some(((&next, it), signer)) =
        queue.waiting.range(ticket..).next().zip(signer.as_mut().ok())
        && let Some(left) = it.time_left()
        && batch.add(signer.caller(), &it.asked)
    {
        longest = longest.max(left);
        all.extend(queue.waiting.remove(&next));
    }
    queue.sent = all.len();
    drop(queue);
    let (kind, asked) = batch.request();
    let (signer, ended) =
        signer.map_or_else(|it| (None, Err(it)), |it| it.ask::<A>(kind, &asked, longest));
    *kept = signer;
    for (nth, it) in all.iter().enumerate() {
        // Its thread may have given up.
        drop(it.outcome.send(Batch::outcome(&ended, (nth, all.len()), it.within)));
    }
    Some(())
}
