//! Clients that send at a fixed rate, or as fast as they are answered.

use crate::figures::Figures;
use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// Sends one command, and returns whether it has taken effect.
pub(super) type Call = Rc<dyn Fn() -> Pin<Box<dyn Future<Output = bool>>>>;

/// How commands are offered.
#[derive(Clone, Copy)]
pub(super) enum Offer {
    /// So many in a second. Latency counts from when a command was due, so a stall delays all that follow.
    Rate(u32),
    /// By so many clients, each with one command under way.
    Clients(usize),
}

/// What became of the commands.
pub(super) struct Outcomes {
    pub(super) figures: Figures,
    pub(super) answered: usize,
    pub(super) failed: usize,
}

/// Offers commands for this time, and waits until all have ended. The rate counts that wait too.
pub(super) async fn run(call: &Call, offer: Offer, length: Duration) -> Outcomes {
    let (begin, mut tasks, all) =
        (Instant::now(), JoinSet::new(), Rc::new(RefCell::new(Vec::new())));
    let mut send = |mut due: Instant, until: Instant| {
        let (call, all) = (Rc::clone(call), Rc::clone(&all));
        tasks.spawn_local(async move {
            while due <= until {
                let latency = call().await.then(|| due.elapsed());
                all.borrow_mut().push(latency);
                due = Instant::now();
            }
        });
    };
    match offer {
        Offer::Clients(count) => (0..count).for_each(|_| send(begin, begin + length)),
        Offer::Rate(rate) => {
            for nth in 0..rate * length.as_secs() as u32 {
                let due = begin + Duration::from_secs(nth.into()) / rate;
                sleep_until(due).await;
                send(due, due);
            }
        }
    }
    tasks.join_all().await;
    let (all, mut figures) = (all.take(), Figures::default());
    let answered = all.iter().flatten().count();
    figures.add(all.iter().flatten().copied().collect(), begin.elapsed().max(length));
    Outcomes { figures, answered, failed: all.len() - answered }
}
