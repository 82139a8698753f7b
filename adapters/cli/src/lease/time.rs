//! The group's time, against which the time left of a lease is counted. It can be far from this computer's wall clock.

use super::requests::through_raft;
use crate::arguments::LeaseGroup;
use crate::council::asking::client_of;
use crate::threads::until_enough;
use quorate::hlc::Stamp;
use quorate::id::GroupId;
use quorate_host::clock::uptime;
use quorate_host::config::council::Config;
use quorate_host::wire::diagnostics::TIME;
use quorate_std::ask::Asker;
use quorate_std::council::status;
use std::cell::Cell;
use std::time::{Duration, SystemTime};

/// For how long an answer is used.
const FRESH: Duration = Duration::from_secs(30);
/// How long the nodes have to answer.
const PATIENCE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
struct Reading {
    since_epoch: Duration,
    /// The [`uptime`] at that time.
    at: Duration,
}

/// Asks a group for its time once that is needed. The wall clock stands in if no node tells it, as none does up to version 0.1.2. The
/// default asks nobody.
#[derive(Default)]
pub(super) struct GroupTime {
    group: Option<LeaseGroup>,
    last: Cell<Option<Reading>>,
}

impl GroupTime {
    pub(super) fn of(group: &LeaseGroup) -> Self {
        Self { group: Some(group.clone()), last: Cell::new(None) }
    }

    /// The time until a timestamp. It is an estimate, good enough to be shown.
    pub(super) fn until(&self, stamp: Stamp) -> Duration {
        let fresh = self.last.get().filter(|it| uptime() < it.at + FRESH);
        let reading = fresh.unwrap_or_else(|| self.read());
        self.last.set(Some(reading));
        let present = reading.since_epoch + uptime().saturating_sub(reading.at);
        Duration::from_millis(stamp.millis()).saturating_sub(present)
    }

    /// Takes the median, so that no single node decides.
    fn read(&self) -> Reading {
        let mut told = self.group.as_ref().and_then(ask).unwrap_or_default();
        told.sort_unstable();
        let median = told.get(told.len() / 2).copied().map(Duration::from_millis);
        let wall = || SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Reading { since_epoch: median.unwrap_or_else(wall), at: uptime() }
    }
}

/// The milliseconds that the nodes tell.
fn ask(group: &LeaseGroup) -> Option<Vec<u64>> {
    match through_raft(group) {
        Some(unsigned) => Some(ask_nodes(&unsigned)),
        None if group.council.is_some() => ask_council(group),
        None => Some(ask_nodes(group)),
    }
}

fn ask_nodes(group: &LeaseGroup) -> Vec<u64> {
    let asker = Asker::new(group.identity.clone());
    let number = GroupId::new(group.number);
    let ask = move |address: String| -> Option<u64> {
        asker.answer(&address, number, PATIENCE, TIME).ok()??.parse().ok()
    };
    until_enough(group.nodes.clone(), ask, |told| told.len() > group.nodes.len() / 2)
}

fn ask_council(group: &LeaseGroup) -> Option<Vec<u64>> {
    let config = Config::load(group.council.as_ref()?).ok()?;
    let (keys, client) = client_of(&config, group.key.as_ref()?).ok()?;
    let answers = status::ask(&config, group.identity.as_ref(), keys, client, PATIENCE).ok()?;
    let times = answers.into_iter().filter_map(|it| it.1.ok()?.figures().get("time_ms").copied());
    Some(times.collect())
}
