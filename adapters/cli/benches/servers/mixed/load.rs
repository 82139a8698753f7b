//! Clients that send at a fixed rate, or as fast as they are answered.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

type Sending = Pin<Box<dyn Future<Output = bool> + Send>>;

/// Commands of one kind.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) name: &'static str,
    /// Sends the command of the client with this number, and returns whether it has taken effect.
    send: Arc<dyn Fn(usize) -> Sending + Send + Sync>,
    runtime: runtime::Handle,
}

/// How commands are offered.
#[derive(Clone, Copy)]
pub(super) enum Offer {
    /// So many in a second. Latency counts from when a command was due, so a stall delays all that follow.
    Rate(u32),
    /// The same from so many clients. A command fails at once if it is due while each of them has one under way.
    Crowd(u32, usize),
    /// By so many clients, each with one command under way.
    Clients(usize),
}

/// What became of the commands.
#[derive(Default)]
pub(super) struct Outcomes {
    /// Of those that were answered.
    pub(super) latencies: Vec<Duration>,
    pub(super) failed: usize,
    pub(super) time: Duration,
}

impl Call {
    /// Its clients run on the present runtime.
    pub(super) fn new<F: Future<Output = bool> + Send + 'static>(
        name: &'static str,
        send: impl Fn(usize) -> F + Send + Sync + 'static,
    ) -> Self {
        Self {
            name,
            send: Arc::new(move |nth| Box::pin(send(nth))),
            runtime: runtime::Handle::current(),
        }
    }

    /// Each command gets a clone of a value.
    pub(super) fn with<
        T: Clone + Send + Sync + 'static,
        F: Future<Output = bool> + Send + 'static,
    >(
        name: &'static str,
        value: T,
        send: fn(T) -> F,
    ) -> Self {
        Self::new(name, move |_| send(value.clone()))
    }

    /// Offers commands for this time, and waits until all have ended. The rate counts that wait too.
    pub(super) async fn run(&self, offer: Offer, length: Duration) -> Outcomes {
        self.runtime.spawn(self.clone().offer(offer, length)).await.expect("no client panics")
    }

    async fn offer(self, offer: Offer, length: Duration) -> Outcomes {
        let (begin, mut tasks, mut all) = (Instant::now(), JoinSet::new(), Vec::new());
        let client = |nth, mut due: Instant, until: Instant| {
            let (send, mut own) = (Arc::clone(&self.send), Vec::new());
            async move {
                while due <= until {
                    own.push(send(nth).await.then(|| due.elapsed()));
                    due = Instant::now();
                }
                own
            }
        };
        let (rate, most) = match offer {
            Offer::Clients(count) => {
                tasks.extend((0..count).map(|nth| client(nth, begin, begin + length)));
                (0, 0)
            }
            Offer::Rate(rate) => (rate, usize::MAX),
            Offer::Crowd(rate, count) => (rate, count),
        };
        let mut now = begin;
        for nth in 0..rate * length.as_secs() as u32 {
            let due = begin + Duration::from_secs(nth.into()) / rate;
            if due > now {
                sleep_until(due).await;
                now = Instant::now();
                all.extend(
                    std::iter::from_fn(|| tasks.try_join_next())
                        .flat_map(|it| it.expect("no client panics")),
                );
            }
            match tasks.len() < most {
                true => drop(tasks.spawn(client(nth as usize, due, due))),
                false => all.push(None),
            }
        }
        all.extend(tasks.join_all().await.concat());
        let latencies = Vec::from_iter(all.iter().flatten().copied());
        Outcomes {
            failed: all.len() - latencies.len(),
            latencies,
            time: begin.elapsed().max(length),
        }
    }
}
