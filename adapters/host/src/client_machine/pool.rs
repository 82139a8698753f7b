//! The sessions of one handle, and the requests that wait for one.
//!
//! A request that has a session goes on if its caller drops the future, so the session stays usable. One that still waits has no effect.

use super::cache::prefetch;
use super::lines::{Event, LineId, Sharing};
use super::port::{Handle, Port, agent_in};
use super::promise::{Promise, promise_with};
use super::queue::{Queue, Queued, Timeout};
use super::session::{Ended, Session};
use super::{Agent, Io};
use crate::client::degraded::Aged;
use crate::client::group::{Contact, SESSIONS, WITHIN, crowded};
use crate::client::session::{Asking, Failure, KnownGroup, OwnSession, SaidOf, Work, WorkOf};
use crate::client::waiting::CommandWindow;
use crate::service::Service;
use quorate::id::GroupId;
use std::fmt;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// What a request accepts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Accepts {
    /// Only what a quorum has confirmed.
    Quorum,
    /// The same, in the session that follows from this key.
    Once(Vec<u8>),
    /// Also an answer by the leader's lease.
    Lease,
    /// Also an answer without a quorum.
    Anything,
}

/// What the sessions of a handle have in common.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The addresses that were given.
    pub nodes: Vec<String>,
    /// The group.
    pub group: GroupId,
    /// The timeout of a request that has none of its own, counted from when it gets a session.
    pub within: Duration,
    /// The group that they stay with.
    pub known: KnownGroup,
    /// Whether the handle has one request at a time, and one session for all sorts.
    pub is_single: bool,
    /// Whether it shares the connections of reads with the handles of other groups.
    pub is_beside: bool,
}

impl Setup {
    /// For a handle with many requests at a time, and a group that no other handle knows.
    #[must_use]
    pub fn new(nodes: &[String], group: GroupId, within: Duration) -> Self {
        let known = KnownGroup::default();
        let is_first = |(at, node): &(usize, &String)| !nodes[..*at].contains(node);
        let nodes = nodes.iter().enumerate().filter(is_first).map(|it| it.1.clone()).collect();
        Self { nodes, group, within, known, is_single: false, is_beside: false }
    }

    /// For the handle of an application.
    #[must_use]
    pub fn of(contact: &Contact) -> Self {
        Self { known: contact.known.clone(), ..Self::new(&contact.nodes, contact.group, WITHIN) }
    }

    fn asking<S: Service>(&self, seed: u64) -> Result<Asking<S>, Failure> {
        Ok(Asking::seeded(&self.nodes, self.group, self.within, seed)?.sharing(self.known.clone()))
    }
}

struct Common {
    setup: Setup,
    /// The addresses that a single session knows, if they have changed since they were last taken.
    learned: Mutex<Option<Vec<String>>>,
}

/// The handle of a pool. The machine has the pool from its first request on.
pub struct Sessions<S> {
    handle: Handle,
    common: Arc<Common>,
    service: PhantomData<fn() -> S>,
}

impl<S> fmt::Debug for Sessions<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.common.setup.fmt(f)
    }
}

impl<S: Service> Sessions<S> {
    /// This sends nothing.
    ///
    /// # Errors
    /// As [`Asking::new`].
    pub fn new(port: &Port, setup: Setup) -> Result<Self, Failure> {
        setup.asking::<S>(0).map(|_| Self::unchecked(port, setup))
    }

    /// The same. If the setup is invalid, each request is refused.
    #[must_use]
    pub fn unchecked(port: &Port, setup: Setup) -> Self {
        let common = Arc::new(Common { setup, learned: Mutex::new(None) });
        Self { handle: port.reserve(), common, service: PhantomData }
    }

    /// What they have in common.
    #[must_use]
    pub fn setup(&self) -> &Setup {
        &self.common.setup
    }

    /// The port of their machine.
    #[must_use]
    pub const fn port(&self) -> &Port {
        &self.handle.port
    }

    /// The addresses that a [single](Setup::is_single) session knows, if they have changed.
    #[must_use]
    pub fn take_learned(&self) -> Option<Vec<String>> {
        self.common.learned.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Sends a request, and repeats it until the outcome is known or the time is over. A timeout of its own counts from the call. The
    /// request begins before the future is polled, so the future holds no copy of it.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn ask(
        &self,
        work: WorkOf<S>,
        accepts: Accepts,
        within: Option<Duration>,
    ) -> impl Future<Output = Result<Aged<SaidOf<S>>, Failure>> + use<S> {
        let timeout = within.map_or(Timeout::FromTurn(self.setup().within), Timeout::FromCall);
        let (outcome, ended) = promise_with(Parcel::<S> { work, accepts, timeout });
        let common = Arc::clone(&self.common);
        self.handle.act(move |place, io| {
            place.get_or_insert_with(|| Box::new(Pool::<S>::new(common)));
            outcome.prefetch();
            if let Some(pool) = agent_in::<Pool<S>>(place)
                && let Some(Parcel { work, accepts, timeout }) = outcome.take_parcel()
            {
                pool.take(io, Request { work, accepts, timeout, outcome });
            }
        });
        async move { ended.await.unwrap_or(Err(Failure::Unknown { within: timeout.whole() })) }
    }
}

type Outcome<S> = Promise<Result<Aged<SaidOf<S>>, Failure>, Parcel<S>>;

/// A request on its way into the machine.
struct Parcel<S: Service> {
    work: WorkOf<S>,
    accepts: Accepts,
    timeout: Timeout,
}

struct Request<S: Service> {
    work: WorkOf<S>,
    accepts: Accepts,
    timeout: Timeout,
    outcome: Outcome<S>,
}

impl<S: Service> Queued for Request<S> {
    fn timeout(&self) -> Timeout {
        self.timeout
    }

    fn is_abandoned(&self) -> bool {
        self.outcome.is_abandoned()
    }
}

/// Each sort of request has places of its own. So one that needs no quorum never waits behind those that wait for one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sort {
    Command,
    Read,
    ChangeAnyway,
    ReadAnyway,
}

const SORTS: [Sort; 4] = [Sort::Command, Sort::Read, Sort::ChangeAnyway, Sort::ReadAnyway];

/// The requests of one sort.
struct Lane<S: Service> {
    waiting: Queue<Request<S>>,
    running: usize,
}

struct Running<S: Service> {
    sort: Sort,
    outcome: Outcome<S>,
    /// Set while the request uses the session of a key.
    own: Option<Box<OwnSession<S>>>,
}

struct Place<S: Service> {
    session: Session<S>,
    running: Option<Running<S>>,
}

struct Pool<S: Service> {
    common: Arc<Common>,
    lanes: [Lane<S>; SORTS.len()],
    window: CommandWindow,
    places: Vec<Option<Place<S>>>,
    /// The places whose sessions are not in use: those for commands, and the others. The one used last is used next, so that a handle with
    /// few requests needs only one.
    idle_for_commands: Vec<usize>,
    idle_for_others: Vec<usize>,
    /// The addresses that a single session has known last.
    addresses: Vec<String>,
}

impl<S: Service> Pool<S> {
    fn new(common: Arc<Common>) -> Self {
        Self {
            common,
            lanes: SORTS.map(|_| Lane { waiting: Queue::new(), running: 0 }),
            window: CommandWindow::default(),
            places: Vec::new(),
            idle_for_commands: Vec::new(),
            idle_for_others: Vec::new(),
            addresses: Vec::new(),
        }
    }

    fn take(&mut self, io: &mut Io, request: Request<S>) {
        let sort = match (&request.work, &request.accepts) {
            _ if self.common.setup.is_single => Sort::Read,
            (Work::Command(_), Accepts::Anything) => Sort::ChangeAnyway,
            (Work::Query(_), Accepts::Anything) => Sort::ReadAnyway,
            (Work::Command(_), _) => Sort::Command,
            (Work::Query(_), _) => Sort::Read,
        };
        let within = request.timeout.whole();
        // A request without any time is refused by its session.
        if within.is_zero() || self.has_room(sort) && self.lanes[sort as usize].waiting.is_empty() {
            self.begin(io, sort, request, within);
        } else {
            self.lanes[sort as usize].waiting.push(io, request);
        }
    }

    fn limit(&self, sort: Sort) -> usize {
        if sort == Sort::Command { self.window.size() } else { SESSIONS }
    }

    fn has_room(&self, sort: Sort) -> bool {
        self.lanes[sort as usize].running < self.limit(sort)
    }

    const fn idle(&mut self, sort: Sort) -> &mut Vec<usize> {
        match sort {
            Sort::Command => &mut self.idle_for_commands,
            _ => &mut self.idle_for_others,
        }
    }

    fn refuse(&self, sort: Sort, request: Request<S>) {
        let failure = crowded(&self.common.setup.nodes, request.timeout.whole(), self.limit(sort));
        request.outcome.keep(Err(failure));
    }

    fn begin(&mut self, io: &mut Io, sort: Sort, request: Request<S>, left: Duration) {
        let Request { work, accepts, timeout, outcome } = request;
        let part = match self.idle(sort).pop().map_or_else(|| self.add_session(io, sort), Ok) {
            Ok(part) => part,
            Err(failure) => return outcome.keep(Err(failure)),
        };
        self.lanes[sort as usize].running += 1;
        self.turn(io, part, |place, io| {
            let running = place.running.insert(Running { sort, outcome, own: None });
            let asking = &mut place.session.asking;
            if let Accepts::Once(key) = &accepts {
                match asking.enter_key(key) {
                    Ok(own) => running.own = Some(Box::new(own)),
                    Err(failure) => return Some(Err(failure)),
                }
            }
            if matches!(timeout, Timeout::FromCall(_)) {
                asking.within(left);
            }
            let next = match accepts {
                Accepts::Quorum | Accepts::Once(_) => asking.begin(io.now, &work),
                Accepts::Lease => asking.begin_by_lease(io.now, &work),
                Accepts::Anything => asking.begin_anyway(io.now, &work),
            };
            place.session.follow(io, next)
        });
    }

    fn add_session(&mut self, io: &mut Io, sort: Sort) -> Result<usize, Failure> {
        let sharing = match sort {
            Sort::Command => Sharing::All,
            _ if self.common.setup.is_beside => Sharing::OtherGroups,
            _ => Sharing::Nobody,
        };
        let part = self.places.iter().position(Option::is_none).unwrap_or(self.places.len());
        let session = Session::new(self.common.setup.asking(io.seed())?, io.party(part), sharing);
        self.places.resize_with(self.places.len().max(part + 1), || None);
        self.places[part] = Some(Place { session, running: None });
        Ok(part)
    }

    /// Lets a session act, and ends its request if that has an outcome. If a user's `Serialize` or `Deserialize` panics, only this session
    /// ends, and the outcome of its request is unknown.
    fn turn(
        &mut self,
        io: &mut Io,
        part: usize,
        act: impl FnOnce(&mut Place<S>, &mut Io) -> Ended<S>,
    ) {
        let Some(place) = self.places.get_mut(part) else { return };
        prefetch(place);
        let Some(place) = place else { return };
        place.session.asking.last_node().into_iter().for_each(prefetch);
        place.running.iter().for_each(|it| it.outcome.prefetch());
        let ended = match catch_unwind(AssertUnwindSafe(|| act(place, io))) {
            Ok(None) => return,
            Ok(ended) => ended,
            Err(_) => None,
        };
        let Some(Running { sort, outcome, own }) = place.running.take() else { return };
        let asking = &mut place.session.asking;
        own.into_iter().for_each(|it| asking.leave_key(*it));
        if self.common.setup.is_single && !asking.addresses().eq(&self.addresses) {
            self.addresses = asking.addresses().map(str::to_owned).collect();
            let mut learned = self.common.learned.lock().unwrap_or_else(PoisonError::into_inner);
            *learned = Some(self.addresses.clone());
        }
        // A session also ends if the group has too few for so many commands.
        let is_spare = sort == Sort::Command && self.window.count(asking.was_crowded_out()).is_lt();
        if is_spare || ended.is_none() {
            self.places[part].take().into_iter().for_each(|it| it.session.close(io));
        } else {
            self.idle(sort).push(part);
        }
        self.lanes[sort as usize].running -= 1;
        if let Some(ended) = ended {
            outcome.keep(ended);
        }
    }
}

impl<S: Service> Agent for Pool<S> {
    fn hear(&mut self, io: &mut Io, part: usize, line: LineId, event: Event<'_>) {
        self.turn(io, part, |place, io| place.session.hear(io, line, event));
    }

    fn tick(&mut self, io: &mut Io) {
        for part in 0..self.places.len() {
            self.turn(io, part, |place, io| place.session.tick(io));
        }
        for sort in SORTS {
            while let Some(request) = self.lanes[sort as usize].waiting.pop_expired(io) {
                self.refuse(sort, request);
            }
        }
    }

    fn settle(&mut self, io: &mut Io) {
        for sort in SORTS {
            while self.has_room(sort)
                && let Some(next) = self.lanes[sort as usize].waiting.pop_if(|_| true)
            {
                match next.time_left(io.now.mono) {
                    Some(left) => self.begin(io, sort, next.request, left),
                    None => self.refuse(sort, next.request),
                }
            }
        }
    }

    fn is_busy(&self) -> bool {
        self.lanes.iter().any(|it| it.running > 0)
    }
}
