//! The client of a group of [`Member`](super::Member)s, as a machine of the same shape. It stores nothing.
//!
//! It has one request under way, repeats it as often as necessary, and reports one [`Outcome`]. Each command takes effect at most once.
//! With an allocator, a `Pool` has many requests under way.
//!
//! # Queries
//!
//! A query is a command that the state [answers](crate::StateMachine::answer_query) without applying it. It enters no log and needs no session.
//!
//! | request | the answer shows | it needs | a liar |
//! |---|---|---|---|
//! | [`Query`](Request::Query) | each command that was answered before the query began, except unmerged ones | a quorum | can forge it |
//! | [`StaleQuery`](Request::StaleQuery) | one member's state, of any age | one member | can forge it |
//! | [`CertifiedQuery`](Request::CertifiedQuery) | the state at an opening of a hybrid group | `f + 1` members | can only delay it |

mod chain;
#[cfg(feature = "alloc")]
mod hints;
mod normal;
#[cfg(feature = "alloc")]
pub mod pool;
mod signed;

#[cfg(feature = "alloc")]
pub use pool::Pool;

use super::buffers::{Encoding, bytes_of};
use super::ceiling::Effect;
use super::encoded::CommandBytes;
use super::requests::{Ask, Attempt, CRITICAL, Change, Reply, Unfit, Verdict};
use super::{Bytes, Config, ConfigError, Keys, NoKeys, PublicKey, State};
use crate::client::broadcast;
use crate::codec::Codec;
use crate::group::{Answer, OPERATOR};
use crate::id::{ClientId, NodeId};
use crate::limits::{Limit, MAY_QUERY, MOST};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::pace::Retry;
use crate::rng::Rng;
use crate::time::{Instant, Now, Span};
use core::fmt;
use normal::{Class, Normal};
use signed::Signing;

/// What a client asks of its group.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub enum Request<C> {
    /// Let Raft order a command.
    Normal(C),
    /// The same, but a [`Merging`](super::Merging) member without a quorum may apply the command by itself. This takes one more round trip.
    /// If a leader has taken the command just as it lost its quorum, no member may apply it too, so the outcome can be [`Outcome::Unknown`].
    Anyway(C),
    /// Let PBFT order a command. This needs [`Client::with_keys`].
    Critical(C),
    /// Add a node with its key to a hybrid group. Its id must be above all that the group has had. This needs the operator's keys.
    ///
    /// The node is [pending](super::Member::pending) until it runs with this key. To correct the key, add the node again.
    Add(NodeId, PublicKey),
    /// Remove a member or a pending node from a hybrid group. This needs the operator's keys.
    Remove(NodeId),
    /// As [`Add`](Self::Add), and the old member leaves in the step in which the new node begins to count. It needs no free slot, but
    /// [rules 8](crate::rules). A later successor of the same member takes the place of one that is still pending.
    Replace {
        /// The member that leaves. It may be dead.
        old: NodeId,
        /// Its successor.
        new: NodeId,
        /// The successor's key.
        key: PublicKey,
    },
    /// A linearizable [query](self#queries). Any member answers it after a read index, or by the leader's [lease](Config::with_read_lease).
    Query(C),
    /// A query that any member answers at once, also without a quorum. The answer can be older than an earlier one. That of a
    /// [`Merging`](super::Merging) member includes its [unmerged](super::Member::unmerged) changes.
    StaleQuery(C),
    /// A query whose answer `f + 1` members of a hybrid group have signed. This needs [`Client::with_keys`].
    ///
    /// Each member answers from the state at its last [opening](crate::group::Opening), which no liar can change. That state lacks the
    /// normal commands since then, until a critical command or a long log ends the epoch. Members that lag answer from an earlier opening.
    /// While clients send such queries, each member keeps a clone of the state, and applies each command to that clone too.
    CertifiedQuery(C),
}

impl<C: Codec> Request<C> {
    const fn needs_keys(&self) -> bool {
        !matches!(self, Self::Normal(_) | Self::Anyway(_) | Self::Query(_) | Self::StaleQuery(_))
    }

    /// Its bytes, if a client that signs under this id, or does not sign, may send it.
    fn encode(&self, config: &Config, signs_as: Option<ClientId>) -> Result<CommandBytes, Refused> {
        let is_operator = signs_as == Some(OPERATOR);
        let encode = |most: usize, it: Encoding<'_>| {
            bytes_of(most.min(config.longest_command()), it).ok_or(Limit::BatchBytes.into())
        };
        let command = |most, it: &C| encode(most, &|sink| it.encode(sink));
        let change = |it: Change| encode(CRITICAL, encoding!(it));
        match *self {
            _ if self.needs_keys() && signs_as.is_none() => Err(Refused::Meaningless),
            Self::Normal(ref it) | Self::Anyway(ref it) => command(usize::MAX, it),
            Self::Query(ref it) | Self::StaleQuery(ref it) | Self::CertifiedQuery(ref it)
                if MAY_QUERY =>
            {
                command(usize::MAX, it)
            }
            Self::Critical(ref it) if !is_operator => command(CRITICAL, it),
            Self::Add(node, key) if is_operator => change(Change::Add(node, key)),
            Self::Remove(node) if is_operator => change(Change::Remove(node)),
            Self::Replace { old, new, key } if is_operator => {
                change(Change::Replace { old, new, key })
            }
            _ => Err(Refused::Meaningless),
        }
    }
}

/// What a host gives a [`Client`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Input<'a, C> {
    /// The deadline has passed. Early and late ticks do no harm.
    Tick,
    /// Begin a request. It is refused with [`Limit::Requests`] while another one is under way, with [`Limit::BatchBytes`] if the command is
    /// [too long](Config::longest_command), and with [`Refused::Meaningless`] if the client lacks the keys for it. Without an
    /// allocator a query is meaningless too, unless the program is built for [queries](crate::limits::QUERIES).
    Ask(&'a Request<C>),
    /// The bytes of a member's [`Output::Answer`](super::Output::Answer).
    Answer {
        /// The member.
        from: NodeId,
        /// One whole answer.
        bytes: &'a [u8],
    },
}

/// What the host of a [`Client`] must do or know.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "without an allocator, bytes must be inline")]
pub enum Output<R> {
    /// Send bytes, which the member takes as [`Input::Request`](super::Input::Request). They may be lost.
    Send {
        /// A contact, or a node that a member has named as the leader.
        to: NodeId,
        /// At most [`Config::with_frame_size`] bytes.
        bytes: Bytes,
    },
    /// The request has ended.
    Done(Outcome<R>),
}

/// How a request has ended.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Outcome<R> {
    /// The command has taken effect once, with this response. Or this is the answer to the query.
    Done(R),
    /// One member without a quorum has applied and stored the command. The group merges the change later.
    Unmerged(R),
    /// The command has taken effect, as in either case above, but its response does not fit into a frame. Or the answer to the query does not.
    ResponseTooLong,
    /// The change of the members is in force, through this request or an earlier one. A new node may still be [pending](super::Member::pending).
    Changed,
    /// The request has no effect.
    Refused(Refusal),
    /// No answer has come in time. The request may have taken effect, or may still do so.
    Unknown,
}

/// Why a request has no effect.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Refusal {
    /// No member could take it in time: the group has no quorum, or too many other requests wait.
    Unavailable,
    /// A member has no quorum, and may not take this change without one.
    NoQuorum,
    /// The members cannot decode the command.
    Invalid,
    /// The members have another [`Config`].
    OtherConfig,
    /// The members do not list this client with this key.
    UnknownKey,
    /// The council has refused it, with this answer.
    Council(Answer),
    /// The command needs a higher [version](crate::StateMachine::command_version) or rules number than the group has. Or the members
    /// have a program with rules 7, which takes no queries.
    TooNew,
    /// The state is larger than [its limit](Config::with_state_limit), and the command does not [shrink](crate::StateMachine::shrinks_state) it.
    /// Or the state would have fitted no snapshot of a board after the command.
    /// A hybrid group of boards also refuses a change of its members while its state fits no snapshot.
    StateTooLarge,
    /// Too few of the nodes that would be the members of a hybrid group have answered, so the change would stop the group.
    WouldStop,
    /// The command is [too long](Config::longest_command).
    TooLong,
    /// The state does not [answer](crate::StateMachine::answer_query) this query, or the members are boards that take no [queries](crate::limits::QUERIES).
    NoQuery,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unavailable => "no member took the request in time; check that the group is founded and that a quorum runs and can be reached, and ask again; if the members were replaced, give the client the present ones with `Config::with_contacts`",
            Self::NoQuorum => "the command needs a quorum, or the member has taken all changes that it may without one; ask again when more members run",
            Self::Invalid => "the members cannot decode the command; give them and the client the same state machine",
            Self::TooNew => "the request needs a higher version than the group has; upgrade and start the members that `Member::upgrade_held_by` names; if one of them is lost, start the others with `Config::with_upgrades(Policy::Force)`",
            Self::StateTooLarge => "the state is larger than its limit, or would be; send commands that remove something from it, or give all members a higher limit with `Config::with_state_limit`",
            Self::WouldStop => "after this change no quorum would run; start the members that are down, or remove those first; a new node must run with the key that you give, and with this release",
            Self::TooLong => "the command is longer than `Config::longest_command`; send a shorter one, or found the group with larger frames",
            Self::NoQuery => "the members do not answer this query; let `StateMachine::answer_query` return a response for it, and build boards with QUORATE_QUERIES",
            Self::OtherConfig => "the members have another configuration; give the client theirs",
            Self::UnknownKey => "the members do not know this client's key; list it with `Config::with_client`",
            Self::Council(Answer::Full | Answer::Overtaken) => "other requests or changes are under way; ask again, and start or remove the nodes that stay in `Member::pending`",
            Self::Council(Answer::TooManyNew) => "a hybrid group keeps at least four members; replace the node, or add one first",
            Self::Council(Answer::Taken) => "a new node needs an id above all earlier ones, a key of its own, and a free slot unless it replaces a member; a node that leaves must be one of the group",
            Self::Council(Answer::TooLarge) => "the command does not fit into a frame with its proof; send a shorter one",
            Self::Council(_) => "the group does not allow this request from this client",
        })
    }
}

impl core::error::Error for Refusal {}

impl Unfit {
    pub(super) const fn refusal(self) -> Refusal {
        match self {
            Self::Invalid => Refusal::Invalid,
            Self::TooNew => Refusal::TooNew,
            Self::Grows => Refusal::StateTooLarge,
            Self::WouldStop => Refusal::WouldStop,
            Self::NoQuery => Refusal::NoQuery,
        }
    }
}

impl<R> Verdict<R> {
    fn outcome(self, done: fn(R) -> Outcome<R>) -> Outcome<R> {
        match self {
            Self::Applied(Effect::Done(response)) => done(response),
            Self::Applied(Effect::Skipped) => Outcome::Refused(Refusal::Invalid),
            Self::Applied(Effect::Undone) => Outcome::Refused(Refusal::StateTooLarge),
            Self::TooLong => Outcome::ResponseTooLong,
            Self::Said(Answer::Noted) => Outcome::Changed,
            Self::Said(answer) => Outcome::Refused(Refusal::Council(answer)),
            Self::Void | Self::Last(_) | Self::Unfit(_) => Outcome::Unknown,
        }
    }
}

/// A client of a group with the state `S`. The [page of the member](super) has a whole loop.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Client<S: State, K = NoKeys> {
    own: Own,
    now: Instant,
    normal: Normal<S::Response>,
    signing: Option<Signing<S::Response, K>>,
}

/// What does not change during a step, except that the contacts follow the members of a hybrid group.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Own {
    config: Config,
    fingerprint: u64,
    number: u64,
    timeout: Span,
}

impl Own {
    /// Whether members may lie, so that one of them cannot tell who the others are.
    fn may_lie(&self) -> bool {
        self.config.founders.iter().any(|it| it.key.is_some())
    }

    /// The timer of a message that is repeated to the same members.
    fn retry(&self) -> Retry {
        broadcast::retry(self.config.timeout, self.timeout)
    }
}

/// One step of a client.
struct Context<'a, R> {
    now: Now,
    own: &'a Own,
    out: &'a mut dyn FnMut(Output<R>),
}

impl<R> Context<'_, R> {
    fn frame(&self, attempt: Attempt, ask: Ask, rest: Encoding<'_>) -> Option<Bytes> {
        bytes_of(
            self.own.config.frame,
            encoding!(self.own.fingerprint, attempt, ask; |sink| rest(sink)),
        )
    }
}

impl<S: State> Client<S> {
    /// A client that asks the group's [contacts](Config::with_contacts). With Raft alone, it learns the present members from
    /// any member that it reaches. `random` must be drawn anew for each client.
    ///
    /// # Errors
    /// [`ConfigError`].
    pub fn new(config: &Config, random: u64) -> Result<Self, ConfigError> {
        super::config::check_backend::<S>();
        config.check()?;
        let timeout = config.timeout.times(20).max(Span::secs(10));
        Self::of(Own {
            config: config.clone(),
            fingerprint: config.fingerprint(),
            number: Rng::new(random).draw(),
            timeout,
        })
    }

    #[inline(always)]
    fn of(own: Own) -> Result<Self, ConfigError> {
        Ok(Self { normal: Normal::new(&own)?, own, now: Instant::ORIGIN, signing: None })
    }

    /// The same client, which signs under an id that the members [list](Config::with_client), or as the [`OPERATOR`]. It believes what `f + 1`
    /// contacts answer alike, so its contacts must be all members of some time, and no pending node. Once one of them has left, it follows
    /// the members through any node that knows more: up to 256 missed changes, each by the signatures of `f + 1` members that it trusts.
    /// Its host must be able to reach the new members. While the group only grows, the client keeps its contacts and their `f`.
    /// Without an allocator it does not follow, so make a new client when the members have changed.
    ///
    /// # Errors
    /// [`ConfigError`] if the group is no hybrid one.
    pub fn with_keys<K: Keys>(self, id: ClientId, keys: K) -> Result<Client<S, K>, ConfigError> {
        self.own.config.check_keys()?;
        Ok(self.signing(Some((id, keys))))
    }

    pub(super) fn signing<K: Keys>(self, keys: Option<(ClientId, K)>) -> Client<S, K> {
        let Self { own, now, normal, .. } = self;
        Client { signing: keys.map(|it| Signing::new(&own, it)), own, now, normal }
    }
}

impl<S: State, K: Keys> Client<S, K> {
    /// The same client, whose requests end within this time. By default that is 10 s, or 20 election timeouts if that is longer.
    #[must_use]
    pub const fn with_timeout(mut self, timeout: Span) -> Self {
        self.own.timeout = timeout;
        self
    }

    /// Begins a request with these [bytes](Request::encode). No other one may be under way.
    fn begin(
        &mut self,
        now: Now,
        request: &Request<S::Command>,
        bytes: CommandBytes,
        out: &mut dyn FnMut(Output<S::Response>),
    ) {
        let cx = &mut Context { now, own: &self.own, out };
        match (request, self.signing.as_mut().filter(|_| request.needs_keys())) {
            (Request::CertifiedQuery(_), Some(to)) if MAY_QUERY => to.query(&bytes, cx),
            (_, Some(to)) => {
                to.ask(&bytes, cx);
                to.needs_rules_8 = matches!(request, Request::Replace { .. });
            }
            (_, None) => self.normal.ask(bytes, Class::of(request), cx),
        }
        self.settle(now, true, out);
    }

    /// Takes the time, and perhaps an answer.
    fn advance(
        &mut self,
        now: Now,
        answer: Option<(NodeId, &[u8])>,
        out: &mut dyn FnMut(Output<S::Response>),
    ) {
        let was_idle = self.deadline().is_none();
        if let Some((from, bytes)) = answer {
            self.hear(now, from, bytes, out);
        }
        self.settle(now, was_idle, out);
    }

    fn settle(&mut self, now: Now, was_idle: bool, out: &mut dyn FnMut(Output<S::Response>)) {
        let cx = &mut Context { now, own: &self.own, out };
        self.now = now.mono;
        self.normal.settle(cx);
        if let Some(signing) = &mut self.signing {
            signing.settle(cx);
            if was_idle {
                signing.chain.hurry(cx.own);
            }
            if self.normal.deadline().or(signing.deadline()).is_some() {
                signing.chain.settle(self.normal.nodes(), cx);
            }
        }
    }

    fn hear(
        &mut self,
        now: Now,
        from: NodeId,
        mut bytes: &[u8],
        out: &mut dyn FnMut(Output<S::Response>),
    ) {
        let Ok((attempt, reply)) = Codec::decode(&mut bytes) else { return };
        let cx = &mut Context { now, own: &self.own, out };
        self.normal.hear((from, attempt), reply, bytes, cx);
        let Some(signing) = &mut self.signing else { return };
        if matches!(reply, Reply::Crowded) {
            signing.chain.put_off(cx.own);
        }
        if !matches!(reply, Reply::End) {
            return signing.hear((from, attempt), reply, bytes, cx);
        }
        signing.chain.hear(from, bytes, &signing.keys, cx);
        if signing.chain.trust.nodes != self.own.config.contacts {
            self.own.config.contacts = signing.chain.trust.nodes.clone();
            self.follow_contacts(now, out);
        }
    }

    fn follow_contacts(&mut self, now: Now, out: &mut dyn FnMut(Output<S::Response>)) {
        let cx = &mut Context { now, own: &self.own, out };
        self.normal.follow_contacts(cx);
        if let Some(signing) = &mut self.signing {
            signing.follow_contacts(cx);
        }
    }
}

impl<S: State, K: Keys> Machine for Client<S, K> {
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
            Input::Tick => self.advance(now, None, out),
            Input::Answer { from, bytes } => self.advance(now, Some((from, bytes)), out),
            Input::Ask(_) if self.deadline().is_some() => return Err(Limit::Requests.into()),
            Input::Ask(request) => {
                let signs_as = self.signing.as_ref().map(|it| it.id);
                self.begin(now, request, request.encode(&self.own.config, signs_as)?, out);
            }
        }
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        let request = self.normal.deadline().or_else(|| self.signing.as_ref()?.deadline())?;
        let chain = self.signing.as_ref().and_then(|it| it.chain.deadline(&self.own));
        Some(chain.map_or(request, |it| it.min(request)))
    }

    fn max_outputs(&self) -> usize {
        MOST.members.saturating_add(3)
    }
}
