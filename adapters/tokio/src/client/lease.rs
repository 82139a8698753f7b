//! Leases that a service holds or watches. The state machine [`Holder`] decides until when a lease may be
//! used and when it is renewed. A task sends the requests for it until the [`Lease`] is dropped.

use crate::CriticalHandle;
use crate::client::handle::Handle;
use quorate::Machine;
use quorate::id::Index;
use quorate::lease::custody::{self, Custody};
use quorate::lease::holder::{Config, Holder, Input, Output, Request};
use quorate::lease::{Command, Name, Response, Table, Token};
use quorate::time::{Instant, Span};
use quorate_host::client::lease::{Cursor, Following, NotHeld, Watched};
use quorate_host::client::session::Failure;
use quorate_host::clock::Wakeful;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use tokio::select;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// How often a watch polls the group for new events.
const POLL: Duration = Duration::from_millis(100);
/// How often a holder reads its clock. The timers of tokio stand still while the computer is suspended.
const TICK: Duration = Duration::from_millis(100);

/// A lease that this service holds. It is renewed until it is lost or dropped. Dropping it releases it in the
/// background.
///
/// ```
/// # use quorate_tokio::{Lease, NotHeld};
/// # async fn work(_: quorate::lease::Token) {}
/// async fn work_while_held(mut lease: Lease) -> Result<(), NotHeld> {
///     let token = lease.token();
///     tokio::select! {
///         () = work(token) => lease.release().await,
///         () = lease.lost() => Ok(()), // The work is cancelled.
///     }
/// }
/// ```
#[derive(Debug)]
pub struct Lease {
    token: Token,
    until: watch::Receiver<Option<Instant>>,
    clock: Arc<Wakeful>,
    keeping: JoinHandle<Result<(), NotHeld>>,
}

impl Lease {
    /// The fencing token of the lease. Send it to the resource, whose [`Fence`](quorate::lease::Fence) checks
    /// it.
    #[must_use]
    pub const fn token(&self) -> Token {
        self.token
    }

    /// How long the lease may still be used if it is not renewed. Zero if it is lost. Check this before each
    /// use.
    #[must_use]
    pub fn left(&self) -> Duration {
        self.until.borrow().map_or(Duration::ZERO, |until| self.clock.left(until))
    }

    /// Waits until the lease is lost. If it has run out while the computer was suspended, that takes at most 100 ms after waking.
    pub async fn lost(&mut self) {
        if !self.left().is_zero() {
            let _ = self.until.wait_for(Option::is_none).await;
        }
    }

    /// Releases the lease, and waits for the answer.
    ///
    /// # Errors
    /// [`NotHeld`] if the lease was lost before, or if the group does not answer. Then the lease expires.
    pub async fn release(self) -> Result<(), NotHeld> {
        drop(self.until);
        self.keeping.await.unwrap_or(Err(NotHeld::TooLate))
    }
}

impl Handle<Table> {
    /// The same handle for a computer whose monotonic clock loses up to this many parts per million, instead of
    /// 1000. A lease may be used for that much less of its duration. `chrony` slows the clock by up to 83,333
    /// parts per million, unless its configuration says otherwise.
    #[must_use]
    pub const fn with_clock_drift(mut self, per_million: u32) -> Self {
        self.holder = self.holder.with_drift(per_million);
        self
    }

    /// Acquires a lease and keeps renewing it. If the future is dropped and the lease is granted later, it is
    /// released at once.
    ///
    /// # Errors
    /// [`NotHeld`], for example if another holder has the lease.
    pub async fn lease(
        &self,
        scope: Name,
        holder: Name,
        duration: Duration,
    ) -> Result<Lease, NotHeld> {
        Keeper::start(Route::Normal(self.clone()), self.holder, (scope, holder), duration).await
    }

    /// The changes of leases after this entry of the log. [`Index::ZERO`] begins with the group's first change. If the
    /// group has forgotten that, the watch returns [`Watched::Forgotten`] and continues with the next change.
    #[must_use]
    pub fn watch(&self, after: Index) -> Watch {
        self.resume_watch(Cursor::after(after))
    }

    /// The changes of leases after the [place](Watch::cursor) that an earlier watch has reached. If that place is not one of this
    /// group, the watch begins with [`Watched::Forgotten`].
    #[must_use]
    pub fn resume_watch(&self, after: Cursor) -> Watch {
        // The place is compared with the present end of the log.
        self.known_group().ask_again();
        Watch { handle: self.clone(), following: Following::resume(after) }
    }
}

impl CriticalHandle<Custody> {
    /// The same handle for a computer whose monotonic clock loses more: see [`Handle::with_clock_drift`].
    #[must_use]
    pub const fn with_clock_drift(mut self, per_million: u32) -> Self {
        self.holder = self.holder.with_drift(per_million);
        self
    }

    /// Acquires or claims a lease, and keeps renewing it, all by critical commands. With [rules](quorate::rules) 2, lying members cannot
    /// give it to another holder while [`Lease::left`] is above zero. Each renewal ends an epoch, so choose a long duration.
    ///
    /// # Errors
    /// [`NotHeld`], for example if another holder has the lease.
    pub async fn lease(
        &self,
        scope: Name,
        holder: Name,
        duration: Duration,
    ) -> Result<Lease, NotHeld> {
        Keeper::start(Route::Critical(self.clone()), self.holder, (scope, holder), duration).await
    }
}

/// How the commands of a lease reach the group.
enum Route {
    Normal(Handle<Table>),
    Critical(CriticalHandle<Custody>),
}

impl Route {
    async fn propose(&self, command: Command) -> Result<Response, Failure> {
        match self {
            Self::Normal(handle) => handle.propose(command).await,
            Self::Critical(handle) => match handle.propose(custody::Command::Lease(command)).await?
            {
                custody::Response::Lease(response) => Ok(response),
                _ => Err(Failure::nonsense()),
            },
        }
    }
}

/// What a [`Lease`] gets when it is granted: the fencing token, and until when the lease may be used.
type Grant = (Token, watch::Receiver<Option<Instant>>);

/// The task that acquires, renews and releases a lease.
struct Keeper {
    route: Route,
    config: Config,
    scope: Name,
    clock: Arc<Wakeful>,
}

impl Keeper {
    async fn start(
        route: Route,
        config: Config,
        (scope, holder): (Name, Name),
        duration: Duration,
    ) -> Result<Lease, NotHeld> {
        let (granted, grant) = oneshot::channel();
        let clock = Arc::new(Wakeful::default());
        let keeper = Self { route, config, scope, clock: Arc::clone(&clock) };
        let acquire = Command::Acquire { scope, holder, duration: Span::from(duration) };
        let keeping = tokio::spawn(keeper.keep(acquire, granted));
        match grant.await {
            Ok((token, until)) => Ok(Lease { token, until, clock, keeping }),
            // The task has ended without a lease, and returns the reason.
            Err(_) => Err(keeping
                .await
                .map_or(NotHeld::TooLate, |kept| kept.err().unwrap_or(NotHeld::TooLate))),
        }
    }

    async fn keep(self, acquire: Command, granted: oneshot::Sender<Grant>) -> Result<(), NotHeld> {
        let mut machine = Holder::new(self.config);
        let Some(Output::AcquireNow { request }) = self.step(&mut machine, Input::Acquire).pop()
        else {
            return Err(NotHeld::TooLate);
        };
        let (token, duration) = match self.route.propose(acquire).await {
            Ok(Response::Granted { token, duration, .. }) => (token, duration),
            Ok(response) => return Err(NotHeld::Said(response)),
            Err(failure) => return Err(NotHeld::Failed(failure)),
        };
        self.step(&mut machine, Input::Granted { request, token, duration });
        let (held, until) = watch::channel(machine.held().map(|(_, until)| until));
        let is_wanted = machine.held().is_some() && granted.send((token, until)).is_ok();
        if is_wanted {
            self.renew(&mut machine, token, &held).await;
        }
        let is_lost = machine.held().is_none();
        held.send_replace(None);
        // A lost lease is released too, so that other holders need not wait until it expires in the table.
        let released = self.route.propose(Command::Release { scope: self.scope, token }).await;
        match released {
            Ok(Response::Released) if !is_lost => Ok(()),
            Ok(Response::Released) => Err(NotHeld::TooLate),
            Ok(response) => Err(NotHeld::Said(response)),
            Err(failure) => Err(NotHeld::Failed(failure)),
        }
    }

    /// Renews the lease until it is lost or dropped.
    async fn renew(
        &self,
        machine: &mut Holder,
        token: Token,
        held: &watch::Sender<Option<Instant>>,
    ) {
        let renew = || Box::pin(self.route.propose(Command::Renew { scope: self.scope, token }));
        let mut renewal = None;
        while let Some(deadline) = machine.deadline() {
            let input = select! {
                () = held.closed() => return,
                () = run_down(|| self.clock.left(deadline)) => Input::Tick,
                (request, answer) = answer_to(&mut renewal) => {
                    renewal = None;
                    match answer {
                        Ok(Response::Granted { token, duration, .. }) => {
                            Input::Granted { request, token, duration }
                        }
                        Ok(_) => Input::NotHeld { token },
                        Err(_) => Input::Tick, // The state machine decides when to try again.
                    }
                }
            };
            for output in self.step(machine, input) {
                match output {
                    // While a renewal is in progress no second one starts: its session still retries it.
                    Output::RenewNow { request, .. } if renewal.is_none() => {
                        renewal = Some((request, renew()));
                    }
                    Output::Held { until, .. } => {
                        held.send_replace(Some(until));
                    }
                    _ => {}
                }
            }
        }
    }

    fn step(&self, machine: &mut Holder, input: Input) -> Vec<Output> {
        let mut outputs = Vec::new();
        // The state machine refuses only to acquire a lease that it holds, which does not happen here.
        let _ = machine.step(self.clock.now(), input, &mut outputs);
        outputs
    }
}

/// Waits until no time is left.
async fn run_down(left: impl Fn() -> Duration) {
    loop {
        sleep(left().min(TICK)).await;
        if left().is_zero() {
            return;
        }
    }
}

/// Waits for the answer to the renewal in progress. Never ready if there is none.
async fn answer_to<F: Future + Unpin>(renewal: &mut Option<(Request, F)>) -> (Request, F::Output) {
    match renewal {
        Some((request, answer)) => (*request, answer.await),
        None => pending().await,
    }
}

/// Reports the changes of leases. It polls the group, so it continues when the leader changes.
///
/// ```
/// # use quorate::{id::Index, lease::Table};
/// # use quorate_tokio::{Failure, Handle};
/// async fn follow(leases: &Handle<Table>) -> Result<(), Failure> {
///     let mut watch = leases.watch(Index::ZERO);
///     loop {
///         println!("{:?}", watch.next().await?);
///     }
/// }
/// ```
#[derive(Debug)]
pub struct Watch {
    handle: Handle<Table>,
    following: Following,
}

impl Watch {
    /// Waits for the next change. If the future is dropped, no change is lost.
    ///
    /// # Errors
    /// [`Failure`], if the group does not answer, or its nodes have another identity now. The caller may call this again.
    pub async fn next(&mut self) -> Result<Watched, Failure> {
        loop {
            if let Some(watched) = self.following.pop() {
                return Ok(watched);
            }
            let answer = self.handle.read(self.following.query()).await?;
            if !self.following.hear_from(answer, self.handle.known_group())? {
                sleep(POLL).await;
            }
        }
    }

    /// The place after what [`next`](Self::next) has returned. Store it to [resume](Handle::resume_watch) later. The index of an
    /// event is not enough for that, because one entry can make several changes.
    #[must_use]
    pub const fn cursor(&self) -> Cursor {
        self.following.cursor()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_holder_notices_time_that_the_timers_have_missed() {
        let left = std::cell::Cell::new(Duration::from_secs(3_600));
        tokio::time::timeout(Duration::from_secs(5), run_down(|| left.take())).await.unwrap();
    }
}
