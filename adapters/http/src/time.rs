//! The group's time, against which the time left of a lease is counted. It can be far from this computer's wall clock.

use crate::gateway::Gateway;
use quorate::hlc::Stamp;
use quorate::time::{Span, Wall};
use quorate_host::clock::Clock;
use quorate_host::wire::diagnostics::TIME;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

/// For how long an answer is used.
const FRESH: Duration = Duration::from_secs(1);
/// How long the nodes have to answer.
const PATIENCE: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug)]
struct Reading {
    time: Stamp,
    at: Instant,
}

/// What a node has last said. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupTime(Arc<Mutex<Option<Reading>>>);

impl Gateway {
    /// The group's time at present. The wall clock stands in if no node tells it, as none does up to version 0.1.2.
    pub(crate) async fn time(&self) -> Stamp {
        let mut last = self.time.0.lock().await;
        let reading = match last.filter(|it| it.at.elapsed() < FRESH) {
            Some(reading) => reading,
            None => {
                let told = timeout(PATIENCE, self.ask_for_time()).await.ok().flatten();
                let wall = || Clock::default().now().wall.map_or(0, Wall::as_millis);
                let time = Stamp::at_millis(told.unwrap_or_else(wall));
                *last.insert(Reading { time, at: Instant::now() })
            }
        };
        reading.time.after(Span::from(reading.at.elapsed()))
    }

    /// In a cluster, the first node may have no replica of the group.
    async fn ask_for_time(&self) -> Option<u64> {
        for node in self.nodes.iter() {
            if let Some(millis) = self.asker.answer(node, self.group, PATIENCE, TIME).await {
                return millis.parse().ok();
            }
        }
        None
    }
}
