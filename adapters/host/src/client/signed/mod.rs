//! A client of a Byzantine group without its sockets: it numbers and signs requests, and accepts answers.
//!
//! Members execute a request only if its number is higher than all numbers that its client has used. Two
//! programs can use one key, and a clock can be wrong, so the numbers of a program may be taken. Therefore:
//!
//! - **An answer names its request.** A [`Caller`] accepts no answer to another request with the same number.
//!   The members sign the name, so a lying member cannot pass on an old answer as a new one.
//! - **Before a command, a client asks for its last number.** It counts on from the number that the highest
//!   `f + 1` answers support, because one of these is of a correct member: liars cannot use up the numbers.
//! - **A request whose number was taken is sent again with a higher one** once `f + 1` members say that it will
//!   never be executed. One of them is correct, and all correct members execute the same requests, so the
//!   command still takes effect once.
//!
//! Clients with one key can [sign together](Caller::sign_all). They do so only after `2f + 1` members have said that they accept such
//! requests. `f + 1` of them are correct, which is enough to replace a primary that keeps the others from raising their rules number.
//!
//! Members of the first release send answers without a name, and no answer to the question for the last number.
//! While a group is upgraded, the client accepts such answers, of which one of `f + 1` is correct.
//!
//! The group holds one request of each client ID. For more, list the same key under several IDs in the files of all members.
//!
//! A request that exceeds the limit is refused at once, with `NoAnswer::Busy`. Each other one has exactly one outcome: its
//! answer, or that it is unknown whether it took effect. Requests that are under way at the same time take effect in any
//! order.
//!
//! `Client::new` opens connections for each ID. With `Client::multiplexed`, up to 64 IDs share one connection to each member, and their
//! requests share signatures. That raises the requests a second.
//!
//! Several programs can use one client's key, also at the same time. Each command takes effect once, and each program gets its
//! own answers. A command whose outcome a program did not learn in time may have taken effect. Each start of a blocking client
//! should begin at a number above all that its key has used, for example the time in microseconds. If the members know a
//! higher one, the client counts on from there.

pub(crate) mod batch;
pub(crate) mod fit;
mod replies;
mod sharing;
#[cfg(test)]
mod tests;

use crate::config::council::Config;
use crate::group::council::Said;
use crate::group::council::wire::Refusal;
use crate::service::Service;
use crate::signing::{
    Hello, Keys, MOST_COMMAND, Reply, Request, RollError, Speaker, Verifier, nonce, shared,
};
use crate::sorted::SortedMap;
use quorate::__private::pace::Retry;
use quorate::client::broadcast::{self, Client, Input, Kind, Outcome, Output};
use quorate::id::{ClientId, Digest, Index, Members, Slot};
use quorate::machine::Machine as _;
use quorate::quorum;
use quorate::rng::Rng;
use quorate::time::{Instant, Now, Span};
use sharing::Group;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

/// What the runtime must do for a [`Caller`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Call {
    /// Send the request to these members. It may be lost.
    Send(Members, Arc<Request>),
    /// The request has ended.
    Done(Outcome<Vec<u8>>),
}

/// The request that is under way.
struct Pending {
    kind: Kind,
    /// The command with a random tail, so that no other request has its name.
    command: Vec<u8>,
    give_up_at: Instant,
    /// Until when the client waits for its last number. `None` once the request was sent.
    numbered_at: Option<Instant>,
    /// Says how long to wait for the number after each question.
    numbering: Retry,
    /// The signed question for it, with its name.
    question: Option<(Arc<Request>, Digest)>,
    /// The signed request, and the name in its answers.
    signed: Option<(Arc<Request>, Digest)>,
    /// Its receivers and its number, while it waits to be signed together with others.
    unsigned: Option<(Members, u64)>,
    /// What follows the command when it is signed alone. After a change of the members it is the path from before, because the bytes must stay the same.
    path: Vec<u8>,
    /// The names that it had under the same number in earlier councils, one for each change of the members.
    former_names: Vec<Digest>,
    refusals: SortedMap<Slot, Refusal>,
    /// For each member that has answered a read before it told its interface: the number of the read, and the answer.
    early: SortedMap<Slot, (u64, broadcast::Answer<Vec<u8>>)>,
    /// How often it was sent with a new number.
    attempts: u32,
    /// When it was last sent earlier than planned.
    hurried_at: Instant,
}

/// The time in microseconds, and a seed.
fn beginning() -> (u64, u64) {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let first = u64::try_from(since.as_micros()).unwrap_or(u64::MAX);
    // Without randomness, two programs that use one key could send requests with one name.
    (first, nonce().unwrap_or(first))
}

/// What follows the answer in a reply: the name of its request, and then perhaps a path. A reply counts for nothing if a user's
/// `Deserialize` panics on it, because a single liar could otherwise end the client.
fn after_answer<S: Service>(reply: &Reply) -> Option<&[u8]> {
    let result = &reply.result[..];
    let split = || postcard::take_from_bytes::<Said<S::Response, S::Answer>>(result).ok();
    Some(std::panic::catch_unwind(split).ok()??.1)
}

/// A client, without IO. It has one request at a time.
pub struct Caller {
    group: Group,
    client: ClientId,
    rng: Rng,
    machine: Client<(), Vec<u8>>,
    /// The last number that this client has used, or knows to be used.
    number: u64,
    /// The latest position at which a request of this client was answered.
    seen: Index,
    /// When a request of this client was last answered.
    answered_at: Option<Instant>,
    /// Whether no member has answered the last question for a number: then all may be of the first release.
    is_unheard: bool,
    /// Whether a command waits until `f + 1` members have answered that question.
    insists: bool,
    /// Whether the runtime calls [`sign_all`](Self::sign_all).
    signs_later: bool,
    batches: batch::Support,
    /// Set until the members are known to run the client's application.
    doubt: Option<fit::Doubt>,
    pending: Option<Pending>,
}

impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Caller({}, number {})", self.client, self.number)
    }
}

impl Caller {
    /// A client of the group in `config`. Its numbers begin after `first`, or after the last one that the
    /// members know. A request without an answer ends after `give_up`. The seed must differ for each start.
    ///
    /// # Errors
    /// [`RollError`] if a key in `config` is invalid.
    pub fn new(
        config: &Config,
        keys: Arc<Keys>,
        client: ClientId,
        first: u64,
        give_up: Span,
        seed: u64,
    ) -> Result<Self, RollError> {
        let roll = config.roll()?;
        let (scope, machine) = (config.scope(&roll), config.machine(0));
        let verifier = Arc::new(Verifier::new(roll, scope, &machine));
        let (members, resend) = (machine.members, config.timeout);
        let group =
            Group { keys, scope, verifier, members, resend, give_up, sharing: Arc::default() };
        Ok(Self::of(group, client, first, seed))
    }

    fn of(group: Group, client: ClientId, first: u64, seed: u64) -> Self {
        let Group { members, resend, give_up, .. } = group;
        Self {
            client,
            rng: Rng::new(seed),
            machine: Client::new(broadcast::Config { members, first, resend, give_up }),
            number: first,
            seen: Index::ZERO,
            answered_at: None,
            is_unheard: false,
            insists: false,
            signs_later: false,
            batches: batch::Support::default(),
            doubt: None,
            pending: None,
            group,
        }
    }

    /// A client as [`new`](Self::new) makes it, whose numbers begin with the time. That is above all that earlier processes with
    /// this key have used, unless a clock was wrong. Then the client learns the last number from the members.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn start(
        config: &Config,
        keys: Arc<Keys>,
        client: ClientId,
        give_up: Span,
    ) -> Result<Self, RollError> {
        let (first, seed) = beginning();
        Self::new(config, keys, client, first, give_up, seed)
    }

    /// Another client with the same key, whose numbers begin with the time. All clients made from one share what they know of the
    /// members: reading the keys of a group takes a while if it has many clients.
    #[must_use]
    pub fn another(&self, client: ClientId) -> Self {
        let (first, seed) = beginning();
        Self::of(self.group.clone(), client, first, seed).checking(self.doubt.is_some())
    }

    /// The same client for a hybrid group, whose members may have changed. It numbers a command only when `f + 1` members have
    /// answered, because the next council cannot say whether the one before has executed a low number.
    #[doc(hidden)]
    #[must_use]
    pub fn of_changing_members(self) -> Self {
        Self { insists: true, ..self }
    }

    /// Its ID.
    #[must_use]
    pub const fn client(&self) -> ClientId {
        self.client
    }

    /// The timeout of the next requests.
    pub(crate) const fn timeout(&self) -> Span {
        self.group.give_up
    }

    /// Gives the next requests this timeout.
    #[doc(hidden)]
    pub const fn within(&mut self, give_up: Span) {
        self.group.give_up = give_up;
    }

    /// Goes on with the council that follows a change of the members. The request that is under way keeps its number, so it takes
    /// effect once even if the council before has executed it. The runtime must connect anew.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    #[doc(hidden)]
    pub fn follow(
        &mut self,
        now: Now,
        config: &Config,
        out: &mut Vec<Call>,
    ) -> Result<(), RollError> {
        let (keys, give_up) = (Arc::clone(&self.group.keys), self.group.give_up);
        // No new member has accepted shared signatures yet, so the request is signed alone.
        self.group = Self::new(config, keys, self.client, 0, give_up, 0)?.group;
        self.renew_doubt(out);
        let Some(pending) = &mut self.pending else { return Ok(()) };
        pending.refusals.clear();
        pending.question = None;
        if let Some((_, sequence)) = pending.unsigned {
            self.number = sequence.saturating_sub(1);
            self.send_anew(now, out);
        } else if let Some((signed, name)) = pending.signed.take() {
            pending.path = signed.command.get(pending.command.len()..).unwrap_or_default().to_vec();
            let mut names = std::mem::take(&mut pending.former_names);
            names.push(name);
            self.number = signed.sequence.saturating_sub(1);
            self.send_anew(now, out);
            self.pending.iter_mut().for_each(|it| it.former_names.clone_from(&names));
        }
        Ok(())
    }

    /// The group was restored, and remembers no request. A command that was sent ends, because the restored state may have its effect.
    pub(crate) fn forget_group(&mut self, out: &mut Vec<Call>) {
        (self.seen, self.answered_at, self.batches) =
            (Index::ZERO, None, batch::Support::default());
        if self.pending.as_ref().is_some_and(|it| it.kind == Kind::Command && it.signed.is_some()) {
            self.give_up(Outcome::Unknown, out);
        }
    }

    /// Ends the request that is under way.
    fn give_up(&mut self, outcome: Outcome<Vec<u8>>, out: &mut Vec<Call>) {
        self.pending = None;
        let Group { members, resend, give_up, .. } = self.group;
        self.machine.renew(broadcast::Config { members, first: self.number, resend, give_up });
        out.push(Call::Done(outcome));
    }

    /// Asks for the last number again, if a command must wait for more answers. Returns whether it has.
    fn insist(&mut self, now: Now, out: &mut Vec<Call>) -> bool {
        let are_few = self.numbers_told() <= quorum::liars(self.group.members.len());
        let waits = |it: &&mut Pending| are_few && now.mono < it.give_up_at;
        let insists = self.insists || self.doubt.is_some();
        let Some(pending) = self.pending.as_mut().filter(waits).filter(|_| insists) else {
            return false;
        };
        pending.numbering.repeat(now.mono);
        pending.numbered_at = Some(pending.numbering.due().min(pending.give_up_at));
        self.ask_for_interface(out);
        out.extend(self.question().map(|it| Call::Send(self.group.members, it.0)));
        true
    }

    /// Signs the hello with which this client connects to a member.
    pub fn greeter(&self) -> impl Fn(Slot, u64) -> Hello + Send + Sync + use<> {
        let (group, who) = (self.group.clone(), Speaker::Client(self.client));
        move |to, nonce| Hello::sign(&group.keys, &group.scope, who, to, nonce)
    }

    /// Starts a request with the bytes of an [`Asked`](crate::group::council::Asked). Returns whether it was accepted: it must
    /// not be too long, and no other request may be under way.
    pub fn ask(&mut self, now: Now, kind: Kind, asked: &[u8], out: &mut Vec<Call>) -> bool {
        if asked.len() > MOST_COMMAND || self.pending.is_some() {
            return false;
        }
        self.ask_for_support(now.mono, out);
        self.renew_doubt(out);
        let tail = self.rng.draw().to_le_bytes();
        let room = MOST_COMMAND.saturating_sub(asked.len());
        let command: Vec<u8> = asked.iter().chain(tail.iter().take(room)).copied().collect();
        // Other programs with this key have had no time for many requests since the last answer.
        let pause = self.group.resend.divided(10);
        let is_recent = self.answered_at.is_some_and(|at| now.mono < at.after(pause));
        let is_known =
            kind != Kind::Command || self.doubt.is_none() && (is_recent || self.is_unheard);
        let mut numbering = Retry::between(self.group.resend.divided(4), self.group.resend);
        numbering.begin(now.mono);
        self.pending = Some(Pending {
            kind,
            command,
            give_up_at: now.mono.after(self.group.give_up),
            numbered_at: (!is_known).then(|| numbering.due()),
            numbering,
            question: None,
            signed: None,
            unsigned: None,
            path: shared::EMPTY.to_vec(),
            former_names: Vec::new(),
            refusals: SortedMap::new(),
            early: SortedMap::new(),
            attempts: 0,
            hurried_at: now.mono,
        });
        if is_known {
            self.send_anew(now, out);
        } else if let Some((question, _)) = self.question() {
            out.push(Call::Send(self.group.members, question));
        }
        true
    }

    /// When to call [`tick`](Self::tick).
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let numbered_at = self.pending.as_ref().and_then(|it| it.numbered_at);
        numbered_at.or_else(|| self.machine.deadline())
    }

    /// Handles the passing of time.
    pub fn tick(&mut self, now: Now, out: &mut Vec<Call>) {
        match self.pending.as_ref().map(|it| it.numbered_at) {
            Some(Some(at)) if now.mono >= at => {
                if self.insist(now, out) {
                    return;
                }
                self.is_unheard = !self.insists
                    && self.doubt.is_none()
                    && self.pending.as_ref().is_some_and(|it| it.refusals.is_empty());
                self.adopt_last_number();
                self.send_anew(now, out);
            }
            Some(None) => {
                if self.machine.deadline().is_some_and(|at| now.mono >= at) {
                    self.ask_for_interface(out);
                }
                self.step(now, Input::Tick, out);
            }
            _ => {}
        }
    }

    /// Sends the request with the next number.
    fn send_anew(&mut self, now: Now, out: &mut Vec<Call>) {
        let Some(pending) = &mut self.pending else { return };
        (pending.numbered_at, pending.signed, pending.unsigned) = (None, None, None);
        pending.former_names.clear();
        pending.early.clear();
        pending.refusals.clear();
        let (kind, give_up) = (pending.kind, pending.give_up_at.since(now.mono));
        let (members, resend) = (self.group.members, self.group.resend);
        let config = broadcast::Config { members, first: self.number, resend, give_up };
        self.number = self.number.saturating_add(1);
        self.machine.renew(config);
        self.step(now, Input::Ask { work: (), kind }, out);
    }

    fn step(&mut self, now: Now, input: Input<(), Vec<u8>>, out: &mut Vec<Call>) {
        let mut outputs = Vec::new();
        // Refused only if a request is under way, and the machine is renewed for each.
        let _ = self.machine.step(now, input, &mut outputs);
        for output in outputs {
            match output {
                Output::Send { to, sequence, .. } => {
                    out.extend(self.signed(to, sequence).map(|it| Call::Send(to, it)))
                }
                Output::Done(outcome) => {
                    let is_of_council = !self.reads_the_log();
                    self.pending = None;
                    self.answered_at = matches!(outcome, Outcome::Done(_)).then_some(now.mono);
                    if self.answered_at.is_none() {
                        // The members may have become others, which must say it again.
                        self.group.sharing.store(0, Ordering::Relaxed);
                        self.batches = batch::Support::default();
                    }
                    if let (Outcome::Done(answer), true) = (&outcome, is_of_council) {
                        self.seen = self.seen.max(answer.at.entry.index);
                    }
                    out.push(Call::Done(outcome));
                }
            }
        }
    }

    /// The request that is under way, unless it waits for [`sign_all`](Self::sign_all). It is signed once for each number, because
    /// another path would give it another name.
    fn signed(&mut self, to: Members, sequence: u64) -> Option<Arc<Request>> {
        let (Group { keys, scope, verifier, .. }, pending) = (&self.group, self.pending.as_mut()?);
        if pending.signed.is_none() {
            let has_room = (1..=shared::MOST_CONTENT).contains(&pending.command.len());
            // A member that has just restarted answers stale reads before it knows its rules number again.
            let may_share = self.signs_later && pending.kind != Kind::StaleRead;
            if has_room && may_share && self.group.accepts_shared() {
                pending.unsigned = Some((to, sequence));
                return None;
            }
            let path = if has_room { &pending.path[..] } else { &[] };
            let signed = Request::sign(
                keys,
                scope,
                self.client,
                sequence,
                &[&pending.command, path].concat(),
            )?;
            let name = verifier.name_of(&signed);
            pending.signed = Some((Arc::new(signed), name));
        }
        pending.signed.as_ref().map(|it| Arc::clone(&it.0))
    }

    /// The question for the last number. Members answer it under any number, and never order it. It is signed once.
    fn question(&mut self) -> Option<(Arc<Request>, Digest)> {
        let number = self.number_of_question();
        let Group { keys, scope, verifier, .. } = &self.group;
        let pending = self.pending.as_mut()?;
        if pending.question.is_none() {
            let signed = Request::sign(keys, scope, self.client, number, &[])?;
            let name = verifier.name_of(&signed);
            pending.question = Some((Arc::new(signed), name));
        }
        pending.question.clone()
    }

    /// A client that insists must not count the old answers that another program with its key has got.
    const fn number_of_question(&self) -> u64 {
        if self.insists { self.number } else { 0 }
    }
}
