//! The runner's thread that acquires, renews and releases the lease. No deadline depends on it.

use super::timing::Timing;
use crate::lease::holding::{Acquisition, Held, Stop};
use crate::lease::requests::Requests;
use crate::lease::time::GroupTime;
use crate::lease::{refusal, released};
use crate::threads::boxed;
use crate::verdict::{Failure, Verdict};
use quorate::lease::Command;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

/// What the keeper tells the runner.
pub(super) enum News {
    /// The lease was granted or renewed.
    Held(Held),
    /// A renewal has failed, and the keeper tries again.
    Unrenewed(Failure),
    /// The table has refused a renewal.
    Lost(Failure),
    /// The keeper has ended without the lease.
    NotAcquired(Failure),
    /// The keeper has ended with a release.
    Released(Verdict),
}

/// Starts the thread. It releases the lease only after `stop` was asked.
pub(super) fn start(
    wanted: Arc<Acquisition>,
    grace: Option<Duration>,
    stop: Arc<Stop>,
    tell: impl Fn(News) + Send + 'static,
) -> io::Result<()> {
    let work = move || {
        let mut client = Requests::to(&wanted.group);
        let is_enough = |held| Timing::of(held, grace).allows_start();
        tell(match wanted.obtain(&mut client, &is_enough, &stop) {
            Ok(held) => News::Released(keep(&mut client, &wanted, held, grace, &stop, &tell)),
            Err(failure) => News::NotAcquired(failure),
        });
    };
    thread::Builder::new().name("keeper".to_owned()).spawn(boxed(work)).map(drop)
}

/// Renews the lease until `stop` is asked, and then releases it.
fn keep(
    client: &mut Requests,
    wanted: &Acquisition,
    mut held: Held,
    grace: Option<Duration>,
    stop: &Stop,
    tell: &dyn Fn(News),
) -> Verdict {
    tell(News::Held(held));
    let (scope, token) = (&wanted.scope, held.token);
    client.limit_signed(Timing::of(held, grace).period());
    let mut next = Timing::of(held, grace).renew_at();
    while stop.pause_until(next) {
        let news;
        (news, next) = match Held::renew(client, scope, token, held.config) {
            Ok(Ok(renewed)) => {
                held = renewed;
                (News::Held(held), Timing::of(held, grace).renew_at())
            }
            // The news must not wait for a question about the time.
            Ok(Err(refused)) => (
                News::Lost(refusal(scope, Some(token), &refused, &GroupTime::default())),
                Duration::MAX,
            ),
            Err(failure) => (News::Unrenewed(failure), Timing::of(held, grace).retry_at()),
        };
        tell(news);
    }
    let release = Command::Release { scope: scope.name, token };
    released(scope, token, &client.make_within(wanted.group.timeout, |it| it.send(release))?)
}
