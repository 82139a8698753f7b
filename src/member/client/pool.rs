//! A client with many requests under way: the [`Pool`].
//!
//! A session keeps one response, so each request under way has a [`Client`] of its own. The pool finds that client by the number in an
//! answer. A client that begins a request takes what the others have learned about the members.

use super::hints::Hints;
use super::{Client, Outcome, Refusal, Request};
use crate::bounded::{List, Map, Tree};
use crate::codec::Codec;
use crate::group::OPERATOR;
use crate::id::{ClientId, NodeId};
use crate::limits::{Limit, MOST};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::member::requests::Attempt;
use crate::member::{Bytes, Config, ConfigError, Keys, NoKeys, State};
use crate::time::{Instant, Now, Span};

/// The most clients of a pool: one for each session of normal commands, and one for each key.
const CLIENTS: usize = 2 * MOST.sessions;

/// The numbers of two clients differ by so much, because a member without a quorum drops their last two bits.
const STRIDE: u64 = 4;

type Out<'a, S> = &'a mut dyn FnMut(Output<<S as crate::StateMachine>::Response>);

/// What a host gives a [`Pool`].
///
/// ```
/// # use quorate::member::client::{Request, pool::Input};
/// let input = Input::Ask { number: 7, request: &Request::Normal(1_u64) };
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Input<'a, C> {
    /// The deadline has passed. Early and late ticks do no harm.
    Tick,
    /// Begin a request. It is refused as by a [`Client`](super::Input::Ask), and with [`Limit::Requests`] if the pool has no
    /// [room](Pool::has_room_for) for it.
    Ask {
        /// Any number. The outcome has it too.
        number: u64,
        /// The request.
        request: &'a Request<C>,
    },
    /// The bytes of a member's [`Output::Answer`](crate::member::Output::Answer).
    Answer {
        /// The member.
        from: NodeId,
        /// One whole answer.
        bytes: &'a [u8],
    },
}

/// What the host of a [`Pool`] must do or know.
///
/// ```
/// # use quorate::member::client::pool::Output;
/// fn has_ended(request: u64, output: &Output<u64>) -> bool {
///     matches!(output, Output::Done { number, .. } if *number == request)
/// }
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Output<R> {
    /// Send bytes, which the member takes as [`Input::Request`](crate::member::Input::Request). They may be lost.
    Send {
        /// A contact, or a node that a member has named.
        to: NodeId,
        /// At most [`Config::with_frame_size`] bytes.
        bytes: Bytes,
    },
    /// A request has ended.
    Done {
        /// The number from [`Input::Ask`].
        number: u64,
        /// How it has ended.
        outcome: Outcome<R>,
    },
}

/// A client with many requests under way. Each gets one outcome, as from a [`Client`].
///
/// Requests that are under way together take effect in any order. If one must follow another, wait for the outcome of the first.
///
/// ```
/// use quorate::id::{GroupId, NodeId};
/// use quorate::lease::{Command, Name, Table};
/// use quorate::member::client::{Pool, Request, pool::Input};
/// use quorate::member::{Config, Node};
/// use quorate::{Machine, Refused, limits::Limit, time::Now};
///
/// let config = Config::new(GroupId::new(7), [1, 2, 3].map(|id| Node::new(NodeId::new(id))));
/// let mut pool = Pool::<Table>::new(&config, 100, 0x5eed)?;
/// let request = &Request::Query(Command::who_holds(Name::new("door")?));
/// for number in 0..100 {
///     let outputs = pool.step_vec(Now::mono(0), Input::Ask { number, request })?; // Send these, and give the pool the answers.
/// }
/// let refused = pool.step_vec(Now::mono(0), Input::Ask { number: 100, request });
/// assert_eq!(refused, Err(Refused::Full(Limit::Requests)));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Pool<S: State, K = NoKeys> {
    /// Each client begins as a copy of this one. Its number is that of the first.
    template: Client<S>,
    /// One of the ids, if the pool has keys.
    signs_as: Option<ClientId>,
    lanes: List<Lane<S, K>, CLIENTS>,
    plain: Idle,
    signing: Idle,
    under_way: usize,
    hints: Hints,
    /// The alarm of each lane that has one, with the lane's place.
    alarms: Tree<(Instant, usize), (), CLIENTS>,
    now: Instant,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Lane<S: State, K> {
    client: Client<S, K>,
    /// The host's number of its present or last request.
    number: u64,
    /// The member to which the pool has sent it first.
    first_asked: Option<NodeId>,
    /// It is not after the client's deadline. It outlasts a request, so most requests neither set nor remove one.
    alarm: Option<Instant>,
}

impl<S: State, K> Lane<S, K> {
    const fn new(client: Client<S, K>) -> Self {
        Self { client, number: 0, first_asked: None, alarm: None }
    }
}

/// The clients of one kind that have no request.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Idle {
    /// The last one is used first, so the pool opens no more sessions than it needs.
    places: List<usize, CLIENTS>,
    /// How many more clients the pool may make.
    unmade: usize,
}

impl<S: State> Pool<S> {
    /// A pool for at most `requests` at once, beside the signed ones. `random` must be drawn anew for each pool.
    ///
    /// Each of these requests may use a session. If all clients of a group use more than its [sessions](crate::limits::Limits::sessions),
    /// the group evicts some, and commands end as [`Outcome::Unknown`] more often.
    ///
    /// # Errors
    /// [`ConfigError`].
    pub fn new(config: &Config, requests: usize, random: u64) -> Result<Self, ConfigError> {
        let mut template = Client::new(config, random)?;
        if !(1..=config.limits().sessions).contains(&requests) {
            return Err(ConfigError::Pool);
        }
        template.own.number &= !(STRIDE - 1);
        // Only members need these keys.
        template.own.config.clients = Map::new();
        Ok(Self {
            template,
            signs_as: None,
            lanes: List::new(),
            plain: Idle { places: List::new(), unmade: requests },
            signing: Idle::default(),
            under_way: 0,
            hints: Hints::default(),
            alarms: Tree::new(),
            now: Instant::ORIGIN,
        })
    }

    /// The same pool, which also signs as [`Client::with_keys`] does. Each id carries one critical command or certified query at a time.
    /// The pool follows the changes of the members while it has requests of any kind.
    ///
    /// # Errors
    /// [`ConfigError`] if the group is no hybrid one, or unless there are from one to as many ids as sessions, all different. The
    /// [`OPERATOR`] needs a [`Client`].
    pub fn with_keys<K: Keys>(
        self,
        keys: impl IntoIterator<Item = (ClientId, K)>,
    ) -> Result<Pool<S, K>, ConfigError> {
        let Self { template, lanes, plain, under_way, hints, alarms, now, .. } = self;
        let convert = |Lane { client, number, first_asked, alarm }: Lane<S, NoKeys>| Lane {
            client: client.signing(None),
            number,
            first_asked,
            alarm,
        };
        let mut lanes = List::first_of(lanes.into_vec().into_iter().map(convert));
        let mut signing = Idle::default();
        let mut ids = Tree::<_, _, { MOST.sessions }>::new();
        for (id, key) in keys {
            if id == OPERATOR || ids.insert(id, ()) != Ok(None) {
                return Err(ConfigError::Pool);
            }
            let client = client_at(&template, lanes.len())?.with_keys(id, key)?;
            // Both lists have room for all ids.
            let _ = signing.places.push(lanes.len());
            let _ = lanes.push(Lane::new(client));
        }
        let signs_as = Some(*ids.first().ok_or(ConfigError::Pool)?.0);
        Ok(Pool { template, signs_as, lanes, plain, signing, under_way, hints, alarms, now })
    }
}

/// The client of the lane at this place.
fn client_at<S: State>(template: &Client<S>, place: usize) -> Result<Client<S>, ConfigError> {
    let mut own = template.own.clone();
    own.number = own.number.wrapping_add(STRIDE.wrapping_mul(place as u64));
    Client::of(own)
}

impl<S: State, K: Keys> Pool<S, K> {
    /// The same pool, whose requests end within this time. See [`Client::with_timeout`].
    #[must_use]
    pub fn with_timeout(mut self, timeout: Span) -> Self {
        self.template.own.timeout = timeout;
        self.lanes.iter_mut().for_each(|it| it.client.own.timeout = timeout);
        self
    }

    /// How many requests have begun and not ended.
    pub const fn under_way(&self) -> usize {
        self.under_way
    }

    /// Whether a request of this kind can begin now. If not, it can after the next outcome of its kind.
    pub fn has_room_for(&self, request: &Request<S::Command>) -> bool {
        let idle = if request.needs_keys() { &self.signing } else { &self.plain };
        !idle.places.is_empty() || idle.unmade > 0
    }

    fn ask(
        &mut self,
        now: Now,
        number: u64,
        request: &Request<S::Command>,
        out: Out<'_, S>,
    ) -> Result<(), Refused> {
        let bytes = request.encode(&self.template.own.config, self.signs_as)?;
        let place = self.take_idle(request.needs_keys()).ok_or(Limit::Requests)?;
        self.under_way = self.under_way.saturating_add(1);
        if let Some(lane) = self.lanes.get_mut(place) {
            lane.number = number;
            lane.first_asked = self.hints.server;
            lane.client.take_hints(now, &self.hints);
        }
        self.drive(now, place, None, out, |client, out| client.begin(now, request, bytes, out));
        if let Some(&place) = self.signing.places.last() {
            self.look_for_members(now, place, out);
        }
        Ok(())
    }

    /// Lets an idle client with keys ask for later members, if that is due. The others cannot check who those are.
    fn look_for_members(&mut self, now: Now, place: usize, out: Out<'_, S>) {
        let Some(lane) = self.lanes.get_mut(place).filter(|it| it.client.is_look_due(now)) else {
            return;
        };
        lane.client.take_hints(now, &self.hints);
        self.drive(now, place, None, out, |client, out| client.look_for_members(now, out));
    }

    fn take_idle(&mut self, needs_keys: bool) -> Option<usize> {
        let idle = if needs_keys { &mut self.signing } else { &mut self.plain };
        if let Some(place) = idle.places.pop() {
            return Some(place);
        }
        idle.unmade = idle.unmade.checked_sub(1)?;
        let place = self.lanes.len();
        let client = client_at(&self.template, place).ok()?.signing(None);
        self.lanes.push(Lane::new(client)).ok()?;
        Some(place)
    }

    /// The lane whose attempt these bytes answer.
    fn place_for(&self, mut answer: &[u8]) -> Option<usize> {
        let number = Attempt::decode(&mut answer).ok()?.client;
        // A client signs under the complement of its number.
        let number = if number.is_multiple_of(STRIDE) { number } else { !number };
        (number.wrapping_sub(self.template.own.number) / STRIDE).try_into().ok()
    }

    /// Lets a client take a step, and passes its outputs on. `sender` has caused the step with an answer.
    fn drive(
        &mut self,
        now: Now,
        place: usize,
        sender: Option<NodeId>,
        out: Out<'_, S>,
        step: impl FnOnce(&mut Client<S, K>, &mut dyn FnMut(super::Output<S::Response>)),
    ) {
        let Some(lane) = self.lanes.get_mut(place) else { return };
        let number = lane.number;
        let mut has_ended = false;
        let mut is_served = false;
        let mut is_unanswered = false;
        step(&mut lane.client, &mut |output| match output {
            super::Output::Send { to, bytes } => out(Output::Send { to, bytes }),
            super::Output::Done(outcome) => {
                has_ended = true;
                is_served = !matches!(outcome, Outcome::Refused(_) | Outcome::Unknown);
                is_unanswered =
                    matches!(outcome, Outcome::Refused(Refusal::Unavailable) | Outcome::Unknown);
                out(Output::Done { number, outcome });
            }
        });
        self.hints.learn_from(&lane.client);
        let is_signing = lane.client.signing.is_some();
        // A request that has stayed with its first member has no news, and may have begun before the last news.
        if is_served && !is_signing && sender != lane.first_asked {
            self.hints.server = sender;
        } else if is_unanswered && !is_signing && self.hints.server == lane.first_asked {
            // Each client goes on from the member that it has reached.
            self.hints.server = None;
        }
        if has_ended {
            self.under_way = self.under_way.saturating_sub(1);
            let idle = if is_signing { &mut self.signing } else { &mut self.plain };
            // The list has room for all lanes.
            let _ = idle.places.push(place);
        }
        let due = lane.client.deadline().map(|it| it.max(now.mono.after(Span::micros(1))));
        if let Some(due) = due.filter(|due| lane.alarm.is_none_or(|it| *due < it)) {
            if let Some(later) = lane.alarm.replace(due) {
                self.alarms.remove(&(later, place));
            }
            let _ = self.alarms.insert((due, place), ());
        }
    }

    fn first_alarm(&self) -> Option<(Instant, usize)> {
        self.alarms.first().map(|it| *it.0)
    }

    /// Ticks the clients whose alarms are due. That sets their next ones.
    fn settle(&mut self, now: Now, out: Out<'_, S>) {
        while let Some((due, place)) = self.first_alarm().filter(|it| it.0 <= now.mono) {
            self.alarms.remove(&(due, place));
            if let Some(lane) = self.lanes.get_mut(place) {
                lane.alarm = None;
            }
            self.drive(now, place, None, out, |client, out| client.advance(now, None, out));
        }
    }
}

impl<S: State, K: Keys> Machine for Pool<S, K> {
    type Input<'a> = Input<'a, S::Command>;
    type Output = Output<S::Response>;

    fn step<X: Outbox<Self::Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        let now = Now { mono: now.mono.max(self.now), ..now };
        let out = &mut |it| out.push(it);
        match input {
            Input::Tick => {}
            Input::Ask { number, request } => self.ask(now, number, request, out)?,
            Input::Answer { from, bytes } => {
                if let Some(place) = self.place_for(bytes) {
                    self.drive(now, place, Some(from), out, |client, out| {
                        client.advance(now, Some((from, bytes)), out);
                    });
                }
            }
        }
        self.now = now.mono;
        self.settle(now, out);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.first_alarm().filter(|_| self.under_way > 0).map(|it| it.0)
    }

    /// Each client may be due in one step.
    fn max_outputs(&self) -> usize {
        let clients = self.lanes.len().saturating_add(self.plain.unmade);
        self.template.max_outputs().saturating_mul(clients)
    }
}
