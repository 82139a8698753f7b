//! Finds out whether the member is [ready](crate::observer::health).
//!
//! An idle group is silent, so a member does not notice by itself that it has lost its quorum. When it is asked, it pings
//! the others. Only pongs count, because they show that messages travel in both directions. A member answers such a ping only
//! while its disk takes writes.

use super::{Effect, Member};
use crate::group::council::{MemberStatus, Packet};
use crate::observer::health::{DiskProbe, Readiness};
use crate::service::Service;
use crate::sorted::SortedMap;
use quorate::id::{Incarnation, Members, Slot};
use quorate::membership::detector::Message;
use quorate::time::{Instant, Now, Span};
use std::path::PathBuf;
use std::sync::Arc;

/// For how long a pong counts. After such a time without a question, a check begins anew.
const FRESH: Span = Span::secs(2);
/// The least time between two pings.
const PAUSE: Span = Span::millis(200);
/// For how long a quorum may leave pings unanswered.
const PATIENCE: Span = Span::secs(3);
/// The number of these pings. The failure detector numbers its own from 1, and ignores the pongs.
const NUMBER: u64 = 0;

/// What the checks have found.
#[derive(Default)]
pub(super) struct Health {
    /// `None` unless a server runs the probes.
    probe: Option<DiskProbe>,
    /// When each other member last answered a ping.
    pongs: SortedMap<Slot, Instant>,
    pinged_at: Option<Instant>,
    /// Since when the checks find no quorum.
    doubts_since: Option<Instant>,
}

impl Health {
    /// Notes a member's pong.
    pub(super) fn hear(&mut self, now: Instant, from: Slot, sign: Message) {
        if matches!(sign, Message::Pong { .. }) {
            self.pongs.insert(from, now);
        }
    }

    /// Whether this is the ping of a check, and the disk is not known to work. The other member pings again.
    pub(super) fn withholds_pong(&mut self, now: Instant, sign: Message) -> bool {
        matches!(sign, Message::Ping { number: NUMBER, .. })
            && self.probe.as_mut().is_some_and(|it| it.check(now) != Readiness::Ready)
    }

    /// The members among these that have not answered within a time.
    fn silent(&self, now: Instant, among: Members, time: Span) -> Members {
        let is_silent = |slot: &Slot| self.pongs.get(slot).is_none_or(|at| now.since(*at) >= time);
        among.iter().filter(is_silent).collect()
    }
}

impl<S: Service> Member<S> {
    /// Probes this folder in each [`check`](Self::check).
    pub(crate) fn with_probe(mut self, folder: PathBuf) -> Self {
        self.health.probe = Some(DiskProbe::new(folder));
        self
    }

    pub(crate) const fn probe(&mut self) -> Option<&mut DiskProbe> {
        self.health.probe.as_mut()
    }

    /// The [status](Self::status), for [`MemberStatus::readiness`]. The member probes its disk and pings the others, unless
    /// it has just done so.
    pub fn check(&mut self, now: Now, effects: &mut Vec<Effect>) -> MemberStatus {
        let disk = self.health.probe.as_mut().map(|it| it.check(now.mono)).unwrap_or_default();
        let quorum = self.check_quorum(now.mono, effects);
        self.status_at(now).checked(disk.and(quorum))
    }

    fn check_quorum(&mut self, now: Instant, effects: &mut Vec<Effect>) -> Readiness {
        let (config, health) = (self.core.council().pbft().config(), &mut self.health);
        let others = config.members.without(self.me);
        let paused = health.pinged_at.map_or(FRESH, |at| now.since(at));
        let to = health.silent(now, others, FRESH.divided(2));
        if paused >= PAUSE && !to.is_empty() {
            health.pinged_at = Some(now);
            let incarnation = Incarnation::new(config.boot);
            let ping = Message::Ping { incarnation, number: NUMBER, doubts: None };
            effects.push(Effect::Send(to, Arc::new(Packet::Sign(ping))));
        }
        let silent = health.silent(now, others, FRESH);
        let (all, needed) = (config.members.len(), config.quorum());
        let heard = all.saturating_sub(silent.len());
        let doubted = health.doubts_since.filter(|_| paused < FRESH);
        health.doubts_since = (heard < needed).then(|| doubted.unwrap_or(now));
        match health.doubts_since {
            None => Readiness::Ready,
            Some(since) if now.since(since) < PATIENCE => {
                Readiness::Checking("the member waits for a quorum to answer".to_owned())
            }
            Some(_) => {
                let silent: Vec<_> = silent.iter().map(|it| format!("member {it}")).collect();
                Readiness::NotReady(format!(
                    "the member has no quorum: it needs {needed} of {all} members, and gets no answer from {}; these are down, cut off, or cannot store",
                    silent.join(", ")
                ))
            }
        }
    }
}
